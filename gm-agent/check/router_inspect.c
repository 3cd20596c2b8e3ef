/* router_inspect.c - passes the packets that a member needs through the firewall interpreter, and suggests rules. */
#include <netinet/in.h> /* It must precede the kernel's headers. */

#include <inttypes.h>
#include <linux/netfilter.h>
#include <stdio.h>
#include <string.h>

#include "base/text/ip_protocol.h"
#include "base/text/text_append.h"
#include "gm-agent/check/router_checks.h"
#include "gm-agent/datapath/packet/ip_fields.h"
#include "gm-agent/datapath/packet/policy.h"
#include "gm-agent/datapath/xfrm/xfrm_probe.h"
#include "gm-agent/firewall/firewall_parts.h"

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

struct firewall_packet router_packet(const char *in, const char *out, const struct selector *flow)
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

/* These programs replace their rules at each reload, so a command that inserts one would not last. */
static const char *manager_of(const struct firewall *firewall, const struct firewall_place *at)
{
    for (size_t i = 0; i < firewall->chain_count && at->chain[0] >= 'A' && at->chain[0] <= 'Z'; i++)
        if (strcmp(nftnl_chain_get_str(firewall->chains[i], NFTNL_CHAIN_NAME), "ufw-user-input") == 0)
            return "ufw";
    return strcmp(at->table, "firewalld") == 0 ? "firewalld" : NULL;
}

/* Reports "what: COMMAND" in the syntax of the program that wrote the table. in may be NULL. */
static void name_rule(struct firewall *firewall, struct router_report *out, const char *what,
                      const struct firewall_place *at, const char *in, const char *nft, const char *iptables)
{
    const bool legacy = strncmp(at->table, FIREWALL_LEGACY, sizeof(FIREWALL_LEGACY) - 1) == 0;
    bool old = strcmp(at->family, "ip") == 0 &&
               (strcmp(at->table, "filter") == 0 || strcmp(at->table, "nat") == 0) && at->chain[0] >= 'A' &&
               at->chain[0] <= 'Z';
    const bool hidden = at->master != NULL && in != NULL && strcmp(in, at->master) != 0;
    const char *key = legacy || old ? "-i" : hidden ? "meta sdifname" : "iifname";
    char input[ROUTER_TEXT_MAX / 4] = "";
    if (in != NULL)
        snprintf(input, sizeof(input), "%s %s ", key, in);
    const struct firewall_position *remedy = &at->remedy;
    const bool appends = remedy->kind == POSITION_LAST;
    const size_t count = out->count;
    char position[sizeof(" handle 18446744073709551615")] = "";
    if (remedy->kind == POSITION_BEFORE_RULE && (legacy || old))
        snprintf(position, sizeof(position), " %u", firewall_rule_number(firewall, remedy->rule));
    else if (remedy->kind == POSITION_BEFORE_RULE)
        snprintf(position, sizeof(position), " handle %" PRIu64,
                 nftnl_rule_get_u64(firewall->rules[remedy->rule], NFTNL_RULE_HANDLE));
    const char *manager = manager_of(firewall, at);
    if (manager != NULL)
        router_say(out, "%s: add the rules for %s from docs/network/firewall.md", what, manager);
    else if (remedy->kind == POSITION_NONE)
        router_say(out, "%s: chain %s is shared, so add a rule by hand; see docs/network/firewall.md", what,
                   remedy->chain);
    else if ((legacy || old) && hidden) /* A rule for the VRF device would also open the uplinks. */
        router_say(out, "%s: iptables sees the VRF %s as its input interface; see docs/network/firewall.md",
                   what, at->master);
    else if (legacy || old)
        router_say(out, "%s: iptables%s -t %s %s %s%s %s%s -j ACCEPT", what, legacy ? "-legacy" : "",
                   at->table + (legacy ? strlen(FIREWALL_LEGACY) : 0), appends ? "-A" : "-I", remedy->chain,
                   position, input, iptables);
    else
        router_say(out, "%s: nft %s rule %s %s %s%s %s%s accept", what, appends ? "add" : "insert",
                   at->family, at->table, remedy->chain, position, input, nft);
    if (remedy->kind == POSITION_BEFORE_RULE && out->count > count)
        firewall->suggested[remedy->rule]++;
}

