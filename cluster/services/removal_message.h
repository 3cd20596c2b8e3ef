/* removal_message.h - MSG_REMOVAL, which carries a request to remove the server id, or the leader's refusal.
 * Success needs no message, because it shows in the node table. A lost refusal causes a timeout. */
#ifndef CLUSTER_SERVICES_REMOVAL_MESSAGE_H
#define CLUSTER_SERVICES_REMOVAL_MESSAGE_H

#include "cluster/node/peers.h"

/* Sends a request if refusal is E_OK. A refusal may also be addressed to this server itself. */
err_t removal_message_send(struct cluster *c, const uint8_t to[NODE_ID_LEN], uint64_t number,
                           const uint8_t id[NODE_ID_LEN], err_t refusal) MUST_USE;
/* A refusal ends the pending request. Returns true for a request that this leader must handle. */
bool removal_message_receive(struct cluster *c, const struct peer *from, struct bytes body, uint64_t *number,
                             uint8_t id[NODE_ID_LEN]);

#endif
