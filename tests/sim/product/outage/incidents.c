/* incidents.c - what happens to the servers' machine, or to a branch, around an outage. None of it may shorten the reserve. */
#include "tests/sim/product/outage/trial.h"

enum {
    MINUTE_MS = 60000,
    CORRECTION_MS = 3 * MINUTE_MS, /* NTP has corrected the wall clocks of a resumed machine. */
    SETTLE_MS = 3 * MINUTE_MS,     /* The promise holds in full again. */
    /* From two minutes to a year. Simulated time starts in 2023, which from 2025 counts as an unset clock. */
    STEP_DOUBLINGS = 19,
};

static void set_wall_error(struct trial *t, int64_t error_ms)
{
    sim_trace(t->sim, "the servers' wall clocks are off by %lld ms", (long long)error_ms);
    t->wall_error_ms = error_ms;
    EACH (i, all_servers(t))
        t->sim->servers[i].wall_shift = error_ms;
}

static void on_correction(struct sim *sim, void *arg, bool live)
{
    struct trial *t = arg;
    if (live && sim->plant != PLANT_UNNOTICED_PAUSE)
        set_wall_error(t, t->wall_error_ms + (int64_t)t->pause_ms);
}

static void reboot(struct trial *t, unsigned servers, bool power)
{
    run_crash(t, servers, power);
    advance(t, draw(t, MINUTE_MS));
    run_boot(t, servers);
}

static void follow_pause(struct trial *t)
{
    unsigned leader = 0, event = draw(t, 8);
    EACH (i, all_servers(t))
        leader |= (unsigned)node_is_leader(t->sim->servers[i].cluster) << i;
    if (event == 0)
        reboot(t, leader, false);
    else if (event == 1)
        reboot(t, all_servers(t), draw(t, 2) == 0);
    else if (event == 2)
        sites_reboot(sites_draw(t, t->in_service));
    else if (event == 3 && t->site_count < SIM_MEMBER_MAX - 1)
        sites_add(t);
    else if (event == 4)
        sites_restart_agent(sites_draw(t, t->in_service));
}

/* The servers share one virtual machine. Both of its clocks stop, and it drops all datagrams. */
static void pause_servers(struct trial *t, uint32_t reserve_s, bool exceeds_reserve)
{
    struct sim *sim = t->sim;
    const uint64_t limit_ms = SECOND_MS * reserve_s - MIN(IN_TIME_MS, SECOND_MS * reserve_s / 2);
    const uint64_t duration_ms = exceeds_reserve
                                     ? SECOND_MS * reserve_s + draw(t, SECOND_MS * t->tek_s)
                                     : limit_ms - draw(t, limit_ms - (limit_ms >> draw(t, 7)) + 1);
    sim_trace(sim, "the servers pause for %llu ms", (unsigned long long)duration_ms);
    tally("pause", exceeds_reserve ? "longer than the reserve" : "within the reserve");
    if (exceeds_reserve)
        t->outage = (struct blackout){
            .began_ms = sim->now_ms, .reserve_s = reserve_s, .affected = ~0U, .is_pause = true};
    t->pause_ms = duration_ms;
    sim->frozen_until_ms = sim->now_ms + duration_ms;
    EACH (i, all_servers(t)) {
        sim->servers[i].paused_until_ms = sim->frozen_until_ms;
        sim->servers[i].mono_shift -= (int64_t)duration_ms;
    }
    set_wall_error(t, t->wall_error_ms - (int64_t)duration_ms);
    t->corrected_ms = sim->frozen_until_ms + draw(t, draw(t, 2) * CORRECTION_MS + 1);
    sim_at(sim, t->corrected_ms, -1, on_correction, t);
    advance(t, duration_ms);
    advance(t, draw(t, SETTLE_MS >> draw(t, 3) * 3));
    follow_pause(t);
    sim_run(sim, MAX(sim->now_ms, t->corrected_ms) + SETTLE_MS);
    run_expect_recovery(t);
}

/* Returns how long the member keeps its outbound key. */
static uint64_t outbound_key_left_ms(const struct host *host)
{
    struct datapath_state state;
    agent_datapath_state(&host->agent, &state);
    for (size_t i = 0; i < state.in_count; i++)
        if (state.in[i] == state.out)
            return state.in_until_ms[i] - host_mono_ms(host);
    return 0;
}

