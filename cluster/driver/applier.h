/* applier.h - applies committed log entries to the state and the store, and reports each command's result.
 * This is the last step of a proposal (replication/replication.h). */
#ifndef CLUSTER_DRIVER_APPLIER_H
#define CLUSTER_DRIVER_APPLIER_H

#include "cluster/cluster.h"

void applier_run(struct cluster *c);
/* For offline recovery: applies the rest of the log, committed or not, and runs no side effects. */
err_t applier_replay_log(struct cluster *c, struct store_txn *txn);

#endif
