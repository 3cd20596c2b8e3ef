/* run.c - one seed: a cluster, its group and members, and one or two outages.
 * An agent's restart takes no time. */
#include <string.h>

#include "server/rest/rest.h"
#include "tests/sim/product/outage/trial.h"

enum {
    SERVERS = 3,
    SITES = 4,
    RESTARTS_MAX = 4,
    WARM_UP_S_MAX = 1500,
    FAN_OUT_MS = 20,
    RAISE_MS = 30000,      /* A longer reserve is in effect. */
    AFTERMATH_MS = 100000, /* A late outage continues for this long after traffic has stopped. */
    RECOVERY_MS = 300000,  /* After an outage, all traffic flows and the reserve is restored. */
    LIFETIMES_MAX = 8,     /* No outage takes longer to stop the traffic. */
};

static void on_look(struct sim *sim, void *arg, bool live)
{
    if (!live)
        return;
    flows_look(arg);
    claims_look(arg);
    sim_at(sim, sim->now_ms + SECOND_MS, -1, on_look, arg);
}

static void deploy(struct trial *t)
{
    struct sim *sim = t->sim;
    servers_deploy(sim, SERVERS);
    operations_create_group(t);
    while (t->site_count < SITES)
        sites_add(t);
    SIM_UNTIL(sim, t->in_service == (1U << SITES) - 1);
    sim_at(sim, sim->now_ms, -1, on_look, t);
}

void run_crash(struct trial *t, unsigned servers, bool power)
{
    t->needs_sender_ids |= power && t->used_gcm;
    EACH (i, servers) {
        server_crash(&t->sim->servers[i], power, TIME_NEVER / 2);
        t->sim->servers[i].wall_shift = t->wall_error_ms;
    }
}

void run_boot(struct trial *t, unsigned servers)
{
    EACH (i, servers)
        EXPECT(t, "start", t->sim->servers[i].up || server_boot(&t->sim->servers[i]), "server %u fails", i);
}

/* The servers are partitioned, or one survives, or one returns at once. */
static void lose_quorum(struct trial *t)
{
    unsigned survivor = 1U << draw(t, SERVERS), kind = draw(t, 4);
    if (kind == 0) {
        sim_trace(t->sim, "the servers are partitioned");
        EACH (a, all_servers(t))
            EACH (b, all_servers(t))
                t->sim->cut[a][b] = a != b;
        return;
    }
    run_crash(t, kind == 1 ? all_servers(t) : all_servers(t) & ~survivor, draw(t, 2) == 0);
    t->outage.rebooted = kind == 1 ? survivor : 0;
    run_boot(t, survivor);
}

static void begin_outage(struct trial *t, uint32_t reserve_s)
{
    t->outage = (struct blackout){.began_ms = t->sim->now_ms, .reserve_s = reserve_s, .affected = ~0U};
    sim_trace(t->sim, "the outage begins, with a reserve of %u s", reserve_s);
    if (chosen(t, WITH_PATH)) {
        /* If reports are frequent enough to reveal it within the reserve, the servers reach only a hub. */
        unsigned site = 1U << sites_draw(t, t->in_service)->index;
        t->outage.hub_only = health_interval_s(t->sim) == HEALTH_SHORT_INTERVAL_S;
        t->cut_off =
            t->outage.hub_only ? ~site : site; /* That includes a member that is still registering. */
        t->outage.affected = t->cut_off & t->in_service;
        claims_before_outage(t);
    } else if (chosen(t, WITH_QUORUM)) {
        claims_before_outage(t);
        lose_quorum(t);
    } else {
        if (draw(t, 3) == 0) { /* The last datagrams reach only some members. */
            t->cut_off = draw(t, 1U << t->site_count);
            advance(t, FAN_OUT_MS);
        }
        claims_before_outage(t);
        run_crash(t, all_servers(t), draw(t, 2) == 0);
    }
}

static void on_restart(struct sim *sim, void *arg, bool live)
{
    struct trial *t = arg;
    (void)sim;
    if (live && in_outage(t))
        sites_restart_agent(sites_draw(t, t->in_service));
}

static bool is_exhausted(const struct trial *t)
{
    EACH (i, t->in_service & t->outage.affected)
        if (t->sites[i].host.keys.has_out)
            return false;
    return true;
}

