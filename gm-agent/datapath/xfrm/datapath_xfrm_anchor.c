/* datapath_xfrm_anchor.c - routes to the internal addresses of xfrm_plan.h. */
#include <libmnl/libmnl.h>
#include <linux/neighbour.h>
#include <linux/rtnetlink.h>

#include "base/ignore.h"
#include "gm-agent/datapath/packet/ip_packet.h"
#include "gm-agent/datapath/xfrm/datapath_xfrm.h"

enum { LOOPBACK_INDEX = 1 };

/* The firewall sees the preferred route as the output interface of all protected cleartext. Listed uplinks come first. */
enum { METRIC_UNLISTED = GM_WAN_MAX, METRIC_OWN, METRIC_PROBE };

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
    IGNORE(change_route(socket, route,
                        ROUTE_DELETE)); /* Another route with this metric may precede the new one. */
    return change_route(socket, route, ROUTE_REPLACE);
}

/* Prevents address resolution for an anchor. The Ethernet address is not used: unicast is routed again, and
 * multicast is sent to the address of its group. */
static err_t change_neighbour(struct netlink_socket *socket, const struct host_route *route, bool add)
{
    static const uint8_t nobody[6] = {0x02};
    _Alignas(struct nlmsghdr) uint8_t buffer[NETLINK_REQUEST_MAX];
    const struct ndmsg head = {route->dst.family, .ndm_ifindex = (int)route->index,
                               .ndm_state = NUD_PERMANENT};
    struct nlmsghdr *message = netlink_begin(buffer, add ? RTM_NEWNEIGH : RTM_DELNEIGH,
                                             add ? ROUTE_REPLACE : 0, &head, sizeof(head));
    mnl_attr_put(message, NDA_DST, addr_len(&route->dst), route->dst.bytes);
    mnl_attr_put(message, NDA_LLADDR, sizeof(nobody), nobody);
    return netlink_socket_request(socket, message);
}

/* The kernel derives the MTU that it advertises to hosts from the route to the anchor. */
static uint32_t anchor_mtu(const struct xfrm_datapath *dp, uint8_t family)
{
    const struct xfrm_sa *sa = xfrm_sending_sa(dp);
    uint32_t inner = dp->site.inner_mtu;
    if (sa != NULL && family == AF_INET6)
        return IP6_HEADER_LEN + (uint32_t)esp_sealed_len(&sa->suite, xfrm_mtu_plaintext(&dp->base, family));
    if (sa == NULL || inner == 0)
        return family == AF_INET && dp->site.copy_df ? dp->site.wan_mtu : 0;
    uint32_t outer = IP_HEADER_LEN + (uint32_t)esp_sealed_len(&sa->suite, inner);
    return outer < dp->site.wan_mtu ? outer : 0;
}

/* Each uplink has its own routes, so that they outlast the loss of another uplink. Multicast leaves by the
 * preferred one, so the uplink that routes multicast exchanges its metric with the first. */
static struct host_route route_of(const struct xfrm_datapath *dp, uint32_t index, uint32_t at, uint8_t family,
                                  enum xfrm_address which)
{
    const struct xfrm_site *site = &dp->site;
    bool local = which == XFRM_LOCAL;
    const uint32_t first = family == AF_INET ? site->multicast_wan : 0;
    return (struct host_route){.dst = xfrm_plan_address(site, family, which),
                               .index = index,
                               .table = local && site->vrf_index == 0 ? RT_TABLE_LOCAL : site->table,
                               .metric = at == first ? 0
                                         : at == 0   ? first
                                                     : at,
                               .mtu = local ? 0 : anchor_mtu(dp, family),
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

static err_t add_uplink(const struct xfrm_datapath *dp, const struct xfrm_uplink *wan, uint32_t at)
{
    bool ipv6 = wan->ipv6 && (dp->parts & NFT_PART_IPV6) != 0;
    err_t err = E_OK;
    for (size_t i = 0; i < ARRAY_LEN(targets) && wan->up && err == E_OK; i++) {
        if ((targets[i].family == AF_INET6 && !ipv6) || (targets[i].which == XFRM_SPARE && dp->sid_bits == 0))
            continue;
        const struct host_route route = route_of(dp, wan->index, at, targets[i].family, targets[i].which);
        err = ensure_route(dp->route, &route, dp->anchor_mtu6 != anchor_mtu(dp, AF_INET6));
        if (err == E_OK && wan->ethernet && !route.local)
            err = change_neighbour(dp->route, &route, true);
    }
    return err;
}

static void remove_uplink(const struct xfrm_datapath *dp, uint32_t index, uint32_t at)
{
    for (size_t i = 0; i < ARRAY_LEN(targets); i++) {
        struct host_route route = route_of(dp, index, at, targets[i].family, targets[i].which);
        IGNORE(change_neighbour(dp->route, &route, false)); /* They may not exist. */
        route.index = 0;                                    /* Any uplink may have had this metric. */
        IGNORE(change_route(dp->route, &route, ROUTE_DELETE));
    }
}

/* The kernel checks a source address against the local table, even in a VRF. */
static err_t change_source(const struct xfrm_datapath *dp, enum route_change change)
{
    const struct host_route route = {xfrm_plan_source(&dp->site), LOOPBACK_INDEX, RT_TABLE_LOCAL,
                                     .local = true};
    return change_route(dp->route, &route, change);
}

err_t xfrm_anchor_add(struct xfrm_datapath *dp)
{
    const struct xfrm_uplink *unlisted = &dp->site.wan[dp->site.listed_count]; /* Zeroed if there is none. */
    err_t err = dp->site.wan_is_source ? E_OK : change_source(dp, ROUTE_REPLACE);
    for (uint32_t i = 0; i < dp->site.listed_count && err == E_OK; i++)
        err = add_uplink(dp, &dp->site.wan[i], i);
    if (err == E_OK)
        err = add_uplink(dp, &dp->site.own, METRIC_OWN);
    if (err != E_OK)
        return err;
    if (dp->anchor_unlisted != 0 && dp->anchor_unlisted != unlisted->index)
        remove_uplink(dp, dp->anchor_unlisted, METRIC_UNLISTED);
    IGNORE(add_uplink(dp, unlisted, METRIC_UNLISTED)); /* It may just have vanished. */
    dp->anchor_unlisted = unlisted->index;
    dp->anchor_mtu6 = anchor_mtu(dp, AF_INET6);
    return E_OK;
}

void xfrm_anchor_remove(const struct xfrm_datapath *dp)
{
    for (uint32_t at = 0; at < dp->site.listed_count; at++)
        remove_uplink(dp, dp->site.wan[at].index, at);
    remove_uplink(dp, dp->site.wan[dp->site.listed_count].index, METRIC_UNLISTED);
    IGNORE(change_source(dp, ROUTE_DELETE));
}

/* Probes use the main table, where an agent in a VRF has no other route to its anchors. */
err_t xfrm_probe_routes_add(const struct xfrm_datapath *dp, uint8_t family, uint32_t index)
{
    struct host_route route = {.index = index, .table = RT_TABLE_MAIN, .metric = METRIC_PROBE};
    err_t err = E_OK;
    for (enum xfrm_address which = XFRM_ANCHOR; which <= XFRM_SPARE && err == E_OK; which++) {
        route.dst = xfrm_plan_address(&dp->site, family, which);
        err = change_route(dp->route, &route, ROUTE_REPLACE);
    }
    return err;
}
