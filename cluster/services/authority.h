/* authority.h - the authority component. */
#ifndef CLUSTER_SERVICES_AUTHORITY_H
#define CLUSTER_SERVICES_AUTHORITY_H

#include "cluster/cluster_replication.h"
#include "cluster/link/raft_transport.h"

err_t authority_cert(const struct cluster *c, struct cert **out) MUST_USE;
err_t authority_key(const struct cluster *c, struct cert_key **out) MUST_USE;
err_t authority_issue(struct cluster *c, struct bytes csr, const uint8_t node_id[NODE_ID_LEN],
                      struct cert **ca, struct cert **out) MUST_USE;
err_t authority_check_issuer(const struct cluster *c, const struct cert *cert) MUST_USE;
enum transport_belief authority_check_peer(void *cluster, const uint8_t id[NODE_ID_LEN],
                                           const uint8_t *fingerprint);
/* Tells all which certificate that server may show from now on; then done, at the earliest before this returns. */
err_t authority_record_issued(struct cluster *c, const uint8_t node_id[NODE_ID_LEN], const struct cert *cert,
                              cluster_done_fn done, void *context) MUST_USE;

#endif
