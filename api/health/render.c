/* render.c - a health report as JSON and as Prometheus metrics. */
#include <string.h>

#include "api/health/health_internal.h"
#include "api/http/api_calendar.h"
#include "api/view/view.h"
#include "api/view/view_doc.h"
#include "base/text/text_append.h"

enum { NETWORK_BITS_MIN = 8, EXTENT_MAX = 160 };

/* The values of the state metrics. Neither a cluster nor a server can be inactive. */
static const int gauges[HEALTH_STATE_COUNT] = {
    [HEALTH_UNKNOWN] = 1, [HEALTH_DEGRADED] = 2, [HEALTH_FAILED] = 3};
static const char *const scopes[] = {"server", "group", "group", "path", "registration", "member"};

static enum health_state worst_state(const struct health *health)
{
    enum health_state worst = HEALTH_HEALTHY;
    for (size_t i = 0; i <= health->group_count; i++)
        for (size_t cause = 0; cause < CAUSE_NONE; cause++)
            if (health->groups[i].problems[cause].count > 0 && health_causes[cause].state > worst)
                worst = health_causes[cause].state;
    return worst != HEALTH_INACTIVE ? worst : HEALTH_HEALTHY;
}

static json_t *network_json(const struct health_problem *problem)
{
    char text[PREFIX_TEXT_MAX];
    struct prefix network = problem->network;
    uint8_t mask[sizeof(network.addr.bytes)];
    if (problem->count < 2 || network.bits < NETWORK_BITS_MIN)
        return json_null();
    prefix_mask(&network, mask);
    for (size_t i = 0; i < sizeof(mask); i++)
        network.addr.bytes[i] &= mask[i];
    return json_string(prefix_format(&network, text));
}

static void add_extent(char out[EXTENT_MAX], size_t count, size_t total, const char *singular,
                       const char *plural)
{
    const char *comma = out[0] != '\0' ? ", " : "";
    if (count > 0 && total > 0)
        text_append(out, EXTENT_MAX, "%s%zu of %zu %s", comma, count, total, total == 1 ? singular : plural);
    else if (count > 0)
        text_append(out, EXTENT_MAX, "%s%zu %s", comma, count, count == 1 ? singular : plural);
}

static size_t count_in_scope(const struct health_group *group, enum health_scope scope)
{
    size_t count = 0;
    for (size_t cause = 0; cause < CAUSE_NONE; cause++)
        count += health_causes[cause].scope == scope ? group->problems[cause].count : 0;
    return count;
}

/* How much of the network the problems affect, such as "1 of 3 key servers, 2 of 40 branches". */
static json_t *extent_json(const struct health *health)
{
    char text[EXTENT_MAX] = "";
    size_t servers = 0, groups = 0, branches = 0, credentials = 0, paths = 0;
    for (size_t i = 0; i < health->server_count; i++)
        servers += memchr(health->servers[i].has_cause, true, CAUSE_NONE) != NULL;
    for (size_t i = 0; i <= health->group_count; i++) {
        groups += count_in_scope(&health->groups[i], SCOPE_GROUP) > 0;
        credentials += count_in_scope(&health->groups[i], SCOPE_CREDENTIAL);
        paths += count_in_scope(&health->groups[i], SCOPE_PATH);
    }
    for (size_t state = 0; state < HEALTH_STATE_COUNT; state++)
        branches += health->branches.states[state];
    add_extent(text, servers, health->server_count, "key server", "key servers");
    add_extent(text, groups, health->group_count, "group", "groups");
    add_extent(text, health->branches.attention, branches, "branch", "branches");
    add_extent(text, paths, 0, "path", "paths");
    add_extent(text, health->unlisted_count, 0, "unlisted peer", "unlisted peers");
    add_extent(text, credentials, 0, "credential", "credentials");
    return text[0] != '\0' ? json_string(text) : json_null();
}

