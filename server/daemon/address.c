/* address.c - configured addresses that are not on an interface yet, as after a boot with a slow network. The
 * server waits for them instead of exiting. */
#include "base/local_address.h"
#include "server/daemon/server_parts.h"

/* With ip_nonlocal_bind, a floating address can be bound before it arrives. Any other problem with the address is
 * reported when its socket is bound. */
bool server_address_is_missing(const struct addr *addr)
{
    return !local_address_probe(addr, "").can_bind;
}

/* A clustered server may turn out to be a witness, which never needs the address for members. */
const struct addr *server_first_address(const struct server *server)
{
    return server_may_be_witness(server) ? &server->config->cluster.addr : &server->config->listen.addr;
}

bool server_address_awaited(struct server *server, const struct addr *addr)
{
    char text[ADDR_TEXT_MAX];
    uint64_t now_ms = clock_mono_ms(&clock_system);
    bool missing = server->udp == NULL && server_address_is_missing(addr);
    if (missing == (server->awaited_ms != 0))
        return missing;
    addr_format(addr, text);
    if (missing)
        event(ADDRESS_AWAITED, text);
    else
        event(ADDRESS_THERE, text, (unsigned long long)(now_ms - server->awaited_ms) / 1000);
    server->awaited_ms = missing ? now_ms : 0;
    return missing;
}
