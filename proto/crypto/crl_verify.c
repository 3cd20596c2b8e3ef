/* crl_verify.c - verifies a DER CRL against a trust anchor or an intermediate CA and summarizes it. */
#include <stdlib.h>
#include <string.h>

#include "proto/crypto/crl_index.h"
#include "proto/crypto/provider.h"
#include "proto/crypto/x509_parts.h"

static STACK_OF(X509) * decode_issuers(const struct crl_issuers *issuers)
{
    STACK_OF(X509) *certs = sk_X509_new_null();
    for (size_t i = 0; certs != NULL && i < issuers->count; i++) {
        X509 *cert = x509_decode(issuers->certs[i]);
        if (cert == NULL || sk_X509_push(certs, cert) <= 0) {
            X509_free(cert);
            sk_X509_pop_free(certs, X509_free);
            return NULL;
        }
    }
    return certs;
}

static bool chains(STACK_OF(X509) * certs, X509 *ca)
{
    X509 *anchor = sk_X509_value(certs, 0);
    if (ca == anchor)
        return true;
    X509_STORE *store = x509_store_new();
    X509_STORE_CTX *context = X509_STORE_CTX_new();
    bool valid = store != NULL && context != NULL && X509_check_ca(ca) == 1 &&
                 X509_STORE_add_cert(store, anchor) == 1 &&
                 X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN | X509_V_FLAG_NO_CHECK_TIME) == 1 &&
                 X509_STORE_CTX_init(context, store, ca, certs) == 1 && X509_verify_cert(context) == 1;
    X509_STORE_CTX_free(context);
    X509_STORE_free(store);
    return valid;
}

bool crl_issuer_chains(const struct crl_issuers *issuers, size_t n)
{
    STACK_OF(X509) *certs = decode_issuers(issuers);
    bool valid = certs != NULL && chains(certs, sk_X509_value(certs, (int)n));
    sk_X509_pop_free(certs, X509_free);
    provider_refused(E_OK);
    return valid;
}

/* Several certificates can have the issuer's name when a CA has changed its key. */
static err_t find_signer(STACK_OF(X509) * certs, X509_CRL *crl, X509 **out)
{
    err_t err = E_CERT_UNKNOWN_CA;
    for (int i = 0; i < sk_X509_num(certs); i++) {
        *out = sk_X509_value(certs, i);
        if (X509_NAME_cmp(X509_get_subject_name(*out), X509_CRL_get_issuer(crl)) != 0 || !chains(certs, *out))
            continue;
        if (X509_CRL_verify(crl, X509_get0_pubkey(*out)) == 1)
            return (X509_get_key_usage(*out) & KU_CRL_SIGN) != 0 ? E_OK : E_CERT_USE;
        err = E_BAD_SIGNATURE;
    }
    return err;
}

/* RFC 5280 5.2: a CRL with a critical extension that is not understood must not be used. */
static err_t read_scope(const X509_CRL *crl, struct bytes *out)
{
    for (int i = 0; i < X509_CRL_get_ext_count(crl); i++) {
        X509_EXTENSION *extension = X509_CRL_get_ext(crl, i);
        const ASN1_OCTET_STRING *value = X509_EXTENSION_get_data(extension);
        int nid = OBJ_obj2nid(X509_EXTENSION_get_object(extension));
        if (nid == NID_issuing_distribution_point)
            *out = (struct bytes){ASN1_STRING_get0_data(value), (size_t)ASN1_STRING_length(value)};
        else if (nid == NID_delta_crl ||
                 (X509_EXTENSION_get_critical(extension) && nid != NID_authority_key_identifier))
            return E_CERT_USE;
    }
    return E_OK;
}

static void read_number(const X509_CRL *crl, struct crl_summary *out)
{
    ASN1_INTEGER *number = X509_CRL_get_ext_d2i(crl, NID_crl_number, NULL, NULL);
    size_t len = number != NULL ? (size_t)ASN1_STRING_length(number) : 0;
    out->has_number = len > 0 && len <= CRL_NUMBER_LEN;
    if (out->has_number)
        memcpy(out->number + CRL_NUMBER_LEN - len, ASN1_STRING_get0_data(number), len);
    ASN1_INTEGER_free(number);
}

