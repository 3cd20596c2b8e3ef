/* pki.h - certificates made by the test that needs them, as of PKI_NOW_S: none of them ever expires under a
 * test. No cmocka here: fuzz targets have none. What cannot be made aborts. */
#ifndef TESTS_LIB_PKI_H
#define TESTS_LIB_PKI_H

#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <string.h>

#include "proto/crypto/x509.h"

enum { PKI_NOW_S = 1800000000, PKI_DAY_S = 86400, PKI_CRL_MAX = 1024 };

struct pki_cert {
    X509 *x509;
    EVP_PKEY *key;
    size_t len;
    uint8_t der[X509_CERT_MAX];
    size_t key_len;
    uint8_t pkcs8[SIGN_PRIVATE_MAX];
};

struct pki_plan {
    const char *subject;     /* common name; NULL: an empty subject */
    const char *key;         /* "P-256", "P-384", "P-521", "RSA" (2048), "RSA-1024" */
    const char *names;       /* subjectAltName as openssl.cnf has it; NULL: none */
    const char *constraints; /* basicConstraints; NULL: none */
    const char *usage;       /* keyUsage; NULL: none */
    const char *extended;    /* extendedKeyUsage; NULL: none */
    const EVP_MD *digest;    /* NULL: SHA-256 */
    long from_s, until_s;    /* from PKI_NOW_S; both 0: yesterday, in a year */
};

static inline void pki_need(bool good)
{
    if (!good)
        abort();
}

static inline EVP_PKEY *pki_key(const char *kind)
{
    if (strcmp(kind, "RSA") == 0)
        return EVP_PKEY_Q_keygen(NULL, NULL, "RSA", (size_t)2048);
    if (strcmp(kind, "RSA-1024") == 0)
        return EVP_PKEY_Q_keygen(NULL, NULL, "RSA", (size_t)1024);
    return EVP_PKEY_Q_keygen(NULL, NULL, "EC", kind);
}

static inline void pki_extend(X509 *cert, X509 *issuer, int nid, const char *value)
{
    X509V3_CTX context;
    if (value == NULL)
        return;
    X509V3_set_ctx(&context, issuer, cert, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, &context, nid, value);
    pki_need(extension != NULL && X509_add_ext(cert, extension, -1) == 1);
    X509_EXTENSION_free(extension);
}

/* Keeps what was signed: DER of certificate and key. */
static inline void pki_encode(struct pki_cert *out)
{
    uint8_t *at = out->der;
    int len = i2d_X509(out->x509, NULL);
    pki_need(len > 0 && (size_t)len <= sizeof(out->der));
    out->len = (size_t)i2d_X509(out->x509, &at);
    PKCS8_PRIV_KEY_INFO *info = EVP_PKEY2PKCS8(out->key);
    at = out->pkcs8;
    len = i2d_PKCS8_PRIV_KEY_INFO(info, NULL);
    pki_need(len > 0 && (size_t)len <= sizeof(out->pkcs8));
    out->key_len = (size_t)i2d_PKCS8_PRIV_KEY_INFO(info, &at);
    PKCS8_PRIV_KEY_INFO_free(info);
}

/* issuer NULL: signs itself. */
static inline void pki_make(struct pki_cert *out, const struct pki_cert *issuer, const struct pki_plan *plan)
{
    static long serial = 0x1000;
    const struct pki_cert *by = issuer != NULL ? issuer : out;
    long from = plan->from_s, until = plan->until_s;
    if (from == 0 && until == 0) {
        from = -PKI_DAY_S;
        until = 365L * PKI_DAY_S;
    }
    memset(out, 0, sizeof(*out));
    out->x509 = X509_new();
    out->key = pki_key(plan->key);
    pki_need(out->x509 != NULL && out->key != NULL);
    X509_NAME *name = X509_get_subject_name(out->x509);
    if (plan->subject != NULL)
        pki_need(
            X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, (const uint8_t *)plan->subject, -1, -1, 0));
    pki_need(X509_set_version(out->x509, 2) && ASN1_INTEGER_set(X509_get_serialNumber(out->x509), ++serial) &&
             X509_set_issuer_name(out->x509, X509_get_subject_name(by->x509)) &&
             X509_set_pubkey(out->x509, out->key) &&
             ASN1_TIME_set(X509_getm_notBefore(out->x509), PKI_NOW_S + from) != NULL &&
             ASN1_TIME_set(X509_getm_notAfter(out->x509), PKI_NOW_S + until) != NULL);
    pki_extend(out->x509, by->x509, NID_basic_constraints, plan->constraints);
    pki_extend(out->x509, by->x509, NID_key_usage, plan->usage);
    pki_extend(out->x509, by->x509, NID_ext_key_usage, plan->extended);
    pki_extend(out->x509, by->x509, NID_subject_alt_name, plan->names);
    pki_need(X509_sign(out->x509, by->key, plan->digest != NULL ? plan->digest : EVP_sha256()) > 0);
    pki_encode(out);
}

static inline void pki_make_ca(struct pki_cert *out, const struct pki_cert *issuer, const char *subject)
{
    pki_make(out, issuer,
             &(struct pki_plan){.subject = subject,
                                .key = "P-256",
                                .constraints = "critical,CA:TRUE",
                                .usage = "critical,keyCertSign,cRLSign"});
}

/* A peer's, with the names of subjectAltName. */
static inline void pki_make_end(struct pki_cert *out, const struct pki_cert *issuer, const char *key,
                                const char *names)
{
    pki_make(out, issuer,
             &(struct pki_plan){
                 .subject = "peer", .key = key, .names = names, .usage = "critical,digitalSignature"});
}

