#include "api/inventory/enrolled_branch.h"

#include "cluster/cluster_admin.h"

bool enrolled_branch_from_key(const struct psk_record *key, struct branch_record *out)
{
    const uint64_t token_lifetime_ms = ENROL_TOKEN_MINUTES * UINT64_C(60000);
    if (key == NULL || !key->enrolment.is_set)
        return false;
    uint64_t expires_ms = key->enrolment.expires_ms;
    *out = (struct branch_record){.identity = identity_from_addr(&key->peer.addr),
                                  .credential = BRANCH_ENROLMENT,
                                  .modified_ms =
                                      expires_ms > token_lifetime_ms ? expires_ms - token_lifetime_ms : 1};
    return true;
}

bool enrolled_branch_add_group(struct branch_record *branch, const struct group_record *group)
{
    struct addr addr;
    if (branch->group_count == GROUP_MAX || identity_addr(&branch->identity, &addr) != E_OK ||
        ks_group_list_allows(&group->config, &branch->identity, NULL, &addr) != E_OK)
        return false;
    size_t at = branch->group_count++;
    for (; at > 0 && branch->groups[at - 1] > group->id; at--)
        branch->groups[at] = branch->groups[at - 1];
    branch->groups[at] = group->id;
    return true;
}
