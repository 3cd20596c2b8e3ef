#include "gm-agent/datapath/xfrm/xfrm_policies.h"

err_t xfrm_policies_update(const struct xfrm_policies *policies, const struct xfrm_diff *diff)
{
    err_t err = E_OK;
    for (size_t i = 0; i < diff->put_policy_count && err == E_OK; i++)
        err = xfrm_kernel_put_policy(policies->host, &policies->plan->policies[diff->put_policies[i]]);
    for (size_t i = 0; i < diff->drop_policy_count && err == E_OK; i++)
        err = xfrm_kernel_delete_policy(policies->host, &policies->kernel->policies[diff->drop_policies[i]]);
    return err;
}

err_t xfrm_policies_fail_closed(const struct xfrm_policies *policies)
{
    err_t first = E_OK;
    for (size_t i = 0; i < policies->plan->policy_count; i++) {
        struct xfrm_policy policy = policies->plan->policies[i];
        bool exists = false;
        for (size_t k = 0; k < policies->kernel->policy_count && !exists; k++)
            exists = xfrm_policy_same_place(&policies->kernel->policies[k], &policy);
        if (exists)
            continue;
        if (policy.dir == XFRM_POLICY_OUT && policy.action == XFRM_PROTECT)
            policy.action = XFRM_DROP;
        err_t err = xfrm_kernel_put_policy(policies->host, &policy);
        if (first == E_OK)
            first = err;
    }
    return first;
}
