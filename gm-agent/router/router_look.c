/* router_look.c - what "gm-agent -t" and "show" say about the machine. The packets that a member lives by are made up and led past its
 * firewall; each line ends with what lets them pass. */
/* Before the kernel's own. */
#include <net/if.h>
#include <netinet/in.h>

#include <linux/netfilter.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/ignore.h"
#include "base/local_address.h"
#include "base/text/ip_protocol.h"
#include "gm-agent/datapath/xfrm/xfrm_try.h"
#include "gm-agent/host/topology.h"
#include "gm-agent/router/router_checks.h"

void router_say(struct router_report *out, const char *format, ...)
{
    char line[ROUTER_TEXT_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    for (size_t i = 0; i < out->count; i++)
        if (strcmp(out->lines[i], line) == 0)
            return;
    if (out->count < ROUTER_LINE_MAX)
        memcpy(out->lines[out->count++], line, sizeof(line));
}

static bool is_zero(const char *path)
{
    FILE *file = fopen(path, "re");
    int digit = file != NULL ? fgetc(file) : EOF;
    if (file != NULL)
        fclose(file);
    return digit == '0';
}

static void look_at_devices(const struct gm_config *config, struct router_report *out)
{
    const struct gm_datapath_config *datapath = &config->datapath;
    for (size_t i = 0; i < 1 + datapath->more_wan_count; i++)
        if (!router_has_device(gm_config_wan(datapath, i)))
            router_say(out, "the WAN interface %s does not exist: see ip -br link",
                       gm_config_wan(datapath, i));
    for (size_t i = 0; i < datapath->lan_count; i++)
        if (!router_has_device(datapath->lan[i]))
            router_say(out, "the LAN interface %s does not exist: see ip -br link", datapath->lan[i]);
}

static void look_at_address(const struct gm_config *config, struct router_report *out)
{
    char text[ADDR_TEXT_MAX];
    if (!config->follows && config->vrf[0] == '\0' && !local_address_exists(&config->local.addr, ""))
        router_say(out,
                   "local.address %s is not assigned to any interface: see ip -br address, or omit the "
                   "setting if the address is dynamic",
                   addr_format(&config->local.addr, text));
}

/* By an SA of another instance, which an agent that runs does not take for its own. */
static err_t try_esp(struct netlink_socket *xfrm, const struct gm_datapath_config *config)
{
    struct xfrm_site site = xfrm_try_site(config);
    struct esp_suite suite = xfrm_try_suite(0);
    return xfrm_try(xfrm, &site, AF_INET, &suite);
}

static bool a_lan_forwards(const struct gm_datapath_config *config)
{
    char path[96];
    for (size_t i = 0; i < config->lan_count; i++) {
        snprintf(path, sizeof(path), "/proc/sys/net/ipv4/conf/%s/forwarding", config->lan[i]);
        if (access(path, F_OK) == 0 && !is_zero(path))
            return true;
    }
    return false;
}

static void look_at_forwarding(const struct gm_datapath_config *config, struct router_report *out)
{
    char path[96];
    if (is_zero("/proc/sys/net/ipv4/ip_forward") && !a_lan_forwards(config)) {
        router_say(out, "net.ipv4.ip_forward is 0, so LAN traffic is not forwarded: set "
                        "datapath.enable_forwarding = true in gm-agent.conf");
        return;
    }
    for (size_t i = 0; i < config->lan_count; i++) {
        snprintf(path, sizeof(path), "/proc/sys/net/ipv4/conf/%s/forwarding", config->lan[i]);
        if (is_zero(path))
            router_say(out,
                       "net.ipv4.conf.%s.forwarding is 0, so traffic from that interface is not forwarded: "
                       "sysctl -w net/ipv4/conf/%s/forwarding=1",
                       config->lan[i], config->lan[i]);
    }
}

void router_look_exposed(const struct topology *topology, struct router_report *out)
{
    char path[96];
    for (size_t i = 0; i < topology->link_count; i++) {
        const struct topology_link *link = &topology->links[i];
        snprintf(path, sizeof(path), "/proc/sys/net/ipv4/conf/%s/forwarding", link->name);
        if ((link->role == LINK_STUB || link->role == LINK_TRANSIT) && !link->has_default &&
            link->has_address && !link->loopback && !link->on_lan && is_zero(path))
            router_say(out,
                       "with forwarding, packets from the LAN and WAN can be routed to %s: add it to "
                       "datapath.lan or datapath.wan, or block that traffic in the firewall",
                       link->name);
    }
}

static void look_at_kernel(const struct gm_config *config, bool tries, struct router_report *out)
{
    struct netlink_socket *xfrm = NULL;
    bool user = config->datapath.backend == GM_BACKEND_USER;
    if (!config->datapath.enable_forwarding)
        look_at_forwarding(&config->datapath, out);
    if (user && access("/dev/net/tun", F_OK) != 0)
        router_say(out, "/dev/net/tun does not exist: modprobe tun");
    err_t err = user ? E_OK : netlink_socket_open(&xfrm, NETLINK_XFRM, 0);
    if (err == E_OK && !user && tries)
        err = try_esp(xfrm, &config->datapath);
    if (err != E_OK && err != E_PERMISSION)
        router_say(out,
                   "kernel IPsec is unavailable: modprobe xfrm_user esp4 authenc, or set backend = \"user\"");
    netlink_socket_close(xfrm);
    if (!user && xfrm_try_repeats(AF_INET))
        router_say(out, "the kernel module esp4_offload is loaded and would reuse nonces, so AES-GCM traffic "
                        "is not sent: stop gm-agent, run modprobe -r esp4_offload and start it again, or set "
                        "backend = \"user\"");
}

/* enable_forwarding leaves unlisted interfaces alone, because one may lead to a management network. */
static void look_at_backup_uplinks(const struct gm_datapath_config *config, const struct topology *topology,
                                   bool wan_is_routed, struct router_report *out)
{
    char path[96];
    for (size_t i = 0; i < topology->link_count; i++) {
        const struct topology_link *link = &topology->links[i];
        if (link->role != LINK_TRANSIT || !link->has_route[0] || topology_is_local(link) ||
            (wan_is_routed && link->index != topology->default_route[0].index))
            continue;
        snprintf(path, sizeof(path), "/proc/sys/net/ipv4/conf/%s/forwarding", link->name);
        if (is_zero(path) && a_lan_forwards(config))
            router_say(
                out, "the uplink %s does not forward, so unprotected traffic fails: add it to datapath.wan%s",
                link->name, config->enable_forwarding ? "" : " and set datapath.enable_forwarding");
    }
}

static void look_at_uplinks(const struct gm_datapath_config *config, const struct topology *topology,
                            struct router_report *out)
{
    const struct topology_link *wan = topology_find(topology, config->wan), *unlisted = NULL;
    bool routed = false;
    for (size_t i = 0; i < topology->link_count; i++) {
        const struct topology_link *link = &topology->links[i];
        routed = routed || (link->role == LINK_WAN && (link->has_route[0] || link->has_route[1]));
        if (link->role == LINK_TRANSIT && unlisted == NULL &&
            (config->backend == GM_BACKEND_USER || topology_is_local(link)))
            unlisted = link;
    }
    if (config->backend == GM_BACKEND_USER)
        look_at_backup_uplinks(config, topology, routed, out);
    if (config->backend == GM_BACKEND_USER && wan != NULL && !routed && unlisted != NULL)
        router_say(out, "no route uses %s, so ESP follows the routes through unlisted interfaces such as %s",
                   config->wan, unlisted->name);
    else if (config->backend == GM_BACKEND_USER && wan != NULL && !routed)
        router_say(out,
                   "no route uses %s, the uplink for all protected traffic: ip route add default via GATEWAY "
                   "dev %s metric 500",
                   config->wan, config->wan);
    else if (config->backend == GM_BACKEND_XFRM && unlisted != NULL)
        router_say(out,
                   "routes use %s, which is not in the configuration, so protected traffic is dropped there: "
                   "add it to datapath.wan, or to datapath.lan if it leads only to internal networks",
                   unlisted->name);
}

static void put_prefix(struct firewall_packet *packet, size_t at, const struct prefix *prefix)
{
    memcpy(packet->header + at, prefix->addr.bytes, 4);
    memset(packet->known + at, true, prefix->addr.family == AF_INET ? prefix->bits / 8 : 0);
}

static void put_port(struct firewall_packet *packet, size_t at, uint16_t port)
{
    packet->header[at] = (uint8_t)(port >> 8);
    packet->header[at + 1] = (uint8_t)port;
    memset(packet->known + at, port != 0, sizeof(port));
}

struct firewall_packet router_packet(const char *in, const char *out, const struct selector *flow)
{
    enum { PROTOCOL_AT = 9, SRC_AT = 12, DST_AT = 16, PORTS_AT = 20 };
    struct firewall_packet packet = {.in = in, .out = out, .header = {[0] = 0x45, [8] = 62}};
    packet.header[PROTOCOL_AT] = flow->protocol != 0 ? flow->protocol : IPPROTO_TCP;
    packet.known[0] = packet.known[PROTOCOL_AT] = true;
    put_prefix(&packet, SRC_AT, &flow->src);
    put_prefix(&packet, DST_AT, &flow->dst);
    put_port(&packet, PORTS_AT, flow->src_port);
    put_port(&packet, PORTS_AT + 2, flow->dst_port);
    return packet;
}

struct prefix router_network(const struct topology *topology, const char *device)
{
    for (size_t i = 0; i < topology->address_count; i++) {
        const struct topology_address *address = &topology->addresses[i];
        if (address->local.family == AF_INET && strcmp(topology->links[address->link].name, device) == 0)
            return address->network;
    }
    return (struct prefix){.addr.family = AF_INET};
}

struct firewall_packet router_rekey(const char *in)
{
    struct firewall_packet packet =
        router_packet(in, NULL, &(struct selector){.protocol = IPPROTO_UDP, GDOI_PORT, GDOI_PORT});
    packet.to_us = true;
    return packet;
}

/* The rule in the words in which its table was written. */
void router_name_rule(struct router_report *out, const char *what, const struct firewall_place *at,
                      const char *in, const char *nft, const char *iptables)
{
    const bool legacy = strncmp(at->table, FIREWALL_LEGACY, sizeof(FIREWALL_LEGACY) - 1) == 0;
    bool old = strcmp(at->family, "ip") == 0 &&
               (strcmp(at->table, "filter") == 0 || strcmp(at->table, "nat") == 0) && at->chain[0] >= 'A' &&
               at->chain[0] <= 'Z'; /* as iptables calls them */
    const bool hidden = at->master != NULL && in != NULL && strcmp(in, at->master) != 0;
    const char *key = legacy || old ? "-i" : hidden ? "meta sdifname" : "iifname";
    char input[ROUTER_TEXT_MAX / 4] = "";
    if (in != NULL)
        snprintf(input, sizeof(input), "%s %s ", key, in);
    if ((legacy || old) && hidden) /* A rule for the VRF device would also open the uplinks. */
        router_say(out, "%s: iptables sees the VRF %s as its input interface; see docs/how-to/firewall.md",
                   what, at->master);
    else if (legacy)
        router_say(out, "%s: iptables-legacy -t %s -I %s %s%s -j ACCEPT", what,
                   at->table + sizeof(FIREWALL_LEGACY) - 1, at->chain, input, iptables);
    else if (old)
        router_say(out, "%s: iptables -t %s -I %s %s%s -j ACCEPT", what, at->table, at->chain, input,
                   iptables);
    else
        router_say(out, "%s: nft insert rule %s %s %s %s%s accept", what, at->family, at->table, at->chain,
                   input, nft);
}

/* With "user" ESP is still addressed to a host. */
static void ask_in(struct firewall *firewall, const char *wan, bool user, struct router_report *out)
{
    struct firewall_place at;
    char what[96];
    struct firewall_packet esp = router_packet(wan, NULL, &(struct selector){.protocol = IPPROTO_ESP}),
                           keys = router_rekey(wan);
    esp.to_us = !user;
    if (firewall_drops(firewall, NF_INET_LOCAL_IN, &esp, &at) ||
        firewall_drops(firewall, NF_INET_PRE_ROUTING, &esp, &at)) {
        snprintf(what, sizeof(what), "the firewall drops ESP from %s", wan);
        router_name_rule(out, what, &at, wan, "meta l4proto esp", "-p esp");
    }
    if (firewall_drops(firewall, NF_INET_LOCAL_IN, &keys, &at)) {
        snprintf(what, sizeof(what), "the firewall drops rekeys from %s", wan);
        router_name_rule(out, what, &at, wan, "udp dport 848", "-p udp --dport 848");
    }
}

enum { MATCH_TEXT_MAX = 128 }; /* Holds any IPv4 flow. */

/* Writes the match for an IPv4 flow, in the syntax of nft or of iptables. */
static void describe_flow(const struct selector *flow, bool nft, char out[MATCH_TEXT_MAX])
{
    char src[PREFIX_TEXT_MAX], dst[PREFIX_TEXT_MAX], protocol[IP_PROTOCOL_TEXT_MAX];
    int len = snprintf(out, MATCH_TEXT_MAX, nft ? " ip saddr %s ip daddr %s" : " -s %s -d %s",
                       prefix_format(&flow->src, src), prefix_format(&flow->dst, dst));
    if (ip_protocol_has_ports(flow->protocol))
        len += snprintf(out + len, MATCH_TEXT_MAX - (size_t)len, nft ? " ip protocol %s" : " -p %s",
                        ip_protocol_format(flow->protocol, protocol));
    else if (flow->protocol != 0)
        len += snprintf(out + len, MATCH_TEXT_MAX - (size_t)len, nft ? " ip protocol %u" : " -p %u",
                        flow->protocol);
    if (flow->src_port != 0)
        len += snprintf(out + len, MATCH_TEXT_MAX - (size_t)len, nft ? " th sport %u" : " --sport %u",
                        flow->src_port);
    if (flow->dst_port != 0)
        snprintf(out + len, MATCH_TEXT_MAX - (size_t)len, nft ? " th dport %u" : " --dport %u",
                 flow->dst_port);
}

void router_ask_path(struct firewall *firewall, const char *traffic, const struct firewall_packet *packet,
                     const struct selector *flow, struct router_report *out)
{
    struct firewall_place at;
    char nft_match[MATCH_TEXT_MAX] = "", old_match[MATCH_TEXT_MAX] = "";
    char what[ROUTER_TEXT_MAX], nft[ROUTER_TEXT_MAX], old[ROUTER_TEXT_MAX];
    if (flow != NULL) {
        describe_flow(flow, true, nft_match);
        describe_flow(flow, false, old_match);
    }
    if (packet->from_ipsec || packet->to_ipsec) {
        snprintf(nft_match, sizeof(nft_match), " %s ipsec exists", packet->to_ipsec ? "rt" : "meta");
        snprintf(old_match, sizeof(old_match), " -m policy --dir %s --pol ipsec",
                 packet->to_ipsec ? "out" : "in");
    }
    if (packet->in == NULL && firewall_masquerades(firewall, packet, &at))
        snprintf(what, sizeof(what), "the firewall masquerades %s to %s", traffic, packet->out);
    else if (packet->in != NULL && firewall_drops(firewall, NF_INET_FORWARD, packet, &at))
        snprintf(what, sizeof(what), "the firewall drops %s from %s to %s", traffic, packet->in, packet->out);
    else
        return;
    snprintf(nft, sizeof(nft), "oifname %s%s", packet->out, nft_match);
    snprintf(old, sizeof(old), "-o %s%s", packet->out, old_match);
    router_name_rule(out, what, &at, packet->in, nft, old);
}

/* Checks both directions. With "user", the uplink sees only ESP, which is untracked and so exempt from NAT. */
static void ask_lan(struct firewall *firewall, const struct gm_datapath_config *config,
                    const struct topology *topology, const char *lan, const char *wan,
                    struct router_report *out)
{
    const bool user = config->backend == GM_BACKEND_USER;
    const struct selector sent = {.src = router_network(topology, lan)}, received = selector_mirror(&sent);
    struct firewall_packet outbound = router_packet(lan, user ? config->tun : wan, &sent);
    struct firewall_packet inbound = router_packet(outbound.out, lan, &received);
    struct firewall_packet leaving = router_packet(NULL, wan, &sent);
    if (!user && topology->vrf[0] != '\0') /* The kernel passes decrypted packets to the VRF device. */
        inbound.in = topology->vrf;
    leaving.to_ipsec = outbound.to_ipsec = inbound.from_ipsec = !user;
    if (!user)
        router_ask_path(firewall, "protected traffic", &leaving, NULL, out);
    router_ask_path(firewall, "protected traffic", &outbound, NULL, out);
    router_ask_path(firewall, "protected traffic", &inbound, NULL, out);
}

/* Unlisted uplinks matter only while they stand in for the WAN interface. */
static void look_at_firewall(const struct gm_datapath_config *config, const struct topology *topology,
                             struct router_report *out)
{
    struct firewall *firewall = NULL;
    bool user = config->backend == GM_BACKEND_USER;
    err_t err = firewall_read(topology->vrf, &firewall);
    out->whole = err == E_OK || err == E_UNSUPPORTED;
    if (err != E_OK)
        return;
    if (!user)
        router_ask_offload(firewall, out);
    for (size_t i = 0; i < 1 + config->more_wan_count; i++) {
        const char *wan = gm_config_wan(config, i);
        ask_in(firewall, wan, user, out);
        for (size_t k = 0; k < config->lan_count; k++)
            ask_lan(firewall, config, topology, config->lan[k], wan, out);
    }
    const struct topology_link *wan = topology_find(topology, config->wan);
    for (size_t i = 0; i < topology->link_count && (wan == NULL || !wan->has_route[0]); i++) {
        const struct topology_link *link = &topology->links[i];
        if (link->role != LINK_TRANSIT || !link->has_default)
            continue;
        ask_in(firewall, link->name, user, out);
        ask_lan(firewall, config, topology, config->lan[0], link->name, out);
    }
    if (out->count > ROUTER_LINE_MAX / 2) /* Many interfaces must not crowd out the other checks. */
        out->count = ROUTER_LINE_MAX / 2;
    firewall_free(firewall);
}

void router_read_topology(struct topology *out, const struct gm_datapath_config *config)
{
    struct netlink_socket *route = NULL;
    if (netlink_socket_open(&route, NETLINK_ROUTE, 0) == E_OK)
        IGNORE(topology_read(out, config, route, NULL));
    netlink_socket_close(route);
}

void router_look(const struct gm_config *config, const struct topology *topology, bool devices,
                 struct router_report *out)
{
    memset(out, 0, sizeof(*out));
    out->whole = true;
    if (devices)
        look_at_address(config, out);
    if (config->datapath.backend == GM_BACKEND_NONE)
        return;
    if (devices)
        look_at_devices(config, out);
    look_at_kernel(config, devices, out);
    look_at_firewall(&config->datapath, topology, out); /* explain shows only the first finding. */
    look_at_uplinks(&config->datapath, topology, out);
}
