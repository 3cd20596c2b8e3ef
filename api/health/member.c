/* member.c - judges a member by its registration, its acknowledgements and its own reports.
 *
 * Healthy needs evidence: a recent report of a working data path, and a registration since the last reset
 * that has taken effect. The server checks the latter itself, because a member without keys often cannot
 * report. Verdicts are not stored, since ageing evidence would need commits, and so a quorum. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "api/health/health_internal.h"
#include "api/http/api_calendar.h"
#include "api/view/view.h"
#include "base/text/text_append.h"

enum { OBSERVATION_SKEW_MS = 1000 }; /* between a registration and the observation that it causes */
enum { CATCH_UP_S = 90 };            /* A member that lacks a rekey has registered, or has reported again. */

static const enum health_cause problem_causes[REPORT_PROBLEM_COUNT] = {
    [REPORT_PROBLEM_NONE] = CAUSE_TRAFFIC, /* A status stored before 0.5.0 has only a text. */
    [REPORT_PROBLEM_TRAFFIC] = CAUSE_TRAFFIC,
    [REPORT_PROBLEM_BLOCKED] = CAUSE_BLOCKED,
    [REPORT_PROBLEM_UNPROTECTED] = CAUSE_UNPROTECTED,
    [REPORT_PROBLEM_KEYS] = CAUSE_OUTDATED_KEYS,
    [REPORT_PROBLEM_REPLACED] = CAUSE_REPLACED,
    [REPORT_PROBLEM_NO_REPLIES] = CAUSE_NO_REPLIES,
    [REPORT_PROBLEM_STOPPED] = CAUSE_STOPPED,
    [REPORT_PROBLEM_UNLISTED] = CAUSE_TRAFFIC,
};

static bool find_reported_failure(const struct member_record *member, const struct member_status *told,
                                  struct health_verdict *out)
{
    if (told->problem != REPORT_PROBLEM_REPLACED &&
        (told->datapath == REPORT_DATAPATH_FAILED || told->datapath == REPORT_DATAPATH_CLOSED)) {
        verdict_set(out, CAUSE_DATAPATH, "%s: %s", report_datapath_name(told->datapath), told->why);
        out->since_ms = told->since_ms;
    } else if (member->quarantined_ms != 0) {
        verdict_set(out, CAUSE_POLICY, "%s", member->quarantine);
        out->since_ms = member->quarantined_ms;
    } else if (health_causes[problem_causes[told->problem]].state == HEALTH_FAILED) {
        verdict_set(out, problem_causes[told->problem], "%s", told->why);
        out->since_ms = told->since_ms;
    }
    return out->cause != CAUSE_NONE;
}

static bool is_third_party(const struct health_evidence *evidence)
{
    return evidence->report == NULL && member_record_is_third_party(evidence->member);
}

/* A later report of the current keys replaces one missing acknowledgement. A report that lacks a rekey also
 * reveals a loss for which no acknowledgement is counted, as with multicast. */
static bool find_missing_keys(const struct health *health, const struct health_terms *terms,
                              const struct health_evidence *evidence, uint64_t heard_ms,
                              struct health_verdict *out)
{
    const struct member_record *member = evidence->member;
    const uint32_t lacked_seq = member_lacked_seq(member, evidence->report);
    bool has_reported_since =
        member->missed_in_row == 1 && evidence->missed_done_ms != 0 && heard_ms > evidence->missed_done_ms;
    if (member->seq_base < terms->seq) {
        verdict_set(out, CAUSE_MISSED_RESET, "it did not fetch the new keys when the group was reset");
        out->since_ms = terms->since_ms;
        return true;
    }
    const bool is_recent = seconds_between(heard_ms, health->now_ms) < CATCH_UP_S;
    if (lacked_seq != 0 && (member->missed_in_row > 0 || !is_recent)) {
        verdict_set(out, CAUSE_SILENT, "its last report shows that it lacks rekey %u", lacked_seq);
        out->detail = is_recent ? DETAIL_REPORTING : DETAIL_NONE;
        out->since_ms = evidence->lacked_ms;
        return true;
    }
    /* A registration ends a series of misses, but does not make a router acknowledge. */
    const bool never_acks =
        is_third_party(evidence) && member->missed > 0 && member->acks == 0 && !member->protocol.gikev2;
    if ((member->missed_in_row == 0 && !never_acks) || has_reported_since ||
        (terms->omits_acks && !member->protocol.gikev2))
        return false;
    if (never_acks)
        verdict_set(out, CAUSE_NO_ACKS,
                    "it probably lacks RFC 8263, because it has never acknowledged a rekey");
    else
        verdict_set(out, CAUSE_SILENT, "did not acknowledge %u rekey%s", member->missed_in_row,
                    member->missed_in_row == 1 ? "" : "s in a row");
    if (terms->rekey_ms != 0 && heard_ms > terms->rekey_ms)
        out->detail = DETAIL_REPORTING;
    out->since_ms = evidence->missed_ms;
    return true;
}

