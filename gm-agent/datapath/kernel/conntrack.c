/* conntrack.c - translates the description of a connection into a ctnetlink request. */
#include "gm-agent/datapath/kernel/conntrack.h"

#include <arpa/inet.h>
#include <libmnl/libmnl.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tcp.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <netinet/ip_icmp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>

#include "gm-agent/datapath/packet/ip_fields.h"
#include "gm-agent/datapath/packet/ip_sum.h"
#include "gm-agent/host/nft_table.h"
#include "gm-agent/host/sysctl.h"

enum {
    REQUEST_MAX = 4 * CONNTRACK_DESCRIPTION_MAX,
    ICMP_ID_AT = 4,
    ICMP_CHECKSUM_AT = 2,
    /* The next packet sets the protocol's own timeout. */
    TIMEOUT_S = 120,
    ESTABLISHED_TIMEOUT_S = 3600,
    /* Of /proc/net/packet. */
    SOCKET_LINE_MAX = 128,
    SOCKET_LINES_MAX = 4096,
};

/* The attribute types of one end of a tuple. */
struct end {
    uint16_t address, port;
};

struct request {
    struct nlmsghdr *message;
    struct bytes original, reply;
    struct end source, destination;
    bool icmp;
};

/* The value of an attribute, or an empty view. */
static struct bytes find(struct bytes attributes, uint16_t type)
{
    return netlink_bytes(netlink_find(attributes, type));
}

static void put(const struct request *r, uint16_t type, struct bytes value)
{
    if (value.len != 0)
        mnl_attr_put(r->message, type, value.len, value.data);
}

/* The reply tuple before NAT. The kernel applies the translations to it. */
static void put_inverse(const struct request *r)
{
    const struct bytes addresses = find(r->original, CTA_TUPLE_IP),
                       ports = find(r->original, CTA_TUPLE_PROTO);
    struct nlattr *tuple = mnl_attr_nest_start(r->message, CTA_TUPLE_REPLY);
    struct nlattr *part = mnl_attr_nest_start(r->message, CTA_TUPLE_IP);
    put(r, r->source.address, find(addresses, r->destination.address));
    put(r, r->destination.address, find(addresses, r->source.address));
    mnl_attr_nest_end(r->message, part);
    part = mnl_attr_nest_start(r->message, CTA_TUPLE_PROTO);
    for (uint16_t type = CTA_PROTO_NUM; type <= (uint16_t)CTA_PROTO_MAX; type++)
        if (type != r->source.port && type != r->destination.port)
            put(r, type, find(find(r->reply, CTA_TUPLE_PROTO), type));
    put(r, r->source.port, find(ports, r->destination.port));
    if (!r->icmp)
        put(r, r->destination.port, find(ports, r->source.port));
    mnl_attr_nest_end(r->message, part);
    put(r, CTA_TUPLE_ZONE, find(r->reply, CTA_TUPLE_ZONE));
    mnl_attr_nest_end(r->message, tuple);
}

/* Translates to one end of the reply tuple. */
static void put_nat(const struct request *r, uint16_t type, struct end to)
{
    const struct bytes address = find(find(r->reply, CTA_TUPLE_IP), to.address);
    struct nlattr *nat = mnl_attr_nest_start(r->message, type);
    put(r, address.len == sizeof(struct in_addr) ? CTA_NAT_V4_MINIP : CTA_NAT_V6_MINIP, address);
    if (!r->icmp || type == CTA_NAT_SRC) {
        struct nlattr *ports = mnl_attr_nest_start(r->message, CTA_NAT_PROTO);
        put(r, CTA_PROTONAT_PORT_MIN, find(find(r->reply, CTA_TUPLE_PROTO), to.port));
        mnl_attr_nest_end(r->message, ports);
    }
    mnl_attr_nest_end(r->message, nat);
}

/* The entry does not know the windows, so it must not check sequence numbers. */
static void put_tcp(const struct request *r, uint8_t state)
{
    const struct nf_ct_tcp_flags liberal = {IP_CT_TCP_FLAG_BE_LIBERAL, IP_CT_TCP_FLAG_BE_LIBERAL};
    struct nlattr *info = mnl_attr_nest_start(r->message, CTA_PROTOINFO);
    struct nlattr *fields = mnl_attr_nest_start(r->message, CTA_PROTOINFO_TCP);
    mnl_attr_put_u8(r->message, CTA_PROTOINFO_TCP_STATE, state);
    mnl_attr_put(r->message, CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, sizeof(liberal), &liberal);
    mnl_attr_put(r->message, CTA_PROTOINFO_TCP_FLAGS_REPLY, sizeof(liberal), &liberal);
    mnl_attr_nest_end(r->message, fields);
    mnl_attr_nest_end(r->message, info);
}

