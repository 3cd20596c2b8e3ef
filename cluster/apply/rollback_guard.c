/* ks_past.c - PAST_DOUBTED: a lone key server started, and what it gave out last may be forgotten (docs/design/decisions/0022).
 *
 * Sender ids are the danger: two members with one id send the same nonces under one key. They are given in a row, so a part of the row is
 * left out that is longer than what could have been given in the time that is not known. Where the row has no such room no id is given any
 * more: schedule.c brings a key that needs none, deletes the others, and begins anew under traffic. If an old disk was put back for certain,
 * members have keys that nobody here knows: all are deleted, and who comes gets the same new ones. */
#include <string.h>

#include "cluster/apply/ks_apply.h"
#include "cluster/keys/sender_ids.h"

void ks_sids_forget(struct ks_group *group)
{
    if (group->has_keys && group->record.has_kek && group->keys.sids.bits != 0)
        group->keys.sids.lost = group->record.generation;
}

/* At most half of all ids are used up like this. */
static void skip_ids(struct ks_group *group, uint32_t unknown_s)
{
    struct sid_window *sids = &group->keys.sids;
    uint64_t room = (uint64_t)1 << sids->bits, skipped = (uint64_t)PAST_SIDS_PER_S * unknown_s;
    if (sids->bits == 0 || sender_ids_are_lost(group))
        return;
    if (sids->next - sids->first + skipped <= room / 2)
        sids->next += skipped;
    else
        ks_sids_forget(group);
}

/* Members refuse a rekey whose number they have seen. They also notice a gap, and register for it: so there is none after an ordinary
 * reboot. */
static void skip_numbers(struct ks_group *group)
{
    struct group_record *r = &group->record;
    if (!group->pushing && r->seq <= UINT32_MAX - 2 * (uint32_t)PAST_SEQ_JUMP)
        r->seq += PAST_SEQ_JUMP;
}

void ks_group_anew(struct ks_state *state, struct ks_group *group)
{
    struct group_record *r = &group->record;
    memset(r->runway, 0, sizeof(r->runway)); /* members may have had these keys */
    r->runway_count = 0;
    if (group->has_keys && r->has_kek && (group->keys.sids.bits != 0 || r->config.sid_bits != 0)) {
        ks_sids_forget(group);
        group->keys.requests[REQUEST_RESET_NOW] = ++group->keys.asked;
    }
    /* Parties that this state does not authorize may hold the KEK, so a rekey must not carry the next one. */
    if (state->level >= HOLDERS_LEVEL && r->has_kek) {
        group->keys.requests[REQUEST_RESET] = ++group->keys.asked;
        return;
    }
    /* Of no known signing key: a new KEK is due (server/group/rekey.c). One of the key before is due already, and its members verify with
     * that. */
    if (r->kek.signing_version == state->signing.version)
        r->kek.signing_version = 0;
}

static void doubt(struct ks_apply *a, struct ks_group *group, const struct cmd_past_doubted *c)
{
    if (!group->has_keys || !group->record.has_kek)
        return;
    holders_set_unknown(a, group);
    if (c->went_back && group->pushing)
        apply_push_abandon(a, group); /* its number was used */
    if (c->went_back || c->unknown_s > PAST_SHORT_S)
        skip_numbers(group);
    if (c->went_back)
        ks_group_anew(a->state, group);
    else
        skip_ids(group, c->unknown_s);
}

err_t ks_apply_past_doubted(struct ks_apply *a, const struct cmd_past_doubted *c)
{
    struct ks_state *state = a->state;
    for (size_t i = 0; i < state->group_count; i++) {
        doubt(a, state->groups[i], c);
        ks_put_group(a, state->groups[i]);
    }
    for (size_t i = 0; i < state->policy.resting_count; i++) {
        doubt(a, state->policy.resting[i], c);
        ks_put_rest(a, state->policy.resting[i]);
    }
    return E_OK;
}
