/* local_source.c - between inside networks, and from the machine itself. */
#include "gm-agent/datapath/kernel/local_source.h"

#include <linux/rtnetlink.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/ignore.h"
#include "gm-agent/datapath/kernel/steer.h"
#include "gm-agent/datapath/packet/policy.h"

static const struct prefix no_source_yet = {.addr = {.family = AF_INET}, .bits = 32};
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

/* Without a policy what the machine itself sends is not touched, or it could never register. */
static bool leads_own(const struct local_source *way, const struct datapath_state *state)
{
    return !state->closed && state->direction != DATAPATH_RECEIVE_ONLY && !way->config->own_by_routes;
}

/* Does the kernel choose an address of a LAN for what has none, as the entry's source? */
static bool gives_source(const struct local_source *way, const struct selector *entry)
{
    return entry->src.addr.family == AF_INET && near_lan_address(&way->near, &entry->src) != NULL;
}

static void add_permit(struct rule_list *list, const struct local_source *way, const struct selector *entry)
{
    struct route_rule rule = rule_of(self, &no_source_yet, &entry->dst, priority_inside(way), RT_TABLE_MAIN);
    rule.action = ROUTE_RULE_INSIDE;
    rule_list_add_halves(list, rule);
    rule = rule_of(self, &no_source_yet, &entry->dst, LOCAL_SOURCE_PRIORITY_OWN + (entry->protocol != 0),
                   way->table);
    rule.ip_protocol = entry->protocol;
    rule_list_add_halves(list, rule);
}

/* Only an exemption for any source address and port can apply to an unbound socket. */
static void add_exemption(struct rule_list *list, const struct local_source *way,
                          const struct policy_entry *exemption)
{
    const struct selector *entry = &exemption->match;
    const struct prefix any = {.addr.family = AF_INET};
    struct route_rule end = rule_of(self, &any, &any, LOCAL_SOURCE_PRIORITY_END, way->table);
    struct route_rule jump =
        rule_of(self, &no_source_yet, &entry->dst, LOCAL_SOURCE_PRIORITY_EXEMPT, way->table);
    if (!policy_is_exemption(exemption) || (exemption->paths & POLICY_OUTBOUND) != POLICY_OUTBOUND ||
        entry->src.bits != 0 || entry->src_port != 0 || addr_is_multicast(&entry->dst.addr))
        return;
    end.action = ROUTE_RULE_NOTHING;
    rule_list_add(list, &end);
    jump.action = ROUTE_RULE_JUMP;
    jump.to = LOCAL_SOURCE_PRIORITY_END;
    jump.ip_protocol = entry->protocol;
    jump.dst_ports = (struct port_range){entry->dst_port, entry->dst_port};
    rule_list_add_halves(list, jump);
}

/* Every lookup walks all rules. Unless protocols matter, one pair suffices, because the table has routes only
 * for protected destinations. */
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
        if (entry == NULL || !gives_source(way, entry))
            continue;
        for (size_t k = 0; k < state->rules->count; k++)
            if (selector_meets(&state->rules->entries[k].match, entry))
                add_exemption(&list, way, &state->rules->entries[k]);
        if (per_entry)
            add_permit(&list, way, entry);
        else
            policy_cover(&cover, entry);
    }
    if (cover.dst.addr.family != 0)
        add_permit(&list, way, &cover);
    return list.count;
}

struct route_list {
    struct own_route *routes;
    size_t count;
};

