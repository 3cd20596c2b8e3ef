#include "gm-agent/reconcile/reconcile_phase.h"

#include <stddef.h>

static const enum reconcile_phase while_running[RECONCILE_EVENT_COUNT] = {
    [RECONCILE_ON_INHERITED_KEYS] = RECONCILE_INHERITED, [RECONCILE_ON_NO_POLICY] = RECONCILE_CLOSED,
    [RECONCILE_ON_RESUMED_KEYS] = RECONCILE_RESUMED,     [RECONCILE_ON_POLICY] = RECONCILE_ACTIVE,
    [RECONCILE_ON_HAND_OVER] = RECONCILE_HANDING_OVER,
};

static const struct {
    const enum reconcile_phase *next; /* indexed by event, or NULL if the phase is final */
    bool allows[RECONCILE_ACTION_COUNT];
} phases[RECONCILE_PHASE_COUNT] = {
    [RECONCILE_INHERITED] = {while_running, {[RECONCILE_RUN_PASS] = true}},
    [RECONCILE_RESUMED] = {while_running, {[RECONCILE_RUN_PASS] = true}},
    [RECONCILE_CLOSED] = {while_running, {[RECONCILE_RUN_PASS] = true, [RECONCILE_BACKEND_FIRST] = true}},
    [RECONCILE_ACTIVE] = {while_running, {[RECONCILE_RUN_PASS] = true}},
    [RECONCILE_HANDING_OVER] = {NULL, {[RECONCILE_FAIL_OPEN] = true}},
};

enum reconcile_phase reconcile_phase_next(enum reconcile_phase phase, enum reconcile_event event)
{
    return phases[phase].next != NULL ? phases[phase].next[event] : phase;
}

bool reconcile_phase_allows(enum reconcile_phase phase, enum reconcile_action action)
{
    return phases[phase].allows[action];
}
