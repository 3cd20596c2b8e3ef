/* netlink_redirect.c - a traffic control filter that moves received frames to another interface. */
#include <arpa/inet.h>
#include <linux/if_ether.h>
#include <linux/pkt_cls.h>
#include <linux/pkt_sched.h>
#include <linux/tc_act/tc_mirred.h>

#include "gm-agent/datapath/kernel/netlink_parts.h"

static struct nlmsghdr *begin(uint8_t *buffer, uint16_t type, struct tcmsg header, const char *kind)
{
    struct nlmsghdr *message =
        netlink_begin(buffer, type, NLM_F_CREATE | NLM_F_EXCL, &header, sizeof(header));
    mnl_attr_put_strz(message, TCA_KIND, kind);
    return message;
}

err_t netlink_link_redirect(struct netlink_socket *netlink, uint32_t from, uint32_t to)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[NETLINK_REQUEST_MAX] = {0};
    const struct tcmsg qdisc = {
        .tcm_ifindex = (int)from, .tcm_handle = TC_H_MAJ(TC_H_INGRESS), .tcm_parent = TC_H_INGRESS};
    const struct tcmsg filter = {
        .tcm_ifindex = (int)from, .tcm_parent = qdisc.tcm_handle, .tcm_info = htons(ETH_P_IP)};
    static const struct tc_u32_sel everything = {.flags = TC_U32_TERMINAL};
    const struct tc_mirred redirect = {.action = TC_ACT_STOLEN, .eaction = TCA_INGRESS_REDIR, .ifindex = to};
    err_t err = netlink_socket_request(netlink, begin(buffer, RTM_NEWQDISC, qdisc, "ingress"));
    if (err != E_OK)
        return err;
    struct nlmsghdr *message = begin(buffer, RTM_NEWTFILTER, filter, "u32");
    struct nlattr *options = mnl_attr_nest_start(message, TCA_OPTIONS);
    mnl_attr_put(message, TCA_U32_SEL, sizeof(everything), &everything);
    struct nlattr *actions = mnl_attr_nest_start(message, TCA_U32_ACT);
    struct nlattr *first = mnl_attr_nest_start(message, 1);
    mnl_attr_put_strz(message, TCA_ACT_KIND, "mirred");
    struct nlattr *parameters = mnl_attr_nest_start(message, TCA_ACT_OPTIONS);
    mnl_attr_put(message, TCA_MIRRED_PARMS, sizeof(redirect), &redirect);
    mnl_attr_nest_end(message, parameters);
    mnl_attr_nest_end(message, first);
    mnl_attr_nest_end(message, actions);
    mnl_attr_nest_end(message, options);
    return netlink_socket_request(netlink, message);
}
