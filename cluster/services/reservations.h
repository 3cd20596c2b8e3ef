/* reservations.h - admits servers without a join token. In a symmetric bootstrap (cluster/join/bootstrap.h),
 * new servers share a peer list and a secret. Once the others have pledged to join, the first creates the
 * cluster and reserves a row of the node table for each. The secret admits only those servers. */
#ifndef CLUSTER_SERVICES_RESERVATIONS_H
#define CLUSTER_SERVICES_RESERVATIONS_H

#include "cluster/cluster.h"
#include "cluster/join/join.h"
#include "cluster/services/join_port.h"

/* Proposes the rows of the servers that pledged, if any. On true the caller proposes the first node's own row
 * in the same loop iteration; on false it tries again later. */
bool reservations_propose(struct cluster *c);
/* Answers a new server that asks whether a cluster already exists. */
void reservations_on_query(struct cluster *c, struct bytes query, join_port_reply_fn send_reply,
                           void *context);
/* Returns E_AUTH unless the request is from a reserved server. out is the token that protects the reply. */
err_t reservations_admit(struct cluster *c, const struct join_request *request, struct join_record *out);

#endif
