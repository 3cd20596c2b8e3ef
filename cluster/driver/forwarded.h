/* forwarded.h - accepts forwarded commands on the leader, and retransmits this server's own
 * (replication/forwarding.h). A server that has become the leader meanwhile accepts its own. This is part of
 * the driver because services/membership.h must see each command before it enters the log. */
#ifndef CLUSTER_DRIVER_FORWARDED_H
#define CLUSTER_DRIVER_FORWARDED_H

#include "cluster/cluster.h"

void forwarded_on_message(struct cluster *c, const uint8_t from[NODE_ID_LEN], struct bytes body);
void forwarded_tick(struct cluster *c, uint64_t now_ms);

#endif
