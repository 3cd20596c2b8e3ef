/* apply_cluster.c - commands about the whole cluster: its identity, primary, membership and level. */
#include <string.h>

#include "cluster/access/compat/level3_branch.h"
#include "cluster/access/revoke.h"
#include "cluster/apply/handlers.h"
#include "cluster/keys/apply.h"
#include "cluster/keys/holders.h"
#include "cluster/state/ks_departure.h"
#include "cluster/state/ks_node.h"

err_t ks_apply_cluster_init(struct ks_apply *a, const struct cmd_cluster_init *c)
{
    if (a->state->initialised)
        return E_EXISTS;
    memcpy(a->state->cluster.cluster_id, c->cluster_id, CLUSTER_ID_LEN);
    a->state->initialised = true;
    return E_OK;
}

err_t ks_apply_calendar_set(struct ks_apply *a, const struct cmd_calendar_set *c)
{
    struct cluster_record *cluster = &a->state->cluster;
    const int64_t step_ms = (int64_t)(c->offset_ms - cluster->calendar_offset_ms);
    apply_record_pause(a, step_ms);
    if (step_ms < 0 && a->state->level >= REPORT_CLOCK_LEVEL)
        cluster->setback_ms -= (uint64_t)step_ms;
    cluster->calendar_offset_ms = c->offset_ms;
    return E_OK;
}

/* The command only marks the log index at which every server hashes its state. */
err_t ks_apply_state_mark(UNUSED struct ks_apply *a, UNUSED const struct cmd_state_mark *c)
{
    return E_OK;
}

err_t ks_apply_elect(struct ks_apply *a, const struct cmd_elect *c)
{
    struct cluster_record *cluster = &a->state->cluster;
    if (cluster->coop_epoch == UINT32_MAX || c->epoch != cluster->coop_epoch + 1)
        return E_STALE;
    const struct node_record *node = ks_state_node(a->state, c->primary_id);
    if (node != NULL && node->role != NODE_VOTER)
        return E_STATE; /* A witness or a standby cannot be the primary. */
    for (size_t i = 0; i < a->state->group_count; i++)
        apply_default_rate(a, a->state->groups[i]); /* The new primary may have a slower link. */
    cluster->coop_epoch = c->epoch;
    memcpy(cluster->primary_id, c->primary_id, NODE_ID_LEN);
    return E_OK;
}

/* A removed server had the data key, so it knows the secrets of unused tokens and could use them first. */
static void withdraw_tokens(struct ks_apply *a)
{
    struct ks_psk *psk;
    ks_node_withdraw_join_tokens(a);
    for (size_t at = 0; (psk = map_next(&a->state->psks, &at)) != NULL;) {
        struct enrolment *token = &psk->record.enrolment;
        if (!token->is_set || token->used || token->expires_ms <= a->now_ms)
            continue;
        token->expires_ms = a->now_ms;
        ks_write_psk(a, psk);
    }
}

err_t ks_apply_node_remove(struct ks_apply *a, const struct cmd_node_remove *c)
{
    err_t err = ks_node_remove(a, c->id);
    if (err != E_OK)
        return err;
    if (a->state->level >= TOKENS_LEVEL)
        withdraw_tokens(a);
    if (a->state->level < HOLDERS_LEVEL || c->absent_since_ms == 0)
        return E_OK;
    return ks_apply_holders_unknown(a, &(struct cmd_holders_unknown){.since_ms = c->absent_since_ms});
}

static bool supports_level(const struct cmd_cluster_level_set *c, const uint8_t id[NODE_ID_LEN])
{
    for (size_t i = 0; i < c->server_count; i++)
        if (memcmp(c->servers[i], id, NODE_ID_LEN) == 0)
            return true;
    return false;
}

/* Below KNOWN_CERTS_LEVEL, a server reports a certificate only after it has started to use it, so the records
 * may be outdated. Clearing them makes every server report again. */
static void forget_certs(struct ks_apply *a)
{
    for (size_t i = 0; i < a->state->node_count; i++) {
        a->state->nodes[i].cert = (struct node_cert){0};
        ks_write_node(a, &a->state->nodes[i]);
    }
}

err_t ks_apply_cluster_level_set(struct ks_apply *a, const struct cmd_cluster_level_set *c)
{
    struct ks_state *state = a->state;
    if (c->level <= state->level)
        return E_STALE;
    for (size_t i = 0; i < state->node_count; i++)
        if (!supports_level(c, state->nodes[i].id))
            return E_STALE; /* This server joined after the leader had compared the builds. */
    if (state->level < KNOWN_CERTS_LEVEL && c->level >= KNOWN_CERTS_LEVEL)
        forget_certs(a);
    bool converts_bars = state->level < REMOVALS_LEVEL && c->level >= REMOVALS_LEVEL;
    bool starts_holders = state->level < HOLDERS_LEVEL && c->level >= HOLDERS_LEVEL;
    bool widens_crls = state->level < PKI_LEVEL && c->level >= PKI_LEVEL && state->anchor_count > 0;
    bool starts_heirs = state->level < DELETED_RESET_LEVEL && c->level >= DELETED_RESET_LEVEL;
    bool marks_keys = state->level < SECOND_CREDENTIAL_LEVEL && c->level >= SECOND_CREDENTIAL_LEVEL;
    ks_state_set_level(state, c->level);
    if (converts_bars && level3_branch_upgrade(a) != E_OK)
        return E_NO_MEMORY;
    a->result->changed = true;
    ks_write_level(a);
    if (state->departures.since_ms == 0)
        ks_departure_set_complete_since(a, a->now_ms);
    for (size_t i = 0; i < state->group_count; i++)
        apply_upgrade_group(a, state->groups[i]);
    struct ks_group *group;
    for (size_t i = 0; starts_holders && (group = ks_state_nth_group(state, i)) != NULL; i++)
        holders_upgrade(a, group);
    for (size_t i = 0; starts_heirs && i < state->policy.removed_count; i++) /* bars_heir applies now. */
        revoke_report(a, state->policy.removed[i],
                      &(struct revoke_scope){.everyone = true, .no_withdrawal = true});
    if (widens_crls || (marks_keys && state->anchor_count > 0))
        revoke_report(a, NULL, &(struct revoke_scope){.certificates = true, .no_withdrawal = true});
    return state->level <= state->build->level ? E_OK : E_OLD_BUILD;
}
