/* ks_left.c - members that left, as replicated state: who held keys at some time in the past. Memory has the bounds alone, as the rows are
 * many and nothing here asks for them. */
#include <string.h>

#include "cluster/state/ks_write.h"

void ks_left_since(struct ks_apply *a, uint64_t since_ms)
{
    uint8_t buf[16];
    struct writer w = writer_over(buf, sizeof(buf));
    struct row_key key = audit_row_key(0);
    a->state->left.since_ms = since_ms;
    left_since_encode(&w, since_ms);
    ks_put_row(a, TABLE_LEFT, row_key_bytes(&key), &w);
}

uint64_t ks_keys_end_ms(const struct group_record *group)
{
    uint64_t last_ms = 0;
    for (size_t i = 0; i < group->tek_count; i++)
        if (tek_end_ms(&group->teks[i]) > last_ms)
            last_ms = tek_end_ms(&group->teks[i]);
    return last_ms;
}

static void append(struct ks_apply *a, const struct ks_group *group, const struct identity *identity,
                   struct left_record *r)
{
    struct ks_left *left = &a->state->left;
    uint8_t buf[LEFT_ROW_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    r->group_id = group->record.id;
    r->keys_end_ms = ks_keys_end_ms(&group->record);
    memcpy(r->group, group->record.config.name, sizeof(r->group));
    r->identity.type = identity->type; /* Only the used bytes of the identity are allocated. */
    r->identity.len = identity->len;
    memcpy(r->identity.data, identity->data, identity->len);
    left_record_encode(&w, r);
    struct row_key key = audit_row_key(++left->last);
    ks_put_row(a, TABLE_LEFT, row_key_bytes(&key), &w);
    if (left->first == 0)
        left->first = 1;
    if (left->last - left->first < LEFT_MAX)
        return;
    key = audit_row_key(left->first++);
    struct bytes row;
    struct left_record oldest;
    if (a->txn != NULL && store_get(a->txn, TABLE_LEFT, row_key_bytes(&key), &row) == E_OK &&
        left_record_decode(&oldest, row) == E_OK && oldest.left_ms >= left->since_ms)
        ks_left_since(a, oldest.left_ms);
    ks_drop(a, TABLE_LEFT, &key);
}

void ks_member_left(struct ks_apply *a, const struct ks_group *group, const struct ks_member *member)
{
    const struct member_record *m = &member->record;
    if (a->state->level >= DEPARTURES_LEVEL)
        append(a, group, &m->identity,
               &(struct left_record){.addr = m->endpoint.addr,
                                     .first_ms = m->first_ms,
                                     .last_ms = m->last_ms,
                                     .left_ms = a->now_ms});
}

void ks_holder_left(struct ks_apply *a, const struct ks_group *group, const struct holder_record *holder)
{
    if (ks_keys_end_ms(&group->record) > holder->from_ms)
        append(a, group, &holder->identity,
               &(struct left_record){.addr = holder->addr,
                                     .first_ms = holder->first_ms,
                                     .last_ms = holder->last_ms,
                                     .left_ms = holder->left_ms,
                                     .from_ms = holder->from_ms});
}

err_t ks_load_left(struct ks_state *state, struct bytes key, struct bytes value)
{
    struct ks_left *left = &state->left;
    struct row_key own = audit_row_key(0);
    if (bytes_equal(key, row_key_bytes(&own)))
        return left_since_decode(&left->since_ms, value) == E_OK ? E_OK : E_CORRUPT;
    uint64_t number = 0;
    for (size_t i = 0; i < key.len && i < 8; i++)
        number = number << 8 | key.data[i];
    own = audit_row_key(number);
    if (!bytes_equal(key, row_key_bytes(&own)) || (left->last != 0 && number != left->last + 1))
        return E_CORRUPT;
    if (left->first == 0)
        left->first = number;
    left->last = number;
    return E_OK;
}
