/* x509_parts.h - what the files of x509.h share. Internal to proto/crypto. */
#ifndef PROTO_CRYPTO_X509_PARTS_H
#define PROTO_CRYPTO_X509_PARTS_H

#include <openssl/x509v3.h>
#include <stdatomic.h>

#include "proto/crypto/x509.h"

struct x509_trust {
    atomic_uint holders;
    X509_STORE *store; /* the anchors again */
    X509 *anchors[X509_ANCHOR_MAX];
    uint8_t key_hashes[X509_ANCHOR_MAX][20];
    size_t count;
    struct trusted_crl *crls; /* a list, private to x509_revoked.c */
};

/* Of a certificate with that issuer and serial number; 0: the library failed. */
uint64_t x509_mark(const X509_NAME *issuer, const ASN1_INTEGER *serial);
/* A digest of the subject and the public key; 0 if the library failed. */
uint64_t x509_ca_id(const X509 *ca);
/* Checks a certificate against the CRLs of its issuer, ca. If that is NULL, every CRL with the issuer's name
 * applies. E_CERT_REVOKED. E_CERT_USE: the issuer has a CRL that cannot be used. */
err_t x509_trust_check_crls(const struct x509_trust *trust, const X509 *cert, X509 *ca,
                            struct x509_serial serial) MUST_USE;
void x509_trust_free_crls(struct x509_trust *trust);
/* An empty store that distinguishes CAs of the same name when it builds a path, or NULL. */
X509_STORE *x509_store_new(void);

/* Exactly one certificate or list of bounded length, or NULL. The caller frees it. */
X509 *x509_decode(struct bytes der);
X509_CRL *x509_decode_crl(struct bytes der);

err_t x509_name_text(const X509_NAME *name, char out[X509_TEXT_MAX]) MUST_USE;
uint64_t x509_time_s(const ASN1_TIME *time); /* since 1970; 0 for anything before */

/* Does the identity stand in the certificate (RFC 4945 3.1)? Names of hosts and mailboxes in either case of
 * letters, without wildcards. */
bool x509_has(const X509 *cert, const struct identity *id);
/* May its key sign an exchange (RFC 4945 5.1.3.2, 5.1.3.12)? */
bool x509_may_sign(X509 *cert, bool router_certificates);
/* Like x509_has, for the host name in the subject. */
bool x509_has_host(const X509 *cert, const struct identity *id);
/* Lists the identities for which x509_has is true and, with host_in_subject, x509_has_host. out must be zeroed. */
void x509_names_read(struct x509_names *out, const X509 *cert, bool host_in_subject);
void x509_subject_read(struct x509_subject *out, const X509 *cert); /* out must be zeroed */

#endif
