/* policy_cluster.c - acts on the cluster that this server runs in. */
#include "cluster/cluster_replication.h"
#include "cluster/policy/policy_propose.h"

static err_t propose(void *context, const struct command *command, cluster_done_fn done, void *done_context)
{
    return cluster_propose(context, command, done, done_context);
}

static const struct ks_state *state(void *context)
{
    return cluster_state(context);
}

static const struct wrap_key *wrap_key(void *context)
{
    return cluster_wrap_key(context);
}

static uint64_t now_ms(void *context)
{
    return cluster_now_ms(context);
}

static const uint8_t *node_id(void *context)
{
    return cluster_node_id(context);
}

struct policy_port policy_cluster_port(struct cluster *cluster, const struct rng *rng)
{
    return (struct policy_port){cluster, propose, state, wrap_key, now_ms, node_id, rng};
}
