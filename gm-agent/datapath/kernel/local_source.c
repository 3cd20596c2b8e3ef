/* local_source.c - plans the rules and routes, and keeps them in the kernel. */
#include "gm-agent/datapath/kernel/local_source.h"

#include <linux/rtnetlink.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/ignore.h"
#include "gm-agent/datapath/kernel/steer.h"
#include "gm-agent/datapath/packet/policy.h"
#include "gm-agent/host/digest.h"

static const struct prefix no_source_yet = {.addr = {.family = AF_INET}, .bits = 32},
                           any = {.addr.family = AF_INET};
static const char self[] = "lo";

static uint32_t priority_inside(const struct local_source *way)
{
    return LOCAL_SOURCE_PRIORITY_INSIDE + (way->table >> 2 & 15);
}

static struct route_rule rule_of(const char *iif, const struct prefix *src, const struct prefix *dst,
                                 uint32_t priority, uint32_t table)
{
    struct route_rule rule = {.src = *src, .dst = *dst, .priority = priority, .table = table};
    snprintf(rule.iif, sizeof(rule.iif), "%s", iif);
    return rule;
}

/* What these rules are about: packets from one host to another that the group protects. */
static const struct selector *permit_at(const struct datapath_state *state, size_t at)
{
    const struct selector *entry = &state->selectors[at];
    return entry->deny || addr_is_multicast(&entry->dst.addr) ? NULL : entry;
}

static bool leads_own(const struct local_source *way, const struct datapath_state *state)
{
    return state->direction != DATAPATH_RECEIVE_ONLY && !way->config->own_by_routes;
}

/* Does the kernel choose an address of a LAN for what has none, as the entry's source? */
static bool gives_source(const struct topology *topology, const struct selector *entry)
{
    return entry->src.addr.family == AF_INET && topology_lan_address(topology, &entry->src) != NULL;
}

static void add_lookup(struct rule_list *list, const struct local_source *way, const struct selector *entry,
                       uint32_t priority)
{
    struct route_rule rule = rule_of(self, &no_source_yet, &entry->dst, priority, way->table);
    rule.ip_protocol = entry->protocol;
    rule_list_add_halves(list, rule);
}

/* Adds the target of a jump, and returns the jump. */
static struct route_rule jump_to(struct rule_list *list, const struct local_source *way, uint32_t from,
                                 uint32_t to)
{
    struct route_rule target = rule_of(self, &any, &any, to, way->table);
    struct route_rule jump = rule_of(self, &no_source_yet, &any, from, way->table);
    target.action = ROUTE_RULE_NOTHING;
    rule_list_add(list, &target);
    jump.action = ROUTE_RULE_JUMP;
    jump.to = to;
    return jump;
}

/* These exemptions name an uplink's address, which the resolver and the NTP client get only from the normal routes. */
static bool is_for_registration(const struct policy_entry *entry)
{
    return entry->origin == POLICY_OF_DNS || entry->origin == POLICY_OF_NTP;
}

/* Only an exemption for any source address and port can apply to an unbound socket. */
static void add_exemption(struct rule_list *list, const struct local_source *way,
                          const struct policy_entry *exemption, const struct selector *permit)
{
    struct selector entry = exemption->match;
    if (is_for_registration(exemption))
        entry.src = (struct prefix){.addr.family = entry.src.addr.family};
    if (!policy_is_exemption(exemption) || (exemption->paths & POLICY_OUTBOUND) != POLICY_OUTBOUND ||
        entry.src.bits != 0 || entry.src_port != 0 || addr_is_multicast(&entry.dst.addr) ||
        !selector_meets(&entry, permit))
        return;
    struct route_rule jump = jump_to(list, way, LOCAL_SOURCE_PRIORITY_EXEMPT, LOCAL_SOURCE_PRIORITY_END);
    jump.dst = entry.dst;
    jump.ip_protocol = entry.protocol;
    jump.dst_ports = (struct port_range){entry.dst_port, entry.dst_port};
    rule_list_add_halves(list, jump);
}

/* Unless protocols matter, one rule suffices, because the table has routes only for protected destinations. */
static bool needs_rules_per_entry(const struct datapath_state *state)
{
    for (size_t i = 0; i < state->selector_count; i++)
        if (permit_at(state, i) != NULL && state->selectors[i].protocol != 0)
            return true;
    return false;
}

