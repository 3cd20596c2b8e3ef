/* member_set.h - a group's member list, sorted so that two lists can be compared in O(n log n). */
#ifndef CLUSTER_POLICY_MEMBER_SET_H
#define CLUSTER_POLICY_MEMBER_SET_H

#include "cluster/policy/policy.h"

/* A set borrows the group's entries, which must not change while the set is in use. */
struct member_set {
    union policy_item sorted[GROUP_RULE_MAX];
    size_t count;
};

void member_set_init(struct member_set *out, const struct group_config *group);
/* Whether the list has an entry for which member_rule_equal is true. */
bool member_set_has(const struct member_set *set, const struct member_rule *rule);

#endif
