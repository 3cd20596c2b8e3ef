/* flow_offload_sweep.c - takes protected connections out of flowtables, through connection tracking. */
#include <arpa/inet.h>
#include <libmnl/libmnl.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <string.h>

#include "base/ignore.h"
#include "gm-agent/datapath/guard/flow_offload.h"
#include "gm-agent/datapath/kernel/conntrack.h"
#include "gm-agent/host/nft_table.h"

enum { STEP_DATAGRAMS = 8 }; /* Each holds up to about 150 connections. */

struct connection {
    struct endpoint ends[2][2]; /* The source and destination of the original direction, then of the reply. */
    uint8_t family, protocol;
};

static void parse(struct connection *out, const struct nlmsghdr *message)
{
    out->family = ((const struct nfgenmsg *)mnl_nlmsg_get_payload(message))->nfgen_family;
    for (uint16_t i = 0; i < 4; i++) {
        const uint16_t address = (out->family == AF_INET ? CTA_IP_V4_SRC : CTA_IP_V6_SRC) + i % 2;
        const struct nlattr *tuple = nft_attribute(message, CTA_TUPLE_ORIG + i / 2);
        const struct nlattr *transport = netlink_nested(tuple, CTA_TUPLE_PROTO);
        struct reader protocol = reader_over(netlink_bytes(netlink_nested(transport, CTA_PROTO_NUM)));
        struct reader port =
            reader_over(netlink_bytes(netlink_nested(transport, CTA_PROTO_SRC_PORT + i % 2)));
        out->ends[i / 2][i % 2].addr =
            netlink_address(netlink_nested(netlink_nested(tuple, CTA_TUPLE_IP), address));
        out->ends[i / 2][i % 2].port = read_u16(&port);
        out->protocol = read_u8(&protocol);
    }
}

static bool is_guarded(const struct guard_policy *policy, const struct ip_packet *packet,
                       enum policy_path path)
{
    const enum policy_action action = policy_interpret(&policy->rules, packet, path).action;
    return action == POLICY_NONE ? policy->closed : action != POLICY_CLEAR;
}

/* Looks at both directions, before and after source NAT. */
static bool is_protected(const struct guard_policy *policy, const struct connection *c)
{
    for (int i = 0; i < 4; i++) {
        const struct endpoint *opposite = c->ends[1 - i / 2],
                              *from = i % 2 == 0 ? c->ends[i / 2] : opposite + 1;
        const struct ip_packet packet = {.src = from->addr,
                                         .dst = opposite->addr,
                                         .protocol = c->protocol,
                                         .first_fragment = true,
                                         .has_ports = c->protocol != IPPROTO_GRE,
                                         .src_port = from->port,
                                         .dst_port = opposite->port};
        if (is_guarded(policy, &packet, POLICY_FORWARD_OUT) || is_guarded(policy, &packet, POLICY_FORWARD_IN))
            return true;
    }
    return false;
}

static bool on_connection(const struct nlmsghdr *message, void *context)
{
    struct flow_sweep *sweep = context;
    struct connection c;
    if ((ntohl(netlink_u32(nft_attribute(message, CTA_STATUS))) & IPS_OFFLOAD) == 0)
        return true;
    parse(&c, message);
    if (!is_protected(&sweep->policy, &c) || (sweep->has_swept && is_protected(&sweep->swept, &c)))
        return true;
    const struct bytes attributes = {mnl_nlmsg_get_payload_offset(message, sizeof(struct nfgenmsg)),
                                     mnl_nlmsg_get_payload_len(message) - sizeof(struct nfgenmsg)};
    const err_t err = conntrack_delete(sweep->requests, c.family, attributes);
    if (err == E_OK) /* If this fails, the next packet creates an entry. */
        IGNORE(conntrack_create(sweep->requests, c.family, attributes));
    else if (err != E_NOT_FOUND)
        sweep->err = err == E_AGAIN ? E_IO : err;
    return true;
}

static err_t start(struct flow_sweep *sweep)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[NETLINK_REQUEST_MAX];
    err_t err = netlink_socket_open(&sweep->dump, NETLINK_NETFILTER, 0);
    if (err == E_OK)
        err = netlink_socket_open(&sweep->requests, NETLINK_NETFILTER, 0);
    if (err != E_OK)
        return err;
    struct nlmsghdr *request = netlink_begin(buffer, NFNL_SUBSYS_CTNETLINK << 8 | IPCTNL_MSG_CT_GET,
                                             NLM_F_DUMP, NULL, sizeof(struct nfgenmsg));
    mnl_attr_put_u32(request, CTA_STATUS, htonl(IPS_OFFLOAD)); /* Older kernels ignore this filter. */
    sweep->reply = (struct netlink_reply){.take = on_connection, .context = sweep};
    sweep->err = E_OK;
    return netlink_socket_send(sweep->dump, request);
}

void flow_sweep_close(struct flow_sweep *sweep)
{
    netlink_socket_close(sweep->dump);
    netlink_socket_close(sweep->requests);
    sweep->dump = sweep->requests = NULL;
    sweep->needed = false;
}

void flow_sweep_request(struct flow_sweep *sweep, const struct guard_policy *policy, bool interrupted)
{
    if (!interrupted && memcmp((const void *)policy, (const void *)&sweep->policy, sizeof(*policy)) == 0)
        return;
    sweep->has_swept = sweep->has_swept && !interrupted && !sweep->needed;
    flow_sweep_close(sweep);
    memcpy(&sweep->policy, policy, sizeof(*policy));
    sweep->needed = true;
}

err_t flow_sweep_step(struct flow_sweep *sweep)
{
    if (!sweep->needed)
        return E_OK;
    err_t err = sweep->dump == NULL ? start(sweep) : E_OK;
    for (unsigned i = 0; i < STEP_DATAGRAMS && err == E_OK && !sweep->reply.done; i++)
        err = netlink_socket_receive(sweep->dump, &sweep->reply);
    if (err == E_OK && !sweep->reply.done)
        return E_AGAIN;
    if (err == E_OK)
        err = sweep->reply.verdict != E_OK ? sweep->reply.verdict : sweep->err;
    flow_sweep_close(sweep);
    sweep->needed = err != E_OK;
    sweep->has_swept = err == E_OK;
    memcpy(&sweep->swept, &sweep->policy, sizeof(sweep->swept));
    return err == E_AGAIN ? E_TIMEOUT : err;
}
