/* router_look.c - what "gm-agent -t" and "show" say about the machine. The packets that a member lives by are made up and led past its
 * firewall; each line ends with what lets them pass. */
/* Before the kernel's own. */
#include <net/if.h>
#include <netinet/in.h>

#include <linux/netfilter.h>
#include <linux/rtnetlink.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/ignore.h"
#include "base/local_address.h"
#include "gm-agent/datapath/kernel/netlink_route.h"
#include "gm-agent/datapath/xfrm/nft_ruleset.h"
#include "gm-agent/datapath/xfrm/xfrm_try.h"
#include "gm-agent/host/interface.h"
#include "gm-agent/host/topology.h"
#include "gm-agent/router/router_parts.h"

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

enum {
    RULE_MAX = 32, /* of the router's policy rules that are looked at */
    SRC_AT = 12,
    DST_AT = 16,
};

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

/* Switched off for one device. */
static void look_at_forwarding(const struct gm_datapath_config *config, struct router_report *out)
{
    char path[96];
    for (size_t i = 0; i < config->lan_count; i++) {
        snprintf(path, sizeof(path), "/proc/sys/net/ipv4/conf/%s/forwarding", config->lan[i]);
        if (is_zero(path))
            router_say(out,
                       "net.ipv4.conf.%s.forwarding is 0, so traffic from that interface is not forwarded: "
                       "sysctl -w net/ipv4/conf/%s/forwarding=1",
                       config->lan[i], config->lan[i]);
    }
}

