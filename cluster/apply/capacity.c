#include "cluster/apply/capacity.h"

#include "cluster/access/bars.h"
#include "cluster/keys/member_index.h"
#include "cluster/keys/sender_ids.h"
#include "cluster/state/ks_psk.h"

/* Thresholds, in eighths. Those for sender IDs are lower, as IDs run short once members hold half. */
enum {
    EIGHTHS = 8,
    SHARED_SLOTS = 6, /* Until this share of the slots is used, a credential may have several members. */
    SHARED_IDS = 3,   /* The same limit applies to the share of the sender IDs that members hold. */
    MULTIPLE_IDS = 2, /* Until they hold this share, a member may have several IDs. */
};

static err_t refuse(struct ks_apply *a, enum capacity_refusal refusal, err_t err)
{
    a->result->refusal = refusal;
    return err;
}

/* ---- Slots ---- */

static const struct ks_member *find_previous(const struct ks_group *group,
                                             const struct cmd_member_admitted *c)
{
    const struct addr *peer = &c->registered.endpoint.addr;
    const struct ks_member *member = ks_group_member(group, &c->registered.identity);
    if (member != NULL || c->proof != PROOF_PSK)
        return member;
    if (group->named == 0) { /* The previous identity can only be the address. */
        struct identity identity = identity_from_addr(peer);
        member = ks_group_member(group, &identity);
        return member != NULL && member->record.proof != PROOF_CERT ? member : NULL;
    }
    return member_index_find(group, PROOF_PSK, 0, peer);
}

static bool only_reserve_is_left(const struct ks_group *group)
{
    uint16_t bits = group->has_keys ? group->keys.sids.bits : 0;
    return EIGHTHS * group->members.count >= SHARED_SLOTS * group->members.max ||
           (bits != 0 && EIGHTHS * (uint64_t)(group->ids_held + 1) > (uint64_t)SHARED_IDS << bits);
}

/* Returns the pre-shared key that all members are known to use, or NULL. */
static const struct psk_record *sole_key(const struct ks_state *state, const struct ks_group *group)
{
    return group->capacity.psk_changes == state->psk_changes ? group->capacity.sole_key : NULL;
}

void capacity_member_changed(const struct ks_state *state, struct ks_group *group,
                             const struct ks_member *member)
{
    if (!ks_psk_is_used_by(state, sole_key(state, group), member))
        group->capacity.sole_key = NULL;
}

/* The reserve is open to a credential that no member uses, and to one that all members use. The search starts
 * where the last one found another credential, so it rarely reads the whole group. */
static bool may_use_reserve(const struct ks_state *state, struct ks_group *group,
                            const struct cmd_member_admitted *c)
{
    const struct addr *peer = &c->registered.endpoint.addr;
    const struct psk_record *psk = ks_psk_for_peer(state, peer);
    bool found_same = false, found_other = false;
    bool is_own_credential = c->proof == PROOF_CERT || (psk != NULL && psk->peer.bits == 8 * addr_len(peer));
    if (is_own_credential && member_index_find(group, c->proof, c->proof_mark, peer) == NULL)
        return true;
    if (c->proof == PROOF_PSK && psk != NULL && psk == sole_key(state, group))
        return true;
    size_t at = group->capacity.cursor;
    for (size_t unseen = group->members.count; unseen > 0 && !(found_same && found_other);) {
        const struct ks_member *member = map_next(&group->members, &at);
        if (member == NULL) {
            at = 0;
            continue;
        }
        const struct member_record *r = &member->record;
        bool same = c->proof == PROOF_CERT ? r->proof == PROOF_CERT && r->proof_mark == c->proof_mark
                                           : ks_psk_is_used_by(state, psk, member);
        found_same |= same;
        found_other |= !same;
        if (!same)
            group->capacity.cursor = at - 1;
        unseen--;
    }
    if (c->proof == PROOF_PSK && !found_other)
        group->capacity = (struct ks_capacity_cache){.sole_key = psk, .psk_changes = state->psk_changes};
    return !found_same || !found_other;
}

static err_t check_new_slot(struct ks_apply *a, struct ks_group *group, const struct cmd_member_admitted *c)
{
    if (!bars_have_room(a->state, 1))
        return refuse(a, CAPACITY_BARS_FULL, E_FULL);
    if (group->members.count >= group->members.max)
        return refuse(a, CAPACITY_GROUP_FULL, E_FULL);
    if (c->proof != PROOF_UNKNOWN && only_reserve_is_left(group) && !may_use_reserve(a->state, group, c))
        return refuse(a, CAPACITY_CREDENTIAL_IN_USE, E_LIMIT);
    return E_OK;
}

