/* steering.c - installs, moves and removes the user back end's rule blocks and routes. */
#include "gm-agent/datapath/user/steering.h"

#include <stdlib.h>
#include <string.h>

#include "base/ignore.h"

enum {
    PRIORITY_LIMIT = 8489,
    RELEASED_PRIORITY_INSIDE = 8448, /* Earlier releases used one of 16 priorities from here. */
    LAN_GROUP = 8484,                /* The link group by which rules recognize routes to a LAN. */
    LOOPBACK_INDEX = 1,
    DUMP_MAX = 8 * STEERING_RULE_MAX,
};

static const uint8_t families[] = {AF_INET, AF_INET6};

struct block {
    struct route_rule *rules; /* Heap; priorities are relative. */
    size_t count;
    uint32_t priority; /* 0: not installed. */
};

struct steering {
    struct netlink_socket *netlink;
    const struct gm_datapath_config *config;
    const struct topology *topology;
    struct steering_devices devices;
    uint32_t tables;
    bool applied, had_policy;
    struct block blocks[ARRAY_LEN(families)];
    struct steering_route *routes; /* Heap. */
    size_t route_count;
    /* What the rules of an earlier run protected. It stands in for a last ACL that was not saved. */
    struct selector inherited[POLICY_SELECTOR_MAX];
    size_t inherited_count;
};

static size_t family_count(const struct steering *s)
{
    return s->devices.ipv6 ? 2 : 1;
}

/* The caller frees out->rules, also after an error. */
static err_t dump_rules(const struct steering *s, uint8_t family, struct rule_list *out)
{
    *out = (struct rule_list){.rules = malloc(DUMP_MAX * sizeof(*out->rules)), .max = DUMP_MAX};
    return out->rules != NULL
               ? netlink_rules_find(s->netlink, family, NULL, out->rules, out->max, &out->count)
               : E_NO_MEMORY;
}

static bool names_our_table(const struct steering *s, const struct route_rule *rule)
{
    return !rule->foreign && rule->table >= s->tables && rule->table <= s->tables + STEER_TABLE_OWN;
}

/* Rules that cannot name one of our tables belong to the block that they are in. */
static bool is_ours(const struct steering *s, const struct rule_list *all, const struct route_rule *rule)
{
    if (rule->foreign || (rule->action != ROUTE_RULE_INSIDE && !rule->l3mdev))
        return names_our_table(s, rule);
    bool shared = false;
    for (size_t i = 0; i < all->count; i++) {
        const struct route_rule *other = &all->rules[i];
        if (other->priority != rule->priority)
            continue;
        if (names_our_table(s, other))
            return true;
        shared = shared || other->action == ROUTE_RULE_JUMP;
    }
    return !shared && rule->priority == RELEASED_PRIORITY_INSIDE + (s->tables >> 2 & 15);
}

static bool in_block(const struct route_rule *rule, uint32_t priority)
{
    return priority != 0 && rule->priority >= priority && rule->priority < priority + STEERING_STEPS;
}

/* The kernel treats absent selectors as wildcards when it deletes, so rules are deleted by kind. Lookups go
 * first: without the jumps in front of them, they would capture other traffic. */
static err_t delete_rules(const struct steering *s, const struct rule_list *all, uint32_t kept_priority)
{
    for (int action = ROUTE_RULE_LOOKUP; action <= ROUTE_RULE_NOTHING; action++)
        for (size_t i = all->count; i-- > 0;) {
            const struct route_rule *rule = &all->rules[i];
            if (rule->action != action || in_block(rule, kept_priority) || !is_ours(s, all, rule))
                continue;
            const struct route_rule kind = {.src.addr.family = rule->src.addr.family,
                                            .action = rule->action,
                                            .priority = rule->priority,
                                            .table = rule->table,
                                            .to = rule->to,
                                            .l3mdev = rule->l3mdev};
            err_t err = netlink_rule_delete(s->netlink, &kind);
            if (err != E_OK && err != E_NOT_FOUND)
                return err;
        }
    return E_OK;
}

/* The highest free block below limit, or 0. The dump is sorted by priority. */
static uint32_t free_block(const struct rule_list *all, uint32_t limit)
{
    for (size_t i = all->count; i-- > 0 && limit > STEERING_STEPS;)
        if (in_block(&all->rules[i], limit - STEERING_STEPS))
            limit = all->rules[i].priority;
    return limit > STEERING_STEPS ? limit - STEERING_STEPS : 0;
}

/* The priority that the block must precede. A rule with no room before it is left to the guard. */
static uint32_t priority_limit(const struct steering *s, const struct block *block,
                               const struct rule_list *all)
{
    for (size_t i = 0; i < all->count && all->rules[i].priority < PRIORITY_LIMIT; i++) {
        const struct route_rule *rule = &all->rules[i];
        if (rule->foreign && steering_plan_is_diverted(s->topology, block->rules, block->count, rule) &&
            free_block(all, rule->priority) != 0)
            return rule->priority;
    }
    return PRIORITY_LIMIT;
}

