/* path_plan.h - what a key server tells one member to probe, and what it stores of the member's observations. Pure.
 *
 * A site that is down keeps its place in the ring, because its neighbours hold the evidence. Once it is
 * also overdue, stopped or failed, they probe each other too. A site between two faulty ones gets a third
 * neighbour, which shows whether it is at fault itself. */
#ifndef CLUSTER_PATHS_PATH_PLAN_H
#define CLUSTER_PATHS_PATH_PLAN_H

#include "cluster/paths/path_map.h"

/* The plan is empty unless the member is in a ring. map may be NULL. */
void path_plan_make(const struct path_map *map, const struct ks_member *member, struct path_plan *out);
/* Sets the site and the paths of a member's new status, whose heard_ms must be set. Observations of sites outside the
 * plan are ignored, and what a restarted agent has forgotten is kept. stored may be NULL. */
void path_plan_record(const struct path_plan *plan, const struct member_report *report,
                      const struct member_status *stored, struct member_status *status);

#endif
