/* key_transfer.h - gives a new server the data key, which wraps the secrets in the state. The server repeats
 * its request until a peer replies. Mutual TLS restricts the key to the servers in the node table. */
#ifndef CLUSTER_SERVICES_KEY_TRANSFER_H
#define CLUSTER_SERVICES_KEY_TRANSFER_H

#include "cluster/node/peers.h"

void key_transfer_on_request(struct cluster *c, const struct peer *peer);
void key_transfer_on_key(struct cluster *c, struct bytes body);
void key_transfer_tick(struct cluster *c, uint64_t now_ms);

#endif