size_t local_source_rules(const struct local_source *way, const struct datapath_state *state,
                          struct route_rule out[LOCAL_SOURCE_RULE_MAX])
{
    struct rule_list list = {.rules = out, .max = LOCAL_SOURCE_RULE_MAX};
    const bool per_entry = needs_rules_per_entry(state);
    struct selector cover = {0};
    for (size_t i = 0; i < state->selector_count && leads_own(way, state); i++) {
        const struct selector *entry = permit_at(state, i);
        if (entry == NULL || !gives_source(state->topology, entry))
            continue;
        for (size_t k = 0; k < state->rules->count; k++)
            add_exemption(&list, way, &state->rules->entries[k], entry);
        if (per_entry)
            add_lookup(&list, way, entry, LOCAL_SOURCE_PRIORITY_OWN + 1);
        policy_cover(&cover, entry);
    }
    if (cover.dst.addr.family == 0)
        return list.count;
    struct route_rule rule = rule_of(self, &no_source_yet, &cover.dst, priority_inside(way), RT_TABLE_MAIN);
    rule.action = ROUTE_RULE_INSIDE;
    rule_list_add_halves(&list, rule);
    if (per_entry) { /* Every other lookup skips those rules. */
        rule = jump_to(&list, way, LOCAL_SOURCE_PRIORITY_OWN, LOCAL_SOURCE_PRIORITY_OWN + 2);
        rule.invert = true;
        rule_list_add(&list, &rule);
    } else {
        add_lookup(&list, way, &cover, LOCAL_SOURCE_PRIORITY_OWN);
    }
    return list.count;
}

struct route_list {
    struct table_route *routes;
    size_t count;
    uint32_t device;
};

/* The first one for a prefix decides. Without a source, the prefix is left to the router's own tables. */
static void add_route(struct route_list *list, const struct prefix *dst, const struct addr *source)
{
    for (size_t i = 0; i < list->count; i++)
        if (prefix_equal(&list->routes[i].dst, dst))
            return;
    if (list->count == LOCAL_SOURCE_ROUTE_MAX)
        return;
    list->routes[list->count++] = (struct table_route){
        *dst, .source = source != NULL ? *source : (struct addr){0},
        .index = source != NULL ? list->device : 0, .type = source != NULL ? RTN_UNICAST : RTN_THROW,
        .protocol = NETLINK_ROUTE_PROTOCOL};
}

static bool covers(const struct selector *wide, const struct selector *narrow)
{
    return wide->protocol == 0 && wide->src_port == 0 && wide->dst_port == 0 &&
           prefix_covers(&wide->src, &narrow->src) && prefix_covers(&wide->dst, &narrow->dst);
}

/* Is the nth entry never asked, since one before it has all its packets? */
static bool is_decided(const struct datapath_state *state, size_t n)
{
    for (size_t i = 0; i < state->deny_count; i++)
        if (covers(&state->denies[i], &state->selectors[n]))
            return true;
    for (size_t i = 0; i < n; i++)
        if (covers(&state->selectors[i], &state->selectors[n]))
            return true;
    return false;
}

/* An entry that lets pass only some protocol or port is left to the data path. */
static void add_entry(struct route_list *list, const struct topology *topology, const struct selector *entry)
{
    const struct addr *source = topology_lan_address(topology, &entry->src);
    if (source == NULL || source->family != AF_INET)
        return;
    if (!entry->deny)
        add_route(list, &entry->dst, source);
    else if (entry->protocol == 0 && entry->src_port == 0 && entry->dst_port == 0)
        add_route(list, &entry->dst, NULL);
}

size_t local_source_routes(const struct local_source *way, const struct datapath_state *state,
                           struct table_route out[LOCAL_SOURCE_ROUTE_MAX])
{
    struct route_list list = {.routes = out, .device = way->device};
    if (!leads_own(way, state))
        return 0;
    for (size_t i = 0; i < state->topology->address_count; i++) {
        const struct topology_address *address = &state->topology->addresses[i];
        if (address->local.family == AF_INET && state->topology->links[address->link].up)
            add_route(&list, &address->network, NULL);
    }
    for (size_t i = 0; i < state->deny_count; i++) {
        struct selector deny = state->denies[i];
        deny.deny = true;
        add_entry(&list, state->topology, &deny);
    }
    for (size_t i = 0; i < state->selector_count; i++)
        if (!addr_is_multicast(&state->selectors[i].dst.addr) && !is_decided(state, i))
            add_entry(&list, state->topology, &state->selectors[i]);
    return list.count;
}

static struct rule_owner owner_of(const struct local_source *way)
{
    return (struct rule_owner){way->table, way->table, priority_inside(way), 0};
}

