/* raft_update.h - carries out the update with which the Raft core answers each event. */
#ifndef CLUSTER_REPLICATION_RAFT_UPDATE_H
#define CLUSTER_REPLICATION_RAFT_UPDATE_H

#include "cluster/cluster.h"
#include "cluster/raft/raft_node.h"

/* Sends the messages, queues the disk work and handles a change of role. The next driver_step starts that
 * work and applies any committed entries. */
void raft_update_process(struct cluster *c, const struct raft_node_update *update);
/* The same if err, the result of the event, is E_OK. Any error is fatal. */
void raft_update_process_or_fail(struct cluster *c, err_t err, const struct raft_node_update *update);
void raft_update_role(struct cluster *c); /* handles the initial role, or a changed one */

#endif
