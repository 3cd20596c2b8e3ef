/* x509_revoked.c - the CRLs of a trust store. A CRL applies only to certificates issued by the key that signed it,
 * because a CA may keep its name when it changes its key. OpenSSL selects CRLs by name, so it is not given any. */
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
    const X509 *signer; /* of der, if it is an anchor; otherwise the signature is checked against each path */
    bool unsupported;   /* der has an unknown critical extension. */
    uint64_t issuer;    /* of the marks; 0: unknown */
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
    provider_refused(E_OK);
    return id;
}

/* ---- Loading ---- */

static bool names_another_key(const X509_CRL *crl, X509 *ca)
{
    AUTHORITY_KEYID *key = X509_CRL_get_ext_d2i(crl, NID_authority_key_identifier, NULL, NULL);
    bool other = X509_check_akid(ca, key) == X509_V_ERR_AKID_SKID_MISMATCH;
    AUTHORITY_KEYID_free(key);
    return other;
}

/* *out is NULL if the CRL belongs to a CA that is not an anchor. E_BAD_SIGNATURE: it appears to be an anchor's. */
static err_t find_signer(const struct x509_trust *trust, X509_CRL *crl, X509 **out)
{
    err_t err = E_OK;
    *out = NULL;
    for (size_t i = 0; i < trust->count; i++) {
        X509 *anchor = trust->anchors[i];
        if (X509_NAME_cmp(X509_get_subject_name(anchor), X509_CRL_get_issuer(crl)) != 0)
            continue;
        if (X509_CRL_verify(crl, X509_get0_pubkey(anchor)) == 1) {
            *out = anchor;
            return E_OK;
        }
        if (!names_another_key(crl, anchor))
            err = E_BAD_SIGNATURE;
    }
    return err;
}

static bool has_unknown_critical(const STACK_OF(X509_EXTENSION) * extensions)
{
    for (int i = 0; i < X509v3_get_ext_count(extensions); i++) {
        X509_EXTENSION *extension = X509v3_get_ext(extensions, i);
        int nid = OBJ_obj2nid(X509_EXTENSION_get_object(extension));
        if (X509_EXTENSION_get_critical(extension) && nid != NID_issuing_distribution_point &&
            nid != NID_authority_key_identifier && nid != NID_certificate_issuer)
            return true;
    }
    return false;
}

static bool is_unsupported(X509_CRL *crl)
{
    const STACK_OF(X509_REVOKED) *entries = X509_CRL_get_REVOKED(crl);
    for (int i = 0; i < sk_X509_REVOKED_num(entries); i++)
        if (has_unknown_critical(X509_REVOKED_get0_extensions(sk_X509_REVOKED_value(entries, i))))
            return true;
    return has_unknown_critical(X509_CRL_get0_extensions(crl));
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
    err_t err = crl != NULL ? find_signer(trust, crl, &signer) : E_CERT;
    if (err == E_OK && (X509_CRL_get_ext_by_NID(crl, NID_delta_crl, -1) >= 0 ||
                        (signer != NULL && (X509_get_key_usage(signer) & KU_CRL_SIGN) == 0)))
        err = E_CERT_USE;
    struct trusted_crl *added = err == E_OK ? prepend(trust, (struct bytes){0}) : NULL;
    if (added == NULL) {
        X509_CRL_free(crl);
        return provider_refused(err != E_OK ? err : E_NO_MEMORY);
    }
    /* A lookup would otherwise sort the entries, while other threads read them. */
    if (X509_CRL_get_REVOKED(crl) != NULL)
        sk_X509_REVOKED_sort(X509_CRL_get_REVOKED(crl));
    added->der = crl;
    added->signer = signer;
    added->unsupported = is_unsupported(crl);
    return provider_refused(E_OK);
}

err_t x509_trust_add_index(struct x509_trust *trust, const struct crl_index *index)
{
    for (size_t i = 0; i < index->count; i++) {
        struct trusted_crl *added = prepend(trust, index->crls[i].marks);
        if (added == NULL)
            return E_NO_MEMORY;
        added->issuer = index->issuers[i];
    }
    return E_OK;
}

bool x509_trust_issued(const struct x509_trust *trust, struct bytes der, char issuer[X509_TEXT_MAX])
{
    X509 *signer = NULL;
    X509_CRL *crl = x509_decode_crl(der);
    issuer[0] = '\0';
    bool found = crl != NULL && x509_name_text(X509_CRL_get_issuer(crl), issuer) == E_OK &&
                 find_signer(trust, crl, &signer) == E_OK && signer != NULL;
    X509_CRL_free(crl);
    provider_refused(E_OK);
    return found;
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

static bool is_signed_by(const struct trusted_crl *crl, const X509 *ca)
{
    return crl->signer != NULL ? EVP_PKEY_eq(X509_get0_pubkey(crl->signer), X509_get0_pubkey(ca)) == 1
                               : X509_CRL_verify(crl->der, X509_get0_pubkey(ca)) == 1;
}

/* The signature is checked last, because that is slow for a large CRL. */
static err_t check_der(const struct trusted_crl *crl, const X509 *cert, X509 *ca)
{
    X509_REVOKED *entry = NULL;
    if (X509_NAME_cmp(X509_CRL_get_issuer(crl->der), X509_get_issuer_name(cert)) != 0)
        return E_OK;
    err_t err = E_OK;
    if (X509_CRL_get0_by_serial(crl->der, &entry, X509_get0_serialNumber(cert)) != 0)
        err = E_CERT_REVOKED;
    else if (ca != NULL && (crl->unsupported || (X509_get_key_usage(ca) & KU_CRL_SIGN) == 0))
        err = E_CERT_USE;
    return err != E_OK && (ca == NULL || is_signed_by(crl, ca)) ? err : E_OK;
}

err_t x509_trust_check_crls(const struct x509_trust *trust, const X509 *cert, X509 *ca,
                            struct x509_serial serial)
{
    err_t err = E_OK;
    for (const struct trusted_crl *crl = trust->crls; crl != NULL && err == E_OK; crl = crl->next) {
        if (crl->der != NULL)
            err = check_der(crl, cert, ca);
        else if (crl_marks_revoke((struct bytes){crl->marks, crl->marks_len}, crl->issuer, serial))
            err = E_CERT_REVOKED;
    }
    return err;
}
