/* run.c - one seed: the first cluster, its group and members, and one or two scenarios.
 *
 * The simulator replaces TLS, the HTTP server and the packet path, so it cannot test a rotation of the
 * cluster CA. All servers and members run the current code. */
#include <string.h>

#include "cluster/cluster_admin.h"
#include "server/rest/rest.h"
#include "tests/sim/product/one_cluster/estate.h"

enum { SHORT_TEK_S = 300, SHORT_KEK_S = 420, REPLAY_WINDOW_MS = 5000, KEYS_MS = 5000, SPARE_MACHINES = 2 };
enum { HOUR_S = 3600, DAY_S = 86400 };

static const struct scenario {
    const char *name;
    unsigned weight, needs;
    void (*play)(struct estate *e);
} scenarios[] = {
#define SCENARIO(name, weight, needs) {#name, weight, needs, play_##name},
#include "tests/sim/product/one_cluster/scenarios.def"
};

void run_during(struct estate *e, uint64_t duration_ms)
{
    sim_run(e->sim, e->sim->now_ms + duration_ms);
}

int draw_one(struct estate *e, unsigned set)
{
    for (unsigned skip = draw(e, (unsigned)count_of(set)); skip > 0; skip--)
        set &= set - 1;
    return set != 0 ? __builtin_ctz(set) : NONE;
}

unsigned draw_some(struct estate *e, unsigned set)
{
    return set & (unsigned)sim_random(e->sim);
}

uint64_t draw_delay_ms(struct estate *e, unsigned max_ms)
{
    static const unsigned divisors[] = {1, 1, 8, 200};
    return draw(e, max_ms / divisors[draw(e, ARRAY_LEN(divisors))] + 1);
}

static void on_look(struct sim *sim, void *arg, bool live)
{
    if (!live)
        return;
    keys_look(arg);
    harm_check_traffic(arg);
    servers_look(arg);
    servers_compare_health(arg);
    sim_at(sim, sim->now_ms + LOOK_MS, -1, on_look, arg);
}

void run_settle(struct estate *e)
{
    network_heal(e);
    machines_erase(e, ((1U << SIM_SERVER_MAX) - 1) & ~machines_of(e, e->current));
    /* A restored cluster that met its predecessor before any member moved is a rehearsal until it is restarted. */
    if (branches_of(e, e->current) == 0)
        machines_crash(e, machines_of(e, e->current), false);
    machines_start(e, machines_of(e, e->current));
    membership_reconcile(e);
    branches_restart(e, 1U << draw(e, (unsigned)e->branch_count));
    expect_talk(e, "only one cluster is left and a member has restarted");
    expect_healthy(e);
}

static json_t *group_settings(struct estate *e, const char *protocol, unsigned needs)
{
    const bool varied = settings_are(SETTINGS_VARIED);
    struct group_config config = settings_group(SHORT_TEK_S);
    if (varied && draw(e, 3) != 0) {
        config.tek_lifetime_s = HOUR_S;
        config.kek_lifetime_s = DAY_S;
    } else if (varied) {
        config.kek_lifetime_s = SHORT_KEK_S;
    }
    settings_fit_reserve(&config);
    if ((needs & NEEDS_GCM) != 0 || (varied && draw(e, 2) == 0)) {
        config.suite = (struct esp_suite){ESP_AES_GCM_16, 128, AUTH_NONE};
        config.sid_bits = draw(e, 2) == 0 ? 8 : 16;
    }
    if (varied && draw(e, 4) == 0)
        config.rekey_group = sim_cast_group();
    if (((needs & NEEDS_REPLAY) != 0 && config.sid_bits != 0) || (varied && draw(e, 3) == 0)) {
        config.replay_window_ms = REPLAY_WINDOW_MS;
        config.replay_attribute = SAT_ATTR_REPLAY_DEFAULT;
    }
    e->sid_bits = config.sid_bits;
    e->has_default_replay = config.sid_bits == 0 && config.replay_window_ms == 0;
    tally(config.sid_bits != 0 ? "counter-mode group with" : "CBC group with", protocol);
    json_t *group = settings_json(&config);
    json_object_set_new(group, "identity", json_integer(sim_group_number));
    json_object_set_new(group, "protocol", json_string(protocol));
    return group;
}

