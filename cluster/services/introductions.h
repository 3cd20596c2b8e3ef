/* introductions.h - lets a server that has missed a join connect to the new server.
 *
 * It would otherwise learn the new row only from the leader, which may be that very server. A server without
 * a leader therefore asks its more advanced peers for their rows. Each MSG_NODE_ROW holds the sender's
 * applied index and one row. */
#ifndef CLUSTER_SERVICES_INTRODUCTIONS_H
#define CLUSTER_SERVICES_INTRODUCTIONS_H

#include "cluster/node/peers.h"

void introductions_tick(struct cluster *c, uint64_t now_ms);
void introductions_on_request(struct cluster *c, const struct peer *from);
void introductions_on_row(struct cluster *c, struct bytes body);

#endif