static err_t read_header(const X509_CRL *crl, const X509 *signer, struct crl_summary *out)
{
    struct bytes scope = {0};
    out->issuer_until_s = x509_time_s(X509_get0_notAfter(signer));
    out->this_update_s = x509_time_s(X509_CRL_get0_lastUpdate(crl));
    out->next_update_s = x509_time_s(X509_CRL_get0_nextUpdate(crl));
    read_number(crl, out);
    err_t err = read_scope(crl, &scope);
    return err == E_OK ? crl_series(x509_ca_id(signer), scope, out->series) : err;
}

static int by_mark(const void *a, const void *b)
{
    return memcmp(a, b, CRL_MARK_LEN);
}

static err_t write_marks(X509_CRL *crl, const X509 *signer, struct writer *w)
{
    const STACK_OF(X509_REVOKED) *entries = X509_CRL_get_REVOKED(crl);
    for (int i = 0; i < sk_X509_REVOKED_num(entries) && w->err == E_OK; i++) {
        const X509_REVOKED *entry = sk_X509_REVOKED_value(entries, i);
        uint64_t mark = x509_mark(X509_get_subject_name(signer), X509_REVOKED_get0_serialNumber(entry));
        if (mark == 0)
            writer_fail(w, E_CRYPTO);
        write_u64(w, mark);
    }
    if (w->len > 0)
        qsort(w->buf, w->len / CRL_MARK_LEN, CRL_MARK_LEN, by_mark);
    return w->err;
}

err_t crl_der_marks(struct bytes ca, struct bytes der, struct writer *out)
{
    X509 *signer = x509_decode(ca);
    X509_CRL *crl = x509_decode_crl(der);
    err_t err = signer != NULL && crl != NULL ? write_marks(crl, signer, out) : E_CERT;
    X509_CRL_free(crl);
    X509_free(signer);
    return provider_refused(err);
}

static err_t put_with_entries(struct crl_index *index, X509_CRL *crl, const X509 *signer,
                              struct crl_summary summary)
{
    const STACK_OF(X509_REVOKED) *entries = X509_CRL_get_REVOKED(crl);
    size_t count = entries != NULL ? (size_t)sk_X509_REVOKED_num(entries) : 0;
    for (size_t i = 0; i < count; i++)
        if (X509_REVOKED_get_ext_by_critical(sk_X509_REVOKED_value(entries, (int)i), 1, -1) >= 0)
            return E_CERT_USE; /* For example certificateIssuer, in an indirect CRL. */
    uint8_t *marks = calloc(count + 1, CRL_MARK_LEN);
    if (marks == NULL)
        return E_NO_MEMORY;
    struct writer w = writer_over(marks, count * CRL_MARK_LEN);
    err_t err = write_marks(crl, signer, &w);
    summary.marks = writer_bytes(&w);
    if (err == E_OK)
        err = crl_index_put(index, &summary, x509_ca_id(signer));
    free(marks);
    return err;
}

err_t crl_index_add(struct crl_index *index, const struct crl_issuers *issuers, struct bytes der,
                    char issuer[X509_TEXT_MAX])
{
    struct crl_summary summary = {0};
    STACK_OF(X509) *certs = decode_issuers(issuers);
    X509_CRL *crl = x509_decode_crl(der);
    X509 *signer = NULL;
    err_t err =
        certs != NULL && crl != NULL ? x509_name_text(X509_CRL_get_issuer(crl), summary.issuer) : E_CERT;
    memcpy(issuer, summary.issuer, X509_TEXT_MAX);
    if (err == E_OK)
        err = find_signer(certs, crl, &signer);
    if (err == E_OK)
        err = read_header(crl, signer, &summary);
    if (err == E_OK)
        err = put_with_entries(index, crl, signer, summary);
    X509_CRL_free(crl);
    sk_X509_pop_free(certs, X509_free);
    return provider_refused(err);
}
