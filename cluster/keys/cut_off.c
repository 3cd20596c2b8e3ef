#include "cluster/keys/cut_off.h"

#include <sys/param.h>

#include "cluster/keys/replacement.h"
#include "cluster/keys/tek_runway.h"
#include "cluster/keys/timing.h"
#include "cluster/state/ks_report_time.h"
#include "storage/record_absence.h"

static void add(struct cut_off *list, const struct identity *identity)
{
    if (list->count++ < CUT_OFF_LISTED_MAX)
        list->listed[list->listed_count++] = identity;
}

/* True if the member has missed the latest rekey, or its next report is overdue. */
static bool is_silent(const struct ks_group *group, const struct ks_member *member, uint64_t contact_ms,
                      uint64_t now_ms)
{
    const bool reports = member->report != NULL && member->record.peer_level != PEER_FOREIGN;
    const uint64_t interval_ms = reports ? 1000 * (uint64_t)member->report->interval_s : 0;
    return (member->record.missed_in_row > 0 && contact_ms < group->rekey.created_ms) ||
           (interval_ms != 0 && contact_ms + REPORT_OVERDUE_INTERVALS * interval_ms < now_ms);
}

/* A member can fetch the new keys and still miss the deletion of the old ones. */
static bool knows_of_deletion(const struct ks_group *group, const struct member_record *member,
                              uint64_t contact_ms)
{
    const struct key_replacement *r = &group->keys.replacement;
    return replacement_confirmed(r, member) >= REPLACEMENT_DELETING || contact_ms > r->step_ms ||
           (r->delete_seq != 0 && MAX(member->seq_base, member->acked_seq[0]) >= r->delete_seq);
}

/* Adds the dropped members that were last heard before before_ms, and that may still have a TEK. */
static void add_absent(const struct timeline *t, uint64_t before_ms, struct cut_off *list)
{
    const struct absence_record *absence;
    uint64_t lifetime_s = t->group->record.config.tek_lifetime_s;
    for (size_t i = 0; i < t->count; i++)
        lifetime_s = MAX(lifetime_s, t->teks[i].record->lifetime_s);
    lifetime_s *= 1 + tek_runway_wanted(&t->group->record.config); /* It may reach a partitioned server. */
    for (size_t at = 0; (absence = map_next(&t->group->absent, &at)) != NULL;)
        if (absence->contact_ms < before_ms && absence->registration.left_ms + 1000 * lifetime_s > t->now_ms)
            add(list, &absence->registration.identity);
}

static void find(const struct ks_state *state, const struct timeline *t, bool has_ended, struct cut_off *list)
{
    const struct ks_group *group = t->group;
    const struct keys_record *keys = &group->keys;
    const bool reset_is_over = has_ended || timeline_reset_end_ms(group) <= t->now_ms;
    const struct ks_member *member;
    if (list->until_ms <= t->now_ms)
        return;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;) {
        const struct member_record *m = &member->record;
        const uint64_t contact_ms = ks_report_time_contact_ms(state, member, t->now_ms);
        if ((reset_is_over && !timeline_holds_kek(group, m)) ||
            (is_silent(group, member, contact_ms, t->now_ms) &&
             !(has_ended && knows_of_deletion(group, m, contact_ms))))
            add(list, &m->identity);
    }
    add_absent(t, has_ended ? MAX(keys->replacement.step_ms, keys->reset_activate_ms) : NEVER, list);
}

uint64_t cut_off_keys_end_ms(const struct ks_state *state, const struct ks_group *group, uint64_t now_ms)
{
    const struct group_record *r = &group->record;
    const uint64_t end_ms = MAX(ks_group_teks_end_ms(r), group->keys.withdrawn_end_ms);
    if (!group->holders.unknown)
        return end_ms;
    /* A restore may have erased a recent TEK, and a partitioned server also distributes its runway. */
    const uint32_t lifetime_s = r->config.tek_lifetime_s;
    const uint64_t runway = state->node_count > 1 ? tek_runway_wanted(&r->config) : 0;
    return MAX(end_ms,
               now_ms + 1000 * (lifetime_s + runway * (lifetime_s - timing_tek_lead_s(r, lifetime_s))));
}

void cut_off_predict(const struct ks_state *state, const struct ks_group *group, uint64_t now_ms,
                     struct cut_off *out)
{
    const struct timeline t = timeline_at(group, now_ms);
    *out = (struct cut_off){.until_ms = cut_off_keys_end_ms(state, group, now_ms)};
    find(state, &t, false, out);
}

void cut_off_from_eviction(const struct ks_state *state, const struct ks_group *group, uint64_t now_ms,
                           struct cut_off *out)
{
    const struct timeline t = timeline_at(group, now_ms);
    const struct keys_record *keys = &group->keys;
    const enum eviction_step step = timeline_eviction_step(group, now_ms).step;
    if (step == EVICTION_REQUESTED) {
        cut_off_predict(state, group, now_ms, out);
        return;
    }
    *out = (struct cut_off){.until_ms = keys->withdrawn_end_ms};
    if (out->until_ms == 0) /* An older cluster level did not record it. */
        out->until_ms = keys->replacement.step_ms + 1000 * (uint64_t)group->record.config.tek_lifetime_s;
    find(state, &t, step == EVICTION_NONE, out);
}
