/* x509_revoked.c - the CRLs of a trust store. A CRL applies to the certificates of its issuer's name within
 * one PKI (x509_trust_pki). OpenSSL uses only one CRL for each certificate, so it is not given any. */
#include <openssl/err.h>
#include <stdlib.h>
#include <string.h>

#include "proto/crypto/crl_index.h"
#include "proto/crypto/prf.h"
#include "proto/crypto/provider.h"
#include "proto/crypto/x509_parts.h"

/* Either a DER CRL or one CRL of an index. */
struct trusted_crl {
    struct trusted_crl *next;
    X509_CRL *der;
    uint64_t issuer; /* the id of the CA that signed it; 0: unknown */
    uint64_t owner;  /* the id of a configured CA of its PKI; 0: unknown */
    size_t marks_len;
    uint8_t marks[];
};

static uint64_t digest_of(const X509_NAME *name, const ASN1_STRING *value)
{
    struct bytes parts[2] = {{0}, {ASN1_STRING_get0_data(value), (size_t)ASN1_STRING_length(value)}};
    uint8_t digest[32];
    if (X509_NAME_get0_der(name, &parts[0].data, &parts[0].len) != 1 ||
        hash_parts(HASH_SHA256, parts, 2, digest) != E_OK)
        return 0;
    struct reader r = reader_over(BYTES_OF(digest));
    uint64_t mark = read_u64(&r);
    return mark != 0 ? mark : 1;
}

uint64_t x509_mark(const X509_NAME *issuer, const ASN1_INTEGER *serial)
{
    return digest_of(issuer, serial);
}

uint64_t x509_ca_id(const X509 *ca)
{
    return digest_of(X509_get_subject_name(ca), X509_get0_pubkey_bitstr(ca));
}

uint64_t x509_ca_id_of(struct bytes der)
{
    X509 *ca = x509_decode(der);
    uint64_t id = ca != NULL ? x509_ca_id(ca) : 0;
    X509_free(ca);
    ERR_clear_error();
    return id;
}

struct x509_serial x509_serial_of(const X509 *cert, const X509 *ca)
{
    /* A certificate may encode its issuer's name differently from the issuer's own certificate. A CRL index
     * uses the latter encoding. */
    const X509_NAME *issuer = ca != NULL ? X509_get_subject_name(ca) : X509_get_issuer_name(cert);
    return (struct x509_serial){x509_mark(issuer, X509_get0_serialNumber(cert)),
                                ca != NULL ? x509_ca_id(ca) : 0};
}

uint64_t x509_trust_pki(const struct x509_trust *trust, uint64_t ca_id)
{
    for (size_t i = 0; i < trust->ca_count; i++)
        if (trust->cas[i].id == ca_id)
            return trust->cas[i].pki;
    return 0;
}

/* ---- Loading ---- */

static bool names_another_key(const X509_CRL *crl, X509 *ca)
{
    AUTHORITY_KEYID *key = X509_CRL_get_ext_d2i(crl, NID_authority_key_identifier, NULL, NULL);
    bool other = X509_check_akid(ca, key) == X509_V_ERR_AKID_SKID_MISMATCH;
    AUTHORITY_KEYID_free(key);
    return other;
}

/* RFC 5280 5.2: a CRL with a critical extension that is not understood must not be used. */
static bool is_supported(X509_CRL *crl)
{
    const STACK_OF(X509_REVOKED) *entries = X509_CRL_get_REVOKED(crl);
    for (int i = 0; i < sk_X509_REVOKED_num(entries); i++)
        if (X509_REVOKED_get_ext_by_critical(sk_X509_REVOKED_value(entries, i), 1, -1) >= 0)
            return false; /* For example certificateIssuer, in an indirect CRL. */
    for (int i = -1; (i = X509_CRL_get_ext_by_critical(crl, 1, i)) >= 0;) {
        int nid = OBJ_obj2nid(X509_EXTENSION_get_object(X509_CRL_get_ext(crl, i)));
        if (nid != NID_issuing_distribution_point && nid != NID_authority_key_identifier)
            return false;
    }
    return X509_CRL_get_ext_by_NID(crl, NID_delta_crl, -1) < 0;
}

err_t x509_trust_verify_crl(const struct x509_trust *trust, X509_CRL *crl, X509 **signer)
{
    err_t err = E_CERT_UNKNOWN_CA;
    *signer = NULL;
    for (size_t i = 0; i < trust->ca_count; i++) {
        X509 *ca = trust->cas[i].cert;
        if (trust->cas[i].is_ignored ||
            X509_NAME_cmp(X509_get_subject_name(ca), X509_CRL_get_issuer(crl)) != 0)
            continue;
        if (X509_CRL_verify(crl, X509_get0_pubkey(ca)) != 1) {
            if (err == E_CERT_UNKNOWN_CA && !names_another_key(crl, ca))
                err = E_BAD_SIGNATURE;
        } else if ((X509_get_key_usage(ca) & KU_CRL_SIGN) == 0) {
            err = E_CERT_USE;
        } else if (*signer == NULL ||
                   ASN1_TIME_compare(X509_get0_notAfter(ca), X509_get0_notAfter(*signer)) > 0) {
            *signer = ca; /* A link certificate expires before the CA's own. */
        }
    }
    if (*signer == NULL)
        return err;
    return is_supported(crl) ? E_OK : E_CERT_USE;
}

