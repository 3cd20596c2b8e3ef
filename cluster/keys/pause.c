#include "cluster/keys/pause.h"

#include <sys/param.h>

#include "cluster/keys/tek_follow.h"
#include "cluster/keys/tek_limit.h"
#include "cluster/keys/timing.h"
#include "proto/group/member_report.h"

enum {
    CORRECTION_DELAY_MS_MAX = 3600000, /* NTP can take several polls to step the clock after a pause. */
    REPORT_GAP_MS_MAX = 2 * REPORT_INTERVAL_S * 1000, /* This also covers the rounding of clock_ahead_s. */
};

/* True unless every member is known to have acknowledged the latest rekey. A long outage erases its record. */
static bool may_lack_keys(const struct ks_group *group)
{
    return group->pushing || group->rekey.seq != group->record.seq ||
           group->rekey.acked < group->rekey.members;
}

/* Returns from when members need fewer than that many TEKs. */
static uint64_t fewer_needed_ms(const struct timeline *t, size_t count)
{
    return t->count >= count ? t->teks[t->count - count].superseded_ms : 0;
}

uint64_t pause_renewal_ms(const struct timeline *t, uint64_t due_ms, bool *is_prompt)
{
    const struct ks_group *group = t->group;
    const struct timeline_tek *newest = &t->teks[t->count - 1];
    const size_t slots = tek_limit_slots(group);
    const uint64_t early_ms = due_ms - newest->pause_ms, slot_ms = fewer_needed_ms(t, slots);
    const bool exceeds_margin =
        newest->pause_ms > 1000 * (uint64_t)timing_tek_min_lead_s(&group->record.config);
    /* The renewal waits for a free slot only briefly, or if the reserve's margin covers the pause. */
    *is_prompt =
        exceeds_margin && slot_ms > MAX(early_ms, t->now_ms) + timing_activation_ms(group) + KEYS_LATE_MS;
    /* A TEK from just before the correction may not have been paused, so only a new one has a known expiry.
     * A member that registers then sends with the former at once, so all must have it. */
    if (newest->pause_ms > PAUSE_MS_MIN &&
        newest->record->created_ms + CORRECTION_DELAY_MS_MAX >= group->keys.corrected_ms &&
        fewer_needed_ms(t, slots - 1) <= t->now_ms && !may_lack_keys(group))
        return t->now_ms;
    return *is_prompt ? early_ms : MIN(due_ms, MAX(early_ms, slot_ms));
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

/* Returns from when sending with that TEK harms no member: one that lacks it must keep its reserve. */
static uint64_t harmless_ms(const struct timeline *t, const struct timeline_tek *tek)
{
    const uint64_t delivered_ms = tek->record->created_ms + timing_activation_ms(t->group);
    const uint64_t reserve_end_ms =
        tek->record->created_ms + 1000 * (uint64_t)timing_reserve_s(&t->group->record);
    return may_lack_keys(t->group) ? MAX(delivered_ms, reserve_end_ms - tek->pause_ms) : delivered_ms;
}

uint64_t pause_activate_ms(const struct timeline *t, const struct timeline_tek *tek)
{
    if (tek == t->teks || tek[-1].pause_ms == 0)
        return tek->activate_ms;
    const uint64_t previous_end_ms = tek[-1].expire_ms - tek[-1].pause_ms;
    const uint64_t switch_ms =
        MIN(tek->activate_ms - tek->pause_ms, timing_switch_ms(&t->group->record.config, previous_end_ms));
    return MIN(tek->activate_ms, MAX(switch_ms, harmless_ms(t, tek)));
}

bool pause_may_be_in_use(const struct timeline *t, const struct timeline_tek *tek)
{
    return tek != t->teks && tek[-1].record->created_ms <= t->group->keys.corrected_ms;
}

bool pause_is_suspected(const struct ks_state *state, const struct ks_group *group)
{
    const struct ks_member *member;
    if (state->level < PAUSE_LEVEL)
        return false;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;)
        if (member->report != NULL && member->report->clock_ahead_s > 0)
            return true;
    return false;
}

/* True if the member may have registered between a pause and its correction. */
static bool may_be_misled(const struct ks_group *group, const struct member_record *member)
{
    /* The server that registered the member may have applied the correction late. */
    return member->last_ms < group->keys.corrected_ms + KEYS_LATE_MS &&
           member->last_ms + CORRECTION_DELAY_MS_MAX >= group->keys.corrected_ms;
}

/* Before the correction, a pause shows only in the members' clocks. Returns from when a member must send with that
 * TEK for this reason, or NEVER. Its clock may just be wrong, so all others must have the TEK. */
static uint64_t suspected_switch_ms(const struct timeline *t, const struct timeline_tek *tek,
                                    const struct member_record *member, int32_t clock_ahead_s)
{
    const struct ks_group *group = t->group;
    if (clock_ahead_s <= 0 || member->last_ms < tek->record->created_ms || may_lack_keys(group) ||
        tek_follow_is_on(group) ||
        pause_activate_ms(t, tek) > t->now_ms + 1000 * (uint64_t)clock_ahead_s + REPORT_GAP_MS_MAX)
        return NEVER;
    /* A member that has acknowledged the latest rekey but missed an earlier one registers again. */
    return MAX(harmless_ms(t, tek), group->rekey.done_ms + timing_reset_spread_ms(group) + KEYS_LATE_MS);
}

/* Registering again would not do, because it extends the member's keys beyond the forecast. */
void pause_direct(const struct timeline *t, const struct member_record *member, int32_t clock_ahead_s,
                  struct key_directive *out)
{
    const bool is_misled = may_be_misled(t->group, member);
    if (is_misled && t->group->pushing && t->teks[0].pause_ms > PAUSE_MS_MIN && out->report_ms == 0)
        out->report_ms =
            (uint32_t)timing_activation_ms(t->group); /* The early renewal's result is known by then. */
    for (const struct timeline_tek *tek = t->teks; tek < t->teks + t->count; tek++) {
        if (tek->state != TEK_PENDING || tek->delete_early)
            continue;
        const bool is_late = is_misled && pause_activate_ms(t, tek) + PAUSE_MS_MIN < tek->activate_ms;
        const uint64_t at_ms =
            is_late ? harmless_ms(t, tek) : suspected_switch_ms(t, tek, member, clock_ahead_s);
        if (at_ms <= t->now_ms)
            out->send_spi = tek->record->spi;
        else if (out->report_ms == 0 && at_ms - t->now_ms < 1000 * (uint64_t)REPORT_INTERVAL_S)
            out->report_ms = (uint32_t)(at_ms - t->now_ms);
    }
}
