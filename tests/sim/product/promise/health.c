/* health.c - see health.h. Each look first derives from the facts what the API must say by now, and then asks one
 * server. Each seed has its own process, so the state is static. */
#include "tests/sim/product/promise/health.h"

#include <string.h>

/* The times within which the product must act. */
enum {
    SILENT_INTERVALS = 3,
    RECOVERY_INTERVALS = 2,
    FAILED_ATTEMPTS = 2,
    FIRST_REPORT_MS = 15000, /* A router that has nothing to recover from is healthy. */
};

enum {
    ASK_EVERY_MS = 20000, /* and whenever an expectation changes */
    IN_TRANSIT_MS = 2000,
    RESET_GROUPS_MAX = 2,
    ALL_SITES = -1,
};

enum fault { NO_FAULT, DEAD, REFUSES, CUT_OFF, KEYLESS, CANNOT_TALK, MISSED_RESET, CANNOT_REGISTER };
static const char *const fault_texts[] = {
    [DEAD] = "is dead",
    [REFUSES] = "refuses the cluster",
    [CUT_OFF] = "is cut off",
    [KEYLESS] = "has no key",
    [CANNOT_TALK] = "cannot exchange traffic",
    [MISSED_RESET] = "has missed a reset",
    [CANNOT_REGISTER] = "fails to register",
};

/* A time is 0 while its condition does not hold. */
static struct router_watch {
    uint64_t faulty_ms, missed_ms, failing_ms, working_ms, off_ms;
    unsigned contacts; /* the serving servers that it reaches */
    unsigned setbacks;
    unsigned excused[SIM_SERVER_MAX]; /* of the host's failures */
    bool blamed;                      /* Its fault is CANNOT_TALK. */
    bool troubled;                    /* It has had something to recover from. */
    bool rejected;                    /* It has failed to register since it last was healthy. */
    bool was_answered;                /* One of its reports has reached a server. */

    /* What the API must show: */
    enum fault due;
    bool healthy, forgotten;
} watches[HEALTH_ROUTERS_MAX];

static struct group_reset {
    char group[GM_NAME_MAX];
    uint64_t at_ms;
} resets[RESET_GROUPS_MAX];

static uint64_t serving_ms[SIM_SERVER_MAX], sound_ms, looked_ms, asked_ms, asked_digest;
static unsigned asked_server, readiness_changes;
static bool short_interval, cluster_troubled;
static struct health_facts latest_facts;

struct look {
    struct sim *sim;
    const struct health_facts *facts;
    struct sim_server *server;
    const json_t *health, *list;
};

/* ---- times ---- */

uint32_t health_interval_s(const struct sim *sim)
{
    const bool is_drawn = !settings_are(SETTINGS_SHIPPED) && sim->seed % 2 == 0;
    return short_interval || is_drawn ? HEALTH_SHORT_INTERVAL_S : settings_agent()->report_interval_s;
}

void health_use_short_interval(void)
{
    short_interval = true;
}

bool health_wants_scenario(const struct sim *sim)
{
    return !settings_are(SETTINGS_SHIPPED) && sim->seed % 6 == 0;
}

static uint64_t silence_ms(uint32_t interval_s)
{
    return UINT64_C(1000) * SILENT_INTERVALS * interval_s + HEALTH_NOTICE_MS;
}

uint64_t health_silence_ms(const struct sim *sim)
{
    return silence_ms(health_interval_s(sim));
}

uint64_t health_recovery_ms(const struct sim *sim)
{
    return UINT64_C(1000) * RECOVERY_INTERVALS * health_interval_s(sim);
}

static uint64_t settling_ms(const struct look *l, bool troubled)
{
    return troubled ? health_recovery_ms(l->sim) : FIRST_REPORT_MS;
}

static void track(const struct look *l, uint64_t *since_ms, bool holds)
{
    *since_ms = !holds ? 0 : *since_ms != 0 ? *since_ms : l->sim->now_ms;
}

