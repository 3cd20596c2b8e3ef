/* rollback.h - protects Raft and the keys from a data directory that was rolled back or cloned, as happens
 * when a virtual machine is reverted or copied (docs/design/decisions/0022 and 0023).
 *
 *   promises.c  In a cluster, peers detect a rollback, and the server retires its node ID.
 *   rejoin.c    That server obtains a join token and returns under a new ID.
 *   clone.c     Of two servers with one ID, only the original takes part in Raft.
 *   location.c  Peers count a server only at its committed address.
 *   history.c   A single server has no peers, so it compares its log with a mark (log_mark.c).
 *
 * A promise is what Raft requires a server never to forget: its term, its vote and the last entry that it
 * acknowledged. Peers record each other's promises, and a disk that lacks one was rolled back. The mark is a
 * file outside the data directory that holds the last log position on which a reply depended. */
#ifndef CLUSTER_ROLLBACK_ROLLBACK_H
#define CLUSTER_ROLLBACK_ROLLBACK_H

#include "cluster/rollback/clone.h"
#include "cluster/rollback/history.h"
#include "cluster/rollback/promises.h"

struct rollback {
    struct history history;
    struct promises promises;
    struct clone_guard clone;
};

#endif