static void look_at_kernel(const struct gm_config *config, bool tries, struct router_report *out)
{
    struct netlink_socket *xfrm = NULL;
    bool user = config->datapath.backend == GM_BACKEND_USER;
    if (is_zero("/proc/sys/net/ipv4/ip_forward"))
        router_say(
            out,
            "net.ipv4.ip_forward is 0, so LAN traffic is not forwarded: sysctl -w net.ipv4.ip_forward=1");
    else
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

static void look_at_esp_routing(struct router_report *out)
{
    struct netlink_socket *netlink = NULL;
    struct esp_routing routing;
    if (netlink_socket_open(&netlink, NETLINK_ROUTE, 0) == E_OK &&
        esp_routing_read(&routing, netlink) == E_OK && routing.unsupported != 0)
        router_say(
            out,
            "the policy rule with priority %u does not apply to ESP: rules on interfaces, protocols or "
            "ports cannot use not or goto, or select more than five tables; match by a mark instead",
            routing.unsupported);
    netlink_socket_close(netlink);
}

/* ESP has the hosts' addresses and DSCP, but shows neither where a packet came in nor its protocol and ports. */
static void look_at_rules(const struct gm_datapath_config *config, struct router_report *out)
{
    struct netlink_socket *netlink = NULL;
    struct other_rule rules[RULE_MAX];
    struct link_info wan = {0};
    size_t count = 0;
    if (config->backend != GM_BACKEND_USER)
        look_at_esp_routing(out);
    if (config->backend != GM_BACKEND_USER || netlink_socket_open(&netlink, NETLINK_ROUTE, 0) != E_OK)
        return;
    if (netlink_link_info(netlink, config->wan, &wan) != E_OK ||
        netlink_rules_of_others(netlink, rules, RULE_MAX, &count) != E_OK)
        count = 0;
    for (size_t i = 0; i < count; i++) {
        bool follows = !rules[i].picks && rules[i].mark == 0;
        if (follows || rules[i].table == RT_TABLE_MAIN || !netlink_table_leads_by(netlink, rules[i].table, 0))
            continue;
        if (!netlink_table_leads_by(netlink, rules[i].table, wan.index))
            router_say(out,
                       "the policy rule with priority %u selects another uplink, but does not apply to "
                       "ESP: list both uplinks in datapath.wan and match by source (ip rule add from NETWORK "
                       "lookup %u)",
                       rules[i].priority, rules[i].table);
    }
    netlink_socket_close(netlink);
}

static void look_at_uplinks(const struct gm_datapath_config *config, const struct topology *topology,
                            struct router_report *out)
{
    const struct topology_link *wan = topology_find(topology, config->wan), *unlisted = NULL;
    bool routed = false;
    for (size_t i = 0; i < topology->link_count; i++) {
        const struct topology_link *link = &topology->links[i];
        routed = routed || (link->role == LINK_WAN && (link->has_route[0] || link->has_route[1]));
        if (link->role == LINK_TRANSIT && unlisted == NULL)
            unlisted = link;
    }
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

/* From a host to another one. */
static struct firewall_packet packet_of(const char *in, const char *out, uint8_t protocol)
{
    struct firewall_packet packet = {.in = in, .out = out, .header = {[0] = 0x45, [8] = 62}};
    packet.header[9] = protocol;
    packet.known[0] = packet.known[9] = true;
    return packet;
}

/* The address of the host here, at that place: of it the LAN's network is known. */
static void know_host(struct firewall_packet *packet, size_t at, const char *lan)
{
    struct prefix own;
    if (!interface_ipv4(lan, &own))
        return;
    memcpy(packet->header + at, own.addr.bytes, 4);
    for (size_t i = 0; i < 4; i++)
        packet->known[at + i] = own.bits >= 8 * (i + 1);
}

struct firewall_packet router_rekey(const char *in)
{
    struct firewall_packet packet = packet_of(in, NULL, IPPROTO_UDP);
    const uint8_t ports[4] = {848 >> 8, 848 & 0xff, 848 >> 8, 848 & 0xff};
    memcpy(packet.header + 20, ports, sizeof(ports));
    memset(packet.known + 20, true, sizeof(ports));
    packet.to_us = true;
    return packet;
}

/* The rule in the words in which its table was written. */
void router_name_rule(struct router_report *out, const char *what, const struct firewall_place *at,
                      const char *nft, const char *iptables)
{
    bool old = strcmp(at->family, "ip") == 0 &&
               (strcmp(at->table, "filter") == 0 || strcmp(at->table, "nat") == 0) && at->chain[0] >= 'A' &&
               at->chain[0] <= 'Z'; /* as iptables calls them */
    if (strncmp(at->table, FIREWALL_LEGACY, sizeof(FIREWALL_LEGACY) - 1) == 0)
        router_say(out, "%s: iptables-legacy -t %s -I %s %s -j ACCEPT", what,
                   at->table + sizeof(FIREWALL_LEGACY) - 1, at->chain, iptables);
    else if (old)
        router_say(out, "%s: iptables -t %s -I %s %s -j ACCEPT", what, at->table, at->chain, iptables);
    else
        router_say(out, "%s: nft insert rule %s %s %s %s accept", what, at->family, at->table, at->chain,
                   nft);
}

/* With "user" ESP is still addressed to a host. */
static void ask_in(struct firewall *firewall, const char *wan, bool user, struct router_report *out)
{
    struct firewall_place at;
    char what[96], nft[96], old[96];
    struct firewall_packet esp = packet_of(wan, NULL, IPPROTO_ESP), keys = router_rekey(wan);
    esp.to_us = !user;
    if (firewall_drops(firewall, NF_INET_LOCAL_IN, &esp, &at) ||
        firewall_drops(firewall, NF_INET_PRE_ROUTING, &esp, &at)) {
        snprintf(what, sizeof(what), "the firewall drops ESP from %s", wan);
        snprintf(nft, sizeof(nft), "iifname %s meta l4proto esp", wan);
        snprintf(old, sizeof(old), "-i %s -p esp", wan);
        router_name_rule(out, what, &at, nft, old);
    }
    if (firewall_drops(firewall, NF_INET_LOCAL_IN, &keys, &at)) {
        snprintf(what, sizeof(what), "the firewall drops rekeys from %s", wan);
        snprintf(nft, sizeof(nft), "iifname %s udp dport 848", wan);
        snprintf(old, sizeof(old), "-i %s -p udp --dport 848", wan);
        router_name_rule(out, what, &at, nft, old);
    }
}

static void ask_forward(struct firewall *firewall, const char *from, const char *to, bool outward,
                        bool from_ipsec, bool to_ipsec, struct router_report *out)
{
    struct firewall_place at;
    char what[96], nft[96], old[96];
    struct firewall_packet packet = packet_of(from, to, IPPROTO_TCP);
    packet.from_ipsec = from_ipsec;
    packet.to_ipsec = to_ipsec;
    know_host(&packet, outward ? SRC_AT : DST_AT, outward ? from : to);
    if (!firewall_drops(firewall, NF_INET_FORWARD, &packet, &at))
        return;
    snprintf(what, sizeof(what), "the firewall drops protected traffic from %s to %s", from, to);
    snprintf(nft, sizeof(nft), "iifname %s oifname %s%s", from, to,
             from_ipsec ? " meta ipsec exists"
             : to_ipsec ? " rt ipsec exists"
                        : "");
    snprintf(old, sizeof(old), "-i %s -o %s%s", from, to,
             from_ipsec ? " -m policy --dir in --pol ipsec"
             : to_ipsec ? " -m policy --dir out --pol ipsec"
                        : "");
    router_name_rule(out, what, &at, nft, old);
}

/* What leaves: with "user" ESP that has the hosts' addresses already, else what the kernel is about to encrypt. */
static void ask_source(struct firewall *firewall, const char *lan, const char *wan, bool user,
                       struct router_report *out)
{
    struct firewall_place at;
    char what[96], nft[96], old[96];
    struct firewall_packet packet = packet_of(NULL, wan, user ? IPPROTO_ESP : IPPROTO_TCP);
    packet.to_ipsec = !user;
    know_host(&packet, SRC_AT, lan);
    if (!firewall_masquerades(firewall, &packet, &at))
        return;
    snprintf(what, sizeof(what), "the firewall masquerades protected traffic to %s", wan);
    snprintf(nft, sizeof(nft), "oifname %s %s", wan, user ? "meta l4proto esp" : "rt ipsec exists");
    snprintf(old, sizeof(old), "-o %s %s", wan, user ? "-p esp" : "-m policy --dir out --pol ipsec");
    router_name_rule(out, what, &at, nft, old);
}

static void ask_lan(struct firewall *firewall, const struct gm_datapath_config *config, const char *lan,
                    const char *wan, struct router_report *out)
{
    bool user = config->backend == GM_BACKEND_USER;
    ask_source(firewall, lan, wan, user, out);
    ask_forward(firewall, lan, user ? config->tun : wan, true, false, !user, out);
    ask_forward(firewall, user ? config->tun : wan, lan, false, !user, false, out);
}

/* Unlisted uplinks matter only while they stand in for the WAN interface. */
static void look_at_firewall(const struct gm_datapath_config *config, const struct topology *topology,
                             struct router_report *out)
{
    struct firewall *firewall = NULL;
    bool user = config->backend == GM_BACKEND_USER;
    err_t err = firewall_read(&firewall);
    out->whole = err == E_OK || err == E_UNSUPPORTED;
    if (err != E_OK)
        return;
    for (size_t i = 0; i < 1 + config->more_wan_count; i++) {
        const char *wan = gm_config_wan(config, i);
        ask_in(firewall, wan, user, out);
        for (size_t k = 0; k < config->lan_count; k++)
            ask_lan(firewall, config, config->lan[k], wan, out);
    }
    const struct topology_link *wan = topology_find(topology, config->wan);
    for (size_t i = 0; i < topology->link_count && (wan == NULL || !wan->has_route[0]); i++) {
        const struct topology_link *link = &topology->links[i];
        if (link->role != LINK_TRANSIT || !link->has_default)
            continue;
        ask_in(firewall, link->name, user, out);
        ask_lan(firewall, config, config->lan[0], link->name, out);
    }
    firewall_free(firewall);
}

/* The result is empty if the kernel cannot be queried. The caller frees it. */
static struct topology *read_topology(const struct gm_datapath_config *config)
{
    struct topology *topology = calloc(1, sizeof(*topology));
    struct netlink_socket *route = NULL;
    if (topology != NULL && netlink_socket_open(&route, NETLINK_ROUTE, 0) == E_OK)
        IGNORE(topology_read(topology, config, route, NULL));
    netlink_socket_close(route);
    return topology;
}

void router_look(const struct gm_config *config, bool devices, struct router_report *out)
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
    struct topology *topology = read_topology(&config->datapath);
    out->whole = topology != NULL;
    if (topology == NULL)
        return;
    look_at_firewall(&config->datapath, topology, out); /* explain shows only the first finding. */
    look_at_uplinks(&config->datapath, topology, out);
    look_at_rules(&config->datapath, out);
    free(topology);
}