static bool has_lasted(const struct look *l, uint64_t since_ms, uint64_t duration_ms)
{
    return since_ms != 0 && l->sim->now_ms >= since_ms + duration_ms;
}

void health_begin_again(void)
{
    for (struct router_watch *w = watches; w < watches + HEALTH_ROUTERS_MAX; w++)
        *w = (struct router_watch){.troubled = true, .rejected = w->rejected};
    memset(serving_ms, 0, sizeof(serving_ms));
    memset(resets, 0, sizeof(resets));
    sound_ms = 0;
    cluster_troubled = true;
}

/* ---- what is true ---- */

static struct group_reset *reset_of(const char *group)
{
    struct group_reset *reset = resets;
    while (reset < resets + RESET_GROUPS_MAX - 1 && reset->group[0] != '\0' &&
           strcmp(reset->group, group) != 0)
        reset++;
    snprintf(reset->group, sizeof(reset->group), "%s", group);
    return reset;
}

void health_applied(const struct sim_server *server, const struct command *command,
                    const struct apply_result *result)
{
    if (command->type == CMD_KEYS_MADE && result->err == E_OK && command->u.keys_made.is_reset)
        reset_of(result->group->record.config.name)->at_ms = server->sim->now_ms;
}

static const struct ks_group *group_of(const struct sim_server *server, const struct host *host)
{
    return ks_state_group_by_name(cluster_state(server->cluster), host->config.group_name);
}

static const struct ks_member *member_of(const struct sim_server *server, const struct host *host)
{
    const struct identity identity = gm_config_identity(&host->config);
    const struct ks_group *group = group_of(server, host);
    return group != NULL ? ks_group_member(group, &identity) : NULL;
}

bool health_is_member(const struct sim_server *server, const struct host *host)
{
    return member_of(server, host) != NULL;
}

/* The cluster has committed a registration whose keys may still be in transit. */
static bool is_getting_keys(const struct look *l, const struct host *host)
{
    const struct ks_member *member = member_of(l->server, host);
    return member != NULL && host->running && host->agent.phase == GM_REGISTERING &&
           cluster_now_ms(l->server->cluster) < member->record.last_ms + IN_TRANSIT_MS;
}

static bool is_cluster_key(const struct look *l, const struct host *host, uint32_t spi)
{
    const struct ks_group *group = l->server != NULL ? group_of(l->server, host) : NULL;
    for (size_t i = 0; group != NULL && i < group->record.tek_count; i++)
        if (group->record.teks[i].spi == spi)
            return true;
    return false;
}

static bool is_up(const struct host *host)
{
    return host->running && host->paused_until_ms <= host->sim->now_ms;
}

static bool same_group(const struct host *a, const struct host *b)
{
    return strcmp(a->config.group_name, b->config.group_name) == 0;
}

static unsigned contacts_of(const struct look *l, const struct host *host)
{
    unsigned set = 0;
    for (unsigned i = 0; i < l->sim->server_count && is_up(host); i++)
        if ((l->facts->serving >> i & 1) != 0 && host_has_contact(host, &l->sim->servers[i]))
            set |= 1U << i;
    return set;
}

/* True if the other router is in service in the same group, and sends with a key of the cluster. */
static bool is_reference(const struct look *l, int router, int other)
{
    const struct router_facts *o = &l->facts->routers[other];
    return other != router && o->role == ROUTER_AUTHORIZED && watches[other].contacts != 0 && !o->refuses &&
           same_group(o->host, l->facts->routers[router].host) && o->host->keys.has_out &&
           is_cluster_key(l, o->host, o->host->keys.out);
}

