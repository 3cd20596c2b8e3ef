/* server_resolver.h - resolves the configured names of key servers until they are found, and then periodically,
 * because servers may move. */
#ifndef GM_AGENT_DAEMON_SERVER_RESOLVER_H
#define GM_AGENT_DAEMON_SERVER_RESOLVER_H

#include "base/loop_uv_lookup.h"
#include "gm-agent/member/gm_addresses.h"

struct server_resolver {
    uv_loop_t *uv;
    const struct gm_addresses *addresses;
    /* A name has resolved to a new address. The owner updates the addresses. */
    void (*on_moved)(void *context, size_t server, const struct addr *addr);
    void *context;
    struct server_lookup {
        struct server_resolver *resolver;
        struct loop_lookup *lookup; /* NULL unless one is in progress */
        uint64_t due_ms;
    } names[GM_SERVER_MAX];
};

/* Starts the lookups that are due. */
void server_resolver_refresh(struct server_resolver *resolver);
void server_resolver_close(struct server_resolver *resolver);

#endif
