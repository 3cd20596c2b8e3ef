#include "cluster/keys/apply.h"

#include <string.h>
#include <sys/param.h>

#include "cluster/keys/tek_follow.h"
#include "cluster/keys/timing.h"
#include "cluster/state/ks_signing.h"

struct ks_group *apply_find_group(struct ks_apply *a, uint32_t group_id)
{
    struct ks_group *group = ks_state_mutable_group(a->state, group_id);
    if (group != NULL) {
        a->result->group = group;
        a->result->group_id = group_id;
    }
    return group;
}

void apply_add_tek(struct group_record *r, const struct tek_record *tek, uint64_t now_ms)
{
    /* Agents up to 0.5.0 accept an expired TEK until the pending one is activated, which a reserve delays by
     * hours. Without its record, it would count as another cluster's key (replacement.h). */
    uint64_t keep_s =
        r->config.deactivation_s + (r->config.reserve_s != 0 ? timing_tek_lead_s(r, tek->lifetime_s) : 0);
    for (size_t i = r->tek_count; i-- > 0;)
        if (tek_end_ms(&r->teks[i]) + keep_s * 1000 <= now_ms)
            KS_ARRAY_REMOVE(r->teks, r->tek_count, i);
    if (r->tek_count == GROUP_TEK_MAX)
        KS_ARRAY_REMOVE(r->teks, r->tek_count, 0);
    r->teks[r->tek_count++] = *tek;
}

void apply_set_kek(struct ks_apply *a, struct group_record *r, const struct kek_record *kek)
{
    r->has_previous_kek = r->has_kek;
    r->previous_kek = r->kek;
    r->has_kek = true;
    r->kek = *kek;
    ks_signing_prune(a);
}

void apply_align_schedules(struct ks_group *group)
{
    const struct group_record *r = &group->record;
    struct keys_record *keys = &group->keys;
    struct tek_schedule aligned[GROUP_TEK_MAX] = {0};
    for (size_t i = 0; i < r->tek_count; i++) {
        const struct tek_record *tek = &r->teks[i];
        aligned[i] = (struct tek_schedule){
            .spi = tek->spi, .activate_ms = tek->created_ms, .adopted_ms = tek->created_ms};
        for (size_t k = 0; k < keys->schedule_count; k++)
            if (keys->schedules[k].spi == tek->spi)
                aligned[i] = keys->schedules[k];
    }
    memcpy(keys->schedules, aligned, sizeof(aligned));
    keys->schedule_count = r->tek_count;
}

void apply_record_pause(struct ks_apply *a, int64_t step_ms)
{
    for (size_t i = 0; i < a->state->group_count && a->state->level >= PAUSE_LEVEL; i++) {
        struct ks_group *group = a->state->groups[i];
        if (!group->has_keys || tek_follow_is_on(group)) /* A following group cannot renew its TEKs. */
            continue;
        if (step_ms > 0)
            group->keys.corrected_ms = a->now_ms;
        for (size_t k = 0; k < group->keys.schedule_count; k++) {
            uint64_t *pause_ms = &group->keys.schedules[k].pause_ms;
            *pause_ms = (uint64_t)MAX((int64_t)(*pause_ms + (uint64_t)step_ms), 0);
        }
        ks_write_group(a, group);
    }
}

bool apply_mark_overflow(struct ks_group *group)
{
    struct keys_record *keys = &group->keys;
    struct tek_schedule *newest = &keys->schedules[keys->schedule_count - 1];
    bool changed = !newest->overflowed;
    newest->overflowed = true;
    for (struct tek_schedule *schedule = keys->schedules; schedule < newest; schedule++) {
        changed |= !schedule->delete_early;
        schedule->delete_early = true;
    }
    return changed;
}

void apply_default_rate(struct ks_apply *a, struct ks_group *group)
{
    if (a->state->level < DELIVERY_LEVEL ||
        (group->record.delivery_kbps != 0 && group->record.delivery_kbps <= KEYS_DEFAULT_KBPS))
        return;
    group->record.delivery_kbps = KEYS_DEFAULT_KBPS;
    ks_write_group(a, group);
}

void apply_upgrade_group(struct ks_apply *a, struct ks_group *group)
{
    struct group_record *r = &group->record;
    if (r->delivery_kbps == 0)
        apply_default_rate(a, group);
    if (group->has_keys)
        return;
    /* Members deleted the TEKs of earlier sender ID epochs when the IDs were reset. */
    for (size_t i = r->tek_count; i-- > 0;)
        if (r->teks[i].sid_bits != 0 && r->teks[i].sid_epoch != r->sid_epoch)
            KS_ARRAY_REMOVE(r->teks, r->tek_count, i);
    group->has_keys = true;
    group->keys = (struct keys_record){.group_id = r->id, .sids.next = r->next_sid};
    for (size_t i = 0; i < r->tek_count; i++)
        if (r->teks[i].sid_bits != 0)
            group->keys.sids.bits = r->teks[i].sid_bits;
    apply_align_schedules(group);
    ks_write_group(a, group);
}
