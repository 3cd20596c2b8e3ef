/* raft_transport_tls.c - the TLS contexts of the cluster port.
 *
 * Validity dates are not checked. Renewal needs a quorum, so a cluster that was switched off for too long
 * could never start. Expiry would add nothing: whatever reveals an old private key also reveals the CA's
 * key.
 *
 * A server that was removed while offline must be able to authenticate that news, because anybody can
 * cause a failed handshake. It is therefore shown a certificate from a retired CA that it still trusts.
 * Retired CAs enter no trust store. Cross-certification is not possible, because released versions accept
 * no chains. */
#include "cluster/link/raft_transport_tls.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text/hex.h"
#include "cluster/certs/certs_ssl.h"

static const uint8_t alpn[] = "\x0equorate-peer/1";
enum {
    ALPN_LEN = sizeof(alpn) - 1,
    CHAIN_MAX = 8192, /* octets of the certificates that a peer may send: it needs one */
};

static int choose_alpn(SSL *ssl, const unsigned char **out, unsigned char *out_len, const unsigned char *in,
                       unsigned in_len, void *context)
{
    (void)ssl, (void)context;
    unsigned char *chosen = NULL;
    if (SSL_select_next_proto(&chosen, out_len, alpn, ALPN_LEN, in, in_len) != OPENSSL_NPN_NEGOTIATED)
        return SSL_TLSEXT_ERR_ALERT_FATAL;
    *out = chosen;
    return SSL_TLSEXT_ERR_OK;
}

/* OpenSSL rejects a list that has an unavailable group: the post-quantum hybrid needs version 3.5, and the FIPS
 * provider may lack X25519. Every list and every release has P-256, so any two servers have a group in common.
 * A second key share (*) lets a peer without the hybrid answer without an extra round trip. */
static bool set_groups(SSL_CTX *context)
{
    static const char *const lists[] = {"*X25519MLKEM768/*X25519:P-256", "*X25519MLKEM768/*P-256",
                                        "X25519:P-256", "P-256"};
    for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
        ERR_clear_error();
        if (SSL_CTX_set1_groups_list(context, lists[i]) == 1)
            return true;
    }
    return false;
}

static bool set_protocol(SSL_CTX *context)
{
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ENABLE_PARTIAL_WRITE |
                                  SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_max_cert_list(context, CHAIN_MAX);
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    SSL_CTX_set_verify_depth(context, 0); /* straight below the authority */
    SSL_CTX_set_alpn_select_cb(context, choose_alpn, NULL);
    return SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) == 1 &&
           SSL_CTX_set_max_proto_version(context, TLS1_3_VERSION) == 1 &&
           SSL_CTX_set_num_tickets(context, 0) == 1 &&
           SSL_CTX_set_ciphersuites(
               context, "TLS_AES_256_GCM_SHA384:TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256") == 1 &&
           set_groups(context) &&
           SSL_CTX_set1_sigalgs_list(context, "ecdsa_secp256r1_sha256") == 1 &&
           SSL_CTX_set_alpn_protos(context, alpn, ALPN_LEN) == 0;
}

static err_t trust(SSL_CTX *context, const struct cert *const *cas, size_t ca_count)
{
    X509_STORE *store = SSL_CTX_get_cert_store(context);
    for (size_t i = 0; i < ca_count; i++) {
        if (X509_STORE_add_cert(store, cas[i]->x509) != 1)
            return E_NO_MEMORY;
    }
    /* The node table decides which certificate is valid, so that a cluster can restart at any date. */
    X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_X509_STRICT | X509_V_FLAG_NO_CHECK_TIME);
    return E_OK;
}

static const char *ca_label(const ASN1_OCTET_STRING *key_id, char out[CA_LABEL_MAX])
{
    if (key_id == NULL || ASN1_STRING_length(key_id) != CA_KEY_ID_LEN)
        return "unknown";
    return hex_text(out, ASN1_STRING_get0_data(key_id), CA_KEY_ID_LEN);
}

