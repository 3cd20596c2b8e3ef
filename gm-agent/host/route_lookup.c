#include "gm-agent/host/route_lookup.h"

#include <libmnl/libmnl.h>
#include <linux/rtnetlink.h>

const struct nlattr *netlink_route_attribute(const struct nlmsghdr *message, uint16_t type)
{
    return netlink_attribute(message, sizeof(struct rtmsg), type);
}

struct table_route route_parse(const struct nlmsghdr *message)
{
    const struct rtmsg *header = mnl_nlmsg_get_payload(message);
    struct table_route route = {
        .dst = {netlink_address(netlink_route_attribute(message, RTA_DST)), header->rtm_dst_len},
        .gateway = netlink_address(netlink_route_attribute(message, RTA_GATEWAY)),
        .source = netlink_address(netlink_route_attribute(message, RTA_PREFSRC)),
        .index = netlink_u32(netlink_route_attribute(message, RTA_OIF)),
        .metric = netlink_u32(netlink_route_attribute(message, RTA_PRIORITY)),
        .mtu = netlink_u32(netlink_nested(netlink_route_attribute(message, RTA_METRICS), RTAX_MTU)),
        .type = header->rtm_type,
        .protocol = header->rtm_protocol};
    route.dst.addr.family = header->rtm_family;
    if (netlink_route_attribute(message, RTA_VIA) != NULL)
        route.gateway.family = AF_INET6;
    return route;
}

static bool on_route(const struct nlmsghdr *message, void *context)
{
    *(struct table_route *)context = route_parse(message);
    return true;
}

err_t route_get(struct netlink_socket *netlink, const struct route_query *query, struct table_route *out)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[NETLINK_REQUEST_MAX];
    const uint8_t bits = (uint8_t)(8 * addr_len(&query->dst));
    const struct rtmsg header = {.rtm_family = query->dst.family, .rtm_dst_len = bits, .rtm_src_len = bits};
    struct nlmsghdr *request = netlink_begin(buffer, RTM_GETROUTE, 0, &header, sizeof(header));
    mnl_attr_put(request, RTA_SRC, bits / 8, query->src.bytes);
    mnl_attr_put(request, RTA_DST, bits / 8, query->dst.bytes);
    mnl_attr_put_u32(request, query->iif != 0 ? RTA_IIF : RTA_OIF, query->iif != 0 ? query->iif : query->vrf);
    *out = (struct table_route){0};
    return netlink_socket_query(netlink, request, on_route, out);
}

uint32_t route_lookup(const struct route_query *query)
{
    struct netlink_socket *netlink = NULL;
    struct table_route route = {0};
    const bool found =
        netlink_socket_open(&netlink, NETLINK_ROUTE, 0) == E_OK && route_get(netlink, query, &route) == E_OK;
    netlink_socket_close(netlink);
    return found ? route.index : 0;
}
