/* bars.c - matches claims against bars and removals, and applies the commands that bar and admit a member. */
#include "cluster/access/bars.h"

#include <string.h>

#include "base/ignore.h"
#include "cluster/access/holders.h"
#include "cluster/access/removals.h"
#include "cluster/access/revoke.h"
#include "cluster/apply/ks_apply.h"
#include "cluster/keys/tek_follow.h"

bool ks_bar_is_mirrored(const struct barred_record *bar)
{
    return strncmp(bar->by, BARRED_BY_PEER, strlen(BARRED_BY_PEER)) == 0;
}

bool ks_is_barred(const struct ks_state *state, uint32_t group_id, const struct identity *identity)
{
    return bar_table_get(state, group_id, identity, NULL);
}

/* ---- matching ---- */

/* Two CAs with one name can issue the same mark. Returns 0, which matches either, if the issuer is unknown. */
static uint64_t issuer_of(const struct ks_state *state, uint64_t mark, const struct x509_path *path)
{
    struct x509_serial serials[X509_PATH_SERIAL_MAX];
    if (state->level < CERT_BINDING_LEVEL || mark == 0 || x509_path_serials(mark, path, serials) == 0)
        return 0;
    return serials[0].issuer;
}

static bool has_match(const struct ks_state *state, uint32_t group_id, enum bar_field field,
                      const struct barred_record *like)
{
    struct barred_record found;
    for (struct bar_search search = {field, like, NULL}; bar_table_search(state, &search, &found);)
        if (barred_record_applies(&found, group_id))
            return true;
    return false;
}

/* Searches the rows that are stored under owner_id. A pre-shared key can claim several names, so its address counts
 * too. A certificate is barred under all of its names, from any address. */
static bool matches_rows(const struct ks_state *state, uint32_t owner_id, uint32_t group_id,
                         const struct ks_claim *claim)
{
    if (bar_table_count(state, owner_id) == 0)
        return false;
    struct barred_record like = {.group_id = owner_id, .addr = *claim->peer, .proof_mark = claim->mark};
    like.proof_issuer = issuer_of(state, claim->mark, claim->cert);
    if (has_match(state, group_id, claim->proof == PROOF_CERT ? BAR_BY_CERTIFICATE : BAR_BY_ADDRESS, &like))
        return true;
    if (state->level < BRANCH_LEVEL)
        return ks_is_barred(state, group_id, claim->identity);
    like.identity.type = claim->identity->type; /* The identity of a ks_member cannot be copied whole. */
    like.identity.len = claim->identity->len;
    memcpy(like.identity.data, claim->identity->data, claim->identity->len);
    if (has_match(state, group_id, BAR_BY_IDENTITY, &like))
        return true;
    like.identity = ks_claim_alias(claim);
    if (has_match(state, group_id, BAR_BY_IDENTITY, &like))
        return true;
    if (state->level < REMOVALS_LEVEL || claim->cert == NULL)
        return false;
    for (size_t at = 0; x509_names_next(&claim->cert->names, &at, &like.identity);)
        if (has_match(state, group_id, BAR_BY_IDENTITY, &like))
            return true;
    return false;
}

bool bars_match_ids(const struct ks_state *state, uint32_t owner_id, uint32_t exempt_id,
                    const struct ks_claim *claim)
{
    return matches_rows(state, owner_id, owner_id, claim) ||
           matches_rows(state, BAR_ALL_GROUPS, exempt_id, claim);
}

bool bars_match(const struct ks_state *state, const struct ks_group *group, const struct ks_claim *claim)
{
    return bars_match_ids(state, group->record.id, group->record.id, claim);
}

/* ---- room ---- */

bool bars_have_room(const struct ks_state *state, size_t count)
{
    if (state->level < REMOVALS_LEVEL)
        return true;
    size_t reserved = state->branches.count + state->psks.count - state->policy_psk_count;
    for (size_t i = 0; i < state->group_count; i++)
        reserved += state->groups[i]->members.count;
    for (size_t i = 0; i < state->policy.resting_count; i++)
        reserved += state->policy.resting[i]->members.count;
    return state->barred.count + reserved + count <= state->barred.max;
}

bool bars_accept_unknown(const struct ks_state *state)
{
    if (state->level < REMOVALS_LEVEL)
        return state->barred.count < state->barred.max;
    return state->barred.count < BARRED_UNKNOWN_MAX && bars_have_room(state, 1);
}

/* ---- commands ---- */