/* A group that somebody gave a device is as good. */
err_t local_source_group_lans(struct netlink_socket *netlink, const struct gm_datapath_config *config,
                              bool join)
{
    for (size_t i = 0; i < config->lan_count; i++) {
        struct link_info lan;
        err_t err = netlink_link_info(netlink, config->lan[i], &lan);
        if (err == E_OK && lan.group == (join ? 0 : LOCAL_SOURCE_GROUP))
            err = netlink_link_group(netlink, lan.index, join ? LOCAL_SOURCE_GROUP : 0);
        if (err != E_OK && err != E_NOT_FOUND)
            return err;
    }
    return E_OK;
}

struct comparison {
    struct table_route routes[LOCAL_SOURCE_ROUTE_MAX];
    struct route_rule rules[LOCAL_SOURCE_RULE_MAX], found_rules[2 * LOCAL_SOURCE_RULE_MAX];
    size_t route_count, rule_count, found_rule_count;
};

static err_t apply_rules(struct local_source *way, struct comparison *c, bool *repaired)
{
    const struct rule_owner owner = owner_of(way);
    uint64_t digest = DIGEST_START;
    err_t err = netlink_rules_find(way->netlink, AF_INET, &owner, c->found_rules, ARRAY_LEN(c->found_rules),
                                   &c->found_rule_count);
    if (err == E_OK)
        err = rule_list_swap(way->netlink, c->found_rules, c->found_rule_count, c->rules, c->rule_count);
    if (err != E_OK)
        return err;
    for (size_t i = 0; i < c->rule_count; i++)
        digest = digest_add(digest, &c->rules[i].dst, sizeof(c->rules[i].dst));
    /* Absent selectors are wildcards in a deletion, which may therefore have hit a wanted rule. */
    if (digest != way->applied)
        rule_list_repair(way->netlink, c->rules, c->rule_count);
    *repaired = digest == way->applied && c->found_rule_count < c->rule_count;
    way->applied = digest;
    return E_OK;
}

err_t local_source_apply(struct local_source *way, const struct datapath_state *state, bool *repaired)
{
    struct comparison *c = malloc(sizeof(*c));
    *repaired = false;
    if (c == NULL)
        return E_NO_MEMORY;
    c->route_count = local_source_routes(way, state, c->routes);
    c->rule_count = local_source_rules(way, state, c->rules);
    err_t err = local_source_group_lans(way->netlink, way->config, true);
    if (err == E_OK)
        err = netlink_table_sync(way->netlink, AF_INET, way->table, c->routes, c->route_count);
    if (err == E_OK)
        err = apply_rules(way, c, repaired);
    free(c);
    return err;
}

static bool leads_everywhere(const struct comparison *c)
{
    for (size_t i = 0; i < c->route_count; i++)
        if (c->routes[i].dst.bits == 0 && c->routes[i].type == RTN_UNICAST)
            return true;
    return false;
}

static err_t add_service_rules(struct local_source *way, const struct policy_list *rules,
                               struct comparison *c)
{
    const struct rule_owner owner = owner_of(way);
    struct rule_list list = {.rules = c->rules, .max = LOCAL_SOURCE_RULE_MAX};
    err_t err = netlink_rules_find(way->netlink, AF_INET, &owner, list.rules, list.max, &list.count);
    const size_t inherited = list.count;
    for (size_t i = 0; i < rules->count; i++)
        if (is_for_registration(&rules->entries[i]))
            add_exemption(&list, way, &rules->entries[i], &(struct selector){.src = any, .dst = any});
    return err == E_OK ? rule_list_swap(way->netlink, list.rules, inherited, list.rules, list.count) : err;
}

err_t local_source_take_over(struct local_source *way, const struct datapath_state *state)
{
    struct comparison *c = malloc(sizeof(*c));
    if (c == NULL)
        return E_NO_MEMORY;
    err_t err = netlink_table_dump(way->netlink, AF_INET, way->table, c->routes, ARRAY_LEN(c->routes),
                                   &c->route_count);
    if (err == E_OK && leads_everywhere(c))
        err = add_service_rules(way, state->rules, c);
    free(c);
    return err;
}

void local_source_close(struct local_source *way)
{
    const struct rule_owner owner = owner_of(way);
    /* The next start takes over whatever cannot be removed now. */
    IGNORE(local_source_group_lans(way->netlink, way->config, false));
    IGNORE(netlink_rules_flush(way->netlink, AF_INET, &owner));
    IGNORE(netlink_table_flush(way->netlink, AF_INET, way->table));
}
