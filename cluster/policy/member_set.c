#include "cluster/policy/member_set.h"

#include <stdlib.h>

static int order_members(const void *a, const void *b)
{
    const struct member_rule *x = ((const union policy_item *)a)->member;
    const struct member_rule *y = ((const union policy_item *)b)->member;
    if (x->is_prefix != y->is_prefix)
        return x->is_prefix - y->is_prefix;
    if (!x->is_prefix)
        return policy_identity_order(&x->identity, &y->identity);
    int order = x->prefix.bits - y->prefix.bits;
    return order != 0 ? order : addr_compare(&x->prefix.addr, &y->prefix.addr);
}

void member_set_init(struct member_set *out, const struct group_config *group)
{
    for (out->count = 0; out->count < group->rule_count; out->count++)
        out->sorted[out->count].member = &group->rules[out->count];
    qsort(out->sorted, out->count, sizeof(out->sorted[0]), order_members);
}

bool member_set_has(const struct member_set *set, const struct member_rule *rule)
{
    return bsearch(&POLICY_ITEM(rule), set->sorted, set->count, sizeof(set->sorted[0]), order_members) !=
           NULL;
}
