/* loop_uv_name.c - resolves the names of key servers until they are found, and then periodically, because
 * servers may move. */
#include "base/clock.h"
#include "base/ignore.h"
#include "base/loop_uv_lookup.h"
#include "gm-agent/daemon/loop_uv_parts.h"

static void on_found(void *context, const struct host_addresses *found)
{
    struct loop_name *name = context;
    struct gm_loop *loop = name->loop;
    size_t at = (size_t)(name - loop->names);
    struct addr *address = &loop->agent.addresses.servers[at].addr;
    bool changed = found->count > 0 && !loop->stopping && !addr_equal(&found->list[0], address);
    if (changed)
        *address = found->list[0];
    if (gm_addresses_knows_server(&loop->agent.addresses, at))
        name->again_ms =
            clock_mono_ms(&clock_system) + (found->count > 0 ? LOOP_NAME_MS : LOOP_NAME_RETRY_MS);
    if (!changed)
        return;
    loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_SERVERS});
    loop_address_follow(loop); /* ours may be the one towards it */
    loop_waits_tell(loop);
    if (!loop->away)
        loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_ADDRESS_READY});
}

void loop_names_follow(struct gm_loop *loop)
{
    uint64_t now_ms = clock_mono_ms(&clock_system);
    for (size_t i = 0; i < loop->config->server_count; i++) {
        struct loop_name *name = &loop->names[i];
        const char *host = loop->config->server_hosts[i];
        if (host[0] == '\0' || name->lookup != NULL || now_ms < name->again_ms)
            continue;
        name->loop = loop;
        int family = loop->config->servers[i].addr.family;
        /* After a failure, the next call tries again. */
        IGNORE(loop_lookup_start(&name->lookup, &loop->uv, host, family, on_found, name));
    }
}

void loop_names_close(struct gm_loop *loop)
{
    for (size_t i = 0; i < GM_SERVER_MAX; i++)
        loop_lookup_cancel(loop->names[i].lookup);
}
