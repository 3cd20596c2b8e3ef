/* ks_level.c - the cluster's level as replicated state: CLUSTER_LEVEL_SET and its row. */
#include <string.h>

#include "cluster/apply/ks_apply.h"

static bool was_asked(const struct cmd_cluster_level_set *c, const uint8_t id[NODE_ID_LEN])
{
    for (size_t i = 0; i < c->asked_count; i++) {
        if (memcmp(c->asked[i], id, NODE_ID_LEN) == 0)
            return true;
    }
    return false;
}

/* Until now a key server told of its certificate when it showed it already, so what is told may not be what it shows: each tells again. */
static void forget_certs(struct ks_apply *a)
{
    for (size_t i = 0; i < a->state->node_count; i++) {
        a->state->nodes[i].cert = (struct node_cert){0};
        ks_put_node(a, &a->state->nodes[i]);
    }
}

/* Somebody may have joined since the leader asked: then it asks again. */
err_t ks_apply_cluster_level_set(struct ks_apply *a, const struct cmd_cluster_level_set *c)
{
    struct ks_state *state = a->state;
    bool all = true;
    for (size_t i = 0; i < state->node_count; i++)
        all &= was_asked(c, state->nodes[i].id);
    if (c->level <= state->level || !all) {
        a->result->err = E_STALE;
        return E_OK;
    }
    if (state->level < KNOWN_CERTS_LEVEL && c->level >= KNOWN_CERTS_LEVEL)
        forget_certs(a);
    bool converts_bars = state->level < REMOVALS_LEVEL && c->level >= REMOVALS_LEVEL;
    bool starts_holders = state->level < HOLDERS_LEVEL && c->level >= HOLDERS_LEVEL;
    state->level = c->level;
    ks_state_set_limits(state);
    if (converts_bars && bars_upgrade(a) != E_OK)
        return E_NO_MEMORY;
    a->result->changed = true;
    ks_put_level(a);
    if (state->left.since_ms == 0)
        ks_left_since(a, a->now_ms);
    for (size_t i = 0; i < state->group_count && state->level >= KEYS_LEVEL; i++)
        apply_upgrade_group(a, state->groups[i]);
    for (size_t i = 0; i < state->group_count && starts_holders; i++)
        holders_upgrade(a, state->groups[i]);
    for (size_t i = 0; i < state->policy.resting_count && starts_holders; i++)
        holders_upgrade(a, state->policy.resting[i]);
    return state->level <= state->build->level ? E_OK : E_OLD_BUILD;
}
