#include "gm-agent/check/advice.h"

#include <netinet/in.h> /* It must precede the kernel's headers. */

#include <inttypes.h>
#include <linux/netfilter.h>
#include <stdio.h>
#include <string.h>

#include "base/text/ip_protocol.h"
#include "base/text/text_append.h"
#include "gm-agent/datapath/packet/ip_fields.h"
#include "gm-agent/datapath/packet/policy.h"
#include "gm-agent/datapath/xfrm/xfrm_probe.h"
#include "gm-agent/firewall/firewall_ruleset.h"

static void put_prefix(struct firewall_packet *packet, size_t at, const struct prefix *prefix)
{
    memcpy(packet->header + at, prefix->addr.bytes, packet->ipv6 ? 16 : 4);
    memset(packet->known + at, true, prefix->addr.family == AF_INET || packet->ipv6 ? prefix->bits / 8 : 0);
}

static void put_port(struct firewall_packet *packet, size_t at, uint16_t port)
{
    field_put_u16(packet->header + at, port);
    memset(packet->known + at, port != 0, sizeof(port));
}

struct firewall_packet advice_packet(const char *in, const char *out, const struct selector *flow)
{
    struct firewall_packet packet = {.in = in, .out = out, .header = {[0] = 0x45, [8] = 62}};
    packet.header[PROTOCOL_AT] = flow->protocol != 0 ? flow->protocol : IPPROTO_TCP;
    packet.known[0] = packet.known[PROTOCOL_AT] = true;
    packet.ipv6 = flow->src.addr.family == AF_INET6;
    put_prefix(&packet, packet.ipv6 ? SRC6_AT : SRC_AT, &flow->src);
    put_prefix(&packet, packet.ipv6 ? DST6_AT : DST_AT, &flow->dst);
    put_port(&packet, PORTS_AT, flow->src_port);
    put_port(&packet, PORTS_AT + 2, flow->dst_port);
    return packet;
}

struct prefix advice_host(struct prefix network)
{
    static const uint8_t filler[] = {203, 181, 173, 157};
    uint8_t mask[16];
    prefix_mask(&network, mask);
    for (size_t i = 0; i < addr_len(&network.addr); i++)
        network.addr.bytes[i] |= (uint8_t)(filler[i % sizeof(filler)] & ~mask[i]);
    return (struct prefix){network.addr, (uint8_t)(8 * addr_len(&network.addr))};
}

/* These programs replace their rules at each reload, so a command that inserts one would not last. */
static const char *manager_of(const struct firewall *firewall, const struct firewall_place *at)
{
    for (size_t i = 0; i < firewall->chain_count && at->chain[0] >= 'A' && at->chain[0] <= 'Z'; i++)
        if (strcmp(nftnl_chain_get_str(firewall->chains[i], NFTNL_CHAIN_NAME), "ufw-user-input") == 0)
            return "ufw";
    return strcmp(at->table, "firewalld") == 0 ? "firewalld" : nullptr;
}

static bool is_legacy(const struct firewall_place *at)
{
    return strncmp(at->table, FIREWALL_LEGACY, sizeof(FIREWALL_LEGACY) - 1) == 0;
}

static bool is_iptables(const struct firewall_place *at)
{
    const bool has_table = strcmp(at->table, "filter") == 0 || strcmp(at->table, "nat") == 0;
    return is_legacy(at) ||
           (strcmp(at->family, "ip") == 0 && has_table && at->chain[0] >= 'A' && at->chain[0] <= 'Z');
}

