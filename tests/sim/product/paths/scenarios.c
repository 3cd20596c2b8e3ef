/* scenarios.c - what a seed does. "--only outbound,ipv6,failover" fixes some of its choices. */
#include <string.h>

#include "server/rest/rest.h"
#include "tests/sim/product/paths/network.h"
#include "tests/sim/product/promise/health.h"

enum { SETTLE_MS = 360000, RESTART_MS_MAX = 10000, LOSS_PER_MILLE = 50 };

enum fault_kind { DEAD, OUTBOUND, INBOUND, TWO_WAY, PAIR, SIZE, PAIR_SIZE };
enum disturbance { UNDISTURBED, FAILOVER, RESTART, JOIN, LASTING };

/* ---- choices ---- */

static bool lists(const char *list, const char *name, size_t len)
{
    for (const char *at = list; at != NULL && *at != '\0'; at += *at == ',') {
        if (strcspn(at, ",") == len && strncmp(at, name, len) == 0)
            return true;
        at += strcspn(at, ",");
    }
    return false;
}

static void note_choice(struct network *n, const char *name)
{
    size_t len = strlen(n->title);
    snprintf(n->title + len, sizeof(n->title) - len, "%s%s", len > 0 ? "," : "", name);
    tally("run with", name);
}

static unsigned choose(struct network *n, const char *const *names, unsigned count)
{
    unsigned choice = draw(n, count);
    for (unsigned i = 0; i < count; i++)
        choice = lists(n->only, names[i], strlen(names[i])) ? i : choice;
    note_choice(n, names[choice]);
    return choice;
}

/* Returns the position of the name that --only lists, or a random one. */
#define CHOOSE(n, ...)                                                                                       \
    choose((n), (const char *[]){__VA_ARGS__}, sizeof((const char *[]){__VA_ARGS__}) / sizeof(char *))

static unsigned draw_from(struct network *n, unsigned set)
{
    for (unsigned skip = draw(n, (unsigned)__builtin_popcount(set)); skip > 0; skip--)
        set &= set - 1;
    return (unsigned)__builtin_ctz(set);
}

static struct edge_router *draw_router(struct network *n)
{
    return &n->routers[draw(n, n->router_count)];
}

/* ---- steps ---- */

static void add_sites(struct network *n, unsigned least)
{
    unsigned spread = draw(n, 2) == 0 ? 3 : SITES_MAX - least;
    for (unsigned count = least + draw(n, spread); count > 0; count--)
        network_add_router(n, n->site_count);
}

static void settle(struct network *n)
{
    network_start_routers(n);
    advance(n, SETTLE_MS + draw(n, SETTLE_MS));
}

/* Without this check, agents that send no probes would pass most of the others. */
static void expect_neighbours(struct network *n, unsigned sites)
{
    int least = MIN(2, __builtin_popcount(sites) - 1);
    EACH (family, n->families) {
        EACH (site, all_sites(n)) {
            unsigned set = paths_oracle_neighbours(n, family, site);
            EXPECT(n, "neighbours",
                   has_bit(sites, site) ? __builtin_popcount(set) >= least && (set & ~sites) == 0 : set == 0,
                   "site %u probes the set %#x, and the set %#x takes part", site, set, sites);
        }
    }
}

static void plant_fault(struct network *n, enum fault_kind kind, unsigned site)
{
    struct wan_fault *f = &n->faults[n->fault_count++];
    unsigned family = draw_from(n, n->families);
    *f = (struct wan_fault){.site = site,
                            .peers = ~(1U << site),
                            .families = n->families,
                            .is_dead = kind == DEAD,
                            .began_ms = n->sim->now_ms};
    f->directions = kind == OUTBOUND  ? TO_PEERS
                    : kind == INBOUND ? FROM_PEERS
                    : kind < PAIR     ? BOTH_WAYS
                                      : 1 + draw(n, BOTH_WAYS);
    if (kind != DEAD && draw(n, 3) == 0)
        f->families = 1U << family;
    if (kind == SIZE || kind == PAIR_SIZE)
        f->limit = PROBES_FULL_LEN - 1 - draw(n, 200);
    if (kind == PAIR || kind == PAIR_SIZE) {
        unsigned neighbours = paths_oracle_neighbours(n, family, site);
        f->peers = 1U << draw_from(n, neighbours != 0 ? neighbours : all_sites(n) & f->peers);
    }
    sim_trace(n->sim, "fault %u: site %u of %u%s, peers %#x, directions %u, families %u, limit %u",
              n->fault_count - 1, site, n->site_count, f->is_dead ? " is dead" : "", f->peers & all_sites(n),
              f->directions, f->families, f->limit);
}

