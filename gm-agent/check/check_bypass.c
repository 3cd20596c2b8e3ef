/* check_bypass.c - finds drop rules that miss protected traffic, because the backend shows another interface.
 * A finding needs a witness: a protected packet that is certainly dropped only with its real interfaces. */
#include <netinet/in.h> /* It must precede the kernel's headers. */

#include <linux/netfilter.h>
#include <string.h>

#include "gm-agent/check/advice.h"
#include "gm-agent/datapath/packet/ip_fields.h"
#include "gm-agent/firewall/firewall_ruleset.h"

enum { ORDINARY_PORT = 49731, WITNESS_MAX = 256 /* For each path. */ };
enum { ROUTED_NETWORK_MAX = 8 }; /* Behind each LAN. Further ones are not checked. */

struct path {
    unsigned hook;
    bool inbound;
    const char *lan, *uplink, *shown;
    struct selector hosts; /* All traffic of the LAN in this direction. */
};

static struct firewall_packet as_shown(const struct path *path, struct firewall_packet packet)
{
    *(path->inbound ? &packet.in : &packet.out) = path->shown;
    return packet;
}

static struct prefix host_of(const struct firewall_packet *packet, bool source)
{
    struct prefix host = {.addr.family = packet->ipv6 ? AF_INET6 : AF_INET, .bits = packet->ipv6 ? 128 : 32};
    const size_t at = packet->ipv6 ? SRC6_AT : SRC_AT, len = host.bits / 8;
    memcpy(host.addr.bytes, packet->header + at + (source ? 0 : len), len);
    return host;
}

