/* http_server_tls.c - what the server shows to other machines, which may change while it runs, and the certificates of its users. */
#include <gnutls/abstract.h>
#include <gnutls/x509.h>
#include <stdlib.h>
#include <string.h>

#include "api/http/http_server_internal.h"
#include "base/secret.h"

enum { CHAIN_MAX = 8 }; /* certificates in a chain, sent or received */

/* libmicrohttpd asks for it with no word of whose it is: one for the process. */
static struct {
    pthread_mutex_t lock;
    char *certificate, *key;
} shown = {.lock = PTHREAD_MUTEX_INITIALIZER};

static void forget(char *certificate, char *key)
{
    if (key != NULL)
        secret_wipe(key, strlen(key));
    free(key);
    free(certificate);
}

static gnutls_datum_t datum_of(char *text)
{
    return (gnutls_datum_t){(unsigned char *)text, (unsigned)strlen(text)};
}

/* Heap of GnuTLS, which frees it. */
static bool load(gnutls_pcert_st **certs, unsigned *count, gnutls_privkey_t *key)
{
    bool good = false;
    *key = NULL;
    *count = CHAIN_MAX;
    *certs = gnutls_calloc(CHAIN_MAX, sizeof(**certs));
    pthread_mutex_lock(&shown.lock);
    if (*certs != NULL && shown.key != NULL && gnutls_privkey_init(key) == 0) {
        gnutls_datum_t cert_text = datum_of(shown.certificate), key_text = datum_of(shown.key);
        good = gnutls_pcert_list_import_x509_raw(*certs, count, &cert_text, GNUTLS_X509_FMT_PEM, 0) == 0;
        if (good && gnutls_privkey_import_x509_raw(*key, &key_text, GNUTLS_X509_FMT_PEM, NULL, 0) != 0) {
            for (unsigned i = 0; i < *count; i++)
                gnutls_pcert_deinit(&(*certs)[i]);
            good = false;
        }
    }
    pthread_mutex_unlock(&shown.lock);
    if (good)
        return true;
    if (*key != NULL)
        gnutls_privkey_deinit(*key);
    gnutls_free(*certs);
    return false;
}

int http_tls_certificate(gnutls_session_t session, const struct gnutls_cert_retr_st *info,
                         gnutls_pcert_st **certs, unsigned *count, gnutls_ocsp_data_st **ocsp,
                         unsigned *ocsp_count, gnutls_privkey_t *key, unsigned *flags)
{
    (void)session, (void)info;
    *ocsp = NULL;
    *ocsp_count = 0;
    *flags = GNUTLS_CERT_RETR_DEINIT_ALL;
    return load(certs, count, key) ? 0 : -1;
}

err_t http_server_show(const struct api_tls *tls)
{
    char *certificate = strdup(tls->certificate), *key = strdup(tls->key);
    if (certificate == NULL || key == NULL) {
        forget(certificate, key);
        return E_NO_MEMORY;
    }
    pthread_mutex_lock(&shown.lock);
    char *old_certificate = shown.certificate, *old_key = shown.key;
    shown.certificate = certificate;
    shown.key = key;
    pthread_mutex_unlock(&shown.lock);
    forget(old_certificate, old_key);
    return E_OK;
}

void http_tls_forget(void)
{
    pthread_mutex_lock(&shown.lock);
    forget(shown.certificate, shown.key);
    shown.certificate = shown.key = NULL;
    pthread_mutex_unlock(&shown.lock);
}

err_t http_server_trust_clients(struct http_server *server, const char *pem)
{
    gnutls_x509_trust_list_t cas = NULL;
    err_t err = pem == NULL || gnutls_x509_trust_list_init(&cas, 0) == 0 ? E_OK : E_NO_MEMORY;
    if (pem != NULL && err == E_OK) {
        gnutls_datum_t text = datum_of((char *)(uintptr_t)pem);
        if (gnutls_x509_trust_list_add_trust_mem(cas, &text, NULL, GNUTLS_X509_FMT_PEM, 0, 0) <= 0) {
            gnutls_x509_trust_list_deinit(cas, 1);
            err = E_CERT;
        }
    }
    pthread_mutex_lock(&server->client_cas_lock);
    if (server->client_cas != NULL)
        gnutls_x509_trust_list_deinit(server->client_cas, 1);
    server->client_cas = err == E_OK ? cas : NULL;
    pthread_mutex_unlock(&server->client_cas_lock);
    return err;
}

