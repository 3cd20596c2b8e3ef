/* check_nat.c - finds source NAT that takes protected traffic out of the ACL, or that the user backend bypasses. */
#include <stdio.h> /* libnftnl/expr.h names FILE */

#include <libnftnl/expr.h>
#include <linux/netfilter/nf_tables.h>
#include <string.h>

#include "gm-agent/check/advice.h"
#include "gm-agent/firewall/firewall_ruleset.h"

enum { TRANSLATION_MAX = 64, IPV4_LEN = 4, MASQUERADED_NETWORK_MAX = 64 };

struct translation {
    struct nftnl_rule *rule;
    struct addr to;
};

static bool is_named(const struct nftnl_expr *e, uint16_t attribute, const char *name)
{
    const char *found = nftnl_expr_get_str(e, attribute);
    return found != nullptr && strcmp(found, name) == 0;
}

/* The first address that the rule translates sources to. That of an xtables target follows its flags, and in
 * revision 0 also a count. Maps are not read. */
static bool read_target(const struct nftnl_rule *rule, struct addr *out)
{
    struct nftnl_expr_iter *all = nftnl_expr_iter_create(rule);
    bool translates = false;
    *out = (struct addr){};
    for (struct nftnl_expr *e; all != nullptr && (e = nftnl_expr_iter_next(all)) != nullptr;) {
        const uint8_t *value = nullptr;
        uint32_t len = 0, at = 0;
        if (is_named(e, NFTNL_EXPR_NAME, "immediate") && out->family == 0) {
            value = nftnl_expr_get(e, NFTNL_EXPR_IMM_DATA, &len);
        } else if (is_named(e, NFTNL_EXPR_NAME, "nat")) {
            translates = nftnl_expr_get_u32(e, NFTNL_EXPR_NAT_TYPE) == NFT_NAT_SNAT;
        } else if (is_named(e, NFTNL_EXPR_NAME, "target") &&
                   (is_named(e, NFTNL_EXPR_TG_NAME, "SNAT") || is_named(e, NFTNL_EXPR_TG_NAME, "NETMAP"))) {
            translates = true;
            value = nftnl_expr_get(e, NFTNL_EXPR_TG_INFO, &len);
            at = nftnl_expr_get_u32(e, NFTNL_EXPR_TG_REV) == 0 ? 8 : 4;
        }
        if (value != nullptr && (at != 0 ? len >= at + IPV4_LEN : len == IPV4_LEN))
            *out = addr_v4(value[at], value[at + 1], value[at + 2], value[at + 3]);
    }
    if (all != nullptr)
        nftnl_expr_iter_destroy(all);
    return translates && out->family != 0;
}

/* Translation into an uplink's network is for the Internet, like masquerading. */
static bool is_uplink_address(const struct topology *topology, const struct addr *address)
{
    for (size_t i = 0; i < topology->address_count; i++)
        if (topology_is_uplink(&topology->links[topology->addresses[i].link]) &&
            prefix_has(&topology->addresses[i].network, address))
            return true;
    return false;
}

static bool may_translate(struct firewall *firewall, const struct translation *all, size_t count,
                          const struct addr *to, const char *device, const struct selector *entry)
{
    const struct firewall_packet packet = advice_packet(nullptr, device, entry);
    struct firewall_verdict verdict;
    for (size_t i = 0; i < count; i++)
        if (addr_equal(&all[i].to, to) &&
            firewall_follow(firewall, all[i].rule, &packet, &verdict) != MATCH_NO)
            return true;
    return false;
}

static bool is_bypassed(struct firewall *firewall, const struct gm_datapath_config *config,
                        const struct translation *all, size_t count, const struct addr *to,
                        const struct selector *entry)
{
    if (entry->deny || !prefix_has(&entry->src, to) ||
        may_translate(firewall, all, count, to, config->tun, entry))
        return false;
    for (size_t i = 0; i <= config->more_wan_count; i++)
        if (may_translate(firewall, all, count, to, gm_config_wan(config, i), entry))
            return true;
    return false;
}