static bool is_protected(const struct check *check, const struct path *path,
                         const struct firewall_packet *packet)
{
    const uint8_t *ports = packet->header + PORTS_AT;
    const struct selector flow = {host_of(packet, true), host_of(packet, false), packet->header[PROTOCOL_AT],
                                  field_u16(ports), .dst_port = field_u16(ports + 2)};
    return selector_covers(&path->hosts, &flow) &&
           router_protects(&check->router, &flow, &(struct selector){}) &&
           !router_is_connected(check->router.topology, path->inbound ? &flow.src.addr : &flow.dst.addr);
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

/* The firewall sees ESP with its real uplink, and may stop the traffic there. */
static bool drops_esp(struct firewall *firewall, const struct path *path, struct firewall_packet packet)
{
    struct firewall_place at;
    packet.header[PROTOCOL_AT] = IPPROTO_ESP;
    packet.to_ipsec = packet.from_ipsec = false;
    packet.master = *(path->inbound ? &packet.out : &packet.in) = nullptr;
    return firewall_drops(firewall, path->inbound ? NF_INET_PRE_ROUTING : NF_INET_POST_ROUTING, &packet,
                          &at) ||
           (path->inbound && firewall_drops(firewall, NF_INET_LOCAL_IN, &packet, &at));
}

/* True for an unlisted uplink that has the default route, while the other site has a route of its own. */
static bool is_internet_line(const struct check *check, const struct path *path,
                             const struct firewall_packet *packet)
{
    const struct topology *topology = check->router.topology;
    const struct topology_link *uplink = topology_find(topology, path->uplink);
    const struct prefix remote = host_of(packet, path->inbound);
    const struct addr *source =
        topology_lan_address(topology, path->inbound ? &path->hosts.dst : &path->hosts.src);
    return uplink != nullptr && uplink->role == LINK_TRANSIT && topology_has_routes(topology, LINK_WAN) &&
           uplink->index == topology->default_route[packet->ipv6].index &&
           check_link_to(check, source, &remote.addr) != uplink;
}

static struct firewall_packet ordinary_packet(const struct check *check, const struct path *path,
                                              struct selector flow)
{
    flow.src = advice_host(flow.src);
    flow.dst = advice_host(flow.dst);
    flow.src_port = flow.src_port != 0 ? flow.src_port : ORDINARY_PORT;
    flow.dst_port = flow.dst_port != 0 ? flow.dst_port : ORDINARY_PORT;
    struct firewall_packet packet = path->inbound ? advice_packet(path->uplink, path->lan, &flow)
                                                  : advice_packet(path->lan, path->uplink, &flow);
    packet.to_us = path->hook == NF_INET_LOCAL_IN;
    *(path->inbound ? &packet.from_ipsec : &packet.to_ipsec) = check->router.backend == GM_BACKEND_XFRM;
    if (check->router.topology->vrf[0] != '\0' && path->hook != NF_INET_PRE_ROUTING)
        packet.master = check->router.topology->vrf;
    return packet;
}

/* Finds a protected packet that the rule drops, trying each permit entry. */
static bool find_witness(const struct check *check, const struct path *path, struct nftnl_rule *rule,
                         struct firewall_packet *out)
{
    struct firewall_verdict verdict;
    for (size_t i = 0; i < check->router.acl_count && check->facts->firewall->steps++ < FIREWALL_STEP_MAX;
         i++) {
        if (check->router.acl[i].deny || !selector_meets(&check->router.acl[i], &path->hosts))
            continue;
        *out = ordinary_packet(check, path, selector_intersection(&check->router.acl[i], &path->hosts));
        firewall_fit(check->facts->firewall, rule, out);
        if (firewall_follow(check->facts->firewall, rule, out, &verdict) != MATCH_YES ||
            verdict.outcome != MAY_DROP)
            return false;
        if (is_protected(check, path, out))
            return true;
    }
    return false;
}

static void check_path(const struct check *check, struct path path)
{
    struct firewall *firewall = check->facts->firewall;
    struct firewall_verdict verdict;
    struct firewall_place at;
    struct selector flow;
    if (strcmp(path.uplink, path.shown) == 0 || !router_protects(&check->router, &path.hosts, &flow))
        return;
    struct firewall_packet ordinary = ordinary_packet(check, &path, flow), real;
    const bool drops_all = firewall_drops(firewall, path.hook, &ordinary, &at);
    const bool deliberate = drops_all && admits_tun(firewall, &path, &ordinary);
    for (size_t i = 0, tried = 0; i < firewall->rule_count && tried < WITNESS_MAX; i++) {
        struct nftnl_rule *rule = firewall->rules[i];
        if (firewall->reported[i] || !find_witness(check, &path, rule, &real))
            continue;
        const struct firewall_packet shown = as_shown(&path, real);
        if (deliberate && (firewall_follow(firewall, rule, &ordinary, &verdict) != MATCH_NO ||
                           firewall_follow(firewall, rule, &shown, &verdict) != MATCH_NO))
            continue;
        tried++;
        if (firewall_drops(firewall, path.hook, &shown, &at) || drops_esp(firewall, &path, real) ||
            !firewall_drops(firewall, path.hook, &real, &at) || firewall->decider != rule)
            continue;
        /* On that line, only a rule for all their traffic is meant for other sites, in case a route is lost. */
        if (is_internet_line(check, &path, &real) && !(drops_all && real.to_ipsec))
            continue;
        firewall->reported[i] = true;
        finding_add(check->out, FINDING_DROP_RULE_BYPASSED,
                    "a firewall drop rule in chain %.40s of table %.24s misses protected traffic %s %s, "
                    "which appears on %s: repeat it for that interface, %s",
                    nftnl_rule_get_str(rule, NFTNL_RULE_CHAIN), at.table, path.inbound ? "from" : "to",
                    path.uplink, path.shown,
                    real.to_ipsec ? "or drop the ESP in postrouting"
                                  : "before any rule that accepts the traffic");
    }
}

static void check_network(const struct check *check, const char *lan, const char *uplink, const char *shown,
                          struct prefix network)
{
    const struct gm_datapath_config *config = check->router.config;
    const char *vrf = check->router.topology->vrf;
    const struct selector sent = {.src = network, .dst.addr.family = network.addr.family};
    check_path(check, (struct path){NF_INET_FORWARD, false, lan, uplink, shown, sent});
    check_path(check, (struct path){NF_INET_POST_ROUTING, false, lan, uplink, shown, sent});
    check_path(check, (struct path){NF_INET_LOCAL_OUT, false, nullptr, uplink, shown, sent});
    if (check->router.backend == GM_BACKEND_USER) {
        check_path(check,
                   (struct path){NF_INET_PRE_ROUTING, true, nullptr, uplink, shown, selector_mirror(&sent)});
        check_path(check,
                   (struct path){NF_INET_LOCAL_IN, true, nullptr, uplink, shown, selector_mirror(&sent)});
        check_path(check, (struct path){NF_INET_FORWARD, true, lan, uplink, shown, selector_mirror(&sent)});
    } else if (vrf[0] != '\0') {
        /* Decrypted packets show only the VRF device. */
        check_path(check,
                   (struct path){NF_INET_LOCAL_IN, true, nullptr, uplink, vrf, selector_mirror(&sent)});
        check_path(check, (struct path){NF_INET_FORWARD, true, lan, uplink, vrf, selector_mirror(&sent)});
    } else if (!config->own_by_routes) {
        /* Unbound sockets are routed to the agent's device at first. */
        check_path(check, (struct path){NF_INET_LOCAL_OUT, false, nullptr, uplink, config->tun, sent});
    }
}

void check_bypass(const struct check *check, const char *lan, const char *uplink, const char *shown)
{
    const struct topology *topology = check->router.topology;
    for (size_t i = 0; i < topology->address_count; i++)
        if (strcmp(topology->links[topology->addresses[i].link].name, lan) == 0)
            check_network(check, lan, uplink, shown, topology->addresses[i].network);
    const struct lan_routes *routes = check->router.lan_routes;
    const struct topology_link *link = topology_find(topology, lan);
    for (size_t i = 0, count = 0; routes != nullptr && link != nullptr && i < routes->count; i++)
        if (routes->indexes[i] == link->index && routes->networks[i].bits != 0 &&
            count++ < ROUTED_NETWORK_MAX)
            check_network(check, lan, uplink, shown, routes->networks[i]);
}
