#include "api/health/problem_log.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "api/health/health_internal.h"
#include "api/health/problem_subject.h"
#include "base/event.h"
#include "base/map.h"
#include "base/text/duration_text.h"
#include "storage/record_branch.h"

enum {
    PROBLEM_MAX = 2 * BRANCH_MAX,
    APPEAR_MS = 40000,  /* Longer than a restart, an election or a step of a rollout. */
    RECOVER_MS = 45000, /* It doubles with each relapse, */
    RELAPSE_MAX = 6,    /* up to 48 minutes. */
    SECONDARY_MS =
        8000, /* A former primary waits longer, so that it clears nothing that the primary keeps open. */
    RELAPSE_MS = 3600000, /* A failure this soon after a recovery is a relapse. */
    EVIDENCE_MS = 600000, /* A server may not yet have seen again what another one had observed. */
    OUTAGE_MS = 30000,    /* A longer time without a quorum is not an election. */
    NAME_BURST = 50,      /* subjects that are named at once, */
    NAME_MS = 60000,      /* and the time for one more */
    SUMMARY_MS = 60000,   /* between two summaries of one cause */
    DETAILS_MAX = EVENT_TEXT_MAX - (int)sizeof(" and 4294967295 more: "),
};

enum message { APPEARED, CLEARED, MESSAGE_COUNT };
enum trend { STEADY, WORSE, NOT_WORSE };

/* A subject that has a problem, or has had one within RELAPSE_MS. */
struct problem {
    uint64_t key;
    enum health_cause logged; /* CAUSE_NONE: The log shows no problem. */
    enum trend trend;         /* of the report's cause, compared with the logged one */
    uint64_t trend_ms;        /* when that began */
    uint64_t since_ms, seen_ms, message_ms;
    uint64_t evidence_ms; /* the latest evidence of the problem, or contact with its router until then */
    uint64_t contact_ms;  /* the latest contact with its router since */
    uint64_t listed_ms;   /* the latest evaluation in which its router was expected to work */
    const char *remark;   /* of its pending HEALTH_CLEARED; NULL while it has not ended */
    unsigned relapses;
    bool has_improved; /* by its last message */
    bool is_named;     /* It had a message of its own, so its end gets one too. */
    uint32_t group_id; /* With the next two, the path that has failed; without from, the site. */
    struct site_address from, to;
    char name[PROBLEM_NAME_MAX];
};

/* The subjects of one cause that exceed the budget in this evaluation. */
struct summary {
    uint32_t count;
    uint64_t due_ms;
    struct problem *first;
    char details[DETAILS_MAX];
};

struct problem_log {
    struct map problems;
    uint64_t now_ms, previous_ms; /* of this evaluation and the last one */
    uint64_t offset_ms;           /* Keeps those increasing if cluster time is corrected backwards. */
    bool is_primary, has_quorum;
    uint64_t quorum_since_ms, quorum_seen_ms;
    uint32_t epoch;
    uint64_t epoch_ms;  /* when the primary last changed */
    uint64_t budget_ms; /* when the whole of NAME_BURST is available again */
    struct summary summaries[MESSAGE_COUNT][CAUSE_NONE];
};

struct problem_log *problem_log_open(void)
{
    struct problem_log *log = calloc(1, sizeof(*log));
    if (log != NULL) /* Only the key servers' own verdicts become keys, so the seed need not be secret. */
        map_init(&log->problems, PROBLEM_MAX, (const uint64_t[2]){0});
    return log;
}

void problem_log_free(struct problem_log *log)
{
    struct problem *problem;
    if (log == NULL)
        return;
    for (size_t at = 0; (problem = map_next(&log->problems, &at)) != NULL;)
        free(problem);
    map_close(&log->problems);
    free(log);
}

static bool has_lasted(const struct problem_log *log, uint64_t since_ms, uint64_t duration_ms)
{
    return log->now_ms >= since_ms + duration_ms;
}