static void deploy(struct estate *e, unsigned needs)
{
    static const char *const protocols[] = {"gdoi", "gikev2", "both", "both"};
    static const int sizes[] = {3, 3, 3, 4, 5}, small_sizes[] = {1, 1, 3};
    struct sim *sim = e->sim;
    const char *protocol = protocols[settings_are(SETTINGS_VARIED) ? draw(e, ARRAY_LEN(protocols)) : 0];
    int size = (needs & NEEDS_PEERS) != 0 ? sizes[draw(e, ARRAY_LEN(sizes))]
                                          : small_sizes[draw(e, ARRAY_LEN(small_sizes))];
    e->gdoi_only = strcmp(protocol, "gdoi") == 0;
    e->named = draw(e, 4) < ((needs & NEEDS_NAMES) != 0 ? 3U : 1U);
    e->listed = size + SPARE_MACHINES;
    sim->server_count = SIM_SERVER_MAX;
    for (int i = 0; i < SIM_SERVER_MAX; i++) {
        server_init(sim, i);
        machine_prepare(e, i);
    }
    link_init(sim);
    e->current = machine_begin_cluster(e, 0, NONE);
    machines_grow(e, e->current, size);
    SIM_UNTIL(sim, cluster_state(sim->servers[0].cluster)->level == CLUSTER_LEVEL);
    json_t *group = group_settings(e, protocol, needs);
    struct rest_call *call = request(e, 0, "PATCH", "/v1/policy",
                                     json_pack("{s:{s:{s:s}}, s:{s:o}}", "psk", "10.1.30.0/24", "secret",
                                               branch_secret, "groups", SIM_GROUP, group));
    EXPECT(e, "formation", succeeded(call), "the policy is rejected: %s", json_dumps(call->response, 0));
    run_during(e, KEYS_MS);
    e->first_backup = request_backup(e, e->current);
    branches_open(e, protocol);
    sim_at(sim, sim->now_ms, -1, on_look, e);
    expect_talk(e, "the members have started");
    expect_healthy(e);
}

static const struct scenario *find_scenario(const char *name)
{
    for (size_t i = 0; i < ARRAY_LEN(scenarios); i++)
        if (strcmp(scenarios[i].name, name) == 0)
            return &scenarios[i];
    return NULL;
}

static const struct scenario *draw_scenario(struct estate *e)
{
    unsigned total = 0;
    for (size_t i = 0; i < ARRAY_LEN(scenarios); i++)
        total += scenarios[i].weight;
    const struct scenario *scenario = scenarios;
    for (unsigned at = draw(e, total); at >= scenario->weight; scenario++)
        at -= scenario->weight;
    return scenario;
}

static void play(struct estate *e, const struct scenario *scenario)
{
    e->scenario = scenario->name;
    sim_trace(e->sim, "scenario %s", scenario->name);
    if ((scenario->needs & NEEDS_PEERS) != 0)
        machines_grow(e, e->current, 3);
    e->steady = branches_all(e);
    scenario->play(e);
    run_settle(e);
    e->first_backup.file.len = 0;
    tally("scenario", scenario->name);
}

static void run_seed(struct sim *sim, const char *only)
{
    struct estate *e = sim->one_cluster = sim_alloc(sizeof(*e));
    e->sim = sim;
    e->scenario = "deployment";
    const struct scenario *first = only != NULL ? find_scenario(only) : draw_scenario(e);
    const struct scenario *second = only == NULL && draw(e, 5) == 0 ? draw_scenario(e) : NULL;
    if (only == NULL && second == NULL && health_wants_scenario(sim))
        second = find_scenario("drill");
    if ((first->needs & NEEDS_REPORTS) != 0)
        health_use_short_interval();
    deploy(e, first->needs | (second != NULL ? second->needs : 0));
    play(e, first);
    if (second != NULL)
        play(e, second);
    if (health_interval_s(sim) == HEALTH_SHORT_INTERVAL_S) /* Every router must be healthy again. */
        run_during(e, health_recovery_ms(sim));
}

static void trace_answer(struct rest_call *call)
{
    const char *detail = json_string_value(json_object_get(call->response, "detail"));
    if (strcmp(call->method, "GET") != 0)
        sim_trace(call->server->sim, "server %d answers %s with %u %s", call->server->index, call->path,
                  call->status, detail != NULL ? detail : "");
}

int one_cluster_seeds(const struct promise_options *options)
{
#define OPERATION_ROW(name) [ROW_##name] = &op_##name
    static const struct op_def *const operations[ROW_COUNT] = {
        OPERATION_ROW(cluster_token),     OPERATION_ROW(cluster_remove),   OPERATION_ROW(cluster_transfer),
        OPERATION_ROW(cluster_step_down), OPERATION_ROW(cluster_priority), OPERATION_ROW(cluster_hash),
        OPERATION_ROW(cluster_backup),    OPERATION_ROW(policy_patch),     OPERATION_ROW(rekey),

        OPERATION_ROW(signing_rotate),    OPERATION_ROW(group_accept)};
    static const struct sim_promise promise = {.option = "--one-cluster",
                                               .operations = operations,
                                               .run = run_seed,
                                               .applied = log_applied,
                                               .send = branches_hear,
                                               .answered = trace_answer,
                                               .stepped = log_stepped};
    if (options->only != NULL && find_scenario(options->only) == NULL) {
        fprintf(stderr, "--only: tests/sim/product/one_cluster/scenarios.def has no row %s\n", options->only);
        return 2;
    }
    return promise_seeds(&promise, options) ? 0 : 1;
}