json_t *health_verdict_json(const struct health *health, const struct health_verdict *verdict,
                            const struct addr *address)
{
    const struct cause_info *info = &health_causes[verdict->cause];
    char remedy[REMEDY_MAX];
    remedy_for_router(health, verdict, address, remedy);
    return json_pack("{s:s, s:s?, s:s?, s:s?, s:o, s:o, s:I}", "state", health_state_name(verdict->state),
                     "cause", info->name, "summary", info->summary, "remedy",
                     info->remedy != NULL ? remedy : NULL, "reason", view_text(verdict->reason), "since",
                     view_time(verdict->since_ms), "evidence_age_s",
                     (json_int_t)seconds_between(verdict->evidence_ms, health->now_ms));
}

static json_t *problem_json(const struct health *health, const struct health_group *group, size_t cause)
{
    const struct cause_info *info = &health_causes[cause];
    const struct health_problem *problem = &group->problems[cause];
    char remedy[REMEDY_MAX];
    remedy_for_problem(health, cause, problem, remedy);
    return json_pack("{s:s, s:s, s:s, s:s, s:s, s:s?, s:I, s:o, s:I, s:o, s:O}", "state",
                     health_state_name(info->state), "cause", info->name, "scope", scopes[info->scope],
                     "summary", info->summary, "remedy", remedy, "group",
                     group != health->groups ? group->name : NULL, "count", (json_int_t)problem->count,
                     "since", view_time(problem->since_ms), "evidence_age_s",
                     (json_int_t)seconds_between(problem->evidence_ms, health->now_ms), "network",
                     network_json(problem), "examples", problem->examples);
}

static json_t *states_json(const uint32_t counts[HEALTH_STATE_COUNT])
{
    return json_pack("{s:I, s:I, s:I, s:I, s:I}", "healthy", (json_int_t)counts[HEALTH_HEALTHY], "inactive",
                     (json_int_t)counts[HEALTH_INACTIVE], "unknown", (json_int_t)counts[HEALTH_UNKNOWN],
                     "degraded", (json_int_t)counts[HEALTH_DEGRADED], "failed",
                     (json_int_t)counts[HEALTH_FAILED]);
}

json_t *health_counts_json(const struct health_counts *counts)
{
    json_int_t total = 0;
    for (size_t state = 0; state < HEALTH_STATE_COUNT; state++)
        total += counts->states[state];
    json_t *json = json_pack("{s:I, s:I, s:I}", "total", total, "attention", (json_int_t)counts->attention,
                             "never_connected", (json_int_t)counts->never_connected);
    if (json_object_update_new(json, states_json(counts->states)) == 0)
        return json;
    json_decref(json);
    return NULL;
}

json_t *health_problems_json(const struct health *health, enum health_state worst, enum health_state best)
{
    json_t *problems = json_array();
    for (enum health_state state = worst; state >= best; state--)
        for (size_t cause = 0; cause < CAUSE_NONE; cause++)
            for (size_t i = 0; i <= health->group_count; i++)
                if (health_causes[cause].state == state && health->groups[i].problems[cause].count > 0)
                    problems = view_append(problems, problem_json(health, &health->groups[i], cause));
    return problems;
}

static json_t *anti_replay_json(const struct health *health, const struct health_group *group)
{
    const struct api_group facts = api_health_group(&health->server, group->id);
    const char *reason =
        facts.replay_absence[0] != '\0' ? facts.replay_absence : "it has just been turned off";
    return json_pack("{s:I, s:o}", "window_ms", (json_int_t)group->replay_window_ms, "reason",
                     group->replay_window_ms != 0 ? json_null() : view_text(reason));
}

static json_t *group_json(const struct health *health, const struct health_group *group)
{
    const json_int_t left_s = (json_int_t)seconds_between(health->now_ms, group->stop_ms);
    return json_pack("{s:s, s:I, s:I, s:I, s:o, s:o, s:I, s:o, s:o, s:o}", "name", group->name,
                     "tek_remaining_s", (json_int_t)group->tek_remaining_s, "kek_remaining_s",
                     (json_int_t)group->kek_remaining_s, "reserve_s", (json_int_t)group->reserve_s,
                     "traffic_stops_at", view_time(group->stop_ms), "traffic_stops_in_s",
                     health->server.state_in_doubt ? json_null() : json_integer(left_s), "members_cut_off",
                     (json_int_t)group->cut_off, "members", states_json(group->members), "rollout",
                     rollout_json(group), "anti_replay", anti_replay_json(health, group));
}