static void await_alarms(struct network *n)
{
    advance(n, MINUTE_MS + (n->faults[0].limit + n->faults[1].limit > 0 ? LIMIT_SHOWN_MS : LOSS_SHOWN_MS));
}

static void repair(struct network *n)
{
    for (unsigned i = 0; i < n->fault_count; i++) {
        sim_trace(n->sim, "fault %u is repaired", i);
        if (n->faults[i].shown_ms == 0)
            tally("case", "a fault left no evidence");
        n->faults[i].repaired_ms = n->sim->now_ms;
        advance(n, MINUTE_MS + (n->faults[i].is_dead ? 2 * SECOND_MS * REPORT_INTERVAL_S : CLEARED_MS));
    }
}

static void disturb(struct network *n, enum disturbance disturbance)
{
    struct wan_fault *f = &n->faults[0];
    if (disturbance == FAILOVER) {
        network_fail_over(n);
    } else if (disturbance == RESTART) {
        unsigned near = paths_oracle_neighbours(n, draw_from(n, f->families), f->site) | 1U << f->site;
        network_restart_agent(&n->routers[draw_from(n, near)], draw(n, RESTART_MS_MAX));
    } else if (disturbance == JOIN) {
        f->may_be_bypassed = is_of_pair(f);
        network_add_router(n, n->site_count);
        network_start_routers(n);
    } else if (disturbance == LASTING) {
        advance(n, HOUR_MS);
    }
}

/* ---- scenarios with faults ---- */

static enum fault_kind choose_fault(struct network *n)
{
    return CHOOSE(n, "dead", "outbound", "inbound", "two_way", "pair", "size", "pair_size");
}

static void one_fault(struct network *n)
{
    enum fault_kind kind = choose_fault(n);
    enum disturbance disturbance = CHOOSE(n, "undisturbed", "failover", "restart", "join", "lasting");
    add_sites(n, 2);
    settle(n);
    expect_neighbours(n, all_sites(n));
    plant_fault(n, kind, draw(n, n->site_count));
    advance(n, draw(n, 5 * MINUTE_MS));
    disturb(n, disturbance);
    await_alarms(n);
    advance(n, SETTLE_MS);
    repair(n);
}

/* The faulty site is installed together with the others, or after them. */
static void from_the_start(struct network *n)
{
    enum fault_kind kind =
        OUTBOUND + CHOOSE(n, "outbound", "inbound", "two_way", "pair", "size", "pair_size");
    add_sites(n, 2);
    if (CHOOSE(n, "new_network", "new_site") == 1)
        settle(n);
    plant_fault(n, kind, network_add_router(n, n->site_count)->site);
    network_start_routers(n);
    await_alarms(n);
    advance(n, SETTLE_MS);
    repair(n);
    expect_neighbours(n, all_sites(n));
}

static void two_faults(struct network *n)
{
    static const enum fault_kind kinds[] = {DEAD, OUTBOUND, INBOUND, TWO_WAY, SIZE};
    add_sites(n, 6);
    settle(n);
    unsigned first = draw(n, n->site_count);
    plant_fault(n, kinds[CHOOSE(n, "dead", "outbound", "inbound", "two_way", "size")], first);
    advance(n, draw(n, 2) == 0 ? 0 : draw(n, MINUTE_MS));
    enum fault_kind second = CHOOSE(n, "and_dead", "and_outbound", "and_inbound", "and_two_way");
    plant_fault(n, second, draw_from(n, all_sites(n) & ~(1U << first)));
    await_alarms(n);
    advance(n, SETTLE_MS);
    repair(n);
}

