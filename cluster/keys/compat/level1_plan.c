/* level1_plan.c - the rekey schedule of cluster level 1. */
#include <sys/param.h>

#include "cluster/keys/compat/level1.h"
#include "cluster/keys/timing.h"

enum { SID_RESET_GAP_S = 60 }; /* Minimum time between resets, capped at a quarter of the TEK lifetime. */

/* Returns when sender IDs must be reset; NEVER while more than an eighth of them is free. */
static uint64_t sid_due_ms(const struct group_record *r)
{
    const struct tek_record *tek = &r->teks[r->tek_count - 1];
    if (r->config.sid_bits == 0 || tek->sid_bits != r->config.sid_bits)
        return NEVER;
    uint32_t id_count = (uint32_t)1 << r->config.sid_bits;
    if (r->next_sid < id_count - id_count / 8)
        return NEVER;
    return tek->created_ms + 1000 * (uint64_t)MIN(tek->lifetime_s / 4, SID_RESET_GAP_S);
}

bool level1_resets_sids(const struct group_record *r)
{
    if (r->config.sid_bits == 0 || r->tek_count == 0)
        return false;
    const struct tek_record *tek = &r->teks[r->tek_count - 1];
    return tek->sid_bits != r->config.sid_bits || tek->sid_epoch != r->sid_epoch;
}

static uint64_t next_due(const struct group_record *r, uint64_t now_ms, struct rekey_due *due)
{
    *due = (struct rekey_due){
        .group_id = r->id, .kind = REKEY_INITIAL, .level1.sid_reset = level1_resets_sids(r)};
    if (!r->has_kek || r->tek_count == 0 || kek_end_ms(&r->kek) <= now_ms)
        return now_ms; /* No KEK could protect a rekey, so members re-register. */
    uint64_t kek_ms = timing_kek_renewal_ms(r), tek_ms = timing_tek_renewal_ms(r, &r->teks[r->tek_count - 1]);
    uint64_t sid_ms = sid_due_ms(r);
    if (sid_ms <= now_ms)
        due->level1.sid_reset = true;
    if (kek_ms <= now_ms) {
        due->kind = REKEY_KEK;
        return now_ms;
    }
    if (r->distributed_version != r->policy_version) {
        due->kind = REKEY_POLICY;
        return now_ms;
    }
    due->kind = REKEY_TEK;
    return MIN(sid_ms, MIN(kek_ms, tek_ms));
}

uint64_t level1_plan(const struct ks_state *state, const struct ks_group *group, uint64_t now_ms,
                     struct rekey_due *due)
{
    uint64_t at_ms = next_due(&group->record, now_ms, due);
    if (group->pushing)
        return NEVER;
    if (at_ms <= now_ms || group->record.kek.signing_version == state->signing.version)
        return at_ms;
    due->kind = REKEY_KEK; /* Only a new KEK can deliver the new signing key. */
    return now_ms;
}

uint16_t level1_activation_s(const struct group_config *config, uint64_t old_end_ms, uint64_t now_ms,
                             bool split)
{
    if (!split || old_end_ms <= now_ms)
        return config->activation_s;
    uint32_t margin_s = MIN(timing_tek_min_lead_s(config) / 6, LATE_MARGIN_MAX_S);
    uint64_t left_s = (old_end_ms - now_ms) / 1000;
    left_s -= MIN(left_s, margin_s);
    return (uint16_t)MAX(config->activation_s, MIN(left_s, UINT16_MAX));
}
