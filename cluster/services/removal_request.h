/* removal_request.h - asks the leader to remove a server, and reports the outcome to the caller.
 * A request is sent once per term, so a leader that has refused it never carries it out later. It succeeds
 * when the server's row is gone. */
#ifndef CLUSTER_SERVICES_REMOVAL_REQUEST_H
#define CLUSTER_SERVICES_REMOVAL_REQUEST_H

#include "cluster/cluster.h"

void removal_request_on_dropped(struct cluster *c); /* A peer has applied this server's removal. */
void removal_request_step(struct cluster *c);

#endif
