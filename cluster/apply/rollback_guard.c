#include "cluster/apply/rollback_guard.h"

#include <string.h>

#include "cluster/keys/apply.h"
#include "cluster/keys/holders.h"
#include "cluster/keys/sender_ids.h"

_Static_assert(ROLLBACK_REBOOT_S *ROLLBACK_SIDS_PER_S > 1 << 15,
               "rollback/history.c relies on all IDs being lost");

/* Skipping may use up at most half of all IDs. If it would need more, all IDs are marked as lost instead. */
static void skip_sender_ids(struct ks_group *group, uint32_t unrecorded_s)
{
    struct sid_window *sids = &group->keys.sids;
    uint64_t id_count = (uint64_t)1 << sids->bits, skipped = (uint64_t)ROLLBACK_SIDS_PER_S * unrecorded_s;
    if (sids->bits == 0 || sender_ids_are_lost(group))
        return;
    if (sids->next - sids->first + skipped <= id_count / 2)
        sids->next += skipped;
    else
        sids->lost = group->record.generation; /* No ID is safe for the keys generated so far. */
}

void rollback_guard_replace_keys(const struct ks_state *state, struct ks_group *group)
{
    struct group_record *r = &group->record;
    memset(r->runway, 0, sizeof(r->runway)); /* Members may have received these keys. */
    r->runway_count = 0;
    if (group->has_keys && r->has_kek && (group->keys.sids.bits != 0 || r->config.sid_bits != 0)) {
        if (group->keys.sids.bits != 0)
            group->keys.sids.lost = r->generation;
        apply_record_reset(state, group, REQUEST_RESET_NOW, RESET_ROLLBACK);
    }
    /* Parties that this state does not authorize may hold the KEK, so a rekey must not carry the next one. */
    if (state->level >= HOLDERS_LEVEL && r->has_kek) {
        apply_record_reset(state, group, REQUEST_RESET, RESET_ROLLBACK);
        return;
    }
    /* A KEK is due for renewal unless it names the current signing key. One that names the previous key is
     * due already, and keeps its version because members verify with that key. */
    if (r->kek.signing_version == state->signing.version)
        r->kek.signing_version = 0;
}

static void guard_group(struct ks_apply *a, struct ks_group *group, const struct cmd_rollback_suspected *c)
{
    if (!group->has_keys || !group->record.has_kek)
        return;
    group->holders.seqs_unknown = a->state->level >= HISTORY_LEVEL;
    if (c->rolled_back)
        holders_set_unknown(a, group);
    else
        holders_suspect(a, group);
    if (c->rolled_back && group->pushing)
        apply_push_abandon(a, group); /* Its sequence number has been used. */
    /* Members reject a rekey whose number they have seen. They also register again when they notice a gap, so
     * nothing is skipped after an ordinary reboot. */
    bool may_have_rekeyed = c->rolled_back || c->unknown_s > ROLLBACK_REBOOT_S;
    if (may_have_rekeyed && !group->pushing && group->record.seq <= UINT32_MAX - 2U * ROLLBACK_SEQ_JUMP) {
        group->record.seq += ROLLBACK_SEQ_JUMP;
        if (a->state->level >=
            HISTORY_LEVEL) /* A server that loads this state finds no rekey with that number. */
            group->rekey = (struct rekey_record){0};
    }
    if (c->rolled_back) /* The rollback is certain, not merely possible. */
        rollback_guard_replace_keys(a->state, group);
    else
        skip_sender_ids(group, c->unknown_s);
}

err_t ks_apply_rollback_suspected(struct ks_apply *a, const struct cmd_rollback_suspected *c)
{
    struct ks_group *group;
    for (size_t i = 0; (group = ks_state_nth_group(a->state, i)) != NULL; i++) {
        guard_group(a, group, c);
        ks_write_group(a, group);
    }
    return E_OK;
}

err_t ks_apply_rekey_forgotten(struct ks_apply *a, const struct cmd_rekey_forgotten *c)
{
    struct ks_group *group = apply_find_group(a, c->group_id);
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    if (!group->holders.seqs_unknown || c->seq <= group->record.seq ||
        timeline_has_request(group, REQUEST_RESET))
        return E_STALE;
    apply_record_reset(a->state, group, REQUEST_RESET, RESET_ROLLBACK);
    ks_write_group(a, group);
    return E_OK;
}