static bool lists_issuer(const char *trusted, X509 *cert)
{
    char label[CA_LABEL_MAX];
    return strstr(trusted, ca_label(X509_get0_authority_key_id(cert), label)) != NULL;
}

/* Returns the certificate for a client that has missed a rotation, or NULL. A client that lists no CAs has a
 * release before 0.5.0, so it left the cluster before the first of these CAs was retired. */
static X509 *find_retired(const struct transport_tls *tls, const char *trusted)
{
    if (trusted != NULL && lists_issuer(trusted, SSL_CTX_get0_certificate(tls->context)))
        return NULL;
    for (size_t i = 0; i < tls->retired_count; i++)
        if (trusted == NULL || lists_issuer(trusted, tls->retired[i]))
            return tls->retired[i];
    return NULL;
}

/* A client that has missed a rotation is not asked for a certificate, so it cannot be admitted. */
static int choose_certificate(SSL *ssl, int *alert, void *tls)
{
    X509 *retired = tls != NULL ? find_retired(tls, SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name)) : NULL;
    if (retired == NULL || !SSL_is_server(ssl))
        return SSL_TLSEXT_ERR_NOACK;
    SSL_set_verify(ssl, SSL_VERIFY_NONE, NULL);
    *alert = SSL_AD_INTERNAL_ERROR;
    return SSL_use_certificate(ssl, retired) == 1 ? SSL_TLSEXT_ERR_NOACK : SSL_TLSEXT_ERR_ALERT_FATAL;
}

static void set_server_name(struct transport_tls *tls, const struct cert *const *cas, size_t ca_count)
{
    char label[CA_LABEL_MAX];
    for (size_t i = 0, len = 0; i < ca_count; i++, len = strlen(tls->trusted))
        snprintf(tls->trusted + len, sizeof(tls->trusted) - len, "%s%s", i > 0 ? "." : "",
                 ca_label(X509_get0_subject_key_id(cas[i]->x509), label));
    SSL_CTX_set_tlsext_servername_callback(tls->context, choose_certificate);
    SSL_CTX_set_tlsext_servername_arg(tls->context, tls);
}

err_t transport_tls_add_retired(struct transport_tls *tls, const struct cert *cert)
{
    if (tls->retired_count == CA_RETIRED_MAX || X509_up_ref(cert->x509) != 1)
        return E_LIMIT;
    tls->retired[tls->retired_count++] = cert->x509;
    return E_OK;
}

static err_t check_own(const struct cert *cert, const struct cert_key *key, const struct cert *const *cas,
                       size_t ca_count)
{
    err_t err = ca_count == 0 ? E_AUTH : E_OK;
    if (ca_count > CERT_CA_COUNT_MAX)
        return E_LIMIT;
    if (!cert_has_key(cert, key))
        return E_BAD_KEY;
    for (size_t i = 0; i < ca_count; i++) {
        err = cert_verify(cert, cas[i], CERT_ANY_TIME);
        if (err != E_AUTH)
            break;
    }
    return err;
}

err_t transport_tls_open(struct transport_tls **out, const struct cert *cert, const struct cert_key *key,
                         const struct cert *const *cas, size_t ca_count)
{
    err_t err = check_own(cert, key, cas, ca_count);
    if (err != E_OK)
        return err;
    struct transport_tls *tls = calloc(1, sizeof(*tls));
    if (tls == NULL)
        return E_NO_MEMORY;
    err = cert_get_name(cert, &tls->name);
    if (err != E_OK)
        goto failed;
    cert_serial(cert, tls->serial);
    tls->expires_s = cert_seconds_left(cert, 0);
    err = E_CRYPTO;
    tls->context = SSL_CTX_new(TLS_method());
    if (tls->context == NULL)
        goto failed;
    err = trust(tls->context, cas, ca_count);
    if (err != E_OK)
        goto failed;
    err = E_CRYPTO;
    if (!set_protocol(tls->context) || SSL_CTX_use_certificate(tls->context, cert->x509) != 1 ||
        SSL_CTX_use_PrivateKey(tls->context, key->pkey) != 1)
        goto failed;
    set_server_name(tls, cas, ca_count);
    *out = tls;
    return E_OK;
failed:
    transport_tls_free(tls);
    return cert_refused(err);
}

