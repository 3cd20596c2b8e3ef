#include "gm-agent/reconcile/reconcile_pace.h"

#include "gm-agent/host/monitor.h"

enum {
    QUIET_MS = 200, /* A notification this long after a pass begins a new burst. */
    RETRY_MS_MIN = 125,
    PERIOD_MS_MAX = 30000,
    READ_PERIOD_MS = 60000,
    /* The pause is a multiple of the time that the work took. */
    LINK_COST_FACTOR = 4,
    ROUTE_COST_FACTOR = 20,
    PERIOD_COST_FACTOR = 100,
    READ_PERIOD_COST_FACTOR = 1000,
};

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t most(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

void reconcile_pace_notify(struct reconcile_pace *pace, unsigned changes, uint64_t now_ms)
{
    if (changes == 0)
        return;
    if ((changes & (HOST_LINKS | HOST_ROUTES)) != 0) {
        const uint64_t factor = (changes & HOST_LINKS) != 0 ? LINK_COST_FACTOR : ROUTE_COST_FACTOR;
        const uint64_t pause_ms = least(factor * pace->read_cost_ms, RECONCILE_READ_MS_MAX);
        pace->read_due_ms = least(pace->read_due_ms, pace->read_ms + pause_ms);
    }
    if (!pace->notified) {
        const bool in_burst = now_ms < pace->ended_ms + QUIET_MS;
        pace->gap_ms = in_burst ? least(pace->gap_ms * 3 / 2 + RECONCILE_SETTLE_MS, RECONCILE_GAP_MS_MAX) : 0;
        pace->earliest_ms = most(pace->earliest_ms, pace->ended_ms + pace->gap_ms);
        pace->notified = true;
    }
    pace->due_ms = least(pace->due_ms, most(pace->earliest_ms, now_ms + RECONCILE_SETTLE_MS));
}

void reconcile_pace_read(struct reconcile_pace *pace, bool failed, uint64_t start_ms, uint64_t now_ms)
{
    pace->read_ms = start_ms;
    pace->read_cost_ms = now_ms - start_ms;
    pace->read_due_ms =
        now_ms +
        (failed ? RECONCILE_GAP_MS_MAX : most(READ_PERIOD_MS, READ_PERIOD_COST_FACTOR * pace->read_cost_ms));
}

void reconcile_pace_passed(struct reconcile_pace *pace, bool failed, unsigned changes, uint64_t start_ms,
                           uint64_t now_ms)
{
    /* A single slow pass, such as one that installs keys, does not lengthen the period. */
    const uint64_t cost_ms = least(pace->cost_ms, now_ms - start_ms);
    const uint64_t period_ms = least(most(RECONCILE_PERIOD_MS, PERIOD_COST_FACTOR * cost_ms), PERIOD_MS_MAX);
    pace->cost_ms = now_ms - start_ms;
    pace->retry_ms = failed ? least(most(2 * pace->retry_ms, RETRY_MS_MIN), RECONCILE_PERIOD_MS) : 0;
    pace->ended_ms = now_ms;
    pace->notified = false;
    /* The notifications of a failed attempt must not cause the next one. */
    pace->earliest_ms = now_ms + most(changes != 0 ? pace->retry_ms : 0,
                                      least(LINK_COST_FACTOR * cost_ms, RECONCILE_PERIOD_MS / 2));
    pace->due_ms =
        least(now_ms + (failed ? pace->retry_ms : period_ms), most(pace->read_due_ms, pace->earliest_ms));
    reconcile_pace_notify(pace, changes, now_ms);
}
