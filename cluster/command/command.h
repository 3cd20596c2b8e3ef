/* command.h - replicated commands, the only way to change the state.
 *
 * A command carries everything that applying it needs (invariant I3): the proposer supplies times and keys.
 * One Raft entry holds a batch of commands. command.def lists the types. An error code in the comment on a
 * command's field is what apply returns if that field fails its check. A command does not own the memory that
 * its struct bytes fields point to. */
#ifndef CLUSTER_COMMAND_COMMAND_H
#define CLUSTER_COMMAND_COMMAND_H

#include "cluster/command/command_access.h"
#include "cluster/command/command_key.h"
#include "cluster/command/command_member.h"
#include "cluster/command/command_node.h"
#include "cluster/command/command_policy.h"
#include "cluster/command/command_upstream.h"
#include "proto/wire/isakmp_header.h"

enum {
    BATCH_MAX = 128,            /* commands in one entry */
    BATCH_LEN_MAX = 256 * 1024, /* bytes of one entry */
};

enum command_type : uint8_t {
#define COMMAND(name, field, number, level, text) CMD_##name = number,
#include "cluster/command/command.def"
#undef COMMAND
};

struct command {
    enum command_type type;
    uint64_t time_ms; /* cluster time of the proposer */
    union {
#define COMMAND(name, field, number, level, text) struct cmd_##field field;
#include "cluster/command/command.def"
#undef COMMAND
    } u;
};

const char *command_name(enum command_type type);
/* Writes type (u8), time (u64), length (u32) and the fields, in a form that every server of a cluster at this
 * level can parse. Proposers therefore fill in all fields. Newer fields are omitted where that is safe;
 * otherwise, and for a newer command, the result is E_UNSUPPORTED. */
err_t command_encode(struct writer *w, const struct command *command, uint32_t level);
/* If command_encode refuses the command at this level, returns the level that it needs; otherwise 0. */
uint32_t command_missing_level(const struct command *command, uint32_t level);
/* Reads one command from a batch, whose bytes it borrows. After E_OK, call command_close.
 * E_CORRUPT, E_NO_MEMORY  *out has type 0, and r has failed.
 * E_UNSUPPORTED           The type is from a newer build. *out has type and time, and r has skipped it. */
err_t command_decode(struct reader *r, struct command *out);
void command_close(struct command *command); /* frees what command_decode allocated */
/* Decodes and visits commands that are known to be valid, until the first error. */
err_t command_each(struct bytes commands, err_t (*visit)(void *context, const struct command *command),
                   void *context);

#endif
