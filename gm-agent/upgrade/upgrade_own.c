/* upgrade_own.c - finds the router's own traffic that is in cleartext now, and that the ACL will protect. */
#include "gm-agent/datapath/packet/own_traffic.h"
#include "gm-agent/datapath/packet/selector_text.h"
#include "gm-agent/router/router_checks.h"
#include "gm-agent/upgrade/own_flows.h"
#include "gm-agent/upgrade/upgrade_parts.h"

enum { NOTICE_MAX = 64, DHCP_SERVER_PORT = 67, DHCP_CLIENT_PORT = 68, DHCP6_CLIENT_PORT = 546 };

struct own_check {
    const struct upgrade *upgrade;
    struct selector printed[NOTICE_MAX];
    size_t count;
    bool omitted, omitted_warning;
};

/* The releases applied no ACL to the addresses and networks of these interfaces. */
static bool was_exempt(const struct upgrade *upgrade, const struct topology_link *link)
{
    return link->role == LINK_TRANSIT || (link->role == LINK_WAN && upgrade->user);
}

/* They also passed the ports of key management, and "user" accepted all cleartext for the router. */
static bool was_cleartext(const struct upgrade *upgrade, const struct topology_address *own,
                          const struct selector *out)
{
    const struct topology *topology = upgrade->topology;
    const uint16_t port = out->protocol == IPPROTO_UDP ? out->dst_port : 0;
    if (upgrade->first_start != NULL || port == IKE_PORT || port == GDOI_PORT || port == NATT_PORT ||
        (upgrade->user && !upgrade_protects(upgrade, out, POLICY_SENT)))
        return true;
    for (size_t i = 0; i < topology->address_count; i++) {
        const struct topology_address *address = &topology->addresses[i];
        if (was_exempt(upgrade, &topology->links[address->link]) &&
            (address == own || prefix_covers(&address->network, &out->dst)))
            return true;
    }
    return false;
}

/* True if the router reaches the peer without crossing an uplink. */
static bool is_inside(const struct own_check *check, const struct selector *flow)
{
    const struct topology *topology = check->upgrade->topology;
    if (flow->dst.bits == 0)
        return false;
    for (size_t i = 0; i < topology->address_count; i++) {
        const struct topology_address *address = &topology->addresses[i];
        if (addr_equal(&address->local, &flow->dst.addr) ||
            (topology_is_local(&topology->links[address->link]) &&
             prefix_covers(&address->network, &flow->dst)))
            return true;
    }
    const struct topology_link *link = router_link_to(topology, &flow->src.addr, &flow->dst.addr);
    return link != NULL && link->role == LINK_LAN;
}

/* True if the router has opened the flow from an uplink's address, and the guard will drop it (own_traffic.h). */
static bool escapes_acl(const struct upgrade *upgrade, const struct selector *out)
{
    const struct topology *topology = upgrade->topology;
    struct policy_list escapes;
    if (!topology_has_uplink_source(topology, &out->src.addr) || out->src_port != 0 || out->dst.bits == 0 ||
        upgrade->config->datapath.own_by_routes || router_is_connected(topology, &out->dst.addr) ||
        !own_traffic_escapes(&escapes, upgrade->state->rules, out->src.addr.family, topology, false))
        return false;
    for (size_t i = 0; i < escapes.count; i++)
        if (selector_covers(&escapes.entries[i].match, out))
            return !escapes.entries[i].match.deny;
    return false;
}

/* The sockets of OSPF and BFD name no neighbour, which is usually on a connected network. */
static bool is_exempt_routing(const struct upgrade *upgrade, const struct own_flow *flow)
{
    const struct policy_list *rules = upgrade->state->rules;
    for (const struct policy_entry *e = rules->entries; e < rules->entries + rules->count; e++)
        if (flow->is_routing && e->origin == POLICY_OF_ROUTING &&
            (flow->out.dst.bits == 0 ||
             (prefix_covers(&e->match.src, &flow->out.src) && prefix_covers(&e->match.dst, &flow->out.dst))))
            return true;
    return false;
}

static const char *prefix_of(const struct upgrade *upgrade, bool warning)
{
    if (upgrade->first_start != NULL)
        return upgrade->first_start;
    return warning ? "upgrade warning: " : "upgrade: ";
}