/* Reports "what: COMMAND" in the syntax of the program that wrote the table. in may be nullptr. */
static struct host_finding *name_rule(const struct check *check, enum host_finding_id id, const char *what,
                                      const struct firewall_place *at, const char *in, const char *nft,
                                      const char *iptables)
{
    struct firewall *firewall = check->facts->firewall;
    struct host_finding *added;
    const bool legacy = is_legacy(at), old = is_iptables(at);
    const bool hidden = at->master != nullptr && in != nullptr && strcmp(in, at->master) != 0;
    const char *key = old ? "-i" : hidden ? "meta sdifname" : "iifname";
    char input[ROUTER_TEXT_MAX / 4] = "";
    if (in != nullptr)
        snprintf(input, sizeof(input), "%s %s ", key, in);
    const struct firewall_position *remedy = &at->remedy;
    const bool appends = remedy->kind == POSITION_LAST;
    char position[sizeof(" handle 18446744073709551615")] = "";
    if (remedy->kind == POSITION_BEFORE_RULE && old)
        snprintf(position, sizeof(position), " %u", firewall_rule_number(firewall, remedy->rule));
    else if (remedy->kind == POSITION_BEFORE_RULE)
        snprintf(position, sizeof(position), " handle %" PRIu64,
                 nftnl_rule_get_u64(firewall->rules[remedy->rule], NFTNL_RULE_HANDLE));
    const char *manager = manager_of(firewall, at);
    if (manager != nullptr)
        added = finding_add(check->out, id, "%s: add the rules for %s from docs/network/firewall.md", what,
                            manager);
    else if (remedy->kind == POSITION_NONE)
        added = finding_add(check->out, id,
                            "%s: chain %s is shared, so add a rule by hand; see docs/network/firewall.md",
                            what, remedy->chain);
    else if (old && hidden) /* A rule for the VRF device would also open the uplinks. */
        added =
            finding_add(check->out, id,
                        "%s: iptables sees the VRF %s as its input interface; see docs/network/firewall.md",
                        what, at->master);
    else if (old)
        added = finding_add(check->out, id, "%s: iptables%s -t %s %s %s%s %s%s -j ACCEPT", what,
                            legacy ? "-legacy" : "", at->table + (legacy ? strlen(FIREWALL_LEGACY) : 0),
                            appends ? "-A" : "-I", remedy->chain, position, input, iptables);
    else
        added = finding_add(check->out, id, "%s: nft %s rule %s %s %s%s %s%s accept", what,
                            appends ? "add" : "insert", at->family, at->table, remedy->chain, position, input,
                            nft);
    if (remedy->kind == POSITION_BEFORE_RULE && added != nullptr)
        firewall->suggested[remedy->rule]++;
    return added;
}

void advice_own(const struct check *check, enum host_finding_id id, const char *traffic, const char *in,
                const char *out, struct selector flow)
{
    const bool esp = flow.protocol == IPPROTO_ESP;
    struct firewall_packet packet = advice_packet(in, out, &flow);
    struct firewall_place at;
    char what[96], nft[96], old[96], group[ADDR_TEXT_MAX];
    packet.to_ipsec = flow.dst_port == XFRM_PROBE_PORT;
    /* With "user", inbound ESP is still addressed to a host. */
    packet.to_us = in != nullptr && flow.dst.bits == 0 && (!esp || check->router.backend != GM_BACKEND_USER);
    if (!firewall_drops(check->facts->firewall, in != nullptr ? NF_INET_LOCAL_IN : NF_INET_LOCAL_OUT, &packet,
                        &at) &&
        !firewall_drops(check->facts->firewall, in != nullptr ? NF_INET_PRE_ROUTING : NF_INET_POST_ROUTING,
                        &packet, &at))
        return;
    snprintf(what, sizeof(what), "the firewall drops %s %s %s", traffic, in != nullptr ? "from" : "to",
             in != nullptr ? in : out);
    snprintf(nft, sizeof(nft), "udp dport %u", flow.dst_port);
    snprintf(old, sizeof(old), "-p udp --dport %u", flow.dst_port);
    if (addr_is_multicast(&flow.dst.addr)) {
        snprintf(nft, sizeof(nft), "ip daddr %s udp dport 848", addr_format(&flow.dst.addr, group));
        snprintf(old, sizeof(old), "-d %s -p udp --dport 848", group);
    }
    name_rule(check, id, what, &at, in, esp ? "meta l4proto esp" : nft, esp ? "-p esp" : old);
}

enum { MATCH_TEXT_MAX = 128 }; /* Holds any IPv4 flow. */

