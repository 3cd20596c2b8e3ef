/* peer_list.h - decides which servers are in the peer table (node/peers.h), and so which ones are dialled. */
#ifndef CLUSTER_SERVICES_PEER_LIST_H
#define CLUSTER_SERVICES_PEER_LIST_H

#include "cluster/cluster.h"

void peer_list_update_transport(struct cluster *c);
/* Connects to an unknown server, at least until this server has applied that index. */
void peer_list_introduce(struct cluster *c, const struct node_record *row, uint64_t index);
void peer_list_refresh(struct cluster *c); /* from the node table */
void peer_list_tick(struct cluster *c);
void peer_list_clear(struct cluster *c); /* disconnects from all peers */

#endif
