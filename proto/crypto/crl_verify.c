/* crl_verify.c - verifies a DER CRL against a trust anchor or an intermediate CA and summarizes it. */
#include <stdlib.h>
#include <string.h>

#include "proto/crypto/crl_index.h"
#include "proto/crypto/provider.h"
#include "proto/crypto/x509_parts.h"

enum { ENCODING_MAX = 4 }; /* of one CA's name */

/* The caller frees the store, even after an error. Certificates that are not CAs are left out. */
static err_t open_issuers(const struct crl_issuers *issuers, struct x509_trust **out)
{
    err_t err = x509_trust_open(out);
    for (size_t i = 0; i < issuers->count && err == E_OK; i++) {
        struct x509_ca ca = {.cert = x509_decode(issuers->certs[i])};
        if (ca.cert == NULL)
            return E_CERT;
        ca.pki = i > 0 ? (*out)->cas[0].pki : 0; /* This saves comparing every pair of certificates. */
        ca.is_anchor =
            i == 0 || (i < issuers->configured && X509_subject_name_cmp(ca.cert, (*out)->anchors[0]) == 0);
        if (i == 0 || X509_check_ca(ca.cert) == 1)
            err = x509_trust_put(*out, ca);
        X509_free(ca.cert);
    }
    return err;
}

err_t crl_issuers_find_unrelated(const struct crl_issuers *issuers, size_t *out)
{
    struct x509_trust *trust = NULL;
    struct x509_facts facts;
    err_t err = open_issuers(issuers, &trust);
    for (*out = 1; err == E_OK && *out < issuers->count; ++*out) {
        err = x509_look(issuers->certs[*out], &facts);
        if (!facts.is_ca || !x509_trust_reaches(trust, x509_ca_id_of(issuers->certs[*out])))
            break;
    }
    x509_trust_free(trust);
    return provider_refused(err);
}

static struct bytes scope_of(const X509_CRL *crl)
{
    int at = X509_CRL_get_ext_by_NID(crl, NID_issuing_distribution_point, -1);
    if (at < 0)
        return (struct bytes){0};
    const ASN1_OCTET_STRING *value = X509_EXTENSION_get_data(X509_CRL_get_ext(crl, at));
    return (struct bytes){ASN1_STRING_get0_data(value), (size_t)ASN1_STRING_length(value)};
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
    out->issuer_until_s = x509_time_s(X509_get0_notAfter(signer));
    out->this_update_s = x509_time_s(X509_CRL_get0_lastUpdate(crl));
    out->next_update_s = x509_time_s(X509_CRL_get0_nextUpdate(crl));
    read_number(crl, out);
    out->has_deltas = out->has_number && X509_CRL_get_ext_by_NID(crl, NID_freshest_crl, -1) >= 0;
    return crl_series(x509_ca_id(signer), scope_of(crl), out->series);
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

/* A mark covers the encoding of the CA's name, which a renewal can change. This lists one certificate for
 * each encoding, starting with the signer, and returns their number. */
static size_t list_encodings(const struct x509_trust *trust, const X509 *signer,
                             const X509 *out[ENCODING_MAX])
{
    const ASN1_INTEGER *any = X509_get0_serialNumber(signer);
    size_t count = 0;
    out[count++] = signer;
    for (size_t i = 0; i < trust->ca_count && count < ENCODING_MAX; i++) {
        const X509 *ca = trust->cas[i].cert;
        bool is_new = !trust->cas[i].is_ignored && X509_subject_name_cmp(ca, signer) == 0;
        for (size_t k = 0; k < count && is_new; k++)
            is_new =
                x509_mark(X509_get_subject_name(ca), any) != x509_mark(X509_get_subject_name(out[k]), any);
        if (is_new)
            out[count++] = ca;
    }
    return count;
}

static err_t put_with_entries(struct crl_index *index, const struct x509_trust *trust, X509_CRL *crl,
                              const X509 *signer, struct crl_summary summary)
{
    const STACK_OF(X509_REVOKED) *entries = X509_CRL_get_REVOKED(crl);
    const X509 *cas[ENCODING_MAX];
    size_t encodings = list_encodings(trust, signer, cas);
    size_t count = entries != NULL ? encodings * (size_t)sk_X509_REVOKED_num(entries) : 0;
    uint8_t *marks = calloc(count + 1, CRL_MARK_LEN);
    if (marks == NULL)
        return E_NO_MEMORY;
    struct writer w = writer_over(marks, count * CRL_MARK_LEN);
    err_t err = E_OK;
    for (size_t i = 0; i < encodings && err == E_OK; i++)
        err = write_marks(crl, cas[i], &w);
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
    struct x509_trust *trust = NULL;
    X509_CRL *crl = x509_decode_crl(der);
    X509 *signer = NULL;
    err_t err = crl != NULL ? x509_name_text(X509_CRL_get_issuer(crl), summary.issuer) : E_CERT;
    memcpy(issuer, summary.issuer, X509_TEXT_MAX);
    if (err == E_OK)
        err = open_issuers(issuers, &trust);
    for (size_t i = 0; err == E_OK && i < trust->ca_count; i++) {
        struct x509_ca *ca = &trust->cas[i];
        if (X509_NAME_cmp(X509_get_subject_name(ca->cert), X509_CRL_get_issuer(crl)) == 0)
            ca->is_ignored = !x509_chain_exists(trust, ca);
    }
    if (err == E_OK)
        err = x509_trust_verify_crl(trust, crl, &signer);
    if (err == E_OK)
        err = read_header(crl, signer, &summary);
    if (err == E_OK)
        err = put_with_entries(index, trust, crl, signer, summary);
    X509_CRL_free(crl);
    x509_trust_free(trust);
    return provider_refused(err);
}