/* A branch's clock stops. It resumes without a path to the servers, so only the other members can correct it. The
 * promise excludes a branch that is away while the others change keys, so the incident ends before they do. */
static void pause_branch(struct trial *t)
{
    struct trial_site *site = sites_draw(t, t->in_service);
    const uint64_t recovery_ms = health_recovery_ms(t->sim), margin_ms = 2 * MINUTE_MS + SETTLE_MS;
    const size_t last_key = t->key_count + 2;
    while (outbound_key_left_ms(&site->host) < margin_ms + MINUTE_MS) {
        if (t->key_count > last_key) {
            tally("case", "the keys are too short for a branch's pause");
            return;
        }
        advance(t, SECOND_MS);
    }
    const uint64_t duration_ms =
        MINUTE_MS / 2 + draw(t, (outbound_key_left_ms(&site->host) - margin_ms) >> draw(t, 3) * 4);
    sim_trace(t->sim, "member %u: pauses for %llu ms", site->index, (unsigned long long)duration_ms);
    t->cut_off = 1U << site->index;
    site->host.paused_until_ms = t->sim->now_ms + duration_ms + 1;
    site->notice_ms = site->host.paused_until_ms + TIME_NOTICE_MS;
    advance(t, duration_ms);
    site->host.lost_ms += duration_ms;
    advance(t, 2 * TIME_NOTICE_MS + draw(t, MINUTE_MS));
    t->cut_off = 0;
    advance(t, recovery_ms);
}

/* To the servers, a step forward looks like the end of a pause. */
static void step_wall_clocks(struct trial *t, int64_t error_ms)
{
    t->apparent_pause_ms += (uint64_t)MAX(error_ms - t->wall_error_ms, 0);
    t->stepped_ms = t->sim->now_ms;
    set_wall_error(t, error_ms);
}

static int64_t draw_error_ms(struct trial *t)
{
    return (int64_t)(MINUTE_MS + draw(t, MINUTE_MS)) << (1 + draw(t, STEP_DOUBLINGS - 1));
}

static void on_setback(struct sim *sim, void *arg, bool live)
{
    struct trial *t = arg;
    (void)sim;
    if (live && in_outage(t))
        set_wall_error(t, t->wall_error_ms - draw_error_ms(t));
}

void incidents_during_outage(struct trial *t)
{
    if (chosen(t, WITH_WRONG_CLOCK) && chosen(t, WITH_PATH) && draw(t, 2) == 0)
        sim_at(t->sim, t->sim->now_ms + draw(t, health_silence_ms(t->sim) * 2), -1, on_setback, t);
}

/* Moves to a random point of the key schedule, or into a renewal. */
static void await_moment(struct trial *t)
{
    if (draw(t, 4) == 0) {
        operations_begin(t, WITH_RENEWAL);
        advance(t, run_draw_delay_ms(t));
    } else {
        advance(t, draw(t, SECOND_MS * t->tek_s / 2 >> draw(t, 2) * 4));
    }
}

void incidents_play(struct trial *t)
{
    if (chosen(t, WITH_REBOOT)) {
        reboot(t, all_servers(t), true);
        advance(t, SETTLE_MS);
    } else if (chosen(t, WITH_PAUSE) || chosen(t, WITH_LONG_PAUSE)) {
        const uint32_t reserve_s = claims_reserve_s(t);
        for (unsigned pauses = 1 + (draw(t, 4) == 0); pauses > 0; pauses--) {
            await_moment(t);
            pause_servers(t, reserve_s, chosen(t, WITH_LONG_PAUSE));
        }
    } else if (chosen(t, WITH_BRANCH_PAUSE)) {
        await_moment(t);
        pause_branch(t);
    } else if (chosen(t, WITH_WRONG_CLOCK)) {
        const int64_t error_ms = draw_error_ms(t);
        await_moment(t);
        step_wall_clocks(t, draw(t, 2) == 0 ? error_ms : -error_ms);
        advance(t, SETTLE_MS);
        if (draw(t, 2) == 0) {
            step_wall_clocks(t, 0);
            advance(t, SETTLE_MS);
        }
    }
}
