#include "cluster/state/ks_signing.h"

#include <string.h>

const struct signing_record *ks_signing_of(const struct ks_state *state, uint32_t version)
{
    if (version == 0)
        return NULL;
    if (version == state->signing.version)
        return &state->signing;
    return version == state->previous_signing.version ? &state->previous_signing : NULL;
}

struct signing_kind ks_signing_kind(const struct ks_state *state)
{
    const struct signing_record *key = &state->signing;
    if (state->policy.signing.alg != SIGN_NONE)
        return state->policy.signing;
    return (struct signing_kind){key->alg, key->alg == SIGN_RSA ? key->bits : 0};
}

static bool any_kek_needs(struct ks_group *const *groups, size_t count, uint32_t version)
{
    for (size_t i = 0; i < count; i++)
        if (groups[i]->record.has_kek && groups[i]->record.kek.signing_version == version)
            return true;
    return false;
}

bool ks_signing_is_rotating(const struct ks_state *state)
{
    uint32_t version = state->previous_signing.version;
    return version != 0 && any_kek_needs(state->groups, state->group_count, version);
}

/* Removed groups are considered too, because they may be added again. */
void ks_signing_prune(struct ks_apply *a)
{
    struct signing_record *previous = &a->state->previous_signing;
    const struct ks_policy *policy = &a->state->policy;
    if (previous->version == 0 || ks_signing_is_rotating(a->state) ||
        any_kek_needs(policy->removed, policy->removed_count, previous->version))
        return;
    *previous = (struct signing_record){0};
    ks_write_delete(a, TABLE_SIGNING, previous_row_key());
}

err_t ks_signing_seal(const struct ks_state *state, const struct wrap_key *wrap, const struct rng *rng,
                      enum sign_alg alg, uint16_t bits, struct bytes priv, struct bytes pub,
                      struct signing_record *out)
{
    *out = (struct signing_record){.version = state->signing.version + 1, .alg = alg, .bits = bits};
    if (priv.len > SIGN_PRIVATE_MAX || pub.len > SIGN_PUBLIC_MAX)
        return E_LIMIT;
    memcpy(out->public_key, pub.data, pub.len);
    out->public_len = (uint16_t)pub.len;
    uint8_t buf[WRAP_CONTEXT_MAX];
    struct bytes context = ks_state_numbered_context(state, 0, WRAP_SIGNING, out->version, buf);
    size_t len = 0;
    err_t err = keywrap_seal_bytes(wrap, rng, context, priv, out->private_key, &len);
    out->private_len = (uint16_t)len;
    return err;
}

err_t ks_signing_open(const struct ks_state *state, const struct wrap_key *wrap, uint32_t version,
                      uint8_t out[SIGN_PRIVATE_MAX], size_t *out_len)
{
    const struct signing_record *key = ks_signing_of(state, version);
    *out_len = 0;
    if (key == NULL)
        return E_STATE;
    if (key->private_len > SIGN_PRIVATE_MAX + KEYWRAP_OVERHEAD)
        return E_CORRUPT;
    uint8_t context[WRAP_CONTEXT_MAX];
    return keywrap_open_bytes(wrap, ks_state_numbered_context(state, 0, WRAP_SIGNING, version, context),
                              (struct bytes){key->private_key, key->private_len}, out, out_len);
}

err_t ks_apply_signing_key(struct ks_apply *a, const struct cmd_signing_key *c)
{
    if (c->key.version != a->state->signing.version + 1)
        return E_STALE;
    if (ks_signing_is_rotating(a->state))
        return E_STATE; /* The previous key would be lost while members still verify with it. */
    a->state->previous_signing = a->state->signing;
    a->state->signing = c->key;
    ks_write_signing(a);
    ks_signing_prune(a);
    return E_OK;
}

err_t ks_apply_signing_kind(struct ks_apply *a, const struct cmd_signing_kind *c)
{
    a->state->policy.signing = c->kind;
    return E_OK;
}
