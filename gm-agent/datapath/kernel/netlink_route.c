/* netlink_route.c - links. */
#include <linux/if_link.h>
#include <stdio.h>
#include <string.h>

#include "gm-agent/datapath/kernel/netlink_parts.h"

struct nlmsghdr *netlink_begin(struct netlink_socket *netlink, uint8_t *buffer, uint16_t type, uint16_t flags)
{
    struct nlmsghdr *message = mnl_nlmsg_put_header(buffer);
    message->nlmsg_type = type;
    message->nlmsg_flags = (uint16_t)(NLM_F_REQUEST | flags);
    message->nlmsg_seq = netlink_socket_next_seq(netlink);
    return message;
}

/* IFLA_LINKINFO: what kind of device it is, and for a VRF its table. */
static void read_kind(const struct nlattr *info, struct link_info *out)
{
    const struct nlattr *attribute, *data = NULL, *inner;
    char kind[8] = "";
    mnl_attr_for_each_nested(attribute, info)
    {
        if (mnl_attr_get_type(attribute) == IFLA_INFO_KIND)
            snprintf(kind, sizeof(kind), "%.*s", (int)mnl_attr_get_payload_len(attribute),
                     (const char *)mnl_attr_get_payload(attribute));
        else if (mnl_attr_get_type(attribute) == IFLA_INFO_DATA)
            data = attribute;
    }
    out->open_tun = strcmp(kind, "tun") == 0;
    out->dummy = strcmp(kind, "dummy") == 0;
    if (strcmp(kind, "vrf") != 0 || data == NULL)
        return;
    mnl_attr_for_each_nested(inner, data)
    {
        if (mnl_attr_get_type(inner) == IFLA_VRF_TABLE && mnl_attr_validate(inner, MNL_TYPE_U32) >= 0)
            out->vrf_table = mnl_attr_get_u32(inner);
    }
}

static bool on_link(const struct nlmsghdr *message, void *context)
{
    struct link_info *out = context;
    const struct ifinfomsg *link = mnl_nlmsg_get_payload(message);
    const struct nlattr *attribute;
    out->index = (uint32_t)link->ifi_index;
    out->up = (link->ifi_flags & IFF_UP) != 0;
    mnl_attr_for_each(attribute, message, sizeof(*link))
    {
        if (mnl_attr_get_type(attribute) == IFLA_MTU && mnl_attr_validate(attribute, MNL_TYPE_U32) >= 0)
            out->mtu = mnl_attr_get_u32(attribute);
        else if (mnl_attr_get_type(attribute) == IFLA_MASTER &&
                 mnl_attr_validate(attribute, MNL_TYPE_U32) >= 0)
            out->master = mnl_attr_get_u32(attribute);
        else if (mnl_attr_get_type(attribute) == IFLA_IFNAME &&
                 mnl_attr_get_payload_len(attribute) <= sizeof(out->name))
            memcpy(out->name, mnl_attr_get_payload(attribute), mnl_attr_get_payload_len(attribute));
        else if (mnl_attr_get_type(attribute) == IFLA_GROUP &&
                 mnl_attr_validate(attribute, MNL_TYPE_U32) >= 0)
            out->group = mnl_attr_get_u32(attribute);
        else if (mnl_attr_get_type(attribute) == IFLA_LINKINFO)
            read_kind(attribute, out);
    }
    out->name[sizeof(out->name) - 1] = '\0';
    out->open_tun = out->open_tun && (link->ifi_flags & IFF_RUNNING) != 0;
    return true;
}

/* name: NULL, then by index. */
static err_t ask_link(struct netlink_socket *netlink, const char *name, uint32_t index, struct link_info *out)
{
    uint8_t buffer[NETLINK_REQUEST_MAX] = {0};
    memset(out, 0, sizeof(*out));
    struct nlmsghdr *message = netlink_begin(netlink, buffer, RTM_GETLINK, NLM_F_ACK);
    struct ifinfomsg *link = mnl_nlmsg_put_extra_header(message, sizeof(*link));
    link->ifi_family = AF_UNSPEC;
    link->ifi_index = (int)index;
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
    uint8_t buffer[NETLINK_REQUEST_MAX] = {0};
    struct nlmsghdr *message = netlink_begin(netlink, buffer, RTM_NEWLINK, NLM_F_ACK);
    struct ifinfomsg *link = mnl_nlmsg_put_extra_header(message, sizeof(*link));
    link->ifi_family = AF_UNSPEC;
    link->ifi_index = (int)index;
    link->ifi_change = IFF_UP;
    link->ifi_flags = up ? IFF_UP : 0;
    if (mtu != 0)
        mnl_attr_put_u32(message, IFLA_MTU, mtu);
    return netlink_socket_request(netlink, message);
}

static err_t set_number(struct netlink_socket *netlink, uint32_t index, uint16_t attribute, uint32_t value)
{
    uint8_t buffer[NETLINK_REQUEST_MAX] = {0};
    struct nlmsghdr *message = netlink_begin(netlink, buffer, RTM_NEWLINK, NLM_F_ACK);
    struct ifinfomsg *link = mnl_nlmsg_put_extra_header(message, sizeof(*link));
    link->ifi_family = AF_UNSPEC;
    link->ifi_index = (int)index;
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
    uint8_t buffer[NETLINK_REQUEST_MAX] = {0};
    struct nlmsghdr *message =
        netlink_begin(netlink, buffer, RTM_NEWADDR, NLM_F_ACK | NLM_F_CREATE | NLM_F_EXCL);
    *(struct ifaddrmsg *)mnl_nlmsg_put_extra_header(message, sizeof(struct ifaddrmsg)) = (struct ifaddrmsg){
        .ifa_family = AF_INET, .ifa_prefixlen = 32, .ifa_scope = RT_SCOPE_HOST, .ifa_index = index};
    mnl_attr_put(message, IFA_LOCAL, addr_len(address), address->bytes);
    const err_t err = netlink_socket_request(netlink, message);
    return err == E_EXISTS ? E_OK : err;
}

err_t netlink_link_dummy(struct netlink_socket *netlink, const char *name)
{
    uint8_t buffer[NETLINK_REQUEST_MAX] = {0};
    struct nlmsghdr *message =
        netlink_begin(netlink, buffer, RTM_NEWLINK, NLM_F_ACK | NLM_F_CREATE | NLM_F_EXCL);
    struct ifinfomsg *header = mnl_nlmsg_put_extra_header(message, sizeof(*header));
    header->ifi_family = AF_UNSPEC;
    mnl_attr_put_strz(message, IFLA_IFNAME, name);
    struct nlattr *info = mnl_attr_nest_start(message, IFLA_LINKINFO);
    mnl_attr_put_strz(message, IFLA_INFO_KIND, "dummy");
    mnl_attr_nest_end(message, info);
    return netlink_socket_request(netlink, message);
}

err_t netlink_link_delete(struct netlink_socket *netlink, uint32_t index)
{
    uint8_t buffer[NETLINK_REQUEST_MAX] = {0};
    struct nlmsghdr *message = netlink_begin(netlink, buffer, RTM_DELLINK, NLM_F_ACK);
    struct ifinfomsg *link = mnl_nlmsg_put_extra_header(message, sizeof(*link));
    link->ifi_family = AF_UNSPEC;
    link->ifi_index = (int)index;
    return netlink_socket_request(netlink, message);
}
