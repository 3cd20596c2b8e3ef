#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "base/ignore.h"
#include "cluster/apply/ks_apply.h"
#include "cluster/keys/member_index.h"
#include "cluster/keys/sender_ids.h"
#include "cluster/keys/tek_limit.h"

/* Does what message 2 of the PULL told still hold? A push that is going on reaches the member too, if it was
 * told the state before it; a finished one would be missed for good. */
static err_t offer_fits(const struct ks_group *group, const struct cmd_member_registered *c)
{
    const struct group_record *r = &group->record;
    if (r->generation == 0 || !r->has_kek)
        return E_STATE;
    if (c->offered_generation > r->generation || c->offered_seq > r->seq)
        return E_STALE;
    bool told_before =
        group->has_keys && c->offered_seq != r->seq; /* the push that was to follow must go on */
    if (c->offered_generation == r->generation)
        return !told_before || (group->pushing && c->offered_seq < group->rekey.seq) ? E_OK : E_STALE;
    bool one_behind = c->offered_generation + 1 == r->generation;
    return one_behind && group->pushing && c->offered_seq < group->rekey.seq ? E_OK : E_STALE;
}

static err_t member_add(struct ks_group *group, const struct identity *identity, struct ks_member **out)
{
    struct member_record record = {.group_id = group->record.id, .identity = *identity};
    struct ks_member *member = ks_member_new(&record);
    if (member == NULL)
        return E_NO_MEMORY;
    err_t err = map_insert(&group->members, ks_member_key(member), member);
    if (err != E_OK) {
        free(member);
        return err;
    }
    member_index_add(group, member);
    *out = member;
    return E_OK;
}

/* A member has its keys of that server since at_ms: a new one, if *member is NULL. E_NO_MEMORY: none was
 * added. */
static err_t came(struct ks_apply *a, struct ks_group *group, struct ks_member **member,
                  const struct identity *identity, const struct endpoint *endpoint,
                  const uint8_t key_server[NODE_ID_LEN], uint64_t at_ms)
{
    a->result->created = *member == NULL;
    if (*member == NULL) {
        err_t err = member_add(group, identity, member);
        if (err != E_OK)
            return err;
        (*member)->record.first_ms = at_ms;
    }
    struct member_record *r = &(*member)->record;
    member_index_remove(group, *member);
    r->endpoint = *endpoint;
    member_index_add(group, *member);
    memcpy(r->key_server, key_server, NODE_ID_LEN);
    r->last_ms = at_ms;
    r->registrations++;
    r->confirmed_seq = 0;
    r->confirmed_step = REPLACEMENT_NONE;
    r->missed_in_row = 0;
    a->result->member = *member;
    return E_OK;
}

static struct ks_claim claim_of_admitted(const struct cmd_member_admitted *c)
{
    return (struct ks_claim){.identity = &c->registered.identity,
                             .peer = &c->registered.endpoint.addr,
                             .proof = c->proof,
                             .tag = c->proof_tag,
                             .mark = c->proof_mark,
                             .cert = &c->path,
                             .protocol = c->protocol};
}

/* Access is decided again here, because it may have been withdrawn at an earlier index of the log. */
err_t ks_apply_member_admitted(struct ks_apply *a, const struct cmd_member_admitted *c)
{
    const struct ks_group *group = ks_state_group(a->state, c->registered.group_id);
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    struct access_view view = access_view_of(a->state, group);
    struct ks_claim claim = claim_of_admitted(c);
    a->result->denial = access_decide(&view, &claim, ACCESS_REGISTER);
    return a->result->denial != DENIAL_NONE ? denial_info(a->result->denial)->err : ks_member_register(a, c);
}

err_t ks_apply_member_registered(struct ks_apply *a, const struct cmd_member_registered *c)
{
    return ks_member_register(a, &(struct cmd_member_admitted){.registered = *c});
}

/* What a registration gives, before anything is changed. */
struct place {
    struct ks_member *member; /* NULL: a new one */
    const struct ks_member
        *had; /* that, or what the same holder was known as before; NULL: it takes a place more */
    uint16_t sids, draws;
    uint32_t first_sid;
};

/* The level that counts for the group's room is that of the new registration. */
static void note_place(struct ks_group *group, const struct place *place, const struct cmd_member_admitted *c)
{
    struct member_record *r = &place->member->record;
    member_index_remove(group, place->member);
    r->proof = c->proof;
    r->protocol = c->protocol;
    r->proof_mark = c->proof_mark;
    r->peer_level = c->peer_level;
    r->sid_count = place->sids;
    r->first_sid = place->first_sid;
    r->draws = place->draws;
    member_index_add(group, place->member);
}

