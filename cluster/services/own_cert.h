/* own_cert.h - the certificate that this server shows to the others, and its renewal. */
#ifndef CLUSTER_NODE_OWN_CERT_H
#define CLUSTER_NODE_OWN_CERT_H

#include "cluster/certs/certs.h"
#include "cluster/link/raft_transport.h"
#include "cluster/node/peers.h"

struct cluster;

struct own_cert {
    struct node_cert shown;    /* by new connections */
    struct cert_key *next_key; /* of a request on its way; NULL: none */
    bool asked, proposed;
    uint64_t renew_ms; /* no request before */
    bool key_plain;    /* as the first release kept it: certs/own_key.h */
};

/* ---- certificates: cluster_cert.c ---- */
/* The caller frees both, also after an error. */
err_t cluster_identity_load(struct cluster *c, struct cert **cert, struct cert_key **key) MUST_USE;
/* The same for any thread. It does not complete an interrupted renewal, and fails with E_BAD_KEY during one. */
err_t cluster_identity_read(const struct cluster *c, struct cert **cert, struct cert_key **key) MUST_USE;
err_t cluster_open_tls(struct cluster *c, struct transport_tls **out) MUST_USE;
err_t cluster_cert_reload(struct cluster *c) MUST_USE; /* new connections use the files now on disk */
bool cluster_cert_is_current(const struct cluster *c); /* issued by the CA that is in use */
err_t cluster_key_store(struct cluster *c, const struct disk *disk,
                        const struct cert_key *key) MUST_USE; /* the certificate's, on disk */
err_t cluster_issue(struct cluster *c, struct bytes csr, const uint8_t node_id[NODE_ID_LEN], struct cert **ca,
                    struct cert **out) MUST_USE;
/* Tells all which certificate that server may show from now on; then done, at the earliest before this returns. */
err_t cluster_cert_tell_issued(struct cluster *c, const uint8_t node_id[NODE_ID_LEN], const struct cert *cert,
                               cluster_done_fn done, void *context) MUST_USE;
enum transport_belief cluster_cert_belief(void *cluster, const uint8_t id[NODE_ID_LEN],
                                          const uint8_t *fingerprint);
void cluster_cert_keep(struct cluster *c); /* the one in its row is the one that it shows */
void cluster_cert_tick(struct cluster *c, uint64_t now_ms);
void cluster_cert_ask_take(struct cluster *c, const struct peer *from, struct bytes csr);
void cluster_cert_take(struct cluster *c, const struct peer *from, struct bytes der);
void cluster_cert_due_take(struct cluster *c);

#endif
