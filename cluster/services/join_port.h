/* join_port.h - the TCP port for join, enrolment and bootstrap requests: one request and one reply per
 * connection. Implemented by join_port_loop_uv.c. */
#ifndef CLUSTER_SERVICES_JOIN_PORT_H
#define CLUSTER_SERVICES_JOIN_PORT_H

#include "base/addr.h"

struct join_port;
struct uv_loop_s;

typedef void (*join_port_reply_fn)(void *context, struct bytes reply);
/* The handler must call reply exactly once, now or later. */
typedef void (*join_port_handler)(void *owner, struct bytes request, const char *remote,
                                  join_port_reply_fn reply, void *context);

err_t join_port_listen(struct join_port **out, struct uv_loop_s *loop, const struct endpoint *at,
                       join_port_handler handler, void *owner);
/* Stops listening and calling the handler at once. Frees the port later, and then calls done unless NULL. */
void join_port_stop(struct join_port *port, void (*done)(void *context), void *context);

#endif