static void endure_outage(struct trial *t)
{
    const struct blackout *o = &t->outage;
    uint64_t reserve_ms = SECOND_MS * o->reserve_s;
    for (unsigned n = chosen(t, WITH_RESTARTS) ? 1 + draw(t, RESTARTS_MAX) : 0; n > 0; n--)
        sim_at(t->sim, t->sim->now_ms + draw(t, reserve_ms >> draw(t, 2) * 4), -1, on_restart, t);
    /* Later, two TEKs are waiting. A member that registers sends with the first, which the others still lack. */
    const uint64_t in_time_ms = o->hub_only ? 2 * IN_TIME_MS : IN_TIME_MS;
    if (chosen(t, WITH_TIMELY) && reserve_ms > in_time_ms) {
        advance(t, reserve_ms - in_time_ms - draw(t, draw(t, 2) * (reserve_ms - in_time_ms)));
        return;
    }
    while (!is_exhausted(t)) {
        EXPECT(t, "expiry", t->sim->now_ms < o->began_ms + SECOND_MS * LIFETIMES_MAX * t->tek_s,
               "members still send after %d lifetimes", LIFETIMES_MAX);
        advance(t, SECOND_MS);
    }
    advance(t, AFTERMATH_MS);
}

void run_expect_recovery(struct trial *t)
{
    t->outage = (struct blackout){0};
    t->keys_expired = false;
    t->in_service = ((1U << t->site_count) - 1) & ~t->evicted;
    flows_look(t);
}

static void end_outage(struct trial *t)
{
    sim_trace(t->sim, "the outage ends");
    t->outage.ended_ms = t->sim->now_ms;
    t->outage.during_reset =
        t->reset_spi != 0 && !chosen(t, WITH_PATH) && !flows_all_received(t, t->reset_spi);
    t->cut_off = 0;
    memset(t->sim->cut, 0, sizeof(t->sim->cut));
    run_boot(t, all_servers(t));
    advance(t, RECOVERY_MS);
    if (t->outage.stopped_ms == 0 && t->outage.excused == 0)
        tally("no traffic was lost after the return of", choices_name(t, LOSS));
    run_expect_recovery(t);
}

uint32_t run_draw_delay_ms(struct trial *t)
{
    /* The phases are the proposal, the commit, the delivery, the switch and the deletion of old keys. */
    static const unsigned delays_ms[] = {0, 40, 2000, 30000, 150000};
    return draw(t, delays_ms[draw(t, ARRAY_LEN(delays_ms))]);
}

static void play(struct trial *t)
{
    advance(t, draw(t, SECOND_MS * MIN(t->tek_s, WARM_UP_S_MAX)));
    incidents_play(t);
    uint32_t reserve_s = claims_reserve_s(t), delay_ms = run_draw_delay_ms(t);
    EXPECT(t, "stated reserve", t->reserve_s == 0 || reserve_s == t->reserve_s, "it is %u s, not %u s",
           reserve_s, t->reserve_s);
    operations_begin(t, t->choices[OPERATION]);
    if (delay_ms > 0)
        advance(t, delay_ms);
    begin_outage(t, chosen(t, WITH_RAISE) && delay_ms >= RAISE_MS ? t->reserve_s : reserve_s);
    incidents_during_outage(t);
    endure_outage(t);
    end_outage(t);
    if (chosen(t, WITH_RAISE) && claims_reserve_s(t) == reserve_s)
        t->reserve_s = 0; /* The request was lost, so only status knows the reserve. */
}

static void run_seed(struct sim *sim, const char *only)
{
    struct trial *t = sim->outage = sim_alloc(sizeof(*t));
    t->sim = sim;
    t->only = only;
    choices_draw(t, TIMERS);
    deploy(t);
    play(t);
    if (t->tek_s > 2 * WARM_UP_S_MAX || draw(t, 3) != 0)
        return;
    choices_draw(t, OPERATION);
    play(t);
}

static void on_applied(struct sim_server *server, const struct command *command,
                       const struct apply_result *result)
{
    if (server->ready && node_is_leader(server->cluster))
        health_applied(server, command, result);
}

int outage_seeds(const struct promise_options *options)
{
    static const struct op_def *const operations[ROW_COUNT] = {[ROW_policy_patch] = &op_policy_patch,
                                                               [ROW_rekey] = &op_rekey,
                                                               [ROW_member_remove] = &op_member_remove};
    static const struct sim_promise promise = {.option = "--outage",
                                               .operations = operations,
                                               .run = run_seed,
                                               .applied = on_applied,
                                               .send = sites_hear,
                                               .answered = operations_answered,
                                               .proposed = operations_proposed};
    if (!choices_are_known(options->only)) {
        fprintf(stderr, "--only: use names from tests/sim/product/outage/choices.def, separated by commas\n");
        return 2;
    }
    return promise_seeds(&promise, options) ? 0 : 1;
}