static err_t install_block(const struct steering *s, struct block *block, const struct rule_list *all,
                           uint32_t limit)
{
    /* Instances that react to the same event should not choose the same priorities. */
    uint32_t offset = 2 * STEERING_STEPS * gm_config_instance(s->config);
    uint32_t priority = offset < limit ? free_block(all, limit - offset) : 0;
    if (priority == 0)
        priority = free_block(all, limit);
    err_t err = priority != 0 ? E_OK : E_LIMIT;
    for (size_t i = 0; i < block->count && err == E_OK; i++) {
        struct route_rule rule = block->rules[i];
        rule.priority += priority;
        rule.to += priority;
        err = netlink_rule_append(s->netlink, &rule);
    }
    block->priority = err == E_OK && block->count != 0 ? priority : 0;
    return err;
}

static err_t sync_block(struct steering *s, size_t f, size_t *missing)
{
    struct block *block = &s->blocks[f];
    struct rule_list all;
    size_t present = 0, intruders = 0;
    err_t err = dump_rules(s, families[f], &all);
    for (size_t i = 0; i < all.count; i++)
        if (in_block(&all.rules[i], block->priority))
            ++*(is_ours(s, &all, &all.rules[i]) ? &present : &intruders);
    if (err == E_OK && block->priority != 0 && present < block->count)
        *missing += block->count - present;
    uint32_t limit = priority_limit(s, block, &all);
    if (err == E_OK && (present != block->count || intruders != 0 || block->priority > limit))
        err = install_block(s, block, &all, limit);
    if (err == E_OK)
        err = delete_rules(s, &all, block->priority);
    free(all.rules);
    return err;
}

static err_t plan_block(struct block *block, const struct steering_input *input, uint8_t family)
{
    struct route_rule *rules = malloc(STEERING_RULE_MAX * sizeof(*rules));
    size_t count = 0;
    err_t err = rules != NULL ? steering_plan_rules(input, family, rules, &count) : E_NO_MEMORY;
    bool same = count == block->count;
    for (size_t i = 0; i < count && same; i++)
        same = route_rule_equal(&rules[i], &block->rules[i]);
    if (err != E_OK || same) {
        free(rules);
        return err;
    }
    free(block->rules);
    *block = (struct block){.rules = rules, .count = count};
    return E_OK;
}

/* IPv6 may be disabled on lo, so its local route uses the TUN device. */
static err_t put_defaults(const struct steering *s, uint8_t family)
{
    uint32_t vrf = s->topology->vrf_index;
    uint32_t local = family == AF_INET6 ? s->devices.tun : vrf != 0 ? vrf : LOOPBACK_INDEX;
    err_t err = E_OK;
    for (uint32_t table = STEER_TABLE_GUARD; table <= STEER_TABLE_OWN && err == E_OK; table++)
        err = netlink_table_stop(s->netlink, family, s->tables + table);
    if (err != E_OK)
        return err;
    err = netlink_table_default(s->netlink, family, s->tables + STEER_TABLE_IN, local, true);
    if (err == E_OK)
        err = netlink_table_default(s->netlink, family, s->tables + STEER_TABLE_GUARD, s->devices.filter,
                                    false);
    if (err == E_OK)
        err = netlink_table_default(s->netlink, family, s->tables + STEER_TABLE_OUT, s->devices.tun, false);
    /* A device with an MTU below 1280 has no IPv6, which matters only if the policy protects it. */
    return family == AF_INET6 && (!s->had_policy || s->blocks[1].count == 0) ? E_OK : err;
}

static err_t put_routes(const struct steering *s)
{
    err_t err = E_OK;
    for (size_t f = 0; f < family_count(s) && err == E_OK; f++)
        err = put_defaults(s, families[f]);
    for (size_t i = 0; i < s->route_count && err == E_OK; i++) {
        const struct steering_route *route = &s->routes[i];
        uint32_t table = s->tables + route->table;
        if (route->dst.addr.family == AF_INET6 && !s->devices.ipv6)
            continue;
        err = route->to_tun
                  ? netlink_table_lead(s->netlink, table, &route->dst, s->devices.tun, &route->source)
                  : netlink_table_throw(s->netlink, table, &route->dst, true);
    }
    return err;
}

static bool has_route(const struct steering *s, const struct steering_route *route)
{
    for (size_t i = 0; i < s->route_count; i++)
        if (s->routes[i].table == route->table && prefix_equal(&s->routes[i].dst, &route->dst))
            return true;
    return false;
}

static err_t apply_routes(struct steering *s, const struct steering_input *input)
{
    struct steering_route *old = s->routes, *routes = malloc(STEERING_ROUTE_MAX * sizeof(*routes));
    size_t old_count = s->route_count;
    if (routes == NULL)
        return E_NO_MEMORY;
    s->routes = routes;
    s->route_count = steering_plan_routes(input, routes);
    err_t err = put_routes(s);
    for (size_t i = 0; i < old_count; i++)
        if (!has_route(s, &old[i])) /* It may have gone with its source address. */
            IGNORE(netlink_table_drop(s->netlink, s->tables + old[i].table, &old[i].dst));
    free(old);
    return err;
}

