/* proposals.h - queues commands on the leader, and submits them to Raft in batches (batch.h). */
#ifndef CLUSTER_REPLICATION_PROPOSALS_H
#define CLUSTER_REPLICATION_PROPOSALS_H

#include "cluster/cluster_replication.h"

/* Like cluster_propose on the leader, but also works before the server is ready, as initialization needs. */
err_t proposals_queue(struct cluster *c, const struct command *command, cluster_done_fn done, void *context);
/* Queues an encoded command that the server with the node ID origin has forwarded. */
err_t proposals_queue_forwarded(struct cluster *c, const uint8_t *origin, uint64_t request,
                                struct bytes command, cluster_done_fn done, void *context);
void proposals_flush(struct cluster *c); /* turns the waiting commands into log entries */

#endif
