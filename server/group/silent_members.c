/* silent_members.c - lets an eviction proceed without the members that have neither registered nor confirmed.
 *
 * On a slow and lossy link, a registration can take longer than the wait. The servers therefore ask the missing
 * members for a report, which needs only one datagram to arrive. If one does, the eviction keeps waiting. A
 * routine report does not count: its sender may receive nothing, or be about to stop.
 *
 * The decision reads only committed answers, which a removed router cannot forge. It only brings the deletion of the
 * old keys forward, so the timers remain the upper bound. */
#include <sys/param.h>

#include "base/ignore.h"
#include "base/text/text_append.h"
#include "cluster/keys/cut_off.h"
#include "cluster/keys/replacement.h"
#include "cluster/keys/timing.h"
#include "cluster/state/ks_claim.h"
#include "cluster/state/ks_report_time.h"
#include "proto/group/rekey_bundle.h"
#include "server/group/group_internal.h"
#include "server/group/member_wake.h"

enum {
    QUIET_MS = 3000,  /* After an answer, others may still be under way on slow links or at a busy server. */
    RETURN_MS = 1000, /* after the spread, for an overdue member whose link has just come back */
    WAKE_MS = 1500,   /* after the spread, and between two requests for a report */
    WAKES_PER_CHECK = 64,
    NAMED_MAX = 8, /* members in the log */
};

struct roll {
    uint32_t answered;
    uint32_t slow;       /* They have reported since the replacement began, but not answered yet. */
    uint32_t silent;     /* although they were in contact recently */
    uint32_t overdue;    /* They were already silent for a long time. */
    uint32_t locked_out; /* of the silent and overdue ones: their credential was replaced or has expired */
};

static uint64_t contact_ms(const struct core *core, const struct ks_member *member)
{
    return ks_report_time_contact_ms(core_state(core), member, core_cluster_now(core));
}

/* A replaced or expired credential can still report over its IKE SA, and must not delay its own eviction. */
static bool can_register(const struct core *core, const struct ks_member *member)
{
    const uint64_t calendar_s = ks_state_calendar_ms(core_state(core), core_cluster_now(core)) / 1000;
    const struct ks_claim claim = ks_claim_of(&member->record);
    return credential_age(claim.key, claim.cert != NULL ? claim.cert->until_s : 0, calendar_s) ==
           CREDENTIAL_CURRENT;
}

bool silent_members_awaits_report(const struct core *core, const struct ks_group *group,
                                  const struct ks_member *member)
{
    const struct key_replacement *r = &group->keys.replacement;
    return replacement_may_skip(group, core_cluster_now(core)) && replacement_awaits(r, &member->record) &&
           !replacement_has_answer(r, &member->record) && contact_ms(core, member) <= r->step_ms &&
           can_register(core, member);
}

/* A time after its start makes the eviction wait, which only a report in response to its own hints may do. */
uint64_t silent_members_heard_ms(const struct core *core, const struct ks_group *group,
                                 const struct member_report *report)
{
    const uint64_t began_ms = group->keys.replacement.step_ms, now_ms = core_cluster_now(core);
    const bool is_response = !report->is_routine && now_ms >= began_ms + REPORT_HINT_FRESH_MS;
    return ks_state_report_clock_ms(core_state(core), is_response ? now_ms : began_ms);
}

static void request_reports(struct core *core, const struct ks_group *group, struct patience *patience)
{
    for (unsigned count = 0; count < WAKES_PER_CHECK && core->now_ms >= patience->wake_ms;) {
        const struct ks_member *member = map_next(&group->members, &patience->cursor);
        if (member == NULL) {
            patience->cursor = 0;
            patience->wake_ms = core->now_ms + WAKE_MS;
        } else if (silent_members_awaits_report(core, group, member)) {
            member_wake_by_hint(core, group, member);
            count++;
        }
    }
}

