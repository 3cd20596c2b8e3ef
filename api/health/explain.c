#include "api/health/explain.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "api/health/health_internal.h"
#include "api/http/api_calendar.h"
#include "api/view/view.h"
#include "api/view/view_doc.h"
#include "api/view/view_warnings.h"
#include "base/text/time_text.h"
#include "base/trail/trail.h"
#include "storage/group_setting.h"

enum { CONTACT_RECENT_S = REPORT_OVERDUE_INTERVALS * REPORT_INTERVAL_S };

enum mark { MARK_GOOD, MARK_OPEN, MARK_ODD, MARK_FAILS };

struct explanation {
    struct health *health;
    const struct explain_subject *subject;
    struct health_verdict verdict;
    const struct member_status *report;     /* NULL unless it still describes the member */
    struct trail_entry seen, authenticated; /* this server's latest traces of the router; seq 0: none */
    const char *step;
    json_t *steps;
    bool fails;
};

PRINTF_LIKE(4, 5)
static void add_step(struct explanation *e, enum mark mark, const char *remedy, const char *format, ...)
{
    static const char *const marks[] = {"good", "open", "odd", "fails"};
    char found[REMEDY_MAX];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(found, sizeof(found), format, arguments);
    va_end(arguments);
    e->fails = mark == MARK_FAILS;
    e->steps = view_append(e->steps, json_pack("{s:s, s:s, s:o, s:s}", "step", e->step, "verdict",
                                               marks[mark], "found", view_text(found), "remedy", remedy));
}

/* ---- Traces, which only add detail ---- */

static bool has_prefix(const struct trail_entry *entry, const char *prefix)
{
    return strncmp(entry->name, prefix, strlen(prefix)) == 0;
}

static void read_traces(struct explanation *e)
{
    struct trail_cursor cursor = {.map = trail_opened(), .kinds = TRAIL_ALL, .peer = e->subject->address};
    struct trail_entry entry;
    enum trail_kind kind;
    while (cursor.map != NULL && cursor.peer.family != 0 && trail_read(&cursor, &entry, &kind)) {
        event_make_printable(entry.text);
        if (has_prefix(&entry, "SA_UP"))
            e->seen = e->authenticated = entry;
        else if (has_prefix(&entry, "MM_") || has_prefix(&entry, "REG_") ||
                 has_prefix(&entry, "IKEV2_FAILED"))
            e->seen = entry;
    }
}

/* The trace of a refusal reads "NAME: reason". */
struct addr health_find_refused(const char *name)
{
    struct trail_cursor cursor = {.map = trail_opened(), .kinds = TRAIL_ALL};
    struct trail_entry entry;
    enum trail_kind kind;
    struct addr address = {0};
    while (cursor.map != NULL && trail_read(&cursor, &entry, &kind))
        if (has_prefix(&entry, "REG_") && strncasecmp(entry.text, name, strlen(name)) == 0 &&
            entry.text[strlen(name)] == ':')
            address = entry.peer;
    return address;
}

/* ---- Key servers ---- */

static const struct health_server *find_server(const struct health *health, enum health_cause cause)
{
    for (size_t i = 0; i < health->server_count; i++)
        if (health->servers[i].has_cause[cause])
            return &health->servers[i];
    return NULL;
}

/* The server's own problems end the explanation only if it has no data about routers. */
static void check_servers(struct explanation *e)
{
    const struct health *health = e->health;
    const struct api_health *own = &health->server;
    const struct health_server *unreachable = find_server(health, CAUSE_PEER_UNREACHABLE);
    e->step = "This key server";
    if (!own->ready || health->txn == NULL)
        add_step(e, health->txn == NULL ? MARK_FAILS : MARK_ODD,
                 "run ksctl status, and ask another key server", "rejecting registrations: %s", own->reason);
    else if (!own->has_quorum)
        add_step(e, MARK_ODD, health_causes[CAUSE_NO_QUORUM].remedy, "no quorum: %s", own->reason);
    else if (own->reason[0] != '\0')
        add_step(e, MARK_ODD, "run ksctl status", "%s", own->reason);
    else if (unreachable != NULL)
        add_step(e, MARK_ODD, health_causes[CAUSE_PEER_UNREACHABLE].remedy,
                 "serving members, but key server %s is unreachable", unreachable->name);
    else
        add_step(e, MARK_GOOD, "", "serving members");
    e->step = "Clocks of key servers";
    for (const struct health_server *s = health->servers;
         s < health->servers + health->server_count && !e->fails; s++)
        if (s->has_cause[CAUSE_SERVER_CLOCK])
            add_step(e, MARK_ODD, health_causes[CAUSE_SERVER_CLOCK].remedy,
                     "the clock of %s is off by %lld s", s->name, (long long)s->clock_ahead_ms / 1000);
}

