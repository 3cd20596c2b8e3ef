#include "gm-agent/site/router.h"

#include <net/if.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/ignore.h"
#include "gm-agent/host/netlink_socket.h"
#include "gm-agent/host/route_lookup.h"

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

bool router_has_line(const struct router_report *report, const char *line)
{
    for (size_t i = 0; i < report->count; i++)
        if (strcmp(report->lines[i], line) == 0)
            return true;
    return false;
}

void router_find(struct router_report *out, enum finding_effect kind, const char *format, ...)
{
    char line[ROUTER_TEXT_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    if (out->count == ROUTER_LINE_MAX || router_has_line(out, line))
        return;
    out->kinds[out->count] = kind;
    memcpy(out->lines[out->count++], line, sizeof(line));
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

const struct topology_link *router_link_to(const struct topology *topology, const struct addr *src,
                                           const struct addr *dst)
{
    const struct addr any = {.family = dst->family};
    const struct route_query query = {src != NULL ? *src : any, *dst, .vrf = topology->vrf_index};
    return addr_equal(dst, &any) ? NULL : topology_find_index(topology, route_lookup(&query));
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
