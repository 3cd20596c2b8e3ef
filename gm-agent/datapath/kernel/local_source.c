/* local_source.c - plans the rules and routes, and keeps them in the kernel. */
#include "gm-agent/datapath/kernel/local_source.h"

#include <linux/rtnetlink.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/ignore.h"
#include "gm-agent/datapath/kernel/steer.h"
#include "gm-agent/datapath/packet/own_traffic.h"
#include "gm-agent/host/digest.h"

enum {
    PRIORITY_MIN = 10, /* Leaves room for rules that are added without a priority. */
    PRIORITY_SPAN = LOCAL_SOURCE_PRIORITY_END + 1 - LOCAL_SOURCE_PRIORITY_EXEMPT,
    ALL_RULES_MAX = 8192, /* Later rivals are left to the guard. */
    IPV6_METRIC = 100,    /* IPv6 would report a metric of 0 as 1024. */
};

static const char self[] = "lo";

static struct prefix any_of(uint8_t family)
{
    return (struct prefix){.addr.family = family};
}

/* A lookup without a source matches 0.0.0.0/32 in IPv4, and in IPv6 only rules without a source. */
static struct prefix no_source_yet(uint8_t family)
{
    return (struct prefix){.addr.family = family, .bits = family == AF_INET ? 32 : 0};
}

static uint32_t priority_inside(const struct local_source *way)
{
    return LOCAL_SOURCE_PRIORITY_INSIDE + (way->table >> 2 & 15);
}

static struct route_rule rule_of(struct prefix src, struct prefix dst, uint32_t priority, uint32_t table)
{
    struct route_rule rule = {.src = src, .dst = dst, .priority = priority, .table = table};
    snprintf(rule.iif, sizeof(rule.iif), "%s", self);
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
    return state->direction != DATAPATH_RECEIVE_ONLY && !way->config->own_by_routes && way->device != 0;
}

/* Does the kernel choose an address of a LAN for what has none, as the entry's source? */
static bool gives_source(const struct local_source *way, const struct topology *topology,
                         const struct selector *entry)
{
    return entry->src.addr.family == way->family && topology_lan_address(topology, &entry->src) != NULL;
}

static void add_lookup(struct rule_list *list, const struct local_source *way, const struct selector *entry,
                       uint32_t priority)
{
    struct route_rule rule = rule_of(no_source_yet(way->family), entry->dst, priority, way->table);
    rule.ip_protocol = entry->protocol;
    rule_list_add_halves(list, rule);
}

/* Adds the target of a jump, and returns the jump. */
static struct route_rule jump_to(struct rule_list *list, const struct local_source *way, uint32_t from,
                                 uint32_t to)
{
    struct route_rule target = rule_of(any_of(way->family), any_of(way->family), to, way->table);
    struct route_rule jump = rule_of(no_source_yet(way->family), any_of(way->family), from, way->table);
    target.action = ROUTE_RULE_NOTHING;
    rule_list_add(list, &target);
    jump.action = ROUTE_RULE_JUMP;
    jump.to = to;
    return jump;
}

/* The other IPv6 rules match any source, so lookups that have one must skip them. */
static void skip_bound_sockets(struct rule_list *list, const struct local_source *way)
{
    struct route_rule jump = jump_to(list, way, LOCAL_SOURCE_PRIORITY_EXEMPT, LOCAL_SOURCE_PRIORITY_END);
    jump.src.bits = 1;
    rule_list_add(list, &jump);
    jump.src.addr.bytes[0] = 0x80;
    rule_list_add(list, &jump);
}

/* Only an exemption for any source address and port can apply to an unbound socket. */
static void add_exemption(struct rule_list *list, const struct local_source *way,
                          const struct policy_entry *exemption, const struct selector *permit)
{
    struct selector entry = exemption->match;
    if (policy_is_for_registration(exemption))
        entry.src = (struct prefix){.addr.family = entry.src.addr.family};
    if (!policy_is_exemption(exemption) || (exemption->paths & POLICY_OUTBOUND) != POLICY_OUTBOUND ||
        entry.src.bits != 0 || entry.src_port != 0 || exemption->icmp_type != 0 ||
        addr_is_multicast(&entry.dst.addr) || !selector_meets(&entry, permit))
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
        if (entry == NULL || !gives_source(way, state->topology, entry))
            continue;
        if (way->family == AF_INET6)
            skip_bound_sockets(&list, way);
        for (size_t k = 0; k < state->rules->count; k++)
            add_exemption(&list, way, &state->rules->entries[k], entry);
        if (per_entry)
            add_lookup(&list, way, entry, LOCAL_SOURCE_PRIORITY_OWN + 1);
        policy_cover(&cover, entry);
    }
    if (cover.dst.addr.family == 0)
        return list.count;
    struct route_rule rule =
        rule_of(no_source_yet(way->family), cover.dst, priority_inside(way), RT_TABLE_MAIN);
    rule.action = way->inside_bits != 0 ? ROUTE_RULE_LOOKUP : ROUTE_RULE_INSIDE;
    rule.shortest_prefix = way->inside_bits;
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
    const struct local_source *way;
};

