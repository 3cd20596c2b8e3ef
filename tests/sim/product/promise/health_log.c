/* health_log.c - runs each server's periodic evaluation, as ksd does, and compares its HEALTH_PROBLEM and
 * HEALTH_CLEARED messages with that server's GET /v1/health and with the faults of the run. It draws no random
 * numbers. No run has enough problems for a summary message. Each seed has its own process, so the state is static. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "api/health/problem_log.h"
#include "api/inventory/problem_watch.h"
#include "tests/sim/product/promise/health.h"

enum {
    LOGGED_WITHIN_MS = 60000,
    CLEARED_AFTER_MS = 45000,
    CLEARED_AFTER_MAX_MS = 48 * 60000,
    EVIDENCE_KEPT_MS = 600000, /* of failed registrations, and of a group's problem after a failover */
    SLACK_MS = 15000,          /* a few evaluations */
    IDLE_LOOK_MS = 30000,      /* while the primary has nothing to log or clear */
    SUBJECTS_MAX = 128,
};

static struct server_log {
    struct sim_server *server;
    struct problem_log *log;
    uint64_t due_ms, looked_ms, quorum_since_ms, primary_since_ms;
    bool has_quorum, is_primary;
    char own_subject[EVENT_TEXT_MAX];
    bool is_truncated; /* Status names only the first few subjects of a cause. */
    struct subject {
        struct logged_problem logged; /* Its cause is empty unless the problem is open. */
        char cause[LOG_WORD_MAX];     /* that status shows */
        int rank, logged_rank;        /* of the state that status shows, and of the logged one */
        char peer[ADDR_TEXT_MAX];     /* the address of its failed registrations, if any */
        char outsider[ADDR_TEXT_MAX]; /* the address that identifies it, if it is in no group */
        bool is_shown;
        uint64_t since_ms, shown_ms; /* when status first and last showed that cause */
        uint64_t justified_ms;       /* when the server last had reason to keep the problem open */
        unsigned relapses;           /* that status has shown */
        unsigned logged_relapses;    /* These include changes of state, and examples that status omitted. */
        bool has_improved;           /* by the last message */
    } subjects[SUBJECTS_MAX];
    size_t subject_count;
} logs[SIM_SERVER_MAX];

static struct event_record messages[SUBJECTS_MAX]; /* of the current evaluation */
static unsigned message_count, total_count;
fault_truth_fn health_log_truth;

#define EXPECT_LOG(l, invariant, condition, format, ...)                                                     \
    SIM_CHECK((l)->server->sim, (invariant), (condition), "server %d: " format, (l)->server->index,          \
              __VA_ARGS__)
#define PRINT(to, ...) snprintf((to), sizeof(to), __VA_ARGS__)

