#include "gm-agent/site/router.h"

#include <net/if.h>
#include <stdio.h>
#include <string.h>

#include "base/ignore.h"
#include "gm-agent/host/netlink_socket.h"

bool router_has_device(const char *name)
{
    return if_nametoindex(name) != 0;
}

/* One uplink that is there and has an address is enough. */
static bool lacks_uplink(const struct gm_datapath_config *config, enum gm_backend backend,
                         const struct topology *topology, char out[ROUTER_TEXT_MAX])
{
    const bool needs_address = backend == GM_BACKEND_XFRM && config->address.family == 0 &&
                               topology_borrowed_ipv4(topology, config) == nullptr;
    bool there = false;
    for (size_t i = 0; i < 1 + config->more_wan_count; i++) {
        const char *name = gm_config_wan(config, i);
        if (!router_has_device(name))
            continue;
        if (!needs_address || topology_ipv4_of(topology, topology_find(topology, name)) != NULL)
            return false;
        if (!there)
            snprintf(out, ROUTER_TEXT_MAX, "an IPv4 address on the WAN interface %s", name);
        there = true;
    }
    if (!there)
        snprintf(out, ROUTER_TEXT_MAX, "the WAN interface %s", config->wan);
    return true;
}

bool router_lacks_device(const struct gm_datapath_config *config, enum gm_backend backend,
                         const struct topology *topology, char out[ROUTER_TEXT_MAX])
{
    if (backend == GM_BACKEND_NONE)
        return false;
    if (lacks_uplink(config, backend, topology, out))
        return true;
    for (size_t i = 0; i < config->lan_count; i++)
        if (!router_has_device(config->lan[i])) {
            snprintf(out, ROUTER_TEXT_MAX, "the LAN interface %s", config->lan[i]);
            return true;
        }
    return false;
}

bool router_has_a_way(const struct gm_datapath_config *config, enum gm_backend backend,
                      const struct topology *topology)
{
    char text[ROUTER_TEXT_MAX];
    bool lan = config->lan_count == 0 || backend == GM_BACKEND_NONE;
    for (size_t i = 0; i < config->lan_count; i++)
        lan = lan || router_has_device(config->lan[i]);
    for (size_t i = 0; i < topology->link_count && backend == GM_BACKEND_XFRM; i++)
        if (topology->links[i].role == LINK_TRANSIT &&
            topology_ipv4_of(topology, &topology->links[i]) != NULL)
            return lan;
    return lan && (backend == GM_BACKEND_NONE || !lacks_uplink(config, backend, topology, text));
}

void router_read_routes(struct topology *out, struct lan_routes *routes,
                        const struct gm_datapath_config *config)
{
    struct netlink_socket *route = NULL;
    if (netlink_socket_open(&route, NETLINK_ROUTE, 0) == E_OK)
        IGNORE(topology_read_with_routes(out, routes, config, route, NULL));
    netlink_socket_close(route);
}

void router_read_topology(struct topology *out, const struct gm_datapath_config *config)
{
    router_read_routes(out, NULL, config);
}

bool router_is_connected(const struct topology *topology, const struct addr *addr)
{
    for (size_t i = 0; i < topology->address_count; i++)
        if (prefix_has(&topology->addresses[i].network, addr))
            return true;
    return false;
}

struct prefix router_network(const struct topology *topology, const char *device)
{
    for (size_t i = 0; i < topology->address_count; i++) {
        const struct topology_address *address = &topology->addresses[i];
        if (address->local.family == AF_INET && strcmp(topology->links[address->link].name, device) == 0)
            return address->network;
    }
    return (struct prefix){.addr.family = AF_INET};
}

bool router_protects(const struct router_check *check, const struct selector *flow, struct selector *part)
{
    for (size_t i = 0; i < check->acl_count; i++) {
        if (check->acl[i].deny || !selector_meets(&check->acl[i], flow))
            continue;
        bool denied = false;
        *part = selector_intersection(&check->acl[i], flow);
        for (size_t k = 0; k < i; k++)
            denied = denied || (check->acl[k].deny && selector_covers(&check->acl[k], part));
        for (size_t k = 0; k < check->config->deny_count; k++)
            denied = denied || selector_covers(&check->config->deny[k], part);
        if (!denied)
            return true;
    }
    return false;
}