/* Returns the seconds between a member's reports if the next is overdue, and otherwise 0. An agent that has sent
 * none yet is given the default interval. */
static unsigned overdue_interval_s(const struct health *health, const struct health_evidence *evidence,
                                   uint64_t evidence_ms)
{
    unsigned interval_s = evidence->report != NULL                       ? evidence->report->interval_s
                          : evidence->member->peer_level >= PEER_REPORTS ? REPORT_INTERVAL_S
                                                                         : 0;
    return seconds_between(evidence_ms, health->now_ms) > REPORT_OVERDUE_INTERVALS * (uint64_t)interval_s
               ? interval_s
               : 0;
}

/* An agent cannot tell a stop from a restart. */
static void judge_stopped(const struct health *health, const struct member_status *told,
                          struct health_verdict *out)
{
    if (told->datapath == REPORT_DATAPATH_WORKS &&
        seconds_between(out->evidence_ms, health->now_ms) < REPORT_RESTART_S) {
        snprintf(out->reason, sizeof(out->reason), "its agent is restarting, or has just been stopped");
        out->state = HEALTH_UNKNOWN;
        return;
    }
    verdict_set(out, CAUSE_STOPPED, "%s, and %s", told->why,
                health->server.has_quorum ? "has not registered in this group since"
                                          : "a new start is not recorded without a quorum");
    out->detail = health->server.has_quorum ? DETAIL_NONE : DETAIL_NO_QUORUM;
    out->since_ms = out->evidence_ms;
}

static void judge_overdue(const struct health *health, unsigned interval_s, struct health_verdict *out)
{
    verdict_set(out, CAUSE_NO_REPORT, "no report for %llu s; one is due every %u s%s",
                (unsigned long long)seconds_between(out->evidence_ms, health->now_ms), interval_s,
                health->server.has_quorum ? "" : ", but reports are not recorded without a quorum");
    out->detail = health->server.has_quorum ? DETAIL_NONE : DETAIL_NO_QUORUM;
    out->since_ms = out->evidence_ms;
}

static void judge_report(const struct health_terms *terms, const struct member_status *told,
                         struct health_verdict *out)
{
    static const char *const modes[] = {
        [GROUP_MODE_PASSIVE] = "it is in passive mode, so it accepts unencrypted traffic",
        [GROUP_MODE_RECEIVE_ONLY] = "it is in receive-only mode, so its traffic is not encrypted"};
    const bool is_rollout = terms->mode != GROUP_MODE_ENCRYPT;
    if (told->datapath == REPORT_DATAPATH_OPEN) {
        verdict_set(out, CAUSE_CLEARTEXT, "it has no policy and fails open, so its traffic is not encrypted");
        out->detail = DETAIL_FAILS_OPEN;
    } else if (told->mode == GROUP_MODE_RECEIVE_ONLY && !is_rollout) {
        verdict_set(out, CAUSE_CLEARTEXT, "%s", modes[told->mode]);
    } else if (told->why[0] != '\0') {
        verdict_set(out, problem_causes[told->problem], "%s", told->why);
        out->since_ms = told->since_ms;
    } else if (told->mode == GROUP_MODE_PASSIVE && !is_rollout) {
        verdict_set(out, CAUSE_PASSIVE, "%s", modes[told->mode]);
    } else if (told->clock_known && told->clock_ahead_s != 0) {
        verdict_set(out, CAUSE_CLOCK, "its clock is %lld min %s", llabs(told->clock_ahead_s) / 60,
                    told->clock_ahead_s < 0 ? "behind" : "ahead");
    } else if (told->datapath == REPORT_DATAPATH_NONE) {
        verdict_set(out, CAUSE_NO_DATAPATH, "its backend is none, so it protects no traffic");
    } else if (told->mode != GROUP_MODE_ENCRYPT) {
        verdict_set(out, CAUSE_ROLLOUT, "%s", modes[told->mode]);
    } else if (told->interval_s != 0 && told->datapath == REPORT_DATAPATH_WORKS) {
        snprintf(out->reason, sizeof(out->reason), "it reports no problem");
    } else {
        snprintf(out->reason, sizeof(out->reason), "registered; %s",
                 out->detail == DETAIL_THIRD_PARTY ? "a third-party router sends no reports"
                                                   : "its agent has not reported its health");
        out->state = HEALTH_UNKNOWN;
    }
}