static bool is_later(const struct holder_record *a, const struct holder_record *b)
{
    return a->last_ms != b->last_ms ? a->last_ms > b->last_ms : memcmp(a->id, b->id, sizeof(a->id)) > 0;
}

void bars_add_credentials(struct barred_record *bar, const struct addr *addr, uint64_t proof_mark)
{
    if (bar->addr.family == 0)
        bar->addr = *addr;
    if (bar->proof_mark == 0)
        bar->proof_mark = proof_mark;
}

/* Whether another router has been provisioned or enrolled at the address, so that a bar must not cover it. */
static bool has_successor(const struct ks_state *state, const struct barred_record *bar,
                          const struct ks_claim *claim)
{
    struct branch_record branch = {.identity = identity_from_addr(claim->peer)};
    if (state->level < REMOVALS_LEVEL || identity_equal(&branch.identity, &bar->identity))
        return false;
    const struct psk_record *key = ks_branch_key(state, &branch);
    if (key != NULL && !psk_is_policy(key))
        return true;
    return claim->proof == PROOF_CERT && ks_branch_find(state, &branch.identity, &branch) &&
           branch.credential != BRANCH_CERTIFICATE;
}

static void add_registered(const struct ks_state *state, struct barred_record *bar, struct ks_claim claim)
{
    if (bar->proof_mark == 0)
        bar->proof_issuer = issuer_of(state, claim.mark, claim.cert);
    bars_add_credentials(bar, has_successor(state, bar, &claim) ? &(struct addr){0} : claim.peer, claim.mark);
}

/* The choice among several keys must not depend on the order of the list. */
void bars_add_named_key(const struct ks_state *state, struct barred_record *bar)
{
    if (state->level < REMOVALS_LEVEL || bar->addr.family != 0)
        return;
    const struct ks_psk *first = NULL;
    for (const struct ks_psk *psk = LIST_FIRST(&state->policy_psks); psk != NULL;
         psk = LIST_NEXT(psk, link)) {
        const struct psk_record *key = &psk->record;
        bool is_own = key->peer.bits == 8 * addr_len(&key->peer.addr) && strchr(key->names, '*') == NULL &&
                      ks_names_have(key->names, &bar->identity);
        if (is_own && (first == NULL || memcmp(psk->key, first->key, sizeof(psk->key)) < 0))
            first = psk;
    }
    if (first != NULL)
        bar->addr = first->record.peer.addr;
}

bool bars_add_registration(const struct ks_state *state, struct barred_record *bar,
                           const struct ks_group *group, const struct identity *identity)
{
    const struct ks_member *member = ks_group_member(group, identity);
    const struct holder_record *latest = NULL;
    const struct ks_holder *former;
    if (member != NULL) {
        add_registered(state, bar, ks_claim_of(&member->record));
        return true;
    }
    for (size_t at = 0; (former = map_next(&group->former, &at)) != NULL;)
        if (identity_alike(&former->record.identity, identity) &&
            (latest == NULL || is_later(&former->record, latest)))
            latest = &former->record;
    if (latest != NULL)
        add_registered(state, bar, ks_claim_of_holder(latest));
    return latest != NULL;
}

void bars_enforce(struct ks_apply *a, struct ks_group *group, const struct barred_record *bar,
                  bool is_withdrawal)
{
    const struct prefix host = {bar->addr, (uint8_t)(8 * addr_len(&bar->addr))};
    access_revoke(a, group,
                  &(struct revoke_scope){.identity = &bar->identity,
                                         .range = bar->addr.family != 0 ? &host : NULL,
                                         .is_renewal = !is_withdrawal});
    if (bar->proof_mark != 0)
        affected_add_certificate(&a->changes->affected, bar->proof_mark);
    /* The party may have received the traffic keys from an external key server, which is not recorded here. */
    for (size_t i = 0; i < a->state->group_count; i++) {
        struct ks_group *shared = a->state->groups[i];
        if (shared->pending.withdrawal && (shared->upstream.coop.peer_count != 0 || tek_follow_is_on(shared)))
            holders_set_unknown(a, shared);
    }
}

