/* pauses.c - virtual machines pause: all key servers at once, or single members. Afterwards, the servers' wall
 * clocks may be wrong. */
#include "tests/sim/product/one_cluster/estate.h"

enum { AFTERMATH_MS = 30000, HOUR_MS = 3600000 };

static void pause_branch(struct estate *e, struct branch *b, uint64_t duration_ms, bool clock_stops)
{
    sim_trace(e->sim, "member %d: pauses for %llu ms, and its monotonic clock %s", b->index,
              (unsigned long long)duration_ms, clock_stops ? "stops" : "runs");
    e->steady &= ~(1U << b->index);
    b->host.paused_until_ms = e->sim->now_ms + duration_ms;
    b->host.lost_ms += clock_stops ? duration_ms : 0;
}

/* To the servers, a step forward looks like the end of a pause. */
static void step_wall_clocks(struct estate *e, unsigned servers)
{
    const int64_t error_ms = (draw(e, 2) == 0 ? 1 : -1) * (int64_t)(AFTERMATH_MS + draw_delay_ms(e, HOUR_MS));
    sim_trace(e->sim, "the servers' wall clocks are off by %lld ms", (long long)error_ms);
    tally("case", "the servers' wall clocks were stepped");
    e->has_wrong_clocks = true;
    EACH (i, servers)
        e->sim->servers[i].wall_shift = error_ms;
}

static void pause_once(struct estate *e)
{
    static const unsigned durations_ms[] = {3000, 8000, 15000, 15000, 60000, 200000, 3600000};
    /* Only the shipped keys outlast the longest pause. */
    const unsigned choices = ARRAY_LEN(durations_ms) - !settings_are(SETTINGS_SHIPPED);
    unsigned duration_ms = durations_ms[draw(e, choices)], who = draw(e, 5);
    unsigned servers = machines_of(e, e->current);
    bool clock_stops = draw(e, 4) != 0;
    if (who != 0)
        machines_pause(e, servers, duration_ms, clock_stops);
    if (who < 2)
        pause_branch(e, &e->branches[draw_one(e, branches_all(e))], duration_ms, clock_stops);
    tally(clock_stops ? "pause with stopped clocks of" : "pause with running clocks of",
          who == 0   ? "a member"
          : who == 1 ? "all servers and a member"
                     : "all servers");
    branches_restart_during(e, draw(e, 4) == 0 ? draw_some(e, branches_all(e)) : 0, duration_ms);
    run_during(e, draw_delay_ms(e, AFTERMATH_MS));
    unsigned next = draw(e, 6);
    if (next == 0) {
        request(e, draw_one(e, servers), "POST", "/v1/groups/" SIM_GROUP "/rekey", NULL);
    } else if (next == 1) {
        machines_crash(e, draw_some(e, servers), draw(e, 2) == 0);
        machines_start(e, servers);
    } else if (next == 2) {
        step_wall_clocks(e, servers);
    }
    branches_restart_during(e, draw_some(e, branches_all(e)), AFTERMATH_MS);
}

void play_pause(struct estate *e)
{
    for (unsigned pauses = 1 + draw(e, 2); pauses > 0; pauses--)
        pause_once(e);
    expect_talk(e, "the last pause");
    if (!e->has_wrong_clocks)
        return;
    EACH (i, machines_of(e, e->current))
        e->sim->servers[i].wall_shift = 0;
    e->has_wrong_clocks = false;
    expect_talk(e, "the wall clocks were corrected");
}
