/* join_port.h - the TCP port for join, enrolment and bootstrap requests: one request and one reply per
 * connection. Implemented by join_port_loop_uv.c. */
#ifndef CLUSTER_JOIN_PORT_H
#define CLUSTER_JOIN_PORT_H

#include "base/addr.h"

struct join_port;
struct uv_loop_s;

typedef void (*join_port_reply_fn)(void *context, struct bytes answer);
/* Must call answer exactly once, now or later. */
typedef void (*join_port_handler)(void *owner, struct bytes request, const char *remote,
                                  join_port_reply_fn answer, void *context);

err_t join_port_listen(struct join_port **out, struct uv_loop_s *loop, const struct endpoint *at,
                       join_port_handler handler, void *owner) MUST_USE;
/* Releases the port at once and calls the handler no more. Frees join later, then calls done unless NULL. */
void join_port_stop(struct join_port *join, void (*done)(void *context), void *context);

#endif
