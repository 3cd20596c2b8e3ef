/* own_name.c - tracks the address of this server's own DNS name (cluster.advertise), and whether the name
 * leads to this process. The cluster needs that to tell a move from a clone (cluster/node/own_address.h). */
#include <string.h>

#include "base/ignore.h"
#include "base/local_address.h"
#include "base/loop_uv_lookup.h"
#include "server/daemon/server_parts.h"

enum { REFRESH_MS = 30000 }; /* while the server is ready; otherwise every second */

static bool listens_at(const struct server *server, const struct addr *addr)
{
    const struct addr *listen = &server->config->cluster.addr;
    struct addr wildcard = {.family = listen->family};
    return (addr_equal(listen, &wildcard) || addr_equal(listen, addr)) && local_address_exists(addr, "");
}

int server_peer_family(const struct server *server)
{
    return server->config->cluster.addr.family == AF_INET ? AF_INET : AF_UNSPEC;
}

/* Prefers a local address, then the current one, so that rotating DNS answers do not look like moves.
 * Returns the reason if there is no usable address. */
static const char *choose(const struct server *server, const struct host_addresses *found, struct addr *out)
{
    const struct own_name *name = &server->name;
    const struct addr *listen = &server->config->cluster.addr;
    struct addr wildcard = {.family = listen->family};
    int best = -1;
    for (size_t i = 0; i < found->count; i++) {
        /* Debian maps the host's own name to 127.0.1.1, which is of no use to peers. */
        const struct addr *addr = addr_is_loopback(&found->list[i]) ? listen : &found->list[i];
        int rank = 2 * listens_at(server, addr) + addr_equal(addr, &name->address);
        if (rank > best && !addr_equal(addr, &wildcard)) {
            best = rank;
            *out = *addr;
        }
    }
    if (best >= 0)
        return NULL;
    return found->count == 0 ? found->error
                             : "only a loopback address; correct /etc/hosts or set cluster.listen";
}

static void on_resolved(void *context, const struct host_addresses *found)
{
    struct server *server = context;
    struct own_name *name = &server->name;
    struct addr address = name->address;
    const char *error = choose(server, found, &address);
    if (error != NULL && name->error == NULL)
        event(NAME_UNRESOLVED, name->host, error);
    name->error = error;
    name->address = address;
    name->is_local = address.family != 0 && listens_at(server, &address);
    name->resolved_ms = clock_mono_ms(&clock_system);
    if (server->cluster != NULL)
        cluster_set_address(server->cluster, &address, name->is_local);
    else if (address.family != 0)
        server_advance(server, ON_NAME_READY);
    else
        server_advance(server, ON_TICK); /* reports the wait */
}

void server_name_refresh(struct server *server)
{
    struct own_name *name = &server->name;
    bool ready = server->cluster != NULL && cluster_ready(server->cluster);
    if (name->host[0] == '\0' || name->lookup != NULL ||
        (ready && clock_mono_ms(&clock_system) - name->resolved_ms < REFRESH_MS))
        return;
    /* After a failure, the next tick tries again. */
    IGNORE(loop_lookup_start(&name->lookup, &server->loop, name->host, name->family, on_resolved, server));
}

void server_name_begin(struct server *server)
{
    struct own_name *name = &server->name;
    if (server->config->advertise_name[0] == '\0') {
        server_advance(server, ON_NAME_READY);
        return;
    }
    memcpy(name->host, server->config->advertise_name, sizeof(name->host));
    name->family = server_peer_family(server);
    /* A server that already has a cluster must be able to restart during a DNS outage. */
    name->address = cluster_last_endpoint(server->config->data_dir).addr;
    server_name_refresh(server);
}

void server_name_close(struct server *server)
{
    loop_lookup_cancel(server->name.lookup);
}