/* Returns how many references a router cannot exchange traffic with, and sets *blamed if that is its own fault. */
static int count_lost_peers(const struct look *l, int router, bool *blamed)
{
    const struct router_facts *r = &l->facts->routers[router];
    int references = 0, untimely = 0, lost = 0;
    for (int i = 0; i < l->facts->router_count; i++) {
        const struct host *other = l->facts->routers[i].host;
        if (!is_reference(l, router, i) || (r->peers >> i & 1) == 0)
            continue;
        bool receives = host_accepts(r->host, other->keys.out),
             sends = host_accepts(other, r->host->keys.out);
        *blamed |= !receives || (!sends && !is_cluster_key(l, r->host, r->host->keys.out));
        references++;
        untimely += (r->untimely >> i & 1) != 0;
        lost += !receives || !sends || (r->untimely >> i & 1) != 0;
    }
    *blamed |= untimely > 1 && untimely == references;
    return lost;
}

static bool has_missed_reset(const struct look *l, int router)
{
    const struct host *host = l->facts->routers[router].host;
    uint64_t reset_ms = reset_of(host->config.group_name)->at_ms;
    bool others_moved = false;
    if (host->last_spi == 0 || host->new_key_ms >= reset_ms)
        return false;
    for (int i = 0; i < l->facts->router_count; i++) {
        const struct host *other = l->facts->routers[i].host;
        if (!is_reference(l, router, i))
            continue;
        if (host_accepts(other, host->last_spi))
            return false;
        others_moved |= other->new_key_ms >= reset_ms && other->keys.out == other->new_spi;
    }
    return others_moved;
}

/* Counts the failed attempts that a server has seen while it was serving and the router was authorized. */
static unsigned count_failures(const struct look *l, int router)
{
    const struct router_facts *r = &l->facts->routers[router];
    struct router_watch *w = &watches[router];
    unsigned count = 0;
    for (unsigned i = 0; i < l->sim->server_count; i++) {
        if (r->role != ROUTER_AUTHORIZED || (w->contacts >> i & 1) == 0 ||
            r->host->failures[i] < w->excused[i])
            w->excused[i] = r->host->failures[i];
        count += r->host->failures[i] - w->excused[i];
    }
    return count;
}

static enum fault fault_of(const struct look *l, int router, bool blamed)
{
    const struct router_facts *r = &l->facts->routers[router];
    if (!is_up(r->host))
        return DEAD;
    if (r->refuses)
        return REFUSES;
    if (watches[router].contacts == 0)
        return CUT_OFF;
    if (!r->host->keys.has_out)
        return KEYLESS;
    return blamed ? CANNOT_TALK : NO_FAULT;
}

/* ---- what the API must show ---- */

static void watch_router(const struct look *l, int router)
{
    const struct router_facts *r = &l->facts->routers[router];
    struct router_watch *w = &watches[router];
    bool authorized = r->role == ROUTER_AUTHORIZED, blamed = false;
    int lost_peers = count_lost_peers(l, router, &blamed);
    enum fault fault = fault_of(l, router, blamed);
    bool works = authorized && fault == NO_FAULT && lost_peers == 0 && !r->elsewhere && !r->misdated &&
                 is_cluster_key(l, r->host, r->host->keys.out) && !host_fails_to_register(r->host);

    w->troubled |= (w->working_ms != 0 && !works) || !authorized || r->misdated || r->host->setbacks > 0;
    const bool has_run = r->host->running || w->setbacks != r->host->setbacks; /* since the last look */
    w->rejected |= host_fails_to_register(r->host) || (has_run && !authorized);
    if (l->facts->frozen && w->faulty_ms != 0) /* No server can measure this part of the router's silence. */
        w->faulty_ms += l->sim->now_ms - looked_ms;
    /* A router that returns from an outage learns only then that it cannot talk. */
    track(l, &w->faulty_ms, authorized && fault != NO_FAULT && (fault == CANNOT_TALK) == w->blamed);
    w->blamed = fault == CANNOT_TALK;
    track(l, &w->missed_ms, authorized && has_missed_reset(l, router));
    track(l, &w->failing_ms, count_failures(l, router) >= FAILED_ATTEMPTS);
    track(l, &w->working_ms, works && w->setbacks == r->host->setbacks);
    track(l, &w->off_ms, r->role == ROUTER_RETIRED && !has_run);
    w->setbacks = r->host->setbacks;
    /* The servers learn a shorter interval only from the first report. */
    w->was_answered |= r->host->agent.reports.clock_known;
    const uint32_t interval_s = w->was_answered ? health_interval_s(l->sim) : REPORT_INTERVAL_S;

    if (r->known && has_lasted(l, w->faulty_ms, silence_ms(interval_s)))
        w->due = fault;
    else if (r->known && has_lasted(l, w->missed_ms, HEALTH_NOTICE_MS))
        w->due = MISSED_RESET;
    else
        w->due = has_lasted(l, w->failing_ms, HEALTH_NOTICE_MS) ? CANNOT_REGISTER : NO_FAULT;
    w->healthy = has_lasted(l, w->working_ms, settling_ms(l, w->troubled));
    w->rejected &= !w->healthy;
    w->forgotten = has_lasted(l, w->off_ms, w->rejected ? HEALTH_FORGET_MS : health_recovery_ms(l->sim));
}

