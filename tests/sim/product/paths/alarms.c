/* alarms.c - reads the alarms about routers and paths from health, the list of branches and the list of paths. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/product/paths/network.h"

static const char *text_at(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text != NULL ? text : "";
}

static bool is_either(const char *text, const char *a, const char *b)
{
    return strcmp(text, a) == 0 || strcmp(text, b) == 0;
}

/* Returns the router whose identity the text starts with. */
static const struct edge_router *router_named(const struct network *n, const char *text)
{
    for (const struct edge_router *r = n->routers; r < n->routers + n->router_count; r++)
        if (strncmp(text, r->identity, strlen(r->identity)) == 0)
            return r;
    sim_violation(n->sim, "alarm text", "%s: \"%s\" names no router", n->title, text);
}

static const char *find_words(const struct network *n, const char *text, const char *words)
{
    const char *at = strstr(text, words);
    EXPECT(n, "alarm text", at != NULL, "\"%s\" lacks \"%s\"", text, words);
    return at;
}

static unsigned size_in(const struct network *n, const char *detail)
{
    const char *at = find_words(n, detail, " bytes");
    while (at > detail && isdigit((unsigned char)at[-1]))
        at--;
    return (unsigned)strtoul(at, NULL, 10);
}

static unsigned directions_in(const struct network *n, const char *detail)
{
    if (strstr(detail, "from it to") != NULL)
        return TO_PEERS;
    if (strstr(detail, "to it from") != NULL)
        return FROM_PEERS;
    find_words(n, detail, "both directions");
    return BOTH_WAYS;
}

struct alarm alarms_parse(const struct network *n, const char *identity, const char *cause,
                          const char *detail)
{
    struct alarm alarm = {.kind = ALARM_OTHER, .cause = cause, .detail = detail};
    if (is_either(cause, "unreachable", "no-report")) {
        alarm.kind = ALARM_DEAD;
    } else if (is_either(cause, "site-paths-broken", "path-broken")) {
        alarm.kind = ALARM_LOSS;
    } else if (is_either(cause, "site-mtu", "path-mtu")) {
        alarm.kind = ALARM_LIMIT;
        alarm.size = size_in(n, detail);
    }
    if (is_either(cause, "path-broken", "path-mtu")) {
        const char *ends = find_words(n, detail, "from ") + strlen("from ");
        alarm.from = router_named(n, ends);
        alarm.to = router_named(n, find_words(n, ends, " to ") + strlen(" to "));
    } else {
        alarm.router = router_named(n, identity);
        alarm.directions =
            alarm.kind == ALARM_LOSS || alarm.kind == ALARM_LIMIT ? directions_in(n, detail) : 0;
    }
    return alarm;
}

/* Applies a planted bug. Returns false if it hides the alarm. */
static bool distort(const struct network *n, struct alarm *alarm)
{
    enum sim_plant plant = n->sim->plant;
    const struct edge_router *from = alarm->from;
    if (plant == PLANT_REVERSED_PATH) {
        alarm->from = alarm->to;
        alarm->to = from;
    }
    if (plant == PLANT_WRONG_SITE && alarm->router != NULL)
        alarm->router = &n->routers[(alarm->router->site + 1) % n->site_count];
    if (plant == PLANT_WRONG_SIZE)
        alarm->size = n->faults[0].limit + 1;
    return plant != PLANT_HIDDEN_PATH && (plant != PLANT_FLAPPING_PATH || n->looks % 2 == 0);
}

static void add(struct alarms *alarms, const struct network *n, struct alarm alarm)
{
    EXPECT(n, "no false alarm", alarms->count < ALARMS_MAX, "there are more than %d alarms", ALARMS_MAX);
    if (distort(n, &alarm))
        alarms->list[alarms->count++] = alarm;
}