/* A later report or registration, possibly at another server, ends a failure. But a registration is committed even
 * if its last reply is lost or refused. */
static bool is_still_failing(const struct health_verdict *failure, const struct member_record *member,
                             uint64_t heard_ms)
{
    return failure->evidence_ms > heard_ms &&
           (failure->evidence_ms > member->last_ms || failure->cause == CAUSE_REPLY_LOST ||
            failure->cause == CAUSE_REPLACED || failure->cause == CAUSE_AGENT_TOO_OLD ||
            (failure->cause == CAUSE_NO_CAPACITY && heard_ms != 0));
}

/* Replaces the verdict if the latest failure at the member's address is its own. It can also be that of another agent on
 * that router or behind that NAT, which is then reported separately. */
static void judge_attempt(struct health *health, const struct health_evidence *evidence, uint64_t heard_ms,
                          struct health_verdict *out)
{
    const struct member_record *member = evidence->member;
    struct health_attempt *attempt = attempts_find(health, &member->endpoint.addr);
    if (attempt == NULL)
        return;
    const struct health_verdict *failure = &attempt->verdict;
    const bool is_in_contact = !health_is_quiet(out) && (heard_ms != 0 || member->protocol.gikev2);
    bool is_own = is_still_failing(failure, member, heard_ms);
    bool is_refusal = failure->cause == CAUSE_UNKNOWN_GROUP || failure->cause == CAUSE_UNAUTHORIZED;
    if (failure->cause == CAUSE_REKEYS_UNUSED) {
        is_own = is_third_party(evidence) && out->state < HEALTH_FAILED &&
                 failure->evidence_ms + OBSERVATION_SKEW_MS > MAX(member->first_ms, evidence->acked_ms);
    } else if (failure->cause == CAUSE_REGISTRATION_LOOP) { /* Any other problem says more. */
        is_own = out->state < HEALTH_DEGRADED && member->registrations > 1 &&
                 member->last_ms + OBSERVATION_SKEW_MS > failure->since_ms;
    } else if (failure->detail == DETAIL_HALF_OPEN) { /* It proves nothing about its sender. */
        is_own &= !is_in_contact && failure->evidence_ms > evidence->acked_ms;
    } else if (failure->cause ==
               CAUSE_BARRED) { /* The bar is not for this group, or it would be no member. */
        is_own = false;
        is_refusal = true;
    }
    attempt->is_outdated |= failure->evidence_ms <= member->last_ms;
    attempt->attributed |= is_own || !is_refusal || attempt->is_outdated;
    if (is_own)
        *out = *failure;
}

uint64_t health_last_report_ms(struct health *health, const struct member_status *status)
{
    const struct api_options *options = health->options;
    uint32_t heard_s = ks_report_time_read_s(health->txn, &health->report_times, status->time_slot);
    if (heard_s != 0 && options->report_time_s != NULL)
        heard_s = options->report_time_s(options->context, status->time_slot, heard_s);
    return MAX(status->heard_ms, 1000 * (uint64_t)heard_s);
}

static void judge_server_list(struct health *health, const struct member_record *member,
                              const struct member_status *told, struct health_verdict *out)
{
    enum known_servers known = known_servers_judge(&health->current, member, told);
    if (is_reported(health, &member->endpoint.addr))
        known_servers_count(&health->known[known], member);
    if (known == KNOWN_SERVERS_NONE && out->state < HEALTH_DEGRADED)
        verdict_set(out, CAUSE_NO_KNOWN_SERVER,
                    "every key server in its last report was removed or has moved");
    else if (known == KNOWN_SERVERS_UNVERIFIED && out->cause == CAUSE_NONE && out->state == HEALTH_UNKNOWN)
        snprintf(out->reason, sizeof(out->reason),
                 "registered with a key server that was removed or has moved; check its server list");
}

