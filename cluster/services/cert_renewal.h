/* cert_renewal.h - this server's certificate: told to all in its row, renewed without a restart.
 *
 * At two thirds of its life, or on an operator's word, a new key is made and a request goes to the leader
 * over the connection that the present certificate secures; the certificate comes back the same way. Whose it
 * is stands in the connection, not in the request. Connections that live go on with the old one. */
#ifndef CLUSTER_SERVICES_CERT_RENEWAL_H
#define CLUSTER_SERVICES_CERT_RENEWAL_H

#include "cluster/node/peers.h"

void cert_renewal_tick(struct cluster *c, uint64_t now_ms);
void cert_renewal_on_request(struct cluster *c, const struct peer *from, struct bytes csr);
void cert_renewal_on_certificate(struct cluster *c, const struct peer *from, struct bytes der);
void cert_renewal_start(struct cluster *c);
void cert_renewal_step(struct cluster *c); /* the one in its row is the one that it shows */

#endif
