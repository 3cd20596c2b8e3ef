#include "cluster/access/bar_filter.h"

enum { REBUILD_AFTER = 2 * BARRED_MAX }; /* Lifted bars leave their bits set until then. */

static size_t bit_of(const struct ks_state *state, const void *data, size_t len)
{
    return map_hash(state->map_seed, (struct bytes){data, len}) % BAR_FILTER_BITS;
}

static size_t identity_bit(const struct ks_state *state, const struct identity *identity)
{
    uint8_t folded[ID_DATA_MAX] = {0};
    bool is_name = identity->type == ID_FQDN || identity->type == ID_USER_FQDN;
    for (size_t i = 0; i < identity->len; i++)
        folded[i] = is_name ? identity->data[i] | ('a' - 'A') : identity->data[i];
    return bit_of(state, folded, identity->len);
}

static void set_bits(struct ks_state *state, const struct barred_record *bar)
{
    const size_t bits[] = {identity_bit(state, &bar->identity),
                           bit_of(state, bar->addr.bytes, addr_len(&bar->addr)),
                           bit_of(state, &bar->proof_mark, sizeof(bar->proof_mark))};
    for (size_t i = 0; i < ARRAY_LEN(bits); i++)
        state->bar_filter.bits[bits[i] / 8] |= (uint8_t)(1U << bits[i] % 8);
    state->bar_filter.added++;
}

void ks_bar_filter_add(struct ks_state *state, const struct barred_record *bar)
{
    if (state->bar_filter.added >= REBUILD_AFTER) {
        const struct ks_barred *barred;
        state->bar_filter = (struct ks_bar_filter){0};
        for (size_t at = 0; (barred = map_next(&state->barred, &at)) != NULL;)
            set_bits(state, &barred->record);
    }
    set_bits(state, bar);
}

static bool is_set(const struct ks_state *state, size_t bit)
{
    return (state->bar_filter.bits[bit / 8] & 1U << bit % 8) != 0;
}

bool ks_bar_filter_may_match(const struct ks_state *state, const struct ks_claim *claim,
                             const struct identity *alias)
{
    size_t credential = claim->proof == PROOF_CERT ? bit_of(state, &claim->mark, sizeof(claim->mark))
                                                   : bit_of(state, claim->peer->bytes, addr_len(claim->peer));
    return is_set(state, credential) || is_set(state, identity_bit(state, claim->identity)) ||
           (alias->len != 0 && is_set(state, identity_bit(state, alias)));
}
