/* reconcile_pace.h - when the reconciler runs a pass and reads a new snapshot. Pure; times are monotonic. */
#ifndef GM_AGENT_RECONCILE_RECONCILE_PACE_H
#define GM_AGENT_RECONCILE_RECONCILE_PACE_H

#include <stdbool.h>
#include <stdint.h>

enum {
    RECONCILE_SETTLE_MS = 20,    /* Changes come in bursts. */
    RECONCILE_GAP_MS_MAX = 500,  /* Between passes while notifications keep coming. */
    RECONCILE_PERIOD_MS = 4000,  /* Between passes without notifications. */
    RECONCILE_READ_MS_MAX = 5000 /* Between snapshots while routes keep changing. */
};

/* Starts zeroed. */
struct reconcile_pace {
    uint64_t due_ms;      /* Of the next pass. */
    uint64_t ended_ms;    /* Of the last pass. */
    uint64_t earliest_ms; /* Of a pass that notifications cause. */
    uint64_t read_due_ms; /* Of the next snapshot. */
    uint64_t read_ms, read_cost_ms;
    uint64_t cost_ms, gap_ms, retry_ms;
    bool notified; /* Since the last pass. */
};

/* changes is a mask of enum host_change. */
void reconcile_pace_notify(struct reconcile_pace *pace, unsigned changes, uint64_t now_ms);
/* After reading a snapshot. */
void reconcile_pace_read(struct reconcile_pace *pace, bool failed, uint64_t start_ms, uint64_t now_ms);
/* After a pass. changes are the notifications that arrived during it, which are usually its own. */
void reconcile_pace_passed(struct reconcile_pace *pace, bool failed, unsigned changes, uint64_t start_ms,
                           uint64_t now_ms);

#endif
