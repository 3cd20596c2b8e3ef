/* upgrade_notices.c - builds the rule list, and prints the changes for other sites and for forwarded traffic. */
#include "gm-agent/upgrade/upgrade_notices.h"

#include <linux/netfilter.h>

#include "base/text/ip_protocol.h"
#include "gm-agent/datapath/packet/selector_text.h"
#include "gm-agent/datapath/policy_build.h"
#include "gm-agent/member/exemptions.h"
#include "gm-agent/router/router_checks.h"
#include "gm-agent/upgrade/upgrade_parts.h"

#define GROUP_REMEDY "Until all sites are upgraded, add to the top of the group's ACL:\n"

bool upgrade_protects(const struct upgrade *upgrade, const struct selector *flow, unsigned paths)
{
    const struct policy_list *rules = upgrade->state->rules;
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

static void print_deny(const struct selector *entry, bool group)
{
    char src[PREFIX_TEXT_MAX], dst[PREFIX_TEXT_MAX], protocol[IP_PROTOCOL_TEXT_MAX];
    printf("{ %ssrc = \"%s\"; dst = \"%s\";", group ? "action = \"deny\"; " : "",
           prefix_format(&entry->src, src), prefix_format(&entry->dst, dst));
    if (entry->protocol != 0)
        printf(" protocol = \"%s\";", ip_protocol_format(entry->protocol, protocol));
    if (entry->src_port != 0)
        printf(" src_port = %u;", entry->src_port);
    if (entry->dst_port != 0)
        printf(" dst_port = %u;", entry->dst_port);
    fputs(" }", stdout);
}

void upgrade_print_denies(const struct selector *out, const struct selector *in, bool group)
{
    fputs("    ", stdout);
    print_deny(out, group);
    if (in != NULL) {
        fputs(", ", stdout);
        print_deny(in, group);
    }
    fputc('\n', stdout);
}

/* The older "user" backend passes these ports in cleartext for all hosts. */
static void print_ike_ports(const struct upgrade *upgrade)
{
    static const uint16_t ports[] = {IKE_PORT, GDOI_PORT, NATT_PORT};
    bool announced = false;
    for (size_t i = 0; i < POLICY_EVERYTHING * ARRAY_LEN(ports) && upgrade->user; i++) {
        struct selector to = policy_everything[i / ARRAY_LEN(ports)];
        to.protocol = IPPROTO_UDP;
        to.dst_port = ports[i % ARRAY_LEN(ports)];
        const struct selector from = selector_mirror(&to);
        if (!upgrade_protects(upgrade, &to, POLICY_FORWARD_OUT) &&
            !upgrade_protects(upgrade, &from, POLICY_FORWARD_OUT))
            continue;
        if (!announced)
            fputs(
                "upgrade: the ACL will protect UDP ports 500, 848 and 4500 of hosts, and this router will "
                "drop the "
                "cleartext that older sites with the user backend send. This matters only if hosts use these "
                "ports. " GROUP_REMEDY,
                stdout);
        announced = true;
        upgrade_print_denies(&to, &from, true);
    }
}

static void print_address(const struct upgrade *upgrade, const struct topology_address *address)
{
    const struct topology_link *link = &upgrade->topology->links[address->link];
    const struct prefix any = {.addr.family = address->local.family};
    const struct selector sent = {.src = {address->local, (uint8_t)(8 * addr_len(&address->local))},
                                  .dst = any};
    const struct selector received = selector_mirror(&sent);
    const struct selector to_network = {.src = any, .dst = address->network};
    const struct selector from_network = selector_mirror(&to_network);
    char text[PREFIX_TEXT_MAX];
    if (link->role == LINK_WAN && upgrade->user &&
        (upgrade_protects(upgrade, &sent, POLICY_SENT) ||
         upgrade_protects(upgrade, &received, POLICY_RECEIVED))) {
        printf(
            "upgrade: the ACL will protect uplink address %s, and this router will drop the cleartext that "
            "older routers with the user backend send to it. This matters only if routers use these "
            "addresses to reach each other. " GROUP_REMEDY,
            addr_format(&address->local, text));
        upgrade_print_denies(&sent, &received, true);
    }
    if (link->role == LINK_TRANSIT && !topology_is_local(link) &&
        upgrade_protects(upgrade, &to_network, POLICY_FORWARD_OUT)) {
        printf("upgrade: the ACL will protect %s on the unlisted uplink %s. If that is a LAN, add it to "
               "datapath.lan. "
               "If no other site uses that network and it must stay in cleartext, add to datapath.deny:\n",
               prefix_format(&address->network, text), link->name);
        upgrade_print_denies(&to_network, &from_network, false);
    }
}

/* The older "xfrm" backend encrypts link-local multicast. */
static void print_link_multicast(const struct upgrade *upgrade)
{
    const struct selector link = {.src.addr.family = AF_INET, .dst = {{AF_INET, {224}}, 24}};
    for (size_t i = 0; i < upgrade->state->selector_count && !upgrade->user; i++) {
        const struct selector *entry = &upgrade->state->selectors[i];
        if (entry->deny && selector_covers(entry, &link))
            return;
        if (entry->deny || !selector_meets(entry, &link))
            continue;
        fputs("upgrade: this router will send link-local multicast, such as OSPF and VRRP, in cleartext, "
              "while older "
              "routers with the xfrm backend encrypt it. " GROUP_REMEDY,
              stdout);
        upgrade_print_denies(&link, NULL, true);
        return;
    }
}

/* The older "user" backend ignores such a route, and drops protected traffic while it has no uplink. */
static void print_lan_default(const struct upgrade *upgrade)
{
    if (upgrade->user && (upgrade->topology->lan_has_default[0] || upgrade->topology->lan_has_default[1]))
        fputs(
            "upgrade: while no uplink has a route, protected traffic will follow the default route through a "
            "LAN interface in cleartext. If that gateway is not a member, move its interface to "
            "datapath.wan.\n",
            stdout);
}

static bool is_dropped(struct firewall *firewall, const char *in, const char *out,
                       const struct selector *flow)
{
    struct firewall_place at;
    const struct firewall_packet packet = router_packet(in, out, flow);
    return firewall_drops(firewall, NF_INET_FORWARD, &packet, &at);
}

/* Reports only what the firewall did not already drop on its way through the TUN devices. */
static void check_unprotected(const struct upgrade *upgrade, struct firewall *firewall, const char *lan,
                              const struct selector *flow, struct router_report *out)
{
    const struct gm_datapath_config *config = &upgrade->config->datapath;
    const struct selector from_lan = {.src = router_network(upgrade->topology, lan),
                                      .dst.addr.family = AF_INET};
    const struct selector to_lan = selector_mirror(&from_lan);
    char filter[GM_DEVICE_MAX + 1];
    snprintf(filter, sizeof(filter), "%sg", config->tun);
    for (size_t i = 0; i <= config->more_wan_count; i++) {
        const char *wan = gm_config_wan(config, i);
        const struct selector sent = selector_intersection(flow, &from_lan);
        const struct selector received = selector_intersection(flow, &to_lan);
        const struct firewall_packet outbound = router_packet(lan, wan, &sent);
        const struct firewall_packet leaving = router_packet(NULL, wan, &sent);
        const struct firewall_packet inbound = router_packet(wan, lan, &received);
        if (selector_meets(flow, &from_lan) && !is_dropped(firewall, lan, config->tun, &sent)) {
            router_ask_path(firewall, "it", &outbound, &sent, out);
            router_ask_path(firewall, "it", &leaving, &sent, out);
        }
        if (selector_meets(flow, &to_lan) && !is_dropped(firewall, wan, filter, &received) &&
            !is_dropped(firewall, config->tun, lan, &received))
            router_ask_path(firewall, "it", &inbound, &received, out);
    }
}

static void print_unprotected(const struct upgrade *upgrade, struct firewall *firewall, const char *what,
                              const struct selector *flow)
{
    const struct gm_datapath_config *config = &upgrade->config->datapath;
    struct router_report report = {0};
    char text[SELECTOR_TEXT_MAX];
    for (size_t i = 0; i < config->lan_count; i++)
        check_unprotected(upgrade, firewall, config->lan[i], flow, &report);
    if (report.count != 0)
        printf("upgrade: %s (%s) will pass between LAN and uplink instead of through %s, and\n", what,
               selector_format(flow, text), config->tun);
    for (size_t i = 0; i < report.count; i++)
        printf("    %s\n", report.lines[i]);
}

/* The older "user" backend routes all traffic with the addresses and protocol of a permit entry through its
 * TUN devices, even if a deny entry or a port leaves it unprotected. */
static void print_diverted(const struct upgrade *upgrade)
{
    const struct policy_list *rules = upgrade->state->rules;
    struct firewall *firewall = NULL;
    if (!upgrade->user || firewall_read(upgrade->topology->vrf, &firewall) != E_OK)
        return;
    for (size_t i = 0; i < rules->count; i++) {
        const struct policy_entry *permit = &rules->entries[i];
        const struct selector diverted = {permit->match.src, permit->match.dst,
                                          .protocol = permit->match.protocol};
        if (permit->action != POLICY_PROTECT || diverted.src.addr.family != AF_INET ||
            addr_is_multicast(&diverted.dst.addr))
            continue;
        for (size_t k = 0; k < i; k++) {
            const struct policy_entry *deny = &rules->entries[k];
            const struct selector flow = selector_intersection(&deny->match, &diverted);
            if (deny->action == POLICY_CLEAR && !policy_is_exemption(deny) &&
                selector_meets(&deny->match, &diverted) && !addr_is_multicast(&flow.dst.addr))
                print_unprotected(upgrade, firewall, "denied traffic", &flow);
        }
        if (permit->paths == 0)
            print_unprotected(upgrade, firewall, "traffic in receive-only mode", &diverted);
        else if (!selector_covers(&permit->match, &diverted))
            print_unprotected(upgrade, firewall, "traffic on ports that the ACL does not name", &diverted);
    }
    firewall_free(firewall);
}

/* The result refers to static storage. */
static struct upgrade predict(const struct gm_addresses *addresses, enum gm_backend backend,
                              const struct learned *learned, const struct topology *topology)
{
    const struct gm_config *config = addresses->config;
    static struct exemptions exemptions;
    static struct policy_list rules;
    static struct datapath_state state;
    state = (struct datapath_state){.backend = backend,
                                    .rules = &rules,
                                    .topology = topology,
                                    .selectors = learned->acl,
                                    .selector_count = learned->acl_count,
                                    .direction = config->datapath.direction};
    exemptions_derive(&exemptions, addresses, learned);
    exemptions_fill_state(&exemptions, config, learned, &state);
    policy_build(&rules, &state, &config->datapath);
    return (struct upgrade){config, topology, &state, backend == GM_BACKEND_USER, NULL};
}

bool upgrade_notices_print_first_start(const struct gm_addresses *addresses, enum gm_backend backend,
                                       const struct learned *learned, const struct topology *topology,
                                       const char *prefix)
{
    struct upgrade upgrade = predict(addresses, backend, learned, topology);
    upgrade.first_start = prefix;
    return upgrade_print_own(&upgrade);
}

void upgrade_notices_print(const struct gm_addresses *addresses, enum gm_backend backend,
                           const struct learned *learned, const struct topology *topology)
{
    if (backend == GM_BACKEND_NONE || learned->acl_count == 0)
        return;
    const struct upgrade upgrade = predict(addresses, backend, learned, topology);
    upgrade_print_own(&upgrade);
    for (size_t i = 0; i < topology->address_count; i++)
        print_address(&upgrade, &topology->addresses[i]);
    print_ike_ports(&upgrade);
    print_link_multicast(&upgrade);
    print_lan_default(&upgrade);
    print_diverted(&upgrade);
}
