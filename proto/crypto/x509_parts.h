/* x509_parts.h - what the files of x509.h share. Internal to proto/crypto. */
#ifndef PROTO_CRYPTO_X509_PARTS_H
#define PROTO_CRYPTO_X509_PARTS_H

#include <openssl/x509v3.h>
#include <stdatomic.h>

#include "proto/crypto/x509.h"

struct x509_ca {
    X509 *cert;
    uint64_t id;  /* x509_ca_id */
    uint64_t pki; /* the lowest id in its PKI */
    size_t file;  /* 0: none */
    bool is_anchor;
    bool is_ignored; /* as a CRL signer, because it has no path to an anchor */
};

struct x509_trust {
    atomic_uint holders;
    struct x509_ca *cas; /* all configured certificates, which 'anchors' borrows */
    size_t ca_count;
    X509 *anchors[X509_ANCHOR_MAX];
    uint8_t key_hashes[X509_ANCHOR_MAX][20];
    size_t count;
    struct trusted_crl *crls; /* a list, private to x509_revoked.c */
};

/* Of a certificate with that issuer and serial number; 0: the library failed. */
uint64_t x509_mark(const X509_NAME *issuer, const ASN1_INTEGER *serial);
/* A digest of the subject and the public key; 0 if the library failed. */
uint64_t x509_ca_id(const X509 *ca);
/* Whether a CRL lists a certificate of that PKI. If its issuer, ca, is NULL, every CRL with the issuer's name
 * applies. */
bool x509_trust_lists(const struct x509_trust *trust, uint64_t pki, const X509 *cert, const X509 *ca);
/* Identifies a certificate that ca, which may be NULL, has issued. The mark is 0 if the library failed. */
struct x509_serial x509_serial_of(const X509 *cert, const X509 *ca);
/* Finds the configured CA that signed a CRL, and checks that the CRL is supported. E_CERT_UNKNOWN_CA,
 * E_BAD_SIGNATURE, E_CERT_USE. */
err_t x509_trust_verify_crl(const struct x509_trust *trust, X509_CRL *crl, X509 **signer);
void x509_trust_free_crls(struct x509_trust *trust);
/* Adds a CA certificate, and takes its own reference. It joins ca.pki unless that is 0.
 * E_CERT_USE: not a CA. E_FULL. */
err_t x509_trust_put(struct x509_trust *trust, struct x509_ca ca);
/* Compares names and key identifiers, but does not verify the signature. */
bool x509_may_have_issued(X509 *issuer, X509 *cert);
bool x509_has_issued(X509 *issuer, X509 *cert);

/* A certification path, from the certificate itself to its anchor. The certificates are borrowed. */
struct x509_chain {
    X509 *certs[X509_CHAIN_MAX + 1];
    int length;
    X509 *anchor_issuer; /* the anchor itself if it is a root, a configured CA, or NULL */
    X509 *orphan;        /* after E_CERT_UNKNOWN_CA: a certificate whose issuer was not found, or NULL */
};
/* Finds a valid path that no CRL revokes, through the presented and the configured CAs. */
err_t x509_chain_find(const struct x509_trust *trust, X509 *cert, STACK_OF(X509) * presented, uint64_t now_s,
                      struct x509_chain *out);
/* Whether a configured CA has a path to an anchor. Dates and strength are ignored. */
bool x509_chain_exists(const struct x509_trust *trust, const struct x509_ca *ca);

/* Exactly one certificate or list of bounded length, or NULL. The caller frees it. */
X509 *x509_decode(struct bytes der);
X509_CRL *x509_decode_crl(struct bytes der);

err_t x509_name_text(const X509_NAME *name, char out[X509_TEXT_MAX]);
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