static struct roll call_roll(const struct core *core, const struct ks_group *group)
{
    const struct key_replacement *r = &group->keys.replacement;
    const uint64_t now_ms = core_cluster_now(core);
    /* Silence proves nothing while the key servers are unavailable. */
    const uint64_t whole_ms = now_ms - MIN(now_ms, core->now_ms - core->manager->whole_since_ms);
    const struct ks_member *member;
    struct roll roll = {};
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;) {
        const bool has_answer = replacement_has_answer(r, &member->record);
        roll.answered += has_answer;
        if (has_answer || !replacement_awaits(r, &member->record))
            continue;
        const bool is_locked_out = !can_register(core, member);
        roll.locked_out += is_locked_out;
        if (contact_ms(core, member) > r->step_ms && !is_locked_out)
            roll.slow++;
        else if (cut_off_is_overdue(member, MAX(contact_ms(core, member), whole_ms), now_ms))
            roll.overdue++;
        else
            roll.silent++;
    }
    return roll;
}

void silent_members_check(struct core *core, const struct ks_group *group, struct patience *patience)
{
    const struct key_replacement *r = &group->keys.replacement;
    if (!replacement_may_skip(group, core_cluster_now(core)))
        return;
    /* After a gap between two checks, or an election, this server has not been sending the notices. */
    if (patience->seq != r->seq || patience->is_primary != core_is_primary(core) ||
        core->now_ms > patience->checked_ms + replacement_poll_ms(group) + QUIET_MS)
        *patience = (struct patience){
            .seq = r->seq,
            .is_primary = core_is_primary(core),
            .since_ms = core->now_ms,
            .wake_ms = core->now_ms + MAX(timing_reset_spread_ms(group) + WAKE_MS, REPORT_HINT_FRESH_MS)};
    patience->checked_ms = core->now_ms;
    request_reports(core, group, patience); /* A member may reach only some of the servers. */
    if (!patience->is_primary)
        return;
    const struct roll roll = call_roll(core, group);
    if (roll.answered > patience->answered)
        patience->answered_ms = core->now_ms;
    patience->answered = roll.answered;

    /* If most members that could register are silent, the fault is probably on the servers' side. */
    const uint32_t missing = roll.silent + roll.overdue;
    if (roll.slow != 0 || missing == 0 || roll.answered < MAX(missing - roll.locked_out, 1))
        return;
    /* A server that has restarted meanwhile has forgotten the registrations that were in progress. */
    const bool was_split =
        core_cut_off_facts(core).is_split || core->manager->whole_since_ms > patience->since_ms;
    uint64_t due_ms = patience->since_ms + timing_reset_spread_ms(group) + RETURN_MS;
    if (roll.silent != 0)
        due_ms = MAX(patience->since_ms + replacement_patience_ms(group, was_split),
                     patience->answered_ms + QUIET_MS);
    const struct command command = {.type = CMD_SILENT_SKIPPED,
                                    .time_ms = core_cluster_now(core),
                                    .u.silent_skipped = {group->record.id, r->seq}};
    if (core->now_ms >= due_ms)
        IGNORE(core_propose(core, &command, core_ignore_result, NULL));
}

void silent_members_log(const struct ks_group *group)
{
    const struct key_replacement *r = &group->keys.replacement;
    const struct ks_member *member;
    char names[NAMED_MAX * ID_TEXT_MAX] = "", name[ID_TEXT_MAX];
    unsigned count = 0;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;) {
        if (member->record.seq_base < r->awaited_seq || replacement_has_answer(r, &member->record))
            continue;
        if (count++ < NAMED_MAX)
            text_append(names, sizeof(names), "%s%s", count > 1 ? ", " : "",
                        identity_format(&member->record.identity, name));
    }
    if (count != 0)
        event(KS_MEMBERS_SKIPPED, group->record.config.name, count, names,
              count > NAMED_MAX ? ", and others" : "");
}
