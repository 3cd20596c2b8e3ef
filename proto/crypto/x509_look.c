/* x509_look.c - certificates and lists for people's eyes. */
#include <openssl/err.h>
#include <string.h>
#include <time.h>

#include "base/text/hex.h"
#include "proto/crypto/provider.h"
#include "proto/crypto/x509_parts.h"

enum { SERIAL_LEN_MAX = (X509_SERIAL_MAX - 1) / 2 };

X509 *x509_decode(struct bytes der)
{
    const unsigned char *at = der.data;
    X509 *cert = der.len > 0 && der.len <= X509_CERT_MAX ? d2i_X509(NULL, &at, (long)der.len) : NULL;
    if (cert != NULL && at != der.data + der.len) {
        X509_free(cert);
        return NULL;
    }
    return cert;
}

X509_CRL *x509_decode_crl(struct bytes der)
{
    const unsigned char *at = der.data;
    X509_CRL *crl = der.len > 0 && der.len <= X509_CRL_MAX ? d2i_X509_CRL(NULL, &at, (long)der.len) : NULL;
    if (crl != NULL && at != der.data + der.len) {
        X509_CRL_free(crl);
        return NULL;
    }
    return crl;
}

/* RFC 4514 with everything escaped that is not printable ASCII. */
err_t x509_name_text(const X509_NAME *name, char out[X509_TEXT_MAX])
{
    BIO *text = BIO_new(BIO_s_mem());
    out[0] = '\0';
    if (text == NULL || X509_NAME_print_ex(text, name, 0, XN_FLAG_RFC2253) < 0) {
        BIO_free(text);
        return E_NO_MEMORY;
    }
    int len = BIO_read(text, out, X509_TEXT_MAX - 1);
    out[len > 0 ? len : 0] = '\0';
    BIO_free(text);
    return E_OK;
}

uint64_t x509_time_s(const ASN1_TIME *time)
{
    struct tm parts;
    if (time == NULL || ASN1_TIME_to_tm(time, &parts) != 1)
        return 0;
    time_t seconds = timegm(&parts);
    return seconds > 0 ? (uint64_t)seconds : 0;
}

err_t x509_look(struct bytes der, struct x509_facts *out)
{
    memset(out, 0, sizeof(*out));
    X509 *cert = x509_decode(der);
    if (cert == NULL)
        return provider_refused(E_CERT);
    err_t err = x509_name_text(X509_get_subject_name(cert), out->subject);
    if (err == E_OK)
        err = x509_name_text(X509_get_issuer_name(cert), out->issuer);
    if (err == E_OK)
        err = hash_parts(HASH_SHA256, &der, 1, out->fingerprint);
    const ASN1_INTEGER *serial = X509_get0_serialNumber(cert);
    size_t len = (size_t)ASN1_STRING_length(serial);
    hex_text(out->serial, ASN1_STRING_get0_data(serial), len < SERIAL_LEN_MAX ? len : SERIAL_LEN_MAX);
    out->not_before_s = x509_time_s(X509_get0_notBefore(cert));
    out->not_after_s = x509_time_s(X509_get0_notAfter(cert));
    out->is_ca = X509_check_ca(cert) == 1;
    X509_free(cert);
    return provider_refused(err);
}

bool x509_other_authority(struct bytes old, struct bytes renewed)
{
    X509 *a = x509_decode(old), *b = x509_decode(renewed);
    bool other = a != NULL && b != NULL &&
                 (X509_NAME_cmp(X509_get_subject_name(a), X509_get_subject_name(b)) != 0 ||
                  EVP_PKEY_eq(X509_get0_pubkey(a), X509_get0_pubkey(b)) != 1);
    X509_free(a);
    X509_free(b);
    ERR_clear_error();
    return other;
}

err_t x509_crl_look(struct bytes ca, struct bytes der, struct x509_crl_facts *out)
{
    memset(out, 0, sizeof(*out));
    X509 *cert = x509_decode(ca);
    X509_CRL *crl = x509_decode_crl(der);
    err_t err = cert == NULL || crl == NULL ? E_CERT : x509_name_text(X509_CRL_get_issuer(crl), out->issuer);
    if (err == E_OK && (X509_NAME_cmp(X509_get_subject_name(cert), X509_CRL_get_issuer(crl)) != 0 ||
                        X509_CRL_verify(crl, X509_get0_pubkey(cert)) != 1))
        err = E_BAD_SIGNATURE;
    if (err == E_OK) {
        int revoked = sk_X509_REVOKED_num(X509_CRL_get_REVOKED(crl));
        out->this_update_s = x509_time_s(X509_CRL_get0_lastUpdate(crl));
        out->next_update_s = x509_time_s(X509_CRL_get0_nextUpdate(crl));
        out->revoked = revoked > 0 ? (size_t)revoked : 0;
    }
    X509_CRL_free(crl);
    X509_free(cert);
    return provider_refused(err);
}
