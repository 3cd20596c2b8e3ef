/* fatal.h - ends this server's service after an error from which it cannot recover. */
#ifndef CLUSTER_NODE_FATAL_H
#define CLUSTER_NODE_FATAL_H

#include "cluster/cluster.h"

/* Logs the error, ends readiness, cancels all pending requests and calls options.on_fatal. The reason must be
 * static text. Only the first call has an effect. */
void fatal_stop(struct cluster *c, err_t err, const char *reason);
void fatal_log_old_build(const struct cluster *c); /* the log message for E_OLD_BUILD */

#endif
