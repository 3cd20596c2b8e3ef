/* lifecycle.h - lifecycle.c implements cluster_open, cluster_start, cluster_stop and cluster_free, which move
 * a server through the phases in node/node.h. This header adds the variant for offline tools. */
#ifndef CLUSTER_DRIVER_LIFECYCLE_H
#define CLUSTER_DRIVER_LIFECYCLE_H

#include "cluster/cluster.h"

/* The result has no event loop and cannot be started. E_NO_CLUSTER: the directory has no log. */
err_t lifecycle_open_offline(struct cluster **out, const struct cluster_options *options) MUST_USE;

#endif
