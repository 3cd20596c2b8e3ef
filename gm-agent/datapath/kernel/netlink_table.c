/* netlink_table.c - routes of our own tables. */
#include <stdlib.h>

#include "gm-agent/datapath/kernel/netlink_parts.h"

enum { STOP_METRIC = 1000 }; /* behind every other route */

err_t netlink_route_change(struct netlink_socket *netlink, uint32_t table, const struct table_route *route,
                           enum route_change change)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[NETLINK_REQUEST_MAX];
    const bool add = change != ROUTE_DELETE;
    /* With link scope, the gateway of a new route could resolve to this one. */
    const uint8_t scope = route->type == RTN_LOCAL ? RT_SCOPE_HOST
                          : route->on_link         ? RT_SCOPE_LINK
                                                   : RT_SCOPE_UNIVERSE;
    const struct rtmsg header = {.rtm_family = route->dst.addr.family,
                                 .rtm_dst_len = route->dst.bits,
                                 .rtm_protocol = add ? NETLINK_ROUTE_PROTOCOL : route->protocol,
                                 .rtm_scope = add ? scope : RT_SCOPE_NOWHERE,
                                 .rtm_type = route->type};
    struct nlmsghdr *message =
        netlink_begin(buffer, add ? RTM_NEWROUTE : RTM_DELROUTE, (uint16_t)change, &header, sizeof(header));
    mnl_attr_put_u32(message, RTA_TABLE, table);
    mnl_attr_put(message, RTA_DST, addr_len(&route->dst.addr), route->dst.addr.bytes);
    mnl_attr_put_u32(message, RTA_PRIORITY, route->metric);
    if (route->index != 0 && (add || route->type == RTN_UNICAST))
        mnl_attr_put_u32(message, RTA_OIF, route->index);
    if (add && route->gateway.family != 0)
        mnl_attr_put(message, RTA_GATEWAY, addr_len(&route->gateway), route->gateway.bytes);
    if (add && route->source.family != 0)
        mnl_attr_put(message, RTA_PREFSRC, addr_len(&route->source), route->source.bytes);
    if (add && route->mtu != 0) {
        struct nlattr *metrics = mnl_attr_nest_start(message, RTA_METRICS);
        mnl_attr_put_u32(message, RTAX_MTU, route->mtu);
        if (header.rtm_family == AF_INET6 && !route->on_link) /* Otherwise forwarding ignores it. */
            mnl_attr_put_u32(message, RTAX_LOCK, 1u << RTAX_MTU);
        mnl_attr_nest_end(message, metrics);
    }
    return netlink_socket_request(netlink, message);
}

err_t netlink_table_stop(struct netlink_socket *netlink, uint8_t family, uint32_t table)
{
    const struct table_route route = {.dst.addr.family = family, .metric = STOP_METRIC, .type = RTN_PROHIBIT};
    return netlink_route_change(netlink, table, &route, ROUTE_REPLACE);
}

struct route_dump {
    struct table_route *routes;
    size_t max, count; /* count continues beyond max. */
};

static bool on_route(const struct nlmsghdr *message, void *context)
{
    struct route_dump *dump = context;
    if (message->nlmsg_type == RTM_NEWROUTE && dump->count++ < dump->max)
        dump->routes[dump->count - 1] = route_parse(message);
    return true;
}

static void forget_routes(void *context)
{
    ((struct route_dump *)context)->count = 0;
}

static err_t dump_routes(struct netlink_socket *netlink, uint8_t family, uint32_t table, uint32_t index,
                         struct route_dump *dump)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[NETLINK_REQUEST_MAX];
    const struct rtmsg header = {.rtm_family = family};
    struct nlmsghdr *message = netlink_begin(buffer, RTM_GETROUTE, NLM_F_DUMP, &header, sizeof(header));
    mnl_attr_put_u32(message, RTA_TABLE, table);
    if (index != 0)
        mnl_attr_put_u32(message, RTA_OIF, index);
    const err_t err = netlink_socket_dump(netlink, message, on_route, forget_routes, dump);
    return err == E_NOT_FOUND ? E_OK : err; /* The table has never been used. */
}

err_t netlink_table_dump(struct netlink_socket *netlink, uint8_t family, uint32_t table,
                         struct table_route *out, size_t max, size_t *count)
{
    struct route_dump dump = {.routes = out, .max = max};
    const err_t err = dump_routes(netlink, family, table, 0, &dump);
    *count = dump.count < max ? dump.count : max;
    return err == E_OK && dump.count > max ? E_LIMIT : err;
}

bool netlink_table_leads_by(struct netlink_socket *netlink, uint32_t table, uint32_t index)
{
    struct route_dump dump = {0};
    return dump_routes(netlink, AF_INET, table, index, &dump) == E_OK && dump.count != 0;
}

/* The kernel reports lo as the device of IPv6 routes that have none. */
static bool same_route(const struct table_route *a, const struct table_route *b)
{
    return a->metric == b->metric && prefix_equal(&a->dst, &b->dst) && a->type == b->type &&
           a->protocol == b->protocol && a->mtu == b->mtu &&
           (a->index == b->index || a->type == RTN_THROW || a->type == RTN_PROHIBIT) &&
           addr_equal(&a->source, &b->source) && addr_equal(&a->gateway, &b->gateway);
}

static bool has_route(const struct table_route *routes, size_t count, const struct table_route *route)
{
    for (size_t i = 0; i < count; i++)
        if (same_route(&routes[i], route))
            return true;
    return false;
}

/* Continues after an error, so that one route cannot keep out a final prohibit route. */
err_t netlink_table_sync(struct netlink_socket *netlink, uint8_t family, uint32_t table,
                         const struct table_route *wanted, size_t count)
{
    const size_t max = count + NETLINK_FLUSH_MAX;
    struct table_route *found = malloc(max * sizeof(*found));
    size_t found_count = 0;
    bool changed = false;
    if (found == NULL)
        return E_NO_MEMORY;
    err_t err = netlink_table_dump(netlink, family, table, found, max, &found_count);
    for (size_t i = 0; i < count; i++) {
        if (has_route(found, found_count, &wanted[i]))
            continue;
        const err_t added = netlink_route_change(netlink, table, &wanted[i], ROUTE_REPLACE);
        err = err != E_OK ? err : added;
        changed = true;
    }
    if (changed && err == E_OK)
        err = netlink_table_dump(netlink, family, table, found, max, &found_count);
    /* After E_LIMIT, the next call deletes the rest. */
    for (size_t i = 0; i < found_count && (err == E_OK || err == E_LIMIT); i++)
        if (!has_route(wanted, count, &found[i])) {
            const err_t deleted = netlink_route_change(netlink, table, &found[i], ROUTE_DELETE);
            err = deleted == E_OK || deleted == E_NOT_FOUND ? err : deleted;
        }
    free(found);
    return err;
}

err_t netlink_table_flush(struct netlink_socket *netlink, uint8_t family, uint32_t table)
{
    return netlink_table_sync(netlink, family, table, NULL, 0);
}
