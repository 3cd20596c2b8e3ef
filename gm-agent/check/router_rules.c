/* router_rules.c - checks the router's policy rules against protected traffic. */
#include <linux/rtnetlink.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gm-agent/check/router_checks.h"
#include "gm-agent/datapath/kernel/conntrack.h"
#include "gm-agent/datapath/kernel/esp_routing.h"
#include "gm-agent/datapath/kernel/local_source.h"
#include "gm-agent/datapath/user/queue_table.h"
#include "gm-agent/datapath/user/steering_plan.h"

/* The user backend needs less room for its rules than xfrm does. */
static void check_source(const struct router_check *check, struct netlink_socket *netlink, uint8_t family)
{
    struct local_source_position position;
    const struct datapath_state state = {
        .topology = check->topology, .selectors = check->acl, .selector_count = check->acl_count};
    if (!check->config->own_by_routes && check->topology->vrf[0] == '\0' &&
        local_source_find_position(netlink, &state, family, &position) == E_OK &&
        position.rival < (check->backend == GM_BACKEND_USER ? STEERING_STEPS + 1 : position.needed))
        router_find(check->out, FINDING_SOURCE,
                    "%srouting rule %u precedes the agent's, so the router's own traffic that it routes to "
                    "other sites is dropped: use a priority of %u or more, or set a LAN address as src on "
                    "its routes",
                    family == AF_INET6 ? "IPv6 " : "", position.rival, position.needed);
}

static void check_xfrm(const struct router_check *check, struct netlink_socket *netlink)
{
    struct esp_routing routing;
    if (esp_routing_read(&routing, netlink) == E_OK && routing.unsupported != 0)
        router_find(
            check->out, FINDING_RISK,
            "the policy rule with priority %u does not apply to ESP: rules on interfaces, protocols or "
            "ports cannot use not or goto, or select more than five tables; match by a mark instead",
            routing.unsupported);
}

static uint16_t single_port(struct port_range range)
{
    return range.first == range.last ? range.first : 0;
}

static void check_lan(const struct router_check *check, const struct route_rule *rule, const char *lan,
                      const char *uplink)
{
    const struct selector routed = {rule->src, rule->dst, rule->ip_protocol, single_port(rule->src_ports),
                                    .dst_port = single_port(rule->dst_ports)};
    const struct selector hosts = {.src = router_network(check->topology, lan), .dst.addr.family = AF_INET};
    char traffic[64];
    if ((rule->iif[0] != '\0' && strcmp(rule->iif, lan) != 0) || !selector_meets(&routed, &hosts))
        return;
    const struct selector sent = selector_intersection(&routed, &hosts);
    snprintf(traffic, sizeof(traffic), "protected traffic under policy rule %u", rule->priority);
    for (size_t i = 0; i < check->acl_count; i++) {
        const struct selector flow = selector_intersection(&check->acl[i], &sent);
        if (check->acl[i].deny || !selector_meets(&check->acl[i], &sent) ||
            !router_protects(check, &flow, &(struct selector){0}))
            continue;
        const struct firewall_packet packet = router_packet(lan, uplink, &flow);
        router_ask_path(check->firewall, traffic, &packet, &flow, check->out);
    }
}

/* Traffic that such a rule routes to an uplink does not pass the TUN device. It is encrypted after the
 * firewall has forwarded it from the LAN to that uplink, and before source NAT. */
static void check_rule(const struct router_check *check, struct netlink_socket *netlink,
                       const struct route_rule *rule)
{
    if (!rule->foreign || rule->invert || rule->opaque || rule->action != ROUTE_RULE_LOOKUP ||
        !steering_plan_is_hidden_from_esp(rule))
        return;
    for (size_t i = 0; i < check->topology->link_count; i++) {
        const struct topology_link *link = &check->topology->links[i];
        if (!topology_is_uplink(link) || !netlink_table_leads_by(netlink, rule->table, link->index))
            continue;
        for (size_t k = 0; k < check->config->lan_count && check->firewall != NULL; k++)
            check_lan(check, rule, check->config->lan[k], link->name);
        /* ESP is delivered to the router, so its reverse path does not start at a LAN. */
        if (rule->iif[0] != '\0' && link->index != check->topology->default_route[0].index &&
            router_filters_strictly(link->name))
            router_find(check->out, FINDING_LOSES,
                        "rp_filter drops ESP from %s, which only policy rule %u selects: "
                        "sysctl -w net/ipv4/conf/%s/rp_filter=2",
                        link->name, rule->priority, link->name);
    }
}

/* Most connections do not need the queue, so only an actual drop raises an alarm. */
static void check_bridges(const struct router_check *check)
{
    if (!conntrack_is_active() || !conntrack_refuses_bridged(check->topology))
        return;
    for (size_t i = 0; i < check->topology->link_count; i++) {
        const struct topology_link *link = &check->topology->links[i];
        if (link->bridge && link->role == LINK_LAN)
            router_find(
                check->out,
                queue_table_was_refused(check->config, link->name) ? FINDING_LOSES : FINDING_ADVICE,
                "br_netfilter drops connections from %s that a policy rule routes past %s, or that only "
                "source NAT makes protected: sysctl -w net.bridge.bridge-nf-call-ip{,6}tables=0",
                link->name, check->config->tun);
    }
}

static void check_user(const struct router_check *check, struct netlink_socket *netlink)
{
    struct route_rule *rules = malloc(STEERING_RULE_MAX * sizeof(*rules));
    size_t count = 0;
    check_bridges(check);
    if (rules != NULL && netlink_rules_find(netlink, AF_INET, NULL, rules, STEERING_RULE_MAX, &count) == E_OK)
        for (size_t i = 0; i < count; i++)
            check_rule(check, netlink, &rules[i]);
    free(rules);
}

void router_look_rules(const struct router_check *check)
{
    struct netlink_socket *netlink = NULL;
    if (netlink_socket_open(&netlink, NETLINK_ROUTE, 0) != E_OK)
        return;
    check_source(check, netlink, AF_INET);
    check_source(check, netlink, AF_INET6);
    if (check->backend == GM_BACKEND_USER)
        check_user(check, netlink);
    else
        check_xfrm(check, netlink);
    netlink_socket_close(netlink);
}
