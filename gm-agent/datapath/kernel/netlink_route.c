/* netlink_route.c - links. */
#include <linux/if_link.h>
#include <stdio.h>
#include <string.h>

#include "gm-agent/datapath/kernel/netlink_parts.h"

static bool on_link(const struct nlmsghdr *message, void *context)
{
    struct link_info *out = context;
    const struct ifinfomsg *link = mnl_nlmsg_get_payload(message);
    const struct nlattr *info = netlink_attribute(message, sizeof(*link), IFLA_LINKINFO);
    const char *kind = netlink_text(netlink_nested(info, IFLA_INFO_KIND));
    out->index = (uint32_t)link->ifi_index;
    out->up = (link->ifi_flags & IFF_UP) != 0;
    out->mtu = netlink_u32(netlink_attribute(message, sizeof(*link), IFLA_MTU));
    out->master = netlink_u32(netlink_attribute(message, sizeof(*link), IFLA_MASTER));
    out->group = netlink_u32(netlink_attribute(message, sizeof(*link), IFLA_GROUP));
    snprintf(out->name, sizeof(out->name), "%s",
             netlink_text(netlink_attribute(message, sizeof(*link), IFLA_IFNAME)));
    out->open_tun = strcmp(kind, "tun") == 0 && (link->ifi_flags & IFF_RUNNING) != 0;
    out->dummy = strcmp(kind, "dummy") == 0;
    if (strcmp(kind, "vrf") == 0)
        out->vrf_table = netlink_u32(netlink_nested(netlink_nested(info, IFLA_INFO_DATA), IFLA_VRF_TABLE));
    return true;
}

static struct nlmsghdr *begin(uint8_t buffer[NETLINK_REQUEST_MAX], uint16_t type, uint16_t flags,
                              uint32_t index)
{
    return netlink_begin(buffer, type, flags, &(struct ifinfomsg){.ifi_index = (int)index},
                         sizeof(struct ifinfomsg));
}

/* name: NULL, then by index. */
static err_t ask_link(struct netlink_socket *netlink, const char *name, uint32_t index, struct link_info *out)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[NETLINK_REQUEST_MAX];
    memset(out, 0, sizeof(*out));
    struct nlmsghdr *message = begin(buffer, RTM_GETLINK, 0, index);
    if (name != NULL)
        mnl_attr_put_strz(message, IFLA_IFNAME, name);
    err_t err = netlink_socket_query(netlink, message, on_link, out);
    return err == E_OK && out->index == 0 ? E_NOT_FOUND : err;
}

err_t netlink_link_info(struct netlink_socket *netlink, const char *name, struct link_info *out)
{
    return ask_link(netlink, name, 0, out);
}

err_t netlink_link_by_index(struct netlink_socket *netlink, uint32_t index, struct link_info *out)
{
    return ask_link(netlink, NULL, index, out);
}

err_t netlink_link_set(struct netlink_socket *netlink, uint32_t index, uint32_t mtu, bool up)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[NETLINK_REQUEST_MAX];
    struct nlmsghdr *message = begin(buffer, RTM_NEWLINK, 0, index);
    struct ifinfomsg *link = mnl_nlmsg_get_payload(message);
    link->ifi_change = IFF_UP;
    link->ifi_flags = up ? IFF_UP : 0;
    if (mtu != 0)
        mnl_attr_put_u32(message, IFLA_MTU, mtu);
    return netlink_socket_request(netlink, message);
}

static err_t set_number(struct netlink_socket *netlink, uint32_t index, uint16_t attribute, uint32_t value)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[NETLINK_REQUEST_MAX];
    struct nlmsghdr *message = begin(buffer, RTM_NEWLINK, 0, index);
    mnl_attr_put_u32(message, attribute, value);
    return netlink_socket_request(netlink, message);
}

err_t netlink_link_group(struct netlink_socket *netlink, uint32_t index, uint32_t group)
{
    return set_number(netlink, index, IFLA_GROUP, group);
}

err_t netlink_link_master(struct netlink_socket *netlink, uint32_t index, uint32_t master)
{
    return set_number(netlink, index, IFLA_MASTER, master);
}

err_t netlink_link_host_address(struct netlink_socket *netlink, uint32_t index, const struct addr *address)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[NETLINK_REQUEST_MAX];
    const struct ifaddrmsg header = {AF_INET, .ifa_prefixlen = 32, .ifa_scope = RT_SCOPE_HOST,
                                     .ifa_index = index};
    struct nlmsghdr *message =
        netlink_begin(buffer, RTM_NEWADDR, NLM_F_CREATE | NLM_F_EXCL, &header, sizeof(header));
    mnl_attr_put(message, IFA_LOCAL, addr_len(address), address->bytes);
    const err_t err = netlink_socket_request(netlink, message);
    return err == E_EXISTS ? E_OK : err;
}

err_t netlink_link_dummy(struct netlink_socket *netlink, const char *name)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[NETLINK_REQUEST_MAX];
    struct nlmsghdr *message = begin(buffer, RTM_NEWLINK, NLM_F_CREATE | NLM_F_EXCL, 0);
    mnl_attr_put_strz(message, IFLA_IFNAME, name);
    struct nlattr *info = mnl_attr_nest_start(message, IFLA_LINKINFO);
    mnl_attr_put_strz(message, IFLA_INFO_KIND, "dummy");
    mnl_attr_nest_end(message, info);
    return netlink_socket_request(netlink, message);
}

err_t netlink_link_delete(struct netlink_socket *netlink, uint32_t index)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[NETLINK_REQUEST_MAX];
    return netlink_socket_request(netlink, begin(buffer, RTM_DELLINK, 0, index));
}