/* ---- Sender IDs ---- */

/* A G-IKEv2 member without GROUP_SENDER only receives (RFC 9838 5). A GDOI member always gets an ID. */
static bool is_receiver(const struct ks_state *state, struct member_protocol protocol, uint16_t sids)
{
    return state->level >= RECEIVERS_LEVEL && protocol.gikev2 && sids == 0;
}

/* A third-party member gets all the sender IDs that it requests (RFC 6407 3.5) or none, whereas gm-agent
 * adapts to fewer. No member is refused the number that it already holds, so a reset excludes nobody. */
static err_t choose_id_count(struct ks_apply *a, const struct ks_group *group,
                             const struct cmd_member_admitted *c, struct capacity_grant *grant)
{
    uint16_t held = grant->previous != NULL ? grant->previous->record.sid_count : 0;
    uint16_t wanted = c->registered.sid_request;
    uint64_t held_by_others = group->ids_held - held;
    grant->sid_count = sender_ids_grant_count(group, wanted);
    if (group->has_keys && grant->sid_count > 1 &&
        EIGHTHS * (held_by_others + grant->sid_count) > (uint64_t)MULTIPLE_IDS << group->keys.sids.bits)
        grant->sid_count = 1;
    if (a->state->level < DELIVERY_LEVEL || grant->sid_count == 0)
        return E_OK;
    if (c->peer_level == PEER_FOREIGN && c->proof != PROOF_UNKNOWN && grant->sid_count < wanted) {
        if (wanted > held)
            return refuse(a, CAPACITY_TOO_MANY_IDS, E_RANGE);
        grant->sid_count = wanted;
    }
    if (grant->sid_count > held && held_by_others + grant->sid_count > sender_ids_capacity(group))
        return refuse(a, CAPACITY_NO_FREE_IDS, E_FULL);
    return E_OK;
}

static err_t check_id_share(struct ks_apply *a, const struct ks_group *group, const struct identity *identity,
                            const struct capacity_grant *grant)
{
    const struct ks_member *previous = grant->previous;
    uint16_t draws = grant->draws;
    /* A group reset reserves no IDs for a receiver, so its first request is treated like a repeated one. */
    if (previous != NULL && draws == 0 &&
        is_receiver(a->state, previous->record.protocol, previous->record.sid_count))
        draws = 1;
    if (sender_ids_check_share(group, previous, draws, grant->sid_count, a->now_ms) == E_OK)
        return E_OK;
    bool is_member = ks_group_member(group, identity) != NULL;
    return refuse(a, is_member ? CAPACITY_TOO_FREQUENT : CAPACITY_IDS_RESERVED, E_AGAIN);
}

/* An agent that is rekeyed over its IKE SA needs a new one to receive the bridge key after all servers have
 * rebooted. It gets no IDs, and continues with those that it has. */
static bool keeps_own_ids(const struct ks_state *state, const struct ks_group *group,
                          const struct cmd_member_admitted *c)
{
    return state->level >= HISTORY_LEVEL && sender_ids_are_lost(group) && c->protocol.gikev2 &&
           c->peer_level >= PEER_KEEPS_SIDS;
}

err_t capacity_allocate(struct ks_apply *a, struct ks_group *group, const struct cmd_member_admitted *c,
                        struct capacity_grant *out)
{
    *out = (struct capacity_grant){.previous = find_previous(group, c)};
    err_t err = out->previous == NULL ? check_new_slot(a, group, c) : E_OK;
    if (err != E_OK)
        return err;
    if (sender_ids_are_lost(group)) {
        sender_ids_reclaim(group, a->now_ms); /* The last TEK that used the lost IDs may have expired. */
        if (a->state->level >= HISTORY_LEVEL)
            ks_write_group(a, group);
    }
    if (out->previous != NULL && timeline_holds_kek(group, &out->previous->record))
        out->draws = out->previous->record.draws;
    if (is_receiver(a->state, c->protocol, c->registered.sid_request) || keeps_own_ids(a->state, group, c))
        return E_OK;
    err = choose_id_count(a, group, c, out);
    if (err == E_OK && a->state->level >= ADMIT_LEVEL)
        err = check_id_share(a, group, &c->registered.identity, out);
    if (err != E_OK)
        return err;
    out->draws += out->draws < UINT16_MAX;
    err = sender_ids_allocate(group, out->sid_count, &out->first_sid);
    return err == E_FULL ? refuse(a, CAPACITY_NO_FREE_IDS, err) : err;
}
