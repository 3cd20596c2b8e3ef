/* reconcile_phase.h - the life cycle of the data path, and what the reconciler may do in each phase.
 *
 *                    +--------> RESUMED ----------+
 *                    | handover                   |
 *                    +---------- policy ----------+
 *                    |                            v          hand over
 *   start ----> INHERITED ----> CLOSED <-----> ACTIVE ------------------> HANDING_OVER
 *                       no policy
 *
 * The figure shows the usual order. Each pass, even a failed one, selects one of the first four phases,
 * and the agent can hand over in any of them. A backend that opens late can still find the previous
 * run's keys, so INHERITED can also follow the other three.
 *
 * Only the last phase can remove the guard when the reconciler is freed. An agent that fails to start does not
 * reach it, and therefore never opens the branch. The module performs no I/O. */
#ifndef GM_AGENT_RECONCILE_RECONCILE_PHASE_H
#define GM_AGENT_RECONCILE_RECONCILE_PHASE_H

#include <stdbool.h>

enum reconcile_phase {
    RECONCILE_INHERITED, /* Whatever the previous run left in the kernel still applies. */
    RECONCILE_RESUMED,   /* The keys that the previous agent handed over apply until the member registers. */
    RECONCILE_CLOSED,    /* The member has no policy, and the branch fails closed. */
    RECONCILE_ACTIVE,    /* The member's policy applies. With fail_close = false, it may be empty. */
    RECONCILE_HANDING_OVER, /* The agent exits and leaves its kernel state and its keys to the next one. */
    RECONCILE_PHASE_COUNT,
};

enum reconcile_event {
    RECONCILE_ON_INHERITED_KEYS, /* After a pass, the backend still relies on the previous run's state. */
    RECONCILE_ON_NO_POLICY,      /* It does not, and the desired state was closed. */
    RECONCILE_ON_RESUMED_KEYS,   /* It does not, and the desired state came from a handover. */
    RECONCILE_ON_POLICY,         /* None of the above applies. */
    RECONCILE_ON_HAND_OVER,
    RECONCILE_EVENT_COUNT,
};

enum reconcile_action {
    RECONCILE_RUN_PASS,
    RECONCILE_BACKEND_FIRST, /* Give the backend its policy while the guard is still closed. */
    RECONCILE_FAIL_OPEN,     /* Remove the guard if fail_close = false and the keys end with the agent. */
    RECONCILE_ACTION_COUNT,
};

enum reconcile_phase reconcile_phase_next(enum reconcile_phase phase, enum reconcile_event event);
bool reconcile_phase_allows(enum reconcile_phase phase, enum reconcile_action action);

#endif
