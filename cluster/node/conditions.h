/* conditions.h - what keeps this server from being ready (status/condition.def).
 *
 * Components set and clear the conditions that follow from an event, and the server is ready when none is
 * set. cluster_conditions adds those that follow from the state. Setting any condition also sets NO_QUORUM,
 * which only driver/driver.c clears, so a server always catches up before it is ready again. */
#ifndef CLUSTER_NODE_CONDITIONS_H
#define CLUSTER_NODE_CONDITIONS_H

#include "cluster/cluster.h"

#define CLUSTER_IS(c, name) (((c)->conditions & CONDITION_BIT(name)) != 0)
constexpr condition_set RAFT_SUSPENDED = CONDITION_BIT(ROLLED_BACK) | CONDITION_BIT(CLONED);
constexpr condition_set EXCLUDED =
    CONDITION_BIT(FENCED) | CONDITION_BIT(REMOVED) | RAFT_SUSPENDED | CONDITION_BIT(DIVERGED);
constexpr condition_set MUST_REJOIN = CONDITION_BIT(ROLLED_BACK) | CONDITION_BIT(REMOVED);

/* Sets the conditions if hold is true, or clears them. A change of readiness runs options.on_ready. */
void conditions_set(struct cluster *c, condition_set conditions, bool hold);
void conditions_replace(struct cluster *c, condition_set conditions); /* only for the driver */

#endif