/* A router needs time to find another server when its own becomes unreachable. */
static void watch_contacts(const struct look *l, int router)
{
    struct router_watch *w = &watches[router];
    unsigned contacts = contacts_of(l, l->facts->routers[router].host);
    if ((w->contacts & ~contacts) != 0) {
        w->working_ms = 0;
        w->troubled = true;
    }
    for (unsigned i = 0; i < l->sim->server_count; i++)
        if ((w->contacts >> i & 1) == 0)
            w->excused[i] = l->facts->routers[router].host->failures[i];
    w->contacts = contacts;
}

/* True if every agent of the site works or is long gone. */
static bool is_site_quiet(const struct look *l, int site)
{
    for (int i = 0; i < l->facts->router_count; i++)
        if ((site == ALL_SITES || l->facts->routers[i].site == site) && !watches[i].healthy &&
            !watches[i].forgotten)
            return false;
    return true;
}

/* The cluster cannot tell two running agents with one identity apart. */
static bool has_double(const struct look *l, int router)
{
    const struct router_facts *r = &l->facts->routers[router];
    for (int i = 0; i < l->facts->router_count; i++) {
        const struct router_facts *o = &l->facts->routers[i];
        if (i != router && o->site == r->site && same_group(o->host, r->host) && o->host->keys.has_out)
            return true;
    }
    return false;
}

/* The log is checked between looks, so the facts must be recent and a fault well established. */
static enum fault_truth branch_truth(const struct sim_server *server, const struct logged_problem *problem)
{
    const struct look l = {.sim = server->sim, .facts = &latest_facts};
    enum fault_truth truth = FAULT_UNCERTAIN;
    if (has_lasted(&l, looked_ms, IN_TRANSIT_MS) ||
        !has_lasted(&l, serving_ms[server->index], HEALTH_NOTICE_MS))
        return truth;
    for (int i = 0; i < latest_facts.router_count; i++) {
        char identity[ID_TEXT_MAX], subject[EVENT_TEXT_MAX];
        const struct router_facts *r = &latest_facts.routers[i];
        const struct identity own = gm_config_identity(&r->host->config);
        snprintf(subject, sizeof(subject), "Branch %s in group %s", identity_format(&own, identity),
                 r->host->config.group_name);
        if (strcmp(subject, problem->subject) != 0)
            continue;
        /* Between two looks, a router can fetch the keys of the reset and then fail in another way. */
        const bool has_ended =
            strcmp(problem->cause, "missed-reset") == 0 && r->host->new_key_ms > problem->at_ms;
        if (watches[i].faulty_ms != 0 && watches[i].faulty_ms <= problem->at_ms && !has_double(&l, i) &&
            !has_ended)
            return FAULT_PERSISTS;
        truth = is_site_quiet(&l, r->site) ? FAULT_ABSENT : truth;
    }
    return is_site_quiet(&l, ALL_SITES) ? FAULT_ABSENT : truth;
}

