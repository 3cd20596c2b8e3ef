/* render_server.c - what routers say of a key server, from what the cluster tells of it. */
#include <stdlib.h>
#include <string.h>

#include "tools/ksctl/ksctl.h"

const json_t *node_by_id(const json_t *cluster, const char *node_id)
{
    size_t i;
    json_t *node;
    json_array_foreach(value_at(cluster, "nodes"), i,
                       node) if (strcmp(text_at(node, "node_id"), node_id) == 0) return node;
    return NULL;
}

const json_t *node_self(const json_t *cluster)
{
    size_t i;
    json_t *node;
    json_array_foreach(value_at(cluster, "nodes"), i, node) if (true_at(node, "self")) return node;
    return NULL;
}

/* A key server's name is unknown until it has reported. */
const char *node_name(const json_t *node)
{
    return text_at(node, text_at(node, "name")[0] != '\0' ? "name" : "address");
}

const char *node_role(const json_t *node)
{
    if (strcmp(text_at(node, "role"), "witness") == 0)
        return "Witness";
    return true_at(node, "primary") ? "Primary" : "Secondary";
}

const char *node_status(const json_t *node)
{
    return true_at(node, "connected") ? "Alive" : "Dead";
}

long long node_handle(const char *node_id)
{
    char head[9];
    snprintf(head, sizeof(head), "%.8s", node_id);
    return strtoll(head, NULL, 16);
}

const char *node_version(const json_t *node)
{
    return is_there(node, "version") ? text_at(node, "version") : "0.0.0";
}

const char *server_role(const json_t *health)
{
    if (text_at(health, "raft.role")[0] == '\0')
        return "None"; /* The server has no cluster yet. */
    return true_at(health, "primary") ? "Primary" : true_at(health, "witness") ? "Witness" : "Secondary";
}

const char *own_address(const struct shown *shown, const json_t *group)
{
    const json_t *self = node_self(shown->cluster);
    return self != NULL ? text_at(self, "address") : text_at(group, "server_address");
}
