/* run.c - one seed: starts the stopped cluster on this build, and crashes servers during the conversion. */
#include "cluster/conversion/gate.h"
#include "tests/sim/product/conversion/conversion.h"

enum {
    CRASHES_MAX = 4,
    STAGE_WAIT_MS = 15000,
    MINORITY_MS = 8000,
    SHORT_STOP_MS = 30000,
    LONG_STOP_MS = 2 * 3600 * 1000, /* The TEK expires in half of these. */
    AFTERMATH_MS = 5000,
    BATCH_SEEDS_MIN = 20,
};

enum stage { NO_LEADER, ELECTED, APPENDED, ON_MINORITY, ON_MAJORITY, PARTLY_APPLIED, APPLIED, READY };
static const char *const stage_names[] = {
    [NO_LEADER] = "0 before an election",
    [ELECTED] = "1 before the entry is appended",
    [APPENDED] = "2 while it is on no disk",
    [ON_MINORITY] = "3 while it is on a minority of the disks",
    [ON_MAJORITY] = "4 while it is on a majority, but not applied",
    [PARTLY_APPLIED] = "5 while only some servers have applied it",
    [APPLIED] = "6 before a server is ready",
    [READY] = "7 after the conversion",
};

struct conversion conversion;

/* The latest log entry in which a leader has proposed the conversion. */
static struct {
    uint64_t index, term;
    unsigned stored_by;
} proposal;

/* The linker substitutes this for gate_step. With the planted bug, the conversion carries the current time. */
__typeof__(gate_step) __real_gate_step, __wrap_gate_step;
bool __wrap_gate_step(struct cluster *c)
{
    if (conversion.phase != PHASE_THIS_BUILD)
        return conversion.phase == PHASE_OLD_RELEASE || __real_gate_step(c);
    const uint64_t last = raft_node_last(c->raft), time_ms = c->state.cluster.time_ms;
    if (((struct sim_server *)c->options.context)->sim->plant == PLANT_HIDDEN_GAP)
        c->state.cluster.time_ms = cluster_now_ms(c);
    bool is_pending = __real_gate_step(c);
    c->state.cluster.time_ms = time_ms;
    if (raft_node_last(c->raft) > last)
        proposal = (typeof(proposal)){.index = raft_node_last(c->raft), .term = raft_node_term(c->raft)};
    return is_pending;
}

static bool is_majority(const struct sim *sim, unsigned servers)
{
    return 2 * (unsigned)__builtin_popcount(servers) > sim->server_count;
}

unsigned conversion_leaders(const struct sim *sim)
{
    unsigned leaders = 0;
    EACH (i, conversion_all_servers(sim))
        if (sim->servers[i].up && node_is_leader(sim->servers[i].cluster))
            leaders |= 1U << i;
    return leaders;
}

/* Call it after each event, because it also notes which servers have stored the proposal. */
static enum stage current_stage(const struct sim *sim)
{
    bool is_proposer_leading = false, is_unapplied = false;
    EACH (i, conversion_all_servers(sim)) {
        const struct sim_server *s = &sim->servers[i];
        if (!s->up)
            continue;
        if (s->ready)
            return READY;
        const struct promise stored = raft_node_stored(s->cluster->raft);
        if (proposal.index != 0 && stored.entry_term == proposal.term && stored.entry_index >= proposal.index)
            proposal.stored_by |= 1U << i;
        is_proposer_leading |=
            node_is_leader(s->cluster) && raft_node_term(s->cluster->raft) == proposal.term;
        is_unapplied |= s->cluster->applied_index < conversion.index;
    }
    if (conversion.index != 0)
        return is_unapplied ? PARTLY_APPLIED : APPLIED;
    if (proposal.stored_by != 0)
        return is_majority(sim, proposal.stored_by) ? ON_MAJORITY : ON_MINORITY;
    if (is_proposer_leading)
        return APPENDED;
    return conversion_leaders(sim) != 0 ? ELECTED : NO_LEADER;
}

void conversion_start(struct sim *sim, unsigned servers)
{
    EACH (i, servers)
        if (!sim->servers[i].up)
            SIM_CHECK(sim, "start", server_boot(&sim->servers[i]), "server %u does not start", i);
}

void conversion_crash(struct sim *sim, unsigned servers, bool power)
{
    EACH (i, servers) {
        if (sim->servers[i].up)
            server_crash(&sim->servers[i], power, STAYS_DOWN_MS);
        sim->servers[i].wall_shift = 0; /* A clock that is wrong can hide a rollback. */
    }
}

