/* own_flows.c - lists sockets, tunnel interfaces and name servers as flows. */
#include "gm-agent/site/own_flows.h"

#include <libmnl/libmnl.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "gm-agent/datapath/packet/policy.h"
#include "gm-agent/host/netlink_socket.h"
#include "gm-agent/host/socket_table.h"

enum {
    TEXT_LINE_MAX = 256,
    DNS_PORT = 53,
    EPHEMERAL_PORT_MIN = 32768,
};

static const char bgp_name[] = "BGP session", bfd_name[] = "BFD session", ospf_name[] = "routing protocol";

struct flow_reader {
    own_flow_fn visit;
    void *context;
    bool has_wireguard;
    bool listens[UINT16_MAX + 1]; /* By TCP port. */
};

/* Connecting a datagram socket makes the kernel choose the source address, and sends nothing. */
static void choose_source(struct selector *flow)
{
    struct sockaddr_storage name;
    socklen_t len = endpoint_to_sockaddr(&(struct endpoint){flow->dst.addr, flow->dst_port}, &name);
    int fd = socket(flow->dst.addr.family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return;
    if (connect(fd, (struct sockaddr *)&name, len) == 0 &&
        getsockname(fd, (struct sockaddr *)&name, &len) == 0)
        flow->src = socket_table_prefix(endpoint_from_sockaddr((struct sockaddr *)&name).addr);
    close(fd);
}

static void report(struct flow_reader *reader, enum own_flow_kind kind, const char *name, struct selector out,
                   bool same_port)
{
    if (out.src.bits == 0 && out.dst.bits != 0)
        choose_source(&out);
    const bool is_routing = name == bgp_name || name == bfd_name || name == ospf_name;
    reader->visit(&(struct own_flow){kind, name, out, same_port, is_routing}, reader->context);
}

/* The kernel lists listening sockets first. */
static void on_tcp(struct flow_reader *reader, struct selector socket, unsigned long state)
{
    const bool bgp = socket.src_port == BGP_PORT || socket.dst_port == BGP_PORT;
    if (state == TCP_LISTEN) {
        reader->listens[socket.src_port] = true;
        report(reader, OWN_FLOW_SERVICE, "service", socket, false);
    } else if (state == TCP_ESTABLISHED) {
        const bool accepted = reader->listens[socket.src_port];
        socket.src_port = accepted && !bgp ? socket.src_port : 0; /* Either BGP speaker may reconnect. */
        socket.dst_port = !accepted && !bgp ? socket.dst_port : 0;
        report(reader, OWN_FLOW_SESSION, bgp ? bgp_name : "established session", socket, false);
    }
}

static void on_udp(struct flow_reader *reader, struct selector socket, unsigned long state)
{
    static const struct {
        const char *name;
        uint16_t port;
        bool same_port;
    } peerings[] = {
        {"OpenVPN tunnel", 1194, false},     {"L2TP tunnel", 1701, false},  {bfd_name, BFD_PORT, true},
        {bfd_name, BFD_MULTIHOP_PORT, true}, {"Geneve tunnel", 6081, true},
    };
    const bool client = socket.src_port >= EPHEMERAL_PORT_MIN;
    for (size_t i = 0; i < ARRAY_LEN(peerings); i++) {
        if (peerings[i].port != socket.src_port)
            continue;
        socket.dst_port = peerings[i].same_port ? socket.src_port : 0;
        socket.src_port = peerings[i].same_port ? 0 : socket.src_port;
        report(reader, OWN_FLOW_PEERING, peerings[i].name, socket, peerings[i].same_port);
        return;
    }
    if (client && state == TCP_ESTABLISHED) {
        socket.src_port = 0;
        report(reader, OWN_FLOW_SERVICE, "client socket", socket, false);
    } else if (client && reader->has_wireguard) {
        report(reader, OWN_FLOW_PEERING, "socket that WireGuard may use", socket, false);
    } else if (!client || socket.src.bits != 0) { /* Clients rarely bind to an address. */
        report(reader, OWN_FLOW_SERVICE, "service", socket, false);
    }
}

/* A raw socket shows its protocol as the local port. OSPF exchanges its database by unicast. */
static void on_raw(struct flow_reader *reader, struct selector socket)
{
    if (socket.src_port == IP_PROTOCOL_OSPF)
        report(reader, OWN_FLOW_PEERING, ospf_name,
               (struct selector){socket.src, socket.dst, .protocol = IP_PROTOCOL_OSPF}, false);
}

static void on_socket(const struct socket_entry *socket, void *context)
{
    if (socket->out.protocol == IPPROTO_TCP)
        on_tcp(context, socket->out, socket->state);
    else if (socket->out.protocol == IPPROTO_UDP)
        on_udp(context, socket->out, socket->state);
    else
        on_raw(context, socket->out);
}

/* A missing address is "any" of the given family. */
static struct prefix read_address(const struct nlattr *attribute, uint8_t family)
{
    const struct addr addr = netlink_address(attribute);
    return socket_table_prefix(addr.family == family ? addr : (struct addr){.family = family});
}

static void report_tunnel(struct flow_reader *reader, const char *name, const char *kind,
                          const struct nlattr *data)
{
    /* linux/if_tunnel.h has these numbers, but conflicts with the C library's headers. */
    enum { IPTUN_LOCAL = 2, IPTUN_REMOTE = 3, GRE_LOCAL = 6, GRE_REMOTE = 7 };
    static const struct {
        const char *kind;
        uint8_t family, protocol, local, remote;
    } tunnels[] = {
        {"gre", AF_INET, IPPROTO_GRE, GRE_LOCAL, GRE_REMOTE},
        {"gretap", AF_INET, IPPROTO_GRE, GRE_LOCAL, GRE_REMOTE},
        {"ip6gre", AF_INET6, IPPROTO_GRE, GRE_LOCAL, GRE_REMOTE},
        {"ip6gretap", AF_INET6, IPPROTO_GRE, GRE_LOCAL, GRE_REMOTE},
        {"ipip", AF_INET, IPPROTO_IPIP, IPTUN_LOCAL, IPTUN_REMOTE},
        {"sit", AF_INET, IPPROTO_IPV6, IPTUN_LOCAL, IPTUN_REMOTE},
        {"ip6tnl", AF_INET6, IPPROTO_IPIP, IPTUN_LOCAL, IPTUN_REMOTE},
        {"ip6tnl", AF_INET6, IPPROTO_IPV6, IPTUN_LOCAL, IPTUN_REMOTE},
        {"vxlan", AF_INET, IPPROTO_UDP, IFLA_VXLAN_LOCAL, IFLA_VXLAN_GROUP},
        {"vxlan", AF_INET6, IPPROTO_UDP, IFLA_VXLAN_LOCAL6, IFLA_VXLAN_GROUP6},
    };
    char text[IF_NAMESIZE + sizeof("tunnel ")];
    snprintf(text, sizeof(text), "tunnel %s", name);
    for (size_t i = 0; i < ARRAY_LEN(tunnels); i++) {
        const struct nlattr *local = netlink_nested(data, tunnels[i].local);
        const struct nlattr *remote = netlink_nested(data, tunnels[i].remote);
        const bool udp = tunnels[i].protocol == IPPROTO_UDP;
        if (strcmp(kind, tunnels[i].kind) != 0 || (local == NULL && remote == NULL))
            continue;
        struct selector out = {read_address(local, tunnels[i].family),
                               read_address(remote, tunnels[i].family), .protocol = tunnels[i].protocol};
        if (udp && netlink_nested(data, IFLA_VXLAN_PORT) != NULL)
            out.dst_port = ntohs(mnl_attr_get_u16(netlink_nested(data, IFLA_VXLAN_PORT)));
        report(reader, OWN_FLOW_PEERING, text, out, udp);
    }
}

static bool on_link(const struct nlmsghdr *message, void *context)
{
    struct flow_reader *reader = context;
    const struct ifinfomsg *header = mnl_nlmsg_get_payload(message);
    if (mnl_nlmsg_get_payload_len(message) < sizeof(*header) || (header->ifi_flags & IFF_UP) == 0)
        return true;
    const struct nlattr *info = netlink_attribute(message, sizeof(*header), IFLA_LINKINFO);
    const char *name = netlink_text(netlink_attribute(message, sizeof(*header), IFLA_IFNAME));
    const char *kind = netlink_text(netlink_nested(info, IFLA_INFO_KIND));
    reader->has_wireguard = reader->has_wireguard || strcmp(kind, "wireguard") == 0;
    report_tunnel(reader, name, kind, netlink_nested(info, IFLA_INFO_DATA));
    return true;
}

static bool read_tunnels(struct flow_reader *reader)
{
    struct {
        struct nlmsghdr header;
        struct ifinfomsg link;
    } request = {.header = {sizeof(request), RTM_GETLINK, NLM_F_REQUEST | NLM_F_DUMP, 0, 0}};
    struct netlink_socket *route = NULL;
    err_t err = netlink_socket_open(&route, NETLINK_ROUTE, 0);
    if (err == E_OK)
        err = netlink_socket_dump(route, &request.header, on_link, NULL, reader);
    netlink_socket_close(route);
    return err == E_OK;
}

static void report_resolver(struct flow_reader *reader, struct prefix server)
{
    report(reader, OWN_FLOW_RESOLVER, "name resolution",
           (struct selector){{.addr.family = server.addr.family}, server, IPPROTO_UDP, .dst_port = DNS_PORT},
           false);
}

/* A local resolver may query any server. The stub of systemd-resolved lists its servers in another file. */
static void on_name_server(struct flow_reader *reader, struct prefix server)
{
    static const struct prefix loopback4 = {{AF_INET, {127}}, 8}, loopback6 = {{AF_INET6, {[15] = 1}}, 128};
    static const struct prefix stub = {{AF_INET, {127, 0, 0, 53}}, 32};
    if (prefix_has(&stub, &server.addr))
        return;
    if (prefix_has(&loopback4, &server.addr) || prefix_has(&loopback6, &server.addr)) {
        report_resolver(reader, (struct prefix){.addr.family = AF_INET});
        report_resolver(reader, (struct prefix){.addr.family = AF_INET6});
    } else {
        report_resolver(reader, server);
    }
}

static void read_resolvers(struct flow_reader *reader, const char *path)
{
    char line[TEXT_LINE_MAX], text[ADDR_TEXT_MAX];
    struct addr server;
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return;
    while (fgets(line, sizeof(line), file) != NULL)
        if (sscanf(line, "nameserver %63s", text) == 1 && addr_parse(&server, text) == E_OK)
            on_name_server(reader, socket_table_prefix(server));
    fclose(file);
}

bool own_flows_read(own_flow_fn visit, void *context)
{
    struct flow_reader reader = {.visit = visit, .context = context};
    const bool complete = read_tunnels(&reader) && socket_table_read(on_socket, &reader);
    read_resolvers(&reader, "/etc/resolv.conf");
    read_resolvers(&reader, "/run/systemd/resolve/resolv.conf"); /* The servers of its local stub. */
    return complete;
}