static void faulty_neighbours(struct network *n)
{
    enum fault_kind kind = CHOOSE(n, "dead", "outbound", "inbound", "two_way");
    add_sites(n, 5);
    settle(n);
    unsigned neighbours = paths_oracle_neighbours(n, draw_from(n, n->families), 0);
    EXPECT(n, "neighbours", __builtin_popcount(neighbours) == FAULTS_MAX, "site 0 probes the set %#x",
           neighbours);
    EACH (site, neighbours)
        plant_fault(n, kind, site);
    await_alarms(n);
    advance(n, SETTLE_MS);
    repair(n);
}

static void new_neighbours(struct network *n)
{
    enum fault_kind kind = OUTBOUND + CHOOSE(n, "outbound", "inbound", "two_way");
    unsigned change = CHOOSE(n, "lan_flap", "probes_toggled", "growth");
    struct host *host = &n->routers[0].host;
    while (n->site_count < 3)
        network_add_router(n, n->site_count);
    settle(n);
    plant_fault(n, kind, 0);
    await_alarms(n);
    n->faults[0].may_be_bypassed = true;
    n->disturbed_ms = n->sim->now_ms + MINUTE_MS;
    if (change == 0) {
        struct site without_lan = {.host_name = "router", .is_probing = true};
        host_step(host, (struct agent_event){.kind = AGENT_EVENT_SITE, .site = &without_lan});
        advance(n, MINUTE_MS);
        host_step(host, (struct agent_event){.kind = AGENT_EVENT_SITE, .site = &host->site});
    } else if (change == 1) {
        network_set(n, "path_probes", json_string("off"));
        advance(n, MINUTE_MS);
        network_set(n, "path_probes", json_string("on"));
    } else {
        while (n->site_count < SITES_MAX)
            network_add_router(n, n->site_count);
    }
    settle(n);
    repair(n);
}

/* The backup router takes over. Either it does not probe, or the first router is gone and the line fails later. */
static void backup_router(struct network *n)
{
    bool is_metered = CHOOSE(n, "faulty_backup", "metered_backup") == 1;
    add_sites(n, 3);
    struct edge_router *first = &n->routers[0], *backup = network_add_router(n, 0);
    backup->host.site.is_probing = !is_metered;
    settle(n);
    first->is_standby = true;
    backup->is_standby = false;
    if (is_metered) {
        advance(n, 15 * MINUTE_MS);
        return;
    }
    first->absent_until_ms = TIME_NEVER;
    host_stop(&first->host);
    advance(n, 15 * MINUTE_MS);
    plant_fault(n, OUTBOUND + CHOOSE(n, "outbound", "inbound", "two_way"), 0);
    await_alarms(n);
    repair(n);
}

/* Unlike a crashed primary, one that was isolated remembers what it has logged. */
static void isolated_primary(struct network *n)
{
    enum fault_kind kind = choose_fault(n);
    add_sites(n, 2);
    settle(n);
    plant_fault(n, kind, draw(n, n->site_count));
    await_alarms(n);
    /* After a long isolation, all the reports that it has are overdue. */
    network_isolate_primary(n, CHOOSE(n, "brief", "long") == 0 ? (10 * SECOND_MS) + draw(n, 10 * MINUTE_MS)
                                                               : 15 * MINUTE_MS);
    advance(n, 17 * MINUTE_MS);
    repair(n);
    advance(n, SETTLE_MS);
}

static void broken_return(struct network *n)
{
    add_sites(n, 3);
    settle(n);
    plant_fault(n, DEAD, 0);
    await_alarms(n);
    n->faults[0].repaired_ms = n->sim->now_ms;
    plant_fault(n, TWO_WAY, 0);
    n->faults[1].families = n->families;
    network_restart_agent(&n->routers[0], SECOND_MS);
    advance(n, 12 * MINUTE_MS);
    n->faults[1].repaired_ms = n->sim->now_ms;
    advance(n, 12 * MINUTE_MS);
}

