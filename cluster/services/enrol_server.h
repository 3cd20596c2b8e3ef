/* enrol_server.h - members that get their pre-shared key by a one-time token (proto/ike/enrol.h): tokens are
 * made, requests on the join port checked, committed, answered. Any server that is ready does all of it. */
#ifndef CLUSTER_SERVICES_ENROL_SERVER_H
#define CLUSTER_SERVICES_ENROL_SERVER_H

#include "cluster/cluster.h"
#include "cluster/services/join_port.h"

/* The same for a member that enrols: enrol_server.c. */
void enrol_server_on_request(struct cluster *c, struct bytes request, const char *remote,
                             join_port_reply_fn answer, void *context);

#endif
