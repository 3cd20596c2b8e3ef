/* file_modes.h - the mode in a policy file can create a group or raise its mode, but never lowers it. A file
 * outlives the rollout for which it was written, and applying it again must not turn encryption off. */
#ifndef SERVER_POLICY_FILE_MODES_H
#define SERVER_POLICY_FILE_MODES_H

#include <jansson.h>

#include "cluster/policy/policy.h"

/* The modes that a file states, by the index of the group. */
struct file_modes {
    uint32_t stated[GROUP_MAX];
};

/* Replaces each mode that is weaker than the current one, and adds a finding for it unless findings is NULL. */
struct file_modes file_modes_raise(struct policy *file, const struct policy *current, json_t *findings);
void file_modes_restore(struct policy *file, const struct file_modes *modes);

#endif
