/* crl_index.c - the encoding of a CRL index, and the order of CRLs. */
#include "proto/crypto/crl_index.h"

#include <stdlib.h>
#include <string.h>

/* Releases up to 0.6.0 read any nonzero byte as NUMBERED, and write it back as such. */
enum { UNNUMBERED, NUMBERED, NUMBERED_WITH_DELTAS };

static void summary_encode(struct writer *w, const struct crl_summary *crl)
{
    write_bytes(w, BYTES_OF(crl->series));
    write_u8(w, (uint8_t)strlen(crl->issuer));
    write_bytes(w, bytes_of_text(crl->issuer));
    write_u64(w, crl->issuer_until_s);
    write_u8(w, crl->has_deltas ? NUMBERED_WITH_DELTAS : crl->has_number);
    write_bytes(w, BYTES_OF(crl->number));
    write_u64(w, crl->this_update_s);
    write_u64(w, crl->next_update_s);
    write_u32(w, (uint32_t)(crl->marks.len / CRL_MARK_LEN));
    write_bytes(w, crl->marks);
}

static bool is_ascending(struct bytes marks)
{
    for (size_t at = CRL_MARK_LEN; at < marks.len; at += CRL_MARK_LEN)
        if (memcmp(marks.data + at - CRL_MARK_LEN, marks.data + at, CRL_MARK_LEN) > 0)
            return false;
    return true;
}

static void summary_decode(struct reader *r, struct crl_summary *out)
{
    _Static_assert(X509_TEXT_MAX == UINT8_MAX + 1, "any encoded issuer fits with its NUL");
    *out = (struct crl_summary){0};
    read_into(r, out->series, sizeof(out->series));
    read_into(r, (uint8_t *)out->issuer, read_u8(r));
    out->issuer_until_s = read_u64(r);
    const uint8_t numbering = read_u8(r);
    out->has_number = numbering != UNNUMBERED;
    out->has_deltas = numbering == NUMBERED_WITH_DELTAS;
    read_into(r, out->number, sizeof(out->number));
    out->this_update_s = read_u64(r);
    out->next_update_s = read_u64(r);
    size_t entries = read_u32(r);
    reader_require(r, entries <= CRL_INDEX_ENTRY_MAX);
    out->marks = read_bytes(r, entries * CRL_MARK_LEN);
}

/* Replaces the index with an encoding on the heap, which the index then owns. */
static err_t adopt(struct crl_index *index, uint8_t *data, size_t len)
{
    crl_index_close(index);
    index->data = data;
    index->len = len;
    struct reader r = reader_over((struct bytes){data, len});
    read_skip(&r, 1);
    while (r.err == E_OK && reader_left(&r) > 0 && index->count < CRL_INDEX_CRL_MAX) {
        summary_decode(&r, &index->crls[index->count]);
        reader_require(&r, is_ascending(index->crls[index->count++].marks));
    }
    if (reader_end(&r) == E_OK)
        return E_OK;
    crl_index_close(index);
    return E_CERT;
}

bool crl_is_index(struct bytes stored)
{
    return stored.len > 0 && stored.data[0] == CRL_INDEX_FORMAT;
}

err_t crl_index_init(struct crl_index *index, struct bytes anchor, struct bytes stored)
{
    char issuer[X509_TEXT_MAX];
    *index = (struct crl_index){0};
    if (stored.len == 0)
        return E_OK;
    if (!crl_is_index(stored))
        return crl_index_add(index, &(struct crl_issuers){&anchor, 1, 1}, stored, issuer);
    uint8_t *data = malloc(stored.len);
    if (data == NULL)
        return E_NO_MEMORY;
    memcpy(data, stored.data, stored.len);
    return adopt(index, data, stored.len);
}

void crl_index_close(struct crl_index *index)
{
    free(index->data);
    *index = (struct crl_index){0};
}

size_t crl_index_entries(const struct crl_index *index)
{
    size_t entries = 0;
    for (size_t i = 0; i < index->count; i++)
        entries += index->crls[i].marks.len / CRL_MARK_LEN;
    return entries;
}

err_t crl_index_put(struct crl_index *index, const struct crl_summary *crl, uint64_t issuer)
{
    const struct crl_summary *replaced = crl_index_find(index, crl);
    if (replaced != NULL && crl_is_older(crl, replaced))
        return E_OK;
    size_t kept = crl_index_entries(index) - (replaced != NULL ? replaced->marks.len / CRL_MARK_LEN : 0);
    if (kept + crl->marks.len / CRL_MARK_LEN > CRL_INDEX_ENTRY_MAX ||
        (replaced == NULL && index->count == CRL_INDEX_CRL_MAX))
        return E_LIMIT;
    size_t size = 1 + index->len + CRL_SUMMARY_LEN_MAX + crl->marks.len;
    uint8_t *data = malloc(size);
    if (data == NULL)
        return E_NO_MEMORY;
    struct writer w = writer_over(data, size);
    write_u8(&w, CRL_INDEX_FORMAT);
    uint64_t issuers[CRL_INDEX_CRL_MAX] = {0};
    size_t count = 0;
    for (size_t i = 0; i < index->count; i++) {
        if (&index->crls[i] == replaced)
            continue;
        summary_encode(&w, &index->crls[i]);
        issuers[count++] = index->issuers[i];
    }
    summary_encode(&w, crl);
    issuers[count] = issuer;
    err_t err = adopt(index, data, w.len);
    if (err == E_OK)
        memcpy(index->issuers, issuers, sizeof(issuers));
    return err;
}

