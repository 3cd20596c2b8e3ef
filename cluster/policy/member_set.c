#include "cluster/policy/member_set.h"

#include <stdlib.h>
#include <string.h>

static int by_rule(const void *a, const void *b)
{
    const struct member_rule *x = *(const struct member_rule *const *)a,
                             *y = *(const struct member_rule *const *)b;
    if (x->is_prefix != y->is_prefix)
        return x->is_prefix - y->is_prefix;
    if (x->is_prefix)
        return x->prefix.bits != y->prefix.bits ? x->prefix.bits - y->prefix.bits
                                                : addr_compare(&x->prefix.addr, &y->prefix.addr);
    if (x->identity.type != y->identity.type)
        return (int)x->identity.type - (int)y->identity.type;
    return x->identity.len != y->identity.len ? x->identity.len - y->identity.len
                                              : memcmp(x->identity.data, y->identity.data, x->identity.len);
}

void member_set_init(struct member_set *out, const struct group_config *group)
{
    for (out->count = 0; out->count < group->rule_count; out->count++)
        out->sorted[out->count] = &group->rules[out->count];
    qsort((void *)out->sorted, out->count, sizeof(void *), by_rule);
}

bool member_set_has(const struct member_set *set, const struct member_rule *rule)
{
    return bsearch((const void *)&rule, (const void *)set->sorted, set->count, sizeof(void *), by_rule) !=
           NULL;
}
