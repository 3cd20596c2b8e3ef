#include "gm-agent/check/facts.h"

#include <netinet/in.h> /* It must precede the kernel's headers. */

#include <libmnl/libmnl.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/ignore.h"
#include "gm-agent/datapath/guard/guard_table.h"
#include "gm-agent/datapath/kernel/conntrack.h"
#include "gm-agent/datapath/kernel/esp_routing.h"
#include "gm-agent/datapath/kernel/local_source.h"
#include "gm-agent/datapath/policy_build.h"
#include "gm-agent/datapath/user/queue_table.h"
#include "gm-agent/datapath/user/steering_plan.h"
#include "gm-agent/datapath/xfrm/xfrm_try.h"
#include "gm-agent/host/nft_table.h"
#include "gm-agent/host/socket_table.h"
#include "gm-agent/host/sysctl.h"

enum {
    RETRANSMISSIONS_TOLERATED = 2, /* A working line rarely loses more segments in a row. */
    TEXT_LINE_MAX = 128,
};

static constexpr uint32_t ALL_OSPF_ROUTERS = 0xe0000005;

const struct device_facts *facts_device(const struct host_facts *facts, const char *name)
{
    static const struct device_facts unknown;
    for (size_t i = 0; i < facts->device_count; i++)
        if (strcmp(facts->devices[i].name, name) == 0)
            return &facts->devices[i];
    return &unknown;
}

static char read_setting(const char *device, const char *name)
{
    char path[TEXT_LINE_MAX];
    snprintf(path, sizeof(path), "/proc/sys/net/ipv4/conf/%s/%s", device, name);
    return sysctl_get(path);
}

static struct device_facts read_settings(const char *name)
{
    struct device_facts device = {.forwarding = read_setting(name, "forwarding"),
                                  .rp_filter = read_setting(name, "rp_filter")};
    snprintf(device.name, sizeof(device.name), "%s", name);
    return device;
}

/* Each interface has a line that starts with its index, followed by an indented line for each group. */
static bool runs_ospf(const struct topology_link *link)
{
    char line[TEXT_LINE_MAX];
    unsigned long index = 0;
    bool found = false;
    FILE *file = fopen("/proc/net/igmp", "re");
    if (file == nullptr)
        return false;
    while (!found && fgets(line, sizeof(line), file) != nullptr) {
        if (line[0] != '\t')
            index = strtoul(line, nullptr, 10);
        else
            found = index == link->index && strtoul(line, nullptr, 16) == htonl(ALL_OSPF_ROUTERS);
    }
    fclose(file);
    return found;
}

static void add_device(struct host_facts *facts, const struct router_check *router, const char *name)
{
    if (facts->device_count == FACTS_DEVICE_MAX || facts_device(facts, name)->name[0] != '\0')
        return;
    struct device_facts *device = &facts->devices[facts->device_count++];
    const struct topology_link *link = topology_find(router->topology, name);
    *device = read_settings(name);
    device->exists = router_has_device(name);
    if (link == nullptr)
        return;
    if (facts->scope != CHECK_FAST && topology_is_uplink(link))
        device->runs_ospf = runs_ospf(link);
    if (facts->bridges_refuse && link->bridge && link->role == LINK_LAN)
        device->was_refused = queue_table_was_refused(router->config, name);
}

static void read_devices(struct host_facts *facts, const struct router_check *router)
{
    const struct topology *topology = router->topology;
    for (size_t i = 0; i <= router->config->more_wan_count; i++)
        add_device(facts, router, gm_config_wan(router->config, i));
    for (size_t i = 0; i < router->config->lan_count; i++)
        add_device(facts, router, router->config->lan[i]);
    for (size_t i = 0; i < topology->link_count; i++)
        if (topology_is_uplink(&topology->links[i]))
            add_device(facts, router, topology->links[i].name);
    for (size_t i = 0; i < topology->address_count && facts->scope == CHECK_COMMAND; i++)
        add_device(facts, router, topology->links[topology->addresses[i].link].name);
}

