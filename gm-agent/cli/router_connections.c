#include "gm-agent/cli/router_connections.h"

#include <stdio.h>

#include "base/text/ip_protocol.h"
#include "gm-agent/datapath/packet/own_traffic.h"
#include "gm-agent/datapath/packet/selector_text.h"
#include "gm-agent/datapath/policy_build.h"
#include "gm-agent/host/route_lookup.h"
#include "gm-agent/member/exemptions.h"
#include "gm-agent/site/own_flows.h"
#include "gm-agent/site/router.h"

enum { NOTICE_MAX = 64, DHCP_SERVER_PORT = 67, DHCP_CLIENT_PORT = 68, DHCP6_CLIENT_PORT = 546 };

struct own_check {
    const struct gm_config *config;
    const struct datapath_state *state; /* as the agent will apply it */
    const char *prefix;
    struct selector printed[NOTICE_MAX];
    size_t count;
    bool omitted;
};

/* True if the rule list protects some packet of the flow on one of the paths. */
static bool is_protected(const struct policy_list *rules, const struct selector *flow, unsigned paths)
{
    for (size_t i = 0; i < rules->count; i++) {
        const struct policy_entry *entry = &rules->entries[i];
        bool protects = entry->action == POLICY_PROTECT && (entry->paths & paths) != 0 &&
                        selector_meets(&entry->match, flow);
        const struct selector part = protects ? selector_intersection(&entry->match, flow) : *flow;
        for (size_t k = 0; k < i && protects; k++) {
            const struct policy_entry *earlier = &rules->entries[k];
            protects = earlier->action != POLICY_CLEAR || (earlier->paths & paths) != paths ||
                       earlier->icmp_type != 0 || !selector_covers(&earlier->match, &part);
        }
        if (protects)
            return true;
    }
    return false;
}

static void print_deny(const struct selector *entry)
{
    char src[PREFIX_TEXT_MAX], dst[PREFIX_TEXT_MAX], protocol[IP_PROTOCOL_TEXT_MAX];
    printf("{ src = \"%s\"; dst = \"%s\";", prefix_format(&entry->src, src), prefix_format(&entry->dst, dst));
    if (entry->protocol != 0)
        printf(" protocol = \"%s\";", ip_protocol_format(entry->protocol, protocol));
    if (entry->src_port != 0)
        printf(" src_port = %u;", entry->src_port);
    if (entry->dst_port != 0)
        printf(" dst_port = %u;", entry->dst_port);
    fputs(" }", stdout);
}

/* True if the router reaches the peer without crossing an uplink. */
static bool is_inside(const struct own_check *check, const struct selector *flow)
{
    const struct topology *topology = check->state->topology;
    if (flow->dst.bits == 0)
        return false;
    for (size_t i = 0; i < topology->address_count; i++) {
        const struct topology_address *address = &topology->addresses[i];
        if (addr_equal(&address->local, &flow->dst.addr) ||
            (topology_is_local(&topology->links[address->link]) &&
             prefix_covers(&address->network, &flow->dst)))
            return true;
    }
    const struct route_query query = {flow->src.addr, flow->dst.addr, .vrf = topology->vrf_index};
    const struct topology_link *link = topology_find_index(topology, route_lookup(&query));
    return link != NULL && link->role == LINK_LAN;
}

/* True if the router has opened the flow from an uplink's address, and the guard will drop it (own_traffic.h). */
static bool escapes_acl(const struct own_check *check, const struct selector *out)
{
    const struct topology *topology = check->state->topology;
    struct policy_list escapes;
    if (!topology_has_uplink_source(topology, &out->src.addr) || out->src_port != 0 || out->dst.bits == 0 ||
        check->config->datapath.own_by_routes || router_is_connected(topology, &out->dst.addr) ||
        !own_traffic_escapes(&escapes, check->state->rules, out->src.addr.family, topology, false))
        return false;
    for (size_t i = 0; i < escapes.count; i++)
        if (selector_covers(&escapes.entries[i].match, out))
            return !escapes.entries[i].match.deny;
    return false;
}

/* The sockets of OSPF and BFD name no neighbour, which is usually on a connected network. */
static bool is_exempt_routing(const struct own_check *check, const struct own_flow *flow)
{
    const struct policy_list *rules = check->state->rules;
    for (const struct policy_entry *e = rules->entries; e < rules->entries + rules->count; e++)
        if (flow->is_routing && e->origin == POLICY_OF_ROUTING &&
            (flow->out.dst.bits == 0 ||
             (prefix_covers(&e->match.src, &flow->out.src) && prefix_covers(&e->match.dst, &flow->out.dst))))
            return true;
    return false;
}