/* A new primary knows no relapses, and all servers that have logged a problem need the same delay. */
static void note_failover(struct problem_log *log, uint32_t epoch)
{
    struct problem *problem;
    log->epoch = epoch;
    log->epoch_ms = log->now_ms;
    for (size_t at = 0; (problem = map_next(&log->problems, &at)) != NULL;)
        problem->relapses = 0;
}

bool problem_log_begin(struct problem_log *log, const struct api_health *server, uint64_t now_ms)
{
    log->previous_ms = log->now_ms;
    log->now_ms = MAX(now_ms + log->offset_ms, log->previous_ms + 1);
    log->offset_ms = log->now_ms - now_ms;
    log->has_quorum = server->has_quorum;
    log->is_primary = server->primary && server->has_quorum;
    if (server->has_quorum && has_lasted(log, log->quorum_seen_ms, OUTAGE_MS))
        log->quorum_since_ms = log->now_ms;
    if (server->has_quorum)
        log->quorum_seen_ms = log->now_ms;
    if (server->coop_epoch != log->epoch)
        note_failover(log, server->coop_epoch);
    return log->is_primary || !log->has_quorum || log->problems.count > 0;
}

/* ---- messages ---- */

static void write_message(enum message message, const char *subject, const char *details)
{
    if (message == APPEARED)
        event(HEALTH_PROBLEM, subject, details);
    else
        event(HEALTH_CLEARED, subject, details);
}

/* Key servers and groups are few, and must not be crowded out. */
static bool may_name(struct problem_log *log, enum health_cause cause)
{
    if (health_causes[cause].scope <= SCOPE_GROUP)
        return true;
    if (log->budget_ms > log->now_ms + ((uint64_t)NAME_MS * (NAME_BURST - 1)))
        return false;
    log->budget_ms = MAX(log->budget_ms, log->now_ms) + NAME_MS;
    return true;
}

/* Returns false if the message must wait for the next summary. */
static bool report(struct problem_log *log, struct problem *problem, enum message message,
                   enum health_cause cause, const char *details)
{
    struct summary *summary = &log->summaries[message][cause];
    if ((message == CLEARED && problem->is_named) || may_name(log, cause)) {
        write_message(message, problem->name, details);
        problem->is_named = message == APPEARED;
    } else if (log->now_ms < summary->due_ms) {
        return false;
    } else if (summary->count++ == 0) {
        summary->first = problem;
        snprintf(summary->details, sizeof(summary->details), "%s", details);
    }
    problem->message_ms = log->now_ms;
    return true;
}

static void write_summary(const struct problem_log *log, enum message message, struct summary *summary)
{
    char subject[EVENT_TEXT_MAX];
    snprintf(subject, sizeof(subject), summary->count > 1 ? "%s and %u more" : "%s", summary->first->name,
             summary->count - 1);
    write_message(message, subject, summary->details);
    summary->first->is_named |= message == APPEARED && summary->count == 1;
    summary->count = 0;
    summary->due_ms = log->now_ms + SUMMARY_MS;
}

/* If the message is too long, the reason is shortened rather than the remedy. */
static void describe(const struct health *health, const struct problem *problem,
                     const struct health_subject *subject, const struct health_verdict *verdict,
                     char out[DETAILS_MAX])
{
    const struct cause_info *info = &health_causes[verdict->cause];
    const char *state = health_state_name(info->state);
    char remedy[REMEDY_MAX];
    remedy_for_router(health, verdict, &subject->address, remedy);
    const size_t used =
        strlen(problem->name) + strlen(state) + strlen(info->name) + strlen(remedy) + sizeof(" (): .... ");
    const size_t room = used < DETAILS_MAX ? DETAILS_MAX - used : 0;
    snprintf(out, DETAILS_MAX, "%s (%s): %.*s%s. %s", state, info->name, (int)room, verdict->reason,
             strlen(verdict->reason) > room ? ".." : "", remedy);
}

/* ---- problems that the report shows ---- */

static struct bytes key_bytes(const uint64_t *key)
{
    return (struct bytes){(const uint8_t *)key, sizeof(*key)};
}

