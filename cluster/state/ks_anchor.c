/* ks_anchor.c - the authorities of members' certificates. What they are was looked at by who proposed them:
 * apply() parses no certificate, as two builds may have libraries that do not agree about one. */
#include <stdlib.h>
#include <string.h>

#include "cluster/apply/ks_apply.h"

/* Where an anchor of that name is, or would stand. */
static size_t place(const struct ks_state *state, const char *name, bool *found)
{
    size_t at = 0;
    int order = -1;
    while (at < state->anchor_count && (order = strcmp(state->anchors[at]->record.name, name)) < 0)
        at++;
    *found = at < state->anchor_count && order == 0;
    return at;
}

const struct anchor_record *ks_state_anchor(const struct ks_state *state, const char *name)
{
    bool found;
    size_t at = place(state, name, &found);
    return found ? &state->anchors[at]->record : NULL;
}

bool ks_anchor_equal(const struct anchor_record *a, const struct anchor_record *b)
{
    return strcmp(a->name, b->name) == 0 && bytes_equal(a->cert, b->cert) && bytes_equal(a->crl, b->crl);
}

static struct bytes keep(uint8_t **to, struct bytes der)
{
    struct bytes kept = {*to, der.len};
    if (der.len > 0)
        memcpy(*to, der.data, der.len);
    *to += der.len;
    return kept;
}

static struct ks_anchor *anchor_new(const struct anchor_record *record)
{
    struct ks_anchor *anchor =
        malloc(sizeof(*anchor) + record->cert.len + record->crl.len + record->facts.der_marks.len);
    if (anchor == NULL)
        return NULL;
    uint8_t *to = anchor->data;
    anchor->record = *record;
    anchor->record.cert = keep(&to, record->cert);
    anchor->record.crl = keep(&to, record->crl);
    anchor->record.facts.der_marks = keep(&to, record->facts.der_marks);
    return anchor;
}

err_t ks_apply_anchor_set(struct ks_apply *a, const struct cmd_anchor_set *c)
{
    struct ks_state *state = a->state;
    bool found;
    size_t at = place(state, c->anchor.name, &found);
    if (found && ks_anchor_equal(&state->anchors[at]->record, &c->anchor))
        return E_OK;
    if (!found && state->anchor_count == ANCHOR_MAX) {
        a->result->err = E_FULL;
        return E_OK;
    }
    struct ks_anchor *anchor = anchor_new(&c->anchor);
    if (anchor == NULL)
        return E_NO_MEMORY;
    anchor->record.changed_ms = a->now_ms;
    if (found) {
        free(state->anchors[at]);
    } else {
        memmove(&state->anchors[at + 1], &state->anchors[at],
                (state->anchor_count - at) * sizeof(state->anchors[0]));
        state->anchor_count++;
    }
    state->anchors[at] = anchor;
    a->result->created = !found;
    a->result->changed = true;
    ks_put_anchor(a, &anchor->record);
    access_revoke(
        a, NULL,
        &(struct revoke_scope){.certificates = true, .is_renewal = !found && c->anchor.crl.len == 0});
    return E_OK;
}

err_t ks_apply_anchor_facts(struct ks_apply *a, const struct cmd_anchor_facts *c)
{
    bool found;
    size_t at = place(a->state, c->name, &found);
    if (!found)
        return E_STALE;
    struct anchor_record record = a->state->anchors[at]->record;
    if (memcmp(record.fingerprint, c->fingerprint, ANCHOR_DIGEST_LEN) != 0 ||
        memcmp(record.crl_digest, c->crl_digest, ANCHOR_DIGEST_LEN) != 0)
        return E_STALE;
    record.facts = c->facts;
    struct ks_anchor *anchor = anchor_new(&record);
    if (anchor == NULL)
        return E_NO_MEMORY;
    free(a->state->anchors[at]);
    a->state->anchors[at] = anchor;
    ks_put_anchor(a, &anchor->record);
    /* Any withdrawal was reported when the anchor changed, but could not be decided without the facts. */
    access_revoke(a, NULL, &(struct revoke_scope){.certificates = true, .is_renewal = true});
    return E_OK;
}

err_t ks_apply_anchor_delete(struct ks_apply *a, const struct cmd_anchor_delete *c)
{
    struct ks_state *state = a->state;
    bool found;
    size_t at = place(state, c->name, &found);
    if (!found)
        return E_NOT_FOUND;
    struct row_key key = anchor_row_key(c->name);
    ks_drop(a, TABLE_ANCHOR, &key);
    free(state->anchors[at]);
    state->anchor_count--;
    memmove(&state->anchors[at], &state->anchors[at + 1],
            (state->anchor_count - at) * sizeof(state->anchors[0]));
    state->anchors[state->anchor_count] = NULL;
    access_revoke(a, NULL, &(struct revoke_scope){.certificates = true});
    return E_OK;
}

err_t ks_load_anchor(struct ks_state *state, const struct anchor_record *anchor)
{
    if (state->anchor_count == ANCHOR_MAX)
        return E_CORRUPT;
    struct ks_anchor *copy = anchor_new(anchor);
    if (copy == NULL)
        return E_NO_MEMORY;
    state->anchors[state->anchor_count++] = copy;
    return E_OK;
}
