/* connections.h - opens the peer port and the join port, and passes their events to the components. */
#ifndef CLUSTER_DRIVER_CONNECTIONS_H
#define CLUSTER_DRIVER_CONNECTIONS_H

#include "cluster/cluster.h"

err_t connections_open(struct cluster *c); /* The certificate, its key and the CA must be on disk. */
/* Treats progress on a long message from the leader as a heartbeat, because heartbeats queue behind it. */
void connections_watch_leader(struct cluster *c);

#endif