/* ---- what the API shows ---- */

static bool has_text(const json_t *object, const char *key, const char *text)
{
    const char *value = json_string_value(json_object_get(object, key));
    return value != NULL && strcmp(value, text) == 0;
}

static json_int_t number_at(const json_t *object, const char *key)
{
    const json_t *value = json_object_get(object, key);
    return json_is_integer(value) ? json_integer_value(value) : -1;
}

static const char *dump(const json_t *json)
{
    return json != NULL ? json_dumps(json, JSON_COMPACT) : "absent"; /* The process is about to end. */
}

#define EXPECT_HEALTH(l, invariant, condition, format, ...)                                                  \
    SIM_CHECK((l)->sim, (invariant), (condition), "%s, at server %d: " format, (l)->facts->step,             \
              (l)->server->index, __VA_ARGS__)

static bool has_state(const json_t *row, const char *state)
{
    return has_text(json_object_get(row, "health"), "state", state);
}

static bool has_cause(const json_t *row)
{
    return json_is_string(json_object_get(json_object_get(row, "health"), "cause"));
}

static bool needs_attention(const json_t *row)
{
    return has_state(row, "degraded") || has_state(row, "failed") ||
           (has_state(row, "unknown") && has_cause(row));
}

static bool lists_text(const json_t *object, const char *key, const char *text)
{
    const json_t *array = json_object_get(object, key);
    for (size_t i = 0; i < json_array_size(array); i++)
        if (strcmp(json_string_value(json_array_get(array, i)), text) == 0)
            return true;
    return false;
}

/* Routers in different groups may use one identity, and an operator may provision a branch for each name in a
 * certificate. A higher value is a better match. */
enum match { NO_MATCH, AS_MEMBER, AS_BRANCH, IN_GROUP, REGISTERED };

static enum match match_row(const json_t *row, const char *identity, const char *group)
{
    const json_t *status = json_object_get(row, "status");
    bool is_member = has_text(status, "member", identity);
    if (is_member && lists_text(status, "registered_in", group))
        return REGISTERED;
    if (is_member && lists_text(row, "groups", group))
        return IN_GROUP;
    return has_text(row, "identity", identity) ? AS_BRANCH : is_member ? AS_MEMBER : NO_MATCH;
}

/* Returns NULL if the list has no row for the identity. */
static const json_t *find_row(const struct look *l, const char *identity, const char *group)
{
    const json_t *rows = json_object_get(l->list, "branches"), *found = NULL;
    enum match best = NO_MATCH;
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        enum match match = match_row(row, identity, group);
        EXPECT_HEALTH(l, "one row per router", match != REGISTERED || best != REGISTERED,
                      "%s is both %s and %s", identity, dump(found), dump(row));
        found = match > best ? row : found;
        best = match > best ? match : best;
    }
    return found;
}

/* A problem names only its first few routers. */
static bool is_named(const struct look *l, const char *identity, const char *address)
{
    const json_t *problems = json_object_get(l->health, "problems");
    for (size_t i = 0; i < json_array_size(problems); i++) {
        const json_t *problem = json_array_get(problems, i), *examples = json_object_get(problem, "examples");
        size_t count = json_array_size(examples);
        if (!has_text(problem, "scope", "member") && !has_text(problem, "scope", "registration"))
            continue;
        if (count > 0 && number_at(problem, "count") > (json_int_t)count)
            return true;
        for (size_t k = 0; k < count; k++)
            if (has_text(json_array_get(examples, k), "identity", identity) ||
                has_text(json_array_get(examples, k), "address", address))
                return true;
    }
    return false;
}

/* ---- comparisons ---- */

