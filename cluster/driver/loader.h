/* loader.h - loads the node ID, keys, log, snapshot and store from the data directory. Blocking.
 *
 * The log and the snapshot are authoritative. The store is a cache, and is rebuilt from the snapshot if it is
 * damaged or does not match the log. cluster_open lists the errors. */
#ifndef CLUSTER_DRIVER_LOADER_H
#define CLUSTER_DRIVER_LOADER_H

#include "cluster/cluster.h"

err_t loader_load(struct cluster *c); /* initializes an empty directory, unless offline */

#endif
