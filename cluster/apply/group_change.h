/* group_change.h - creates, reconfigures and discards groups. */
#ifndef CLUSTER_APPLY_GROUP_CHANGE_H
#define CLUSTER_APPLY_GROUP_CHANGE_H

#include "cluster/state/ks_write.h"

/* These fill in a->result. A new group needs a unique name and identity. E_FULL, E_NO_MEMORY. */
err_t group_change_create(struct ks_apply *a, const struct group_config *config);
void group_change_configure(struct ks_apply *a, struct ks_group *group, const struct group_config *config);
/* Unlinks an active group and returns it. Its bars pass to the next group with its name or identity. */
struct ks_group *group_change_detach(struct ks_apply *a, uint32_t group_id);
/* Drops all members and former members without reporting them to a->removed. */
void group_change_clear_members(struct ks_apply *a, struct ks_group *group);
/* Deletes the rows of a detached group, and frees it. */
void group_change_discard(struct ks_apply *a, struct ks_group *group);

/* These are used only until the policy has revisions. */
err_t ks_apply_group_set(struct ks_apply *a, const struct cmd_group_set *c);
err_t ks_apply_group_delete(struct ks_apply *a, const struct cmd_group_delete *c);

#endif
