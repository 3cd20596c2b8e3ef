/* router_bypass.c - finds drop rules that miss protected traffic, because the backend shows another interface.
 * A finding needs a witness: a protected packet that is certainly dropped only with its real interfaces. */
#include <netinet/in.h> /* It must precede the kernel's headers. */

#include <linux/netfilter.h>
#include <string.h>

#include "gm-agent/router/firewall_parts.h"
#include "gm-agent/router/router_checks.h"

enum { ORDINARY_PORT = 49731, WITNESS_MAX = 256 /* For each path. */ };

struct path {
    unsigned hook;
    bool inbound;
    const char *lan, *uplink, *shown;
    struct selector hosts; /* All traffic of the LAN in this direction. */
};

/* An address of the network that no rule is likely to name. */
static struct prefix ordinary_host(struct prefix network)
{
    static const uint8_t filler[] = {203, 181, 173, 157};
    uint8_t mask[16];
    prefix_mask(&network, mask);
    for (size_t i = 0; i < sizeof(filler); i++)
        network.addr.bytes[i] |= (uint8_t)(filler[i] & ~mask[i]);
    return (struct prefix){network.addr, 32};
}

static struct firewall_packet as_shown(const struct path *path, struct firewall_packet packet)
{
    *(path->inbound ? &packet.in : &packet.out) = path->shown;
    return packet;
}

static bool is_protected(const struct router_check *check, const struct path *path, const uint8_t *header)
{
    const uint8_t *src = header + SRC_AT, *dst = header + DST_AT, *ports = header + PORTS_AT;
    const struct selector flow = {{addr_v4(src[0], src[1], src[2], src[3]), 32},
                                  {addr_v4(dst[0], dst[1], dst[2], dst[3]), 32},
                                  header[PROTOCOL_AT],
                                  (uint16_t)(ports[0] << 8 | ports[1]),
                                  .dst_port = (uint16_t)(ports[2] << 8 | ports[3])};
    return selector_covers(&path->hosts, &flow) && router_protects(check, &flow, &(struct selector){0}) &&
           !router_is_connected(check->topology, path->inbound ? &flow.src.addr : &flow.dst.addr);
}

/* True if a rule is meant for the TUN device, as in the manual. It deliberately overrides a catch-all drop. */
static bool admits_tun(struct firewall *firewall, const struct path *path, const struct firewall_packet *real)
{
    const struct firewall_packet shown = as_shown(path, *real);
    struct firewall_verdict verdict;
    for (size_t i = 0; i < firewall->rule_count && !real->to_ipsec; i++)
        if (firewall_follow(firewall, firewall->rules[i], real, &verdict) == MATCH_NO &&
            firewall_follow(firewall, firewall->rules[i], &shown, &verdict) != MATCH_NO)
            return true;
    return false;
}

/* With "xfrm", ESP shows its real uplink in postrouting. A rule for some ports of an Internet line is not meant
 * for other sites, unless they are routed there. */
static bool is_harmless(const struct router_check *check, const struct path *path,
                        struct firewall_packet real, const struct firewall_packet *ordinary)
{
    const uint8_t *dst = real.header + DST_AT;
    const struct addr host = addr_v4(dst[0], dst[1], dst[2], dst[3]);
    const struct topology_link *uplink = topology_find(check->topology, path->uplink);
    const struct addr *source = topology_lan_address(check->topology, &path->hosts.src);
    struct firewall_place at;
    real.header[PROTOCOL_AT] = IPPROTO_ESP;
    real.in = NULL;
    real.to_ipsec = false;
    return firewall_drops(check->firewall, NF_INET_POST_ROUTING, &real, &at) ||
           (uplink != NULL && uplink->upstream && router_link_to(check->topology, source, &host) != uplink &&
            !firewall_drops(check->firewall, path->hook, ordinary, &at));
}

static void check_rules(const struct router_check *check, const struct path *path,
                        const struct firewall_packet *ordinary)
{
    struct firewall *firewall = check->firewall;
    struct firewall_verdict verdict;
    struct firewall_place at;
    const bool deliberate =
        admits_tun(firewall, path, ordinary) && firewall_drops(firewall, path->hook, ordinary, &at);
    for (size_t i = 0, tried = 0; i < firewall->rule_count && tried < WITNESS_MAX; i++) {
        struct nftnl_rule *rule = firewall->rules[i];
        struct firewall_packet real = *ordinary;
        firewall_fit(firewall, rule, &real);
        const struct firewall_packet shown = as_shown(path, real);
        if (firewall_follow(firewall, rule, &real, &verdict) != MATCH_YES || verdict.outcome != MAY_DROP ||
            !is_protected(check, path, real.header))
            continue;
        if (deliberate && (firewall_follow(firewall, rule, ordinary, &verdict) != MATCH_NO ||
                           firewall_follow(firewall, rule, &shown, &verdict) != MATCH_NO))
            continue;
        tried++;
        if (real.to_ipsec && is_harmless(check, path, real, ordinary))
            continue;
        if (!firewall_drops(firewall, path->hook, &shown, &at) &&
            firewall_drops(firewall, path->hook, &real, &at) && firewall->decider == rule)
            router_say(check->out,
                       "a firewall drop rule in chain %.40s of table %.24s misses protected traffic %s %s, "
                       "which appears on %s: repeat it for that interface, %s",
                       nftnl_rule_get_str(rule, NFTNL_RULE_CHAIN), at.table, path->inbound ? "from" : "to",
                       path->uplink, path->shown,
                       real.to_ipsec ? "or drop the ESP in postrouting"
                                     : "before any rule that accepts the traffic");
    }
}

static void check_path(const struct router_check *check, struct path path)
{
    struct selector flow;
    if (!router_protects(check, &path.hosts, &flow))
        return;
    flow.src = ordinary_host(flow.src);
    flow.dst = ordinary_host(flow.dst);
    flow.src_port = flow.src_port != 0 ? flow.src_port : ORDINARY_PORT;
    flow.dst_port = flow.dst_port != 0 ? flow.dst_port : ORDINARY_PORT;
    struct firewall_packet ordinary = path.inbound ? router_packet(path.uplink, path.lan, &flow)
                                                   : router_packet(path.lan, path.uplink, &flow);
    ordinary.to_us = path.hook == NF_INET_LOCAL_IN;
    ordinary.to_ipsec = check->config->backend == GM_BACKEND_XFRM;
    ordinary.master =
        check->topology->vrf[0] != '\0' && path.hook != NF_INET_PRE_ROUTING ? check->topology->vrf : NULL;
    check_rules(check, &path, &ordinary);
}

void router_look_bypass(const struct router_check *check, const char *lan, const char *uplink,
                        const char *shown)
{
    const struct selector sent = {.src = router_network(check->topology, lan), .dst.addr.family = AF_INET};
    if (strcmp(uplink, shown) == 0)
        return;
    check_path(check, (struct path){NF_INET_FORWARD, false, lan, uplink, shown, sent});
    check_path(check, (struct path){NF_INET_POST_ROUTING, false, lan, uplink, shown, sent});
    if (check->config->backend != GM_BACKEND_USER)
        return;
    check_path(check, (struct path){NF_INET_PRE_ROUTING, true, NULL, uplink, shown, selector_mirror(&sent)});
    check_path(check, (struct path){NF_INET_LOCAL_IN, true, NULL, uplink, shown, selector_mirror(&sent)});
    check_path(check, (struct path){NF_INET_FORWARD, true, lan, uplink, shown, selector_mirror(&sent)});
}