/* Starts a request that identifies the connection. */
static void begin(struct request *r, uint8_t buffer[REQUEST_MAX], uint16_t type, uint8_t family,
                  struct bytes connection)
{
    const bool six = family == AF_INET6;
    const uint16_t id = six ? CTA_PROTO_ICMPV6_ID : CTA_PROTO_ICMP_ID;
    r->original = find(connection, CTA_TUPLE_ORIG);
    r->reply = find(connection, CTA_TUPLE_REPLY);
    r->icmp = find(find(r->original, CTA_TUPLE_PROTO), id).len != 0;
    r->source = (struct end){six ? CTA_IP_V6_SRC : CTA_IP_V4_SRC, r->icmp ? id : CTA_PROTO_SRC_PORT};
    r->destination = (struct end){six ? CTA_IP_V6_DST : CTA_IP_V4_DST, r->icmp ? id : CTA_PROTO_DST_PORT};
    r->message = netlink_begin(buffer, NFNL_SUBSYS_CTNETLINK << 8 | type,
                               type == IPCTNL_MSG_CT_NEW ? NLM_F_CREATE | NLM_F_EXCL : 0,
                               &(struct nfgenmsg){.nfgen_family = family}, sizeof(struct nfgenmsg));
    put(r, CTA_TUPLE_ORIG | NLA_F_NESTED, r->original);
    put(r, CTA_ZONE, find(connection, CTA_ZONE));
}

static uint32_t status_of(struct bytes connection)
{
    struct reader status = reader_over(find(connection, CTA_STATUS));
    return read_u32(&status);
}

/* The kernel omits the TCP state of an offloaded connection. */
static void put_state(const struct request *r, struct bytes connection)
{
    const struct bytes protocol = find(find(r->original, CTA_TUPLE_PROTO), CTA_PROTO_NUM);
    const struct bytes known =
        find(find(find(connection, CTA_PROTOINFO), CTA_PROTOINFO_TCP), CTA_PROTOINFO_TCP_STATE);
    const uint32_t status = status_of(connection) & (IPS_CONFIRMED | IPS_SEEN_REPLY | IPS_ASSURED);
    const uint8_t state = known.len != 0 ? known.data[0] : TCP_CONNTRACK_ESTABLISHED;
    const bool tcp = protocol.len != 0 && protocol.data[0] == IPPROTO_TCP;
    if (tcp)
        put_tcp(r, state);
    if (status != 0)
        mnl_attr_put_u32(r->message, CTA_STATUS, htonl(status));
    mnl_attr_put_u32(r->message, CTA_TIMEOUT,
                     htonl(tcp && state == TCP_CONNTRACK_ESTABLISHED ? ESTABLISHED_TIMEOUT_S : TIMEOUT_S));
}

err_t conntrack_create(struct netlink_socket *netfilter, uint8_t family, struct bytes connection)
{
    const uint32_t status = status_of(connection);
    if (connection.len > CONNTRACK_DESCRIPTION_MAX)
        return E_LIMIT;
    _Alignas(struct nlmsghdr) uint8_t buffer[REQUEST_MAX] = {0};
    struct request r;
    begin(&r, buffer, IPCTNL_MSG_CT_NEW, family, connection);
    put_inverse(&r);
    if ((status & IPS_DST_NAT) != 0)
        put_nat(&r, CTA_NAT_DST, r.source);
    if ((status & IPS_SRC_NAT) != 0)
        put_nat(&r, CTA_NAT_SRC, r.destination);
    put_state(&r, connection);
    put(&r, CTA_MARK, find(connection, CTA_MARK));
    put(&r, CTA_LABELS, find(connection, CTA_LABELS));
    return netlink_socket_request(netfilter, r.message);
}

err_t conntrack_delete(struct netlink_socket *netfilter, uint8_t family, struct bytes connection)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[REQUEST_MAX] = {0};
    struct request r;
    if (connection.len > REQUEST_MAX / 2)
        return E_LIMIT;
    begin(&r, buffer, IPCTNL_MSG_CT_DELETE, family, connection);
    put(&r, CTA_ID, find(connection, CTA_ID));
    /* A request without a tuple would delete every connection. */
    return r.original.len != 0 ? netlink_socket_request(netfilter, r.message) : E_NOT_FOUND;
}

