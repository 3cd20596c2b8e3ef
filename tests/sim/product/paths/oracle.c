/* oracle.c - compares the alarms with the planted faults, and meters the probes. The servers take turns to answer. */
#include <string.h>

#include "tests/sim/product/paths/network.h"
#include "tests/sim/product/promise/health.h"

enum {
    LOOK_MS = 5000,
    FIRST_REPORT_MS = 15000,
    NEIGHBOUR_MS = 65000, /* A site that sends another no probe for this long is not its neighbour. */
    UNPROBED_MS = 600000, /* The log gives up a problem that is not probed for this long. */
    SIZE_STEP = 32,       /* The stated size may be this much below the limit. */
    IPV4_OVERHEAD = 72,   /* of ESP in tunnel mode with AES-CBC, SHA-256 and average padding */
    IPV6_OVERHEAD = 92,
    MONTH_HOURS = 30 * 24,
    MONTH_MB_MAX = 500,
};

/* ---- what crosses the WAN ---- */

static bool is_probed(const struct network *n, const struct wan_path *path)
{
    return path->last_ms != 0 && n->sim->now_ms < path->last_ms + NEIGHBOUR_MS;
}

void paths_oracle_meter(struct network *n, unsigned site, const struct probe *probe)
{
    uint64_t copies = n->sim->plant == PLANT_PROBE_FLOOD ? 4 : 1;
    n->bytes[site] += copies * (probe->len + (probe->peer.family == AF_INET ? IPV4_OVERHEAD : IPV6_OVERHEAD));
}

void paths_oracle_see_probe(struct network *n, unsigned from, unsigned to, const struct probe *probe,
                            bool arrives)
{
    size_t family = site_family_index(&probe->peer);
    struct wan_path *path = &n->paths[family][from][to];
    sim_trace(n->sim, "probe from site %u to %u, IPv%d, %u bytes%s", from, to, family == 0 ? 4 : 6,
              probe->len, arrives ? "" : ": lost");
    if (!is_probed(n, path))
        *path = (struct wan_path){.first_ms = n->sim->now_ms};
    path->last_ms = n->sim->now_ms;
    path->has_worked |= arrives;
    if (!arrives)
        return;
    n->arrived_ms[family][from][to] = n->sim->now_ms;
    paths_oracle_meter(n, to, probe);
}

unsigned paths_oracle_neighbours(const struct network *n, unsigned family, unsigned site)
{
    unsigned set = 0;
    EACH (other, all_sites(n))
        set |= is_probed(n, &n->paths[family][site][other]) ? 1U << other : 0;
    return set;
}

static void check_traffic(struct network *n)
{
    if (n->sim->now_ms < n->metered_ms + HOUR_MS)
        return;
    /* Both routers of a site send probes. */
    const unsigned limit_mb = n->router_count > n->site_count ? 2 * MONTH_MB_MAX : MONTH_MB_MAX;
    EACH (site, all_sites(n)) {
        const struct edge_router *router = &n->routers[site];
        bool is_own_choice = router == n->liar || router->host.config.report_interval_s < REPORT_INTERVAL_S;
        unsigned month_mb = (unsigned)(n->bytes[site] * MONTH_HOURS / 1000000);
        EXPECT(n, "probe traffic", month_mb <= limit_mb || is_own_choice,
               "the last hour of site %u amounts to %u MB a month", site, month_mb);
        n->bytes[site] = 0;
    }
    n->metered_ms = n->sim->now_ms;
    tally("checked", "an hour of probe traffic");
}

/* ---- every alarm has a fault ---- */

static bool describes(const struct alarm *alarm, const struct wan_fault *f)
{
    enum alarm_kind kind = f->is_dead ? ALARM_DEAD : f->limit == 0 ? ALARM_LOSS : ALARM_LIMIT;
    /* The list of paths may show the silence of a dead site. */
    if (alarm->kind != kind &&
        !(f->is_dead && alarm->kind == ALARM_LOSS && alarm->router == NULL && !alarm->is_problem))
        return false;
    if (kind == ALARM_LIMIT && (alarm->size > f->limit || alarm->size + SIZE_STEP < f->limit))
        return false;
    if (alarm->router != NULL)
        return alarm->router->site == f->site && !is_of_pair(f) && (alarm->directions & ~f->directions) == 0;
    return affects(f, alarm->from->site, alarm->to->site);
}