/* Without a source, the prefix is left to the router's own tables. */
static struct table_route route_of(const struct route_list *list, const struct prefix *dst,
                                   const struct addr *source)
{
    const uint32_t metric = dst->addr.family == AF_INET6 ? IPV6_METRIC : 0;
    if (source == NULL)
        return (struct table_route){*dst, .metric = metric, .type = RTN_THROW,
                                    .protocol = NETLINK_ROUTE_PROTOCOL};
    return (struct table_route){*dst,
                                .source = *source,
                                .index = list->way->device,
                                .metric = metric,
                                .type = RTN_UNICAST,
                                .protocol = NETLINK_ROUTE_PROTOCOL};
}

/* The first one for a prefix decides. */
static void add_route(struct route_list *list, const struct prefix *dst, const struct addr *source)
{
    for (size_t i = 0; i < list->count; i++)
        if (prefix_equal(&list->routes[i].dst, dst))
            return;
    if (list->count < LOCAL_SOURCE_ROUTE_MAX)
        list->routes[list->count++] = route_of(list, dst, source);
}

static bool is_for_all_protocols(const struct selector *entry)
{
    return entry->protocol == 0 && entry->src_port == 0 && entry->dst_port == 0;
}

/* True if an earlier entry matches all packets of this one. */
static bool is_decided(const struct policy_list *rules, size_t at)
{
    for (const struct policy_entry *earlier = rules->entries; earlier < rules->entries + at; earlier++)
        if (!policy_is_exemption(earlier) && is_for_all_protocols(&earlier->match) &&
            selector_covers(&earlier->match, &rules->entries[at].match))
            return true;
    return false;
}

/* A deny entry for only some protocol or port is left to the IPsec policies. */
static void add_entry(struct route_list *list, const struct datapath_state *state, size_t at)
{
    const struct selector *entry = &state->rules->entries[at].match;
    if (policy_is_exemption(&state->rules->entries[at]) || entry->src.addr.family != list->way->family ||
        addr_is_multicast(&entry->dst.addr) || is_decided(state->rules, at) ||
        !own_traffic_matches(state->rules, at, state->topology))
        return;
    if (!entry->deny)
        add_route(list, &entry->dst, own_traffic_source(state->rules, at, state->topology));
    else if (is_for_all_protocols(entry))
        add_route(list, &entry->dst, NULL);
}

size_t local_source_routes(const struct local_source *way, const struct datapath_state *state,
                           struct table_route out[LOCAL_SOURCE_ROUTE_MAX])
{
    struct route_list list = {.routes = out, .way = way};
    if (!leads_own(way, state))
        return 0;
    for (size_t i = 0; i < state->topology->address_count; i++) {
        const struct topology_address *address = &state->topology->addresses[i];
        if (address->local.family == way->family && state->topology->links[address->link].up)
            add_route(&list, &address->network, NULL);
    }
    for (size_t i = 0; i < state->rules->count; i++)
        add_entry(&list, state, i);
    return list.count;
}

static bool may_decide_first(const struct route_rule *rule)
{
    const struct prefix none = no_source_yet(rule->src.addr.family);
    const bool unbound = rule->src.bits == 0 || prefix_covers(&rule->src, &none);
    const bool matches = (rule->iif[0] == '\0' || strcmp(rule->iif, self) == 0) && rule->oif[0] == '\0' &&
                         rule->mark == 0 && unbound;
    return rule->foreign && rule->priority <= LOCAL_SOURCE_PRIORITY_END && (matches || rule->invert);
}

