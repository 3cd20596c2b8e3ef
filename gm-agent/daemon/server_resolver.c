#include "gm-agent/daemon/server_resolver.h"

#include "base/clock.h"
#include "base/ignore.h"

enum {
    REFRESH_MS = 300000,
    RETRY_MS = 30000, /* after a failure, while the previous address stays in use */
};

static void on_result(void *context, const struct host_addresses *found)
{
    struct server_lookup *name = context;
    const struct server_resolver *resolver = name->resolver;
    const size_t server = (size_t)(name - resolver->names);
    if (found->count > 0 && !addr_equal(&found->list[0], &resolver->addresses->servers[server].addr))
        resolver->on_moved(resolver->context, server, &found->list[0]);
    if (gm_addresses_knows_server(resolver->addresses, server))
        name->due_ms = clock_mono_ms(&clock_system) + (found->count > 0 ? REFRESH_MS : RETRY_MS);
}

void server_resolver_refresh(struct server_resolver *resolver)
{
    const struct gm_config *config = resolver->addresses->config;
    const uint64_t now_ms = clock_mono_ms(&clock_system);
    for (size_t i = 0; i < config->server_count; i++) {
        struct server_lookup *name = &resolver->names[i];
        if (config->server_hosts[i][0] == '\0' || name->lookup != NULL || now_ms < name->due_ms)
            continue;
        name->resolver = resolver;
        /* After a failure, the next call tries again. */
        IGNORE(loop_lookup_start(&name->lookup, resolver->uv, config->server_hosts[i],
                                 resolver->addresses->servers[i].addr.family, on_result, name));
    }
}

void server_resolver_close(struct server_resolver *resolver)
{
    for (size_t i = 0; i < GM_SERVER_MAX; i++)
        loop_lookup_cancel(resolver->names[i].lookup);
}
