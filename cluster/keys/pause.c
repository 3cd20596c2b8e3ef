#include "cluster/keys/pause.h"

#include <sys/param.h>

#include "cluster/keys/tek_follow.h"
#include "cluster/keys/tek_limit.h"
#include "cluster/keys/timing.h"

enum { CORRECTION_DELAY_MS_MAX = 3600000 }; /* NTP can take several polls to step the clock after a pause. */

void pause_record(struct ks_apply *a, int64_t step_ms)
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

uint64_t pause_renewal_ms(const struct timeline *t, uint64_t due_ms)
{
    /* Pending TEKs cannot be deleted, so an early renewal must wait until there is a slot for it. */
    const size_t others = tek_limit_slots(t->group) - 1;
    const uint64_t slot_ms = t->count > others ? t->teks[t->count - others].adopted_ms : 0;
    return MIN(due_ms, MAX(due_ms - t->teks[t->count - 1].pause_ms, slot_ms));
}

uint64_t pause_switch_ms(const struct timeline *t, uint64_t switch_ms)
{
    /* A member that misses the renewal keeps its reserve, and the renewal must not overtake a pending TEK.
     * Members whose last TEK expires sooner switch at that moment. */
    const struct timeline_tek *newest = &t->teks[t->count - 1];
    const uint64_t reserve_end_ms = t->now_ms + 1000 * (uint64_t)timing_reserve_s(&t->group->record);
    const uint64_t earliest_ms = MAX(reserve_end_ms, newest->activate_ms + KEYS_SETTLE_MS);
    return MIN(switch_ms, MAX(switch_ms - newest->pause_ms, earliest_ms));
}

uint64_t pause_activate_ms(const struct timeline *t, const struct timeline_tek *tek)
{
    if (tek == t->teks || tek[-1].pause_ms == 0)
        return tek->activate_ms;
    const uint64_t previous_end_ms = tek[-1].expire_ms - tek[-1].pause_ms;
    const uint64_t switch_ms =
        MIN(tek->activate_ms - tek->pause_ms, timing_switch_ms(&t->group->record.config, previous_end_ms));
    const uint64_t delivered_ms = tek->record->created_ms + timing_activation_ms(t->group);
    return MIN(tek->activate_ms, MAX(switch_ms, delivered_ms));
}

bool pause_misled(const struct ks_group *group, const struct member_record *member)
{
    const uint64_t corrected_ms = group->keys.corrected_ms;
    return group->keys.schedules[0].pause_ms > KEYS_LATE_MS && member->last_ms < corrected_ms &&
           member->last_ms + CORRECTION_DELAY_MS_MAX >= corrected_ms;
}
