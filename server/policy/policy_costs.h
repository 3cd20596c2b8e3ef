/* policy_costs.h - what an accepted policy change costs. Each function adds to the draft's findings. */
#ifndef SERVER_POLICY_POLICY_COSTS_H
#define SERVER_POLICY_POLICY_COSTS_H

#include "server/policy/policy_draft.h"

/* States the limits that follow from new timers or anti-replay settings. */
void policy_costs_of_timers(const struct policy_draft *draft);
/* Lists the groups whose branches can no longer use the xfrm backend. Returns NULL if there are none. */
json_t *policy_costs_leaves_xfrm(const struct policy_draft *draft);
/* Lists, for each group that changes its keys, the branches that the change does not reach. evictions is the list
 * of a dry run, and NULL after a commit. Returns NULL if there are no such branches. */
json_t *policy_costs_cut_off(const struct policy_draft *draft, const json_t *evictions);

#endif
