/* maintenance.h - the commands that the cluster proposes for itself. Every server keeps its own row of the
 * node table current. The leader also initializes the cluster, creates the CA, elects the primary and changes
 * the membership and the cluster level, one command at a time. */
#ifndef CLUSTER_DRIVER_MAINTENANCE_H
#define CLUSTER_DRIVER_MAINTENANCE_H

#include "cluster/cluster.h"

void maintenance_step(struct cluster *c);

#endif