/* ---- Steps that the verdict does not decide ---- */

static bool is_trying(const struct explanation *e)
{
    return health_causes[e->verdict.cause].scope == SCOPE_REGISTRATION;
}

static bool is_in_contact(const struct health_verdict *verdict)
{
    return !health_is_quiet(verdict) || verdict->detail == DETAIL_REPORTING;
}

/* A past registration confirms nothing about a router that has fallen silent. */
static enum mark mark_registration(const struct explanation *e)
{
    return is_in_contact(&e->verdict) ? MARK_GOOD : MARK_OPEN;
}

/* A report does not say at which step its problem lies, so it then confirms none. */
static enum mark mark_for(const struct explanation *e, bool has_evidence)
{
    const bool has_problem =
        e->report != NULL && e->report->why[0] != '\0' && e->report->problem != REPORT_PROBLEM_NO_REPLIES;
    return has_evidence && !has_problem ? mark_registration(e) : MARK_OPEN;
}

static void check_reachable(struct explanation *e)
{
    char time[TIME_TEXT_MAX], address[ADDR_TEXT_MAX];
    const uint64_t seen_ms = is_trying(e) ? e->verdict.evidence_ms : e->verdict.contact_ms;
    const bool is_recent =
        e->report != NULL || seconds_between(seen_ms, e->health->now_ms) < CONTACT_RECENT_S;
    const bool is_two_way = is_in_contact(&e->verdict) && e->verdict.detail != DETAIL_HALF_OPEN;
    if (seen_ms != 0)
        add_step(e, is_recent && is_two_way ? MARK_GOOD : MARK_OPEN, "", "last seen at %s",
                 time_text(api_calendar_ms(seen_ms), time));
    else if (e->seen.seq != 0)
        add_step(e, MARK_OPEN, "", "last seen at %s: %s", time_text(e->seen.wall_ms, time), e->seen.text);
    else if (e->subject->address.family != 0)
        add_step(e, MARK_OPEN, "", "this server's event traces show no packet from %s",
                 addr_format(&e->subject->address, address));
    else
        add_step(e, MARK_OPEN, "",
                 "its address is not known yet; ksctl status lists failed registrations by address");
}

static void check_phase1(struct explanation *e)
{
    /* A protocol can be refused before authentication, and a lost reply can be the last of phase 1. */
    const bool is_proven = is_trying(e)
                               ? e->verdict.cause != CAUSE_PROTOCOL && e->verdict.cause != CAUSE_REPLY_LOST
                               : e->subject->member != NULL;
    if (!is_proven)
        add_step(e, MARK_OPEN, "", "not confirmed");
    else
        add_step(e, mark_registration(e), "", "%s",
                 e->authenticated.seq != 0 ? e->authenticated.text : "it has authenticated");
}

static void check_registered(struct explanation *e)
{
    char time[TIME_TEXT_MAX];
    const struct explain_subject *s = e->subject;
    if (s->member != NULL)
        add_step(e, mark_registration(e), "", "in group %s, at %s", s->group->name,
                 time_text(api_calendar_ms(s->member->last_ms), time));
    else if (s->group != NULL)
        add_step(e, MARK_ODD, "omit the group to check all groups", "not in group %s", s->group->name);
}