/* Returns NULL at the bound, or if there is no memory. The next evaluation then tries again. */
static struct problem *add_problem(struct problem_log *log, uint64_t key)
{
    struct problem *problem = malloc(sizeof(*problem));
    if (problem == NULL)
        return NULL;
    *problem = (struct problem){.key = key, .logged = CAUSE_NONE};
    if (map_insert(&log->problems, key_bytes(&problem->key), problem) == E_OK)
        return problem;
    free(problem);
    return NULL;
}

static uint64_t recovery_ms(const struct problem *problem)
{
    return (uint64_t)RECOVER_MS << problem->relapses;
}

/* A site stays down until it is heard again, even if the neighbours that reported it fail too. */
static bool is_still_silent(const struct problem *problem)
{
    return (problem->logged == CAUSE_UNREACHABLE || problem->logged == CAUSE_NO_REPORT) &&
           problem->contact_ms <= problem->evidence_ms;
}

static enum trend trend_of(const struct problem *problem, enum health_cause cause)
{
    if (health_causes[cause].state > health_causes[problem->logged].state)
        return WORSE;
    return cause == problem->logged || is_still_silent(problem) ? STEADY : NOT_WORSE;
}

static uint64_t onset_ms(const struct problem_log *log, const struct health_verdict *verdict)
{
    return verdict->since_ms != 0 ? verdict->since_ms + log->offset_ms : log->now_ms;
}

/* A change must appear in two consecutive reports. */
static bool is_due(const struct problem_log *log, const struct problem *problem,
                   const struct health_verdict *verdict)
{
    if (problem->trend == STEADY || problem->trend_ms == log->now_ms)
        return false;
    /* The branches could not report while the key servers were down. */
    if (verdict->cause == CAUSE_NO_REPORT &&
        !has_lasted(log, log->quorum_since_ms, 1000UL * REPORT_INTERVAL_S))
        return false;
    if (problem->trend == NOT_WORSE)
        return has_lasted(log, problem->trend_ms, recovery_ms(problem));
    /* The paths of a site that is being repaired appear one by one, with the onset of the site's fault. */
    if (health_causes[verdict->cause].scope == SCOPE_PATH)
        return has_lasted(log, problem->trend_ms, APPEAR_MS);
    return has_lasted(log, MIN(onset_ms(log, verdict), problem->trend_ms), APPEAR_MS);
}

static void track(const struct problem_log *log, struct problem *problem,
                  const struct health_verdict *verdict)
{
    const enum trend trend = trend_of(problem, verdict->cause);
    const bool is_continuous = problem->seen_ms == log->previous_ms;
    if (trend != problem->trend || !is_continuous)
        problem->trend_ms = log->now_ms;
    if (problem->logged == CAUSE_NONE && !is_continuous)
        problem->since_ms = MAX(onset_ms(log, verdict), problem->seen_ms);
    if (trend == STEADY && health_causes[verdict->cause].scope == SCOPE_PATH)
        problem->evidence_ms =
            log->now_ms - log->offset_ms; /* It is probed more often than it is reported. */
    else if (trend == STEADY)
        problem->evidence_ms = MAX(verdict->evidence_ms, verdict->contact_ms);
    problem->trend = trend;
    problem->remark = NULL;
    problem->seen_ms = log->now_ms;
}

static void remember_path(struct problem *problem, const struct path_site *from, const struct path_site *to)
{
    problem->group_id = to->group_id;
    problem->to = (struct site_address){to->target, to->lan.bits};
    if (from != NULL)
        problem->from = (struct site_address){from->target, from->lan.bits};
}

static void log_change(struct problem_log *log, const struct health *health, struct problem *problem,
                       const char *group, const struct health_subject *subject,
                       const struct health_verdict *verdict)
{
    char details[DETAILS_MAX];
    const bool is_recent = !has_lasted(log, problem->message_ms, RELAPSE_MS);
    if (problem->logged == CAUSE_NONE) /* Readers match the messages of one problem by its name. */
        problem_subject_name(group, subject, verdict->cause, problem->name);
    describe(health, problem, subject, verdict, details);
    if (!report(log, problem, APPEARED, verdict->cause, details))
        return;
    if (!is_recent)
        problem->relapses = 0;
    else if (problem->has_improved && problem->relapses < RELAPSE_MAX)
        problem->relapses++;
    problem->has_improved = problem->trend == NOT_WORSE;
    problem->logged = verdict->cause;
    if (subject->to == NULL && verdict->site == NULL) /* No path has to work before this cause is cleared. */
        problem->to.addr.family = 0;
    problem->trend = STEADY;
    problem->evidence_ms = MAX(verdict->evidence_ms, verdict->contact_ms);
}

