/* policy_hits.c - the dry run of a policy change: the access decision, applied to the proposed policy. */
#include <stdlib.h>
#include <string.h>

#include "cluster/access/access.h"
#include "cluster/access/bar_lineage.h"
#include "cluster/access/revoke.h"
#include "cluster/policy/policy_internal.h"
#include "cluster/state/ks_anchor.h"

static int compare_keys(const void *a, const void *b)
{
    return policy_psk_order(a, b);
}

static const struct policy_psk *find_listed(const struct policy *to, const struct prefix *peer)
{
    struct policy_psk wanted;
    wanted.peer = *peer;
    return to->psk_count > 0 ? bsearch(&wanted, to->psks, to->psk_count, sizeof(wanted), compare_keys) : NULL;
}

/* Enrolled keys and those of branches are not part of the policy, so they stay. */
static bool find_proposed_key(const struct access_view *view, const struct prefix *peer,
                              struct access_key *out)
{
    const struct policy *to = view->proposal;
    bool exists = access_find_committed_key(view, peer, out);
    const struct policy_psk *listed = to->has_psks ? find_listed(to, peer) : NULL;
    if (listed != NULL) {
        *out = (struct access_key){.bits = peer->bits, .names = listed->names, .is_added = !exists};
        return true;
    }
    if (!exists || !to->has_psks)
        return exists;
    struct row_key key = psk_row_key(peer);
    const struct ks_psk *psk = map_find(&view->state->psks, row_key_bytes(&key));
    return !psk_is_policy(&psk->record);
}

static void add_changed_credentials(struct affected *affected, const struct ks_state *state,
                                    const struct policy *to)
{
    for (const struct ks_psk *psk = LIST_FIRST(&state->policy_psks); to->has_psks && psk != NULL;
         psk = LIST_NEXT(psk, link)) {
        const struct policy_psk *listed = find_listed(to, &psk->record.peer);
        if (listed == NULL || strcmp(listed->names, psk->record.names) != 0)
            affected_add_range(affected, &psk->record.peer);
    }
    affected->certificates = to->has_anchors && to->anchor_count != state->anchor_count;
    for (size_t i = 0; to->has_anchors && i < to->anchor_count && !affected->certificates; i++)
        affected->certificates = !ks_anchor_equal(&to->anchors[i], &state->anchors[i]->record);
}

struct preview {
    struct access_view view;
    struct bar_lineage lineage;
    struct eviction_counts hits;
    policy_eviction_fn evicted;
    void *context;
};

static void decide(void *context, const struct holder *holder)
{
    struct preview *p = context;
    struct ks_claim claim = holder->claim;
    if (p->view.state->level == REVOCATION_LEVEL) /* It evicts by the current key, without recording it. */
        claim.key = ks_claim_current_key(p->view.state, claim.proof, claim.peer);
    enum denial denial = bar_lineage_match(p->view.state, &p->lineage, p->view.group->record.id, &claim)
                             ? DENIAL_BARRED
                             : access_decide(&p->view, &claim, ACCESS_HOLD_IGNORING_BARS);
    /* If a wider key replaces its own, a reset excludes the holder unless it knows that key. */
    if (denial == DENIAL_NONE && access_key_after(&p->view, &holder->claim).bits < holder->claim.key.bits)
        denial = DENIAL_CREDENTIAL_CHANGED;
    if (denial == DENIAL_NONE)
        return;
    revoke_count(&p->hits, p->view.group, holder, denial);
    if (p->evicted != NULL)
        p->evicted(p->context, &(struct policy_eviction){p->view.group, claim.identity, claim.peer, denial,
                                                         .is_former = holder->former != NULL});
}

static bool is_in_proposal(const struct policy *to, struct ks_group *const *groups, size_t count, uint32_t id)
{
    for (size_t i = 0; i < count; i++)
        if (groups[i]->record.id == id)
            return policy_find_group(to, &groups[i]->record.config.identity) != NULL;
    return false;
}

static struct bar_lineage preview_lineage(const struct access_view *view, const struct policy *to)
{
    const struct ks_state *state = view->state;
    const struct group_label label = bar_lineage_label(view->config);
    struct bar_lineage l = bar_lineage_of(state, &label);
    for (size_t i = 0; i < l.count && !l.exists; i++)
        if (l.sources[i] != view->group->record.id)
            l.is_copy |= is_in_proposal(to, state->groups, state->group_count, l.sources[i]) ||
                         is_in_proposal(to, state->policy.removed, state->policy.removed_count, l.sources[i]);
    return l;
}

static void preview_group(struct preview *p, struct affected *affected, const struct ks_state *state,
                          const struct ks_group *group, const struct policy *to, bool everyone)
{
    p->view = access_view_of(state, group);
    p->view.find_key = find_proposed_key;
    p->view.proposal = to;
    if (to->has_groups)
        p->view.config = policy_find_group(to, &group->record.config.identity);
    if (to->has_anchors) {
        p->view.anchor_count = 0;
        for (size_t i = 0; i < to->anchor_count && i < ANCHOR_MAX; i++)
            p->view.anchors[p->view.anchor_count++] = &to->anchors[i];
    }
    if (p->view.config == NULL) {
        p->hits.by_group += everyone ? 0 : (uint32_t)group->members.count;
        return;
    }
    p->lineage = preview_lineage(&p->view, to);
    everyone |= p->lineage.count > 1 || access_may_narrow(&group->record.config, p->view.config);
    affected_visit(affected, group, everyone, decide, p);
}

struct eviction_counts policy_preview(const struct ks_state *state, const struct policy *to, uint64_t now_ms,
                                      policy_eviction_fn evicted, void *context)
{
    struct preview p = {.evicted = evicted, .context = context};
    struct affected affected = {0};
    add_changed_credentials(&affected, state, to);
    for (size_t i = 0; i < state->group_count; i++)
        preview_group(&p, &affected, state, state->groups[i], to, false);
    /* A removed group that returns brings its members back, and all of them are checked. */
    for (size_t i = 0; to->has_groups && i < state->policy.removed_count; i++)
        if (ks_group_last_key_ms(&state->policy.removed[i]->record) > now_ms)
            preview_group(&p, &affected, state, state->policy.removed[i], to, true);
    affected_close(&affected);
    return p.hits;
}
