/* removal_message.h - the removal message component. */
#ifndef CLUSTER_SERVICES_REMOVAL_MESSAGE_H
#define CLUSTER_SERVICES_REMOVAL_MESSAGE_H

#include "cluster/node/peers.h"
#include "cluster/node/pending.h"

enum removal_source {
    REMOVAL_BY_LEADER,    /* The server has rejoined under a new node ID. */
    REMOVAL_BY_REQUEST,   /* removal_request.c */
    REMOVAL_BY_FORWARDING /* The requester forwarded CMD_NODE_REMOVE, as builds below MEMBERSHIP_LEVEL do. */
};

struct removal {
    uint8_t id[NODE_ID_LEN];
    enum removal_source source;
    uint8_t requester[NODE_ID_LEN];
    uint64_t number; /* of the request or the forwarded command */
};

err_t removal_message_request(struct cluster *c, const struct peer *leader,
                              const struct removal_request *request) MUST_USE;
/* Tells the requester, which may be this server, why the leader refuses. Success shows in the node table. */
void removal_message_refuse(struct cluster *c, const struct removal *removal, err_t err);
bool removal_message_receive(struct cluster *c, const struct peer *from, struct bytes body,
                             struct removal *out);

#endif
