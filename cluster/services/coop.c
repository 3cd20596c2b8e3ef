#include "cluster/services/coop.h"

#include <string.h>

int coop_compare(const struct node_record *a, const struct node_record *b)
{
    if (a->priority != b->priority)
        return a->priority > b->priority ? 1 : -1;
    int order = addr_compare(&a->address, &b->address);
    return order != 0 ? order : memcmp(a->id, b->id, NODE_ID_LEN);
}

static const struct coop_server *find_server(const struct coop_server *servers, size_t count,
                                             const uint8_t id[NODE_ID_LEN])
{
    for (size_t i = 0; i < count; i++)
        if (memcmp(servers[i].id, id, NODE_ID_LEN) == 0)
            return &servers[i];
    return NULL;
}

/* A heartbeat may have arrived after now_ms was read, so the difference must not wrap around. */
static uint64_t age_ms(uint64_t now_ms, uint64_t then_ms)
{
    return now_ms > then_ms ? now_ms - then_ms : 0;
}

static bool is_healthy(const struct coop_server *server, uint64_t now_ms, uint64_t dead_ms)
{
    return server != NULL && server->connected && server->healthy_ms != 0 &&
           age_ms(now_ms, server->healthy_ms) < dead_ms;
}

bool coop_next(const struct ks_state *state, const struct coop_server *servers, size_t count, uint64_t now_ms,
               uint64_t dead_ms, const uint8_t *except, uint8_t out[NODE_ID_LEN])
{
    const struct node_record *best = NULL;
    for (size_t i = 0; i < state->node_count; i++) {
        const struct node_record *node = &state->nodes[i];
        if (node->role != NODE_VOTER || !is_healthy(find_server(servers, count, node->id), now_ms, dead_ms) ||
            (except != NULL && memcmp(node->id, except, NODE_ID_LEN) == 0))
            continue;
        if (best == NULL || coop_compare(node, best) > 0)
            best = node;
    }
    if (best != NULL)
        memcpy(out, best->id, NODE_ID_LEN);
    return best != NULL;
}

static bool is_dead(const struct coop_server *server, uint64_t since_ms, uint64_t now_ms, uint64_t dead_ms)
{
    if (server != NULL && server->closed_ms != 0 && age_ms(now_ms, server->closed_ms) >= COOP_RECONNECT_MS)
        return true;
    uint64_t heard_ms = server != NULL && server->healthy_ms != 0 ? server->healthy_ms : since_ms;
    return age_ms(now_ms, heard_ms) >= (server != NULL && server->limit_ms != 0 ? server->limit_ms : dead_ms);
}

bool coop_elect(const struct ks_state *state, const struct coop_server *servers, size_t count,
                uint64_t since_ms, uint64_t now_ms, uint64_t dead_ms, uint8_t out[NODE_ID_LEN])
{
    const struct node_record *primary = ks_state_node(state, state->cluster.primary_id);
    if (primary != NULL && !is_dead(find_server(servers, count, primary->id), since_ms, now_ms, dead_ms))
        return false;
    /* A primary that is considered dead is not a candidate, even if it was healthy a moment ago. */
    return coop_next(state, servers, count, now_ms, dead_ms, primary != NULL ? primary->id : NULL, out);
}
