#include "cluster/conversion/level3_policy.h"

#include <string.h>

#include "cluster/access/access.h"
#include "cluster/conversion/level3_evict.h"
#include "cluster/keys/apply.h"
#include "cluster/keys/holders.h"
#include "cluster/keys/member_index.h"
#include "cluster/state/ks_branch.h"
#include "cluster/state/ks_psk.h"

/* ---- The members within the changed ranges ---- */

/* Visits the members in p->ranges or, if 'all' is set, every member. The current one may be dropped. */
struct member_iterator {
    const struct level3_policy *p;
    struct ks_group *group;
    bool all;
    size_t at;              /* the position in the members or, if all ranges are hosts, in the ranges */
    struct ks_member *next; /* at the current host */
};

static void add_range(struct level3_policy *p, const struct prefix *range)
{
    if (p->range_count < LEVEL3_RANGE_MAX)
        p->ranges[p->range_count] = *range;
    p->range_count++;
}

static bool only_hosts(const struct level3_policy *p)
{
    bool hosts = p->range_count <= LEVEL3_RANGE_MAX;
    for (size_t i = 0; hosts && i < p->range_count; i++)
        hosts = p->ranges[i].bits == 8 * addr_len(&p->ranges[i].addr);
    return hosts;
}

static bool in_ranges(const struct level3_policy *p, const struct ks_member *member)
{
    bool found = p->range_count > LEVEL3_RANGE_MAX;
    for (size_t i = 0; !found && i < p->range_count; i++)
        found = prefix_has(&p->ranges[i], &member->record.endpoint.addr);
    return found;
}

static struct ks_member *next_in_range(struct member_iterator *it)
{
    struct ks_member *member;
    if (it->all || !only_hosts(it->p)) {
        do
            member = map_next(&it->group->members, &it->at);
        while (member != NULL && !it->all && !in_ranges(it->p, member));
        return member;
    }
    while (it->next == NULL && it->at < it->p->range_count)
        it->next = member_index_next_at(it->group, &it->p->ranges[it->at++].addr, NULL);
    if (it->next == NULL)
        return NULL;
    member = it->next;
    it->next = member_index_next_at(it->group, &member->record.endpoint.addr, member);
    return member;
}

/* ---- Counting ---- */

static const struct ks_psk *key_of(const struct ks_state *state, const struct ks_member *member)
{
    const struct psk_record *psk = ks_psk_for_peer(state, &member->record.endpoint.addr);
    return psk != NULL ? (const struct ks_psk *)((const char *)psk - offsetof(struct ks_psk, record)) : NULL;
}

static err_t note_credential_change(void *context, const struct command *c)
{
    struct level3_policy *p = context;
    p->withdraws |= c->type == CMD_PSK_DELETE || c->type == CMD_ANCHOR_DELETE;
    if (c->type == CMD_ANCHOR_DELETE || p->a->state->level < LARGE_GROUP_LEVEL)
        p->range_count = LEVEL3_RANGE_MAX + 1; /* Any member may be affected. */
    if (c->type == CMD_PSK_SET)
        add_range(p, &c->u.psk_set.psk.peer);
    if (c->type == CMD_PSK_DELETE) {
        add_range(p, &c->u.psk_delete.peer);
        ks_psk_find(p->a->state, &c->u.psk_delete.peer)->deleted = true; /* The key is known to exist. */
    }
    return E_OK;
}

err_t level3_policy_begin(struct level3_policy *p, struct ks_apply *a, struct bytes credentials)
{
    const struct ks_state *state = a->state;
    *p = (struct level3_policy){.a = a, .psk_changes = state->psk_changes};
    if (p->a->state->level >= HOLDERS_LEVEL)
        return E_OK;
    err_t err = command_each(credentials, note_credential_change, p);
    for (size_t i = 0; i < state->group_count && p->withdraws; i++) {
        struct ks_member *member;
        for (struct member_iterator it = {.p = p, .group = state->groups[i]};
             (member = next_in_range(&it)) != NULL;) {
            /* Level 2 also counts the holders of certificates. */
            bool needs_key = member->record.proof != PROOF_CERT || state->level < LARGE_GROUP_LEVEL;
            const struct ks_psk *psk = needs_key ? key_of(state, member) : NULL;
            member->psk_deleted = psk != NULL && psk->deleted;
            p->evictions.by_key += member->psk_deleted;
        }
    }
    return err;
}

