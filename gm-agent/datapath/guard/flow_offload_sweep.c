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

enum {
    STEP_DATAGRAMS = 8, /* Each holds up to about 150 connections. */
    REQUEST_MAX = 1024,
    COPIED_MAX = 128, /* Bytes of an attribute that is copied into a request. */
};

struct connection {
    const struct nlattr *attributes[CTA_MAX + 1];
    struct endpoint ends[2][2]; /* The source and destination of the original direction, then of the reply. */
    uint32_t status;
    uint8_t family, protocol;
};

static void read_value(const struct nlattr *attribute, void *out, size_t len)
{
    if (attribute != NULL && mnl_attr_get_payload_len(attribute) == len)
        memcpy(out, mnl_attr_get_payload(attribute), len);
}

static uint16_t address_type(uint8_t family, int destination)
{
    return (uint16_t)((family == AF_INET ? CTA_IP_V4_SRC : CTA_IP_V6_SRC) + destination);
}

static void parse(struct connection *out, const struct nlmsghdr *message)
{
    const struct nlattr *attribute;
    *out = (struct connection){.family =
                                   ((const struct nfgenmsg *)mnl_nlmsg_get_payload(message))->nfgen_family};
    mnl_attr_for_each(attribute, message, sizeof(struct nfgenmsg))
    {
        if (mnl_attr_get_type(attribute) <= CTA_MAX && mnl_attr_get_payload_len(attribute) <= COPIED_MAX)
            out->attributes[mnl_attr_get_type(attribute)] = attribute;
    }
    read_value(out->attributes[CTA_STATUS], &out->status, sizeof(out->status));
    out->status = ntohl(out->status);
    for (int i = 0; i < 4; i++) {
        const struct nlattr *tuple = out->attributes[CTA_TUPLE_ORIG + i / 2];
        const struct nlattr *transport = netlink_nested(tuple, CTA_TUPLE_PROTO);
        struct endpoint *end = &out->ends[i / 2][i % 2];
        end->addr.family = out->family;
        read_value(netlink_nested(netlink_nested(tuple, CTA_TUPLE_IP), address_type(out->family, i % 2)),
                   end->addr.bytes, addr_len(&end->addr));
        read_value(netlink_nested(transport, CTA_PROTO_NUM), &out->protocol, 1);
        read_value(netlink_nested(transport, (uint16_t)(CTA_PROTO_SRC_PORT + i % 2)), &end->port, 2);
        end->port = ntohs(end->port);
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

static struct nlmsghdr *begin(struct netlink_socket *socket, uint8_t buffer[REQUEST_MAX], uint16_t type,
                              uint16_t flags, uint8_t family)
{
    struct nlmsghdr *message =
        netlink_begin(socket, memset(buffer, 0, REQUEST_MAX), NFNL_SUBSYS_CTNETLINK << 8 | type, flags);
    ((struct nfgenmsg *)mnl_nlmsg_put_extra_header(message, sizeof(struct nfgenmsg)))->nfgen_family = family;
    return message;
}

static void copy(struct nlmsghdr *message, const struct nlattr *attribute)
{
    if (attribute != NULL)
        mnl_attr_put(message, attribute->nla_type, mnl_attr_get_payload_len(attribute),
                     mnl_attr_get_payload(attribute));
}

static bool on_connection(const struct nlmsghdr *message, void *context)
{
    struct flow_sweep *sweep = context;
    _Alignas(struct nlmsghdr) uint8_t buffer[REQUEST_MAX];
    struct connection c;
    if (mnl_nlmsg_get_payload_len(message) < sizeof(struct nfgenmsg))
        return true;
    parse(&c, message);
    /* A request without a tuple would delete every connection. */
    if ((c.status & IPS_OFFLOAD) == 0 || c.attributes[CTA_TUPLE_ORIG] == NULL ||
        !is_protected(&sweep->policy, &c) || (sweep->has_swept && is_protected(&sweep->swept, &c)))
        return true;
    struct nlmsghdr *request = begin(sweep->requests, buffer, IPCTNL_MSG_CT_DELETE, NLM_F_ACK, c.family);
    copy(request, c.attributes[CTA_TUPLE_ORIG]);
    copy(request, c.attributes[CTA_ZONE]);
    copy(request, c.attributes[CTA_ID]);
    err_t err = netlink_socket_request(sweep->requests, request);
    const struct bytes attributes = {mnl_nlmsg_get_payload_offset(message, sizeof(struct nfgenmsg)),
                                     mnl_nlmsg_get_payload_len(message) - sizeof(struct nfgenmsg)};
    if (err == E_OK) /* If this fails, the next packet creates an entry. */
        IGNORE(conntrack_create(sweep->requests, c.family, attributes));
    else if (err != E_NOT_FOUND)
        sweep->err = err == E_AGAIN ? E_IO : err;
    return true;
}

static err_t start(struct flow_sweep *sweep)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[REQUEST_MAX];
    err_t err = netlink_socket_open(&sweep->dump, NETLINK_NETFILTER, 0);
    if (err == E_OK)
        err = netlink_socket_open(&sweep->requests, NETLINK_NETFILTER, 0);
    if (err != E_OK)
        return err;
    struct nlmsghdr *request = begin(sweep->dump, buffer, IPCTNL_MSG_CT_GET, NLM_F_DUMP, AF_UNSPEC);
    mnl_attr_put_u32(request, CTA_STATUS, htonl(IPS_OFFLOAD)); /* Older kernels ignore this filter. */
    sweep->reply = (struct netlink_reply){.seq = request->nlmsg_seq, .take = on_connection, .context = sweep};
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