/* Each outage lasts long enough to be logged, and each recovery long enough to clear a first problem. */
static void flapping_site(struct network *n)
{
    enum { FLAPS = 20, MESSAGES_MAX = 16 };
    enum fault_kind kind = CHOOSE(n, "dead", "outbound", "inbound", "two_way");
    while (n->site_count < 4)
        network_add_router(n, n->site_count);
    settle(n);
    plant_fault(n, kind, 0);
    const struct wan_fault fault = n->faults[0];
    for (unsigned i = 0; i < FLAPS; i++) {
        n->faults[0] = fault;
        n->faults[0].began_ms = n->sim->now_ms;
        await_alarms(n);
        repair(n);
    }
    advance(n, HOUR_MS);
    EXPECT(n, "bounded log", health_log_count() >= 2 && health_log_count() <= MESSAGES_MAX,
           "%d outages cause %u messages", FLAPS, health_log_count());
}

/* ---- scenarios that must raise no path alarm ---- */

static void routine_event(struct network *n)
{
    unsigned kind = draw(n, 4);
    struct edge_router *router = draw_router(n);
    if (kind == 0)
        network_fail_over(n);
    else if (kind == 1)
        network_request(n, "POST", "/v1/groups/" SIM_GROUP "/rekey",
                        json_pack("{s:b}", "replace", draw(n, 2)));
    else
        network_restart_agent(router, draw(n, RESTART_MS_MAX));
}

static void routine(struct network *n, uint64_t duration_ms)
{
    for (uint64_t end_ms = n->sim->now_ms + duration_ms; n->sim->now_ms < end_ms;) {
        routine_event(n);
        settle(n);
    }
}

static void isolated_spokes(struct network *n)
{
    add_sites(n, 3);
    n->spokes = ~0U << draw(n, 3); /* The others are hubs. */
    settle(n);
    network_add_router(n, n->site_count);
    settle(n);
    routine(n, HOUR_MS);
    expect_neighbours(n, all_sites(n));
}

static void two_routers(struct network *n)
{
    bool via_lan = CHOOSE(n, "own_uplink", "via_lan") == 1,
         dies = CHOOSE(n, "switchover", "router_dies") == 1;
    add_sites(n, 2);
    EACH (site, 1 | draw(n, all_sites(n) + 1))
        network_add_router(n, site)->host.lacks_uplink = via_lan;
    settle(n);
    struct edge_router *pair[] = {&n->routers[0], &n->routers[n->site_count]};
    for (unsigned i = 0; i < 3; i++) {
        struct edge_router *old = pair[i % 2], *next = pair[1 - (i % 2)];
        sim_trace(n->sim, "router %s takes over from %s", next->identity, old->identity);
        next->is_standby = next->host.lacks_uplink = false;
        old->is_standby = true;
        old->host.lacks_uplink = via_lan;
        uint64_t duration_ms = draw(n, 20 * MINUTE_MS);
        if (dies) {
            old->absent_until_ms = n->sim->now_ms + duration_ms + CLEARED_MS;
            network_restart_agent(old, duration_ms);
        } else {
            advance(n, duration_ms);
        }
        settle(n);
    }
    expect_neighbours(n, all_sites(n));
    plant_fault(n, choose_fault(n), 0);
    await_alarms(n);
    repair(n);
}

static void rollout(struct network *n)
{
    static const char *const modes[] = {"receive-only", "passive", "encrypt", "passive",
                                        "receive-only", "passive", "encrypt"};
    add_sites(n, 2);
    n->routers[0].host.config.datapath.direction = CHOOSE(n, "group_mode", "own_passive", "own_receive_only");
    for (size_t i = 0; i < ARRAY_LEN(modes); i++) {
        network_set(n, "mode", json_string(modes[i]));
        network_start_routers(n);
        advance(n, MINUTE_MS + draw(n, SETTLE_MS));
    }
    n->routers[0].host.config.datapath.direction = DATAPATH_BOTH;
    network_restart_agent(&n->routers[0], 0);
    settle(n);
    expect_neighbours(n, all_sites(n));
}

