/* revision_plan.h - checks that all of a staged policy change can be applied, without changing anything.
 *
 * Its commands must be in this order, without duplicates: deleted groups, by their old names; new and changed
 * groups; pre-shared keys, sorted by prefix; trust anchors, sorted by name; the signing key type; and audit
 * records. */
#ifndef CLUSTER_APPLY_REVISION_PLAN_H
#define CLUSTER_APPLY_REVISION_PLAN_H

#include "cluster/access/bar_lineage.h"

struct revision_plan {
    uint8_t *joined;          /* the encoded commands, which the caller frees even after an error */
    struct bytes groups;      /* in joined: the commands for groups */
    struct bytes credentials; /* in joined: the commands for the rest of the policy */
    struct bytes audit;       /* in joined: the audit records */
    bool deletes_credentials;
    char deleted[GROUP_MAX][GROUP_NAME_MAX];
    size_t delete_count;
    struct group_label set[GROUP_MAX]; /* of the new and changed groups, whose identities are distinct */
    size_t set_count;
};

/* Returns the reason for rejecting the change, if any. *out must be zeroed. */
err_t revision_plan_check(const struct ks_state *state, const struct cmd_policy_commit *c,
                          struct revision_plan *out);
bool revision_plan_sets_group(const struct revision_plan *plan, const struct identity *identity);

#endif