/* A third-party member gets all the sender IDs that it requests (RFC 6407 3.5) or E_RANGE, whereas gm-agent
 * adapts to fewer. No member is refused the number that it already holds, so a reset excludes nobody. */
static err_t check_sid_quota(const struct ks_group *group, const struct cmd_member_admitted *c,
                             struct place *place)
{
    uint16_t held = place->had != NULL ? place->had->record.sid_count : 0, wanted = c->registered.sid_request;
    if (c->peer_level == PEER_FOREIGN && c->proof != PROOF_UNKNOWN && place->sids < wanted) {
        if (wanted > held)
            return E_RANGE;
        place->sids = wanted;
    }
    return place->sids > held && group->ids_held - held + place->sids > sender_ids_capacity(group) ? E_FULL
                                                                                                   : E_OK;
}

/* A G-IKEv2 member without GROUP_SENDER only receives (RFC 9838 5). A GDOI member gets an ID without asking. */
static bool is_receiver(const struct ks_state *state, struct member_protocol protocol, uint16_t sids)
{
    return state->level >= RECEIVERS_LEVEL && protocol.gikev2 && sids == 0;
}

/* A group reset reserves no IDs for a receiver, so its first request must leave those of the other members. */
static uint16_t counted_draws(const struct ks_state *state, const struct place *place)
{
    const struct member_record *had = place->had != NULL ? &place->had->record : NULL;
    return had != NULL && place->draws == 0 && is_receiver(state, had->protocol, had->sid_count)
               ? 1
               : place->draws;
}

static err_t find_place(const struct ks_apply *a, struct ks_group *group,
                        const struct cmd_member_admitted *admitted, struct place *out)
{
    const struct cmd_member_registered *c = &admitted->registered;
    struct row_key key = member_row_key(c->group_id, &c->identity);
    out->member = map_find(&group->members, row_key_bytes(&key));
    out->had = out->member != NULL ? out->member : ks_place_before(group, admitted);
    err_t err = out->had == NULL ? ks_place_new(a->state, group, admitted) : E_OK;
    if (err != E_OK)
        return err;
    if (sender_ids_are_lost(group))
        sender_ids_reclaim(group, a->now_ms); /* the last key that needed any may have ended */
    out->draws =
        out->had != NULL && timeline_holds_kek(group, &out->had->record) ? out->had->record.draws : 0;
    if (is_receiver(a->state, admitted->protocol, c->sid_request))
        return E_OK;
    out->sids = ks_sid_fair_count(group, out->had, sender_ids_grant_count(group, c->sid_request));
    if (a->state->level >= DELIVERY_LEVEL && out->sids != 0)
        err = check_sid_quota(group, admitted, out);
    if (err == E_OK && a->state->level >= ADMIT_LEVEL)
        err = sender_ids_check_share(group, out->had, counted_draws(a->state, out), out->sids, a->now_ms);
    if (err == E_OK)
        err = sender_ids_allocate(group, out->sids, &out->first_sid);
    out->draws += out->draws < UINT16_MAX ? 1 : 0;
    return err;
}

/* It is known by another name from now on, and has one place. */
static void leave_place(struct ks_apply *a, struct ks_group *group, const struct ks_member *had)
{
    ks_member_fn removed = a->removed;
    a->removed = NULL;
    IGNORE(ks_member_drop(a, group, &had->record.identity));
    a->removed = removed;
    a->result->removed = 0;
}

