#include "cluster/keys/old_credentials.h"

#include "cluster/keys/timeline.h"
#include "cluster/state/ks_claim.h"
#include "cluster/state/ks_psk.h"

void old_credentials_add(struct old_credentials *old, enum credential_age age, bool is_member,
                         struct key_ref key, const struct addr *addr, const struct psk_record *own_key)
{
    if (is_member) {
        old->members++;
        old->expired_members += age == CREDENTIAL_EXPIRED;
        old->replaced_members += age == CREDENTIAL_REPLACED;
    }
    bool is_enrolled = own_key != NULL && own_key->enrolment.is_set && own_key->psk.len != 0;
    old->has_expired |= age == CREDENTIAL_EXPIRED;
    old->has_replaced |= age == CREDENTIAL_REPLACED;
    old->has_replaced_own_key |=
        age == CREDENTIAL_REPLACED && (is_enrolled || key.bits == 8 * addr_len(addr));
}

uint64_t old_credentials_reset_ms(const struct old_credentials *old, uint64_t previous_reset_ms)
{
    bool most_expired = old->expired_members > 1 && 2 * old->expired_members > old->members;
    bool ends_certificate = old->has_expired && !most_expired;
    bool ends_rotation = old->has_replaced && old->replaced_members == 0;
    if (!ends_certificate && !ends_rotation && !old->has_replaced_own_key)
        return NEVER;
    return previous_reset_ms != 0 ? previous_reset_ms + OLD_CREDENTIALS_GAP_MS : 0;
}

static void add_holder(struct old_credentials *old, const struct ks_state *state, struct ks_claim claim,
                       bool is_member, uint64_t calendar_s)
{
    enum credential_age age =
        credential_age(claim.key, claim.cert != NULL ? claim.cert->until_s : 0, calendar_s);
    old_credentials_add(old, age, is_member, claim.key, claim.peer,
                        claim.key.replaced ? ks_psk_enrolled(state, claim.peer) : NULL);
}

static struct old_credentials summarize(const struct ks_state *state, const struct ks_group *group,
                                        uint64_t now_ms)
{
    struct old_credentials old = {.has_replaced = group->holders.may_have_replaced_key};
    const struct ks_member *member;
    const struct ks_holder *holder;
    uint64_t calendar_s = ks_state_calendar_ms(state, now_ms) / 1000;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;)
        if (timeline_holds_kek(group, &member->record))
            add_holder(&old, state, ks_claim_of(&member->record), true, calendar_s);
    for (size_t at = 0; (holder = map_next(&group->former, &at)) != NULL;)
        add_holder(&old, state, ks_claim_of_holder(&holder->record), false, calendar_s);
    return old;
}

bool old_credentials_hold_kek(const struct ks_state *state, const struct ks_group *group, uint64_t now_ms)
{
    if (state->level < HOLDERS_LEVEL)
        return false;
    const struct old_credentials old = summarize(state, group, now_ms);
    return old.has_expired || old.has_replaced;
}

bool old_credentials_need_reset(const struct ks_state *state, const struct ks_group *group, uint64_t now_ms)
{
    bool is_requested = (group->keys.reset_causes & 1U << RESET_STALE_CREDENTIAL) != 0;
    if (state->level < OLD_CREDENTIALS_LEVEL || !group->record.has_kek || is_requested)
        return false;
    const struct old_credentials old = summarize(state, group, now_ms);
    return old_credentials_reset_ms(&old, group->keys.old_credentials_ms) <= now_ms;
}