void health_add_server_list_warnings(struct health *health, const char *group)
{
    static const enum warning codes[KNOWN_SERVERS_COUNT] = {
        [KNOWN_SERVERS_SINGLE] = WARNING_SINGLE_KNOWN_SERVER,
        [KNOWN_SERVERS_NONE] = WARNING_STRANDED_MEMBERS, /* Another problem may hide their cause. */
        [KNOWN_SERVERS_UNVERIFIED] = WARNING_UNVERIFIED_MEMBERS,
    };
    char text[KNOWN_SERVERS_TEXT_MAX];
    for (enum known_servers known = KNOWN_SERVERS_SINGLE; known < KNOWN_SERVERS_COUNT; known++)
        if (health->known[known].count > 0)
            health_add_warning(health, group, codes[known],
                               view_text(known_servers_warning(known, &health->known[known], text)));
    memset(health->known, 0, sizeof(health->known));
}

static const struct member_status *report_of(const struct health_evidence *evidence)
{
    static const struct member_status nothing;
    return evidence->report != NULL ? evidence->report : &nothing;
}

/* What a member has reported says nothing once the next report is overdue. */
static void judge_running(const struct health *health, const struct health_terms *terms,
                          const struct health_evidence *evidence, uint64_t heard_ms,
                          struct health_verdict *out)
{
    const struct member_status *told = report_of(evidence);
    const unsigned overdue_s = overdue_interval_s(health, evidence, out->evidence_ms);
    if (overdue_s != 0 && !find_missing_keys(health, terms, evidence, heard_ms, out))
        judge_overdue(health, overdue_s, out);
    else if (overdue_s == 0 && !find_reported_failure(evidence->member, told, out) &&
             !find_missing_keys(health, terms, evidence, heard_ms, out))
        judge_report(terms, told, out);
    if (out->cause == CAUSE_NONE && evidence->report == NULL && evidence->member->peer_level >= PEER_REPORTS)
        snprintf(out->reason, sizeof(out->reason), "registered; its first report is due");
}

/* A report can be older than the expiry, and none is recorded without a quorum. */
static void judge_expiry(const struct health *health, const struct health_terms *terms,
                         struct health_verdict *out)
{
    if (health->server.state_in_doubt && out->state == HEALTH_HEALTHY) {
        snprintf(out->reason, sizeof(out->reason),
                 "this server cannot tell whether its keys are still valid");
        out->state = HEALTH_UNKNOWN;
    }
    if (terms->stop_ms == 0 || terms->stop_ms > health->now_ms || out->state == HEALTH_FAILED ||
        out->cause == CAUSE_NO_DATAPATH || terms->mode == GROUP_MODE_RECEIVE_ONLY)
        return;
    verdict_set(out, CAUSE_KEYS_EXPIRED, "the group's last key has expired%s",
                health->server.has_quorum ? "" : ", unless another key server has supplied a newer one");
    out->since_ms = terms->stop_ms;
}

