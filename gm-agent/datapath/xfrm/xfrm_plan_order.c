/* xfrm_plan_order.c - replaces the policies of one rule list with those of another without leaking traffic.
 *
 * The kernel changes one policy at a time, and in a partly updated list a deny entry could precede traffic
 * that must be protected. There are therefore two banks of priorities. The new list is installed in the
 * unused bank from its first entry on, and then the old list is deleted from its last entry on. At every
 * moment, a packet is handled as either the old or the new list requires.
 *
 * If both lists have only permit entries, the update happens in place, because any match protects
 * the packet. */
#include "gm-agent/datapath/xfrm/xfrm_plan.h"

enum { ORDER_MASK = (1 << XFRM_PLAN_ORDER_BITS) - 1 };

static uint32_t order_of(const struct xfrm_policy *policy)
{
    return policy->priority & ORDER_MASK;
}

static bool is_entry(const struct xfrm_policy *policy)
{
    return policy->dir == XFRM_POLICY_OUT && order_of(policy) >= XFRM_PLAN_ORDER_ENTRIES;
}

static void move_to_bank(struct xfrm_plan *plan, bool second)
{
    for (size_t i = 0; i < plan->policy_count; i++) {
        struct xfrm_policy *policy = &plan->policies[i];
        if (!is_entry(policy) || policy->second == second)
            continue;
        policy->second = second;
        policy->priority ^= XFRM_PLAN_ORDER_BANK;
    }
}

struct entry_counts {
    size_t count, in_second_bank, denies;
};

static struct entry_counts count_entries(const struct xfrm_policy *policies, size_t count)
{
    struct entry_counts out = {0, 0, 0};
    for (size_t i = 0; i < count; i++) {
        if (!is_entry(&policies[i]))
            continue;
        out.count++;
        out.in_second_bank += policies[i].second;
        out.denies += policies[i].action == XFRM_PASS;
    }
    return out;
}

static bool is_installed(const struct xfrm_kernel *kernel, const struct xfrm_policy *policy)
{
    for (size_t i = 0; i < kernel->policy_count; i++)
        if (kernel->policies[i].priority == policy->priority &&
            xfrm_policy_same_place(&kernel->policies[i], policy))
            return true;
    return false;
}

static bool all_installed(const struct xfrm_plan *plan, const struct xfrm_kernel *kernel)
{
    for (size_t i = 0; i < plan->policy_count; i++)
        if (is_entry(&plan->policies[i]) && !is_installed(kernel, &plan->policies[i]))
            return false;
    return true;
}

void xfrm_plan_order(struct xfrm_plan *plan, const struct xfrm_kernel *kernel)
{
    struct entry_counts installed = count_entries(kernel->policies, kernel->policy_count);
    struct entry_counts wanted = count_entries(plan->policies, plan->policy_count);
    bool second = 2 * installed.in_second_bank > installed.count;
    move_to_bank(plan, second);
    if (installed.count == 0 || installed.denies + wanted.denies == 0)
        return;
    if (installed.count != wanted.count || !all_installed(plan, kernel))
        move_to_bank(plan, !second);
}
