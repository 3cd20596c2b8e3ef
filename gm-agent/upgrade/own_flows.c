/* own_flows.c - lists sockets, tunnel interfaces and name servers as flows. */
#include "gm-agent/upgrade/own_flows.h"

#include <libmnl/libmnl.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "gm-agent/host/netlink_socket.h"

enum {
    TEXT_LINE_MAX = 256,
    DNS_PORT = 53,
    BGP_PORT = 179,
    EPHEMERAL_PORT_MIN = 32768,
    PROTOCOL_OSPF = 89,
};

struct flow_reader {
    own_flow_fn visit;
    void *context;
    bool has_wireguard;
    bool listens[UINT16_MAX + 1]; /* By TCP port. */
};

/* The unspecified address becomes "any", and an IPv4-mapped address becomes IPv4. */
static struct prefix prefix_of(struct addr addr)
{
    static const struct prefix mapped = {{AF_INET6, {[10] = 0xff, 0xff}}, 96};
    if (prefix_has(&mapped, &addr))
        addr = addr_v4(addr.bytes[12], addr.bytes[13], addr.bytes[14], addr.bytes[15]);
    const bool any = addr_equal(&addr, &(struct addr){.family = addr.family});
    return (struct prefix){addr, any ? 0 : (uint8_t)(8 * addr_len(&addr))};
}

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
        flow->src = prefix_of(endpoint_from_sockaddr((struct sockaddr *)&name).addr);
    close(fd);
}

static void report(struct flow_reader *reader, enum own_flow_kind kind, const char *name, struct selector out,
                   bool same_port)
{
    if (out.src.bits == 0 && out.dst.bits != 0)
        choose_source(&out);
    reader->visit(&(struct own_flow){kind, name, out, same_port}, reader->context);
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
        report(reader, OWN_FLOW_SESSION, bgp ? "BGP session" : "established session", socket, false);
    }
}

static void on_udp(struct flow_reader *reader, struct selector socket, unsigned long state)
{
    static const struct {
        const char *name;
        uint16_t port;
        bool same_port;
    } peerings[] = {
        {"OpenVPN tunnel", 1194, false}, {"L2TP tunnel", 1701, false},  {"BFD session", 3784, true},
        {"BFD session", 4784, true},     {"Geneve tunnel", 6081, true},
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
static void on_raw(struct flow_reader *reader, struct selector socket, unsigned long state)
{
    (void)state;
    if (socket.src_port == PROTOCOL_OSPF)
        report(reader, OWN_FLOW_PEERING, "routing protocol",
               (struct selector){socket.src, socket.dst, .protocol = PROTOCOL_OSPF}, false);
}

/* The address is printed as 32-bit words in host byte order, followed by a colon and the port. */
static bool parse_endpoint(const char *text, struct prefix *address, uint16_t *port)
{
    const size_t digits = strcspn(text, ":");
    struct addr addr = {.family = digits == 8 ? AF_INET : AF_INET6};
    if (digits != 2 * addr_len(&addr) || text[digits] != ':')
        return false;
    for (size_t at = 0; at < digits; at += 8) {
        char hex[9] = "";
        memcpy(hex, text + at, 8);
        const uint32_t word = (uint32_t)strtoul(hex, NULL, 16);
        memcpy(addr.bytes + at / 2, &word, sizeof(word));
    }
    *address = prefix_of(addr);
    *port = (uint16_t)strtoul(text + digits + 1, NULL, 16);
    return true;
}

static bool read_sockets(struct flow_reader *reader, const char *suffix)
{
    static const struct {
        const char *name;
        void (*handle)(struct flow_reader *reader, struct selector socket, unsigned long state);
        uint8_t protocol;
    } tables[] = {{"tcp", on_tcp, IPPROTO_TCP}, {"udp", on_udp, IPPROTO_UDP}, {"raw", on_raw, 0}};
    for (size_t i = 0; i < ARRAY_LEN(tables); i++) {
        char line[TEXT_LINE_MAX], local[48], remote[48], state[4];
        snprintf(line, sizeof(line), "/proc/net/%s%s", tables[i].name, suffix);
        FILE *file = fopen(line, "re");
        if (file == NULL)
            return false;
        while (fgets(line, sizeof(line), file) != NULL) {
            struct selector socket = {.protocol = tables[i].protocol};
            if (sscanf(line, "%*s %47s %47s %3s", local, remote, state) == 3 &&
                parse_endpoint(local, &socket.src, &socket.src_port) &&
                parse_endpoint(remote, &socket.dst, &socket.dst_port))
                tables[i].handle(reader, socket, strtoul(state, NULL, 16));
        }
        fclose(file);
    }
    return true;
}

/* A missing address is "any" of the given family. */
static struct prefix read_address(const struct nlattr *attribute, uint8_t family)
{
    const struct addr addr = netlink_address(attribute);
    return prefix_of(addr.family == family ? addr : (struct addr){.family = family});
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
            on_name_server(reader, prefix_of(server));
    fclose(file);
}

bool own_flows_read(own_flow_fn visit, void *context)
{
    struct flow_reader reader = {.visit = visit, .context = context};
    const bool complete = read_tunnels(&reader) && read_sockets(&reader, "");
    read_sockets(&reader, "6"); /* The kernel may lack IPv6. */
    read_resolvers(&reader, "/etc/resolv.conf");
    read_resolvers(&reader, "/run/systemd/resolve/resolv.conf"); /* The servers of its local stub. */
    return complete;
}