/* Writes the match for an IPv4 flow, in the syntax of nft or of iptables. */
static void describe_flow(const struct selector *flow, bool nft, char out[MATCH_TEXT_MAX])
{
    char src[PREFIX_TEXT_MAX], dst[PREFIX_TEXT_MAX], protocol[IP_PROTOCOL_TEXT_MAX];
    snprintf(out, MATCH_TEXT_MAX, nft ? " ip saddr %s ip daddr %s" : " -s %s -d %s",
             prefix_format(&flow->src, src), prefix_format(&flow->dst, dst));
    if (ip_protocol_has_ports(flow->protocol))
        text_append(out, MATCH_TEXT_MAX, nft ? " ip protocol %s" : " -p %s",
                    ip_protocol_format(flow->protocol, protocol));
    else if (flow->protocol != 0)
        text_append(out, MATCH_TEXT_MAX, nft ? " ip protocol %u" : " -p %u", flow->protocol);
    if (flow->src_port != 0)
        text_append(out, MATCH_TEXT_MAX, nft ? " th sport %u" : " --sport %u", flow->src_port);
    if (flow->dst_port != 0)
        text_append(out, MATCH_TEXT_MAX, nft ? " th dport %u" : " --dport %u", flow->dst_port);
}

struct host_finding *advice_path(const struct check *check, enum host_finding_id id, const char *traffic,
                                 const struct firewall_packet *packet, const struct selector *flow)
{
    struct firewall *firewall = check->facts->firewall;
    struct firewall_place at;
    char nft_match[MATCH_TEXT_MAX] = "", old_match[MATCH_TEXT_MAX] = "";
    char what[ROUTER_TEXT_MAX], nft[ROUTER_TEXT_MAX], old[ROUTER_TEXT_MAX];
    if (flow != nullptr) {
        describe_flow(flow, true, nft_match);
        describe_flow(flow, false, old_match);
    }
    if (packet->from_ipsec || packet->to_ipsec) {
        snprintf(nft_match, sizeof(nft_match), " %s ipsec exists", packet->to_ipsec ? "rt" : "meta");
        snprintf(old_match, sizeof(old_match), " -m policy --dir %s --pol ipsec",
                 packet->to_ipsec ? "out" : "in");
    }
    if (packet->in == nullptr && firewall_masquerades(firewall, packet, &at))
        snprintf(what, sizeof(what), "the firewall masquerades %s to %s", traffic, packet->out);
    else if (packet->in != nullptr && firewall_drops(firewall, NF_INET_FORWARD, packet, &at))
        snprintf(what, sizeof(what), "the firewall drops %s from %s to %s", traffic, packet->in, packet->out);
    else
        return nullptr;
    snprintf(nft, sizeof(nft), "oifname %s%s", packet->out, nft_match);
    snprintf(old, sizeof(old), "-o %s%s", packet->out, old_match);
    /* The output interface of a packet that is about to be encrypted changes when an uplink fails. */
    return name_rule(check, id, what, &at, packet->in, packet->to_ipsec ? nft_match + 1 : nft,
                     packet->to_ipsec ? old_match + 1 : old);
}

void advice_guests(const struct check *check, const struct topology_address *guests,
                   const struct firewall_place *at, const struct addr *to)
{
    const char *bridge = check->router.topology->links[guests->link].name;
    const bool is_xfrm = check->router.backend == GM_BACKEND_XFRM;
    const char *tun = is_xfrm ? "" : check->router.config->tun;
    char network[PREFIX_TEXT_MAX], address[ADDR_TEXT_MAX];
    prefix_format(&guests->network, network);
    addr_format(to, address);
    if (is_iptables(at))
        finding_add(
            check->out, FINDING_GUESTS_MASQUERADED,
            "masquerading cuts the guests on %s off from other sites: iptables%s -t nat -I %s -s %s %s%s "
            "-j SNAT --to-source %s",
            bridge, is_legacy(at) ? "-legacy" : "", at->chain, network,
            is_xfrm ? "-m policy --dir out --pol ipsec" : "-o ", tun, address);
    else
        finding_add(
            check->out, FINDING_GUESTS_MASQUERADED,
            "masquerading cuts the guests on %s off from other sites: nft insert rule %s %s %s ip saddr %s "
            "%s%s snat ip to %s",
            bridge, at->family, at->table, at->chain, network, is_xfrm ? "rt ipsec exists" : "oifname ", tun,
            address);
}