static void read_problem(struct alarms *out, const struct network *n, const json_t *problem)
{
    const json_t *examples = json_object_get(problem, "examples");
    const char *cause = text_at(problem, "cause");
    if (strcmp(text_at(problem, "scope"), "member") != 0 && !is_either(cause, "path-broken", "path-mtu"))
        return;
    EXPECT(n, "no missed failure", strcmp(text_at(out->health.response, "state"), "healthy") != 0,
           "the state is healthy despite %s", cause);
    for (size_t i = 0; i < json_array_size(examples); i++) {
        const json_t *example = json_array_get(examples, i);
        struct alarm alarm = alarms_parse(n, text_at(example, "identity"), cause, text_at(example, "detail"));
        alarm.is_problem = true;
        add(out, n, alarm);
    }
}

static void read_branch(struct alarms *out, const struct network *n, const json_t *row)
{
    const json_t *health = json_object_get(row, "health");
    const char *cause = text_at(health, "cause");
    if (!is_either(text_at(health, "state"), "healthy", "inactive") && cause[0] != '\0')
        add(out, n, alarms_parse(n, text_at(row, "identity"), cause, text_at(health, "reason")));
}

static void read_path(struct alarms *out, const struct network *n, const json_t *row)
{
    const char *state = text_at(row, "state");
    struct alarm alarm = {.kind = strcmp(state, "limited") == 0 ? ALARM_LIMIT : ALARM_LOSS,
                          .cause = state,
                          .detail = text_at(json_object_get(row, "to"), "branch"),
                          .size = (unsigned)json_integer_value(json_object_get(row, "largest_packet"))};
    alarm.from = router_named(n, text_at(json_object_get(row, "from"), "branch"));
    alarm.to = router_named(n, alarm.detail);
    add(out, n, alarm);
}

static const json_t *fetch(struct rest_call *call, struct sim_server *server, const char *path,
                           const char *key)
{
    *call = (struct rest_call){.method = "GET", .server = server};
    snprintf(call->path, sizeof(call->path), "%s", path);
    rest_start(call);
    const json_t *rows = json_object_get(call->response, key);
    EXPECT(server->sim->paths, "request", json_is_array(rows), "%s returns no %s", path, key);
    return rows;
}

static unsigned read_routers(const struct network *n, const json_t *rows)
{
    unsigned set = 0;
    for (size_t i = 0; i < json_array_size(rows); i++)
        set |= 1U << (router_named(n, text_at(json_array_get(rows, i), "identity")) - n->routers);
    return set;
}

static unsigned read_verified_sites(const struct network *n, struct sim_server *server,
                                    const json_t *branches)
{
    struct rest_call call;
    const json_t *unverified = fetch(&call, server, "/v1/branches?paths=unverified", "branches");
    unsigned sites = 0;
    EACH (router, read_routers(n, branches) & ~read_routers(n, unverified))
        sites |= 1U << n->routers[router].site;
    rest_close(&call);
    return sites;
}

void alarms_read(struct alarms *out, struct network *n, struct sim_server *server)
{
    const json_t *problems = fetch(&out->health, server, "/v1/health", "problems");
    const json_t *branches = fetch(&out->branches, server, "/v1/branches", "branches");
    const json_t *paths = fetch(&out->paths, server,
                                n->sim->plant == PLANT_FALSE_PATH ? "/v1/paths?state=unverified"
                                                                  : "/v1/paths?state=broken,limited",
                                "paths");
    out->count = 0;
    out->verified_sites = read_verified_sites(n, server, branches);
    for (size_t i = 0; i < json_array_size(problems); i++)
        read_problem(out, n, json_array_get(problems, i));
    for (size_t i = 0; i < json_array_size(branches); i++)
        read_branch(out, n, json_array_get(branches, i));
    for (size_t i = 0; i < json_array_size(paths); i++)
        read_path(out, n, json_array_get(paths, i));
}

void alarms_close(struct alarms *alarms)
{
    rest_close(&alarms->health);
    rest_close(&alarms->branches);
    rest_close(&alarms->paths);
}