static struct rival_rule read_rival(const struct router_check *router, struct netlink_socket *netlink,
                                    uint8_t family)
{
    struct local_source_position position;
    const struct datapath_state state = {
        .topology = router->topology, .selectors = router->acl, .selector_count = router->acl_count};
    if (router->config->own_by_routes || router->topology->vrf[0] != '\0' ||
        local_source_find_position(netlink, &state, family, &position) != E_OK)
        return (struct rival_rule){};
    return (struct rival_rule){position.rival != UINT32_MAX, position.rival, position.needed};
}

static void add_rule_paths(struct host_facts *facts, const struct topology *topology,
                           struct netlink_socket *netlink, const struct route_rule *rule)
{
    if (!rule->foreign || rule->invert || rule->opaque || rule->action != ROUTE_RULE_LOOKUP ||
        !steering_plan_is_hidden_from_esp(rule))
        return;
    for (size_t i = 0; i < topology->link_count && facts->rule_path_count < FACTS_RULE_PATH_MAX; i++) {
        const struct topology_link *link = &topology->links[i];
        if (topology_is_uplink(link) && netlink_table_leads_by(netlink, rule->table, link->index))
            facts->rule_paths[facts->rule_path_count++] = (struct rule_path){*rule, link};
    }
}

static void read_rule_paths(struct host_facts *facts, const struct topology *topology,
                            struct netlink_socket *netlink)
{
    struct route_rule *rules = malloc(STEERING_RULE_MAX * sizeof(*rules));
    size_t count = 0;
    if (rules != nullptr &&
        netlink_rules_find(netlink, AF_INET, nullptr, rules, STEERING_RULE_MAX, &count) == E_OK)
        for (size_t i = 0; i < count; i++)
            add_rule_paths(facts, topology, netlink, &rules[i]);
    free(rules);
}

static void read_policy_rules(struct host_facts *facts, const struct router_check *router)
{
    struct netlink_socket *netlink = nullptr;
    struct esp_routing routing;
    if (netlink_socket_open(&netlink, NETLINK_ROUTE, 0) != E_OK)
        return;
    facts->rivals[0] = read_rival(router, netlink, AF_INET);
    facts->rivals[1] = read_rival(router, netlink, AF_INET6);
    if (router->backend == GM_BACKEND_USER)
        read_rule_paths(facts, router->topology, netlink);
    else if (esp_routing_read(&routing, netlink) == E_OK)
        facts->unsupported_rule = routing.unsupported;
    netlink_socket_close(netlink);
}

static bool on_rule(const struct nlmsghdr *message, void *context)
{
    struct host_facts *facts = context;
    const struct nlattr *list = nft_attribute(message, NFTA_RULE_EXPRESSIONS), *expression = nullptr;
    bool offloads = false, checks_route = false;
    if (list == nullptr)
        return true;
    mnl_attr_for_each_nested(expression, list)
    {
        const char *name = netlink_text(netlink_nested(expression, NFTA_EXPR_NAME));
        const struct nlattr *key = netlink_nested(netlink_nested(expression, NFTA_EXPR_DATA), NFTA_RT_KEY);
        offloads = offloads || strcmp(name, "flow_offload") == 0;
        checks_route = checks_route || (strcmp(name, "rt") == 0 && ntohl(netlink_u32(key)) == NFT_RT_XFRM);
    }
    if (offloads && !checks_route && facts->offload_count < ARRAY_LEN(facts->offloads)) {
        struct offload_chain *found = &facts->offloads[facts->offload_count++];
        snprintf(found->chain, sizeof(found->chain), "%s",
                 netlink_text(nft_attribute(message, NFTA_RULE_CHAIN)));
        snprintf(found->table, sizeof(found->table), "%s", nft_table_of(message));
    }
    return true;
}

/* Only the rules of tables that have a flowtable are read, which is fast enough for the event loop. */
static bool on_flowtable(const struct nlmsghdr *message, void *facts)
{
    const struct nfgenmsg *header = mnl_nlmsg_get_payload(message);
    const struct nft_query rules = {NFT_MSG_GETRULE, header->nfgen_family, .table = nft_table_of(message)};
    if (!nft_is_agents(message))
        IGNORE(nft_dump(nullptr, rules, on_rule, nullptr, facts));
    return true;
}