void transport_tls_free(struct transport_tls *tls)
{
    if (tls == NULL)
        return;
    for (size_t i = 0; i < tls->retired_count; i++)
        X509_free(tls->retired[i]);
    if (tls->context != NULL)
        SSL_CTX_set_tlsext_servername_arg(tls->context, NULL);
    SSL_CTX_free(tls->context); /* each session holds it */
    free(tls);
}

err_t transport_tls_session(const struct transport_tls *tls, bool dialed, SSL **out)
{
    SSL *ssl = SSL_new(tls->context);
    BIO *in = BIO_new(BIO_s_mem()), *to_peer = BIO_new(BIO_s_mem());
    if (ssl == NULL || in == NULL || to_peer == NULL ||
        (dialed && SSL_set_tlsext_host_name(ssl, tls->trusted) != 1)) {
        SSL_free(ssl);
        BIO_free(in);
        BIO_free(to_peer);
        return cert_refused(E_NO_MEMORY);
    }
    BIO_set_mem_eof_return(in, -1); /* empty means: not yet */
    SSL_set_bio(ssl, in, to_peer);
    if (dialed)
        SSL_set_connect_state(ssl);
    else
        SSL_set_accept_state(ssl);
    *out = ssl;
    return E_OK;
}

enum transport_reason transport_tls_reason(SSL *ssl)
{
    int reason = ERR_GET_REASON(ERR_peek_error());
    ERR_clear_error();
    switch (reason) {
    case SSL_R_CERTIFICATE_VERIFY_FAILED:
        return REASON_BAD_CERTIFICATE;
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
        return REASON_NO_CERTIFICATE;
    case SSL_R_WRONG_VERSION_NUMBER:
    case SSL_R_HTTP_REQUEST:
    case SSL_R_HTTPS_PROXY_REQUEST:
    case SSL_R_PACKET_LENGTH_TOO_LONG:
    case SSL_R_BAD_RECORD_TYPE:
    case SSL_R_UNEXPECTED_MESSAGE:
        return SSL_is_init_finished(ssl) ? REASON_TLS_FAILED : REASON_NOT_TLS;
    case SSL_R_UNSUPPORTED_PROTOCOL:
    case SSL_R_TLSV1_ALERT_PROTOCOL_VERSION:
    case SSL_R_NO_PROTOCOLS_AVAILABLE:
        return REASON_TLS_VERSION;
    case SSL_R_NO_APPLICATION_PROTOCOL:
        return REASON_BAD_PROTOCOL;
    default:
        return reason > SSL_AD_REASON_OFFSET ? REASON_TLS_REFUSED
                                             : REASON_TLS_FAILED; /* an alert, or our own finding */
    }
}

enum transport_reason transport_tls_peer(SSL *ssl, struct cert_name *out,
                                         uint8_t fingerprint[CERT_FINGERPRINT_LEN])
{
    const unsigned char *chosen = NULL;
    unsigned chosen_len = 0;
    X509 *x509 = SSL_get0_peer_certificate(ssl);
    if (SSL_get_verify_mode(ssl) == SSL_VERIFY_NONE) /* see choose_certificate */
        return REASON_UNKNOWN_NODE;
    if (x509 == NULL)
        return REASON_NO_CERTIFICATE;
    if (SSL_get_verify_result(ssl) != X509_V_OK)
        return REASON_BAD_CERTIFICATE;
    SSL_get0_alpn_selected(ssl, &chosen, &chosen_len);
    if (chosen_len != ALPN_LEN - 1 || memcmp(chosen, alpn + 1, chosen_len) != 0)
        return REASON_BAD_PROTOCOL;
    if (X509_check_ca(x509) != 0 || X509_digest(x509, EVP_sha256(), fingerprint, NULL) != 1)
        return REASON_BAD_CERTIFICATE;
    return cert_x509_name(x509, out) == E_OK ? REASON_NONE : REASON_NO_NODE_NAME;
}
