/* check_rules.c - checks the router's policy rules and source addresses against protected traffic. */
#include <stdio.h>
#include <string.h>

#include "gm-agent/check/advice.h"
#include "gm-agent/datapath/user/steering_plan.h"

/* The user backend needs less room for its rules than xfrm does. */
static void check_rival(const struct check *check, bool ipv6)
{
    const struct rival_rule *rival = &check->facts->rivals[ipv6];
    if (rival->exists &&
        rival->priority < (check->router.backend == GM_BACKEND_USER ? STEERING_STEPS + 1 : rival->needed))
        finding_add(check->out, FINDING_RULE_PRECEDES_AGENT,
                    "%srouting rule %u precedes the agent's, so the router's own traffic that it routes to "
                    "other sites is dropped: use a priority of %u or more, or set a LAN address as src on "
                    "its routes",
                    ipv6 ? "IPv6 " : "", rival->priority, rival->needed);
}

static void check_esp_routing(const struct check *check)
{
    if (check->facts->unsupported_rule != 0)
        finding_add(
            check->out, FINDING_RULE_MISSES_ESP,
            "the policy rule with priority %u does not apply to ESP: rules on interfaces, protocols or "
            "ports cannot use not or goto, or select more than five tables; match by a mark instead",
            check->facts->unsupported_rule);
}

static uint16_t single_port(struct port_range range)
{
    return range.first == range.last ? range.first : 0;
}

static void check_lan(const struct check *check, const struct route_rule *rule, const char *lan,
                      const char *uplink)
{
    const struct selector routed = {rule->src, rule->dst, rule->ip_protocol, single_port(rule->src_ports),
                                    .dst_port = single_port(rule->dst_ports)};
    const struct selector hosts = {.src = router_network(check->router.topology, lan),
                                   .dst.addr.family = AF_INET};
    char traffic[64];
    if ((rule->iif[0] != '\0' && strcmp(rule->iif, lan) != 0) || !selector_meets(&routed, &hosts))
        return;
    const struct selector sent = selector_intersection(&routed, &hosts);
    snprintf(traffic, sizeof(traffic), "protected traffic under policy rule %u", rule->priority);
    for (size_t i = 0; i < check->router.acl_count; i++) {
        const struct selector flow = selector_intersection(&check->router.acl[i], &sent);
        if (check->router.acl[i].deny || !selector_meets(&check->router.acl[i], &sent) ||
            !router_protects(&check->router, &flow, &(struct selector){}))
            continue;
        const struct firewall_packet packet = advice_packet(lan, uplink, &flow);
        advice_path(check, FINDING_RULE_PATH_FILTERED, traffic, &packet, &flow);
    }
}

/* Traffic that such a rule routes to an uplink does not pass the TUN device. It is encrypted after the
 * firewall has forwarded it from the LAN to that uplink, and before source NAT. */
static void check_rule(const struct check *check, const struct route_rule *rule,
                       const struct topology_link *link)
{
    for (size_t k = 0; k < check->router.config->lan_count && check->facts->firewall != nullptr; k++)
        check_lan(check, rule, check->router.config->lan[k], link->name);
    /* ESP is delivered to the router, so its reverse path does not start at a LAN. */
    if (rule->iif[0] != '\0' && link->index != check->router.topology->default_route[0].index &&
        check_rp_filter(check, link->name) == '1')
        finding_add(check->out, FINDING_RP_FILTER_POLICY_RULE,
                    "rp_filter drops ESP from %s, which only policy rule %u selects: "
                    "sysctl -w net/ipv4/conf/%s/rp_filter=2",
                    link->name, rule->priority, link->name);
}

/* Most connections do not need the queue, so only an actual drop raises an alarm. */
static void check_bridges(const struct check *check)
{
    if (!check->facts->bridges_refuse)
        return;
    for (size_t i = 0; i < check->router.topology->link_count; i++) {
        const struct topology_link *link = &check->router.topology->links[i];
        if (link->bridge && link->role == LINK_LAN)
            finding_add(
                check->out,
                facts_device(check->facts, link->name)->was_refused ? FINDING_BRIDGE_DROPS
                                                                    : FINDING_BRIDGE_MAY_DROP,
                "br_netfilter drops connections from %s that a policy rule routes past %s, or that only "
                "source NAT makes protected: sysctl -w net.bridge.bridge-nf-call-ip{,6}tables=0",
                link->name, check->router.config->tun);
    }
}

void check_rules(const struct check *check)
{
    check_rival(check, false);
    check_rival(check, true);
    check_esp_routing(check);
    check_bridges(check);
    for (size_t i = 0; i < check->facts->rule_path_count; i++)
        check_rule(check, &check->facts->rule_paths[i].rule, check->facts->rule_paths[i].uplink);
}

/* Finds an address of the range that is not on a connected network, so that the range's route applies to it. */
static bool find_remote_address(const struct prefix *range, const struct topology *topology, struct addr *out)
{
    uint8_t mask[16];
    *out = range->addr;
    if (!router_is_connected(topology, out))
        return true;
    prefix_mask(range, mask);
    for (size_t i = 0; i < addr_len(out); i++)
        out->bytes[i] |= (uint8_t)~mask[i];
    return !router_is_connected(topology, out);
}

static void check_route_source(const struct check *check, const struct selector *entry)
{
    char range[PREFIX_TEXT_MAX], from[ADDR_TEXT_MAX], lan[ADDR_TEXT_MAX];
    const struct addr *own = topology_lan_address(check->router.topology, &entry->src);
    struct route_query query = {};
    struct table_route route;
    if (own == nullptr || !find_remote_address(&entry->dst, check->router.topology, &query.dst) ||
        !check->facts->find_route(&query, &route) || route.source.family == 0 ||
        prefix_has(&entry->src, &route.source))
        return;
    prefix_format(&entry->dst, range);
    finding_add(check->out, FINDING_ROUTE_LACKS_SOURCE,
                "locally originated traffic to %s leaves from %s, in cleartext: ip route replace %s via "
                "GATEWAY src %s",
                range, addr_format(&route.source, from), range, addr_format(own, lan));
}

/* With own_source = "routes", each permit entry needs a route that gives the router's packets a LAN address. */
void check_route_sources(const struct check *check)
{
    const struct router_check *router = &check->router;
    if (!router->config->own_by_routes || router->topology->vrf[0] != '\0')
        return;
    for (const struct selector *entry = router->acl; entry < router->acl + router->acl_count; entry++)
        if (!entry->deny && !addr_is_multicast(&entry->dst.addr))
            check_route_source(check, entry);
}
