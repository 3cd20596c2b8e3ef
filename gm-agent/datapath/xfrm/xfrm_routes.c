#include "gm-agent/datapath/xfrm/xfrm_routes.h"

#include <libmnl/libmnl.h>
#include <linux/neighbour.h>
#include <linux/rtnetlink.h>

#include "base/ignore.h"
#include "gm-agent/datapath/xfrm/xfrm_plan.h"

/* The firewall sees the preferred route as the output interface of all protected cleartext. Listed uplinks
 * come first. */
enum { METRIC_UNLISTED = XFRM_LISTED_MAX, METRIC_DUMMY, METRIC_PROBE };

struct host_route {
    struct addr dst;
    uint32_t index, table, metric;
    uint32_t mtu; /* 0: that of the interface */
    bool local;
};

static err_t change_route(struct netlink_socket *socket, const struct host_route *route,
                          enum route_change change)
{
    const struct table_route wanted = {.dst = {route->dst, (uint8_t)(8 * addr_len(&route->dst))},
                                       .index = route->index,
                                       .metric = route->metric +
                                                 (route->dst.family == AF_INET6), /* IPv6 treats 0 as 1024. */
                                       .mtu = route->mtu,
                                       .type = route->local ? RTN_LOCAL : RTN_UNICAST,
                                       .protocol = NETLINK_ROUTE_PROTOCOL,
                                       .on_link = true};
    return netlink_route_change(socket, route->table, &wanted, change);
}

/* The kernel does the comparison, because a dump of the main table can be large. Replacing an identical IPv4
 * route changes nothing, whereas for IPv6 it causes a notification. */
static err_t ensure_route(struct netlink_socket *socket, const struct host_route *route, bool mtu_changed)
{
    if (route->dst.family == AF_INET || mtu_changed)
        return change_route(socket, route, ROUTE_REPLACE);
    err_t err = change_route(socket, route, ROUTE_CREATE);
    if (err != E_OK)
        return err == E_EXISTS ? E_OK : err;
    /* Another route with this metric may precede the new one. */
    IGNORE(change_route(socket, route, ROUTE_DELETE));
    return change_route(socket, route, ROUTE_REPLACE);
}

/* Prevents address resolution for an anchor. The Ethernet address is not used: unicast is routed again, and
 * multicast is sent to the address of its group. */
static err_t change_neighbour(struct netlink_socket *socket, const struct host_route *route, bool add)
{
    static const uint8_t unused_mac[6] = {0x02};
    _Alignas(struct nlmsghdr) uint8_t buffer[NETLINK_REQUEST_MAX];
    const struct ndmsg head = {route->dst.family, .ndm_ifindex = (int)route->index,
                               .ndm_state = NUD_PERMANENT};
    struct nlmsghdr *message = netlink_begin(buffer, add ? RTM_NEWNEIGH : RTM_DELNEIGH,
                                             add ? ROUTE_REPLACE : 0, &head, sizeof(head));
    mnl_attr_put(message, NDA_DST, addr_len(&route->dst), route->dst.bytes);
    mnl_attr_put(message, NDA_LLADDR, sizeof(unused_mac), unused_mac);
    return netlink_socket_request(socket, message);
}

/* Each uplink has its own routes, so that they outlast the loss of another uplink. Multicast leaves by the
 * preferred one, so the uplink that routes multicast exchanges its metric with the first. */
static struct host_route route_of(const struct xfrm_site *site, uint32_t index, uint32_t at, uint8_t family,
                                  enum xfrm_address which)
{
    bool local = which == XFRM_LOCAL;
    const uint32_t first = family == AF_INET ? site->multicast_wan : 0;
    return (struct host_route){.dst = xfrm_plan_address(site, family, which),
                               .index = index,
                               .table = local && site->vrf_index == 0 ? RT_TABLE_LOCAL : site->table,
                               .metric = at == first ? 0
                                         : at == 0   ? first
                                                     : at,
                               .local = local};
}

static const struct {
    uint8_t family;
    enum xfrm_address which;
} targets[] = {{AF_INET, XFRM_ANCHOR},
               {AF_INET, XFRM_SPARE},
               {AF_INET6, XFRM_ANCHOR},
               {AF_INET6, XFRM_SPARE},
               {AF_INET6, XFRM_LOCAL}};

