/* join_port.h - the TCP port for join, enrolment and bootstrap requests: one request and one reply per
 * connection. Implemented by cluster_join_loop_uv.c. */
#ifndef CLUSTER_JOIN_PORT_H
#define CLUSTER_JOIN_PORT_H

#include "base/addr.h"

struct cluster_join;
struct uv_loop_s;

typedef void (*cluster_join_fn)(void *context, struct bytes answer);
/* Must call answer exactly once, now or later. */
typedef void (*cluster_join_handler)(void *owner, struct bytes request, const char *remote,
                                     cluster_join_fn answer, void *context);

err_t cluster_join_listen(struct cluster_join **out, struct uv_loop_s *loop, const struct endpoint *at,
                          cluster_join_handler handler, void *owner) MUST_USE;
/* Releases the port at once and calls the handler no more. Frees join later, then calls done unless NULL. */
void cluster_join_stop(struct cluster_join *join, void (*done)(void *context), void *context);

#endif
