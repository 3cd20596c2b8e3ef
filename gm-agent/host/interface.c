#include "gm-agent/host/interface.h"

#include <libmnl/libmnl.h>
#include <linux/rtnetlink.h>
#include <net/if.h>

#include "base/ignore.h"
#include "gm-agent/host/netlink_socket.h"

enum { REQUEST_MAX = 64 };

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
    _Alignas(struct nlmsghdr) uint8_t buffer[REQUEST_MAX] = {0};
    struct netlink_socket *route = NULL;
    struct nlmsghdr *request = mnl_nlmsg_put_header(buffer);
    struct ifaddrmsg *header = mnl_nlmsg_put_extra_header(request, sizeof(*header));
    request->nlmsg_type = RTM_GETADDR;
    request->nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP;
    header->ifa_family = AF_INET;
    header->ifa_index = if_nametoindex(name);
    *out = (struct prefix){0};
    if (header->ifa_index != 0 && netlink_socket_open(&route, NETLINK_ROUTE, 0) == E_OK)
        IGNORE(netlink_socket_dump(route, request, on_address, NULL, out));
    netlink_socket_close(route);
    return out->addr.family != 0;
}
