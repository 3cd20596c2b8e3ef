/* config_later.c - what of a file that is loaded again counts from the next start on. */
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "server/config/config.h"

enum kind { TEXT, BYTES, ENDPOINT };

/* What is bound, opened or handed over once. */
static const struct row {
    const char *name;
    enum kind kind;
    size_t at, size;
} rows[] = {
#define ROW(name, kind, field)                                                                               \
    {name, kind, offsetof(struct ksd_config, field), sizeof(((struct ksd_config *)0)->field)}
    ROW("node.listen", ENDPOINT, listen),
    ROW("node.data_dir", TEXT, data_dir),
    ROW("node.node_key_file", TEXT, node_key_file),
    ROW("api.listen", ENDPOINT, api.listen),
    ROW("api.socket", TEXT, api.socket),
    ROW("api.trusted_proxies", BYTES, api.proxies),
    ROW("api.loopback_writes", BYTES, api.loopback_writes),
    ROW("api.loopback_root_writes", BYTES, api.loopback_root_writes),
    ROW("cluster.listen", ENDPOINT, cluster),
    ROW("cluster.advertise", BYTES, advertise),
    ROW("cluster.advertise", TEXT, advertise_name),
    ROW("cluster.peers", BYTES, peers),
    ROW("cluster.priority", BYTES, priority),
    ROW("cluster.election_ms", BYTES, election_ms),
    ROW("ike.nat_traversal", BYTES, nat_traversal),
    ROW("log.buffer", BYTES, log.buffer),
    ROW("log.event_traces", BYTES, log.traces),
    ROW("log.server", ENDPOINT, log.server),
    ROW("log.hooks", TEXT, log.hooks),
#undef ROW
};

static bool same(const struct row *row, const void *a, const void *b)
{
    switch (row->kind) {
    case TEXT:
        return strcmp(a, b) == 0;
    case ENDPOINT:
        return endpoint_equal(a, b);
    default:
        return memcmp(a, b, row->size) == 0;
    }
}

static void add(char *out, size_t size, const char *name)
{
    size_t len = strlen(out);
    if (len >= strlen(name) && strcmp(out + len - strlen(name), name) == 0)
        return; /* Adjacent rows may belong to one setting. */
    snprintf(out + len, size - len, "%s%s", len > 0 ? ", " : "", name);
}

/* Beside loopback; the name is the same, and is told once. */
static bool same_remotes(const struct config_api *a, const struct config_api *b)
{
    bool equal = a->remote_count == b->remote_count;
    for (size_t i = 0; i < a->remote_count && equal; i++)
        equal = endpoint_equal(&a->remote[i], &b->remote[i]);
    return equal;
}

bool config_later(const struct ksd_config *now, struct ksd_config *next, char *out, size_t size)
{
    out[0] = '\0';
    if (endpoint_equal(&now->api.listen, &next->api.listen) && !same_remotes(&now->api, &next->api))
        add(out, size, "api.listen");
    memcpy(next->api.remote, now->api.remote, sizeof(next->api.remote));
    next->api.remote_count = now->api.remote_count;
    /* The default follows node.port and cluster.advertise, whose changes are reported under their own names. */
    if (now->listen.port == next->listen.port && strcmp(now->advertise_name, next->advertise_name) == 0 &&
        host_port_compare(&now->member_endpoint, &next->member_endpoint) != 0)
        add(out, size, "node.advertise");
    next->member_endpoint = now->member_endpoint;
    next->member_address = now->member_address;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        const uint8_t *is = (const uint8_t *)now + rows[i].at;
        uint8_t *wanted = (uint8_t *)next + rows[i].at;
        if (!same(&rows[i], is, wanted))
            add(out, size, rows[i].name);
        memcpy(wanted, is, rows[i].size);
    }
    return out[0] != '\0';
}
