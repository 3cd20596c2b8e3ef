/* join_client.h - the client for another server's join port (cluster/services/join_port.h), used for joining, bootstrap
 * and fencing. A call resolves the host and sends one request to each of its addresses in turn, until one
 * replies. It never blocks the event loop. */
#ifndef SERVER_DAEMON_JOIN_CLIENT_H
#define SERVER_DAEMON_JOIN_CLIENT_H

#include <uv.h>

#include "base/host.h"

struct join_reply {
    /* E_NOT_FOUND: the name has no address. Otherwise the result at the last address that was tried:
     * E_TIMEOUT, E_LIMIT (the reply is too long) or E_IO (refused, closed early or an empty reply). */
    err_t err;
    const char *resolver_error; /* static; NULL unless err is E_NOT_FOUND */
    struct endpoint from;
    struct bytes body; /* valid during the callback; empty after an error */
};

struct join_call_options {
    struct host_port server;
    int family;           /* for host_resolve */
    struct bytes request; /* copied */
    size_t reply_max;
    unsigned delay_ms;   /* before the call begins */
    unsigned timeout_ms; /* for each address */
    bool assume_last;    /* Succeed without contacting the last address, because only reply.from matters. */
    /* Optional. A reply for which it returns false counts as empty, so the next address is tried. */
    bool (*is_wanted)(struct bytes body);
    void (*done)(void *context, const struct join_reply *reply);
    void *context;
};

struct join_call;

/* Stores the call in *slot, and resets *slot to NULL when the call ends. Unless the call is canceled, done
 * runs exactly once, after this function has returned. E_NO_MEMORY. */
err_t join_call_start(struct join_call **slot, uv_loop_t *loop, const struct join_call_options *options);
/* Accepts NULL. A canceled call frees itself when the loop next runs. */
void join_call_cancel(struct join_call *call);

#endif