/* A group that the operator has assigned works as well. */
static err_t move_lans(const struct steering *s, uint32_t from, uint32_t to)
{
    for (size_t i = 0; i < s->config->lan_count; i++) {
        struct link_info lan;
        err_t err = netlink_link_info(s->netlink, s->config->lan[i], &lan);
        if (err == E_OK && lan.group == from)
            err = netlink_link_group(s->netlink, lan.index, to);
        if (err != E_OK && err != E_NOT_FOUND)
            return err;
    }
    return E_OK;
}

err_t steering_apply(struct steering *steering, const struct datapath_state *state)
{
    struct datapath_state steered = *state;
    const struct steering_input input = {steering->config, steering->topology, &steered};
    size_t missing = 0;
    if (state->last_acl_count == 0 && !steering->had_policy) {
        steered.last_acl = steering->inherited;
        steered.last_acl_count = steering->inherited_count;
    }
    err_t err = move_lans(steering, 0, LAN_GROUP);
    for (size_t f = 0; f < family_count(steering) && err == E_OK; f++) {
        err = plan_block(&steering->blocks[f], &input, families[f]);
        if (err == E_OK && !steering->applied)
            err = netlink_table_flush_throws(steering->netlink, families[f],
                                             steering->tables + STEER_TABLE_OUT);
        if (err == E_OK && !steering->had_policy && !state->closed)
            err = netlink_table_flush_throws(steering->netlink, families[f],
                                             steering->tables + STEER_TABLE_OWN);
    }
    steering->applied = true;
    steering->had_policy = steering->had_policy || !state->closed;
    if (err == E_OK)
        err = apply_routes(steering, &input);
    for (size_t f = 0; f < family_count(steering) && err == E_OK; f++)
        err = sync_block(steering, f, &missing);
    return err;
}

size_t steering_repair(struct steering *steering)
{
    size_t missing = 0;
    /* A block that could not be installed waits for the next apply: each attempt causes notifications. */
    for (size_t f = 0; f < family_count(steering); f++)
        if (steering->blocks[f].priority != 0)
            IGNORE(sync_block(steering, f, &missing));
    if (missing != 0)
        IGNORE(put_routes(steering));
    return missing;
}

static err_t inherit(struct steering *s, uint8_t family)
{
    struct rule_list all;
    err_t err = dump_rules(s, family, &all);
    for (size_t i = 0; i < all.count && s->inherited_count < POLICY_SELECTOR_MAX; i++) {
        const struct route_rule *rule = &all.rules[i];
        if (!rule->foreign && rule->action == ROUTE_RULE_LOOKUP && rule->table == s->tables + STEER_TABLE_OWN)
            s->inherited[s->inherited_count++] =
                (struct selector){.src = rule->src, .dst = rule->dst, .protocol = rule->ip_protocol};
    }
    free(all.rules);
    return err;
}

err_t steering_open(struct netlink_socket *netlink, const struct gm_datapath_config *config,
                    const struct topology *topology, struct steering_devices devices, struct steering **out)
{
    struct steering *s = malloc(sizeof(*s));
    if (s == NULL)
        return E_NO_MEMORY;
    *s = (struct steering){.netlink = netlink,
                           .config = config,
                           .topology = topology,
                           .devices = devices,
                           .tables = steer_first_table(config->tun)};
    err_t err = E_OK;
    for (size_t f = 0; f < family_count(s) && err == E_OK; f++) {
        err = inherit(s, families[f]);
        if (err == E_OK)
            err = put_defaults(s, families[f]);
    }
    if (err == E_OK)
        *out = s;
    else
        free(s);
    return err;
}

static err_t sweep_family(const struct steering *s, uint8_t family)
{
    struct rule_list all;
    err_t err = dump_rules(s, family, &all);
    if (err == E_OK)
        err = delete_rules(s, &all, 0);
    for (uint32_t table = 0; table <= STEER_TABLE_OWN && err == E_OK; table++)
        err = netlink_table_flush(s->netlink, family, s->tables + table);
    free(all.rules);
    return err;
}

err_t steering_sweep(struct netlink_socket *netlink, const struct gm_datapath_config *config)
{
    const struct steering s = {
        .netlink = netlink, .config = config, .tables = steer_first_table(config->tun)};
    err_t err = sweep_family(&s, AF_INET);
    IGNORE(sweep_family(&s, AF_INET6)); /* The kernel may have no IPv6. */
    return err == E_OK ? move_lans(&s, LAN_GROUP, 0) : err;
}

void steering_free(struct steering *steering, bool keep)
{
    if (steering == NULL)
        return;
    if (!keep) /* The next start removes whatever remains. */
        IGNORE(steering_sweep(steering->netlink, steering->config));
    for (size_t f = 0; f < ARRAY_LEN(families); f++)
        free(steering->blocks[f].rules);
    free(steering->routes);
    free(steering);
}
