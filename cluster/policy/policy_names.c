/* policy_names.c - names that a policy lists and nobody can prove. */
#include "cluster/access/access.h"
#include "cluster/policy/policy_doc.h"

static bool is_given(const struct policy *policy, const struct identity *name)
{
    for (size_t i = 0; i < policy->psk_count; i++)
        if (ks_names_have(policy->psks[i].names, name))
            return true;
    return false;
}

const struct member_rule *policy_unproven(const struct policy *policy, const struct policy *now, size_t *at,
                                          const struct group_config **group)
{
    const struct policy *keys = policy->has_psks ? policy : now,
                        *anchors = policy->has_anchors ? policy : now;
    size_t count = anchors->anchor_count == 0 ? policy->group_count * GROUP_RULE_MAX : 0;
    while (*at < count) {
        *group = &policy->groups[*at / GROUP_RULE_MAX];
        size_t i = (*at)++ % GROUP_RULE_MAX;
        const struct member_rule *rule = &(*group)->rules[i];
        bool is_one = i < (*group)->rule_count && !rule->is_prefix && !member_rule_is_dn(rule) &&
                      rule->identity.data[0] != '*'; /* not all below a name */
        if (is_one && !is_given(keys, &rule->identity))
            return rule;
    }
    return NULL;
}