static void add_group_warning(struct explanation *e, const json_t *warning)
{
    const json_t *acl = json_object_get(warning, "local_acl");
    const bool names_remedy =
        strcmp(json_string_value(json_object_get(warning, "code")), "router-timers") == 0;
    char *remedy = NULL;
    size_t len = 0;
    FILE *text = open_memstream(&remedy, &len);
    if (text == NULL)
        return;
    if (acl != NULL)
        fputs("configure on the router:", text);
    else if (!names_remedy)
        fputs("change this setting when the migration is complete", text);
    for (size_t i = 0; i < json_array_size(acl); i++)
        fprintf(text, "\n    %s", json_string_value(json_array_get(acl, i)));
    if (fclose(text) == 0)
        add_step(e, MARK_ODD, remedy, "%s", json_string_value(json_object_get(warning, "text")));
    free(remedy);
}

static void check_policy(struct explanation *e)
{
    const struct group_config *group = e->subject->group;
    const struct member_status *report = e->subject->report;
    add_step(e, mark_for(e, e->report != NULL), "", "no rejection reported");
    e->step = "Mode";
    if (e->report != NULL && e->report->mode_known && e->report->mode != group->mode)
        add_step(e, MARK_ODD, "check datapath.direction in gm-agent.conf, or wait for the rekey",
                 "the branch is in %s mode, but the group's mode is %s",
                 setting_word("mode", e->report->mode), setting_word("mode", group->mode));
    /* Only an agent receives all deny entries. */
    const bool is_limited =
        report == NULL && e->subject->member != NULL && e->subject->member->peer_level == PEER_FOREIGN;
    json_t *warnings = view_warnings(json_array(), group, is_limited);
    e->step = "Group settings";
    for (size_t i = 0; i < json_array_size(warnings); i++)
        add_group_warning(e, json_array_get(warnings, i));
    json_decref(warnings);
}

static void check_datapath(struct explanation *e)
{
    if (e->report != NULL)
        add_step(e, mark_for(e, e->report->datapath == REPORT_DATAPATH_WORKS), "", "%s",
                 report_datapath_name(e->report->datapath));
    else
        add_step(e, MARK_OPEN, "", "%s",
                 e->subject->report != NULL ? "no current report" : "not reported (third-party router)");
}

static void check_rekeyed(struct explanation *e)
{
    const struct member_record *member = e->subject->member;
    const bool has_acknowledged = member->acks > 0 && member->acked_seq[0] == member->sent_seq[0] &&
                                  member->acked_seq[0] >= member->seq_base;
    add_step(e, mark_for(e, has_acknowledged), "", "%u sent, %u acknowledged", member->rekeys_sent,
             member->acks);
}

static void check_clock(struct explanation *e)
{
    if (e->report == NULL || !e->report->clock_known)
        add_step(e, MARK_OPEN, "", "not reported");
    else if (e->report->clock_ahead_s != 0)
        add_step(e, MARK_ODD, health_causes[CAUSE_CLOCK].remedy, "the branch's clock is off by %d s",
                 e->report->clock_ahead_s);
    else
        add_step(e, mark_for(e, true), "", "in sync with this server");
}

static void check_traffic(struct explanation *e)
{
    unsigned paths[PATH_BROKEN + 1] = {0};
    if (e->report != NULL && e->subject->member != NULL)
        paths_count(e->health, e->subject->member->group_id, &e->report->site, paths);
    if (paths[PATH_BROKEN] + paths[PATH_LIMITED] > 0)
        add_step(e, MARK_ODD, "run ksctl path list",
                 "probes are lost on %u of its paths to and from other sites",
                 paths[PATH_BROKEN] + paths[PATH_LIMITED]);
    else if (paths[PATH_WORKS] > 0 && paths[PATH_UNVERIFIED] == 0)
        add_step(e, MARK_GOOD, "", "probes arrive on %u of its paths; ksctl path checks any other",
                 paths[PATH_WORKS]);
    else
        add_step(e, MARK_OPEN,
                 e->subject->report != NULL
                     ? "run gm-agent explain on the branch during a ping to another branch"
                     : "check the router's IPsec counters during a ping to another branch",
                 "MTU, fragments, SPIs and ESP can be checked only on the branch");
}