static inline void pki_close(struct pki_cert *cert)
{
    X509_free(cert->x509);
    EVP_PKEY_free(cert->key);
    memset(cert, 0, sizeof(*cert));
}

static inline struct bytes pki_der(const struct pki_cert *cert)
{
    return (struct bytes){cert->der, cert->len};
}

/* A list of the issuer that revokes one certificate, or none. */
static inline struct bytes pki_make_crl(const struct pki_cert *issuer, const struct pki_cert *revoked,
                                        long until_s, uint8_t out[PKI_CRL_MAX])
{
    X509_CRL *crl = X509_CRL_new();
    ASN1_TIME *from = ASN1_TIME_set(NULL, PKI_NOW_S - 30L * PKI_DAY_S);
    ASN1_TIME *until = ASN1_TIME_set(NULL, PKI_NOW_S + until_s);
    pki_need(X509_CRL_set_version(crl, 1) && X509_CRL_set1_lastUpdate(crl, from) &&
             X509_CRL_set1_nextUpdate(crl, until) &&
             X509_CRL_set_issuer_name(crl, X509_get_subject_name(issuer->x509)));
    if (revoked != NULL) {
        X509_REVOKED *entry = X509_REVOKED_new();
        pki_need(X509_REVOKED_set_serialNumber(entry, X509_get_serialNumber(revoked->x509)) &&
                 X509_REVOKED_set_revocationDate(entry, from) && X509_CRL_add0_revoked(crl, entry));
    }
    pki_need(X509_CRL_sort(crl) && X509_CRL_sign(crl, issuer->key, EVP_sha256()) > 0);
    uint8_t *at = out;
    int len = i2d_X509_CRL(crl, NULL);
    pki_need(len > 0 && len <= PKI_CRL_MAX);
    i2d_X509_CRL(crl, &at);
    ASN1_TIME_free(from);
    ASN1_TIME_free(until);
    X509_CRL_free(crl);
    return (struct bytes){out, (size_t)len};
}

/* A CRL with a number (0: none), issued at PKI_NOW_S + from_s and due a week later. It lists 'revoked', if given,
 * and 'others' more serial numbers. The caller frees *der with OPENSSL_free. */
struct pki_crl_plan {
    long number, from_s, others;
    const struct pki_cert *revoked;
    bool delta;
    bool has_deltas; /* It has a Freshest CRL extension. */
};
static inline struct bytes pki_issue_crl(const struct pki_cert *issuer, struct pki_crl_plan plan,
                                         uint8_t **der)
{
    X509_CRL *crl = X509_CRL_new();
    ASN1_INTEGER *number = ASN1_INTEGER_new();
    ASN1_TIME *from = ASN1_TIME_set(NULL, PKI_NOW_S + plan.from_s);
    ASN1_TIME *until = ASN1_TIME_set(NULL, PKI_NOW_S + plan.from_s + 7L * PKI_DAY_S);
    pki_need(X509_CRL_set_version(crl, 1) && X509_CRL_set1_lastUpdate(crl, from) &&
             X509_CRL_set1_nextUpdate(crl, until) && ASN1_INTEGER_set(number, plan.number) &&
             X509_CRL_set_issuer_name(crl, X509_get_subject_name(issuer->x509)));
    pki_need(plan.number == 0 || X509_CRL_add1_ext_i2d(crl, NID_crl_number, number, 0, 0));
    pki_need(!plan.delta || X509_CRL_add1_ext_i2d(crl, NID_delta_crl, number, 1, 0));
    X509_EXTENSION *freshest = X509V3_EXT_nconf_nid(NULL, NULL, NID_freshest_crl, "URI:http://ca.example/+.crl");
    pki_need(freshest != NULL && (!plan.has_deltas || X509_CRL_add_ext(crl, freshest, -1)));
    X509_EXTENSION_free(freshest);
    for (long i = plan.revoked != NULL ? 0 : 1; i <= plan.others; i++) {
        X509_REVOKED *entry = X509_REVOKED_new();
        pki_need(ASN1_INTEGER_set(number, 0x1000000 + i) &&
                 X509_REVOKED_set_serialNumber(entry,
                                               i == 0 ? X509_get_serialNumber(plan.revoked->x509) : number) &&
                 X509_REVOKED_set_revocationDate(entry, from) && X509_CRL_add0_revoked(crl, entry));
    }
    pki_need(X509_CRL_sign(crl, issuer->key, EVP_sha256()) > 0);
    *der = NULL;
    int len = i2d_X509_CRL(crl, der);
    pki_need(len > 0);
    ASN1_INTEGER_free(number);
    ASN1_TIME_free(from);
    ASN1_TIME_free(until);
    X509_CRL_free(crl);
    return (struct bytes){*der, (size_t)len};
}

/* One anchor. */
static inline struct x509_trust *pki_trust(const struct pki_cert *anchor)
{
    struct x509_trust *trust = NULL;
    pki_need(x509_trust_open(&trust) == E_OK && x509_trust_add(trust, pki_der(anchor)) == E_OK);
    return trust;
}

/* Ours, with a CA between it and its anchor, or NULL. */
static inline struct x509_own *pki_own(const struct pki_cert *cert, const struct pki_cert *between)
{
    struct x509_own *own = NULL;
    struct bytes chain[2] = {pki_der(cert)};
    if (between != NULL)
        chain[1] = pki_der(between);
    pki_need(x509_own_open(chain, between != NULL ? 2 : 1, (struct bytes){cert->pkcs8, cert->key_len},
                           &own) == E_OK);
    return own;
}

#endif
