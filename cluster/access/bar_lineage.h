/* bar_lineage.h - keeps a group's bars when the group is renumbered, or deleted and created again. Pure.
 *
 * Bars are stored under a group ID, which a rename keeps but a new identity does not. Deleting a group therefore
 * leaves its bars in the table and records its name and identity, with the ID that owns those bars (the heir). A group
 * that is later added with that name or identity takes the bars over and becomes the heir. If the heir still exists,
 * the new group gets a copy instead, so that a readmission affects one group only.
 *
 * Nothing here has an effect below REMOVALS_LEVEL. */
#ifndef CLUSTER_ACCESS_BAR_LINEAGE_H
#define CLUSTER_ACCESS_BAR_LINEAGE_H

#include "cluster/state/ks_write.h"

/* Whether there is room for the bars that the new groups among these inherit, and to record their deletion. */
bool bar_lineage_fits(const struct ks_state *state, const struct group_config *configs, size_t count);
/* Whether so many deleted groups have bars that no new group can be added. */
bool bar_lineage_is_full(const struct ks_state *state);
/* Must follow the creation or return of a group, once it has its name. E_NO_MEMORY. */
err_t bar_lineage_enter(struct ks_apply *a, const struct ks_group *group) MUST_USE;
/* Must accompany the deletion of a group. */
void bar_lineage_leave(struct ks_apply *a, const struct ks_group *group);

#endif