/* A site whose only neighbours are both faulty looks faulty itself, until it has probed a third site. */
static bool is_being_cleared(const struct network *n, const struct alarm *alarm)
{
    const struct wan_fault *a = &n->faults[0], *b = &n->faults[1];
    bool is_between = false;
    if (n->fault_count < 2 || alarm->router == NULL ||
        (alarm->kind != ALARM_LOSS && alarm->kind != ALARM_LIMIT) ||
        (a->shown_ms != 0 && b->shown_ms != 0 && n->sim->now_ms > MAX(a->shown_ms, b->shown_ms) + MINUTE_MS))
        return false;
    EACH (family, a->families & b->families) {
        unsigned neighbours = paths_oracle_neighbours(n, family, alarm->router->site);
        is_between |= has_bit(neighbours, a->site) && has_bit(neighbours, b->site);
    }
    if (is_between)
        tally("exception", "a site between two faulty ones was blamed briefly");
    return is_between;
}

static bool is_justified(const struct network *n, const struct alarm *alarm)
{
    uint64_t now_ms = n->sim->now_ms;
    const struct edge_router *router = alarm->router;
    bool is_from_probes = alarm->kind != ALARM_OTHER && strcmp(alarm->cause, "no-report") != 0;
    if (n->liar != NULL && (router == n->liar || alarm->from == n->liar || alarm->to == n->liar))
        return true;
    if (router != NULL && (strcmp(alarm->cause, "cleartext") == 0 || strcmp(alarm->cause, "passive") == 0))
        return now_ms < n->changed_ms + MINUTE_MS ||
               router->host.config.datapath.direction != DATAPATH_BOTH ||
               now_ms < router->started_ms + FIRST_REPORT_MS;
    if (!is_from_probes && (n->loss != 0 || now_ms < n->unheard_until_ms))
        return true;
    if (router != NULL && strcmp(alarm->cause, "stopped") == 0)
        return now_ms < router->started_ms + FIRST_REPORT_MS;
    if (router != NULL && now_ms < router->absent_until_ms && (alarm->kind == ALARM_DEAD || !is_from_probes))
        return true;
    for (const struct wan_fault *f = n->faults; f < n->faults + n->fault_count; f++) {
        /* A dead site also misses rekeys, and promise/health.c allows it two report intervals to recover. */
        bool is_dead = f->is_dead && router != NULL && router->site == f->site && !is_from_probes;
        uint64_t cleared_ms = is_dead ? 2 * SECOND_MS * REPORT_INTERVAL_S : CLEARED_MS;
        if ((is_dead || describes(alarm, f)) && (f->repaired_ms == 0 || now_ms < f->repaired_ms + cleared_ms))
            return true;
    }
    return is_being_cleared(n, alarm);
}

/* Returns the time of the latest probe on an alarm's path, or to its site. */
static uint64_t last_probe_ms(const struct network *n, const struct alarm *alarm)
{
    uint64_t last_ms = 0;
    EACH (family, n->families) {
        EACH (from, alarm->router != NULL ? all_sites(n) : 1U << alarm->from->site)
            last_ms = MAX(
                last_ms,
                n->paths[family][from][(alarm->router != NULL ? alarm->router : alarm->to)->site].last_ms);
    }
    return last_ms;
}

