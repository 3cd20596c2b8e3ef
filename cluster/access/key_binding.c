#include "cluster/access/key_binding.h"

#include "cluster/access/affected.h"
#include "cluster/access/bars.h"
#include "cluster/state/ks_psk.h"

struct ks_psk *key_binding_find(const struct ks_state *state, const struct ks_claim *claim)
{
    const struct prefix host = {*claim->peer, (uint8_t)(8 * addr_len(claim->peer))};
    const bool has_other_key = claim->key.known && (claim->key.replaced || claim->key.bits != host.bits);
    if (claim->proof != PROOF_PSK || has_other_key)
        return nullptr;
    struct ks_psk *psk = ks_psk_find(state, &host);
    return psk != nullptr && psk->record.enrolment.is_set && psk->record.psk.len != 0 ? psk : nullptr;
}

/* The ID of the group that decides who may hold the keys of this one, which may have been deleted. */
static uint32_t deciding_id(const struct ks_state *state, uint32_t group_id)
{
    const struct ks_group *group = ks_state_any_group(state, group_id);
    if (group == nullptr || ks_state_group(state, group_id) != nullptr)
        return group_id;
    return bars_heir(state, group)->record.id;
}

struct upgrade {
    const struct ks_state *state;
    uint32_t group_id;
};

static void bind_holder(void *context, const struct holder *holder)
{
    const struct upgrade *upgrade = context;
    struct ks_psk *psk = key_binding_find(upgrade->state, &holder->claim);
    if (psk == nullptr)
        return;
    struct key_binding *binding = &psk->record.binding;
    const uint32_t token_group = deciding_id(upgrade->state, psk->record.enrolment.group_id);
    if (binding->count < BOUND_GROUP_MAX && !key_binding_has(binding, upgrade->group_id))
        binding->groups[binding->count++] = upgrade->group_id;
    /* If the token's group is gone, this group may be the same one after a renumbering. */
    if (token_group != upgrade->group_id && ks_state_group(upgrade->state, token_group) != nullptr)
        binding->token_group = token_group;
}

void key_binding_upgrade(const struct ks_apply *a)
{
    const struct ks_group *group;
    for (size_t i = 0; (group = ks_state_nth_group(a->state, i)) != nullptr; i++) {
        struct upgrade upgrade = {a->state, deciding_id(a->state, group->record.id)};
        const struct absence_record *absence;
        affected_visit(&(struct affected){}, group, true, bind_holder, &upgrade);
        for (size_t at = 0; (absence = map_next(&group->absent, &at)) != nullptr;)
            bind_holder(&upgrade, &(struct holder){.claim = ks_claim_of_holder(&absence->registration)});
    }
    struct ks_psk *psk;
    for (size_t at = 0; (psk = map_next(&a->state->psks, &at)) != nullptr;) {
        struct psk_record *key = &psk->record;
        if (!key->enrolment.is_set || key->psk.len == 0)
            continue;
        if (key->binding.count == 0)
            key->binding.groups[key->binding.count++] = deciding_id(a->state, key->enrolment.group_id);
        ks_write_psk(a, psk);
    }
}

void key_binding_inherit(const struct ks_apply *a, uint32_t from_id, uint32_t to_id)
{
    struct ks_psk *psk;
    for (size_t at = 0; (psk = map_next(&a->state->psks, &at)) != nullptr;) {
        struct key_binding *binding = &psk->record.binding;
        if (!key_binding_has(binding, from_id) && binding->token_group != from_id)
            continue;
        for (size_t i = 0; i < binding->count; i++)
            if (binding->groups[i] == from_id)
                binding->groups[i] = to_id;
        if (binding->token_group == from_id)
            binding->token_group = to_id;
        ks_write_psk(a, psk);
    }
}
