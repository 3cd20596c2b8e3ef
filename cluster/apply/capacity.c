/* ks_place.c - who takes a place in a group. Whoever holds one key for many addresses, or one certificate with many names, must not leave the
 * others outside: the last quarter of the places is for those that have none. */
#include "cluster/apply/ks_apply.h"
#include "cluster/keys/member_index.h"

enum {
    PLACE_PARTS = 4, /* of the group: the last is kept */
    ID_PARTS =
        8, /* of the sender ids, as half of them is all that members can hold (sender_ids_are_crowded): */
    ID_PARTS_MANY = 2,   /* until so many are held, a member gets as many as it asks for */
    ID_PARTS_PLACES = 3, /* until so many are, whoever has a place gets another one for the same key */
};

const struct ks_member *ks_place_before(const struct ks_group *group, const struct cmd_member_admitted *c)
{
    const struct addr *peer = &c->registered.endpoint.addr;
    const struct ks_member *member;
    if (c->proof != PROOF_PSK)
        return NULL;
    if (group->named == 0) { /* then it can only be known by its address */
        struct identity identity = identity_from_addr(peer);
        member = ks_group_member(group, &identity);
        return member != NULL && member->record.proof != PROOF_CERT ? member : NULL;
    }
    return member_index_find(group, PROOF_PSK, 0, peer);
}

static bool few_places(const struct ks_group *group)
{
    return PLACE_PARTS * group->members.count >= (PLACE_PARTS - 1) * group->members.max;
}

static bool few_ids(const struct ks_group *group)
{
    uint16_t bits = group->has_keys ? group->keys.sids.bits : 0;
    return bits != 0 && ID_PARTS * (uint64_t)(group->ids_held + 1) > (uint64_t)ID_PARTS_PLACES << bits;
}

uint16_t ks_sid_fair_count(const struct ks_group *group, const struct ks_member *had, uint16_t count)
{
    if (!group->has_keys || count < 2)
        return count;
    uint64_t held = group->ids_held - (had != NULL ? had->record.sid_count : 0) + (uint64_t)count;
    return ID_PARTS * held > (uint64_t)ID_PARTS_MANY << group->keys.sids.bits ? 1 : count;
}

static bool uses_key(const struct ks_state *state, const struct member_record *r,
                     const struct psk_record *psk)
{
    return r->proof != PROOF_CERT && psk != NULL && prefix_has(&psk->peer, &r->endpoint.addr) &&
           ks_state_psk(state, &r->endpoint.addr) == psk;
}

static const struct psk_record *sole_key(const struct ks_state *state, const struct ks_group *group)
{
    return group->place.psk_changes == state->psk_changes ? group->place.sole_key : NULL;
}

void ks_place_taken(const struct ks_state *state, struct ks_group *group, const struct ks_member *member)
{
    if (!uses_key(state, &member->record, sole_key(state, group)))
        group->place.sole_key = NULL;
}

err_t ks_place_new(const struct ks_state *state, struct ks_group *group, const struct cmd_member_admitted *c)
{
    const struct psk_record *psk = ks_state_psk(state, &c->registered.endpoint.addr);
    bool has_one = false, others = false;
    if (group->members.count >= group->members.max || !bars_have_room(state, 1))
        return E_FULL;
    if (c->proof == PROOF_UNKNOWN || (!few_places(group) && !few_ids(group)))
        return E_OK;
    const struct addr *peer = &c->registered.endpoint.addr;
    bool individual = c->proof == PROOF_CERT || (psk != NULL && psk->peer.bits == 8 * addr_len(peer));
    if (individual && member_index_find(group, c->proof, c->proof_mark, peer) == NULL)
        return E_OK;
    if (c->proof == PROOF_PSK && psk != NULL && psk == sole_key(state, group))
        return E_OK;
    for (size_t at = group->place.cursor, left = group->members.count; left > 0 && !(has_one && others);) {
        const struct ks_member *member = map_next(&group->members, &at);
        if (member == NULL) {
            at = 0;
            continue;
        }
        const struct member_record *r = &member->record;
        bool same = c->proof == PROOF_CERT ? r->proof == PROOF_CERT && r->proof_mark == c->proof_mark
                                           : uses_key(state, r, psk);
        has_one |= same;
        others |= !same;
        if (!same)
            group->place.cursor = at - 1;
        left--;
    }
    if (c->proof == PROOF_PSK && !others)
        group->place = (struct ks_place_cache){.sole_key = psk, .psk_changes = state->psk_changes};
    return has_one && others ? E_LIMIT : E_OK;
}