static struct trusted_crl *prepend(struct x509_trust *trust, struct bytes marks)
{
    struct trusted_crl *crl = calloc(1, sizeof(*crl) + marks.len);
    if (crl == NULL)
        return NULL;
    if (marks.len > 0)
        memcpy(crl->marks, marks.data, marks.len);
    crl->marks_len = marks.len;
    crl->next = trust->crls;
    trust->crls = crl;
    return crl;
}

err_t x509_trust_add_crl(struct x509_trust *trust, struct bytes der)
{
    X509 *signer = NULL;
    X509_CRL *crl = x509_decode_crl(der);
    err_t err = crl != NULL ? x509_trust_verify_crl(trust, crl, &signer) : E_CERT;
    if (err == E_CERT_UNKNOWN_CA)
        err = is_supported(crl) ? E_OK : E_CERT_USE;
    struct trusted_crl *added = err == E_OK ? prepend(trust, (struct bytes){0}) : NULL;
    if (added == NULL) {
        X509_CRL_free(crl);
        return provider_refused(err != E_OK ? err : E_NO_MEMORY);
    }
    /* A lookup would otherwise sort the entries, while other threads read them. */
    if (X509_CRL_get_REVOKED(crl) != NULL)
        sk_X509_REVOKED_sort(X509_CRL_get_REVOKED(crl));
    added->der = crl;
    added->issuer = added->owner = signer != NULL ? x509_ca_id(signer) : 0;
    return provider_refused(E_OK);
}

err_t x509_trust_add_index(struct x509_trust *trust, uint64_t anchor_id, const struct crl_index *index)
{
    for (size_t i = 0; i < index->count; i++) {
        struct trusted_crl *added = prepend(trust, index->crls[i].marks);
        if (added == NULL)
            return E_NO_MEMORY;
        added->issuer = index->issuers[i];
        added->owner = anchor_id;
    }
    return E_OK;
}

bool x509_trust_crl_is_ambiguous(const struct x509_trust *trust, char issuer[X509_TEXT_MAX])
{
    const X509_NAME *name = X509_CRL_get_issuer(trust->crls->der);
    uint64_t pki = x509_trust_pki(trust, trust->crls->owner);
    bool is_ambiguous = pki == 0;
    for (size_t i = 0; i < trust->ca_count && !is_ambiguous; i++)
        is_ambiguous =
            trust->cas[i].pki != pki && X509_NAME_cmp(X509_get_subject_name(trust->cas[i].cert), name) == 0;
    return is_ambiguous && x509_name_text(name, issuer) == E_OK;
}

void x509_trust_free_crls(struct x509_trust *trust)
{
    while (trust->crls != NULL) {
        struct trusted_crl *crl = trust->crls;
        trust->crls = crl->next;
        X509_CRL_free(crl->der);
        free(crl);
    }
}

/* ---- Checking ---- */

static bool has_entry(const struct trusted_crl *crl, const X509 *cert, struct x509_serial serial)
{
    X509_REVOKED *entry = NULL;
    if (crl->der == NULL) /* Without a mark, the check fails closed. */
        return serial.mark == 0 || crl_marks_revoke((struct bytes){crl->marks, crl->marks_len}, 0, serial);
    return X509_NAME_cmp(X509_CRL_get_issuer(crl->der), X509_get_issuer_name(cert)) == 0 &&
           X509_CRL_get0_by_serial(crl->der, &entry, X509_get0_serialNumber(cert)) != 0;
}

static bool has_one_pki(const struct x509_trust *trust)
{
    for (size_t i = 1; i < trust->ca_count; i++)
        if (trust->cas[i].pki != trust->cas[0].pki)
            return false;
    return true;
}

bool x509_trust_lists(const struct x509_trust *trust, uint64_t pki, const X509 *cert, const X509 *ca)
{
    struct x509_serial serial = x509_serial_of(cert, ca);
    for (const struct trusted_crl *crl = trust->crls; crl != NULL; crl = crl->next) {
        if (!has_entry(crl, cert, serial))
            continue;
        if (serial.issuer == 0 || serial.issuer == crl->issuer || x509_trust_pki(trust, crl->owner) == pki)
            return true;
        /* An unknown signer may be another key of this CA. */
        if (crl->issuer == 0 &&
            (crl->der == NULL || has_one_pki(trust) || X509_CRL_verify(crl->der, X509_get0_pubkey(ca)) == 1))
            return true;
    }
    return false;
}