static const struct {
    const char *name;
    void (*check)(struct explanation *e); /* NULL: the step appears only with a cause. */
} steps[STEP_COUNT] = {
    [STEP_REACHABLE] = {"Reachable", check_reachable},
    [STEP_KEYS] = {"Keys", NULL},
    [STEP_PHASE1] = {"Phase 1", check_phase1},
    [STEP_REGISTERED] = {"Registered", check_registered},
    [STEP_POLICY] = {"Policy taken", check_policy},
    [STEP_DATAPATH] = {"Data path installed", check_datapath},
    [STEP_REKEYED] = {"Rekeyed", check_rekeyed},
    [STEP_ACKNOWLEDGED] = {"Acknowledged", NULL},
    [STEP_CLOCK] = {"Clock", check_clock},
    [STEP_TRAFFIC] = {"Traffic", check_traffic},
};

/* ---- The verdict ---- */

static void add_bar(struct explanation *e)
{
    char remedy[REMEDY_MAX + ID_TEXT_MAX], time[TIME_TEXT_MAX], name[ID_TEXT_MAX];
    const struct barred_record *bar = e->subject->bar;
    const struct health_attempt *attempt = attempts_find(e->health, &e->subject->address);
    struct addr address;
    identity_format(&bar->identity, name);
    time_text(api_calendar_ms(bar->since_ms), time);
    if (e->subject->bar_group != NULL)
        snprintf(remedy, sizeof(remedy), "If it should be a member, run ksctl members admit %s %s.",
                 e->subject->bar_group, name);
    else if (bar->proof_mark == 0 && identity_addr(&bar->identity, &address) == E_OK)
        snprintf(remedy, sizeof(remedy),
                 "If it should be a member, run ksctl enrol command GROUP %s, and run the printed command on "
                 "the router with --force. For a router with a configured key, use ksctl branch add.",
                 name);
    else
        snprintf(remedy, sizeof(remedy), "If it should be a member, run ksctl branch add %s --group GROUP.",
                 name);
    if (e->subject->bar_group != NULL)
        add_step(e, MARK_FAILS, remedy, "barred by %s at %s", bar->by[0] != '\0' ? bar->by : "an operator",
                 time);
    else
        add_step(e, MARK_FAILS, remedy, "barred since its branch was removed at %s%s%s", time,
                 attempt != NULL ? "; last attempt: " : "", attempt != NULL ? attempt->verdict.reason : "");
}

/* A registered router's step does not fail for an intended state, or for a lack of evidence. */
static void add_verdict(struct explanation *e, enum health_step step)
{
    char remedy[REMEDY_MAX];
    const struct health_verdict *verdict = &e->verdict;
    const struct explain_subject *s = e->subject;
    const enum mark mark = step > STEP_REGISTERED && verdict->state < HEALTH_DEGRADED ? MARK_ODD : MARK_FAILS;
    remedy_for_router(e->health, verdict, &s->address, remedy);
    if (verdict->cause == CAUSE_ACCESS_WITHDRAWN && s->bar != NULL)
        add_bar(e);
    else
        add_step(e, mark, remedy, "%s", verdict->reason);
}

json_t *health_explain_json(struct health *health, const struct explain_subject *subject)
{
    struct explanation e = {.health = health, .subject = subject, .steps = json_array()};
    if (subject->verdict != NULL)
        e.verdict = *subject->verdict;
    else
        attempts_judge_unlisted(health, &subject->address, subject->bar != NULL, &e.verdict);
    if (subject->report != NULL && subject->report->problem != REPORT_PROBLEM_STOPPED &&
        is_in_contact(&e.verdict))
        e.report = subject->report;
    read_traces(&e);
    check_servers(&e);
    for (enum health_step step = STEP_REACHABLE; step < STEP_COUNT && !e.fails; step++) {
        e.step = steps[step].name;
        if (health_causes[e.verdict.cause].step == step)
            add_verdict(&e, step);
        else if (steps[step].check != NULL && (step <= STEP_REGISTERED || subject->member != NULL))
            steps[step].check(&e);
    }
    return json_pack("{s:o, s:b, s:o}", "steps", e.steps, "fails", e.fails, "problems",
                     health_problems_json(health, HEALTH_FAILED, HEALTH_UNKNOWN));
}