err_t conntrack_confirm(struct netlink_socket *netfilter, uint8_t family, struct bytes connection)
{
    if (connection.len == 0 || (status_of(connection) & IPS_CONFIRMED) != 0)
        return E_OK;
    const err_t err = conntrack_create(netfilter, family, connection);
    return err == E_EXISTS && (status_of(connection) & IPS_NAT_MASK) == 0 ? E_OK : err;
}

struct translation {
    struct request request;
    uint8_t *address, *port;     /* The source fields of the packet. port may be NULL. */
    uint8_t *header_sum, *sum;   /* The IPv4 and transport checksums; each may be NULL. */
    bool pseudo_header, applied; /* The former: sum also covers the address. */
};

/* RFC 1624, equation 3. UDP reserves the checksum 0, and all protocols accept its other form. */
static void adjust_checksum(uint8_t *checksum, const uint8_t *field, struct bytes value)
{
    if (checksum == NULL)
        return;
    const uint32_t removed = ip_sum(ip_sum(0, (struct bytes){checksum, 2}), (struct bytes){field, value.len});
    const uint16_t sum = ip_sum_fold(ip_sum((uint16_t)~ip_sum_fold(removed), value));
    field_put_u16(checksum, sum == UINT16_MAX ? sum : (uint16_t)~sum);
}

/* A packet that was routed to another destination than the recorded one is not corrected. */
static bool on_recorded(const struct nlmsghdr *message, void *context)
{
    struct translation *t = context;
    const struct request *r = &t->request;
    const struct bytes reply = netlink_bytes(nft_attribute(message, CTA_TUPLE_REPLY));
    const struct bytes address = find(find(reply, CTA_TUPLE_IP), r->destination.address);
    const struct bytes port = find(find(reply, CTA_TUPLE_PROTO), r->destination.port);
    const struct bytes peer = find(find(r->reply, CTA_TUPLE_IP), r->source.address);
    t->applied = bytes_equal(reply, r->reply);
    if (t->applied || t->port == NULL || port.len != sizeof(uint16_t) || address.len != peer.len ||
        !bytes_equal(find(find(reply, CTA_TUPLE_IP), r->source.address), peer))
        return true;
    adjust_checksum(t->header_sum, t->address, address);
    adjust_checksum(t->pseudo_header ? t->sum : NULL, t->address, address);
    adjust_checksum(t->sum, t->port, port);
    memcpy(t->address, address.data, address.len);
    memcpy(t->port, port.data, port.len);
    t->applied = true;
    return true;
}

err_t conntrack_translate(struct netlink_socket *netfilter, struct bytes connection, struct ip_packet *packet,
                          uint8_t copy[IP_PACKET_MAX])
{
    _Alignas(struct nlmsghdr) uint8_t buffer[REQUEST_MAX] = {0};
    const bool six = packet->src.family == AF_INET6;
    const bool tcp = packet->protocol == IPPROTO_TCP, udp = packet->protocol == IPPROTO_UDP;
    const size_t sum_at = tcp ? TCP_AT_CHECKSUM : udp ? UDP_AT_CHECKSUM : ICMP_CHECKSUM_AT;
    uint8_t *transport = copy + packet->header_len;
    struct translation t = {.address = copy + (six ? IP6_AT_SRC : IP4_AT_SRC),
                            .header_sum = six ? NULL : copy + IP4_AT_CHECKSUM,
                            .pseudo_header = packet->protocol != IPPROTO_ICMP};
    memcpy(copy, packet->whole.data, packet->whole.len);
    begin(&t.request, buffer, IPCTNL_MSG_CT_GET, packet->src.family, connection);
    if ((tcp || udp || t.request.icmp) && packet->first_fragment &&
        packet->whole.len - packet->header_len >= (tcp ? TCP_MIN_LEN : UDP_LEN)) {
        t.port = transport + (t.request.icmp ? ICMP_ID_AT : 0);
        t.sum = udp && field_u16(transport + sum_at) == 0 ? NULL : transport + sum_at;
    }
    if (netlink_socket_query(netfilter, t.request.message, on_recorded, &t) != E_OK || !t.applied)
        return E_EXISTS;
    return ip_packet_decode(packet, (struct bytes){copy, packet->whole.len});
}

bool conntrack_is_active(void)
{
    return sysctl_is_on("/proc/sys/net/netfilter/nf_conntrack_count");
}

/* Whether a packet socket for IP on that interface gets a bridge's packets after the IP stack does. One on all
 * interfaces does so since Linux 6.15. */
static bool follows_ip_stack(const struct topology *topology, uint32_t index)
{
    const struct topology_link *link = topology_find_index(topology, index);
    struct utsname system;
    if (index == 0)
        return uname(&system) == 0 && strverscmp(system.release, "6.15") >= 0;
    return link != NULL && link->bridge && !topology_is_uplink(link);
}

