/* raft_update.h - carries out the update with which the Raft core answers each event. */
#ifndef CLUSTER_REPLICATION_RAFT_UPDATE_H
#define CLUSTER_REPLICATION_RAFT_UPDATE_H

#include "cluster/cluster.h"
#include "cluster/raft/raft_node.h"

/* The entries of one Raft update. Raft keeps their content. */
struct log_write {
    uint64_t first_index;
    size_t count;
};

/* The disk work that Raft has requested. log_writer.c and snapshots.c do it, and report back. */
struct raft_updates {
    struct log_write writes[RAFT_PENDING_MAX]; /* a ring */
    size_t oldest_write, write_count;
    bool installing;                  /* A snapshot from the leader is to replace the state and the log. */
    struct raft_node_update received; /* the update that holds that snapshot's metadata and content */
};

/* Sends the messages, queues the disk work and handles a change of role. The next driver_step starts that
 * work and applies any committed entries. */
void raft_update_process(struct cluster *c, const struct raft_node_update *update);
/* The same if err, the result of the event, is E_OK. Any error is fatal. */
void raft_update_process_or_fail(struct cluster *c, err_t err, const struct raft_node_update *update);
void raft_update_role(struct cluster *c);                    /* handles the initial role, or a changed one */
void raft_update_on_written(struct cluster *c);              /* The oldest write is durable. */
void raft_update_on_installed(struct cluster *c, err_t err); /* The snapshot is loaded, or has failed. */

#endif