static enum fault_truth logged_truth(const struct sim_server *server, const struct logged_problem *problem)
{
    const struct network *n = server->sim->paths;
    struct alarm alarm = alarms_parse(n, strchr(problem->subject, ' ') + 1, problem->cause, problem->reason);
    const uint64_t unprobed_ms = n->sim->now_ms - last_probe_ms(n, &alarm);
    bool is_hidden = unprobed_ms > NEIGHBOUR_MS && unprobed_ms < UNPROBED_MS + CLEARED_MS;
    alarm.is_problem = true;
    if (problem->is_unprobed) {
        EXPECT(n, "no false clearing", unprobed_ms + NEIGHBOUR_MS >= UNPROBED_MS || n->liar != NULL,
               "%s was probed %u ms ago", problem->subject, (unsigned)unprobed_ms);
        tally("case", "a problem was cleared because it is no longer probed");
        return FAULT_UNCERTAIN;
    }
    for (const struct wan_fault *f = n->faults; f < n->faults + n->fault_count; f++) {
        const bool hides =
            f->is_dead && (alarm.router != NULL ? alarm.router->site == f->site
                                                : affects(f, alarm.from->site, alarm.to->site));
        /* A dead site that returns on a line without ESP has not recovered. */
        const bool follows = alarm.kind == ALARM_DEAD && alarm.router != NULL &&
                             alarm.router->site == f->site && f->limit == 0 && !is_of_pair(f) &&
                             f->began_ms == n->faults[0].repaired_ms;
        if (f->repaired_ms == 0 &&
            (follows || (f->began_ms <= problem->at_ms && (hides || describes(&alarm, f)))))
            return FAULT_PERSISTS;
        is_hidden |= hides && f->repaired_ms == 0;
    }
    return is_hidden || is_justified(n, &alarm) ? FAULT_UNCERTAIN : FAULT_ABSENT;
}

/* ---- every fault has an alarm ---- */

static uint64_t deadline_ms(const struct wan_fault *f)
{
    return f->limit > 0 ? LIMIT_SHOWN_MS : LOSS_SHOWN_MS;
}

static bool hears(const struct network *n, unsigned family, unsigned to, unsigned from)
{
    return is_probed(n, &n->paths[family][from][to]) && network_limit(n, family, from, to) > 0;
}

/* Silence is an alarm if the path worked before, or if the receiver reaches the sender and hears another site. */
static bool is_evident(const struct network *n, const struct wan_fault *f, unsigned family, unsigned a,
                       unsigned b)
{
    const struct wan_path *path = &n->paths[family][a][b];
    bool hears_another = false;
    if (!affects(f, a, b) || !is_probed(n, path) || network_limit(n, family, a, b) != f->limit)
        return false;
    for (const struct wan_fault *other = n->faults; other < n->faults + n->fault_count; other++)
        if (other != f && other->is_dead && affects(other, a, b) &&
            (other->repaired_ms == 0 || n->sim->now_ms < other->repaired_ms + CLEARED_MS + deadline_ms(f)))
            return false; /* A dead site is no witness. */
    EACH (other, all_sites(n))
        hears_another |= hears(n, family, b, other);
    if (n->fault_count > 1 && n->sim->now_ms < path->first_ms + deadline_ms(f))
        return false; /* The neighbour has only just replaced a faulty one. */
    return f->limit > 0 || path->has_worked || (hears(n, family, a, b) && hears_another);
}

/* Returns the most neighbours with which one site has evidence of the fault, in one direction and family. */
static unsigned count_witnesses(const struct network *n, const struct wan_fault *f)
{
    unsigned most = 0;
    EACH (family, f->families) {
        EACH (site, all_sites(n)) {
            unsigned outbound = 0, inbound = 0;
            EACH (other, all_sites(n)) {
                outbound += is_evident(n, f, family, site, other);
                inbound += is_evident(n, f, family, other, site);
            }
            most = MAX(most, MAX(outbound, inbound));
        }
    }
    return most;
}

static const char *list_problems(const struct alarms *alarms)
{
    json_t *list = json_array(); /* The process is about to end. */
    for (const struct alarm *a = alarms->list; a < alarms->list + alarms->count; a++)
        if (a->is_problem)
            json_array_append_new(
                list,
                json_sprintf("%s %s: %s", a->cause, a->router != NULL ? a->router->identity : "", a->detail));
    return json_dumps(list, 0);
}

/* A restarted agent's state is "unknown" between its registration and its first report, and hides its alarms. */
static bool awaits_first_report(const struct network *n, const struct alarms *alarms)
{
    enum { REPORTED_MS = 3000 };
    const json_t *rows = json_object_get(alarms->branches.response, "branches");
    for (size_t i = 0; i < json_array_size(rows) && n->sim->now_ms < n->disturbed_ms + REPORTED_MS; i++)
        if (json_is_null(json_object_get(json_array_get(rows, i), "backend")))
            return true;
    return false;
}