void health_judge_member(struct health *health, const struct health_terms *terms,
                         const struct health_evidence *evidence, struct health_verdict *out)
{
    const struct member_record *member = evidence->member;
    const struct member_status *told = report_of(evidence);
    uint64_t heard_ms = told->interval_s != 0 ? api_report_key_time_ms(told->heard_ms) : 0;
    /* Every path sets the reason. Clearing it first would be a noticeable part of the cost of a member. */
    out->state = HEALTH_HEALTHY;
    out->cause = CAUSE_NONE;
    out->detail = is_third_party(evidence) ? DETAIL_THIRD_PARTY : DETAIL_NONE;
    out->since_ms = 0;
    out->site = NULL;
    out->evidence_ms = heard_ms != 0 ? heard_ms : member->last_ms;
    if (terms->has_anti_replay && is_third_party(evidence))
        verdict_set(out, CAUSE_ANTI_REPLAY,
                    "only gm-agent supports the group's anti-replay, so agents drop its packets");
    else if (told->problem != REPORT_PROBLEM_STOPPED)
        judge_running(health, terms, evidence, heard_ms, out);
    else
        judge_stopped(health, told, out);
    paths_judge_member(health, terms->mode, evidence, out);
    paths_check_address(health, member, told);
    judge_attempt(health, evidence, heard_ms, out);
    judge_expiry(health, terms, out);
    judge_server_list(health, member, told, out);
    out->contact_ms = MAX(MAX(heard_ms, member->last_ms), evidence->acked_ms);
    out->keys_ms = member_lacked_seq(member, told) != 0 ? MAX(member->last_ms, evidence->held_ms) : 0;
    const bool has_mode = told->mode_known && told->problem != REPORT_PROBLEM_STOPPED;
    out->lacks_mode = !is_third_party(evidence) && (!has_mode || told->mode != terms->mode);
    out->drops_cleartext = has_mode && told->mode == GROUP_MODE_ENCRYPT;
    out->covered = has_mode ? told->covered : (struct covered_session){0};
}

void health_judge_superseded(struct health_verdict *verdict)
{
    verdict_set(verdict, CAUSE_SUPERSEDED, "its router was renamed, moved to another group or replaced");
}

void health_name_successor(struct health_verdict *verdict, const struct identity *successor)
{
    char name[ID_TEXT_MAX];
    text_append(verdict->reason, sizeof(verdict->reason),
                "; %.64s now registers from its address, so remove this branch if it was replaced",
                identity_format(successor, name));
}

/* A router that is not a member is best described by its failed attempts to become one. */
static bool find_attempt(struct health *health, const struct addr *address, struct health_verdict *out)
{
    struct health_attempt *attempt = attempts_find(health, address);
    if (attempt == NULL || attempt_concerns_member(attempt))
        return false;
    attempt->attributed = true;
    if (attempt->verdict.cause == CAUSE_BARRED) {
        attempts_find_removals(health);
        if (health->has_removals && !attempt->is_removed) /* It has been admitted since. */
            return false;
    }
    *out = attempt->verdict;
    return true;
}

void health_judge_absent(struct health *health, const struct absence_record *absence, bool is_provisioned,
                         struct health_verdict *out)
{
    const uint64_t left_ms = absence->registration.left_ms;
    *out = (struct health_verdict){.since_ms = left_ms, .evidence_ms = left_ms};
    if (!find_attempt(health, &absence->registration.addr, out))
        verdict_set(out, absence->is_anonymous && !is_provisioned ? CAUSE_DEPARTED : CAUSE_ABSENT,
                    "it was dropped from the group and has not registered again");
    out->contact_ms = absence->contact_ms;
}

void health_judge_unconnected(struct health *health, const struct addr *address, enum unconnected why,
                              uint64_t modified_ms, struct health_verdict *out)
{
    static const struct {
        enum health_cause cause;
        const char *reason;
    } verdicts[] = {
        [UNCONNECTED_NOT_ENROLLED] = {CAUSE_NEVER_CONNECTED, "it has not enrolled"},
        [UNCONNECTED_NOT_REGISTERED] = {CAUSE_NEVER_CONNECTED, "it has not registered"},
        [UNCONNECTED_ENROLLED] = {CAUSE_NOT_REGISTERED,
                                  "it has fetched its key, but no registration has followed"},
        [UNCONNECTED_BARRED] = {CAUSE_ACCESS_WITHDRAWN, "an operator has removed it from its group"},
    };
    const struct health_attempt *attempt = attempts_find(health, address);
    const bool is_intended = why == UNCONNECTED_BARRED && attempt != NULL && attempt_fits_bar(attempt);
    health->awaits_named_branch |= why == UNCONNECTED_NOT_REGISTERED && address->family == 0;
    if (!is_intended && find_attempt(health, address, out)) {
        bool is_readmitted = out->evidence_ms < modified_ms &&
                             (out->cause == CAUSE_BARRED || out->cause == CAUSE_UNKNOWN_PEER);
        if (!is_readmitted)
            return;
    }
    *out = (struct health_verdict){.evidence_ms = health->now_ms};
    verdict_set(out, verdicts[why].cause, "%s", verdicts[why].reason);
}
