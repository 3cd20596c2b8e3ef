/* netlink_table.c - routes of our own tables, and lookups. */
#include <stdlib.h>
#include <string.h>

#include "gm-agent/datapath/kernel/netlink_parts.h"

enum {
    FIRST_METRIC = 100, /* else IPv6 takes 1024 */
    STOP_METRIC = 1000  /* behind every other route */
};

static struct rtmsg *put_route(struct nlmsghdr *message, uint8_t family, uint32_t table, uint8_t type)
{
    struct rtmsg *route = mnl_nlmsg_put_extra_header(message, sizeof(*route));
    route->rtm_family = family;
    route->rtm_table = RT_TABLE_UNSPEC;
    route->rtm_protocol = NETLINK_ROUTE_PROTOCOL;
    route->rtm_type = type;
    route->rtm_scope = type == RTN_LOCAL     ? RT_SCOPE_HOST
                       : type == RTN_UNICAST ? RT_SCOPE_LINK
                                             : RT_SCOPE_UNIVERSE;
    mnl_attr_put_u32(message, RTA_TABLE, table);
    return route;
}

/* IPv4 takes 0 if none is said, as ever. */
static void put_metric(struct nlmsghdr *message, uint8_t family)
{
    if (family == AF_INET6)
        mnl_attr_put_u32(message, RTA_PRIORITY, FIRST_METRIC);
}

static void put_mtu(struct nlmsghdr *message, uint8_t family, uint32_t mtu)
{
    struct nlattr *metrics = mnl_attr_nest_start(message, RTA_METRICS);
    mnl_attr_put_u32(message, RTAX_MTU, mtu);
    if (family == AF_INET6) /* Otherwise it does not apply to forwarded packets. */
        mnl_attr_put_u32(message, RTAX_LOCK, 1u << RTAX_MTU);
    mnl_attr_nest_end(message, metrics);
}

static err_t add_route(struct netlink_socket *netlink, uint32_t table, const struct table_route *wanted)
{
    uint8_t buffer[NETLINK_REQUEST_MAX] = {0};
    struct nlmsghdr *message =
        netlink_begin(netlink, buffer, RTM_NEWROUTE, NLM_F_ACK | NLM_F_CREATE | NLM_F_REPLACE);
    struct rtmsg *route = put_route(message, wanted->dst.addr.family, table, wanted->type);
    route->rtm_dst_len = wanted->dst.bits;
    if (wanted->type == RTN_UNICAST) /* Otherwise the gateway of a new route could resolve to it. */
        route->rtm_scope = RT_SCOPE_UNIVERSE;
    mnl_attr_put(message, RTA_DST, addr_len(&wanted->dst.addr), wanted->dst.addr.bytes);
    mnl_attr_put_u32(message, RTA_PRIORITY, wanted->metric);
    if (wanted->index != 0)
        mnl_attr_put_u32(message, RTA_OIF, wanted->index);
    if (wanted->source.family != 0)
        mnl_attr_put(message, RTA_PREFSRC, addr_len(&wanted->source), wanted->source.bytes);
    if (wanted->mtu != 0)
        put_mtu(message, wanted->dst.addr.family, wanted->mtu);
    return netlink_socket_request(netlink, message);
}

err_t netlink_table_stop(struct netlink_socket *netlink, uint8_t family, uint32_t table)
{
    const struct table_route route = {.dst.addr.family = family, .metric = STOP_METRIC, .type = RTN_PROHIBIT};
    return add_route(netlink, table, &route);
}

err_t netlink_table_throw(struct netlink_socket *netlink, uint32_t table, const struct prefix *prefix,
                          bool add)
{
    uint8_t buffer[NETLINK_REQUEST_MAX] = {0};
    uint16_t flags = add ? NLM_F_ACK | NLM_F_CREATE | NLM_F_REPLACE : NLM_F_ACK;
    struct nlmsghdr *message = netlink_begin(netlink, buffer, add ? RTM_NEWROUTE : RTM_DELROUTE, flags);
    struct rtmsg *route = put_route(message, prefix->addr.family, table, RTN_THROW);
    route->rtm_dst_len = prefix->bits;
    mnl_attr_put(message, RTA_DST, addr_len(&prefix->addr), prefix->addr.bytes);
    put_metric(message, prefix->addr.family);
    return netlink_socket_request(netlink, message);
}

