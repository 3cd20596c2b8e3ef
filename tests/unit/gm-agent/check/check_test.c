/* Changes a working router so that each finding of finding.def appears. No test reads the kernel. */
#include "gm-agent/check/check.h"

#include <netinet/in.h> /* It must precede the kernel's headers. */
#include <stdio.h>      /* libnftnl needs it first. */

#include <libnftnl/expr.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <stdlib.h>
#include <string.h>

#include "gm-agent/check/facts.h"
#include "gm-agent/firewall/firewall_ruleset.h"
#include "tests/lib/test.h"

enum { WAN, LAN, EXTRA }; /* Positions among the links and devices. An interface's index is one more. */

static struct gm_datapath_config config;
static struct topology topology;
static struct selector acl[2];
static struct router_check router;
static struct host_facts facts;
static struct table_route route; /* to any destination */
static bool only_lan_has_route;

static struct prefix prefix(const char *text)
{
    struct prefix parsed;
    assert_ok(prefix_parse(&parsed, text));
    return parsed;
}

static bool find_route(const struct route_query *query, struct table_route *out)
{
    *out = route;
    return !only_lan_has_route || prefix_has(&topology.addresses[LAN].network, &query->src);
}

static void add_address(uint32_t link, const char *network)
{
    struct topology_address *address = &topology.addresses[topology.address_count++];
    *address = (struct topology_address){prefix(network).addr, prefix(network), .link = link};
    address->local.bytes[addr_len(&address->local) - 1] = 2;
}

static struct topology_link *add_link(const char *name, enum link_role role, const char *network)
{
    struct topology_link *link = &topology.links[topology.link_count++];
    struct device_facts *device = &facts.devices[facts.device_count++];
    *link = (struct topology_link){.index = (uint32_t)topology.link_count, .role = role, .up = true};
    *device = (struct device_facts){.forwarding = '1', .rp_filter = '0', .exists = true};
    snprintf(link->name, sizeof(link->name), "%s", name);
    snprintf(device->name, sizeof(device->name), "%s", name);
    link->running = link->has_address = link->has_source[0] = true;
    link->has_route[0] = topology_is_uplink(link);
    add_address(link->index - 1, network);
    return link;
}

static void open_router(enum gm_backend backend)
{
    config = (struct gm_datapath_config){.backend = backend,
                                         .wan = "wan0",
                                         .tun = "gdoi0",
                                         .lan = {"lan0"},
                                         .lan_count = 1,
                                         .command = "gm-agent"};
    memset(&topology, 0, sizeof(topology));
    facts = (struct host_facts){CHECK_COMMAND, find_route, .all = {.forwarding = '1', .rp_filter = '0'},
                                .firewall = calloc(1, sizeof(struct firewall))};
    assert_non_null(facts.firewall);
    facts.firewall->vrf = topology.vrf;
    add_link("wan0", LINK_WAN, "10.1.13.0/24")->has_default[0] = true;
    add_link("lan0", LINK_LAN, "192.168.13.0/24");
    route = (struct table_route){.gateway = addr_v4(10, 1, 13, 1), .index = WAN + 1};
    topology.default_route[0].index = route.index;
    only_lan_has_route = false;
    acl[0] = (struct selector){prefix("192.168.0.0/16"), .dst = prefix("192.168.0.0/16")};
    router = (struct router_check){
        &config, &topology, acl, 1, {addr_v4(10, 1, 11, 2), 848}, .backend = backend, .uses_cbc = true};
}

/* Adds an empty rule to the hook's chain, which the first call creates. */
static struct nftnl_rule *add_rule(unsigned hook)
{
    static const char *const names[] = {"pre", "input", "forward", "output", "post"};
    struct firewall *f = facts.firewall;
    struct nftnl_rule *rule = f->rules[f->rule_count++] = nftnl_rule_alloc();
    nftnl_rule_set_u32(rule, NFTNL_RULE_FAMILY, NFPROTO_INET);
    nftnl_rule_set_str(rule, NFTNL_RULE_TABLE, "site");
    nftnl_rule_set_str(rule, NFTNL_RULE_CHAIN, names[hook]);
    if (f->chain_count == 0) {
        struct nftnl_chain *chain = f->chains[f->chain_count++] = nftnl_chain_alloc();
        nftnl_chain_set_u32(chain, NFTNL_CHAIN_FAMILY, NFPROTO_INET);
        nftnl_chain_set_str(chain, NFTNL_CHAIN_TABLE, "site");
        nftnl_chain_set_str(chain, NFTNL_CHAIN_NAME, names[hook]);
        nftnl_chain_set_u32(chain, NFTNL_CHAIN_HOOKNUM, hook);
    }
    return rule;
}

static struct nftnl_expr *append(struct nftnl_rule *rule, const char *name)
{
    struct nftnl_expr *expression = nftnl_expr_alloc(name);
    nftnl_rule_add_expr(rule, expression);
    return expression;
}