/* Checks ESP or UDP that the router itself receives or sends. Either in or out is NULL. */
static void ask_own(const struct router_check *check, const char *traffic, const char *in, const char *out,
                    struct selector flow)
{
    const bool esp = flow.protocol == IPPROTO_ESP;
    struct firewall_packet packet = router_packet(in, out, &flow);
    struct firewall_place at;
    char what[96], nft[96], old[96], group[ADDR_TEXT_MAX];
    packet.to_ipsec = flow.dst_port == XFRM_PROBE_PORT;
    /* With "user", inbound ESP is still addressed to a host. */
    packet.to_us = in != NULL && flow.dst.bits == 0 && (!esp || check->backend != GM_BACKEND_USER);
    if (!firewall_drops(check->firewall, in != NULL ? NF_INET_LOCAL_IN : NF_INET_LOCAL_OUT, &packet, &at) &&
        !firewall_drops(check->firewall, in != NULL ? NF_INET_PRE_ROUTING : NF_INET_POST_ROUTING, &packet,
                        &at))
        return;
    snprintf(what, sizeof(what), "the firewall drops %s %s %s", traffic, in != NULL ? "from" : "to",
             in != NULL ? in : out);
    snprintf(nft, sizeof(nft), "udp dport %u", flow.dst_port);
    snprintf(old, sizeof(old), "-p udp --dport %u", flow.dst_port);
    if (addr_is_multicast(&flow.dst.addr)) {
        snprintf(nft, sizeof(nft), "ip daddr %s udp dport 848", addr_format(&flow.dst.addr, group));
        snprintf(old, sizeof(old), "-d %s -p udp --dport 848", group);
    }
    name_rule(check->firewall, check->out, what, &at, in, esp ? "meta l4proto esp" : nft,
              esp ? "-p esp" : old);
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
    /* The output interface of a packet that is about to be encrypted changes when an uplink fails. */
    name_rule(firewall, out, what, &at, packet->in, packet->to_ipsec ? nft_match + 1 : nft,
              packet->to_ipsec ? old_match + 1 : old);
}

/* With "xfrm", outbound packets show the first listed uplink that is up, whichever uplink they take.
 * If none is up, they show the one with the preferred default route. */
static const char *shown_uplink(const struct router_check *check, const char *uplink)
{
    const struct topology *topology = check->topology;
    if (check->backend != GM_BACKEND_XFRM)
        return uplink;
    for (size_t i = 0; i <= check->config->more_wan_count; i++) {
        const struct topology_link *link = topology_find(topology, gm_config_wan(check->config, i));
        if (link != NULL && link->up)
            return link->name;
    }
    const struct topology_link *preferred = topology_find_index(topology, topology->default_route[0].index);
    return preferred != NULL && preferred->role == LINK_TRANSIT ? preferred->name : uplink;
}

/* Marks the findings from position first on as blocking protected traffic. */
static void mark_blocking(struct router_report *out, size_t first, enum finding_effect effect)
{
    for (size_t i = first; i < out->count; i++)
        out->kinds[i] = effect;
}

static bool may_forward(const struct router_check *check, const struct firewall_packet *packet)
{
    return !firewall_drops(check->firewall, NF_INET_FORWARD, packet, &(struct firewall_place){0});
}

/* With "user", the uplink sees only ESP, which is untracked and so exempt from NAT. */
static void ask_lan(const struct router_check *check, const char *lan, const char *uplink)
{
    const bool user = check->backend == GM_BACKEND_USER;
    const char *tun = check->config->tun, *shown = shown_uplink(check, uplink);
    const struct selector sent = {.src = router_network(check->topology, lan)};
    const struct selector received = selector_mirror(&sent);
    struct firewall_packet outbound = router_packet(lan, user ? tun : shown, &sent);
    struct firewall_packet inbound = router_packet(user ? tun : uplink, lan, &received);
    const struct firewall_packet cleartext = router_packet(uplink, lan, &received);
    struct firewall_packet leaving = router_packet(NULL, shown, &sent);
    if (!user && check->topology->vrf[0] != '\0') /* The kernel passes decrypted packets to the VRF device. */
        inbound.in = check->topology->vrf;
    leaving.to_ipsec = outbound.to_ipsec = inbound.from_ipsec = !user;
    const size_t first = check->out->count;
    ask_own(check, "outbound ESP", NULL, shown, (struct selector){sent.src, .protocol = IPPROTO_ESP});
    if (!user)
        router_ask_path(check->firewall, "protected traffic", &leaving, NULL, check->out);
    router_ask_path(check->firewall, "protected traffic", &outbound, NULL, check->out);
    const size_t first_inbound = check->out->count;
    router_ask_path(check->firewall, "protected traffic", &inbound, NULL, check->out);
    if (router_protects_lan(check, lan)) {
        mark_blocking(check->out, first, FINDING_BLOCKS);
        inbound.is_reply = true;
        /* A site that accepts connections in cleartext would lose them at the next step of a rollout. */
        if (first_inbound < check->out->count && may_forward(check, &inbound) &&
            !(check->sends_cleartext && may_forward(check, &cleartext)))
            mark_blocking(check->out, first_inbound, FINDING_BLOCKS_NEW);
    }
    router_look_bypass(check, lan, uplink, outbound.out);
}

