#include "cluster/keys/cut_off.h"

#include <sys/param.h>

#include "cluster/keys/member_index.h"
#include "cluster/keys/replacement.h"
#include "cluster/keys/tek_runway.h"
#include "cluster/keys/timing.h"
#include "cluster/state/ks_report_time.h"
#include "cluster/state/ks_signing.h"
#include "storage/record_absence.h"

static void add(struct cut_off *list, const struct identity *identity)
{
    if (list->count++ < CUT_OFF_LISTED_MAX)
        list->listed[list->listed_count++] = identity;
}

void cut_off_omit(struct cut_off *list, size_t index)
{
    list->listed[index] = list->listed[--list->listed_count];
    list->count--;
}

bool cut_off_is_overdue(const struct ks_member *member, uint64_t contact_ms, uint64_t now_ms)
{
    const bool reports = member->report != NULL && member->record.peer_level != PEER_FOREIGN;
    const uint64_t interval_ms = reports ? 1000 * (uint64_t)member->report->interval_s : 0;
    return interval_ms != 0 && contact_ms + REPORT_OVERDUE_INTERVALS * interval_ms < now_ms;
}

/* True if the member has missed the latest rekey, or its next report is overdue. */
static bool is_silent(const struct ks_group *group, const struct ks_member *member, uint64_t contact_ms,
                      uint64_t now_ms)
{
    return (member->record.missed_in_row > 0 && contact_ms < group->rekey.created_ms) ||
           cut_off_is_overdue(member, contact_ms, now_ms);
}

/* A member can fetch the new keys and still miss the deletion of the old ones. */
static bool knows_of_deletion(const struct ks_group *group, const struct member_record *member,
                              uint64_t contact_ms)
{
    const struct key_replacement *r = &group->keys.replacement;
    return replacement_confirmed(r, member) >= REPLACEMENT_DELETING || contact_ms > r->step_ms ||
           (r->delete_seq != 0 && MAX(member->seq_base, member->acked_seq[0]) >= r->delete_seq);
}

/* Returns by how much a partitioned server can extend the keys of a branch. */
static uint64_t runway_ms(struct cut_off_facts facts, const struct group_record *r)
{
    const uint64_t period_s = r->config.tek_lifetime_s - timing_tek_lead_s(r, r->config.tek_lifetime_s);
    return facts.is_split ? 1000 * period_s * tek_runway_wanted(&r->config) : 0;
}

/* Adds the dropped members that were last heard before before_ms, and that may still have a TEK. */
static void add_absent(struct cut_off_facts facts, const struct ks_group *group, uint64_t before_ms,
                       struct cut_off *list)
{
    const struct group_record *r = &group->record;
    const struct absence_record *absence;
    const uint64_t keys_ms = (1000 * (uint64_t)ks_group_longest_tek_s(r)) + runway_ms(facts, r);
    for (size_t at = 0; (absence = map_next(&group->absent, &at)) != NULL;)
        if (absence->contact_ms < before_ms && absence->registration.left_ms + keys_ms > facts.now_ms)
            add(list, &absence->registration.identity);
}

/* end_ms is when the TEKs from before the change expire. has_ended is true once the others have deleted them. */
static void find(struct cut_off_facts facts, const struct ks_group *group, uint64_t end_ms, bool has_ended,
                 struct cut_off *out)
{
    const struct keys_record *keys = &group->keys;
    const bool reset_is_over = has_ended || timeline_reset_end_ms(group) <= facts.now_ms;
    const struct ks_member *member;
    *out = (struct cut_off){.until_ms = end_ms + runway_ms(facts, &group->record)};
    if (out->until_ms <= facts.now_ms)
        return;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;) {
        const struct member_record *m = &member->record;
        const uint64_t contact_ms =
            member_lacked_seq(m, member->report) != 0 /* Its report brought no keys. */
                ? m->last_ms
                : ks_report_time_contact_ms(facts.state, member, facts.now_ms);
        if ((reset_is_over && !timeline_holds_kek(group, m)) ||
            (is_silent(group, member, contact_ms, facts.now_ms) &&
             !(has_ended && knows_of_deletion(group, m, contact_ms))))
            add(out, &m->identity);
    }
    add_absent(facts, group, has_ended ? MAX(keys->replacement.step_ms, keys->reset_activate_ms) : NEVER,
               out);
}

