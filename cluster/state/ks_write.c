#include "cluster/state/ks_write.h"

#include <stdlib.h>

/* A row that cannot be encoded fails the transaction, so the store never silently falls behind memory. */
static void put(const struct ks_apply *a, enum store_table table, struct bytes key, const struct writer *w)
{
    if (a->txn == NULL)
        return;
    if (writer_end(w) == E_OK)
        store_put(a->txn, table, key, writer_bytes(w));
    else
        store_fail(a->txn, E_LIMIT);
}

void ks_write_row(const struct ks_apply *a, enum store_table table, struct row_key key,
                  const struct writer *w)
{
    put(a, table, row_key_bytes(&key), w);
}

void ks_write_delete(const struct ks_apply *a, enum store_table table, struct row_key key)
{
    if (a->txn == NULL)
        return;
    store_delete(a->txn, table, row_key_bytes(&key));
    if (table == TABLE_MEMBER)
        store_delete(a->txn, TABLE_REPORT, row_key_bytes(&key));
}

/* Space for one encoded record. Only a record with a large attachment, such as a CRL, needs the heap. */
struct row_buffer {
    struct writer w;
    uint8_t *heap;
    uint8_t stack[RECORD_LEN_MAX];
};

/* Returns false if there is no transaction to write to, or after failing it for lack of memory. */
static bool row_buffer_init(struct row_buffer *row, const struct ks_apply *a, size_t bound)
{
    if (a->txn == NULL)
        return false;
    bool is_large = bound > sizeof(row->stack);
    row->heap = is_large ? malloc(bound) : NULL;
    if (is_large && row->heap == NULL) {
        store_fail(a->txn, E_NO_MEMORY);
        return false;
    }
    row->w = writer_over(is_large ? row->heap : row->stack, bound);
    return true;
}

#define ROW(name, table, type, codec, bound, key)                                                            \
    void ks_write_##name(const struct ks_apply *a, const type *r)                                            \
    {                                                                                                        \
        struct row_buffer row;                                                                               \
        if (!row_buffer_init(&row, a, bound))                                                                \
            return;                                                                                          \
        codec##_encode(&row.w, r);                                                                           \
        ks_write_row(a, TABLE_##table, key, &row.w);                                                         \
        free(row.heap);                                                                                      \
    }
#include "storage/tables.def"

void ks_write_level(const struct ks_apply *a)
{
    if (a->state->level == 1)
        return;
    uint8_t buf[4];
    struct writer w = writer_over(buf, sizeof(buf));
    level_record_encode(&w, a->state->level);
    ks_write_row(a, TABLE_META, level_row_key(), &w);
}

void ks_write_signing(const struct ks_apply *a)
{
    ks_write_signing_key(a, &a->state->signing);
    if (a->state->previous_signing.version != 0)
        ks_write_previous_key(a, &a->state->previous_signing);
}

void ks_write_ca(const struct ks_apply *a)
{
    ks_write_ca_record(a, &a->state->ca);
    if (a->state->rollover.step != 0)
        ks_write_ca_rollover(a, &a->state->rollover);
}

void ks_write_group(const struct ks_apply *a, const struct ks_group *group)
{
    if (ks_state_removed_group(a->state, group->record.id) != NULL)
        ks_write_removed_record(a, &group->record);
    else
        ks_write_group_record(a, &group->record);
    if (group->upstream.term != 0)
        ks_write_upstream(a, &group->upstream);
    if (group->has_keys)
        ks_write_keys(a, &group->keys);
}

void ks_write_part(const struct ks_apply *a, const struct ks_part *part)
{
    struct row_buffer row;
    if (!row_buffer_init(&row, a, sizeof(part->time_ms) + part->len))
        return;
    write_u64(&row.w, part->time_ms);
    write_bytes(&row.w, (struct bytes){part->blob, part->len});
    ks_write_row(a, TABLE_PART, policy_part_row_key(part->change_id, part->index), &row.w);
    free(row.heap);
}

/* The seed is fixed because servers compare the sums. They detect faults, not forgery. */
uint64_t ks_write_checksum(struct bytes row)
{
    static const uint64_t seed[2];
    return map_hash(seed, row);
}

/* Replaces a row's previous checksum, which is 0 for a new row, in the sum of its table. */
static void update_sum(uint64_t *sum, uint64_t *checksum, const struct writer *row)
{
    *sum -= *checksum;
    *checksum = ks_write_checksum(writer_bytes(row));
    *sum += *checksum;
}

void ks_write_member(const struct ks_apply *a, struct ks_group *group, struct ks_member *member)
{
    uint8_t buf[MEMBER_ROW_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    member_record_encode(&w, &member->record);
    update_sum(&group->member_sum, &member->checksum, &w);
    put(a, TABLE_MEMBER, ks_member_key(member), &w);
}

void ks_write_report(const struct ks_apply *a, struct ks_group *group, struct ks_member *member)
{
    if (member->report == NULL)
        return;
    uint8_t buf[MEMBER_ROW_MAX + SITE_LEN_MAX + MEMBER_PATHS_LEN_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    status_row_encode(&w, member->record.group_id, &member->record.identity, member->report);
    update_sum(&group->member_sum, &member->report_checksum, &w);
    put(a, TABLE_REPORT, ks_member_key(member), &w);
}

/* Lists the keys that belong to the policy, so that a policy change need not scan all the others. */
static void index_psk(struct ks_state *state, struct ks_psk *psk, bool in_policy)
{
    if (in_policy && !psk->in_policy) {
        LIST_INSERT_HEAD(&state->policy_psks, psk, link);
        state->policy_psk_count++;
    } else if (!in_policy && psk->in_policy) {
        LIST_REMOVE(psk, link);
        state->policy_psk_count--;
    }
    psk->in_policy = in_policy;
    state->psk_changes++;
}

void ks_write_psk(const struct ks_apply *a, struct ks_psk *psk)
{
    uint8_t buf[sizeof(struct psk_record) + 64];
    struct writer w = writer_over(buf, sizeof(buf));
    psk_record_encode(&w, &psk->record);
    update_sum(&a->state->psk_sum, &psk->checksum, &w);
    put(a, TABLE_PSK, (struct bytes){psk->key, psk->key_len}, &w);
    index_psk(a->state, psk, psk_is_policy(&psk->record));
}

void ks_write_delete_psk(const struct ks_apply *a, struct ks_psk *psk)
{
    map_remove(&a->state->psks, (struct bytes){psk->key, psk->key_len});
    index_psk(a->state, psk, false);
    a->state->psk_sum -= psk->checksum;
    ks_write_delete(a, TABLE_PSK, psk_row_key(&psk->record.peer));
}