static unsigned running_servers(const struct sim *sim)
{
    unsigned running = 0;
    EACH (i, conversion_all_servers(sim))
        running |= (unsigned)sim->servers[i].up << i;
    return running;
}

/* Starts servers in random order, sometimes with long pauses, until at least a majority runs. */
static void start_majority(struct sim *sim)
{
    while (!is_majority(sim, running_servers(sim)) || sim_chance(sim, 500)) {
        if (!is_majority(sim, running_servers(sim)) && sim_chance(sim, 200))
            sim_run(sim, sim->now_ms + sim_below(sim, MINORITY_MS));
        conversion_start(sim, 1U << sim_below(sim, sim->server_count));
    }
}

static void crash_during_conversion(struct sim *sim)
{
    const enum stage target = (enum stage)(ELECTED + sim_below(sim, READY - ELECTED));
    const uint64_t end_ms = sim->now_ms + STAGE_WAIT_MS;
    enum stage stage = current_stage(sim);
    while (stage != target && stage != READY && sim_step(sim, end_ms))
        stage = current_stage(sim);
    sim_trace(sim, "stage %s (target %d)", stage_names[stage], target);
    const unsigned choices[] = {conversion_leaders(sim), (unsigned)sim_random(sim), running_servers(sim)};
    EACH (i, choices[sim_below(sim, ARRAY_LEN(choices))] & running_servers(sim)) {
        const bool power = sim_chance(sim, 500);
        tally("crash at stage", stage_names[stage]);
        if (stage >= ELECTED && stage <= PARTLY_APPLIED)
            tally("crash during the conversion", power ? "power cut" : "killed");
        conversion_crash(sim, 1U << i, power);
    }
}

static bool reaches(UNUSED const struct host *host, UNUSED const struct sim_server *server)
{
    return true;
}

static void observe(UNUSED struct host *host)
{
}

static void restart_agents(struct sim *sim)
{
    static const struct host_ops ops = {
        .reaches = reaches, .observe = observe, .install = conversion_installed};
    for (unsigned member = 0; member < CONVERSION_AGENTS; member++) {
        struct host *host = &conversion.agents[member];
        host_stop(host);
        host->sim = sim;
        host->ops = &ops;
        host_configure(host, (struct endpoint){conversion_member_addr(member), GDOI_PORT}, SIM_GROUP, false);
        host->config.group = sim->group.identity;
        secret_copy(&host->config.psk, &sim->psk.secret);
        EACH (i, conversion_all_servers(sim))
            host->config.servers[host->config.server_count++] =
                (struct endpoint){sim->servers[(member + i) % sim->server_count].addr, GDOI_PORT};
        host_start(host, (struct bytes){});
    }
}

static void run_seed(struct sim *sim, UNUSED const char *only)
{
    old_data_create(sim);
    sim_run(sim, sim->now_ms + sim_below(sim, sim_chance(sim, 250) ? LONG_STOP_MS : SHORT_STOP_MS));
    sim_trace(sim, "the servers are upgraded");
    conversion.phase = PHASE_THIS_BUILD;
    restart_agents(sim);
    start_majority(sim);
    for (unsigned crashes = sim_below(sim, CRASHES_MAX + 1); crashes > 0; crashes--) {
        crash_during_conversion(sim);
        start_majority(sim);
    }
    conversion_expect_started(sim, running_servers(sim));
    restart_agents(sim);
    conversion_expect_keys(sim);
    if (running_servers(sim) != conversion_all_servers(sim))
        tally("case", "a server stayed down until the others served");
    conversion_start(sim, conversion_all_servers(sim));
    sim_run(sim, sim->now_ms + AFTERMATH_MS);
    conversion_expect_started(sim, conversion_all_servers(sim));
}

int conversion_seeds(const struct promise_options *options)
{
    static const struct op_def *const operations[ROW_COUNT];
    static const struct sim_promise promise = {.option = "--conversion",
                                               .operations = operations,
                                               .run = run_seed,
                                               .applied = conversion_applied,
                                               .send = conversion_sent,
                                               .stepped = conversion_stepped};
    if (!promise_seeds(&promise, options))
        return 1;
    const bool is_batch =
        options->plant == PLANT_NONE && options->last - options->first + 1 >= BATCH_SEEDS_MIN;
    if (is_batch && !(tally_has("crash during the conversion", "power cut") &&
                      tally_has("crash during the conversion", "killed"))) {
        fprintf(stderr, "The batch lacks a crash or a power cut during the conversion.\n");
        return 1;
    }
    return 0;
}