static void check_counts(const struct look *l)
{
    static const char *const keys[] = {"healthy", "inactive", "unknown", "degraded", "failed", "attention"};
    const json_t *rows = json_object_get(l->list, "branches"), *counts = json_object_get(l->list, "counts");
    const json_t *summary = json_object_get(l->health, "branches");
    json_int_t total = (json_int_t)json_array_size(rows), counted[ARRAY_LEN(keys)] = {0}, never_connected = 0;
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        const char *identity = json_string_value(json_object_get(row, "identity"));
        EXPECT_HEALTH(l, "one row per router", !has_text(json_array_get(rows, i + 1), "identity", identity),
                      "%s is listed twice", identity);
        for (size_t k = 0; k < ARRAY_LEN(keys) - 1; k++)
            counted[k] += has_state(row, keys[k]);
        counted[ARRAY_LEN(keys) - 1] += needs_attention(row);
        never_connected += has_text(json_object_get(row, "health"), "cause", "never-connected");
        EXPECT_HEALTH(l, "health has a cause",
                      has_state(row, "unknown") || has_state(row, "healthy") != has_cause(row),
                      "the list has %s", dump(row));
        EXPECT_HEALTH(l, "health agrees with the list",
                      !needs_attention(row) || !has_text(l->health, "state", "healthy"),
                      "the state is healthy, but the list has %s", dump(row));
    }
    bool agree = number_at(l->list, "total") == total && number_at(summary, "total") == total &&
                 number_at(summary, "never_connected") == never_connected;
    for (size_t k = 0; k < ARRAY_LEN(keys); k++)
        agree &= number_at(counts, keys[k]) == counted[k] && number_at(summary, keys[k]) == counted[k];
    EXPECT_HEALTH(l, "health agrees with the list", agree, "health counts %s, but the list is %s",
                  dump(summary), dump(l->list));
    tally("health compared", "the counts agree with the list");
}

static void check_failure(const struct look *l, int router, const char *identity, const json_t *row)
{
    char address[ADDR_TEXT_MAX];
    const struct router_facts *r = &l->facts->routers[router];
    const char *fault = fault_texts[watches[router].due];
    const bool is_listed = needs_attention(row) || !r->known;
    const bool is_reported = !has_text(l->health, "state", "healthy") &&
                             is_named(l, identity, addr_format(&r->host->config.local.addr, address));
    for (int i = 0; i < l->facts->router_count && !(is_listed && is_reported); i++)
        host_note_second_agent(r->host, l->facts->routers[i].host);
    EXPECT_HEALTH(l, "no missed failure", is_listed, "router %d (%s) %s, but its row is %s", router, identity,
                  fault, dump(row));
    EXPECT_HEALTH(l, "no missed failure", is_reported, "router %d (%s) %s, but health has only %s", router,
                  identity, fault, dump(json_object_get(l->health, "problems")));
    tally("health reports a router that", fault);
    if (r->known && !health_is_member(l->server, r->host))
        tally("health reports a router that", "was dropped from its group");
}

static void check_router(const struct look *l, int router)
{
    char identity[ID_TEXT_MAX];
    const struct router_facts *r = &l->facts->routers[router];
    const struct router_watch *w = &watches[router];
    const struct identity own = gm_config_identity(&r->host->config);
    const json_t *row = find_row(l, identity_format(&own, identity), r->host->config.group_name);
    if (row == NULL && r->other_name[0] != '\0') /* A row shows only one of its branch's member identities. */
        row = find_row(l, r->other_name, r->host->config.group_name);
    if (w->due != NO_FAULT && !has_double(l, router) && !is_getting_keys(l, r->host)) {
        check_failure(l, router, identity, row);
    } else if (w->healthy && is_site_quiet(l, r->site)) {
        EXPECT_HEALTH(l, "no false alarm", has_state(row, "healthy"),
                      "router %d (%s) has worked since %llu ms, but its row is %s", router, identity,
                      (unsigned long long)w->working_ms, dump(row));
        tally("health clears a router that", w->troubled ? "has recovered" : "has always worked");
    } else if (w->forgotten && is_site_quiet(l, r->site)) {
        EXPECT_HEALTH(l, "no false alarm", !needs_attention(row),
                      "router %d (%s) has been retired and off since %llu ms, but its row is %s", router,
                      identity, (unsigned long long)w->off_ms, dump(row));
        tally("health clears a router that", "was retired and switched off");
    }
}

