#include "cluster/conversion/level3_evict.h"

#include "cluster/access/access.h"
#include "cluster/keys/apply.h"
#include "cluster/keys/holders.h"
#include "cluster/keys/member_index.h"

bool level3_evict_if_denied(struct ks_apply *a, struct ks_group *group, const struct ks_member *member)
{
    struct access_view view = access_view_of(a->state, group);
    struct ks_claim claim = ks_claim_of(&member->record);
    return access_decide(&view, &claim, ACCESS_HOLD_IGNORING_BARS) != DENIAL_NONE &&
           holders_drop_member(a, group, claim.identity);
}

size_t level3_evict_all_denied(struct ks_apply *a, struct ks_group *group)
{
    const struct ks_member *member;
    size_t count = 0;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;)
        count += level3_evict_if_denied(a, group, member);
    return count;
}

static bool evict_member(struct ks_apply *a, struct ks_group *group, const struct ks_member *member,
                         const struct identity *branch, bool barred)
{
    struct ks_claim claim = ks_claim_of(&member->record);
    struct identity alias = ks_claim_alias(&claim);
    bool matches = identity_alike(branch, claim.identity) || identity_alike(branch, &alias);
    if (barred)
        return matches && holders_drop_member(a, group, claim.identity);
    /* A member from level 1 has no recorded credential, but may depend on the key for its address. */
    return (matches || claim.proof == PROOF_UNKNOWN) && level3_evict_if_denied(a, group, member);
}

/* An address is looked up. A name needs a search, because a member may spell it differently or have it in its
 * certificate's subject. */
bool level3_evict_branch(struct ks_apply *a, struct ks_group *group, const struct identity *branch,
                         bool barred)
{
    const struct ks_member *member, *next;
    struct addr addr;
    bool dropped = false;
    if (identity_addr(branch, &addr) != E_OK) {
        for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;)
            dropped |= evict_member(a, group, member, branch, barred);
        return dropped;
    }
    for (member = member_index_next_at(group, &addr, NULL); member != NULL; member = next) {
        next = member_index_next_at(group, &addr, member);
        dropped |= evict_member(a, group, member, branch, barred);
    }
    member = ks_group_member(group, branch);
    return (member != NULL && evict_member(a, group, member, branch, barred)) || dropped;
}

bool level3_evict_certificate(struct ks_apply *a, struct ks_group *group, uint64_t proof_mark)
{
    const struct ks_member *member;
    bool dropped = false;
    for (size_t at = 0; proof_mark != 0 && (member = map_next(&group->members, &at)) != NULL;)
        if (member->record.proof_mark == proof_mark)
            dropped |= holders_drop_member(a, group, &member->record.identity);
    return dropped;
}

/* The group named in the token gets new keys even if the member is not registered: a stolen router is
 * offline, is dropped after a few rekeys, and still holds the KEK. */
void level3_evict_enrolled(struct ks_apply *a, const struct psk_record *revoked)
{
    for (size_t i = 0; i < a->state->group_count && revoked->psk.len != 0; i++) {
        struct ks_group *group = a->state->groups[i];
        const struct ks_member *member;
        bool holds_keys = group->record.id == revoked->enrolment.group_id;
        while ((member = member_index_next_at(group, &revoked->peer.addr, NULL)) != NULL)
            holds_keys |= holders_drop_member(a, group, &member->record.identity);
        if (holds_keys)
            apply_request_eviction(a, group);
    }
}
