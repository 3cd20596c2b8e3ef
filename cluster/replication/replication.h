/* replication.h - how a proposal is committed. Start reading cluster/replication here.
 *
 * The Raft core (raft/raft_node.h) performs no I/O. It answers each event with an update that lists what to
 * save and send, and this module carries that out. On the leader, a command takes these steps:
 *
 *   1. cluster_propose encodes it and queues it with its callback (proposals.c).
 *   2. At the end of the loop iteration, proposals_flush submits the queued commands in as few entries
 *      as possible (batch.h).
 *   3. Raft's update sends the entry to the followers and queues it for the disk (raft_update.c).
 *   4. Each server appends and syncs the entry on a worker thread, and then informs its Raft core
 *      (log_writer.c). Only then does a follower acknowledge the entry.
 *   5. Raft commits the entry when a majority of the voters has stored it, and informs the followers.
 *   6. Every server applies its commands (driver/applier.c). The leader recognizes the entry by its index
 *      and term, and passes each result to its callback.
 *
 * On a follower, cluster_propose numbers the command and sends it to the leader (forwarding.c). The leader
 * queues it as in step 1, tagged with the follower's ID and that number (driver/forwarded.c). There is no
 * reply: the follower finds its tag in step 6, so its callback sees the command's effect in the local state.
 * Until then it retransmits, also to a new leader (driver/forwarded.c), and the number prevents a second
 * application.
 *
 * Applying a command can fail, for example because another command got there first. That result is definite
 * and is the same on every server. In the following cases, the callback learns only that the outcome is
 * unknown, because another server may hold the entry and commit it later:
 *
 *   E_NO_QUORUM   The leader loses its role, as it does when it cannot reach a majority (raft_update.c).
 *   E_NO_QUORUM   A follower has retransmitted for FORWARD_LIMIT_MS, has applied a later command of its own,
 *                 or has installed a snapshot that covers the command's number (forwarding.c).
 *   E_CANCELED    The server stops, fails or finds that it was rolled back (node/pending.h). Any error in
 *                 writing the log or the store is such a failure.
 *
 * Each file calls only those listed before it: term_gate, raft_update, log_writer, snapshots, forwarding,
 * proposals. The driver decides when they run (driver/driver.h). */
#ifndef CLUSTER_REPLICATION_REPLICATION_H
#define CLUSTER_REPLICATION_REPLICATION_H

#include "cluster/node/node.h"
#include "cluster/replication/log_writer.h"
#include "cluster/replication/proposals.h"
#include "cluster/replication/raft_update.h"
#include "cluster/replication/snapshots.h"
#include "cluster/replication/term_gate.h"

struct replication {
    struct wal *wal;                      /* While the cluster runs, only the log worker uses it. */
    struct wal_meta meta;                 /* the current term and vote, which may not be saved yet */
    struct snapshot_meta loaded_snapshot; /* at startup; its index is 0 if there was none */
    const char *role;                     /* the Raft role that was last logged */
    uint64_t leader_since_ms;             /* when this server last became the leader */
    struct term_gate term;
    struct raft_updates updates;
    struct log_writer log;
    struct snapshots snapshots;
    uint8_t scratch[BATCH_LEN_MAX]; /* for encoding one entry or forwarded command */
};

#endif
