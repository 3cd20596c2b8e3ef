/* enrol_server.h - gives a member its pre-shared key in exchange for a one-time token (proto/ike/enrol.h).
 * Any ready server can create a token, and can check, commit and answer a request on its join port. */
#ifndef CLUSTER_SERVICES_ENROL_SERVER_H
#define CLUSTER_SERVICES_ENROL_SERVER_H

#include "cluster/cluster.h"
#include "cluster/services/join_port.h"

void enrol_server_on_request(struct cluster *c, struct bytes request, const char *remote,
                             join_port_reply_fn reply, void *context);

#endif
