#include "gm-agent/host/route_lookup.h"

#include <libmnl/libmnl.h>
#include <linux/rtnetlink.h>

#include "gm-agent/host/netlink_socket.h"

enum { REQUEST_MAX = 128 };

static bool on_route(const struct nlmsghdr *message, void *context)
{
    *(uint32_t *)context = netlink_u32(netlink_attribute(message, sizeof(struct rtmsg), RTA_OIF));
    return true;
}

uint32_t route_lookup(const struct route_query *query)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[REQUEST_MAX] = {0};
    struct netlink_socket *route = NULL;
    uint32_t oif = 0;
    if (netlink_socket_open(&route, NETLINK_ROUTE, 0) != E_OK)
        return 0;
    struct nlmsghdr *request = netlink_begin(route, buffer, RTM_GETROUTE, NLM_F_ACK);
    struct rtmsg *header = mnl_nlmsg_put_extra_header(request, sizeof(*header));
    const size_t len = addr_len(&query->dst);
    header->rtm_family = query->dst.family;
    header->rtm_src_len = header->rtm_dst_len = (uint8_t)(8 * len);
    mnl_attr_put(request, RTA_SRC, len, query->src.bytes);
    mnl_attr_put(request, RTA_DST, len, query->dst.bytes);
    mnl_attr_put_u32(request, query->iif != 0 ? RTA_IIF : RTA_OIF, query->iif != 0 ? query->iif : query->vrf);
    err_t err = netlink_socket_query(route, request, on_route, &oif);
    netlink_socket_close(route);
    return err == E_OK ? oif : 0;
}