static gnutls_session_t session_of(struct MHD_Connection *connection)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_GNUTLS_SESSION);
    return info != NULL ? info->tls_session : NULL;
}

void http_tls_begin(struct http_server *server, struct MHD_Connection *connection)
{
    gnutls_session_t session = session_of(connection);
    pthread_mutex_lock(&server->client_cas_lock);
    if (session != NULL && server->client_cas != NULL)
        gnutls_certificate_server_set_request(session, GNUTLS_CERT_REQUEST);
    pthread_mutex_unlock(&server->client_cas_lock);
}

static bool is_trusted(struct http_server *server, gnutls_x509_crt_t *chain, unsigned count)
{
    gnutls_typed_vdata_st purpose = {GNUTLS_DT_KEY_PURPOSE_OID,
                                     (unsigned char *)(uintptr_t)GNUTLS_KP_TLS_WWW_CLIENT, 0};
    unsigned status = 1, flags = GNUTLS_PROFILE_TO_VFLAGS(GNUTLS_PROFILE_LOW); /* as SECURE128 implies */
    pthread_mutex_lock(&server->client_cas_lock);
    bool verified = server->client_cas != NULL &&
                    gnutls_x509_trust_list_verify_crt2(server->client_cas, chain, count, &purpose, 1, flags,
                                                       &status, NULL) == 0;
    pthread_mutex_unlock(&server->client_cas_lock);
    return verified && status == 0;
}

/* CAs differ in the order of attributes, so with several common names none can be assumed to name the user.
 * GnuTLS fails if the name does not fit, and returns one that contains a NUL as "#" and hex digits. */
static const char *read_user_name(gnutls_x509_crt_t cert, char name[ACCESS_NAME_MAX])
{
    size_t len = ACCESS_NAME_MAX, other_len = 0;
    if (gnutls_x509_crt_get_dn_by_oid(cert, GNUTLS_OID_X520_COMMON_NAME, 1, 1, NULL, &other_len) !=
        GNUTLS_E_REQUESTED_DATA_NOT_AVAILABLE)
        return "has more than one common name (CN)";
    if (gnutls_x509_crt_get_dn_by_oid(cert, GNUTLS_OID_X520_COMMON_NAME, 0, 0, name, &len) != 0 ||
        strnlen(name, ACCESS_NAME_MAX) != len || name[0] == '#')
        return "has no common name (CN) that can be the name of a token";
    return NULL;
}

/* The handshake proves possession of the key. The chain is verified on every use, against the current CAs. */
bool http_tls_user(struct exchange *x, char name[ACCESS_NAME_MAX])
{
    gnutls_session_t session = session_of(x->connection);
    gnutls_x509_crt_t chain[CHAIN_MAX] = {0};
    unsigned count = 0;
    const gnutls_datum_t *peers = session != NULL ? gnutls_certificate_get_peers(session, &count) : NULL;
    bool valid = peers != NULL && count > 0 && count <= CHAIN_MAX;
    for (unsigned i = 0; valid && i < count; i++)
        valid = gnutls_x509_crt_init(&chain[i]) == 0 &&
                gnutls_x509_crt_import(chain[i], &peers[i], GNUTLS_X509_FMT_DER) == 0;
    valid = valid && is_trusted(x->server, chain, count);
    x->subject_problem = valid ? read_user_name(chain[0], name) : NULL;
    for (unsigned i = 0; i < CHAIN_MAX && chain[i] != NULL; i++)
        gnutls_x509_crt_deinit(chain[i]);
    return valid && x->subject_problem == NULL;
}