static json_t *servers_json(const struct health *health)
{
    json_t *list = json_array();
    for (const struct health_server *s = health->servers; s < health->servers + health->server_count; s++)
        list = view_append(
            list, json_pack("{s:s, s:o, s:b, s:s, s:s?, s:o, s:I}", "name", s->name, "node_id",
                            view_hex(s->id, NODE_ID_LEN, ""), "self", s->self, "state",
                            health_state_name(s->worst.state), "cause", health_causes[s->worst.cause].name,
                            "reason", view_text(s->worst.reason), "evidence_age_s",
                            (json_int_t)seconds_between(s->worst.evidence_ms, health->now_ms)));
    return list;
}

json_t *health_report_json(const struct health *health)
{
    if (health->out_of_memory)
        return NULL;
    json_t *groups = json_array();
    for (size_t i = 1; i <= health->group_count; i++)
        groups = view_append(groups, group_json(health, &health->groups[i]));
    json_int_t servers = health->cluster.node_count > 0 ? (json_int_t)health->cluster.node_count : 1;
    json_int_t reachable =
        health->server.removed ? 1 : servers - health->groups[0].problems[CAUSE_PEER_UNREACHABLE].count;
    json_t *paths = json_pack("{s:I, s:I}", "sites", (json_int_t)health->sites, "verified",
                              (json_int_t)health->verified_sites);
    return json_pack("{s:s, s:o, s:o, s:{s:I, s:I, s:b, s:I, s:b, s:o}, s:o, s:o, s:o, s:o, s:o, s:O, s:I}",
                     "state", health_state_name(worst_state(health)), "extent", extent_json(health), "now",
                     view_time(health->now_ms), "servers", "count", servers, "reachable", reachable, "quorum",
                     health->server.has_quorum, "failures_tolerated", (json_int_t)health->failures_tolerated,
                     "host_failure_tolerated", health->host_failure_tolerated, "list", servers_json(health),
                     "groups", groups, "branches", health_counts_json(&health->branches), "paths", paths,
                     "problems", health_problems_json(health, HEALTH_FAILED, HEALTH_UNKNOWN), "inactive",
                     health_problems_json(health, HEALTH_INACTIVE, HEALTH_INACTIVE), "warnings",
                     health->warnings, "omitted", (json_int_t)health->observations.omitted);
}

json_t *health_troubles_json(const struct health *health, size_t group)
{
    json_t *troubles = health->out_of_memory ? NULL : json_array();
    for (size_t cause = 0; cause < CAUSE_NONE; cause++) {
        const struct health_problem *problem = &health->groups[1 + group].problems[cause];
        if (problem->count > 0 && health_causes[cause].scope >= SCOPE_REGISTRATION &&
            health_causes[cause].state != HEALTH_INACTIVE)
            troubles = view_append(troubles,
                                   json_pack("{s:s, s:I, s:o, s:o, s:O}", "trouble",
                                             health_causes[cause].name, "members", (json_int_t)problem->count,
                                             "since", view_time(problem->since_ms), "network",
                                             network_json(problem), "examples", problem->examples));
    }
    return troubles;
}

static void put_header(FILE *out, const char *name, const char *help)
{
    fprintf(out, "# HELP %s %s\n# TYPE %s gauge\n", name, help, name);
}