static bool is_rival(const struct route_rule *rule, const struct topology *topology)
{
    return rule->action == ROUTE_RULE_JUMP ? rule->to > LOCAL_SOURCE_PRIORITY_EXEMPT
                                           : topology_is_uplink_table(topology, rule->table);
}

static bool meets_acl(const struct prefix *dst, const struct datapath_state *state)
{
    const struct selector traffic = {.src.addr.family = dst->addr.family, .dst = *dst};
    for (size_t i = 0; i < state->selector_count; i++)
        if (permit_at(state, i) != NULL && selector_meets(&state->selectors[i], &traffic))
            return true;
    return false;
}

/* The kernel routes ESP again, so a rule that rejects by address alone still applies. Routes cannot express a
 * lookup for only some protocol or port. */
static bool needs_preserving(const struct route_rule *rule)
{
    const bool by_transport =
        rule->ip_protocol != 0 || rule->src_ports.first != 0 || rule->dst_ports.first != 0;
    if (rule->action == ROUTE_RULE_REJECT)
        return by_transport && !rule->invert && !rule->opaque;
    return rule->action == ROUTE_RULE_LOOKUP && rule->table != RT_TABLE_MAIN && !by_transport;
}

/* The block precedes the first rival, and any rule that it would otherwise enclose, because its jumps would skip that.
 * The shift is even, so that find_installed can recover it. It does not depend on the ACL, so that the blocks of
 * all instances stay together. */
static uint32_t find_shift(const struct route_rule *rules, size_t count, uint32_t needed,
                           const struct topology *topology)
{
    uint32_t next = LOCAL_SOURCE_PRIORITY_END + 1;
    for (size_t i = count; i-- > 0;) {
        const struct route_rule *rule = &rules[i];
        if (rule->foreign && rule->priority >= needed && rule->priority < next &&
            (rule->priority + PRIORITY_SPAN + 1 >= next ||
             (may_decide_first(rule) && is_rival(rule, topology))))
            next = rule->priority;
    }
    return (LOCAL_SOURCE_PRIORITY_END + 2 - next) & ~1u;
}

static void pass_rule(struct local_source_position *position, const struct route_rule *rule,
                      const struct datapath_state *state)
{
    const struct prefix all = {.addr.family = rule->dst.addr.family}, *dst = rule->invert ? &all : &rule->dst;
    if (rule->priority < position->needed) {
        if (rule->priority < position->rival && is_rival(rule, state->topology) && meets_acl(dst, state))
            position->rival = rule->priority;
        return;
    }
    if (rule->priority + position->shift <= LOCAL_SOURCE_PRIORITY_END || !needs_preserving(rule) ||
        !meets_acl(dst, state) || position->passed_count == LOCAL_SOURCE_PASSED_MAX)
        return;
    position->passed[position->passed_count] = *rule;
    position->passed[position->passed_count++].dst = *dst;
}

err_t local_source_find_position(struct netlink_socket *netlink, const struct datapath_state *state,
                                 uint8_t family, struct local_source_position *out)
{
    struct route_rule *rules = malloc(ALL_RULES_MAX * sizeof(*rules));
    size_t count = 0;
    const err_t err =
        rules != NULL ? netlink_rules_find(netlink, family, NULL, rules, ALL_RULES_MAX, &count) : E_NO_MEMORY;
    *out = (struct local_source_position){.rival = UINT32_MAX, .needed = PRIORITY_MIN + PRIORITY_SPAN};
    /* Before the l3mdev rule, the block would also capture the lookups of other VRFs. */
    for (size_t i = 0; i < count; i++)
        if (rules[i].foreign && rules[i].l3mdev && rules[i].action == ROUTE_RULE_LOOKUP)
            out->needed = rules[i].priority + PRIORITY_MIN + PRIORITY_SPAN;
    out->shift = find_shift(rules, count, out->needed, state->topology);
    for (size_t i = 0; i < count; i++)
        if (may_decide_first(&rules[i]))
            pass_rule(out, &rules[i], state);
    free(rules);
    return err;
}

static void throw_network(struct route_list *list, const struct prefix *network)
{
    for (struct table_route *route = list->routes; route < list->routes + list->count; route++)
        if (prefix_covers(network, &route->dst))
            *route = route_of(list, &route->dst, NULL);
    add_route(list, network, NULL);
}