static void check_bypassed(const struct check *check)
{
    struct translation all[TRANSLATION_MAX];
    struct firewall *firewall = check->facts->firewall;
    const struct gm_datapath_config *config = check->router.config;
    char text[ADDR_TEXT_MAX];
    size_t found = 0;
    if (!backend_traits(check->router.backend)->uses_tun)
        return;
    for (size_t i = 0; i < firewall->rule_count && found < TRANSLATION_MAX; i++) {
        all[found].rule = firewall->rules[i];
        found += read_target(all[found].rule, &all[found].to) &&
                 !is_uplink_address(check->router.topology, &all[found].to);
    }
    for (size_t i = 0; i < found; i++)
        for (size_t k = 0; k < check->router.acl_count; k++)
            if (is_bypassed(firewall, config, all, found, &all[i].to, &check->router.acl[k])) {
                finding_add(check->out, FINDING_SOURCE_NAT_BYPASSED,
                            "source NAT to %s does not apply to protected traffic, which leaves through %s: "
                            "add the same rule for that interface",
                            addr_format(&all[i].to, text), config->tun);
                break;
            }
}

static bool masquerades(const struct nftnl_rule *rule)
{
    struct nftnl_expr_iter *all = nftnl_expr_iter_create(rule);
    bool found = false;
    if (all == nullptr)
        return false;
    for (struct nftnl_expr *e; (e = nftnl_expr_iter_next(all)) != nullptr;)
        found |= is_named(e, NFTNL_EXPR_NAME, "masq") ||
                 (is_named(e, NFTNL_EXPR_NAME, "target") && is_named(e, NFTNL_EXPR_TG_NAME, "MASQUERADE"));
    nftnl_expr_iter_destroy(all);
    return found;
}

/* True if the rule certainly gives a protected flow a source address that the ACL does not protect. */
static bool leaves_acl(const struct check *check, const struct nftnl_rule *rule, struct selector flow)
{
    const struct topology *topology = check->router.topology;
    const struct addr *uplink =
        topology_ipv4_of(topology, topology_find(topology, check->router.config->wan));
    if (masquerades(rule) && uplink != nullptr)
        flow.src.addr = *uplink;
    else if (!read_target(rule, &flow.src.addr))
        return false;
    return !router_protects(&check->router, &flow, &(struct selector){});
}

/* guests is the router's address in the network if that is on a guest bridge, and otherwise nullptr. */
static void check_network(const struct check *check, const struct prefix *network,
                          const struct topology_address *guests)
{
    const struct router_check *router = &check->router;
    const bool is_xfrm = router->backend == GM_BACKEND_XFRM;
    struct firewall *firewall = check->facts->firewall;
    struct firewall_place at;
    struct selector flow;
    if (network->addr.family != AF_INET ||
        !router_protects(router, &(struct selector){*network, .dst.addr.family = AF_INET}, &flow))
        return;
    const struct addr *site =
        topology_lan_address(router->topology, &(struct prefix){.addr.family = AF_INET});
    flow.src = advice_host(flow.src);
    flow.dst = advice_host(flow.dst);
    struct firewall_packet packet = advice_packet(
        nullptr, is_xfrm ? check_shown_uplink(check, router->config->wan) : router->config->tun, &flow);
    packet.to_ipsec = is_xfrm;
    if (!firewall_masquerades(firewall, &packet, &at) || !leaves_acl(check, firewall->decider, flow))
        return;
    if (guests != nullptr && site != nullptr)
        advice_guests(check, guests, &at, site);
    else
        advice_path(check, FINDING_NETWORK_MASQUERADED, "protected traffic", &packet, nullptr);
}

void check_nat(const struct check *check)
{
    const struct topology *topology = check->router.topology;
    const struct lan_routes *routes = check->router.lan_routes;
    size_t count = 0;
    if (check->facts->firewall == nullptr)
        return;
    check_bypassed(check);
    for (size_t i = 0; i < topology->address_count && count < MASQUERADED_NETWORK_MAX; i++) {
        const struct topology_address *address = &topology->addresses[i];
        const struct topology_link *link = &topology->links[address->link];
        const bool has_guests = link->role == LINK_STUB && link->holds_guests;
        if (link->role != LINK_LAN && !link->on_lan && !has_guests)
            continue;
        check_network(check, &address->network, has_guests ? address : nullptr);
        count++;
    }
    for (size_t i = 0; routes != nullptr && i < routes->count && count + i < MASQUERADED_NETWORK_MAX; i++)
        check_network(check, &routes->networks[i], nullptr);
}