static err_t add_uplink(const struct xfrm_routes *routes, const struct xfrm_uplink *wan, uint32_t at)
{
    const struct xfrm_host *host = routes->host;
    const struct xfrm_route_options *options = &routes->options;
    const bool ipv6 = wan->ipv6 && options->ipv6;
    err_t err = E_OK;
    for (size_t i = 0; i < ARRAY_LEN(targets) && wan->up && err == E_OK; i++) {
        if ((targets[i].family == AF_INET6 && !ipv6) || (targets[i].which == XFRM_SPARE && !options->spare))
            continue;
        struct host_route route = route_of(&host->site, wan->index, at, targets[i].family, targets[i].which);
        if (!route.local)
            route.mtu = targets[i].family == AF_INET6 ? options->mtu6 : options->mtu4;
        err = ensure_route(host->route, &route, routes->installed_mtu6 != options->mtu6);
        if (err == E_OK && wan->ethernet && !route.local)
            err = change_neighbour(host->route, &route, true);
    }
    return err;
}

static void remove_uplink(const struct xfrm_host *host, uint32_t index, uint32_t at)
{
    for (size_t i = 0; i < ARRAY_LEN(targets); i++) {
        struct host_route route = route_of(&host->site, index, at, targets[i].family, targets[i].which);
        IGNORE(change_neighbour(host->route, &route, false)); /* They may not exist. */
        route.index = 0;                                      /* Any uplink may have had this metric. */
        IGNORE(change_route(host->route, &route, ROUTE_DELETE));
    }
}

/* The kernel checks a source address against the local table, even in a VRF. */
static err_t change_source(const struct xfrm_host *host, enum route_change change)
{
    const struct host_route route = {xfrm_plan_source(&host->site), NETLINK_LOOPBACK_INDEX, RT_TABLE_LOCAL,
                                     .local = true};
    return change_route(host->route, &route, change);
}

err_t xfrm_routes_apply(struct xfrm_routes *routes, struct xfrm_route_options options)
{
    const struct xfrm_host *host = routes->host;
    const struct xfrm_uplink *unlisted = &host->site.wan[host->site.listed_count]; /* zeroed if absent */
    routes->options = options;
    err_t err = host->site.wan_is_source ? E_OK : change_source(host, ROUTE_REPLACE);
    for (uint32_t i = 0; i < host->site.listed_count && err == E_OK; i++)
        err = add_uplink(routes, &host->site.wan[i], i);
    if (err == E_OK)
        err = add_uplink(routes, &host->site.own, METRIC_DUMMY);
    if (err != E_OK)
        return err;
    /* The previous agent may have left routes through an unlisted uplink. */
    const bool may_inherit = !routes->applied && unlisted->index == 0;
    if (may_inherit || (routes->unlisted_index != 0 && routes->unlisted_index != unlisted->index))
        remove_uplink(host, routes->unlisted_index, METRIC_UNLISTED);
    IGNORE(add_uplink(routes, unlisted, METRIC_UNLISTED)); /* It may just have vanished. */
    routes->unlisted_index = unlisted->index;
    routes->installed_mtu6 = options.mtu6;
    routes->installed = routes->applied = true;
    return E_OK;
}

err_t xfrm_routes_set_mtu6(struct xfrm_routes *routes, uint32_t mtu6)
{
    routes->options.mtu6 = mtu6;
    return xfrm_routes_apply(routes, routes->options);
}

void xfrm_routes_remove(const struct xfrm_host *host)
{
    for (uint32_t at = 0; at < host->site.listed_count; at++)
        remove_uplink(host, host->site.wan[at].index, at);
    remove_uplink(host, host->site.wan[host->site.listed_count].index, METRIC_UNLISTED);
    IGNORE(change_source(host, ROUTE_DELETE));
}

/* Probes use the main table, where an agent in a VRF has no other route to its anchors. */
err_t xfrm_routes_add_probe(const struct xfrm_host *host, uint8_t family, uint32_t index)
{
    struct host_route route = {.index = index, .table = RT_TABLE_MAIN, .metric = METRIC_PROBE};
    err_t err = E_OK;
    for (enum xfrm_address which = XFRM_ANCHOR; which <= XFRM_SPARE && err == E_OK; which++) {
        route.dst = xfrm_plan_address(&host->site, family, which);
        err = change_route(host->route, &route, ROUTE_REPLACE);
    }
    return err;
}
