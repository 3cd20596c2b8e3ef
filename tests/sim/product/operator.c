/* operator.c - the run itself: acts at random times, what must hold looked at all the time, then calm. */
#include "tests/sim/product/operator.h"

#include <string.h>

#include "tests/sim/product/check_traffic.h"

enum {
    LOOK_MS = 500,
    FLIGHT_MS = 50,      /* all that was sent has arrived, and is installed */
    SETTLE_MS = 6000,    /* all members have keys */
    ACTS_MS = 300000,    /* for so long the operator acts */
    GAP_MAX_MS = 30000,  /* between two acts */
    HASTE_MAX_MS = 4000, /* some come right behind the one before */
    CALM_MS = 200000,
    LOSS = 30,           /* per mille of the datagrams, in some runs */
    POWER_CUT_EVERY = 3, /* acts */
    DICE = 977,
};

static uint64_t roll(struct sim *sim)
{
    uint64_t z = sim->op->dice += 0x9e3779b97f4a7c15u;
    return sim_hash(&z, sizeof(z), DICE);
}

uint32_t operator_below(struct sim *sim, uint32_t bound)
{
    return bound == 0 ? 0 : (uint32_t)((roll(sim) >> 8) % bound);
}

struct sim_server *operator_server(struct sim *sim)
{
    unsigned first = operator_below(sim, sim->server_count);
    for (unsigned i = 0; i < sim->server_count; i++) {
        struct sim_server *s = &sim->servers[(first + i) % sim->server_count];
        if (s->up && s->ready && !s->dying && !s->stopping)
            return s;
    }
    return NULL;
}

bool operator_is_cut_off(const struct sim *sim, const struct sim_server *s)
{
    bool apart = (sim->split_side >> s->index & 1) != 0;
    return apart && sim->now_ms < sim->split_until_ms + SIM_STALE_PRIMARY_MS;
}

struct sim_server *operator_primary(struct sim *sim)
{
    for (unsigned i = 0; i < sim->server_count; i++) {
        struct sim_server *s = &sim->servers[i];
        if (!operator_is_cut_off(sim, s) && s->up && s->ready && !s->dying && !s->stopping &&
            cluster_is_primary(s->cluster))
            return s;
    }
    return NULL;
}

bool operator_whole(struct sim *sim)
{
    for (unsigned i = 0; i < sim->server_count; i++) {
        const struct sim_server *s = &sim->servers[i];
        if (!s->gone && (!s->up || !s->ready || s->dying || s->stopping || sim->now_ms < sim->split_until_ms))
            return false;
    }
    return operator_primary(sim) != NULL;
}

static const struct operator_act *draw(struct sim *sim)
{
    unsigned total = 0;
    for (size_t i = 0; i < operator_act_count; i++)
        total += operator_acts[i].weight;
    unsigned at = operator_below(sim, total);
    for (size_t i = 0; i < operator_act_count; i++) {
        if (at < operator_acts[i].weight)
            return &operator_acts[i];
        at -= operator_acts[i].weight;
    }
    return &operator_acts[0];
}

static bool is_left_out(const struct sim *sim, unsigned number)
{
    return number >= OPERATOR_ACT_MAX || (sim->left_out >> number & 1) != 0;
}

/* Returns when the next one is due. */
static uint64_t act(struct sim *sim)
{
    struct sim_operator *op = sim->op;
    uint64_t faces[] = {sim->seed, ++op->number};
    op->dice = sim_hash(faces, sizeof(faces), DICE);
    const struct operator_act *row =
        sim->power_cuts && op->number % POWER_CUT_EVERY == 0 ? &operator_power_cut : draw(sim);
    uint64_t next_ms =
        sim->now_ms + operator_below(sim, operator_below(sim, 4) == 0 ? HASTE_MAX_MS : GAP_MAX_MS);
    if (is_left_out(sim, op->number) || !row->possible(sim))
        return next_ms;
    sim_trace(sim, "operator %u: %s", op->number, row->name);
    sim->counts.acts++;
    row->act(sim);
    return next_ms;
}

static void watch(struct sim *sim, uint64_t until_ms, bool acts)
{
    uint64_t next_ms = sim->now_ms;
    while (sim->now_ms < until_ms) {
        sim_run(sim, sim->now_ms + LOOK_MS);
        if (!traffic_look(sim, false)) {
            sim_run(sim, sim->now_ms + FLIGHT_MS);
            traffic_look(sim, true);
        }
        if (acts && sim->now_ms >= next_ms)
            next_ms = act(sim);
    }
}

void operator_run(struct sim *sim)
{
    sim->op->policy = sim->group;
    sim->loss = sim_chance(sim, 300) ? LOSS : 0;
    sim_run(sim, sim->now_ms + SETTLE_MS);
    watch(sim, sim->now_ms + ACTS_MS, true);
    watch(sim, sim->op->power_back_ms, false);
    sim_trace(sim, "calm");
    sim->loss = 0;
    sim->split_until_ms = 0;
    sim->healed_ms = sim->now_ms;
    SIM_UNTIL(sim, operator_whole(sim));
    operator_repair(sim);
    watch(sim, sim->now_ms + CALM_MS, false);
    if (gikev2_require_ppk(sim))
        watch(sim, sim->now_ms + CALM_MS, false);
    traffic_end(sim);
}