/* In a table that also leads to an uplink, a default route through a LAN is only a fallback. */
static void keep_lan_routes(struct route_list *list, const struct route_rule *lookup,
                            const struct datapath_state *state)
{
    const struct lan_routes *lan = state->lan_routes;
    const bool follows_default =
        lookup->shortest_prefix == 0 && !topology_is_uplink_table(state->topology, lookup->table);
    for (size_t i = 0; lan != NULL && i < lan->count; i++) {
        const struct prefix *network = &lan->networks[i];
        if (lan->tables[i] != lookup->table || (network->bits == 0 && !follows_default))
            continue;
        if (prefix_covers(network, &lookup->dst))
            throw_network(list, &lookup->dst);
        else if (prefix_covers(&lookup->dst, network) && meets_acl(network, state))
            throw_network(list, network);
    }
}

static void keep_rejection(struct rule_list *list, const struct local_source *way,
                           const struct route_rule *reject)
{
    struct route_rule jump = jump_to(list, way, LOCAL_SOURCE_PRIORITY_EXEMPT, LOCAL_SOURCE_PRIORITY_END);
    jump.dst = reject->dst;
    jump.tos = reject->tos;
    jump.ip_protocol = reject->ip_protocol;
    jump.src_ports = reject->src_ports;
    jump.dst_ports = reject->dst_ports;
    rule_list_add_halves(list, jump);
}

/* The rule "inside" has to name the main table. It must not match the deletion of the usual rules for that table,
 * "to PREFIX lookup main" and "lookup main suppress_prefixlength 0", so it differs in both selectors. */
static void distinguish_inside(struct rule_list *list)
{
    const size_t count = list->count;
    for (struct route_rule *rule = list->rules; rule < list->rules + count; rule++) {
        if (rule->action != ROUTE_RULE_INSIDE)
            continue;
        rule->shortest_prefix = 2;
        if (rule->dst.bits == 8 * addr_len(&rule->dst.addr))
            continue;
        const unsigned bit = rule->dst.bits++;
        struct route_rule other_half = *rule;
        other_half.dst.addr.bytes[bit / 8] ^= (uint8_t)(0x80U >> (bit % 8));
        rule_list_add(list, &other_half);
    }
}

static void shift_rules(struct route_rule *rules, size_t count, uint32_t shift)
{
    for (struct route_rule *rule = rules; rule < rules + count; rule++) {
        rule->priority -= shift;
        rule->to -= rule->action == ROUTE_RULE_JUMP ? shift : 0;
    }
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
    uint32_t found_shift;
    struct policy_list inherited;
};

/* The rule "inside" does not name this instance's table, so only its distance from the others identifies it. */
static struct rule_owner owner_of(const struct local_source *way, uint32_t shift)
{
    return (struct rule_owner){way->table, way->table, priority_inside(way) - shift, 0};
}

static err_t find_rules(const struct local_source *way, struct comparison *c)
{
    const struct rule_owner owner = owner_of(way, c->found_shift);
    return netlink_rules_find(way->netlink, way->family, &owner, c->found_rules, ARRAY_LEN(c->found_rules),
                              &c->found_rule_count);
}

static err_t find_installed(const struct local_source *way, struct comparison *c)
{
    c->found_shift = 0;
    const err_t err = find_rules(way, c);
    for (const struct route_rule *rule = c->found_rules; rule < c->found_rules + c->found_rule_count; rule++)
        if (rule->action == ROUTE_RULE_LOOKUP && rule->table == way->table &&
            rule->priority < LOCAL_SOURCE_PRIORITY_OWN)
            c->found_shift = (LOCAL_SOURCE_PRIORITY_OWN + 1 - rule->priority) & ~1u;
    return err == E_OK && c->found_shift != 0 ? find_rules(way, c) : err;
}

static void move_block(const struct local_source *way, const struct datapath_state *state,
                       const struct local_source_position *position, struct comparison *c)
{
    struct rule_list rules = {c->rules, LOCAL_SOURCE_RULE_MAX, c->rule_count};
    struct route_list routes = {c->routes, c->route_count, way};
    if (position->shift == 0 || rules.count == 0)
        return;
    distinguish_inside(&rules);
    for (size_t i = 0; i < position->passed_count; i++) {
        if (position->passed[i].action == ROUTE_RULE_REJECT)
            keep_rejection(&rules, way, &position->passed[i]);
        else
            keep_lan_routes(&routes, &position->passed[i], state);
    }
    shift_rules(rules.rules, rules.count, position->shift);
    c->rule_count = rules.count;
    c->route_count = routes.count;
}

