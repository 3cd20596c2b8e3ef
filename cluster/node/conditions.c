/* cluster_conditions.c - the cluster's conditions. Components set and clear those that follow from an event;
 * cluster_conditions adds those that follow from the state. Every stored condition also sets NO_QUORUM, which
 * only cluster_conditions_update clears, so a server always catches up before it is ready again. */
#include "cluster/node/node.h"

bool cluster_ready(const struct cluster *c)
{
    return c->conditions == 0;
}

bool cluster_is_excluded(const struct cluster *c)
{
    return (c->conditions & EXCLUDED) != 0;
}

static const char *reason(const struct cluster *c)
{
    if (cluster_ready(c))
        return cluster_leads(c) ? "the log is replayed and this server is the leader"
                                : "the log is replayed and there is a leader";
    return c->failure != NULL ? c->failure : condition_text(readiness_of(cluster_conditions(c)).cause);
}

static void store(struct cluster *c, condition_set conditions)
{
    bool before = cluster_ready(c);
    c->conditions = conditions;
    if (cluster_ready(c) == before)
        return;
    if (!c->was_ready)
        cluster_peers_changed(c); /* The node table now overrides the stored list of peers. */
    c->was_ready = true;
    if (cluster_ready(c) && c->transport != NULL) /* Some peers were accepted provisionally. */
        raft_transport_judge_again(c->transport);
    if (c->options.on_ready != NULL)
        c->options.on_ready(c->options.context, cluster_ready(c), reason(c));
}

void cluster_conditions_set(struct cluster *c, condition_set conditions, bool hold)
{
    store(c, hold ? c->conditions | conditions | CONDITION_BIT(NO_QUORUM) : c->conditions & ~conditions);
}

/* A libraft leader steps down when it has not heard from a majority for one election timeout. */
bool cluster_in_contact(const struct cluster *c)
{
    const struct peer *leader = cluster_peer_by_raft(c, raft_node_leader(c->node));
    return cluster_leads(c) || (leader != NULL && cluster_peer_fresh(c, leader));
}

static bool has_caught_up(const struct cluster *c)
{
    if (!c->have_key || !c->state.initialised || !cluster_has_primary(c) || c->writer.installing ||
        (cluster_has_peers(c) && c->transport == NULL))
        return false;
    if (cluster_leads(c))
        return c->applied_index >= c->ready_index && c->time.clock.trust == CLOCK_SET &&
               (cluster_has_peers(c) || cluster_is_self(c, c->state.cluster.primary_id)) &&
               history_is_settled(c);
    const struct peer *leader = cluster_peer_by_raft(c, raft_node_leader(c->node));
    return leader != NULL && leader->leads && c->applied_index >= leader->commit &&
           ks_state_node(&c->state, c->node_id) != NULL;
}

void cluster_conditions_update(struct cluster *c)
{
    const condition_set ended_by_a_leader =
        CONDITION_BIT(NO_QUORUM) | CONDITION_BIT(STEPPED_DOWN) | CONDITION_BIT(REMOVED);
    if (!cluster_in_contact(c))
        store(c, (c->conditions & ~CONDITION_BIT(STEPPED_DOWN)) | CONDITION_BIT(NO_QUORUM));
    else if (!cluster_ready(c) && (c->conditions & ~ended_by_a_leader) == 0 && has_caught_up(c) &&
             !cluster_removed_still(c))
        store(c, 0);
}

/* Returns what keeps a restarted server from serving its stored state, or 0. */
static condition_set stored_state_defect(const struct cluster *c)
{
    if (!cluster_has_peers(c))
        return CONDITION_BIT(STARTING);
    if (clone_has_moved(c))
        return CONDITION_BIT(MOVED);
    if (!c->have_key || !c->state.initialised || ks_state_node(&c->state, c->node_id) == NULL)
        return CONDITION_BIT(NO_STATE);
    return (c->marks.was_odd ? CONDITION_BIT(WAS_DIVERGED) : 0) |
           (c->rebuilt ? CONDITION_BIT(STORE_REBUILT) : 0) |
           (c->time.same_boot ? 0 : CONDITION_BIT(REBOOTED));
}

condition_set cluster_conditions(const struct cluster *c)
{
    condition_set conditions = c->conditions;
    if (CLUSTER_IS(c, ROLLED_BACK) && promises_most_rolled_back(c))
        conditions |= CONDITION_BIT(MOST_ROLLED_BACK);
    if (location_is_doubted(c))
        conditions |= CONDITION_BIT(UNVERIFIED);
    return c->was_ready ? conditions : conditions | CONDITION_BIT(NO_QUORUM_YET) | stored_state_defect(c);
}
