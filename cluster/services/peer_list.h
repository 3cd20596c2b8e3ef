/* peer_list.h - decides which servers are in the peer table (node/peers.h), and so which ones are dialled.
 *
 * The peers normally follow the node table. A server that has missed a join would learn the new row only from
 * the leader, which may be the new server. While it has no leader, it therefore asks peers that have applied
 * more of the log to introduce the servers that they know, by sending one MSG_NODE_ROW for each. */
#ifndef CLUSTER_SERVICES_PEER_LIST_H
#define CLUSTER_SERVICES_PEER_LIST_H

#include "cluster/node/peers.h"

void peer_list_update_transport(struct cluster *c); /* gives the transport the peers to dial */
void peer_list_refresh(struct cluster *c);          /* from the node table */
void peer_list_tick(struct cluster *c);  /* ends introductions that the node table has caught up with */
void peer_list_clear(struct cluster *c); /* disconnects from all peers */
void peer_list_request_rows(struct cluster *c, uint64_t now_ms);
void peer_list_on_request(struct cluster *c, const struct peer *from);
void peer_list_on_row(struct cluster *c, struct bytes body);

#endif