static void ask_uplink(const struct router_check *check, const char *uplink)
{
    struct selector rekey = {.protocol = IPPROTO_UDP, GDOI_PORT, GDOI_PORT};
    const size_t first = check->out->count;
    ask_own(check, "ESP", uplink, NULL, (struct selector){.protocol = IPPROTO_ESP});
    if (policy_acl_has_family(check->acl, check->acl_count, AF_INET))
        mark_blocking(check->out, first, FINDING_BLOCKS);
    ask_own(check, "rekeys", uplink, NULL, rekey);
    rekey.dst = (struct prefix){check->rekey_group, 32};
    if (check->rekey_group.family == AF_INET)
        ask_own(check, "multicast rekeys", uplink, NULL, rekey);
    for (size_t i = 0; i < check->config->lan_count; i++)
        ask_lan(check, check->config->lan[i], uplink);
}

/* The firewall must admit traffic only while no listed uplink has a route. Its drop rules matter at any time. */
static void ask_unlisted(const struct router_check *check, const struct topology_link *link)
{
    if ((link->has_default[0] || link->has_default[1]) && !router_wan_is_routed(check->topology))
        ask_uplink(check, link->name);
    else
        for (size_t i = 0; i < check->config->lan_count; i++)
            router_look_bypass(check, check->config->lan[i], link->name,
                               backend_traits(check->backend)->uses_tun ? check->config->tun
                                                                        : shown_uplink(check, link->name));
}

static void ask_probes(const struct router_check *check)
{
    char device[GM_DEVICE_MAX + 1];
    snprintf(device, sizeof(device), "%sp", check->config->tun);
    ask_own(check, "the probes that AES-GCM sends", NULL, device,
            (struct selector){.protocol = IPPROTO_UDP, .dst_port = XFRM_PROBE_PORT});
    ask_own(check, "the ESP probes that AES-GCM sends", NULL, device,
            (struct selector){.protocol = IPPROTO_ESP});
}

static void ask_firewall(const struct router_check *check)
{
    const struct topology *topology = check->topology;
    const struct topology_link *to_server = router_link_to(topology, NULL, &check->server.addr);
    const struct selector registration = {
        .dst = {check->server.addr, 32}, IPPROTO_UDP, GDOI_PORT, check->server.port};
    if (to_server != NULL && check->server.addr.family == AF_INET)
        ask_own(check, "registrations", NULL, to_server->name, registration);
    for (size_t i = 0; i <= check->config->more_wan_count; i++)
        ask_uplink(check, gm_config_wan(check->config, i));
    for (size_t i = 0; i < topology->link_count; i++)
        if (topology->links[i].role == LINK_TRANSIT)
            ask_unlisted(check, &topology->links[i]);
    if (check->backend == GM_BACKEND_XFRM && !check->uses_cbc)
        ask_probes(check);
    if (check->out->count > ROUTER_LINE_MAX / 2) { /* Many interfaces must not crowd out the other checks. */
        check->out->count = ROUTER_LINE_MAX / 2;
        router_say(check->out, "the firewall has further conflicts: correct these, and repeat the check");
    }
    router_look_nat(check);
    check->out->firewall_digest = firewall_forwarding_digest(check->firewall);
    check->out->legacy_unread = check->firewall->legacy_unread;
}

void router_inspect(struct router_check check)
{
    if (check.config->backend == GM_BACKEND_NONE)
        return;
    err_t err = firewall_read(check.topology->vrf, &check.firewall);
    if (err == E_OK)
        ask_firewall(&check);
    router_look(&check);
    router_look_modem(&check);
    router_look_routing(&check);
    if (err == E_LIMIT || (err == E_OK && check.firewall->steps > FIREWALL_STEP_MAX))
        router_say(check.out, "cannot read the firewall rules; there are too many, so check them by hand");
    else if (err != E_OK && err != E_UNSUPPORTED)
        router_say(check.out, "cannot read the firewall rules; %s",
                   err == E_PERMISSION ? "run this check as root" : err_text(err));
    firewall_free(check.firewall);
}