static bool starts(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static int rank_of(const char *state)
{
    return starts(state, "failed") ? 3 : starts(state, "degraded") ? 2 : starts(state, "unknown");
}

static uint64_t recovery_delay_ms(const struct subject *s)
{
    return MIN((uint64_t)CLEARED_AFTER_MS << MIN(MAX(s->relapses, s->logged_relapses), 6),
               CLEARED_AFTER_MAX_MS);
}

static bool is_open(const struct subject *s)
{
    return s->logged.cause[0] != '\0';
}

static bool is_own_isolation(const struct server_log *l, const struct subject *s)
{
    return strcmp(s->cause, "no-quorum") == 0 && strcmp(s->logged.subject, l->own_subject) == 0;
}

static bool is_branch_or_path(const char *subject)
{
    return starts(subject, "Branch ") || starts(subject, "Path ");
}

static enum fault_truth truth_of(const struct server_log *l, const struct subject *s)
{
    return health_log_truth != NULL && is_branch_or_path(s->logged.subject)
               ? health_log_truth(l->server, &s->logged)
               : FAULT_UNCERTAIN;
}

static bool is_outsider(const char *name)
{
    return (starts(name, "Branch ") || starts(name, "Peer ")) && strstr(name, " in group ") == NULL;
}

/* Returns the address that ends the logged name of a router outside any group, or "". */
static const char *outsider_of(const char *name)
{
    struct addr address;
    const char *last_word = strrchr(name, ' ') + 1;
    return is_outsider(name) && addr_parse(&address, last_word) == E_OK ? last_word : "";
}

/* Key servers, groups and credentials are separate subjects for each cause. Outside a group, each address is one
 * subject, although status renames it when the operator adds or removes its branch. */
static struct subject *subject_of(struct server_log *l, const char *name, const char *cause,
                                  const char *outsider)
{
    for (struct subject *s = l->subjects; s < l->subjects + l->subject_count; s++)
        if (strcmp(s->outsider, outsider) == 0 &&
            (outsider[0] != '\0' || (strcmp(s->logged.subject, name) == 0 &&
                                     (is_branch_or_path(name) || strcmp(s->cause, cause) == 0))))
            return s;
    EXPECT_LOG(l, "bounded log", l->subject_count < SUBJECTS_MAX, "it has %d subjects", SUBJECTS_MAX);
    struct subject *s = memset(&l->subjects[l->subject_count++], 0, sizeof(*s));
    PRINT(s->logged.subject, "%s", name);
    PRINT(s->cause, "%s", cause);
    PRINT(s->outsider, "%s", outsider);
    return s;
}

/* ---- what status shows ---- */

static const char *text_at(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text != NULL ? text : "";
}

static void read_example(struct server_log *l, const json_t *problem, const json_t *example)
{
    char name[EVENT_TEXT_MAX], from[ADDR_TEXT_MAX], to[ADDR_TEXT_MAX];
    const char *scope = text_at(problem, "scope"), *cause = text_at(problem, "cause"),
               *group = text_at(problem, "group");
    const char *identity = text_at(example, "identity"), *address = text_at(example, "address");
    const char *detail = text_at(example, "detail"), *in = group[0] != '\0' ? " in group " : "";
    const char *router = identity[0] != '\0' ? identity : address;
    if (starts(scope, "server"))
        PRINT(name, "Key server %s", text_at(example, "server"));
    else if (starts(scope, "path") && sscanf(strstr(detail, "from "), "from %39s to %39s", from, to) == 2)
        PRINT(name, "Path from %s to %s%s in group %s", from, to,
              strstr(detail, "IPv6") != NULL ? " over IPv6" : "", group);
    else if (starts(scope, "group") && router[0] == '\0')
        PRINT(name, "Group %s", group);
    else
        PRINT(name, "%s %s%s%s",
              starts(scope, "group") ? "Credential of"
              : router == identity   ? "Branch"
                                     : "Peer",
              router, in, group);
    struct subject *s = subject_of(l, name, cause, is_outsider(name) ? address : "");
    s->since_ms = s->is_shown && strcmp(s->cause, cause) == 0 ? s->since_ms : l->looked_ms;
    s->relapses += !s->is_shown && s->shown_ms != 0;
    s->shown_ms = l->looked_ms;
    if (starts(scope, "registration"))
        PRINT(s->peer, "%s", address);
    s->rank = rank_of(text_at(problem, "state"));
    PRINT(s->cause, "%s", cause);
}

static void read_status(struct server_log *l)
{
    struct rest_call call = {.method = "GET", .path = "/v1/health", .server = l->server};
    rest_start(&call);
    const json_t *problems = json_object_get(call.response, "problems");
    l->looked_ms = l->server->sim->now_ms;
    l->is_truncated = false;
    const json_t *servers = json_object_get(json_object_get(call.response, "servers"), "list");
    for (size_t i = 0; i < json_array_size(servers); i++)
        if (json_is_true(json_object_get(json_array_get(servers, i), "self")))
            PRINT(l->own_subject, "Key server %s", text_at(json_array_get(servers, i), "name"));
    for (size_t i = 0; i < json_array_size(problems); i++) {
        const json_t *problem = json_array_get(problems, i), *examples = json_object_get(problem, "examples");
        l->is_truncated |=
            (size_t)json_integer_value(json_object_get(problem, "count")) > json_array_size(examples);
        for (size_t k = 0; k < json_array_size(examples); k++)
            read_example(l, problem, json_array_get(examples, k));
    }
    for (struct subject *s = l->subjects; s < l->subjects + l->subject_count; s++)
        s->is_shown = s->shown_ms == l->looked_ms;
    rest_close(&call);
}

/* ---- each message must be true ---- */

static void check_problem(struct server_log *l, struct subject *s, const struct logged_problem *p,
                          const char *state)
{
    EXPECT_LOG(l, "bounded log",
               strcmp(s->logged.cause, p->cause) != 0 || l->primary_since_ms >= s->logged.at_ms,
               "it repeats %s for %s", p->cause, p->subject);
    const bool may_log = l->has_quorum ? l->is_primary || is_open(s) : is_own_isolation(l, s);
    const bool agrees =
        s->is_shown ? rank_of(state) == s->rank && strcmp(s->cause, p->cause) == 0 : l->is_truncated;
    tally(is_open(s) ? "log reports again" : "log reports", p->cause);
    s->logged_relapses += s->has_improved;
    s->has_improved = is_open(s) && rank_of(state) <= s->logged_rank;
    s->logged = *p;
    s->logged_rank = rank_of(state);
    EXPECT_LOG(l, "no false message", may_log && agrees && truth_of(l, s) != FAULT_ABSENT,
               "it logs %s for %s, but %s", p->cause, p->subject,
               !may_log  ? "is not the primary"
               : !agrees ? "status differs"
                         : "there is no such fault");
}

static void check_clearing(struct server_log *l, struct subject *s, const char *cause)
{
    const char *flaw = strcmp(s->logged.cause, cause) != 0                        ? "it has not logged that"
                       : truth_of(l, s) == FAULT_PERSISTS                         ? "the fault persists"
                       : !l->has_quorum                                           ? "it has no quorum"
                       : l->looked_ms + SLACK_MS < s->shown_ms + CLEARED_AFTER_MS ? "status has just shown it"
                                                                                  : NULL;
    EXPECT_LOG(l, "no false clearing", flaw == NULL, "it clears %s for %s, but %s", cause, s->logged.subject,
               flaw);
    tally(l->is_primary ? "log of the primary clears" : "log of another server clears", cause);
    s->logged.cause[0] = '\0';
    s->has_improved = true;
}

static void check_message(struct server_log *l, const struct event_record *message)
{
    char state[LOG_WORD_MAX];
    struct logged_problem p = {.at_ms = l->looked_ms};
    const char *end = strstr(message->text, ": ");
    const bool is_problem = message->id == EV_HEALTH_PROBLEM;
    EXPECT_LOG(l, "log format",
               end != NULL && sscanf(end, ": %39[^(](%39[^)]): %511[^\n]", state, p.cause, p.reason) >= 2,
               "%s", message->text);
    const char *site = strstr(message->text, " ("), *group = site < end ? strchr(site, ')') + 1 : end;
    PRINT(p.subject, "%.*s%.*s", (int)(MIN(site, end) - message->text), message->text, (int)(end - group),
          group);
    struct subject *s = subject_of(l, p.subject, p.cause, outsider_of(p.subject));
    EXPECT_LOG(l, "log format", !is_open(s) || strcmp(s->logged.subject, p.subject) == 0,
               "the open problem of %s continues under the name %s", s->logged.subject, p.subject);
    s->logged.is_unprobed = starts(p.reason, "it is no longer probed");
    const bool is_removed = starts(p.reason, "it is no longer in the group");
    /* No run accepts a path, which is the only other reason that a clearing may state. */
    EXPECT_LOG(l, "log format", is_problem == (p.reason[0] != '\0' && !s->logged.is_unprobed && !is_removed),
               "%s", message->text);
    if (is_problem)
        check_problem(l, s, &p, state);
    else if (l->server->sim->plant != PLANT_UNLOGGED_CLEARING)
        check_clearing(l, s, p.cause);
}

/* ---- no message may be missing ---- */

/* Status moves a peer's failed registrations when it joins or leaves a group. The log may keep the old subject. */
static bool is_same_peer(const struct subject *a, const struct subject *b)
{
    return a != b && a->peer[0] != '\0' && strcmp(a->peer, b->peer) == 0;
}

static void expect_logged(const struct server_log *l, const struct subject *s)
{
    uint64_t since_ms = l->has_quorum ? MAX(s->since_ms, l->primary_since_ms) : s->since_ms;
    if (strcmp(s->cause, "no-report") == 0)
        since_ms = MAX(since_ms, l->quorum_since_ms + (UINT64_C(1000) * REPORT_INTERVAL_S));
    for (const struct subject *other = l->subjects; other < l->subjects + l->subject_count; other++)
        if (is_open(other) && is_same_peer(s, other))
            return;
    if (is_open(s) && s->rank <= s->logged_rank) { /* The cause has changed, but not for the worse. */
        since_ms += recovery_delay_ms(s);
        if (starts(s->logged.cause, "unreachable") || starts(s->logged.cause, "no-report"))
            return;
    }
    const bool must_log = l->has_quorum ? l->is_primary : is_own_isolation(l, s);
    EXPECT_LOG(l, "problems are logged",
               !must_log || l->looked_ms < since_ms + LOGGED_WITHIN_MS ||
                   strcmp(s->logged.cause, s->cause) == 0,
               "status has shown %s for %s since %llu ms", s->cause, s->logged.subject,
               (unsigned long long)s->since_ms);
}

static void expect_cleared(struct server_log *l, struct subject *s)
{
    const char *name = s->logged.subject;
    const enum fault_truth truth = truth_of(l, s);
    bool is_justified = l->is_truncated || !l->has_quorum || truth == FAULT_PERSISTS;
    /* An unreachable key server gives no evidence about its other problems. */
    for (struct subject *other = l->subjects; other < l->subjects + l->subject_count; other++)
        is_justified |= other->is_shown &&
                        (other == s || is_same_peer(s, other) ||
                         (strcmp(other->logged.subject, name) == 0 && starts(other->cause, "server-")));
    s->justified_ms = is_justified ? l->looked_ms : MAX(s->justified_ms, l->quorum_since_ms);
    /* A peer has no address here if status has always omitted it from the examples. */
    const bool has_evidence = s->peer[0] != '\0' || starts(name, "Peer ") || starts(name, "Group ");
    const uint64_t delay_ms = recovery_delay_ms(s) + (has_evidence ? EVIDENCE_KEPT_MS : 0);
    EXPECT_LOG(l, "problems clear",
               l->looked_ms < s->justified_ms + delay_ms + SLACK_MS ||
                   (is_branch_or_path(name) && truth != FAULT_ABSENT),
               "%s for %s ended at %llu ms, after %u relapses", s->logged.cause, name,
               (unsigned long long)s->justified_ms, s->relapses);
}

/* ---- the periodic evaluation ---- */

static void on_event(void *context, const struct event_record *record)
{
    const struct server_log *l = context;
    if (record->id != EV_HEALTH_PROBLEM && record->id != EV_HEALTH_CLEARED)
        return;
    EXPECT_LOG(l, "bounded log", message_count < SUBJECTS_MAX, "it logs %d messages at once", SUBJECTS_MAX);
    sim_trace(l->server->sim, "server %d logs: %s", l->server->index, record->text);
    messages[message_count++] = *record;
    total_count++;
}

static void reopen(struct server_log *l)
{
    problem_log_free(l->log);
    l->log = problem_log_open();
    if (l->log == NULL)
        abort();
}

static void compare(struct server_log *l)
{
    const enum sim_plant plant = l->server->sim->plant;
    read_status(l);
    for (unsigned i = 0; i < message_count; i++)
        check_message(l, &messages[i]);
    if (plant == PLANT_UNDAMPED_LOG && message_count > 0 && messages[0].id == EV_HEALTH_CLEARED)
        reopen(l);
    for (struct subject *s = l->subjects; s < l->subjects + l->subject_count; s++) {
        if (plant == PLANT_FALSE_CLEARING && !l->is_primary && l->has_quorum && is_open(s) &&
            is_branch_or_path(s->logged.subject))
            check_clearing(l, s, s->logged.cause);
        if (s->is_shown)
            expect_logged(l, s);
        if (is_open(s))
            expect_cleared(l, s);
    }
}

static void on_timer(struct sim *sim, void *arg, bool live)
{
    struct server_log *l = arg;
    if (!live || !l->server->up)
        return;
    struct api_health own = {0};
    const struct api_options options = rest_options(l->server);
    const bool was_paused = sim->now_ms > l->due_ms;
    options.health(l->server, &own);
    l->has_quorum = own.has_quorum;
    l->is_primary = own.has_quorum && own.primary;
    l->quorum_since_ms = l->has_quorum && !was_paused ? l->quorum_since_ms : sim->now_ms;
    l->primary_since_ms = l->is_primary && !was_paused ? l->primary_since_ms : sim->now_ms;
    message_count = 0;
    if (event_add_sink(on_event, l) != E_OK)
        abort();
    l->due_ms = sim->now_ms + problem_watch_run(l->log, &options);
    event_remove_sink(on_event, l);
    sim_at(sim, l->due_ms, l->server->index, on_timer, l);
    bool must_look =
        message_count > 0 || !l->has_quorum || (l->is_primary && sim->now_ms >= l->looked_ms + IDLE_LOOK_MS);
    for (struct subject *s = l->subjects; s < l->subjects + l->subject_count; s++) {
        must_look |= is_open(s) || s->is_shown;
        s->since_ms = was_paused ? sim->now_ms : s->since_ms;
    }
    if (must_look)
        compare(l);
}

void health_log_start(struct sim_server *server)
{
    struct server_log *l = &logs[server->index];
    l->server = server;
    l->subject_count = 0;
    l->due_ms = l->quorum_since_ms = l->primary_since_ms = server->sim->now_ms;
    reopen(l);
    sim_at(server->sim, l->due_ms, server->index, on_timer, l);
}

unsigned health_log_count(void)
{
    return total_count;
}
