#include "cluster/access/bar_edit.h"

#include <string.h>

#include "cluster/access/revoke.h"
#include "cluster/conversion/level3_evict.h"
#include "cluster/keys/apply.h"
#include "cluster/keys/holders.h"
#include "cluster/keys/member_index.h"
#include "cluster/keys/tek_follow.h"
#include "cluster/state/ks_branch.h"
#include "cluster/state/ks_ledger.h"
#include "cluster/state/ks_psk.h"

void bar_edit_add_credentials(struct barred_record *bar, const struct addr *addr, uint64_t proof_mark)
{
    if (bar->addr.family == 0)
        bar->addr = *addr;
    if (bar->proof_mark == 0)
        bar->proof_mark = proof_mark;
}

/* Whether an operator has authorized exactly this identity. A router cannot invent such a name. */
static bool is_provisioned(const struct ks_state *state, const struct group_config *config,
                           const struct identity *identity)
{
    for (size_t i = 0; i < config->rule_count; i++) {
        const struct member_rule *rule = &config->rules[i];
        if (!rule->is_prefix && !member_rule_is_dn(rule) && identity_alike(&rule->identity, identity))
            return true;
    }
    return ks_branch_find(state, identity, &(struct branch_record){0});
}

/* Whether another provisioned router is registered from the address, as after a change of DHCP leases. */
static bool has_other_member(const struct ks_state *state, const struct barred_record *bar,
                             const struct addr *addr)
{
    for (size_t i = 0; i < state->group_count; i++) {
        const struct ks_group *group = state->groups[i];
        for (const struct ks_member *m = NULL; (m = member_index_next_at(group, addr, m)) != NULL;)
            if (!identity_alike(&m->record.identity, &bar->identity) &&
                is_provisioned(state, &group->record.config, &m->record.identity))
                return true;
    }
    return false;
}

/* Whether another router has been provisioned or enrolled at the address, so that a bar must not cover it. */
static bool is_address_reused(const struct ks_state *state, const struct barred_record *bar,
                              const struct ks_claim *claim)
{
    struct branch_record branch = {.identity = identity_from_addr(claim->peer)};
    if (state->level < REMOVALS_LEVEL || identity_equal(&branch.identity, &bar->identity))
        return false;
    if (state->level >= ADDRESS_REUSE_LEVEL && has_other_member(state, bar, claim->peer))
        return true;
    const struct psk_record *key = ks_branch_key(state, &branch);
    if (key != NULL && !psk_is_policy(key))
        return true;
    return claim->proof == PROOF_CERT && ks_branch_find(state, &branch.identity, &branch) &&
           branch.credential != BRANCH_CERTIFICATE;
}

static void add_claim_credentials(const struct ks_state *state, struct barred_record *bar,
                                  struct ks_claim claim)
{
    if (bar->proof_mark == 0)
        bar->proof_issuer = bars_issuer_of(state, claim.mark, claim.cert);
    bar_edit_add_credentials(bar, is_address_reused(state, bar, &claim) ? &(struct addr){0} : claim.peer,
                             claim.mark);
}

/* Among several keys, the lowest row key wins, so that the order of the list does not matter. */
void bar_edit_add_named_key(const struct ks_state *state, struct barred_record *bar)
{
    if (state->level < REMOVALS_LEVEL || bar->addr.family != 0)
        return;
    const struct ks_psk *first = NULL;
    for (const struct ks_psk *psk = LIST_FIRST(&state->policy_psks); psk != NULL;
         psk = LIST_NEXT(psk, link)) {
        const struct psk_record *key = &psk->record;
        bool is_dedicated = key->peer.bits == 8 * addr_len(&key->peer.addr) &&
                            strchr(key->names, '*') == NULL && ks_psk_names_cover(key->names, &bar->identity);
        if (is_dedicated && (first == NULL || memcmp(psk->key, first->key, sizeof(psk->key)) < 0))
            first = psk;
    }
    if (first != NULL)
        bar->addr = first->record.peer.addr;
}

static bool is_later(const struct holder_record *a, const struct holder_record *b)
{
    return a->last_ms != b->last_ms ? a->last_ms > b->last_ms : memcmp(a->id, b->id, sizeof(a->id)) > 0;
}

bool bar_edit_add_registration(const struct ks_state *state, struct barred_record *bar,
                               const struct ks_group *group, const struct identity *identity)
{
    const struct ks_member *member = ks_group_member(group, identity);
    const struct holder_record *latest = NULL;
    const struct ks_holder *former;
    if (member != NULL) {
        add_claim_credentials(state, bar, ks_claim_of(&member->record));
        return true;
    }
    for (size_t at = 0; (former = map_next(&group->former, &at)) != NULL;)
        if (identity_alike(&former->record.identity, identity) &&
            (latest == NULL || is_later(&former->record, latest)))
            latest = &former->record;
    if (latest != NULL)
        add_claim_credentials(state, bar, ks_claim_of_holder(latest));
    return latest != NULL;
}