/* The first one for a prefix decides. */
static void add_route(struct route_list *list, const struct prefix *dst, bool leads,
                      const struct addr *source)
{
    for (size_t i = 0; i < list->count; i++)
        if (prefix_equal(&list->routes[i].dst, dst))
            return;
    if (list->count == LOCAL_SOURCE_ROUTE_MAX)
        return;
    struct own_route *route = &list->routes[list->count++];
    memset(route, 0, sizeof(*route));
    route->dst = *dst;
    route->leads = leads;
    if (source != NULL)
        route->source = *source;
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
static void add_entry(struct route_list *list, const struct local_source *way, const struct selector *entry)
{
    const struct addr *source = near_lan_address(&way->near, &entry->src);
    if (source == NULL)
        return;
    if (!entry->deny)
        add_route(list, &entry->dst, true, source);
    else if (entry->protocol == 0 && entry->src_port == 0 && entry->dst_port == 0)
        add_route(list, &entry->dst, false, NULL);
}

size_t local_source_routes(const struct local_source *way, const struct datapath_state *state,
                           struct own_route out[LOCAL_SOURCE_ROUTE_MAX])
{
    struct route_list list = {.routes = out};
    if (!leads_own(way, state))
        return 0;
    for (size_t i = 0; i < way->near.count; i++)
        if (way->near.places[i].side != NEAR_OURS)
            add_route(&list, &way->near.places[i].net.prefix, false, NULL);
    for (size_t i = 0; i < state->deny_count; i++) {
        struct selector deny = state->denies[i];
        deny.deny = true;
        add_entry(&list, way, &deny);
    }
    for (size_t i = 0; i < state->selector_count; i++)
        if (!addr_is_multicast(&state->selectors[i].dst.addr) && !is_decided(state, i))
            add_entry(&list, way, &state->selectors[i]);
    return list.count;
}

static struct rule_owner owner_of(const struct local_source *way)
{
    return (struct rule_owner){way->table, way->table, priority_inside(way), 0};
}

/* They hold until the first policy. */
static err_t take_over_routes(struct local_source *way, uint8_t family)
{
    struct near_net nets[NEAR_MAX];
    size_t count = 0;
    err_t err = netlink_table_routes(way->netlink, family, way->table, nets, NEAR_MAX, &count);
    if (err == E_OK && count == NEAR_MAX) /* there may be more */
        return netlink_table_flush(way->netlink, family, way->table);
    for (size_t i = 0; i < count && err == E_OK; i++)
        way->routes[way->route_count++] = (struct own_route){.dst = nets[i].prefix};
    return err;
}

err_t local_source_open(struct local_source *way)
{
    const struct rule_owner owner = owner_of(way);
    way->rules = calloc(LOCAL_SOURCE_RULE_MAX, sizeof(*way->rules));
    if (way->rules == NULL)
        return E_NO_MEMORY;
    err_t err = netlink_rules_find(way->netlink, AF_INET, &owner, way->rules, LOCAL_SOURCE_RULE_MAX,
                                   &way->rule_count);
    return err == E_OK ? take_over_routes(way, AF_INET) : err;
}

/* A group that somebody gave a device is as good. */
static err_t mark_lans(struct local_source *way, uint32_t from, uint32_t to)
{
    for (size_t i = 0; i < way->config->lan_count; i++) {
        struct link_info lan;
        err_t err = netlink_link_info(way->netlink, way->config->lan[i], &lan);
        if (err == E_OK && lan.group == from)
            err = netlink_link_group(way->netlink, lan.index, to);
        if (err != E_OK && err != E_NOT_FOUND)
            return err;
    }
    return E_OK;
}

static err_t put_routes(struct local_source *way, const struct own_route *routes, size_t count)
{
    err_t err = E_OK;
    for (size_t i = 0; i < count && err == E_OK; i++) {
        if (!routes[i].leads)
            err = netlink_table_throw(way->netlink, way->table, &routes[i].dst, true);
        else
            err =
                netlink_table_lead(way->netlink, way->table, &routes[i].dst, way->device, &routes[i].source);
    }
    return err;
}

static bool has_route(const struct own_route *routes, size_t count, const struct prefix *dst)
{
    for (size_t i = 0; i < count; i++)
        if (prefix_equal(&routes[i].dst, dst))
            return true;
    return false;
}

static err_t drop_routes(struct local_source *way, const struct own_route *kept, size_t count)
{
    for (size_t i = 0; i < way->route_count; i++) {
        if (has_route(kept, count, &way->routes[i].dst))
            continue;
        err_t err = netlink_table_drop(way->netlink, way->table, &way->routes[i].dst);
        if (err != E_OK && err != E_NOT_FOUND)
            return err;
    }
    return E_OK;
}

err_t local_source_look(struct local_source *way)
{
    return near_read(&way->near, way->netlink, way->config, false);
}

err_t local_source_apply(struct local_source *way, const struct datapath_state *state)
{
    struct own_route routes[LOCAL_SOURCE_ROUTE_MAX];
    struct route_rule *rules = calloc(LOCAL_SOURCE_RULE_MAX, sizeof(*rules));
    if (rules == NULL)
        return E_NO_MEMORY;
    size_t route_count = 0, rule_count = 0;
    err_t err = mark_lans(way, 0, LOCAL_SOURCE_GROUP);
    if (err == E_OK) {
        route_count = local_source_routes(way, state, routes);
        rule_count = local_source_rules(way, state, rules);
        err = put_routes(way, routes, route_count);
    }
    if (err == E_OK)
        err = rule_list_swap(way->netlink, way->rules, way->rule_count, rules, rule_count);
    if (err == E_OK)
        err = drop_routes(way, routes, route_count);
    if (err != E_OK) {
        free(rules);
        return err;
    }
    /* Rules of an earlier run are read without their ports, so deleting them may have hit wanted ones. */
    rule_list_repair(way->netlink, rules, rule_count);
    free(way->rules);
    way->rules = rules;
    way->rule_count = rule_count;
    memcpy(way->routes, routes, route_count * sizeof(routes[0]));
    way->route_count = route_count;
    return E_OK;
}

size_t local_source_repair(struct local_source *way)
{
    size_t missing = rule_list_repair(way->netlink, way->rules, way->rule_count);
    if (missing != 0)
        IGNORE(put_routes(way, way->routes, way->route_count));
    return missing;
}

void local_source_forget(struct local_source *way)
{
    free(way->rules);
    memset(way, 0, sizeof(*way));
}

void local_source_close(struct local_source *way)
{
    if (way->rules == NULL)
        return;
    const struct rule_owner owner = owner_of(way);
    /* What cannot be undone now, the next start takes over. */
    IGNORE(mark_lans(way, LOCAL_SOURCE_GROUP, 0));
    IGNORE(netlink_rules_flush(way->netlink, AF_INET, &owner));
    IGNORE(netlink_table_flush(way->netlink, AF_INET, way->table));
    local_source_forget(way);
}