err_t ks_member_register(struct ks_apply *a, const struct cmd_member_admitted *admitted)
{
    const struct cmd_member_registered *c = &admitted->registered;
    struct apply_result *result = a->result;
    struct ks_group *group = ks_group_at(a->state, c->group_id);
    if (group == NULL) {
        result->err = E_UNKNOWN_GROUP;
        return E_OK;
    }
    result->group = group;
    result->group_id = c->group_id;
    result->err = offer_fits(group, c);
    if (result->err != E_OK)
        return E_OK;
    struct place place = {0};
    result->err = find_place(a, group, admitted, &place);
    if (result->err != E_OK)
        return E_OK;
    if (place.had != NULL && place.member == NULL)
        leave_place(a, group, place.had);
    struct ks_claim claim = claim_of_admitted(admitted);
    if (a->state->level >= HOLDERS_LEVEL)
        claim.key = ks_current_key(a->state, claim.proof, claim.peer); /* Its tag has been checked. */
    holders_member_registering(a, group, place.member, &claim, true);
    err_t err = came(a, group, &place.member, &c->identity, &c->endpoint, c->key_server, a->now_ms);
    if (err == E_OK)
        err = ks_member_set_path(place.member, &admitted->path);
    if (err != E_OK)
        return err;
    struct ks_member *member = place.member;
    note_place(group, &place, admitted);
    member->record.key = claim.key;
    ks_place_taken(a->state, group, member);
    member->record.seq_base = c->offered_seq;
    ks_member_release(member);
    ks_put_member(a, group, member);
    if (tek_limit_omits_newest(group, member_index_level(member), a->now_ms))
        apply_request_replace(a, group);
    bool waited =
        tek_limit_defers_to_push(group, member_index_level(member), a->now_ms) && apply_mark_overflow(group);
    if (place.sids != 0 || waited)
        ks_put_group(a, group);
    return E_OK;
}

err_t ks_apply_member_quarantined(struct ks_apply *a, const struct cmd_member_quarantined *c)
{
    struct ks_group *group = ks_group_at(a->state, c->group_id);
    struct row_key key = member_row_key(c->group_id, &c->identity);
    struct ks_member *member = group != NULL ? map_find(&group->members, row_key_bytes(&key)) : NULL;
    a->result->group = group;
    a->result->group_id = c->group_id;
    if (member == NULL || !quarantine_reason_ok(c->reason)) {
        a->result->err = group == NULL ? E_UNKNOWN_GROUP : member == NULL ? E_NOT_FOUND : E_RANGE;
        return E_OK;
    }
    err_t err = ks_member_quarantine(member, a->now_ms != 0 ? a->now_ms : 1, c->reason);
    if (err != E_OK)
        return err;
    a->result->member = member;
    ks_put_member(a, group, member);
    return E_OK;
}

bool ks_member_drop(struct ks_apply *a, struct ks_group *group, const struct identity *identity)
{
    struct row_key key = member_row_key(group->record.id, identity);
    struct ks_member *member = map_remove(&group->members, row_key_bytes(&key));
    if (member == NULL)
        return false;
    member_index_remove(group, member);
    if (member->denial == DENIAL_NONE)
        holders_member_dropped(a, group, member);
    ks_member_left(a, group, member);
    ks_drop(a, TABLE_MEMBER, &key);
    if (a->removed != NULL)
        a->removed(a->context, group, member);
    a->result->removed++;
    ks_member_free(member);
    return true;
}

err_t ks_apply_member_removed(struct ks_apply *a, const struct cmd_member_removed *c)
{
    struct ks_group *group = ks_group_at(a->state, c->group_id);
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    a->result->group = group;
    a->result->group_id = c->group_id;
    return ks_member_drop(a, group, &c->identity) ? E_OK : E_NOT_FOUND;
}

err_t ks_apply_member_revoked(struct ks_apply *a, const struct cmd_member_revoked *c)
{
    struct ks_group *group = ks_group_at(a->state, c->group_id);
    const struct ks_member *member = group != NULL ? ks_group_member(group, &c->identity) : NULL;
    if (member == NULL)
        return E_NOT_FOUND;
    if (member->record.proof_mark != c->proof_mark)
        return E_STALE;
    a->result->group = group;
    a->result->group_id = c->group_id;
    IGNORE(ks_member_drop(a, group, &c->identity));
    apply_request_eviction(a, group);
    return E_OK;
}

/* ---- Registrations that a server granted without quorum ---- */

static struct ks_claim claim_of_served(const struct ks_state *state, const struct cmd_member_served *c)
{
    struct ks_claim claim = {.identity = &c->identity,
                             .peer = &c->endpoint.addr,
                             .proof = c->proof,
                             .mark = c->proof_mark,
                             .cert = &c->path,
                             .protocol = c->protocol};
    if (state->level >= HOLDERS_LEVEL)
        claim.key = ks_current_key(state, claim.proof, claim.peer);
    return claim;
}

