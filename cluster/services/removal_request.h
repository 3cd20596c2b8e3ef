/* removal_request.h - asks the leader to remove a server, and reports the outcome to the caller.
 *
 * A request is sent once per term, so a leader that has refused it never carries it out later. It succeeds when
 * the server's row is gone. Messages: version u8, verdict u8, term u64, number u64, node ID. */
#ifndef CLUSTER_SERVICES_REMOVAL_REQUEST_H
#define CLUSTER_SERVICES_REMOVAL_REQUEST_H

#include "cluster/node/peers.h"

void removal_request_on_dropped(struct cluster *c);
void removal_request_step(struct cluster *c); /* each turn */
void removal_request_on_message(struct cluster *c, const struct peer *from, struct bytes body);

#endif
