/* x509_revoked.c - by what a certificate is known again when it is no longer shown: for those who were let in by it before it was
 * revoked. */
#include <stdlib.h>

#include "proto/crypto/crl_index.h"
#include "proto/crypto/prf.h"
#include "proto/crypto/x509_parts.h"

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

static int by_value(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

err_t x509_note_revoked(struct x509_trust *trust, X509_CRL *crl)
{
    const STACK_OF(X509_REVOKED) *entries = X509_CRL_get_REVOKED(crl);
    int count = sk_X509_REVOKED_num(entries); /* -1: the list is empty */
    if (count <= 0)
        return E_OK;
    uint64_t *revoked = realloc(trust->revoked, (trust->revoked_count + (size_t)count) * sizeof(*revoked));
    if (revoked == NULL)
        return E_NO_MEMORY;
    trust->revoked = revoked;
    for (int i = 0; i < count; i++) {
        const X509_REVOKED *entry = sk_X509_REVOKED_value(entries, i);
        uint64_t mark = x509_mark(X509_CRL_get_issuer(crl), X509_REVOKED_get0_serialNumber(entry));
        if (mark == 0)
            return E_CRYPTO;
        revoked[trust->revoked_count++] = mark;
    }
    qsort(revoked, trust->revoked_count, sizeof(*revoked), by_value);
    return E_OK;
}

static err_t merge_marks(struct x509_trust *trust, struct bytes marks)
{
    size_t count = 0, old = 0;
    uint64_t *merged = calloc(trust->revoked_count + marks.len / CRL_MARK_LEN + 1, sizeof(*merged));
    if (merged == NULL)
        return E_NO_MEMORY;
    for (struct reader r = reader_over(marks); reader_left(&r) >= CRL_MARK_LEN;) {
        uint64_t mark = read_u64(&r);
        while (old < trust->revoked_count && trust->revoked[old] < mark)
            merged[count++] = trust->revoked[old++];
        merged[count++] = mark;
    }
    while (old < trust->revoked_count)
        merged[count++] = trust->revoked[old++];
    free(trust->revoked);
    trust->revoked = merged;
    trust->revoked_count = count;
    return E_OK;
}

err_t x509_trust_add_index(struct x509_trust *trust, const struct crl_index *index)
{
    err_t err = E_OK;
    for (size_t i = 0; i < index->count && err == E_OK; i++)
        err = merge_marks(trust, index->crls[i].marks);
    return err;
}

err_t x509_trust_check_path(const struct x509_trust *trust, const struct x509_path *path)
{
    bool anchored = path->cas[0].id == 0;
    for (size_t i = 0; i < X509_CHAIN_MAX && path->cas[i].id != 0; i++) {
        if (x509_trust_revokes(trust, path->cas[i].mark))
            return E_CERT_REVOKED;
        for (size_t j = 0; j < trust->count; j++)
            anchored |= trust->anchor_ids[j] == path->cas[i].id;
    }
    return anchored ? E_OK : E_CERT_UNKNOWN_CA;
}

bool x509_trust_revokes(const struct x509_trust *trust, uint64_t mark)
{
    return trust != NULL && trust->revoked_count > 0 &&
           bsearch(&mark, trust->revoked, trust->revoked_count, sizeof(mark), by_value) != NULL;
}