static struct problem *find(const struct problem_log *log, const char *group,
                            const struct health_subject *subject, enum health_cause cause, uint64_t *key)
{
    *key = problem_subject_key(log->problems.seed, group, subject, cause);
    return map_find(&log->problems, key_bytes(key));
}

/* A router that has failed to become a member is known by its address. */
static void add_member(const struct problem_log *log, const char *group, const struct health_subject *subject,
                       const struct health_verdict *verdict)
{
    const char *const groups[] = {group, ""};
    uint64_t key;
    for (size_t i = 0; i < ARRAY_LEN(groups) && log->problems.count > 0; i++) {
        struct problem *problem = find(log, groups[i], subject, CAUSE_NONE, &key);
        if (problem != NULL && verdict->contact_ms != 0) {
            problem->contact_ms = verdict->contact_ms;
            problem->listed_ms = log->now_ms;
        }
    }
}

void problem_log_add(struct problem_log *log, const struct health *health, const char *group,
                     const struct health_subject *subject, const struct health_verdict *verdict)
{
    const enum health_cause cause = verdict->cause;
    /* Without a quorum there is no primary, and a server knows nothing current except that. */
    const bool is_own = !log->has_quorum && cause == CAUSE_NO_QUORUM && subject->is_self;
    uint64_t key;
    if (!log->has_quorum && !is_own) {
        struct problem *shown = find(log, group, subject, cause, &key);
        if (shown != NULL)
            shown->seen_ms = log->now_ms; /* Status still shows it, so it has not cleared. */
        return;
    }
    if (cause == CAUSE_NONE || health_causes[cause].scope >= SCOPE_REGISTRATION)
        add_member(log, group, subject, verdict);
    if (!health_needs_attention(health_causes[cause].state, cause))
        return;
    struct problem *problem = find(log, group, subject, cause, &key);
    if (problem == NULL && (log->is_primary || is_own))
        problem = add_problem(log, key);
    if (problem == NULL || problem->seen_ms == log->now_ms)
        return;
    track(log, problem, verdict);
    if (subject->to != NULL)
        remember_path(problem, subject->from, subject->to);
    else if (verdict->site != NULL)
        remember_path(problem, NULL, verdict->site);
    if ((log->is_primary || is_own) && is_due(log, problem, verdict))
        log_change(log, health, problem, group, subject, verdict);
}

/* ---- problems that the report no longer shows ---- */

/* Each of these returns a remark for the message, or NULL if the problem may only be hidden. */

static bool is_evidence_old(const struct problem_log *log, const struct problem *problem)
{
    return has_lasted(log, problem->evidence_ms + log->offset_ms, EVIDENCE_MS);
}

/* A single path must work again. A site needs a working path in each direction. */
static const char *path_ending(const struct problem_log *log, const struct health *health,
                               const struct problem *problem)
{
    const struct path_site *from = path_map_find(health->paths, problem->group_id, &problem->from),
                           *to = path_map_find(health->paths, problem->group_id, &problem->to);
    const bool is_site = problem->from.addr.family == 0;
    unsigned inbound = 0, outbound = 0; /* one bit for each state */
    for (size_t i = 0; to != NULL && i < to->path_count; i++) {
        if (!is_site && to->paths[i].from != from)
            continue;
        inbound |= 1U << to->paths[i].state;
        outbound |= 1U << (is_site ? path_reverse(to, &to->paths[i]) : &to->paths[i])->state;
    }
    const unsigned works = 1U << PATH_WORKS, settled = works | 1U << PATH_ACCEPTED;
    if (inbound == 0)
        return is_evidence_old(log, problem) ? ": it is no longer probed, so test it with ksctl path" : NULL;
    if ((inbound & settled) == 0 || (outbound & settled) == 0)
        return NULL;
    return (inbound & outbound & works) != 0 ? "" : ": an operator has accepted it";
}

