#include "cluster/state/ks_anchor.h"

#include <stdlib.h>
#include <string.h>

/* Sets *at to the position that the anchor has or would have, and returns whether it exists. */
static bool locate(const struct ks_state *state, const char *name, size_t *at)
{
    *at = 0;
    while (*at < state->anchor_count && strcmp(state->anchors[*at]->record.name, name) < 0)
        (*at)++;
    return *at < state->anchor_count && strcmp(state->anchors[*at]->record.name, name) == 0;
}

const struct anchor_record *ks_anchor_find(const struct ks_state *state, const char *name)
{
    size_t at;
    return locate(state, name, &at) ? &state->anchors[at]->record : NULL;
}

bool ks_anchor_same_certificates(const struct anchor_record *a, const struct anchor_record *b)
{
    return bytes_equal(a->cert, b->cert) && bytes_equal(a->chain, b->chain);
}

bool ks_anchor_equal(const struct anchor_record *a, const struct anchor_record *b)
{
    return strcmp(a->name, b->name) == 0 && ks_anchor_same_certificates(a, b) && bytes_equal(a->crl, b->crl);
}

static struct bytes append_copy(uint8_t **to, struct bytes der)
{
    struct bytes copy = {*to, der.len};
    if (der.len > 0)
        memcpy(*to, der.data, der.len);
    *to += der.len;
    return copy;
}

err_t ks_anchor_put(const struct ks_apply *a, const struct anchor_record *record)
{
    struct ks_state *state = a->state;
    size_t at, len = record->cert.len + record->chain.len + record->crl.len + record->facts.der_marks.len;
    bool exists = locate(state, record->name, &at);
    if (!exists && state->anchor_count == ANCHOR_MAX)
        return E_FULL;
    struct ks_anchor *anchor = malloc(sizeof(*anchor) + len);
    if (anchor == NULL || hash_parts(HASH_SHA256, &record->chain, 1, anchor->chain_digest) != E_OK) {
        free(anchor);
        return E_NO_MEMORY;
    }
    uint8_t *to = anchor->data;
    anchor->record = *record;
    anchor->record.cert = append_copy(&to, record->cert);
    anchor->record.chain = append_copy(&to, record->chain);
    anchor->record.crl = append_copy(&to, record->crl);
    anchor->record.facts.der_marks = append_copy(&to, record->facts.der_marks);
    if (!exists)
        KS_ARRAY_INSERT(state->anchors, state->anchor_count, at, NULL);
    free(state->anchors[at]);
    state->anchors[at] = anchor;
    ks_write_anchor(a, &anchor->record);
    return E_OK;
}

err_t ks_anchor_delete(const struct ks_apply *a, const char *name)
{
    size_t at;
    if (!locate(a->state, name, &at))
        return E_NOT_FOUND;
    ks_write_delete(a, TABLE_ANCHOR, anchor_row_key(name));
    free(a->state->anchors[at]);
    KS_ARRAY_REMOVE(a->state->anchors, a->state->anchor_count, at);
    return E_OK;
}