static err_t apply_rules(struct local_source *way, uint32_t shift, struct comparison *c, bool *repaired)
{
    uint64_t digest = digest_add(DIGEST_START, &shift, sizeof(shift));
    err_t err = find_installed(way, c);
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
    struct local_source_position position;
    err_t err = local_source_find_position(way->netlink, state, way->family, &position);
    if (err != E_OK && way->family == AF_INET6 && c->rule_count == 0) { /* The kernel may lack IPv6. */
        free(c);
        return E_OK;
    }
    move_block(way, state, &position, c);
    if (err == E_OK)
        err = local_source_group_lans(way->netlink, way->config, true);
    if (err == E_OK)
        err = netlink_table_sync(way->netlink, way->family, way->table, c->routes, c->route_count);
    if (err == E_OK)
        err = apply_rules(way, position.shift, c, repaired);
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
    struct rule_list list = {.rules = c->rules, .max = LOCAL_SOURCE_RULE_MAX};
    err_t err = netlink_table_dump(way->netlink, way->family, way->table, c->routes, ARRAY_LEN(c->routes),
                                   &c->route_count);
    if (err != E_OK || !leads_everywhere(c))
        return err;
    for (size_t i = 0; i < rules->count; i++)
        if (policy_is_for_registration(&rules->entries[i]))
            add_exemption(&list, way, &rules->entries[i],
                          &(struct selector){any_of(way->family), .dst = any_of(way->family)});
    err = find_installed(way, c);
    shift_rules(list.rules, list.count, c->found_shift);
    return err == E_OK ? rule_list_swap(way->netlink, NULL, 0, list.rules, list.count) : err;
}

/* The previous run's keys still encrypt, so what is exempt only on a closed member keeps its LAN address. */
static err_t apply_stored_acl(struct local_source *way, const struct datapath_state *state,
                              struct comparison *c)
{
    struct datapath_state inherited = *state;
    bool repaired;
    c->route_count = local_source_routes(way, state, c->routes);
    c->inherited.count = 0;
    for (size_t i = 0; i < state->rules->count; i++) {
        const struct policy_entry *entry = &state->rules->entries[i];
        if (policy_is_for_registration(entry) ? leads_everywhere(c)
                                              : entry->origin != POLICY_OF_FAIL_CLOSE_ALLOW)
            policy_list_add(&c->inherited, entry);
    }
    inherited.rules = &c->inherited;
    return local_source_apply(way, &inherited, &repaired);
}

/* A run that left no IPv6 routes has no nftables rules that lead such packets away from the device. */
static bool has_routes(const struct local_source *way, struct comparison *c)
{
    return way->device != 0 &&
           netlink_table_dump(way->netlink, way->family, way->table, c->routes, ARRAY_LEN(c->routes),
                              &c->route_count) == E_OK &&
           c->route_count != 0;
}

err_t local_source_take_over(struct local_source *way, const struct datapath_state *state)
{
    struct comparison *c = malloc(sizeof(*c));
    if (c == NULL)
        return E_NO_MEMORY;
    err_t err = E_OK;
    if (way->family == AF_INET || has_routes(way, c))
        err = state->selector_count != 0 ? apply_stored_acl(way, state, c)
                                         : add_service_rules(way, state->rules, c);
    free(c);
    return err;
}

bool local_source_is_from_boot(const struct local_source *way)
{
    struct comparison *c = malloc(sizeof(*c));
    bool found = false;
    if (c != nullptr && find_installed(way, c) == E_OK)
        for (size_t i = 0; i < c->found_rule_count; i++)
            found |=
                c->found_rules[i].action == ROUTE_RULE_LOOKUP && c->found_rules[i].table == RT_TABLE_MAIN;
    free(c);
    return found;
}

void local_source_close(struct local_source *way)
{
    struct comparison *c = malloc(sizeof(*c));
    const struct rule_owner owner =
        owner_of(way, c != NULL && find_installed(way, c) == E_OK ? c->found_shift : 0);
    free(c);
    /* The next start takes over whatever cannot be removed now. */
    IGNORE(local_source_group_lans(way->netlink, way->config, false));
    /* A kernel without IPv6 would answer a request for its routes with those of IPv4. */
    if (netlink_rules_flush(way->netlink, way->family, &owner) == E_OK || way->family == AF_INET)
        IGNORE(netlink_table_flush(way->netlink, way->family, way->table));
}
