/* level.h - which commands a build knows, and which of them a cluster allows.
 *
 * Builds are mixed during a rolling upgrade. Each server reports the level of its build in its heartbeats, and
 * the leader raises the cluster level once all support a higher one. Until then, newer commands are refused.
 * The cluster level never decreases (docs/design/decisions/cluster-level.md). */
#ifndef CLUSTER_COMMAND_LEVEL_H
#define CLUSTER_COMMAND_LEVEL_H

#include "cluster/command/command.h"

enum { COMMAND_NUMBERS = 256 }; /* The type takes one byte in the log. */

/* The level of a build, and the level of each command by number; 0 for an unused number. */
struct level_build {
    uint32_t level;
    uint32_t of_command[COMMAND_NUMBERS];
};
/* This build. Tests construct others. */
extern const struct level_build level_own;

/* Returns 0 for a command that the build does not have. */
uint32_t level_of_command(const struct level_build *build, unsigned number);
bool level_knows(const struct level_build *build, unsigned number);
/* E_UNSUPPORTED if the command is above the cluster level. Every build that supports the cluster level gives
 * the same answer, even one that does not know the command. */
err_t level_allows(const struct level_build *build, uint32_t cluster_level, unsigned number);

#endif