/* Agents are downgraded to a version without sites, or their probes are switched off, and then the group's. */
static void opting_out(struct network *n)
{
    add_sites(n, 3);
    for (unsigned round = 0; round < 3; round++) {
        unsigned probing = draw(n, all_sites(n) + 1);
        probing |= draw(n, all_sites(n) + 1);
        EACH (site, all_sites(n)) {
            struct host *host = &n->routers[site].host;
            if (host->site.is_probing == has_bit(probing, site))
                continue;
            probes_attach(host, n->families, site, 0);
            host->site.is_probing = has_bit(probing, site);
            /* This imitates an older agent only at the first start. Later, it means that the site is unchanged. */
            if (!host->site.is_probing && draw(n, 2) == 0 && !host->running)
                host->site = (struct site){0};
            sim_trace(n->sim, "site %u: probing %d, reports a site %d", site, host->site.is_probing,
                      host->site.networks_len > 0);
            if (host->running)
                network_restart_agent(&n->routers[site], draw(n, RESTART_MS_MAX));
        }
        settle(n);
        advance(n, 2 * MINUTE_MS);
        expect_neighbours(n, probing);
    }
    network_set(n, "path_probes", json_string("off"));
    advance(n, 2 * MINUTE_MS);
    settle(n);
    expect_neighbours(n, 0);
    network_set(n, "path_probes", json_string("on"));
    settle(n);
}

static void mixed_intervals(struct network *n)
{
    static const uint32_t intervals_s[] = {10, 60, REPORT_INTERVAL_S, REPORT_INTERVAL_S, 900, 3600};
    add_sites(n, 3);
    EACH (site, all_sites(n))
        n->routers[site].host.config.report_interval_s = intervals_s[draw(n, ARRAY_LEN(intervals_s))];
    n->unheard_until_ms = TIME_NEVER; /* A failover can outlast three of the shortest intervals. */
    settle(n);
    network_add_router(n, n->site_count);
    settle(n);
    routine(n, HOUR_MS);
}

/* Keys with a shortened lifetime outlast a short outage, but not a long one. */
static void server_outage(struct network *n)
{
    bool crashes = CHOOSE(n, "servers_cut_off", "servers_down") == 1;
    uint64_t duration_ms = CHOOSE(n, "keys_last", "keys_expire") * HOUR_MS;
    duration_ms += draw(n, 30 * MINUTE_MS);
    add_sites(n, 2);
    settle(n);
    sim_trace(n->sim, "the key servers are lost for %u ms", (unsigned)duration_ms);
    n->unheard_until_ms = n->sim->now_ms + duration_ms + (2 * SECOND_MS * REPORT_INTERVAL_S);
    n->servers_unreachable = true;
    for (unsigned i = 0; i < SERVERS && crashes; i++)
        server_crash(&n->sim->servers[i], false, duration_ms);
    advance(n, duration_ms / 2);
    if (CHOOSE(n, "undisturbed", "restart") == 1)
        network_restart_agent(draw_router(n), 0);
    advance(n, duration_ms / 2);
    n->servers_unreachable = false;
    advance(n, 12 * MINUTE_MS);
    expect_neighbours(n, all_sites(n));
}

/* The liar claims an address on another site's LAN, on an unused one, or on one that contains all the others. */
static void claim_lan(struct network *n)
{
    struct host *host = &n->liar->host;
    unsigned lan = draw(n, n->site_count + 2), shorter = draw(n, 4) == 0 ? 8 : 0;
    sim_trace(n->sim, "the liar claims LAN %u, with a prefix that is %u bits shorter", lan, shorter);
    EACH (family, n->families) {
        host->site.addresses[family] = probes_address(family, lan, 2);
        host->site.addresses[family].bits -= shorter;
    }
    host_step(host, (struct agent_event){.kind = AGENT_EVENT_SITE, .site = &host->site});
}

static void liar(struct network *n)
{
    bool claims_lans = CHOOSE(n, "own_lan", "false_lan") == 1;
    uint64_t period_ms = CHOOSE(n, "slow_lies", "fast_lies") == 0 ? 20 * MINUTE_MS : 3 * MINUTE_MS;
    add_sites(n, 2);
    n->liar = draw_router(n);
    if (draw(n, 2) == 0)
        n->liar->host.config.report_interval_s = 10;
    settle(n);
    while (n->sim->now_ms < HOUR_MS + MINUTE_MS) {
        n->lie = draw(n, LIE_COUNT);
        sim_trace(n->sim, "router %s uses lie %d", n->liar->identity, n->lie);
        if (claims_lans)
            claim_lan(n);
        advance(n, draw(n, period_ms));
    }
}