static err_t authorize_served(const struct ks_state *state, const struct ks_group *group,
                              const struct ks_member *member, const struct cmd_member_served *c)
{
    struct access_view view = access_view_of(state, group);
    struct ks_claim claim = claim_of_served(state, c);
    if (ks_is_barred(state, group->record.id, &c->identity))
        return E_BARRED;
    err_t err = c->tells_more ? denial_info(access_decide(&view, &claim, ACCESS_HOLD))->err
                              : ks_group_allows(group, &c->identity, claim.peer);
    /* The tag does not show whether its key was replaced or deleted. Older levels trust a registered member. */
    bool has_other_key = c->proof == PROOF_PSK && c->proof_tag != 0 &&
                         c->proof_tag != ks_proof_tag(state, PROOF_PSK, claim.peer);
    return err == E_OK && has_other_key && (member == NULL || state->level >= HOLDERS_LEVEL) ? E_AUTH : err;
}

static err_t served_fits(const struct ks_state *state, const struct ks_group *group,
                         const struct ks_member *member, const struct cmd_member_served *c)
{
    const struct group_record *r = &group->record;
    if (!r->has_kek)
        return E_STATE;
    err_t denied = authorize_served(state, group, member, c);
    if (denied != E_OK && state->level >= HOLDERS_LEVEL)
        return denied;
    if (r->config.sid_bits != 0)
        return E_UNSUPPORTED;
    if (member != NULL && member->record.last_ms >= c->served_ms)
        return E_STALE; /* It has registered with a quorum since. */
    if (denied != E_OK)
        return denied;
    bool fits = group->members.count < group->members.max && bars_have_room(state, 1);
    return member == NULL && !fits ? E_FULL : E_OK;
}

/* It gets no member entry, but it has the KEK unless the group has been reset since. */
static void note_rejected(struct ks_apply *a, struct ks_group *group, const struct cmd_member_served *c)
{
    err_t err = a->result->err;
    struct ks_claim claim = claim_of_served(a->state, c);
    if (!c->tells_more || c->seq < group->keys.reset_seq)
        return;
    if (err == E_BARRED || err == E_BAD_ID || err == E_NOT_AUTHORIZED || err == E_AUTH)
        apply_request_reset(a, group); /* That server may have used an older policy, and released the KEK. */
    else
        holders_add(a, group, &claim, c->served_ms);
}

/* Its keys were committed long before; only that it is there is news. A push that is going on is for it too.
 */
err_t ks_apply_member_served(struct ks_apply *a, const struct cmd_member_served *c)
{
    struct apply_result *result = a->result;
    struct ks_group *group = ks_group_at(a->state, c->group_id);
    if (group == NULL) {
        struct ks_group *removed = ks_resting_at(a->state, c->group_id);
        if (removed != NULL) { /* If it returns, it is reset. */
            holders_set_unknown(a, removed);
            holders_note_withdrawal(a, removed);
        }
        result->err = E_UNKNOWN_GROUP;
        return E_OK;
    }
    struct row_key key = member_row_key(c->group_id, &c->identity);
    struct ks_member *member = map_find(&group->members, row_key_bytes(&key));
    result->group = group;
    result->group_id = c->group_id;
    result->err = served_fits(a->state, group, member, c);
    if (result->err != E_OK) {
        note_rejected(a, group, c);
        return E_OK;
    }
    struct ks_claim claim = claim_of_served(a->state, c);
    if (c->tells_more)
        holders_member_registering(a, group, member, &claim, c->seq >= group->keys.reset_seq);
    else
        holders_set_unknown(a, group);
    err_t err = came(a, group, &member, &c->identity, &c->endpoint, c->key_server, c->served_ms);
    if (err == E_OK && c->tells_more)
        err = ks_member_set_path(member, &c->path);
    if (err != E_OK)
        return err;
    /* A member that already has the result of a KEK rekey cannot decrypt it, and would count as silent. */
    bool is_current = a->state->level >= DELIVERY_LEVEL && c->tells_more && c->seq == group->record.seq &&
                      !tek_limit_defers_to_push(group, member_index_level(member), a->now_ms);
    member->record.seq_base = group->record.seq - (group->pushing && !is_current ? 1 : 0);
    if (c->tells_more) { /* a list that revokes it may have come before it */
        member_index_remove(group, member);
        member->record.proof = c->proof;
        member->record.protocol = c->protocol;
        member->record.proof_mark = c->proof_mark;
        member->record.key = claim.key;
        member_index_add(group, member);
    }
    if (c->tells_more && group->has_keys && c->seq < group->keys.reset_seq)
        member->record.seq_base = c->seq; /* the new beginning calls it */
    ks_place_taken(a->state, group, member);
    ks_put_member(a, group, member);
    return E_OK;
}
