#include "server/group/cluster_list.h"

#include <string.h>

#include "server/succession/succession.h"

_Static_assert((int)KS_NODE_MAX <= (int)SERVER_LIST_MAX, "every node fits into a server list");

void cluster_list_fill(const struct core *core, struct server_list *out)
{
    const struct ks_state *state = core_state(core);
    *out = (struct server_list){.count = state->node_count};
    out->replaced_count = succession_targets(core, out->replaced, SERVER_LIST_MAX);
    for (size_t i = 0; i < state->node_count; i++) {
        const struct node_record *node = &state->nodes[i];
        struct listed_server *server = &out->servers[i];
        size_t name_len = strlen(node->advertised.host);
        server->raft = node->cluster;
        if (node->role == NODE_WITNESS)
            continue;
        server->gdoi =
            (struct endpoint){node->address, node->advertised.port != 0 ? node->advertised.port : GDOI_PORT};
        if (name_len < sizeof(server->name))
            memcpy(server->name, node->advertised.host, name_len + 1);
    }
}