void bar_edit_report(struct ks_apply *a, struct ks_group *group, const struct barred_record *bar,
                     bool is_withdrawal)
{
    const struct prefix host = {bar->addr, (uint8_t)(8 * addr_len(&bar->addr))};
    revoke_report(a, group,
                  &(struct revoke_scope){.identity = &bar->identity,
                                         .range = bar->addr.family != 0 ? &host : NULL,
                                         .no_withdrawal = !is_withdrawal});
    if (bar->proof_mark != 0)
        affected_add_certificate(&a->changes->affected, bar->proof_mark);
    /* The party may have received the TEKs from an external key server, which is not recorded here. */
    for (size_t i = 0; i < a->state->group_count; i++) {
        struct ks_group *candidate = a->state->groups[i];
        if (candidate->pending.withdrawal &&
            (candidate->upstream.coop.peer_count != 0 || tek_follow_is_on(candidate)))
            holders_set_unknown(a, candidate);
    }
}

err_t bar_edit_add_member(struct ks_apply *a, const struct ks_group *group, const struct cmd_member_barred *c)
{
    const struct ks_state *state = a->state;
    struct barred_record bar;
    struct branch_record branch;
    if (bar_table_get(state, c->group_id, &c->identity, &bar)) {
        if (state->level < PEER_SYNC_LEVEL || !(bars_is_mirrored(&bar) || bars_is_for_gap(&bar)))
            return E_OK;
        memcpy(bar.by, c->by, sizeof(bar.by));
        return bar_table_put(a, &bar);
    }
    bar = (struct barred_record){.group_id = c->group_id, .identity = c->identity, .since_ms = a->now_ms};
    memcpy(bar.by, c->by, sizeof(bar.by));
    bool has_registered = bar_edit_add_registration(state, &bar, group, &c->identity);
    if (!has_registered && identity_addr(&c->identity, &bar.addr) != E_OK)
        bar.addr = (struct addr){0};
    bar_edit_add_named_key(state, &bar);
    /* A member's bar always fits, because a row is reserved for it (bars_have_room). */
    bool is_known = has_registered || ks_branch_find(state, &c->identity, &branch);
    bool fits = ks_group_member(group, &c->identity) != NULL ||
                (is_known ? bars_have_room(state, 1) : bars_accept_unknown(state));
    return fits ? bar_table_put(a, &bar) : E_FULL;
}

err_t ks_apply_member_barred(struct ks_apply *a, const struct cmd_member_barred *c)
{
    struct ks_group *group = apply_find_group(a, c->group_id);
    struct barred_record bar;
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    bool is_new = !bars_has_identity(a->state, c->group_id, &c->identity);
    const bool was_provisional = bar_table_get(a->state, c->group_id, &c->identity, &bar) &&
                                 (bars_is_mirrored(&bar) || bars_is_for_gap(&bar));
    err_t err = bar_edit_add_member(a, group, c);
    if (err != E_OK || !bar_table_get(a->state, c->group_id, &c->identity, &bar))
        return err;
    a->result->changed |= is_new;
    if ((is_new || was_provisional) && !bars_is_mirrored(&bar))
        ks_ledger_note_bar(a, &bar);
    if (a->state->level >= REMOVALS_LEVEL) {
        bar_edit_report(a, group, &bar, is_new);
        return E_OK;
    }
    bool dropped = holders_drop_member(a, group, &c->identity);
    dropped |= level3_evict_certificate(a, group, bar.proof_mark);
    a->result->replaces_keys = dropped || is_new; /* A member that was dropped earlier may hold keys too. */
    if (a->result->replaces_keys)
        apply_request_eviction(a, group);
    return E_OK;
}

err_t bar_edit_lift(struct ks_apply *a, uint32_t group_id, const struct identity *identity)
{
    a->result->group = ks_state_group(a->state, group_id);
    a->result->group_id = group_id;
    if (group_id == BAR_ALL_GROUPS || !bar_table_delete(a, group_id, identity))
        return E_NOT_FOUND;
    a->result->changed = true;
    return E_OK;
}

err_t ks_apply_peer_barred(struct ks_apply *a, const struct cmd_peer_barred *c)
{
    struct barred_record bar;
    bool exists = bar_table_get(a->state, c->bar.group_id, &c->bar.identity, &bar);
    if (c->lifts)
        return exists && strcmp(bar.by, c->bar.by) == 0 ? bar_edit_lift(a, c->bar.group_id, &c->bar.identity)
                                                        : E_NOT_FOUND;
    err_t err = exists ? E_EXISTS : ks_apply_member_barred(a, &c->bar);
    if (err != E_OK || !bar_table_get(a->state, c->bar.group_id, &c->bar.identity, &bar))
        return err;
    /* The announced address and certificate keep the member from registering here under another name. */
    struct ks_group *group = ks_state_mutable_group(a->state, c->bar.group_id);
    bar_edit_add_credentials(&bar, &c->addr, c->proof_mark);
    err = bar_table_put(a, &bar);
    if (a->state->level >= REMOVALS_LEVEL)
        bar_edit_report(a, group, &bar, true);
    else
        level3_evict_certificate(a, group, bar.proof_mark);
    return err;
}
