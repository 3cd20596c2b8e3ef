/* level3_policy.h - whom a policy change evicts below HOLDERS_LEVEL.
 *
 * Without holder records, it can only search the current members. Servers of these levels and their stored logs
 * depend on its exact results, including the counts, so it must not change. */
#ifndef CLUSTER_APPLY_COMPAT_LEVEL3_POLICY_H
#define CLUSTER_APPLY_COMPAT_LEVEL3_POLICY_H

#include "cluster/apply/ks_act.h"

enum { LEVEL3_RANGE_MAX = 8 };

/* The caller sets a and plan, and zeroes the rest. */
struct level3_policy {
    struct ks_apply *a;
    const struct ks_act *plan;
    bool withdraws; /* a key, a name or an anchor, from members of any group */
    /* The ranges of the keys that change. Beyond LEVEL3_RANGE_MAX, any member may be affected. */
    struct prefix ranges[LEVEL3_RANGE_MAX];
    size_t range_count;
    uint32_t narrowed[GROUP_MAX]; /* IDs of the groups whose settings may exclude a member */
    size_t narrowed_count;
    struct policy_hits hits;
};

/* These follow the steps of a change, and do nothing from HOLDERS_LEVEL on. */
err_t level3_policy_begin(struct level3_policy *p) MUST_USE;
/* Precedes the change of a group, which is NULL if the change creates it or brings it back. */
void level3_policy_set_group(struct level3_policy *p, const struct ks_group *group,
                             const struct group_config *config, uint32_t group_id);
/* Precedes the setting of a key or the deletion of an anchor. */
void level3_policy_step(struct level3_policy *p, const struct command *command);
err_t level3_policy_end(struct level3_policy *p) MUST_USE;

/* Whether the member's list entry, branch or key was withdrawn. */
bool level3_lost_access(const struct ks_state *state, const struct ks_group *group,
                        const struct member_record *member);
/* Evicts all members that lost access, and returns their number. */
size_t level3_sweep(struct ks_apply *a, struct ks_group *group);

#endif