uint64_t cut_off_keys_end_ms(const struct ks_group *group, uint64_t now_ms)
{
    const uint64_t end_ms = MAX(ks_group_teks_end_ms(&group->record), group->keys.withdrawn_end_ms);
    const uint64_t lifetime_ms = 1000 * (uint64_t)group->record.config.tek_lifetime_s;
    /* If the holders are unknown, a restore may also have erased a recent TEK. */
    return group->holders.unknown ? MAX(end_ms, now_ms + lifetime_ms) : end_ms;
}

void cut_off_predict(struct cut_off_facts facts, const struct ks_group *group, struct cut_off *out)
{
    find(facts, group, cut_off_keys_end_ms(group, facts.now_ms), false, out);
}

void cut_off_from_eviction(struct cut_off_facts facts, const struct ks_group *group, struct cut_off *out)
{
    const enum eviction_step step = timeline_eviction_step(group, facts.now_ms).step;
    uint64_t end_ms = group->keys.withdrawn_end_ms;
    if (step == EVICTION_REQUESTED)
        end_ms = cut_off_keys_end_ms(group, facts.now_ms);
    else if (end_ms == 0) /* An older cluster level did not record it. */
        end_ms = group->keys.replacement.step_ms + 1000 * (uint64_t)group->record.config.tek_lifetime_s;
    find(facts, group, end_ms, step == EVICTION_NONE, out);
}

static void find_third_party(const struct ks_group *group, bool only_behind, struct cut_off *out)
{
    const struct ks_member *member;
    *out = (struct cut_off){0};
    for (size_t at = 0; group->third_party_members != 0 && (member = map_next(&group->members, &at)) != NULL;)
        if (member_index_is_third_party(member) &&
            !(only_behind && timeline_holds_kek(group, &member->record)))
            add(out, &member->record.identity);
}

void cut_off_find_third_party(const struct ks_group *group, struct cut_off *out)
{
    find_third_party(group, false, out);
}

void cut_off_find_third_party_behind(const struct ks_group *group, struct cut_off *out)
{
    find_third_party(group, true, out);
}

/* True if a member that registered in that range of sequence numbers depends on signed rekeys. */
static bool needs_signed_rekeys(const struct ks_group *group, uint32_t first_seq, uint32_t last_seq)
{
    const bool multicast = group->record.kek.group.addr.family != 0;
    const struct ks_member *member;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;)
        if (member_index_level(member) < PEER_CONFIRMS && (multicast || !member->record.protocol.gikev2) &&
            member->record.seq_base >= first_seq && member->record.seq_base <= last_seq)
            return true;
    return false;
}

uint64_t cut_off_unverifiable_ms(const struct ks_state *state, const struct ks_group *group, uint64_t now_ms)
{
    const struct group_record *r = &group->record;
    /* Version 0 stands for the current signing key (cluster/apply/rollback_guard.c). */
    const bool lacks_signer =
        r->kek.signing_version != 0 && ks_signing_of(state, r->kek.signing_version) == NULL;
    const bool lacks_kek = kek_end_ms(&r->kek) <= now_ms && ks_state_group(state, r->id) == NULL;
    if (!(lacks_signer || lacks_kek) || !needs_signed_rekeys(group, group->keys.reset_seq, r->seq))
        return 0;
    return ks_group_teks_end_ms(r) + 1000 * (uint64_t)r->config.deactivation_s;
}

uint64_t cut_off_unverified_eviction_ms(const struct ks_state *state, const struct ks_group *group,
                                        enum eviction_step step, uint64_t now_ms)
{
    const bool is_requested = step == EVICTION_REQUESTED;
    const struct keys_record *keys = &group->keys;
    uint64_t end_ms = is_requested ? cut_off_unverifiable_ms(state, group, now_ms) : 0;
    if (keys->unverified_end_ms > now_ms && (is_requested || keys->reset_seq >= keys->unverified_seq) &&
        needs_signed_rekeys(group, 0, keys->unverified_seq - 1))
        end_ms = MAX(end_ms, keys->unverified_end_ms);
    return end_ms > now_ms ? end_ms : 0;
}
