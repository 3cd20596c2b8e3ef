#include "gm-agent/member/gm_addresses.h"

#include <string.h>

#include "base/event.h"

void gm_addresses_init(struct gm_addresses *addresses, const struct gm_config *config)
{
    *addresses = (struct gm_addresses){config, config->local, .server_count = config->server_count};
    memcpy(addresses->servers, config->servers, sizeof(addresses->servers));
    memcpy(addresses->server_names, config->server_names, sizeof(addresses->server_names));
}

static bool is_known(const struct addr *addr)
{
    return !addr_equal(addr, &(struct addr){.family = addr->family});
}

bool gm_addresses_knows_local(const struct gm_addresses *addresses)
{
    return is_known(&addresses->local.addr);
}

bool gm_addresses_knows_server(const struct gm_addresses *addresses, size_t server)
{
    return is_known(&addresses->servers[server].addr);
}

const char *gm_addresses_missing_name(const struct gm_addresses *addresses)
{
    for (size_t i = 0; i < addresses->server_count; i++)
        if (gm_addresses_knows_server(addresses, i))
            return NULL;
    return addresses->config->server_hosts[0];
}

bool gm_addresses_move(struct gm_addresses *addresses, const struct addr *local)
{
    char from[ADDR_TEXT_MAX], to[ADDR_TEXT_MAX];
    if (addr_equal(local, &addresses->local.addr))
        return false;
    if (gm_addresses_knows_local(addresses))
        event(GM_ADDRESS, addr_format(local, to), addr_format(&addresses->local.addr, from));
    addresses->local.addr = *local;
    return true;
}

/* Returns the identity that the server's certificate must have. */
static struct identity server_identity(const struct gm_addresses *addresses, const struct endpoint *server)
{
    for (size_t i = 0; i < addresses->server_count; i++)
        if (endpoint_equal(&addresses->servers[i], server) && addresses->server_names[i].type != 0)
            return addresses->server_names[i];
    return identity_from_addr(&server->addr);
}

struct member_terms gm_addresses_terms(const struct gm_addresses *addresses, const struct endpoint *server)
{
    const struct gm_config *config = addresses->config;
    const uint32_t threads = config->datapath.threads; /* Each thread needs its own sender ID. */
    return (struct member_terms){.ike = &config->ike,
                                 .psk = secret_view(&config->psk),
                                 .own = config->own,
                                 .trust = config->trust,
                                 .self = config->name.type != 0 ? config->name
                                                                : identity_from_addr(&addresses->local.addr),
                                 .server = server_identity(addresses, server),
                                 .group = config->group,
                                 .sender_ids = threads > 1 ? (uint16_t)threads : 1,
                                 .any_dialect = config->accept_dialect,
                                 .router_certificates = config->router_certificates,
                                 .retransmit_ms = config->retransmit_ms,
                                 .request_timeout_s = config->request_timeout_s};
}
