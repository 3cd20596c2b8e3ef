#include "cluster/policy/policy_verify.h"

#include <string.h>

#include "cluster/keys/tek_follow.h"
#include "cluster/policy/policy_crl.h"
#include "cluster/state/ks_branch.h"
#include "storage/group_setting.h"

err_t policy_verify_document(const struct policy *policy, char why[POLICY_TEXT_MAX])
{
    why[0] = '\0';
    for (size_t i = 0; i < policy->group_count; i++) {
        for (size_t j = 0; j < i; j++) {
            const struct group_config *a = &policy->groups[j], *b = &policy->groups[i];
            if (strcmp(a->name, b->name) == 0)
                return POLICY_ERROR(E_EXISTS, why, "duplicate group name %s", a->name);
            if (identity_equal(&a->identity, &b->identity))
                return POLICY_ERROR(E_EXISTS, why, "groups %s and %s have the same identity", a->name,
                                    b->name);
        }
    }
    if (policy->group_count <= GROUP_MAX && policy->psk_count <= PSK_MAX &&
        policy->anchor_count <= ANCHOR_MAX)
        return E_OK;
    return POLICY_ERROR(E_FULL, why, "more than %d groups, %d pre-shared keys or %d trust anchors", GROUP_MAX,
                        PSK_MAX, ANCHOR_MAX);
}

/* A group can share its TEKs with other clusters (coop) or obtain them from other key servers (upstream).
 * Those settings are stored outside the policy, so the policy parser may not have checked against them. */
static const char *find_sharing_conflict(const struct ks_state *state, const struct group_config *to)
{
    const struct ks_group *group = ks_state_group_by_identity(state, &to->identity);
    if (group == NULL)
        return NULL;
    const struct coop_config *coop = &group->upstream.coop;
    bool adds_gcm = to->sid_bits != 0 && group->record.config.sid_bits == 0;
    if (adds_gcm && coop->peer_count != 0)
        return "coop requires an AES-CBC transform, because AES-GCM sender IDs are not coordinated between "
               "clusters; set coop.peers = () first";
    if (adds_gcm && tek_follow_is_on(group))
        return "upstream requires an AES-CBC transform, because only the upstream key servers could assign "
               "AES-GCM sender IDs; run ksctl upstream lead first";
    if (to->replay_window_ms != 0 && to->sid_bits == 0 && (coop->peer_count != 0 || tek_follow_is_on(group)))
        return "replay cannot be combined with coop or upstream, because the pseudotime is not synchronized "
               "outside the cluster";
    if (coop->peer_count != 0 && coop->refresh_s < COOP_TIMER_MIN_S && !to->short_lifetimes &&
        group->record.config.short_lifetimes)
        return "coop.refresh_s requires short_lifetimes; raise it first";
    return NULL;
}

static err_t check_group(const struct ks_state *state, const struct group_config *to, enum sign_alg signing,
                         char why[POLICY_TEXT_MAX])
{
    const char *conflict = group_signing_conflict(to, signing);
    conflict = conflict != NULL ? conflict : find_sharing_conflict(state, to);
    uint32_t level = group_config_level(to);
    const char *setting = "members"; /* If no setting needs the level, the member list does. */
    for (size_t i = 0; i < group_setting_count; i++)
        if (setting_level(&group_settings[i], to) > state->level)
            setting = group_settings[i].name;
    if (level > state->level)
        return POLICY_ERROR(E_CONFIG, why,
                            "group %s: this value of %s requires cluster level %u; upgrade all key servers",
                            to->name, setting, level);
    return conflict != NULL ? POLICY_ERROR(E_CONFIG, why, "group %s: %s", to->name, conflict) : E_OK;
}

static err_t check_branches(const struct ks_state *state, const struct policy *policy,
                            char why[POLICY_TEXT_MAX])
{
    for (size_t i = 0; policy->has_groups && i < state->group_count; i++) {
        const struct group_record *group = &state->groups[i]->record;
        bool is_removed = policy_find_group(policy, &group->config.identity) == NULL;
        size_t count = is_removed ? ks_branch_count(state, group->id) : 0;
        if (count > 0)
            return POLICY_ERROR(
                E_CONFIG, why,
                "group %s has %zu branch%s; remove or move them before deleting the group or changing its "
                "identity",
                group->config.name, count, count == 1 ? "" : "es");
    }
    return E_OK;
}

/* A branch key or an enrolled key belongs to one address, and is managed outside the policy. */
static err_t check_branch_keys(const struct ks_state *state, const struct policy *policy,
                               char why[POLICY_TEXT_MAX])
{
    char text[ADDR_TEXT_MAX];
    for (size_t i = 0; i < policy->psk_count; i++)
        if (ks_branch_has_own_key(state, &policy->psks[i].peer))
            return POLICY_ERROR(
                E_CONFIG, why,
                "psk %s: this address has a branch key or an enrolment, which the policy cannot replace; "
                "delete this entry, or remove the branch first",
                addr_format(&policy->psks[i].peer.addr, text));
    return E_OK;
}

err_t policy_verify(const struct ks_state *state, const struct policy *policy, const struct policy *current,
                    char why[POLICY_TEXT_MAX])
{
    const struct policy *groups = policy->has_groups ? policy : current;
    enum sign_alg signing = policy->has_signing ? policy->signing.alg : SIGN_NONE;
    err_t err = policy_verify_document(policy, why);
    if (err == E_OK)
        err = check_branches(state, policy, why);
    if (err == E_OK)
        err = check_branch_keys(state, policy, why);
    for (size_t i = 0; i < groups->group_count && err == E_OK; i++)
        err = check_group(state, &groups->groups[i], signing, why);
    return err == E_OK ? policy_crl_check(state, policy, why) : err;
}
