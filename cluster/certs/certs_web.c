/* certs_web.c - the certificate that the REST API shows to people: of the cluster's authority, for names and addresses, and without a node's
 * name, so that no key server takes its holder for another one. */
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <string.h>

#include "base/secret.h"
#include "base/text/hex.h"
#include "cluster/certs/certs_ssl.h"

/* Does the certificate name all of "DNS:ks1,IP:10.1.2.3"? */
static bool has_names(X509 *x509, const char *names)
{
    char name[CERT_WEB_NAMES_MAX];
    for (const char *at = names; *at != '\0'; at += strcspn(at, ","), at += *at == ',') {
        size_t len = strcspn(at, ",");
        if (len >= sizeof(name) || len < 4)
            return false;
        memcpy(name, at, len);
        name[len] = '\0';
        bool is_ip = strncmp(name, "IP:", 3) == 0;
        if ((is_ip ? X509_check_ip_asc(x509, name + 3, 0) : X509_check_host(x509, name + 4, 0, 0, NULL)) != 1)
            return false;
    }
    return true;
}

bool cert_web_fits(const struct cert *cert, const struct cert *ca, const struct cert_key *key,
                   const char *names, uint64_t now_s)
{
    struct node_cert dates;
    cert_describe(cert, &dates);
    bool fits = cert_has_key(cert, key) && X509_verify(cert->x509, X509_get0_pubkey(ca->x509)) == 1 &&
                cert_seconds_left(cert, now_s) > (int64_t)CERT_WEB_RENEW_DAYS * 86400 &&
                dates.not_before_s <= now_s && has_names(cert->x509, names);
    ERR_clear_error();
    return fits;
}

static err_t take(BIO *bio, bool written, char *out, size_t cap)
{
    char *text = NULL;
    long len = bio != NULL && written ? BIO_get_mem_data(bio, &text) : 0;
    bool fits = len > 0 && (size_t)len < cap;
    if (fits) {
        memcpy(out, text, (size_t)len);
        out[len] = '\0';
    }
    if (len > 0)
        secret_wipe(text, (size_t)len);
    BIO_free(bio);
    return cert_refused(fits ? E_OK : E_CRYPTO);
}

err_t cert_pem(const struct cert *cert, char *out, size_t cap)
{
    BIO *bio = BIO_new(BIO_s_mem());
    return take(bio, bio != NULL && PEM_write_bio_X509(bio, cert->x509) == 1, out, cap);
}

err_t cert_key_pem(const struct cert_key *key, char *out, size_t cap)
{
    BIO *bio = BIO_new(BIO_s_secmem());
    return take(bio,
                bio != NULL && PEM_write_bio_PKCS8PrivateKey(bio, key->pkey, NULL, NULL, 0, NULL, NULL) == 1,
                out, cap);
}

static bool has_key(X509 *x509, const char *pem)
{
    BIO *bio = BIO_new_mem_buf(pem, -1);
    EVP_PKEY *key = bio != NULL ? PEM_read_bio_PrivateKey(bio, NULL, NULL, (void *)(uintptr_t)"") : NULL;
    bool has = key != NULL && X509_check_private_key(x509, key) == 1;
    EVP_PKEY_free(key);
    BIO_free(bio);
    return has;
}

err_t cert_pem_prints(const char *pem, const char *key, struct cert_prints *out)
{
    uint8_t cert_print[CERT_FINGERPRINT_LEN], key_print[CERT_FINGERPRINT_LEN];
    BIO *bio = BIO_new_mem_buf(pem, -1);
    X509 *x509 = bio != NULL ? PEM_read_bio_X509(bio, NULL, NULL, NULL) : NULL;
    uint8_t *spki = NULL;
    unsigned len;
    int spki_len = x509 != NULL ? i2d_X509_PUBKEY(X509_get_X509_PUBKEY(x509), &spki) : 0;
    bool good = spki_len > 0 && X509_digest(x509, EVP_sha256(), cert_print, &len) == 1 &&
                EVP_Digest(spki, (size_t)spki_len, key_print, &len, EVP_sha256(), NULL) == 1;
    if (good)
        EVP_EncodeBlock((unsigned char *)out->key, key_print, sizeof(key_print));
    if (good)
        hex_text(out->cert, cert_print, sizeof(cert_print));
    err_t err = !good ? E_CERT : has_key(x509, key) ? E_OK : E_CERT_KEY;
    OPENSSL_free(spki);
    X509_free(x509);
    BIO_free(bio);
    return cert_refused(err);
}