static struct nftnl_rule *equals(struct nftnl_rule *rule, const void *value, size_t len)
{
    struct nftnl_expr *cmp = append(rule, "cmp");
    nftnl_expr_set_u32(cmp, NFTNL_EXPR_CMP_SREG, NFT_REG_1);
    nftnl_expr_set_u32(cmp, NFTNL_EXPR_CMP_OP, NFT_CMP_EQ);
    nftnl_expr_set(cmp, NFTNL_EXPR_CMP_DATA, value, (uint32_t)len);
    return rule;
}

/* key is NFT_META_IIFNAME or NFT_META_OIFNAME. */
static struct nftnl_rule *on(struct nftnl_rule *rule, uint32_t key, const char *device)
{
    struct nftnl_expr *meta = append(rule, "meta");
    nftnl_expr_set_u32(meta, NFTNL_EXPR_META_KEY, key);
    nftnl_expr_set_u32(meta, NFTNL_EXPR_META_DREG, NFT_REG_1);
    return equals(rule, device, strlen(device));
}

static struct nftnl_rule *if_new(struct nftnl_rule *rule)
{
    const uint32_t new_state = 1 << 3;
    struct nftnl_expr *ct = append(rule, "ct");
    nftnl_expr_set_u32(ct, NFTNL_EXPR_CT_KEY, NFT_CT_STATE);
    nftnl_expr_set_u32(ct, NFTNL_EXPR_CT_DREG, NFT_REG_1);
    return equals(rule, &new_state, sizeof(new_state));
}

static void decide(struct nftnl_rule *rule, uint32_t verdict)
{
    nftnl_expr_set_u32(append(rule, "immediate"), NFTNL_EXPR_IMM_VERDICT, verdict);
}

static void translate(struct nftnl_rule *rule, struct addr to)
{
    nftnl_expr_set(append(rule, "immediate"), NFTNL_EXPR_IMM_DATA, to.bytes, 4);
    nftnl_expr_set_u32(append(rule, "nat"), NFTNL_EXPR_NAT_TYPE, NFT_NAT_SNAT);
}

static void drop_forwarded(uint32_t key, const char *device)
{
    decide(on(add_rule(NF_INET_FORWARD), key, device), NF_DROP);
}

static void omit_ipv6(void)
{
    config.enable_forwarding = topology.links[WAN].has_route[1] = true;
    add_address(LAN, "fd00:13::/64");
}

static void add_policy_rule(void)
{
    const struct route_rule rule = {"lan0", .src = prefix("0.0.0.0/0"), prefix("0.0.0.0/0"), .priority = 100};
    facts.rule_paths[facts.rule_path_count++] =
        (struct rule_path){rule, add_link("wan1", LINK_TRANSIT, "10.2.13.0/24")};
    topology.links[EXTRA].has_default[0] = true;
}

static void route_multicast(const char *vifs)
{
    acl[router.acl_count++] = (struct selector){acl[0].src, .dst = prefix("239.0.0.0/8")};
    snprintf(facts.vifs, sizeof(facts.vifs), "Interface BytesIn\n%s", vifs);
}

static constexpr enum host_finding_id FINDING_NONE = HOST_FINDING_COUNT;

static const struct host_finding *find(const struct finding_list *list, enum host_finding_id id,
                                       const char *text)
{
    for (const struct host_finding *f = list->items; f < list->items + list->count; f++)
        if (f->id == id && strstr(f->text, text) != nullptr)
            return f;
    return nullptr;
}

/* The finding must appear in its own scope and in none that is narrower. */
static void expect(enum host_finding_id id, const char *text, const char *change)
{
    struct finding_list list;
    struct firewall *firewall = facts.firewall;
    for (enum check_scope scope = CHECK_FAST; scope <= CHECK_COMMAND; scope++) {
        facts.scope = scope;
        facts.firewall = scope != CHECK_FAST ? firewall : nullptr;
        check_facts(&router, &facts, &list);
        if (id == FINDING_NONE && list.count != 0)
            fail_msg("%s: %s", change, list.items[0].text);
        if (id != FINDING_NONE && (scope <= finding_table[id].scope) &&
            (find(&list, id, text) != nullptr) != (scope == finding_table[id].scope))
            fail_msg("%s: in scope %d, the first finding is \"%s\"", change, scope, list.items[0].text);
    }
    facts_close(&facts);
}

static void every_finding_follows_from_its_facts(void **state)
{
    (void)state;
    bool is_tested[HOST_FINDING_COUNT + 1] = {};
#define CASE(name, backend, text, ...)                                                                       \
    open_router(GM_BACKEND_##backend);                                                                       \
    __VA_ARGS__;                                                                                             \
    expect(FINDING_##name, text, #name " after " #__VA_ARGS__);                                              \
    is_tested[FINDING_##name] = true;
#include "tests/unit/gm-agent/check/cases.def"
    for (size_t id = 0; id < HOST_FINDING_COUNT; id++)
        if (!is_tested[id])
            fail_msg("row %zu of finding.def has no case", id + 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(every_finding_follows_from_its_facts)};
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