static uint32_t count_unlisted(const struct ks_state *state, const struct ks_group *group,
                               const struct group_config *config)
{
    const struct ks_member *member;
    uint32_t count = 0;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;) {
        struct ks_claim claim = ks_claim_of(&member->record);
        struct branch_record branch;
        count +=
            access_check_protocol(config, claim.protocol) != DENIAL_NONE ||
            (ks_group_list_allows(config, claim.identity, claim.cert, claim.peer) != E_OK &&
             ks_group_list_allows(&group->record.config, claim.identity, claim.cert, claim.peer) == E_OK &&
             !ks_branch_of(state, &claim, &branch));
    }
    return count;
}

void level3_policy_set_group(struct level3_policy *p, const struct ks_group *group,
                             const struct group_config *config, uint32_t group_id)
{
    if (p->a->state->level >= HOLDERS_LEVEL)
        return;
    bool narrows = group == NULL || access_may_narrow(&group->record.config, config);
    if (narrows && group != NULL)
        p->evictions.by_list += count_unlisted(p->a->state, group, config);
    if (narrows || p->a->state->level < LARGE_GROUP_LEVEL)
        p->narrowed[p->narrowed_count++] = group_id;
}

/* Counts the members whose name the key no longer authorizes. */
static void count_withdrawn_names(struct level3_policy *p, const struct psk_record *old,
                                  const struct psk_record *next)
{
    const struct ks_state *state = p->a->state;
    const struct level3_policy one_key = {.ranges = {next->peer}, .range_count = 1};
    const struct ks_member *member;
    for (size_t i = 0; i < state->group_count; i++) {
        for (struct member_iterator it = {.p = &one_key, .group = state->groups[i]};
             (member = next_in_range(&it)) != NULL;) {
            const struct member_record *r = &member->record;
            p->evictions.by_key += r->proof == PROOF_PSK && ks_psk_names_cover(old->names, &r->identity) &&
                                   !ks_psk_names_cover(next->names, &r->identity) &&
                                   ks_psk_for_peer(state, &r->endpoint.addr) == old;
        }
    }
}

void level3_policy_set_key(struct level3_policy *p, const struct psk_record *next)
{
    if (p->a->state->level >= HOLDERS_LEVEL)
        return;
    const struct ks_psk *psk = ks_psk_find(p->a->state, &next->peer);
    if (psk == NULL || !psk_is_policy(&psk->record) || psk->record.names[0] == '\0')
        return;
    p->withdraws = true;
    if (strcmp(psk->record.names, next->names) != 0)
        count_withdrawn_names(p, &psk->record, next);
}

/* ---- Evicting ---- */

static void evict_denied(struct level3_policy *p, struct ks_group *group)
{
    const struct ks_member *member;
    bool narrowed = false, evicted = false;
    for (size_t i = 0; i < p->narrowed_count; i++)
        narrowed |= p->narrowed[i] == group->record.id;
    struct member_iterator it = {.p = p, .group = group, .all = narrowed};
    while ((narrowed || p->withdraws) && (member = next_in_range(&it)) != NULL)
        evicted |= level3_evict_if_denied(p->a, group, member);
    if (evicted)
        apply_request_eviction(p->a, group);
}

/* A key that the same change adds replaces a deleted one. An older key that covers the address does not. */
static void evict_key_holders(struct level3_policy *p, struct ks_group *group)
{
    struct ks_apply *a = p->a;
    struct ks_member *member;
    bool evicted = false;
    for (struct member_iterator it = {.p = p, .group = group}; (member = next_in_range(&it)) != NULL;) {
        const struct ks_psk *current_key = member->psk_deleted ? key_of(a->state, member) : NULL;
        member->psk_deleted = false;
        if (current_key != NULL && current_key->psk_changes_before < p->psk_changes &&
            member->record.proof == PROOF_PSK && a->state->level >= REVOCATION_LEVEL)
            evicted |= holders_drop_member(a, group, &member->record.identity);
    }
    if (evicted)
        apply_request_eviction(a, group);
}

void level3_policy_end(struct level3_policy *p)
{
    const struct ks_state *state = p->a->state;
    for (size_t i = 0; i < state->group_count; i++)
        evict_denied(p, state->groups[i]);
    for (size_t i = 0; i < state->group_count && p->withdraws; i++)
        evict_key_holders(p, state->groups[i]);
    for (size_t i = 0; i < state->policy.removed_count && p->withdraws; i++) {
        struct ks_member *member;
        for (size_t at = 0; (member = map_next(&state->policy.removed[i]->members, &at)) != NULL;)
            member->psk_deleted = false;
    }
}
