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

static uint64_t keys_end_ms(const struct group_record *group)
{
    uint64_t last_ms = 0;
    for (size_t i = 0; i < group->tek_count; i++)
        if (tek_end_ms(&group->teks[i]) > last_ms)
            last_ms = tek_end_ms(&group->teks[i]);
    return last_ms;
}

void ks_member_left(struct ks_apply *a, const struct ks_group *group, const struct ks_member *member)
{
    struct ks_left *left = &a->state->left;
    const struct member_record *m = &member->record;
    uint8_t buf[LEFT_ROW_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    if (a->state->level < DEPARTURES_LEVEL)
        return;
    struct left_record r = {.group_id = group->record.id,
                            .addr = m->endpoint.addr,
                            .first_ms = m->first_ms,
                            .last_ms = m->last_ms,
                            .left_ms = a->now_ms,
                            .keys_end_ms = keys_end_ms(&group->record)};
    memcpy(r.group, group->record.config.name, sizeof(r.group));
    r.identity.type = m->identity.type; /* the member has room for its octets alone */
    r.identity.len = m->identity.len;
    memcpy(r.identity.data, m->identity.data, m->identity.len);
    left_record_encode(&w, &r);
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
        left_record_decode(&oldest, row) == E_OK)
        ks_left_since(a, oldest.left_ms);
    ks_drop(a, TABLE_LEFT, &key);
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