static void lossy_hour(struct network *n)
{
    n->loss = LOSS_PER_MILLE;
    add_sites(n, 4);
    settle(n);
    routine(n, HOUR_MS);
    expect_neighbours(n, all_sites(n));
}

static void lossy_day(struct network *n)
{
    lossy_hour(n);
    routine(n, 23 * HOUR_MS);
    expect_neighbours(n, all_sites(n));
}

static void quiet_day(struct network *n)
{
    while (n->site_count < 3)
        network_add_router(n, n->site_count);
    settle(n);
    advance(n, 24 * HOUR_MS);
    expect_neighbours(n, all_sites(n));
    EXPECT(n, "no false message", health_log_count() == 0 && n->routers[0].host.agent.stats.rekeys > 0,
           "a day with %u rekeys has %u messages", (unsigned)n->routers[0].host.agent.stats.rekeys,
           health_log_count());
}

/* ---- one seed ---- */

/* Of every ROTATION consecutive seeds, a scenario gets its share. */
enum { ROTATION = 20 };
static const struct scenario {
    const char *name;
    void (*play)(struct network *n);
    unsigned share;
} scenarios[] = {
#define SCENARIO(name, share) {#name, name, share}
    SCENARIO(one_fault, 5),
    SCENARIO(faulty_neighbours, 1),
    SCENARIO(new_neighbours, 1),
    SCENARIO(backup_router, 1),
    SCENARIO(from_the_start, 2),
    SCENARIO(two_faults, 1),
    SCENARIO(isolated_spokes, 1),
    SCENARIO(two_routers, 1),
    SCENARIO(rollout, 1),
    SCENARIO(opting_out, 1),
    SCENARIO(mixed_intervals, 1),
    SCENARIO(server_outage, 1),
    SCENARIO(liar, 2),
    SCENARIO(lossy_hour, 1),
    SCENARIO(lossy_day, 0),
    SCENARIO(quiet_day, 0),
    SCENARIO(isolated_primary, 0),
    SCENARIO(flapping_site, 0),
    SCENARIO(broken_return, 0),
};

static const struct scenario *choose_scenario(struct network *n)
{
    const struct scenario *chosen = scenarios;
    for (uint64_t turn = n->sim->seed % ROTATION; turn >= chosen->share; chosen++)
        turn -= chosen->share;
    for (const struct scenario *s = scenarios; s < scenarios + ARRAY_LEN(scenarios); s++)
        chosen = lists(n->only, s->name, strlen(s->name)) ? s : chosen;
    note_choice(n, chosen->name);
    return chosen;
}

static void run_seed(struct sim *sim, const char *only)
{
    static const char *const protocols[] = {"gdoi", "gikev2", "both"};
    struct network *n = sim->paths = sim_alloc(sizeof(*n));
    n->sim = sim;
    n->only = only;
    const struct scenario *scenario = choose_scenario(n);
    n->families = 1 + CHOOSE(n, "ipv4", "ipv6", "dual_stack");
    n->protocol = protocols[choose(n, protocols, settings_are(SETTINGS_VARIED) ? ARRAY_LEN(protocols) : 1)];
    network_deploy(n);
    paths_oracle_start(n);
    scenario->play(n);
    for (const char *at = only; at != NULL && *at != '\0'; at += *at == ',') {
        size_t len = strcspn(at, ",");
        EXPECT(n, "--only", lists(n->title, at, len), "this scenario has no choice named %.*s", (int)len, at);
        at += len;
    }
}

static void on_applied(struct sim_server *server, const struct command *command,
                       const struct apply_result *result)
{
    (void)server, (void)command, (void)result;
}

static void on_answered(struct rest_call *call)
{
    EXPECT(call->server->sim->paths, "request", call->status < 300, "%s returns %s", call->path,
           json_dumps(call->response, 0));
}

int paths_seeds(const struct promise_options *options)
{
    static const struct op_def *const operations[ROW_COUNT] = {[ROW_policy_patch] = &op_policy_patch,
                                                               [ROW_rekey] = &op_rekey};
    static const struct sim_promise promise = {.option = "--paths",
                                               .operations = operations,
                                               .run = run_seed,
                                               .applied = on_applied,
                                               .send = network_send,
                                               .answered = on_answered};
    return promise_seeds(&promise, options) ? 0 : 1;
}
