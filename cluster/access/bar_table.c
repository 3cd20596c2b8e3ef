#include "cluster/access/bar_table.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum { BUCKETS_MIN = 64 };

/* The number of rows of one group. It exists only while that number is positive. */
struct tally {
    uint32_t group_id;
    size_t count;
};

static struct bytes key_of(const struct ks_barred *bar)
{
    return (struct bytes){bar->data, bar->key_len};
}

static struct bytes tally_key(const uint32_t *group_id)
{
    return (struct bytes){(const uint8_t *)group_id, sizeof(*group_id)};
}

void bar_table_decode(const struct ks_barred *bar, struct barred_record *out)
{
    UNUSED err_t err = barred_record_decode(out, ks_barred_row(bar));
    assert(err == E_OK); /* bar_table_put encoded it. */
}

bool bar_table_get(const struct ks_state *state, uint32_t group_id, const struct identity *identity,
                   struct barred_record *out)
{
    struct row_key key = member_row_key(group_id, identity);
    const struct ks_barred *bar = map_find(&state->barred, row_key_bytes(&key));
    if (bar != NULL && out != NULL)
        bar_table_decode(bar, out);
    return bar != NULL;
}

size_t bar_table_count(const struct ks_state *state, uint32_t group_id)
{
    const struct tally *tally = map_find(&state->bars.tallies, tally_key(&group_id));
    return tally != NULL ? tally->count : 0;
}

bool bar_table_next(const struct ks_state *state, uint32_t group_id, size_t *at, struct barred_record *out)
{
    const struct ks_barred *bar;
    if (bar_table_count(state, group_id) == 0)
        return false;
    while ((bar = map_next(&state->barred, at)) != NULL) {
        if (bar->group_id == group_id) {
            bar_table_decode(bar, out);
            return true;
        }
    }
    return false;
}

/* ---- The index ---- */