err_t bars_add_member(struct ks_apply *a, const struct ks_group *group, const struct cmd_member_barred *c)
{
    const struct ks_state *state = a->state;
    struct barred_record bar;
    struct branch_record branch;
    if (bar_table_get(state, c->group_id, &c->identity, &bar)) {
        if (state->level < PEER_SYNC_LEVEL || !ks_bar_is_mirrored(&bar))
            return E_OK;
        memcpy(bar.by, c->by, sizeof(bar.by));
        return bar_table_put(a, &bar);
    }
    bar = (struct barred_record){.group_id = c->group_id, .identity = c->identity, .since_ms = a->now_ms};
    memcpy(bar.by, c->by, sizeof(bar.by));
    bool has_registered = bars_add_registration(state, &bar, group, &c->identity);
    if (!has_registered && identity_addr(&c->identity, &bar.addr) != E_OK)
        bar.addr = (struct addr){0};
    bars_add_named_key(state, &bar);
    /* Only a member has a row reserved for it. */
    bool is_known = has_registered || ks_branch_find(state, &c->identity, &branch);
    bool fits = ks_group_member(group, &c->identity) != NULL ||
                (is_known ? bars_have_room(state, 1) : bars_accept_unknown(state));
    return fits ? bar_table_put(a, &bar) : E_FULL;
}

/* One certificate may be several members, by its several names. */
static bool drop_namesakes(struct ks_apply *a, struct ks_group *group, uint64_t proof_mark)
{
    const struct ks_member *member;
    bool dropped = false;
    for (size_t at = 0; proof_mark != 0 && (member = map_next(&group->members, &at)) != NULL;)
        if (member->record.proof_mark == proof_mark)
            dropped |= ks_member_drop(a, group, &member->record.identity);
    return dropped;
}

err_t ks_apply_member_barred(struct ks_apply *a, const struct cmd_member_barred *c)
{
    struct ks_group *group = ks_group_at(a->state, c->group_id);
    struct barred_record bar;
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    a->result->group = group;
    a->result->group_id = c->group_id;
    bool is_new = !ks_is_barred(a->state, c->group_id, &c->identity);
    err_t err = bars_add_member(a, group, c);
    if (err != E_OK || !bar_table_get(a->state, c->group_id, &c->identity, &bar))
        return err;
    a->result->changed |= is_new;
    if (a->state->level >= REMOVALS_LEVEL) {
        bars_enforce(a, group, &bar, is_new);
        return E_OK;
    }
    bool dropped = ks_member_drop(a, group, &c->identity);
    dropped |= drop_namesakes(a, group, bar.proof_mark);
    a->result->replaces_keys = dropped || is_new; /* A member that was dropped for silence holds keys too. */
    if (a->result->replaces_keys)
        apply_request_eviction(a, group);
    return E_OK;
}

static err_t lift(struct ks_apply *a, uint32_t group_id, const struct identity *identity)
{
    a->result->group = ks_state_group(a->state, group_id);
    a->result->group_id = group_id;
    if (group_id == BAR_ALL_GROUPS || !bar_table_delete(a, group_id, identity))
        return E_NOT_FOUND;
    a->result->changed = true;
    return E_OK;
}

/* A removed branch is admitted to this group only, and stays out of the others. */
err_t ks_apply_member_readmitted(struct ks_apply *a, const struct cmd_member_readmitted *c)
{
    err_t lifted = lift(a, c->group_id, &c->identity);
    err_t err = a->result->group != NULL ? removals_exempt(a, c->group_id, &c->identity) : E_NOT_FOUND;
    a->result->changed |= err == E_OK;
    return err == E_NOT_FOUND ? lifted : err;
}

err_t ks_apply_peer_barred(struct ks_apply *a, const struct cmd_peer_barred *c)
{
    struct barred_record bar;
    bool exists = bar_table_get(a->state, c->bar.group_id, &c->bar.identity, &bar);
    if (c->lifts)
        return exists && strcmp(bar.by, c->bar.by) == 0 ? lift(a, c->bar.group_id, &c->bar.identity)
                                                        : E_NOT_FOUND;
    err_t err = exists ? E_EXISTS : ks_apply_member_barred(a, &c->bar);
    if (err != E_OK || !bar_table_get(a->state, c->bar.group_id, &c->bar.identity, &bar))
        return err;
    /* The peer's address and certificate keep the member from registering here under another name. */
    struct ks_group *group = ks_group_at(a->state, c->bar.group_id);
    bars_add_credentials(&bar, &c->addr, c->proof_mark);
    err = bar_table_put(a, &bar);
    if (a->state->level >= REMOVALS_LEVEL)
        bars_enforce(a, group, &bar, true);
    else
        IGNORE(drop_namesakes(a, group, bar.proof_mark));
    return err;
}
