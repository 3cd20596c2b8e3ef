/* raft_transport_tls.h - how key servers prove themselves to each other: mutual TLS 1.3 (RFC 8446) with
 * certificates of the cluster's authority, over memory instead of sockets. No tickets, no resumption, no
 * early data: every connection is verified anew. ALPN "quorate-peer/1" (RFC 7301) keeps other protocols of
 * the same authority away. */
#ifndef CLUSTER_LINK_RAFT_TRANSPORT_TLS_H
#define CLUSTER_LINK_RAFT_TRANSPORT_TLS_H

#include <openssl/ssl.h>

#include "cluster/certs/certs.h"
#include "cluster/link/raft_transport.h"
#include "storage/record_rollover.h"

enum { CA_KEY_ID_LEN = 20, CA_LABEL_MAX = 2 * CA_KEY_ID_LEN + 1 }; /* A label is a key identifier in hex. */

struct transport_tls {
    SSL_CTX *context;
    struct cert_name name; /* of our certificate */
    char serial[CERT_SERIAL_MAX];
    int64_t expires_s; /* since 1970 */
    /* The labels of the trusted CAs, separated by dots. A client sends them as the server name (SNI), because
     * the certificate_authorities extension has only subjects, which a rotation does not change. */
    char trusted[CERT_CA_COUNT_MAX * CA_LABEL_MAX];
    X509 *retired[CA_RETIRED_MAX];
    size_t retired_count;
};

/* One side of a connection. E_NO_MEMORY, E_CRYPTO. */
err_t transport_tls_session(const struct transport_tls *tls, bool dialed, SSL **out);
/* Why the handshake or a read failed; empties OpenSSL's error queue. */
enum transport_reason transport_tls_reason(SSL *ssl);
/* After the handshake: whom the verified certificate names, and which it is. REASON_NONE or why not. */
enum transport_reason transport_tls_peer(SSL *ssl, struct cert_name *out,
                                         uint8_t fingerprint[CERT_FINGERPRINT_LEN]);

#endif