static void check_fault(struct network *n, struct wan_fault *f, const struct alarms *alarms)
{
    uint64_t now_ms = n->sim->now_ms;
    bool has_row = false, names_site = false, names_path = false, is_own = false, is_absorbed = false;
    const struct wan_fault *other = &n->faults[f == n->faults];
    for (const struct alarm *a = alarms->list; a < alarms->list + alarms->count; a++) {
        is_absorbed |= is_being_cleared(n, a); /* That site's alarm replaces those of its paths. */
        if (!describes(a, f) &&
            !(f->is_dead && a->kind == ALARM_OTHER && a->router != NULL && a->router->site == f->site))
            continue;
        is_own |=
            a->is_problem && (n->fault_count == 1 || !describes(a, other)); /* A path can have both faults. */
        has_row |= a->router != NULL && !a->is_problem;
        names_site |= a->router != NULL && a->is_problem;
        names_path |= a->router == NULL && a->is_problem;
    }
    unsigned age_s = (unsigned)((now_ms - f->began_ms) / SECOND_MS), witnesses = count_witnesses(n, f);
    bool is_shown = names_site || names_path;
    bool is_due = now_ms >= MAX(f->began_ms, n->disturbed_ms) + deadline_ms(f);
    const char *lack = NULL;
    if (!is_shown && f->shown_ms != 0 && !f->may_be_bypassed && !is_absorbed &&
        !awaits_first_report(n, alarms))
        lack = "has lost its alarm";
    else if (is_due && !is_shown && (witnesses > 0 || f->is_dead || (f->shown_ms != 0 && !is_of_pair(f))))
        lack = "has no alarm";
    else if (is_due && witnesses > 1 && !(names_site && has_row))
        lack = "is not attributed to its site";
    EXPECT(n, "no missed failure", lack == NULL, "after %u s, fault %d %s; server %d has %s", age_s,
           (int)(f - n->faults), lack, alarms->health.server->index, list_problems(alarms));
    if (is_own && f->shown_ms == 0) {
        char text[TITLE_MAX];
        f->shown_ms = now_ms;
        snprintf(text, sizeof(text), "%2u min", (age_s + 59) / 60);
        tally(f->is_dead     ? "dead site shown within"
              : f->limit > 0 ? "size limit shown within"
                             : "loss shown within",
              text);
    }
}

static void compare(struct network *n, struct sim_server *server)
{
    struct alarms alarms;
    alarms_read(&alarms, n, server);
    for (const struct alarm *a = alarms.list; a < alarms.list + alarms.count; a++) {
        const char *subject = (a->router != NULL ? a->router : a->from)->identity;
        sim_trace(n->sim, "server %d shows %s for %s: %s", server->index, a->cause, subject, a->detail);
        EXPECT(n, "no false alarm", is_justified(n, a), "server %d shows %s for %s: %s", server->index,
               a->cause, subject, a->detail);
    }
    for (struct wan_fault *f = n->faults; f < n->faults + n->fault_count; f++)
        if (f->repaired_ms == 0)
            check_fault(n, f, &alarms);
    verified_check(n, &alarms);
    alarms_close(&alarms);
}

static void on_look(struct sim *sim, void *arg, bool live)
{
    struct network *n = arg;
    if (!live)
        return;
    for (unsigned i = 0; i < SERVERS; i++)
        if (!sim->servers[i].ready)
            n->ready_ms[i] = sim->now_ms;
    unsigned server = n->looks++ % SERVERS;
    if (sim->now_ms > n->ready_ms[server] + HEALTH_NOTICE_MS)
        compare(n, &sim->servers[server]);
    check_traffic(n);
    sim_at(sim, sim->now_ms + LOOK_MS, -1, on_look, n);
}

void paths_oracle_start(struct network *n)
{
    n->metered_ms = n->sim->now_ms;
    health_log_truth = logged_truth;
    on_look(n->sim, n, true);
}
