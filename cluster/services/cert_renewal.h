/* cert_renewal.h - renews this server's certificate without a restart.
 *
 * After two thirds of the lifetime, or at an operator's request, the server generates a key and sends a
 * signing request to the leader. The leader takes the server's identity from the TLS connection, not from the
 * request. Existing connections keep the old certificate. */
#ifndef CLUSTER_SERVICES_CERT_RENEWAL_H
#define CLUSTER_SERVICES_CERT_RENEWAL_H

#include "cluster/node/peers.h"

struct cert_renewal {
    struct cert_key *next_key; /* of the pending request, or NULL */
    uint64_t retry_ms;         /* No request is sent before this time. */
    bool requested;            /* The certificate is to be renewed whatever its age. */
    bool proposed;             /* CMD_NODE_CERT is pending. */
};

void cert_renewal_tick(struct cluster *c, uint64_t now_ms);
void cert_renewal_on_request(struct cluster *c, const struct peer *from, struct bytes csr);
void cert_renewal_on_certificate(struct cluster *c, const struct peer *from, struct bytes der);
void cert_renewal_start(struct cluster *c); /* requests a renewal, whatever the age of the certificate */
void cert_renewal_step(struct cluster *c);  /* records the certificate in use in this server's row */

#endif
