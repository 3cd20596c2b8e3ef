/* router_own.c - what this machine itself sends to the group, where the configuration leaves it to the routes. */
#include <netinet/in.h>
#include <string.h>

#include "gm-agent/check/router_checks.h"
#include "gm-agent/datapath/kernel/netlink_route.h"

bool router_is_connected(const struct topology *topology, const struct addr *addr)
{
    for (size_t i = 0; i < topology->address_count; i++)
        if (prefix_has(&topology->addresses[i].network, addr))
            return true;
    return false;
}

bool router_own_target(const struct prefix *range, const struct topology *topology, struct addr *out)
{
    uint8_t mask[16];
    memcpy(out, &range->addr, sizeof(*out));
    if (!router_is_connected(topology, out))
        return true;
    prefix_mask(range, mask);
    for (size_t i = 0; i < addr_len(out); i++)
        out->bytes[i] |= (uint8_t)~mask[i];
    return !router_is_connected(topology, out);
}

static void ask_source(struct netlink_socket *netlink, const struct topology *topology,
                       const struct selector *entry, struct router_report *out)
{
    char range[PREFIX_TEXT_MAX], from[ADDR_TEXT_MAX], lan[ADDR_TEXT_MAX];
    const struct addr *ours = topology_lan_address(topology, &entry->src);
    struct route_query query = {0};
    struct table_route route;
    if (ours == NULL || !router_own_target(&entry->dst, topology, &query.dst) ||
        route_get(netlink, &query, &route) != E_OK || route.source.family == 0 ||
        prefix_has(&entry->src, &route.source))
        return;
    prefix_format(&entry->dst, range);
    router_say(out,
               "locally originated traffic to %s leaves from %s, in cleartext: ip route replace %s via "
               "GATEWAY src %s",
               range, addr_format(&route.source, from), range, addr_format(ours, lan));
}

void router_look_own(const struct router_check *check)
{
    struct netlink_socket *netlink = NULL;
    if (!check->config->own_by_routes || check->topology->vrf[0] != '\0' ||
        netlink_socket_open(&netlink, NETLINK_ROUTE, 0) != E_OK)
        return;
    for (const struct selector *entry = check->acl; entry < check->acl + check->acl_count; entry++)
        if (!entry->deny && !addr_is_multicast(&entry->dst.addr))
            ask_source(netlink, check->topology, entry, check->out);
    netlink_socket_close(netlink);
}