bool conntrack_refuses_bridged(const struct topology *topology)
{
    if (!sysctl_is_on("/proc/sys/net/bridge/bridge-nf-call-iptables") &&
        !sysctl_is_on("/proc/sys/net/bridge/bridge-nf-call-ip6tables"))
        return false;
    FILE *sockets = fopen("/proc/net/packet", "re");
    if (sockets == NULL)
        return false;
    char line[SOCKET_LINE_MAX], protocol[5], index[11];
    bool refuses = false;
    for (size_t i = 0; i < SOCKET_LINES_MAX && !refuses && fgets(line, sizeof(line), sockets) != NULL; i++)
        refuses = sscanf(line, "%*s %*s %*s %4s %10s", protocol, index) == 2 &&
                  (strcmp(protocol, "0800") == 0 || strcmp(protocol, "86dd") == 0) &&
                  follows_ip_stack(topology, (uint32_t)strtoul(index, NULL, 10));
    fclose(sockets);
    return refuses;
}

/* For ICMP, the identifier is taken from the source. */
static void put_tuple(struct nlmsghdr *message, uint16_t type, uint8_t protocol,
                      const struct conntrack_source *from, const struct conntrack_source *to)
{
    struct nlattr *tuple = mnl_attr_nest_start(message, type),
                  *part = mnl_attr_nest_start(message, CTA_TUPLE_IP);
    mnl_attr_put(message, CTA_IP_V4_SRC, sizeof(from->address), from->address);
    mnl_attr_put(message, CTA_IP_V4_DST, sizeof(to->address), to->address);
    mnl_attr_nest_end(message, part);
    part = mnl_attr_nest_start(message, CTA_TUPLE_PROTO);
    mnl_attr_put_u8(message, CTA_PROTO_NUM, protocol);
    if (protocol == IPPROTO_ICMP) {
        mnl_attr_put(message, CTA_PROTO_ICMP_ID, sizeof(from->port), from->port);
        mnl_attr_put_u8(message, CTA_PROTO_ICMP_TYPE, type == CTA_TUPLE_ORIG ? ICMP_ECHO : ICMP_ECHOREPLY);
        mnl_attr_put_u8(message, CTA_PROTO_ICMP_CODE, 0);
    } else {
        mnl_attr_put(message, CTA_PROTO_SRC_PORT, sizeof(from->port), from->port);
        mnl_attr_put(message, CTA_PROTO_DST_PORT, sizeof(to->port), to->port);
    }
    mnl_attr_nest_end(message, part);
    mnl_attr_nest_end(message, tuple);
}

struct bytes conntrack_describe(uint8_t buffer[CONNTRACK_DESCRIPTION_MAX], const struct ip_packet *packet,
                                const struct conntrack_source *before_nat)
{
    const bool icmp = packet->protocol == IPPROTO_ICMP;
    struct reader ports = reader_over(bytes_slice(packet->whole, packet->header_len, packet->whole.len));
    struct conntrack_source source = {0}, destination = {0};
    memcpy(source.address, packet->src.bytes, sizeof(source.address));
    memcpy(destination.address, packet->dst.bytes, sizeof(destination.address));
    read_skip(&ports, icmp ? ICMP_ID_AT : 0);
    read_into(&ports, source.port, sizeof(source.port));
    read_into(&ports, destination.port, sizeof(destination.port));
    if (icmp)
        memcpy(destination.port, source.port, sizeof(source.port));
    struct nlmsghdr *message = mnl_nlmsg_put_header(buffer);
    put_tuple(message, CTA_TUPLE_ORIG, packet->protocol, before_nat, &destination);
    put_tuple(message, CTA_TUPLE_REPLY, packet->protocol, &destination, &source);
    mnl_attr_put_u32(message, CTA_STATUS, htonl(IPS_SRC_NAT));
    if (packet->protocol == IPPROTO_TCP) {
        struct nlattr *info = mnl_attr_nest_start(message, CTA_PROTOINFO);
        struct nlattr *fields = mnl_attr_nest_start(message, CTA_PROTOINFO_TCP);
        mnl_attr_put_u8(message, CTA_PROTOINFO_TCP_STATE, TCP_CONNTRACK_SYN_SENT);
        mnl_attr_nest_end(message, fields);
        mnl_attr_nest_end(message, info);
    }
    return (struct bytes){mnl_nlmsg_get_payload(message), mnl_nlmsg_get_payload_len(message)};
}