static void read_vifs(char out[FACTS_VIF_TEXT_MAX])
{
    FILE *file = fopen("/proc/net/ip_mr_vif", "re");
    if (file == nullptr)
        return;
    out[fread(out, 1, FACTS_VIF_TEXT_MAX - 1, file)] = '\0';
    fclose(file);
}

struct register_search {
    char table[NFT_NAME_MAX];
    bool found;
};

static bool on_counter(const struct nlmsghdr *message, void *context)
{
    struct register_search *search = context;
    struct nft_counter counter;
    if (nft_parse_counter(&counter, message) == E_OK && strcmp(counter.table, search->table) == 0 &&
        strcmp(counter.name, guard_table_counter(GUARD_DROP_REGISTER)) == 0)
        search->found |= counter.packets != 0;
    return true;
}

static bool has_dropped_registers(const struct gm_datapath_config *config)
{
    struct register_search search = {};
    guard_table_name(config, search.table);
    return nft_dump(nullptr, (struct nft_query){.type = NFT_MSG_GETOBJ}, on_counter, nullptr, &search) ==
               E_OK &&
           search.found;
}

static void on_socket(const struct socket_entry *socket, void *context)
{
    struct host_facts *facts = context;
    const struct selector *out = &socket->out;
    if (out->protocol == IPPROTO_UDP) {
        facts->receives_bfd |= out->src_port == BFD_PORT;
        facts->receives_multihop_bfd |= out->src_port == BFD_MULTIHOP_PORT;
        for (struct bgp_session *s = facts->sessions; s < facts->sessions + facts->session_count; s++)
            s->may_send_bfd |= out->src_port >= POLICY_EPHEMERAL_PORT_MIN && out->dst.bits == 0 &&
                               addr_equal(&out->src.addr, &s->own);
    } else if (out->protocol == IPPROTO_TCP && (out->src_port == BGP_PORT || out->dst_port == BGP_PORT) &&
               (socket->state == TCP_ESTABLISHED || socket->state == TCP_SYN_SENT) &&
               facts->session_count < FACTS_SESSION_MAX) {
        const unsigned long tolerated = socket->state == TCP_ESTABLISHED ? RETRANSMISSIONS_TOLERATED : 0;
        facts->sessions[facts->session_count++] = (struct bgp_session){
            out->src.addr, out->dst.addr, .is_stalled = socket->retransmissions > tolerated};
    }
}

static bool find_route(const struct route_query *query, struct table_route *out)
{
    struct netlink_socket *netlink = nullptr;
    const bool found =
        netlink_socket_open(&netlink, NETLINK_ROUTE, 0) == E_OK && route_get(netlink, query, out) == E_OK;
    netlink_socket_close(netlink);
    return found;
}

void facts_read(struct host_facts *out, const struct router_check *router, enum check_scope scope)
{
    *out = (struct host_facts){
        .scope = scope,
        .find_route = find_route,
        .all = read_settings("all"),
        .forwards_ipv6 = sysctl_is_on("/proc/sys/net/ipv6/conf/all/forwarding"),
        .has_esp_offload = xfrm_try_has_offload(AF_INET),
        .bridges_refuse = router->backend == GM_BACKEND_USER && conntrack_is_active() &&
                          conntrack_refuses_bridged(router->topology),
    };
    read_devices(out, router);
    read_policy_rules(out, router);
    read_vifs(out->vifs);
    if (router->backend == GM_BACKEND_XFRM)
        IGNORE(
            nft_dump(nullptr, (struct nft_query){.type = NFT_MSG_GETFLOWTABLE}, on_flowtable, nullptr, out));
    if (scope == CHECK_FAST)
        return;
    out->has_dropped_registers = scope == CHECK_COMMAND && has_dropped_registers(router->config);
    out->firewall_error = firewall_read(router->topology->vrf, &out->firewall);
    out->sockets_unread = router->acl_count != 0 && !socket_table_read(on_socket, out);
}

void facts_close(struct host_facts *facts)
{
    firewall_free(facts->firewall);
    facts->firewall = nullptr;
}
