/* rollback.h - protects Raft and the keys from a data directory that was rolled back or cloned, as happens
 * when a virtual machine is reverted or copied (docs/design/decisions/disk-rollback.md). Start reading here.
 *
 * Each file calls only those listed before it:
 *
 *   log_mark  A file outside the data directory holds the position of the last stored entry.
 *   promises  Peers record each other's terms, votes and acknowledged entries. A server whose disk lacks one
 *             retires its node ID, and returns under a new one (services/rejoin.h).
 *   history   If too few servers can vouch for the log, the leader protects the keys before it serves.
 *   clone     Of two servers with one node ID, only the original takes part in Raft. */
#ifndef CLUSTER_ROLLBACK_ROLLBACK_H
#define CLUSTER_ROLLBACK_ROLLBACK_H

#include "cluster/node/node.h"
#include "cluster/rollback/clone.h"
#include "cluster/rollback/history.h"
#include "cluster/rollback/promises.h"

struct rollback {
    struct history history;
    struct promises promises;
    struct clone_guard clone;
};

#endif