/* Returns 0 for a field that is not set, and therefore not indexed. */
static uint32_t hash_field(const struct ks_state *state, enum bar_field field, const struct barred_record *r)
{
    uint8_t buf[ROW_KEY_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    write_u32(&w, r->group_id);
    if (field == BAR_BY_IDENTITY) {
        struct identity folded = r->identity;
        identity_fold_case(&folded);
        write_bytes(&w, (struct bytes){folded.data, folded.len});
    } else if (field == BAR_BY_ADDRESS && r->addr.family != 0) {
        write_bytes(&w, addr_bytes(&r->addr));
    } else if (field == BAR_BY_CERTIFICATE && r->proof_mark != 0) {
        write_u64(&w, r->proof_mark);
    } else {
        return 0;
    }
    return 1 + (uint32_t)((map_hash(state->map_seed, writer_bytes(&w)) + field) % UINT32_MAX);
}

static struct bar_link **bucket_of(const struct ks_bars *bars, uint32_t hash)
{
    return &bars->buckets[hash & (bars->bucket_count - 1)];
}

static void link_bar(struct ks_bars *bars, struct ks_barred *bar)
{
    for (struct bar_link *link = bar->links; link < bar->links + BAR_FIELD_COUNT; link++) {
        if (link->hash == 0)
            continue;
        link->next = *bucket_of(bars, link->hash);
        *bucket_of(bars, link->hash) = link;
    }
}

static void unlink_bar(struct ks_bars *bars, const struct ks_barred *bar)
{
    for (const struct bar_link *link = bar->links; link < bar->links + BAR_FIELD_COUNT; link++) {
        if (link->hash == 0)
            continue;
        struct bar_link **at = bucket_of(bars, link->hash);
        while (*at != link)
            at = &(*at)->next;
        *at = link->next;
    }
}

/* Keeps at least one bucket for each row, including one that is about to be added. */
static err_t grow_index(struct ks_state *state)
{
    struct ks_bars *bars = &state->bars;
    struct ks_barred *bar;
    if (state->barred.count < bars->bucket_count)
        return E_OK;
    size_t count = bars->bucket_count != 0 ? 2 * bars->bucket_count : BUCKETS_MIN;
    struct bar_link **buckets = calloc(count, sizeof(struct bar_link *));
    if (buckets == NULL)
        return E_NO_MEMORY;
    free(bars->buckets);
    bars->buckets = buckets;
    bars->bucket_count = count;
    for (size_t at = 0; (bar = map_next(&state->barred, &at)) != NULL;)
        link_bar(bars, bar);
    return E_OK;
}

static bool is_match(const struct bar_search *search, const struct barred_record *r)
{
    const struct barred_record *like = search->like;
    struct x509_serial barred = {r->proof_mark, r->proof_issuer},
                       wanted = {like->proof_mark, like->proof_issuer};
    return r->group_id == like->group_id &&
           (search->field == BAR_BY_IDENTITY  ? identity_alike(&r->identity, &like->identity)
            : search->field == BAR_BY_ADDRESS ? addr_equal(&r->addr, &like->addr)
                                              : x509_serial_matches(barred, wanted));
}

bool bar_table_search(const struct ks_state *state, struct bar_search *search, struct barred_record *out)
{
    uint32_t hash = state->barred.count != 0 ? hash_field(state, search->field, search->like) : 0;
    if (hash == 0)
        return false;
    const struct bar_link *link = search->last != NULL ? search->last->next : *bucket_of(&state->bars, hash);
    for (; link != NULL; link = link->next) {
        if (link->hash != hash || link->field != search->field)
            continue;
        /* A ks_barred starts with its array of links, which is indexed by field. */
        bar_table_decode((const struct ks_barred *)(link - link->field), out);
        search->last = link;
        if (is_match(search, out))
            return true;
    }
    return false;
}

/* ---- Changes ---- */

static err_t increment_tally(struct ks_bars *bars, uint32_t group_id)
{
    struct tally *tally = map_find(&bars->tallies, tally_key(&group_id));
    if (tally != NULL) {
        tally->count++;
        return E_OK;
    }
    tally = malloc(sizeof(*tally));
    if (tally == NULL)
        return E_NO_MEMORY;
    *tally = (struct tally){group_id, 1};
    err_t err = map_insert(&bars->tallies, tally_key(&tally->group_id), tally);
    if (err != E_OK)
        free(tally);
    return err;
}

static bool remove_from_memory(struct ks_state *state, const struct row_key *key)
{
    struct ks_barred *bar = map_remove(&state->barred, row_key_bytes(key));
    if (bar == NULL)
        return false;
    unlink_bar(&state->bars, bar);
    struct tally *tally = map_find(&state->bars.tallies, tally_key(&bar->group_id));
    if (--tally->count == 0)
        free(map_remove(&state->bars.tallies, tally_key(&bar->group_id)));
    state->bars.sum -= ks_write_checksum(ks_barred_row(bar));
    free(bar);
    return true;
}

static struct ks_barred *new_bar(const struct ks_state *state, const struct row_key *key,
                                 const struct barred_record *record)
{
    uint8_t row[MEMBER_ROW_MAX];
    struct writer w = writer_over(row, sizeof(row));
    barred_record_encode(&w, record);
    struct ks_barred *bar = malloc(sizeof(*bar) + key->len + w.len);
    if (bar == NULL)
        return NULL;
    *bar = (struct ks_barred){.since_ms = record->since_ms,
                              .group_id = record->group_id,
                              .key_len = key->len,
                              .row_len = (uint16_t)w.len};
    for (enum bar_field field = 0; field < BAR_FIELD_COUNT; field++)
        bar->links[field] = (struct bar_link){.hash = hash_field(state, field, record), .field = field};
    memcpy(bar->data, key->data, key->len);
    memcpy(bar->data + key->len, row, w.len);
    return bar;
}

err_t bar_table_put(const struct ks_apply *a, const struct barred_record *record)
{
    struct ks_state *state = a->state;
    struct row_key key = member_row_key(record->group_id, &record->identity);
    struct ks_barred *bar = grow_index(state) == E_OK ? new_bar(state, &key, record) : NULL;
    if (bar == NULL)
        return E_NO_MEMORY;
    remove_from_memory(state, &key);
    err_t err = map_insert(&state->barred, key_of(bar), bar);
    if (err == E_OK && (err = increment_tally(&state->bars, record->group_id)) != E_OK)
        map_remove(&state->barred, key_of(bar));
    if (err != E_OK) {
        free(bar);
        return err;
    }
    link_bar(&state->bars, bar);
    state->bars.sum += ks_write_checksum(ks_barred_row(bar));
    ks_write_barred(a, record);
    return E_OK;
}

bool bar_table_delete(const struct ks_apply *a, uint32_t group_id, const struct identity *identity)
{
    struct row_key key = member_row_key(group_id, identity);
    if (!remove_from_memory(a->state, &key))
        return false;
    ks_write_delete(a, TABLE_BARRED, key);
    return true;
}
