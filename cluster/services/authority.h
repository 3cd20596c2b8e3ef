/* authority.h - the cluster CA, which issues and verifies the certificates of the key servers.
 *
 * Every server has the CA's key, so a removed server could sign a certificate in another server's name. A
 * certificate is therefore committed before its owner receives it, and peers accept no other.
 * The caller frees the certificates and keys that these functions return, even after an error. */
#ifndef CLUSTER_SERVICES_AUTHORITY_H
#define CLUSTER_SERVICES_AUTHORITY_H

#include "cluster/cluster.h"
#include "cluster/link/raft_transport.h"

struct issuance;
typedef void (*authority_issued_fn)(const struct issuance *issuance, err_t err);

struct issuance {
    uint8_t node_id[NODE_ID_LEN];
    struct cert *cert, *ca; /* freed after done has returned */
    authority_issued_fn done;
    void *context;
};

err_t authority_cert(const struct cluster *c, struct cert **out);
err_t authority_key(const struct cluster *c, struct cert_key **out);
/* Generates a key and a certificate signing request for this server. */
err_t authority_make_request(const struct cluster *c, struct cert_key **key, uint8_t csr[CERT_DER_MAX],
                             size_t *len);
err_t authority_sign(struct cluster *c, struct bytes csr, const uint8_t node_id[NODE_ID_LEN],
                     struct cert **ca, struct cert **out);
/* Certifies this server's key with a retired CA, for transport_tls_add_retired. */
err_t authority_sign_retired(struct cluster *c, const struct ca_record *retired, const struct cert_key *key,
                             struct cert **out);
/* Signs a certificate and commits its fingerprint. On E_OK, done runs once, possibly before this returns. */
err_t authority_issue(struct cluster *c, struct bytes csr, const uint8_t node_id[NODE_ID_LEN],
                      authority_issued_fn done, void *context);
/* Verifies that the current CA signed the certificate, ignoring its validity period. */
err_t authority_check_issuer(const struct cluster *c, const struct cert *cert);
/* Decides whether a peer's certificate is one that the cluster has recorded for its node ID. */
enum peer_trust authority_check_peer(void *cluster, const uint8_t id[NODE_ID_LEN],
                                     const uint8_t *fingerprint);

#endif
