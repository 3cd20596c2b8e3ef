/* ks_revision_part.c - acts on their way: an act's changes come in parts, in one command each, since a policy may be larger than an
 * entry of the log. They change nothing until POLICY_ACT says that they are whole. */
#include <stdlib.h>
#include <string.h>

#include "cluster/apply/ks_act.h"

/* Not against forgery, only against mixing two tries of one act: whoever may propose may change the policy. No secret, no crypto
 * library that could fail on one server alone. */
static const uint64_t digest_seed[2] = {0x706f6c6963792061, 0x6374207061727473};

uint64_t ks_parts_digest(uint64_t before, struct bytes blob)
{
    uint64_t seed[2] = {digest_seed[0] ^ before, digest_seed[1]};
    return map_hash(seed, blob);
}

static int order(const struct ks_part *part, const uint8_t act_id[POLICY_ACT_ID_LEN], uint16_t index)
{
    int by_act = memcmp(part->act_id, act_id, POLICY_ACT_ID_LEN);
    return by_act != 0 ? by_act : (int)part->index - (int)index;
}

static struct ks_part **place(struct ks_state *state, const uint8_t act_id[POLICY_ACT_ID_LEN], uint16_t index)
{
    struct ks_part **at = &state->policy.parts;
    while (*at != NULL && order(*at, act_id, index) < 0)
        at = &(*at)->next;
    return at;
}

static void drop(struct ks_apply *a, struct ks_part **at)
{
    struct ks_part *part = *at;
    struct row_key key = policy_part_row_key(part->act_id, part->index);
    ks_drop(a, TABLE_PART, &key);
    a->state->policy.part_octets -= part->len;
    *at = part->next;
    free(part);
}

void ks_parts_drop(struct ks_apply *a, const uint8_t act_id[POLICY_ACT_ID_LEN])
{
    struct ks_part **at = place(a->state, act_id, 0);
    while (*at != NULL && memcmp((*at)->act_id, act_id, POLICY_ACT_ID_LEN) == 0)
        drop(a, at);
}

static void drop_old(struct ks_apply *a)
{
    for (struct ks_part **at = &a->state->policy.parts; *at != NULL;) {
        if ((*at)->time_ms + POLICY_PARTS_MS <= a->now_ms)
            drop(a, at);
        else
            at = &(*at)->next;
    }
}

static struct ks_part *part_new(const uint8_t act_id[POLICY_ACT_ID_LEN], uint16_t index, uint64_t time_ms,
                                struct bytes blob)
{
    struct ks_part *part = malloc(sizeof(*part) + blob.len);
    if (part == NULL)
        return NULL;
    *part = (struct ks_part){.time_ms = time_ms, .index = index, .len = blob.len};
    memcpy(part->act_id, act_id, POLICY_ACT_ID_LEN);
    if (blob.len > 0)
        memcpy(part->blob, blob.data, blob.len);
    return part;
}

static void put_part(struct ks_apply *a, const struct ks_part *part)
{
    if (a->txn == NULL)
        return;
    uint8_t *row = malloc(8 + part->len);
    if (row == NULL) {
        store_fail(a->txn, E_NO_MEMORY);
        return;
    }
    struct writer w = writer_over(row, 8 + part->len);
    write_u64(&w, part->time_ms);
    write_bytes(&w, (struct bytes){part->blob, part->len});
    struct row_key key = policy_part_row_key(part->act_id, part->index);
    ks_put_row(a, TABLE_PART, row_key_bytes(&key), &w);
    free(row);
}

err_t ks_apply_policy_part(struct ks_apply *a, const struct cmd_policy_part *c)
{
    struct ks_policy *policy = &a->state->policy;
    drop_old(a);
    struct ks_part **at = place(a->state, c->act_id, c->index);
    if (*at != NULL && order(*at, c->act_id, c->index) == 0)
        drop(a, at); /* sent again; its keys may be wrapped anew */
    if (policy->part_octets + c->blob.len > POLICY_PARTS_OCTETS)
        return E_FULL;
    struct ks_part *part = part_new(c->act_id, c->index, a->now_ms, c->blob);
    if (part == NULL)
        return E_NO_MEMORY;
    part->next = *at;
    *at = part;
    policy->part_octets += part->len;
    put_part(a, part);
    return E_OK;
}

err_t ks_load_part(struct ks_state *state, struct bytes key, struct bytes value)
{
    struct reader r = reader_over(key), v = reader_over(value);
    uint8_t act_id[POLICY_ACT_ID_LEN];
    read_into(&r, act_id, sizeof(act_id));
    uint16_t index = read_u16(&r);
    uint64_t time_ms = read_u64(&v);
    struct bytes blob = read_rest(&v);
    if (reader_end(&r) != E_OK || reader_end(&v) != E_OK || blob.len > POLICY_BLOB_MAX ||
        index >= POLICY_PART_MAX || state->policy.part_octets + blob.len > POLICY_PARTS_OCTETS)
        return E_CORRUPT;
    struct ks_part *part = part_new(act_id, index, time_ms, blob);
    if (part == NULL)
        return E_NO_MEMORY;
    struct ks_part **at = place(state, act_id, index);
    part->next = *at;
    *at = part;
    state->policy.part_octets += part->len;
    return E_OK;
}

err_t ks_parts_find(const struct ks_state *state, const struct cmd_policy_act *c,
                    const struct ks_part **first)
{
    const struct ks_part *part = state->policy.parts;
    while (part != NULL && order(part, c->act_id, 0) < 0)
        part = part->next;
    *first = part;
    uint64_t digest = 0;
    for (uint16_t i = 0; i < c->part_count; i++) {
        if (part == NULL || order(part, c->act_id, i) != 0)
            return E_MISSING;
        digest = ks_parts_digest(digest, (struct bytes){part->blob, part->len});
        part = part->next;
    }
    return digest == c->part_digest ? E_OK : E_MISSING;
}

uint8_t *ks_parts_join(const struct ks_part *first, uint16_t count, size_t *len)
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