const struct crl_summary *crl_index_find(const struct crl_index *index, const struct crl_summary *like)
{
    for (size_t i = 0; i < index->count; i++)
        if (memcmp(index->crls[i].series, like->series, sizeof(like->series)) == 0)
            return &index->crls[i];
    return NULL;
}

bool crl_marks_contain(struct bytes marks, struct bytes wanted)
{
    size_t found = 0;
    for (size_t at = 0; at < marks.len; at += CRL_MARK_LEN)
        while (found < wanted.len && memcmp(marks.data + at, wanted.data + found, CRL_MARK_LEN) == 0)
            found += CRL_MARK_LEN;
    return found == wanted.len;
}

bool crl_is_older(const struct crl_summary *crl, const struct crl_summary *other)
{
    int order = crl->has_number && other->has_number ? memcmp(crl->number, other->number, CRL_NUMBER_LEN) : 0;
    if (order != 0)
        return order < 0;
    if (crl->this_update_s != other->this_update_s)
        return crl->this_update_s < other->this_update_s;
    return !crl_marks_contain(crl->marks, other->marks);
}

static bool shares_an_entry(struct bytes a, struct bytes b)
{
    for (size_t i = 0, k = 0; i < a.len && k < b.len;) {
        int order = memcmp(a.data + i, b.data + k, CRL_MARK_LEN);
        if (order == 0)
            return true;
        if (order < 0)
            i += CRL_MARK_LEN;
        else
            k += CRL_MARK_LEN;
    }
    return false;
}

bool crl_is_superseded(const struct crl_index *index, size_t n)
{
    const struct crl_summary *old = &index->crls[n];
    for (size_t i = 0; i < index->count; i++) {
        const struct crl_summary *next = &index->crls[i];
        if (index->issuers[i] != index->issuers[n] && strcmp(next->issuer, old->issuer) == 0 &&
            next->this_update_s > old->this_update_s && next->issuer_until_s >= old->issuer_until_s &&
            (old->marks.len == 0 || next->this_update_s > old->issuer_until_s ||
             shares_an_entry(old->marks, next->marks)))
            return true;
    }
    return false;
}

/* A CA may publish a CRL only when the previous one expires, and the timer then has yet to download it. */
uint64_t crl_overdue_s(const struct crl_summary *crl)
{
    enum { GRACE_MAX_S = 1800 }; /* two runs of the CRL timer */
    uint64_t grace_s = (crl->next_update_s - crl->this_update_s) / 2;
    return crl->next_update_s + (grace_s < GRACE_MAX_S ? grace_s : GRACE_MAX_S);
}

bool crl_stored_revokes(struct bytes stored, const uint64_t issuers[CRL_INDEX_CRL_MAX],
                        struct x509_serial serial)
{
    struct crl_summary crl;
    struct reader r = reader_over(stored);
    read_skip(&r, 1);
    for (size_t i = 0; i < CRL_INDEX_CRL_MAX && r.err == E_OK && reader_left(&r) > 0; i++) {
        summary_decode(&r, &crl);
        if (crl_marks_revoke(crl.marks, issuers[i], serial))
            return true;
    }
    return false;
}

size_t crl_stored_marks(struct bytes stored, struct bytes out[CRL_INDEX_CRL_MAX])
{
    struct crl_summary crl;
    struct reader r = reader_over(stored);
    size_t count = 0;
    read_skip(&r, 1);
    while (count < CRL_INDEX_CRL_MAX && r.err == E_OK && reader_left(&r) > 0) {
        summary_decode(&r, &crl);
        out[count++] = crl.marks;
    }
    return count;
}

err_t crl_series(uint64_t ca_id, struct bytes scope, uint8_t out[X509_PRINT_LEN])
{
    uint8_t ca[sizeof(ca_id)];
    struct writer w = writer_over(ca, sizeof(ca));
    write_u64(&w, ca_id);
    struct bytes parts[] = {BYTES_OF(ca), scope};
    return ca_id != 0 ? hash_parts(HASH_SHA256, parts, ARRAY_LEN(parts), out) : E_CRYPTO;
}

void crl_stored_find_issuer(struct bytes stored, uint64_t ca_id, uint64_t issuers[CRL_INDEX_CRL_MAX])
{
    uint8_t series[X509_PRINT_LEN];
    struct crl_summary crl;
    struct reader r = reader_over(stored);
    if (crl_series(ca_id, (struct bytes){0}, series) != E_OK)
        return;
    read_skip(&r, 1);
    for (size_t i = 0; i < CRL_INDEX_CRL_MAX && r.err == E_OK && reader_left(&r) > 0; i++) {
        summary_decode(&r, &crl);
        if (issuers[i] == 0 && memcmp(crl.series, series, sizeof(series)) == 0)
            issuers[i] = ca_id;
    }
}