err_t netlink_table_narrow(struct netlink_socket *netlink, uint32_t table, const struct addr *dst,
                           const struct route_hop *hop, uint32_t mtu)
{
    static const uint8_t none[4];
    uint8_t buffer[NETLINK_REQUEST_MAX] = {0};
    uint16_t flags = mtu != 0 ? NLM_F_ACK | NLM_F_CREATE | NLM_F_REPLACE : NLM_F_ACK;
    struct nlmsghdr *message = netlink_begin(netlink, buffer, mtu != 0 ? RTM_NEWROUTE : RTM_DELROUTE, flags);
    struct rtmsg *route = put_route(message, dst->family, table, RTN_UNICAST);
    route->rtm_dst_len = (uint8_t)(8 * addr_len(dst));
    mnl_attr_put(message, RTA_DST, addr_len(dst), dst->bytes);
    put_metric(message, dst->family);
    mnl_attr_put_u32(message, RTA_OIF, hop->index);
    if (memcmp(hop->gateway, none, sizeof(none)) != 0) {
        route->rtm_scope = RT_SCOPE_UNIVERSE;
        mnl_attr_put(message, RTA_GATEWAY, sizeof(hop->gateway), hop->gateway);
    }
    if (mtu == 0) {
        route->rtm_scope = RT_SCOPE_NOWHERE; /* any */
    } else {
        put_mtu(message, dst->family, mtu);
    }
    return netlink_socket_request(netlink, message);
}

static const struct nlattr *route_attribute(const struct nlmsghdr *message, uint16_t type)
{
    return netlink_attribute(message, sizeof(struct rtmsg), type);
}

static bool on_hop(const struct nlmsghdr *message, void *context)
{
    struct route_hop *out = context;
    const struct rtmsg *route = mnl_nlmsg_get_payload(message);
    const struct addr gateway = netlink_address(route_attribute(message, RTA_GATEWAY));
    memcpy(out->gateway, gateway.bytes, sizeof(out->gateway));
    if (route->rtm_type == RTN_UNICAST && route_attribute(message, RTA_VIA) == NULL)
        out->index = netlink_u32(route_attribute(message, RTA_OIF));
    return true;
}

static err_t ask_way(struct netlink_socket *netlink, const struct addr *src, const struct addr *dst,
                     netlink_dump_fn callback, void *out)
{
    uint8_t buffer[NETLINK_REQUEST_MAX] = {0};
    struct nlmsghdr *message = netlink_begin(netlink, buffer, RTM_GETROUTE, NLM_F_ACK);
    struct rtmsg *route = mnl_nlmsg_put_extra_header(message, sizeof(*route));
    route->rtm_family = AF_INET;
    route->rtm_dst_len = 32;
    mnl_attr_put(message, RTA_DST, 4, dst->bytes);
    if (src != NULL) {
        route->rtm_src_len = 32;
        mnl_attr_put(message, RTA_SRC, 4, src->bytes);
    }
    return netlink_socket_query(netlink, message, callback, out);
}

err_t netlink_hop_to(struct netlink_socket *netlink, const struct addr *src, const struct addr *dst,
                     struct route_hop *out)
{
    memset(out, 0, sizeof(*out));
    err_t err = ask_way(netlink, src, dst, on_hop, out);
    return err == E_OK && out->index == 0 ? E_UNSUPPORTED : err;
}

static bool on_source(const struct nlmsghdr *message, void *context)
{
    *(struct addr *)context = netlink_address(route_attribute(message, RTA_PREFSRC));
    return true;
}

err_t netlink_source_to(struct netlink_socket *netlink, const struct addr *dst, struct addr *out)
{
    memset(out, 0, sizeof(*out));
    err_t err = ask_way(netlink, NULL, dst, on_source, out);
    return err == E_OK && out->family == 0 ? E_UNSUPPORTED : err;
}

struct route_dump {
    struct table_route *routes;
    size_t max, count; /* count continues beyond max. */
};

