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

static bool may_join(const struct psk_record *key, uint32_t group_id)
{
    if (key->psk.len == 0)
        return key->enrolment.group_id == group_id;
    return key->binding.count == 0 || key_binding_has(&key->binding, group_id);
}

bool enrolled_branch_add_group(struct branch_record *branch, const struct psk_record *key,
                               const struct group_record *group, bool is_listed)
{
    if (branch->group_count == GROUP_MAX || !(is_listed || may_join(key, group->id)) ||
        ks_group_list_allows(&group->config, &branch->identity, NULL, &key->peer.addr) != E_OK)
        return false;
    size_t at = branch->group_count++;
    for (; at > 0 && branch->groups[at - 1] > group->id; at--)
        branch->groups[at] = branch->groups[at - 1];
    branch->groups[at] = group->id;
    return true;
}