static void check_flow(struct own_check *check, const struct own_flow *flow, const struct selector *out)
{
    const struct upgrade *upgrade = check->upgrade;
    const bool finds_servers = flow->kind == OWN_FLOW_RESOLVER && upgrade->state->needs_dns;
    const bool warning = flow->kind == OWN_FLOW_SESSION || flow->kind == OWN_FLOW_PEERING || finds_servers;
    struct selector in = selector_mirror(out);
    char text[SELECTOR_TEXT_MAX];
    if (flow->same_port) {
        in.src_port = 0;
        in.dst_port = out->dst_port;
    }
    for (size_t i = 0; i < check->count; i++)
        if (selector_equal(&check->printed[i], out))
            return;
    const bool is_protected =
        upgrade_protects(upgrade, out, POLICY_SENT) || upgrade_protects(upgrade, &in, POLICY_RECEIVED);
    const bool escapes = !is_protected && upgrade->first_start != NULL && flow->kind != OWN_FLOW_RESOLVER &&
                         escapes_acl(upgrade, out);
    if ((!is_protected && !escapes) || is_inside(check, out))
        return;
    if (check->count == NOTICE_MAX) {
        check->omitted = true;
        check->omitted_warning = check->omitted_warning || warning;
        return;
    }
    check->printed[check->count++] = *out;
    printf("%s%s%s (%s): ", prefix_of(upgrade, warning), flow->name,
           finds_servers ? " for the key servers" : "", selector_format(out, text));
    if (escapes)
        printf("it uses an uplink's address, so it stalls when the branch starts to encrypt. Restart its "
               "program then, or bind it to a LAN address");
    else
        printf("the ACL will protect it%s",
               upgrade->first_start != NULL ? ", which cuts it off unless its peer is behind a member" : "");
    puts(". To keep it in cleartext, add to datapath.deny:");
    upgrade_print_denies(out, &in, false);
}

/* The rule list exempts these protocols, but more narrowly than their sockets suggest. */
static bool is_control(const struct upgrade *upgrade, const struct selector *out)
{
    return out->protocol == IPPROTO_UDP &&
           (out->src_port == upgrade->config->local.port || out->src_port == DHCP_SERVER_PORT ||
            out->src_port == DHCP_CLIENT_PORT || out->src_port == DHCP6_CLIENT_PORT);
}

/* The agent gives an unbound socket a LAN source address if that makes its traffic protected. */
static void check_lan_source(struct own_check *check, const struct own_flow *flow)
{
    const struct datapath_state *state = check->upgrade->state;
    struct selector out = flow->out;
    for (size_t i = 0; i < state->selector_count; i++) {
        const struct selector *entry = &state->selectors[i];
        const struct addr *lan = topology_lan_address(state->topology, &entry->src);
        if (lan == NULL || !prefix_covers(&entry->dst, &out.dst) ||
            prefix_covers(&entry->src, &flow->out.src))
            continue;
        out.src = (struct prefix){*lan, (uint8_t)(8 * addr_len(lan))};
        check_flow(check, flow, &out);
    }
}

/* An unbound IPv6 socket may also accept IPv4, so an unbound flow is checked for every address. */
static void on_flow(const struct own_flow *flow, void *context)
{
    struct own_check *check = context;
    const struct topology *topology = check->upgrade->topology;
    if (check->upgrade->first_start != NULL && flow->kind == OWN_FLOW_SERVICE && flow->out.dst.bits == 0)
        return;
    if (is_exempt_routing(check->upgrade, flow))
        return;
    if (check->upgrade->first_start != NULL && flow->kind == OWN_FLOW_RESOLVER)
        check_lan_source(check, flow);
    for (size_t i = 0; i < topology->address_count && !is_control(check->upgrade, &flow->out); i++) {
        const struct addr *own = &topology->addresses[i].local;
        const bool unbound = flow->out.src.bits == 0 && flow->out.dst.bits == 0;
        const bool dual_stack = unbound && flow->out.src.addr.family == AF_INET6 && flow->out.src_port != 0;
        struct selector out = flow->out;
        out.src = (struct prefix){*own, (uint8_t)(8 * addr_len(own))};
        out.dst.addr.family = own->family;
        if ((dual_stack || prefix_has(&flow->out.src, own)) &&
            was_cleartext(check->upgrade, &topology->addresses[i], &out))
            check_flow(check, flow, &out);
    }
}

bool upgrade_print_own(const struct upgrade *upgrade)
{
    struct own_check check = {.upgrade = upgrade};
    if (!own_flows_read(on_flow, &check))
        printf("%scannot list this router's sockets and tunnels; check them with ss -tuan\n",
               prefix_of(upgrade, true));
    if (check.omitted)
        printf("%sfurther sessions or services are affected; add these entries and check again\n",
               prefix_of(upgrade, check.omitted_warning));
    return check.count != 0;
}