static bool on_route(const struct nlmsghdr *message, void *context)
{
    struct route_dump *dump = context;
    const struct rtmsg *route = mnl_nlmsg_get_payload(message);
    if (message->nlmsg_type != RTM_NEWROUTE || dump->count++ >= dump->max)
        return true;
    struct table_route *found = &dump->routes[dump->count - 1];
    memset(found, 0, sizeof(*found));
    found->dst.addr = netlink_address(route_attribute(message, RTA_DST));
    found->dst.addr.family = route->rtm_family;
    found->dst.bits = route->rtm_dst_len;
    found->type = route->rtm_type;
    found->protocol = route->rtm_protocol;
    found->gateway = netlink_address(route_attribute(message, RTA_GATEWAY));
    found->source = netlink_address(route_attribute(message, RTA_PREFSRC));
    found->index = netlink_u32(route_attribute(message, RTA_OIF));
    found->metric = netlink_u32(route_attribute(message, RTA_PRIORITY));
    found->mtu = netlink_u32(netlink_nested(route_attribute(message, RTA_METRICS), RTAX_MTU));
    return true;
}

static void forget_routes(void *context)
{
    ((struct route_dump *)context)->count = 0;
}

err_t netlink_table_dump(struct netlink_socket *netlink, uint8_t family, uint32_t table,
                         struct table_route *out, size_t max, size_t *count)
{
    uint8_t buffer[NETLINK_REQUEST_MAX] = {0};
    struct route_dump dump = {.routes = out, .max = max};
    struct nlmsghdr *message = netlink_begin(netlink, buffer, RTM_GETROUTE, NLM_F_DUMP);
    struct rtmsg *route = mnl_nlmsg_put_extra_header(message, sizeof(*route));
    route->rtm_family = family;
    mnl_attr_put_u32(message, RTA_TABLE, table);
    err_t err = netlink_socket_dump(netlink, message, on_route, forget_routes, &dump);
    if (err == E_NOT_FOUND) /* The table has never been used. */
        err = E_OK;
    *count = dump.count < max ? dump.count : max;
    return err == E_OK && dump.count > max ? E_LIMIT : err;
}

static bool on_any(const struct nlmsghdr *message, void *context)
{
    *(bool *)context = *(bool *)context || message->nlmsg_type == RTM_NEWROUTE;
    return true;
}

bool netlink_table_leads_by(struct netlink_socket *netlink, uint32_t table, uint32_t index)
{
    uint8_t buffer[NETLINK_REQUEST_MAX] = {0};
    struct nlmsghdr *message = netlink_begin(netlink, buffer, RTM_GETROUTE, NLM_F_DUMP);
    struct rtmsg *route = mnl_nlmsg_put_extra_header(message, sizeof(*route));
    bool found = false;
    route->rtm_family = AF_INET;
    mnl_attr_put_u32(message, RTA_TABLE, table);
    if (index != 0)
        mnl_attr_put_u32(message, RTA_OIF, index);
    return netlink_socket_dump(netlink, message, on_any, NULL, &found) == E_OK && found;
}

static err_t delete_route(struct netlink_socket *netlink, uint32_t table, const struct table_route *found)
{
    uint8_t buffer[NETLINK_REQUEST_MAX] = {0};
    struct nlmsghdr *message = netlink_begin(netlink, buffer, RTM_DELROUTE, NLM_F_ACK);
    struct rtmsg *route = put_route(message, found->dst.addr.family, table, found->type);
    route->rtm_scope = RT_SCOPE_NOWHERE; /* any */
    route->rtm_protocol = found->protocol;
    route->rtm_dst_len = found->dst.bits;
    if (found->dst.bits != 0)
        mnl_attr_put(message, RTA_DST, addr_len(&found->dst.addr), found->dst.addr.bytes);
    if (found->metric != 0)
        mnl_attr_put_u32(message, RTA_PRIORITY, found->metric);
    if (found->index != 0 && found->type == RTN_UNICAST)
        mnl_attr_put_u32(message, RTA_OIF, found->index);
    return netlink_socket_request(netlink, message);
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
        const err_t added = add_route(netlink, table, &wanted[i]);
        err = err != E_OK ? err : added;
        changed = true;
    }
    if (changed && err == E_OK)
        err = netlink_table_dump(netlink, family, table, found, max, &found_count);
    /* After E_LIMIT, the next call deletes the rest. */
    for (size_t i = 0; i < found_count && (err == E_OK || err == E_LIMIT); i++)
        if (!has_route(wanted, count, &found[i])) {
            const err_t deleted = delete_route(netlink, table, &found[i]);
            err = deleted == E_OK || deleted == E_NOT_FOUND ? err : deleted;
        }
    free(found);
    return err;
}

err_t netlink_table_flush(struct netlink_socket *netlink, uint8_t family, uint32_t table)
{
    return netlink_table_sync(netlink, family, table, NULL, 0);
}