static const char *server_ending(const struct problem_log *log, const struct health *health,
                                 const struct problem *problem)
{
    for (const struct health_server *s = health->servers; s < health->servers + health->server_count; s++)
        if ((s->has_cause[CAUSE_PEER_UNREACHABLE] || s->has_cause[CAUSE_SERVER_SILENT]) &&
            problem->key == problem_subject_key(log->problems.seed, "",
                                                &(struct health_subject){.server = s->name}, problem->logged))
            return NULL;
    return "";
}

static const char *ending(const struct problem_log *log, const struct health *health,
                          const struct problem *problem)
{
    const enum health_scope scope = health_causes[problem->logged].scope;
    if (scope == SCOPE_SERVER)
        return server_ending(log, health, problem);
    if (problem->listed_ms != 0 && problem->listed_ms != log->now_ms)
        return ": it is no longer in the group";
    if ((scope == SCOPE_GROUP && !has_lasted(log, log->epoch_ms, EVIDENCE_MS)) ||
        (scope == SCOPE_REGISTRATION && problem->contact_ms <= problem->evidence_ms &&
         !is_evidence_old(log, problem)) ||
        (problem->listed_ms == log->now_ms && is_still_silent(problem)))
        return NULL;
    return problem->to.addr.family != 0 ? path_ending(log, health, problem) : "";
}

static void clear(struct problem_log *log, struct problem *problem)
{
    char details[DETAILS_MAX], duration[DURATION_TEXT_MAX];
    snprintf(details, sizeof(details), "cleared after %s (%s)%s",
             duration_text(seconds_between(problem->since_ms, problem->seen_ms), duration),
             health_causes[problem->logged].name, problem->remark);
    if (report(log, problem, CLEARED, problem->logged, details)) {
        problem->logged = CAUSE_NONE;
        problem->has_improved = true;
        problem->to.addr.family = 0;
    }
}

static void clear_if_due(struct problem_log *log, const struct health *health, struct problem *problem)
{
    problem->remark = ending(log, health, problem);
    if (problem->remark == NULL) {
        problem->seen_ms = log->now_ms;
        problem->trend = STEADY;
    } else if (has_lasted(log, MAX(problem->seen_ms, log->quorum_since_ms),
                          recovery_ms(problem) + (log->is_primary ? 0 : SECONDARY_MS))) {
        clear(log, problem);
    }
}

static void write_summaries(struct problem_log *log)
{
    for (enum message message = APPEARED; message < MESSAGE_COUNT; message++)
        for (size_t cause = 0; cause < CAUSE_NONE; cause++)
            if (log->summaries[message][cause].count > 0)
                write_summary(log, message, &log->summaries[message][cause]);
}

void problem_log_end(struct problem_log *log, const struct health *health, bool is_complete)
{
    struct problem *problem;
    for (size_t at = 0;
         is_complete && log->has_quorum && (problem = map_next(&log->problems, &at)) != NULL;) {
        if (problem->seen_ms == log->now_ms)
            continue;
        if (problem->logged != CAUSE_NONE)
            clear_if_due(log, health, problem);
        else if (has_lasted(log, problem->message_ms, RELAPSE_MS))
            free(map_remove(&log->problems, key_bytes(&problem->key)));
    }
    write_summaries(log);
}

void problem_log_finish(struct problem_log *log)
{
    struct problem *problem;
    if (log == NULL)
        return;
    for (size_t cause = 0; cause < CAUSE_NONE; cause++)
        log->summaries[CLEARED][cause].due_ms = 0;
    for (size_t at = 0; (problem = map_next(&log->problems, &at)) != NULL;)
        if (problem->logged != CAUSE_NONE && problem->remark != NULL)
            clear(log, problem);
    write_summaries(log);
}
