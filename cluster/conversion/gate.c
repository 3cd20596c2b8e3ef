#include "cluster/conversion/gate.h"

#include <string.h>

#include "cluster/replication/proposals.h"

bool gate_step(struct cluster *c)
{
    if (!c->state.initialised || node_is_converted(c))
        return false;
    if (!node_is_leader(c) || c->applied_index < c->term_start_index || c->pending.maintenance)
        return true;
    /* The time must not advance, because rollback/history.c has yet to measure the gap since the last commit. */
    struct command command = {.type = CMD_CLUSTER_LEVEL_SET, .time_ms = c->state.cluster.time_ms};
    struct cmd_cluster_level_set *set = &command.u.cluster_level_set;
    set->level = SERVICE_LEVEL;
    for (size_t i = 0; i < c->state.node_count; i++)
        memcpy(set->servers[set->server_count++], c->state.nodes[i].id, NODE_ID_LEN);
    c->pending.maintenance = proposals_queue(c, &command, NULL, NULL) == E_OK;
    proposals_flush(c);
    return true;
}