static void check_uninstalled(const struct look *l, const char *identity)
{
    const json_t *row = find_row(l, identity, "");
    EXPECT_HEALTH(l, "no false alarm", has_state(row, "inactive"),
                  "%s was never installed, but its row is %s", identity, dump(row));
    tally("health clears a router that", "was never installed");
}

static void compare(struct look *l)
{
    struct rest_call health = {.method = "GET", .path = "/v1/health", .server = l->server};
    struct rest_call list = {.method = "GET", .path = "/v1/branches?limit=1000", .server = l->server};
    rest_start(&health);
    rest_start(&list);
    EXPECT_HEALTH(l, "health answers", health.status == 200 && list.status == 200,
                  "the statuses are %u and %u", health.status, list.status);
    l->health = health.response;
    l->list = list.response;
    for (int i = 0; i < l->facts->router_count; i++)
        check_router(l, i);
    for (int i = 0; i < l->facts->uninstalled_count; i++)
        check_uninstalled(l, l->facts->uninstalled[i]);
    if (is_site_quiet(l, ALL_SITES) && has_lasted(l, sound_ms, settling_ms(l, cluster_troubled))) {
        EXPECT_HEALTH(l, "no false alarm", has_text(l->health, "state", "healthy"),
                      "everything works, but health has %s", dump(json_object_get(l->health, "problems")));
        tally("health compared", "everything works");
    }
    check_counts(l);
    rest_close(&health);
    rest_close(&list);
}

/* The servers take turns. Returns NULL if none has had a quorum for long enough to know the facts. */
static struct sim_server *next_server(const struct look *l)
{
    for (unsigned i = 1; i <= SIM_SERVER_MAX; i++)
        if (has_lasted(l, serving_ms[(asked_server + i) % SIM_SERVER_MAX], HEALTH_NOTICE_MS))
            return &l->sim->servers[(asked_server + i) % SIM_SERVER_MAX];
    return NULL;
}

void health_look(struct sim *sim, const struct health_facts *facts)
{
    struct look l = {.sim = sim, .facts = facts};
    for (unsigned i = 0; i < SIM_SERVER_MAX; i++)
        track(&l, &serving_ms[i], (facts->serving >> i & 1) != 0);
    /* An election or a join can begin and end between two looks. */
    const bool sound = facts->sound && readiness_changes == sim->readiness_changes;
    readiness_changes = sim->readiness_changes;
    cluster_troubled |= sound_ms != 0 && !sound;
    track(&l, &sound_ms, sound);
    l.server = facts->serving != 0 ? &sim->servers[__builtin_ctz(facts->serving)] : NULL;
    for (int i = 0; i < facts->router_count; i++)
        watch_contacts(&l, i);
    uint64_t digest = 0;
    for (int i = 0; i < facts->router_count; i++) {
        watch_router(&l, i);
        digest = digest << 4 | (watches[i].due + 8U * (watches[i].healthy || watches[i].forgotten));
    }
    looked_ms = sim->now_ms;
    latest_facts = *facts;
    health_log_truth = branch_truth;
    l.server = next_server(&l);
    if (l.server == NULL || (digest == asked_digest && sim->now_ms < asked_ms + ASK_EVERY_MS))
        return;
    asked_server = (unsigned)l.server->index;
    asked_ms = sim->now_ms;
    asked_digest = digest;
    compare(&l);
}
