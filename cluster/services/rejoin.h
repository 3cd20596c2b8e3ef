/* rejoin.h - returns a rolled-back server to the cluster under a new node ID.
 *
 * 1. The server requests a join token from the leader, over the connection that its old certificate opened.
 *    An operator can supply the token instead, also to a server that was removed.
 * 2. It saves the token and exits. The next process sets the old data aside and joins with the token.
 * 3. The leader removes the old ID (membership.c). The old data is kept until the new ID votes. */
#ifndef CLUSTER_SERVICES_REJOIN_H
#define CLUSTER_SERVICES_REJOIN_H

#include "cluster/join/join.h"
#include "cluster/node/peers.h"

#define REJOIN_TOKEN_FILE "join-anew"

struct rejoin {
    uint64_t next_request_ms;
    bool restart_due;  /* The process exits once the token is saved. */
    bool has_old_data; /* The data of the retired ID has been set aside, and is not deleted yet. */
    /* The rest describes the last token that this server issued as the leader. */
    char token[JOIN_TOKEN_TEXT_MAX];
    uint8_t issued_to[NODE_ID_LEN];
    uint64_t issued_ms;
    bool issuing; /* That token is not committed yet. */
};

void rejoin_on_token(struct cluster *c, const struct peer *peer, struct bytes body);
void rejoin_on_request(struct cluster *c, const struct peer *peer);
err_t rejoin_open(struct cluster *c); /* before anything else reads the data directory */
void rejoin_tick(struct cluster *c, uint64_t now_ms);

#endif