static void put_servers(const struct health *health, FILE *out)
{
    const struct health_server *first = health->servers, *end = first + health->server_count, *s;
    put_header(out, "quorate_server_health_state",
               "Health of each key server: 0 healthy, 1 unknown, 2 degraded, 3 failed.");
    for (s = first; s < end; s++)
        fprintf(out, "quorate_server_health_state{server=\"%s\"} %d\n", s->name, gauges[s->worst.state]);
    put_header(out, "quorate_server_problems", "Causes that affect each key server.");
    for (s = first; s < end; s++)
        for (size_t cause = 0; cause < CAUSE_NONE; cause++)
            if (s->has_cause[cause])
                fprintf(out, "quorate_server_problems{server=\"%s\",cause=\"%s\",state=\"%s\"} 1\n", s->name,
                        health_causes[cause].name, health_state_name(health_causes[cause].state));
}

static void put_outlook(const struct health *health, FILE *out)
{
    const struct health_group *first = health->groups + 1, *end = first + health->group_count, *g;
    put_header(out, "quorate_server_failures_tolerated",
               "Further key servers that can fail without ending rekeys.");
    fprintf(out, "quorate_server_failures_tolerated %u\n", health->failures_tolerated);
    put_header(out, "quorate_key_reserve_seconds",
               "How long a group's traffic outlasts the key servers, at least.");
    for (g = first; g < end; g++)
        fprintf(out, "quorate_key_reserve_seconds{group=\"%s\"} %u\n", g->name, g->reserve_s);
    put_header(out, "quorate_traffic_stop_timestamp_seconds",
               "When a group's traffic stops without a further rekey.");
    for (g = first; g < end; g++)
        if (g->stop_ms != 0)
            fprintf(out, "quorate_traffic_stop_timestamp_seconds{group=\"%s\"} %llu\n", g->name,
                    (unsigned long long)api_calendar_ms(g->stop_ms) / 1000);
}

bool health_put_metrics(const struct health *health, FILE *out)
{
    const struct health_group *first = health->groups + 1, *end = first + health->group_count, *g;
    put_header(out, "quorate_health_state", "Overall health: 0 healthy, 1 unknown, 2 degraded, 3 failed.");
    fprintf(out, "quorate_health_state %d\n", gauges[worst_state(health)]);
    put_header(out, "quorate_health_problems", "Servers, groups or members that are affected by a cause.");
    for (g = health->groups; g < end; g++)
        for (const struct cause_info *info = health_causes; info->name != NULL; info++)
            if (g->problems[info - health_causes].count > 0 && info->state != HEALTH_INACTIVE)
                fprintf(out,
                        "quorate_health_problems{cause=\"%s\",scope=\"%s\",state=\"%s\",group=\"%s\"} %u\n",
                        info->name, scopes[info->scope], health_state_name(info->state), g->name,
                        g->problems[info - health_causes].count);
    put_servers(health, out);
    put_outlook(health, out);
    put_header(out, "quorate_health_members", "Members by health state.");
    for (g = first; g < end; g++)
        for (size_t state = 0; state < HEALTH_STATE_COUNT; state++)
            fprintf(out, "quorate_health_members{group=\"%s\",state=\"%s\"} %u\n", g->name,
                    health_state_name(state), g->members[state]);
    put_header(out, "quorate_branches", "Routers in the branch list, by health state.");
    for (size_t state = 0; state < HEALTH_STATE_COUNT; state++)
        fprintf(out, "quorate_branches{state=\"%s\"} %u\n", health_state_name(state),
                health->branches.states[state]);
    put_header(out, "quorate_sites", "Sites that are expected to protect traffic.");
    fprintf(out, "quorate_sites %u\n", health->sites);
    put_header(out, "quorate_sites_verified", "Sites that path probes currently leave and reach.");
    fprintf(out, "quorate_sites_verified %u\n", health->verified_sites);
    put_header(out, "quorate_key_remaining_seconds", "Time until a group's last TEK or its KEK expires.");
    for (g = first; g < end; g++)
        fprintf(out,
                "quorate_key_remaining_seconds{group=\"%s\",key=\"tek\"} %llu\n"
                "quorate_key_remaining_seconds{group=\"%s\",key=\"kek\"} %llu\n",
                g->name, (unsigned long long)g->tek_remaining_s, g->name,
                (unsigned long long)g->kek_remaining_s);
    return !health->out_of_memory && ferror(out) == 0;
}