static void check_flow(struct own_check *check, const struct own_flow *flow, const struct selector *out)
{
    const bool finds_servers = flow->kind == OWN_FLOW_RESOLVER && check->state->needs_dns;
    struct selector in = selector_mirror(out);
    char text[SELECTOR_TEXT_MAX];
    if (flow->same_port) {
        in.src_port = 0;
        in.dst_port = out->dst_port;
    }
    for (size_t i = 0; i < check->count; i++)
        if (selector_equal(&check->printed[i], out))
            return;
    const struct policy_list *rules = check->state->rules;
    const bool covered = is_protected(rules, out, POLICY_SENT) || is_protected(rules, &in, POLICY_RECEIVED);
    const bool escapes = !covered && flow->kind != OWN_FLOW_RESOLVER && escapes_acl(check, out);
    if ((!covered && !escapes) || is_inside(check, out))
        return;
    if (check->count == NOTICE_MAX) {
        check->omitted = true;
        return;
    }
    check->printed[check->count++] = *out;
    printf("%s%s%s (%s): ", check->prefix, flow->name, finds_servers ? " for the key servers" : "",
           selector_format(out, text));
    if (escapes)
        printf("it uses an uplink's address, so it stalls when the branch starts to encrypt. Restart its "
               "program then, or bind it to a LAN address");
    else
        printf("the ACL will protect it, which cuts it off unless its peer is behind a member");
    fputs(". To keep it in cleartext, add to datapath.deny:\n    ", stdout);
    print_deny(out);
    fputs(", ", stdout);
    print_deny(&in);
    fputc('\n', stdout);
}

/* The rule list exempts these protocols, but more narrowly than their sockets suggest. */
static bool is_control(const struct own_check *check, const struct selector *out)
{
    return out->protocol == IPPROTO_UDP &&
           (out->src_port == check->config->local.port || out->src_port == DHCP_SERVER_PORT ||
            out->src_port == DHCP_CLIENT_PORT || out->src_port == DHCP6_CLIENT_PORT);
}

/* The agent gives an unbound socket a LAN source address if that makes its traffic protected. */
static void check_lan_source(struct own_check *check, const struct own_flow *flow)
{
    const struct datapath_state *state = check->state;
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
    const struct topology *topology = check->state->topology;
    if (flow->kind == OWN_FLOW_SERVICE && flow->out.dst.bits == 0)
        return;
    if (is_exempt_routing(check, flow))
        return;
    if (flow->kind == OWN_FLOW_RESOLVER)
        check_lan_source(check, flow);
    for (size_t i = 0; i < topology->address_count && !is_control(check, &flow->out); i++) {
        const struct addr *own = &topology->addresses[i].local;
        const bool unbound = flow->out.src.bits == 0 && flow->out.dst.bits == 0;
        const bool dual_stack = unbound && flow->out.src.addr.family == AF_INET6 && flow->out.src_port != 0;
        struct selector out = flow->out;
        out.src = (struct prefix){*own, (uint8_t)(8 * addr_len(own))};
        out.dst.addr.family = own->family;
        if (dual_stack || prefix_has(&flow->out.src, own))
            check_flow(check, flow, &out);
    }
}

bool router_connections_print(const struct gm_addresses *addresses, enum gm_backend backend,
                              const struct learned *learned, const struct topology *topology,
                              const char *prefix)
{
    const struct gm_config *config = addresses->config;
    static struct exemptions exemptions;
    static struct policy_list rules;
    struct datapath_state state = {.backend = backend,
                                   .rules = &rules,
                                   .topology = topology,
                                   .selectors = learned->acl,
                                   .selector_count = learned->acl_count,
                                   .direction = config->datapath.direction};
    exemptions_derive(&exemptions, addresses, learned);
    exemptions_fill_state(&exemptions, config, learned, &state);
    policy_build(&rules, &state, &config->datapath);
    struct own_check check = {.config = config, .state = &state, .prefix = prefix};
    if (!own_flows_read(on_flow, &check))
        printf("%scannot list this router's sockets and tunnels; check them with ss -tuan\n", prefix);
    if (check.omitted)
        printf("%sfurther sessions or services are affected; add these entries and check again\n", prefix);
    return check.count != 0;
}
