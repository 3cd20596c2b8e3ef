/* batch.h - the format of a log entry with commands. proposals.c writes it, and driver/applier.c reads it.
 *
 *   header         version u8, zero u8, number of commands u16, their total length u32
 *   each command   its origin, then its encoding (command/command.h); version 1 has no origins
 *   padding        zeros, up to a multiple of BATCH_ALIGN
 *
 * The origin says which server proposed the command. It is the byte BATCH_ORIGIN_LEADER, or the byte
 * BATCH_ORIGIN_FORWARDED followed by the follower's node ID and its u64 request number (forwarding.h).
 *
 * There is no batching timer, which would only delay an idle cluster: entries that are created during one
 * disk write share the next. */
#ifndef CLUSTER_REPLICATION_BATCH_H
#define CLUSTER_REPLICATION_BATCH_H

#include "cluster/command/command.h"

enum {
    BATCH_ORIGIN_LEADER = 0,
    BATCH_ORIGIN_FORWARDED = 1,
    BATCH_VERSION = 2,
    BATCH_HEADER_LEN = 8,
    BATCH_ALIGN = 8,
    BATCH_ORIGIN_LEN = 1 + NODE_ID_LEN + 8,
    BATCH_COMMAND_MAX = BATCH_LEN_MAX - BATCH_HEADER_LEN - BATCH_ALIGN, /* including the origin */
};

#endif
