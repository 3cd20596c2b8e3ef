/* removed_groups.h - groups that a revision has removed, but whose keys are still valid.
 *
 * Members continue to use those keys, so a group that is added again must resume with them. Until the keys
 * expire, the group is kept in a separate list and table, where lookups do not find it. Its members and
 * finished rekeys stay in their tables under its ID, which is never reused. Below REMOVALS_LEVEL, a group
 * with bars is kept indefinitely; from that level on, cluster/access/bar_lineage.h preserves its bars. */
#ifndef CLUSTER_APPLY_REMOVED_GROUPS_H
#define CLUSTER_APPLY_REMOVED_GROUPS_H

#include "cluster/state/ks_write.h"

/* Removes an active group. If the list is full, the group whose keys expire first is discarded. */
void removed_groups_add(struct ks_apply *a, uint32_t group_id);
/* Reactivates the removed group with this identity, or returns NULL. The state must have room for it. */
struct ks_group *removed_groups_resume(struct ks_apply *a, const struct identity *identity);
void removed_groups_expire(struct ks_apply *a); /* discards those that are no longer needed */

#endif
