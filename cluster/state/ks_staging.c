#include "cluster/state/ks_staging.h"

#include <stdlib.h>
#include <string.h>

/* The digest only prevents mixing two attempts at one change. It need not resist forgery, since any proposer
 * may change the policy, so it avoids the cryptographic library, which could fail on one server alone. */
uint64_t ks_staging_digest(uint64_t before, struct bytes blob)
{
    const uint64_t seed[2] = {0x706f6c6963792061 ^ before, 0x6374207061727473};
    return map_hash(seed, blob);
}

static int compare(const struct ks_part *part, const uint8_t change_id[POLICY_CHANGE_ID_LEN], uint16_t index)
{
    int order = memcmp(part->change_id, change_id, POLICY_CHANGE_ID_LEN);
    return order != 0 ? order : (int)part->index - (int)index;
}

/* Returns the link that points to the part, or at which it would be inserted. */
static struct ks_part **locate(struct ks_state *state, const uint8_t change_id[POLICY_CHANGE_ID_LEN],
                               uint16_t index)
{
    struct ks_part **at = &state->policy.parts;
    while (*at != NULL && compare(*at, change_id, index) < 0)
        at = &(*at)->next;
    return at;
}

static void drop(struct ks_apply *a, struct ks_part **at)
{
    struct ks_part *part = *at;
    ks_write_delete(a, TABLE_PART, policy_part_row_key(part->change_id, part->index));
    a->state->policy.part_bytes -= part->len;
    *at = part->next;
    free(part);
}

void ks_staging_drop(struct ks_apply *a, const uint8_t change_id[POLICY_CHANGE_ID_LEN])
{
    struct ks_part **at = locate(a->state, change_id, 0);
    while (*at != NULL && memcmp((*at)->change_id, change_id, POLICY_CHANGE_ID_LEN) == 0)
        drop(a, at);
}

static void drop_expired(struct ks_apply *a)
{
    for (struct ks_part **at = &a->state->policy.parts; *at != NULL;) {
        if ((*at)->time_ms + PARTS_LIFETIME_MS <= a->now_ms)
            drop(a, at);
        else
            at = &(*at)->next;
    }
}

static err_t insert(struct ks_state *state, const struct cmd_policy_part *c, uint64_t time_ms)
{
    if (state->policy.part_bytes + c->blob.len > PARTS_BYTES_MAX)
        return E_FULL;
    struct ks_part *part = malloc(sizeof(*part) + c->blob.len);
    if (part == NULL)
        return E_NO_MEMORY;
    struct ks_part **at = locate(state, c->change_id, c->index);
    *part = (struct ks_part){.next = *at, .time_ms = time_ms, .index = c->index, .len = c->blob.len};
    memcpy(part->change_id, c->change_id, POLICY_CHANGE_ID_LEN);
    if (part->len > 0)
        memcpy(part->blob, c->blob.data, part->len);
    *at = part;
    state->policy.part_bytes += part->len;
    return E_OK;
}

err_t ks_apply_policy_part(struct ks_apply *a, const struct cmd_policy_part *c)
{
    drop_expired(a);
    struct ks_part **at = locate(a->state, c->change_id, c->index);
    if (*at != NULL && compare(*at, c->change_id, c->index) == 0)
        drop(a, at); /* A repeated part may differ, because its keys may have been wrapped again. */
    err_t err = insert(a->state, c, a->now_ms);
    if (err == E_OK)
        ks_write_part(a, *at);
    return err;
}

err_t ks_staging_load(struct ks_state *state, struct bytes key, struct bytes value)
{
    struct reader key_reader = reader_over(key), row = reader_over(value);
    struct cmd_policy_part part;
    read_into(&key_reader, part.change_id, sizeof(part.change_id));
    part.index = read_u16(&key_reader);
    uint64_t time_ms = read_u64(&row);
    part.blob = read_rest(&row);
    reader_require(&row, part.blob.len <= POLICY_BLOB_MAX && part.index < POLICY_PART_MAX);
    if (reader_end(&key_reader) != E_OK || reader_end(&row) != E_OK)
        return E_CORRUPT;
    return insert(state, &part, time_ms);
}

err_t ks_staging_find(const struct ks_state *state, const uint8_t change_id[POLICY_CHANGE_ID_LEN],
                      uint16_t count, uint64_t digest, const struct ks_part **first)
{
    const struct ks_part *part = state->policy.parts;
    while (part != NULL && compare(part, change_id, 0) < 0)
        part = part->next;
    *first = part;
    uint64_t actual = 0;
    for (uint16_t i = 0; i < count; i++) {
        if (part == NULL || compare(part, change_id, i) != 0)
            return E_MISSING;
        actual = ks_staging_digest(actual, (struct bytes){part->blob, part->len});
        part = part->next;
    }
    return actual == digest ? E_OK : E_MISSING;
}

uint8_t *ks_staging_join(const struct ks_part *first, uint16_t count, size_t *len)
{
    const struct ks_part *part = first;
    *len = 0;
    for (uint16_t i = 0; i < count; i++, part = part->next)
        *len += part->len;
    uint8_t *joined = malloc(*len + 1);
    if (joined == NULL)
        return NULL;
    struct writer w = writer_over(joined, *len);
    for (part = first; count > 0; count--, part = part->next)
        write_bytes(&w, (struct bytes){part->blob, part->len});
    return joined;
}
