/* join_server.h - the cluster's side of a join. One command consumes the token and adds the new server's row.
 * The reply then carries that server's certificate and peers, and membership.c later adds it to Raft. */
#ifndef CLUSTER_SERVICES_JOIN_SERVER_H
#define CLUSTER_SERVICES_JOIN_SERVER_H

#include "cluster/cluster.h"
#include "cluster/join/join.h"
#include "cluster/services/join_port.h"

struct join_server {
    struct join_port *port;
    uint64_t refused, logged_ms; /* the number of refused requests, and when one was last logged */
};

/* A join or enrolment request whose reply waits for a commit. */
struct join_call {
    struct cluster *c;
    join_port_reply_fn reply;
    void *context;
    char remote[ADDR_TEXT_MAX];
    uint8_t encoded[JOIN_REQUEST_MAX]; /* The decoded request, enrol or join, points into this copy. */
    struct enrol_request enrol;
    struct join_request join;
    struct join_record token; /* that authorizes the join */
};

/* Sends an empty reply and returns NULL if the request is too long or memory is exhausted. */
struct join_call *join_server_begin_call(struct cluster *c, struct bytes request, size_t len_max,
                                         const char *remote, join_port_reply_fn reply, void *context);
void join_server_end_call(struct join_call *call, struct bytes reply); /* sends the reply and frees call */
/* Returns true if this refusal may be logged. The rate is limited, so that a client cannot flood the log. */
bool join_server_count_refusal(struct cluster *c);
void join_server_on_request(struct cluster *c, struct bytes request, const char *remote,
                            join_port_reply_fn reply, void *context);

#endif
