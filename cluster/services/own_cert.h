/* own_cert.h - the certificate that this server shows to the others, and its renewal. */
#ifndef CLUSTER_SERVICES_OWN_CERT_H
#define CLUSTER_SERVICES_OWN_CERT_H

#include "cluster/cluster.h"
#include "cluster/link/raft_transport_tls.h"

struct own_cert {
    struct node_cert shown;    /* by new connections */
    struct cert_key *next_key; /* of a request on its way; NULL: none */
    bool asked, proposed;
    uint64_t renew_ms; /* no request before */
    bool key_plain;    /* as the first release kept it: certs/own_key.h */
};

bool own_cert_needs_plain_key(const struct cluster *c);
err_t own_cert_store_key(struct cluster *c, const struct disk *disk,
                         const struct cert_key *key) MUST_USE; /* the certificate's, on disk */
/* The caller frees both, also after an error. */
err_t own_cert_load(struct cluster *c, struct cert **cert, struct cert_key **key) MUST_USE;
/* The same for any thread. It does not complete an interrupted renewal, and fails with E_BAD_KEY during one. */
err_t own_cert_read(const struct cluster *c, struct cert **cert, struct cert_key **key) MUST_USE;
err_t own_cert_open_tls(struct cluster *c, struct transport_tls **out) MUST_USE;
err_t own_cert_reload(struct cluster *c) MUST_USE; /* new connections use the files now on disk */
bool own_cert_is_current(const struct cluster *c); /* issued by the CA that is in use */
err_t own_cert_replace(struct cluster *c, const struct cert *cert, const struct cert_key *key,
                       cluster_saved_fn done) MUST_USE;
bool own_cert_exists(const struct cluster *c);
err_t own_cert_create(struct cluster *c) MUST_USE;

#endif
