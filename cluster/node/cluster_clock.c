#include "cluster/node/cluster_clock.h"

#include <sys/param.h>

/* Returns the part of slew_ms that has been applied since updated_ms. */
static int64_t slewed_ms(const struct cluster_clock *clock, uint64_t mono_ms)
{
    uint64_t elapsed_ms = mono_ms > clock->updated_ms ? mono_ms - clock->updated_ms : 0;
    int64_t limit_ms =
        elapsed_ms > INT32_MAX ? INT32_MAX : (int64_t)(elapsed_ms * CLOCK_SLEW_PERMILLE / 1000);
    return clock->slew_ms < 0 ? MAX(clock->slew_ms, -limit_ms) : MIN(clock->slew_ms, limit_ms);
}

/* Moves that part into base_ms. The clock's time does not change. */
static void update_base(struct cluster_clock *clock, uint64_t mono_ms)
{
    int64_t applied_ms = slewed_ms(clock, mono_ms);
    clock->base_ms += (uint64_t)applied_ms;
    clock->slew_ms -= applied_ms;
    clock->updated_ms = MAX(clock->updated_ms, mono_ms);
}

void cluster_clock_open(struct cluster_clock *clock, uint64_t cluster_ms, uint64_t mono_ms)
{
    *clock = (struct cluster_clock){.base_ms = cluster_ms - mono_ms, .updated_ms = mono_ms};
}

uint64_t cluster_clock_now(const struct cluster_clock *clock, uint64_t mono_ms)
{
    return clock->base_ms + (uint64_t)slewed_ms(clock, mono_ms) + mono_ms;
}

void cluster_clock_floor(struct cluster_clock *clock, uint64_t floor_ms, uint64_t mono_ms)
{
    uint64_t now_ms = cluster_clock_now(clock, mono_ms);
    if (now_ms >= floor_ms)
        return;
    update_base(clock, mono_ms);
    int64_t step_ms = (int64_t)(floor_ms - now_ms);
    clock->base_ms += (uint64_t)step_ms;
    if (clock->slew_ms > 0) /* The step provides part of a forward correction. */
        clock->slew_ms -= MIN(clock->slew_ms, step_ms);
}

/* The largest sample is the one that spent the least time in transit. */
static int64_t best_sample(const struct cluster_clock *clock)
{
    int64_t best = clock->samples[0];
    for (unsigned i = 1; i < clock->sample_count && i < CLOCK_SAMPLES; i++)
        best = MAX(best, clock->samples[i]);
    return best;
}

void cluster_clock_follow(struct cluster_clock *clock, uint64_t source, uint64_t time_ms, uint64_t mono_ms,
                          enum clock_trust trust)
{
    update_base(clock, mono_ms);
    if (source != clock->source)
        clock->sample_count = 0;
    clock->source = source;
    clock->samples[clock->sample_count++ % CLOCK_SAMPLES] = (int64_t)(time_ms - mono_ms);
    int64_t lag_ms = (int64_t)((uint64_t)best_sample(clock) - clock->base_ms);
    bool must_step =
        lag_ms >= CLOCK_STEP_MS || clock->trust == CLOCK_GUESS || (clock->trust == CLOCK_KEPT && lag_ms > 0);
    if (must_step)
        clock->base_ms += (uint64_t)lag_ms;
    clock->slew_ms = must_step ? 0 : lag_ms;
    clock->trust = MAX(clock->trust, trust);
}

void cluster_clock_on_peer_time(struct cluster_clock *clock, uint64_t peer, uint64_t time_ms,
                                uint64_t mono_ms, enum clock_trust trust, bool has_leader)
{
    bool far_ahead = time_ms >= cluster_clock_now(clock, mono_ms) + CLOCK_STEP_MS;
    bool may_step = trust == CLOCK_KEPT || (trust == CLOCK_SET && (!has_leader || far_ahead));
    if (trust > clock->trust)
        cluster_clock_follow(clock, peer, time_ms, mono_ms, trust);
    else if (trust == clock->trust && may_step)
        cluster_clock_floor(clock, time_ms, mono_ms);
}

void cluster_clock_lead(struct cluster_clock *clock, uint64_t mono_ms)
{
    update_base(clock, mono_ms);
    clock->slew_ms = 0;
    clock->sample_count = 0;
    clock->source = 0;
    clock->trust = CLOCK_SET;
}
