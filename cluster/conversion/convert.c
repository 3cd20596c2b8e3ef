#include "cluster/conversion/convert.h"

#include "cluster/access/revoke.h"
#include "cluster/conversion/level3_branch.h"
#include "cluster/keys/apply.h"
#include "cluster/keys/holders.h"
#include "cluster/state/ks_departure.h"
#include "cluster/state/ks_node.h"

static bool reaches(const struct ks_state *state, uint32_t from_level, uint32_t level)
{
    return from_level < level && state->level >= level;
}

/* Below KNOWN_CERTS_LEVEL, a server reported a certificate only after it had started to use it, so the records
 * may be outdated. Clearing them makes every server report again. */
static void forget_certs(struct ks_apply *a)
{
    for (size_t i = 0; i < a->state->node_count; i++) {
        a->state->nodes[i].cert = (struct node_cert){};
        ks_write_node(a, &a->state->nodes[i]);
    }
}

/* These levels deny access in more cases, so the current holders of keys are checked again. */
static void recheck_holders(struct ks_apply *a, uint32_t from_level)
{
    const struct ks_state *state = a->state;
    if (reaches(state, from_level, DELETED_RESET_LEVEL))
        for (size_t i = 0; i < state->policy.removed_count; i++)
            revoke_report(a, state->policy.removed[i],
                          &(struct revoke_scope){.everyone = true, .no_withdrawal = true});
    if (state->anchor_count > 0 &&
        (reaches(state, from_level, PKI_LEVEL) || reaches(state, from_level, SECOND_CREDENTIAL_LEVEL)))
        revoke_report(a, nullptr, &(struct revoke_scope){.certificates = true, .no_withdrawal = true});
}

err_t convert_state(struct ks_apply *a, uint32_t from_level)
{
    struct ks_state *state = a->state;
    if (reaches(state, from_level, KNOWN_CERTS_LEVEL))
        forget_certs(a);
    if (reaches(state, from_level, REMOVALS_LEVEL) && level3_branch_upgrade(a) != E_OK)
        return E_NO_MEMORY;
    if (state->departures.since_ms == 0)
        ks_departure_set_complete_since(a, a->now_ms);
    for (size_t i = 0; i < state->group_count; i++)
        apply_upgrade_group(a, state->groups[i]);
    struct ks_group *group;
    if (reaches(state, from_level, HOLDERS_LEVEL))
        for (size_t i = 0; (group = ks_state_nth_group(state, i)) != nullptr; i++)
            holders_upgrade(a, group);
    recheck_holders(a, from_level);
    return E_OK;
}
