/* join_server.h - node certificates, join tokens and join requests. membership.c turns the new rows into
 * Raft members. */
#ifndef CLUSTER_SERVICES_JOIN_SERVER_H
#define CLUSTER_SERVICES_JOIN_SERVER_H

#include "cluster/cluster.h"
#include "cluster/services/join_port.h"

/* The port where newcomers ask. */
struct join_server {
    struct join_port *port;
    uint64_t refused, told_ms;
};

/* A request was refused: counted, and told once in a while, as a stranger does not fill the log. */
bool join_server_count_refusal(struct cluster *c);
/* One request; answered once, at the earliest before this returns. */
void join_server_on_request(struct cluster *c, struct bytes request, const char *remote,
                            join_port_reply_fn answer, void *context);

#endif
