#include "gm-agent/host/interface.h"

#include <libmnl/libmnl.h>
#include <linux/rtnetlink.h>
#include <net/if.h>

#include "base/ignore.h"
#include "gm-agent/host/netlink_socket.h"

static bool on_address(const struct nlmsghdr *message, void *context)
{
    struct prefix *out = context;
    const struct ifaddrmsg *header = mnl_nlmsg_get_payload(message);
    out->addr = netlink_address(netlink_attribute(message, sizeof(*header), IFA_LOCAL));
    out->bits = header->ifa_prefixlen;
    return out->addr.family == 0;
}

bool interface_ipv4(const char *name, struct prefix *out)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[NETLINK_REQUEST_MAX];
    struct netlink_socket *route = NULL;
    const struct ifaddrmsg header = {.ifa_family = AF_INET, .ifa_index = if_nametoindex(name)};
    struct nlmsghdr *request = netlink_begin(buffer, RTM_GETADDR, NLM_F_DUMP, &header, sizeof(header));
    *out = (struct prefix){0};
    if (header.ifa_index != 0 && netlink_socket_open(&route, NETLINK_ROUTE, 0) == E_OK)
        IGNORE(netlink_socket_dump(route, request, on_address, NULL, out));
    netlink_socket_close(route);
    return out->addr.family != 0;
}
