#include "cluster/access/certificate.h"

#include "proto/crypto/crl_index.h"
#include "storage/levels.h"

static bool anchor_revokes(const struct anchor_record *anchor, struct x509_serial serial)
{
    const struct anchor_facts *facts = &anchor->facts;
    /* A CRL is stored as an index of marks or as DER, whose marks are in the facts (anchor_facts.h). */
    if (crl_is_index(anchor->crl))
        return crl_stored_revokes(anchor->crl, facts->crl_issuers, serial);
    return crl_marks_revoke(facts->der_marks, facts->ca_id, serial);
}

static bool is_on_path(const struct anchor_record *anchor, const struct x509_path *path)
{
    for (size_t i = 0; path != NULL && i < X509_CHAIN_MAX && path->cas[i].id != 0; i++)
        if (path->cas[i].id == anchor->facts.ca_id)
            return true;
    return false;
}

static bool is_in_pki_of(const struct anchor_record *anchor, const struct anchor_record *const *anchors,
                         size_t count, const struct x509_path *path)
{
    for (size_t i = 0; i < count && anchor->relations.pki != 0; i++)
        if (anchors[i]->relations.pki == anchor->relations.pki && is_on_path(anchors[i], path))
            return true;
    return is_on_path(anchor, path);
}

static bool lists(const struct anchor_record *anchor, uint64_t mark, const struct x509_path *path,
                  bool any_key)
{
    struct x509_serial serials[X509_PATH_SERIAL_MAX];
    size_t count = x509_path_serials(mark, path, serials);
    for (size_t i = 0; i < count; i++)
        if (anchor_revokes(anchor, (struct x509_serial){serials[i].mark, any_key ? 0 : serials[i].issuer}))
            return true;
    return false;
}

bool certificate_is_listed(const struct anchor_record *anchor, uint64_t mark, const struct x509_path *path)
{
    return lists(anchor, mark, path, true);
}

enum denial certificate_status(const struct anchor_record *const *anchors, size_t count, uint64_t mark,
                               const struct x509_path *path, uint32_t level)
{
    enum denial denial = DENIAL_CERTIFICATE_UNTRUSTED;
    for (size_t i = 0; i < count; i++) {
        const struct anchor_record *anchor = anchors[i];
        if (lists(anchor, mark, path, level >= PKI_LEVEL && is_in_pki_of(anchor, anchors, count, path)))
            return DENIAL_CERTIFICATE_REVOKED;
        bool is_unknown = anchor->facts.ca_id == 0 || path == NULL || path->cas[0].id == 0;
        if (denial != DENIAL_NONE && (is_unknown || is_on_path(anchor, path)))
            denial = anchor->relations.is_revoked ? DENIAL_CERTIFICATE_REVOKED : DENIAL_NONE;
    }
    return denial;
}

static size_t list_marks(const struct anchor_record *anchor, struct bytes out[CRL_INDEX_CRL_MAX])
{
    out[0] = anchor->facts.der_marks;
    return crl_is_index(anchor->crl) ? crl_stored_marks(anchor->crl, out) : 1;
}

static uint64_t issuer_of(const struct anchor_record *anchor, size_t crl)
{
    return crl_is_index(anchor->crl) ? anchor->facts.crl_issuers[crl] : anchor->facts.ca_id;
}

bool certificate_keeps_trust(const struct anchor_record *old, const struct anchor_record *next)
{
    struct bytes before[CRL_INDEX_CRL_MAX], after[CRL_INDEX_CRL_MAX];
    size_t before_count = old != NULL ? list_marks(old, before) : 0, after_count = list_marks(next, after);
    bool keeps = next->facts.ca_id != 0 && (old == NULL || old->facts.ca_id == next->facts.ca_id);
    for (size_t i = 0; i < after_count && keeps; i++) {
        keeps = after[i].len == 0;
        for (size_t k = 0; k < before_count && !keeps; k++)
            keeps = issuer_of(old, k) == issuer_of(next, i) && crl_marks_contain(before[k], after[i]);
    }
    return keeps;
}

/* Comparing whole lists first is linear, and spares most updates a search for each entry. */
uint64_t certificate_newly_listed(const struct anchor_record *old, const struct anchor_record *next)
{
    struct bytes before[CRL_INDEX_CRL_MAX], after[CRL_INDEX_CRL_MAX];
    const size_t before_count = old != NULL ? list_marks(old, before) : 0,
                 after_count = list_marks(next, after);
    for (size_t i = 0; i < after_count; i++) {
        bool is_known = false;
        for (size_t k = 0; k < before_count && !is_known; k++)
            is_known = crl_marks_contain(before[k], after[i]);
        for (struct reader r = reader_over(after[i]); !is_known && reader_left(&r) >= CRL_MARK_LEN;) {
            const struct x509_serial serial = {.mark = read_u64(&r)};
            bool is_listed = false;
            for (size_t k = 0; k < before_count && !is_listed; k++)
                is_listed = crl_marks_revoke(before[k], 0, serial);
            if (!is_listed)
                return serial.mark;
        }
    }
    return 0;
}
