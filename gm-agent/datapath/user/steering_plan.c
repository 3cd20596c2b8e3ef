/* steering_plan.c - computes the user back end's routing rules and routes. */
#include "gm-agent/datapath/user/steering_plan.h"

#include <stdio.h>
#include <string.h>

#include "gm-agent/datapath/packet/policy.h"

static const char own_packets[] = "lo";

struct acl {
    const struct selector *entries;
    size_t count;
};

struct plan {
    const struct steering_input *in;
    uint8_t family;
    uint32_t tables;
    enum steering_step step;
    struct acl steered; /* For the listed interfaces. */
    struct rule_list list;
};

/* The entries whose traffic must not leave in cleartext. */
static struct acl enforced_acl(const struct datapath_state *state)
{
    if (state->direction == DATAPATH_RECEIVE_ONLY)
        return (struct acl){0};
    return state->closed ? (struct acl){state->last_acl, state->last_acl_count}
                         : (struct acl){state->selectors, state->selector_count};
}

static struct prefix host_prefix(const struct addr *address)
{
    return (struct prefix){*address, (uint8_t)(8 * addr_len(address))};
}

static bool overlap(const struct prefix *a, const struct prefix *b)
{
    return prefix_covers(a, b) || prefix_covers(b, a);
}

static bool is_permit(const struct plan *p, const struct selector *entry)
{
    return !entry->deny && entry->src.addr.family == p->family && !addr_is_multicast(&entry->dst.addr);
}

static void add(struct plan *p, const char *iif, struct route_rule rule)
{
    rule.src.addr.family = rule.dst.addr.family = p->family;
    rule.priority = p->step;
    snprintf(rule.iif, sizeof(rule.iif), "%s", iif);
    rule_list_add(&p->list, &rule);
}

static void skip(struct plan *p, const char *iif, struct route_rule rule)
{
    rule.action = ROUTE_RULE_JUMP;
    rule.to = STEERING_END;
    rule.table = rule.l3mdev ? 0 : p->tables;
    add(p, iif, rule);
}

static void enter_listed(struct plan *p, const char *iif)
{
    add(p, iif, (struct route_rule){.action = ROUTE_RULE_JUMP, .to = STEERING_LISTED, .table = p->tables});
}

static void add_permit(struct plan *p, const char *iif, const struct selector *entry, struct route_rule rule)
{
    if (!is_permit(p, entry))
        return;
    rule.src = entry->src;
    rule.dst = entry->dst;
    if (rule.ip_protocol == 0 && p->family == AF_INET)
        rule.ip_protocol = entry->protocol;
    add(p, iif, rule);
}

static void add_permits(struct plan *p, const char *iif, struct acl acl, struct route_rule rule)
{
    for (size_t i = 0; i < acl.count; i++)
        add_permit(p, iif, &acl.entries[i], rule);
}

static struct route_rule lookup(const struct plan *p, enum steer_table table)
{
    return (struct route_rule){.table = p->tables + table};
}

/* Follows a route other than the default if it uses a listed LAN. */
static struct route_rule lookup_inside(const struct plan *p)
{
    return (struct route_rule){.action = ROUTE_RULE_INSIDE, .table = p->in->topology->table};
}

static void skip_entry(struct plan *p, const struct selector *entry)
{
    bool needed = false;
    for (size_t i = 0; i < p->steered.count && !needed; i++) {
        const struct selector *permit = &p->steered.entries[i];
        needed = is_permit(p, permit) && overlap(&permit->dst, &entry->dst);
    }
    /* The kernel rejects port 65535 in a rule. */
    if (needed && entry->src_port != UINT16_MAX && entry->dst_port != UINT16_MAX)
        skip(p, "",
             (struct route_rule){.src = entry->src,
                                 .dst = entry->dst,
                                 .ip_protocol = entry->protocol,
                                 .src_port = entry->src_port,
                                 .dst_port = entry->dst_port});
}

static void skip_exemptions(struct plan *p)
{
    for (size_t i = 0; i < p->in->state->exempt_count; i++)
        skip_entry(p, &p->in->state->exempt[i]);
}

/* Applies the ACL in order, so that denied traffic keeps its normal route. */
static void add_acl(struct plan *p)
{
    const struct datapath_state *state = p->in->state;
    const struct acl acl = enforced_acl(state);
    for (size_t i = 0; i < state->deny_count; i++)
        skip_entry(p, &state->denies[i]);
    for (size_t i = 0; i < acl.count; i++) {
        if (acl.entries[i].deny)
            skip_entry(p, &acl.entries[i]);
        else
            add_permit(p, "", &acl.entries[i], lookup(p, STEER_TABLE_OUT));
    }
}

/* Listed WAN interfaces are matched by name, so that the rules also cover one that is re-created. */
static void add_inbound(struct plan *p)
{
    const struct topology *topology = p->in->topology;
    const struct gm_datapath_config *config = p->in->config;
    const struct route_rule esp = {.table = p->tables + STEER_TABLE_IN, .ip_protocol = IPPROTO_ESP};
    for (size_t i = 0; i <= config->more_wan_count; i++)
        add_permits(p, gm_config_wan(config, i), p->steered, esp);
    for (size_t i = 0; i < topology->link_count; i++)
        if (topology_is_uplink(&topology->links[i]))
            add_permits(p, topology->links[i].name, p->steered, esp);
    skip_exemptions(p);
    for (size_t i = 0; i <= config->more_wan_count; i++)
        add_permits(p, gm_config_wan(config, i), p->steered, lookup(p, STEER_TABLE_GUARD));
    for (size_t i = 0; i < topology->link_count; i++) {
        const struct topology_link *link = &topology->links[i];
        if (link->role == LINK_WAN || link->role == LINK_PEER || link->has_default)
            skip(p, link->name, (struct route_rule){0});
    }
}

/* A socket that is bound to an uplink or to its address manages the router, and is routed normally. */
static void skip_management(struct plan *p)
{
    const struct topology *topology = p->in->topology;
    for (size_t i = 0; i < topology->link_count; i++) {
        struct route_rule bound = {0};
        memcpy(bound.oif, topology->links[i].name, sizeof(bound.oif));
        if (topology_is_uplink(&topology->links[i]))
            skip(p, own_packets, bound);
    }
    for (size_t i = 0; i < topology->address_count; i++) {
        const struct topology_address *address = &topology->addresses[i];
        const struct topology_link *link = &topology->links[address->link];
        if (address->local.family == p->family && (link->role == LINK_WAN || link->has_default))
            skip(p, own_packets, (struct route_rule){.src = host_prefix(&address->local)});
    }
}

/* A lookup without a source matches 0.0.0.0/32 in IPv4. In IPv6 it matches no source prefix at all, so it is
 * what remains after both halves of the address space have been skipped. */
static void add_own(struct plan *p)
{
    const struct acl acl = enforced_acl(p->in->state);
    add_permits(p, own_packets, acl, lookup(p, STEER_TABLE_OWN));
    if (p->family == AF_INET6) {
        skip(p, own_packets, (struct route_rule){.src.bits = 1});
        skip(p, own_packets, (struct route_rule){.src = {{.bytes = {0x80}}, 1}});
    }
    for (size_t i = 0; i < acl.count; i++) {
        struct selector entry = acl.entries[i];
        if (!is_permit(p, &entry) || topology_lan_address(p->in->topology, &entry.src) == NULL)
            continue;
        entry.src = (struct prefix){{.family = p->family}, p->family == AF_INET ? 32 : 0};
        add_permit(p, own_packets, &entry, lookup_inside(p));
        add_permit(p, own_packets, &entry, lookup(p, STEER_TABLE_OWN));
    }
    skip(p, own_packets, (struct route_rule){0});
}

static void plan_default_vrf(struct plan *p)
{
    const struct gm_datapath_config *config = p->in->config;
    skip(p, config->tun, (struct route_rule){0});
    skip(p, own_packets, (struct route_rule){.ip_protocol = IPPROTO_RAW}); /* The agent's output. */
    skip(p, own_packets, (struct route_rule){.ip_protocol = IPPROTO_ESP}); /* The same, if rerouted. */
    for (size_t i = 0; i < p->in->topology->link_count; i++)
        if (p->in->topology->links[i].vrf_table != 0)
            skip(p, "", (struct route_rule){.l3mdev = true});
    add_inbound(p);
    skip_management(p);
    add_permits(p, "", p->steered, lookup_inside(p));
    add_own(p);
    for (size_t i = 0; i < config->lan_count; i++)
        enter_listed(p, config->lan[i]);
    add_acl(p);
    skip(p, "", (struct route_rule){0});
    /* Firewalls may allow a listed LAN to reach only the TUN device, so its denied traffic goes there too. */
    p->step = STEERING_LISTED;
    add_permits(p, "", p->steered, lookup(p, STEER_TABLE_OUT));
}

/* Depending on the kernel and the address family, rules see either the VRF device or the real input interface.
 * Inbound ESP and the router's own packets are therefore recognized by the guard's marks. */
static void plan_vrf(struct plan *p)
{
    const struct topology *topology = p->in->topology;
    add_permits(p, "", p->steered,
                (struct route_rule){.table = p->tables + STEER_TABLE_IN,
                                    .ip_protocol = IPPROTO_ESP,
                                    .mark = guard_mark(p->in->config, GUARD_MARK_ESP)});
    add(p, "",
        (struct route_rule){.table = p->tables + STEER_TABLE_OUT,
                            .mark = guard_mark(p->in->config, GUARD_MARK_OWN)});
    skip(p, own_packets, (struct route_rule){0});
    enter_listed(p, topology->vrf);
    for (size_t i = 0; i < topology->link_count; i++)
        if (topology->links[i].role != LINK_PEER && topology->links[i].role != LINK_WAN)
            enter_listed(p, topology->links[i].name);
    skip(p, "", (struct route_rule){0});
    p->step = STEERING_LISTED;
    skip_exemptions(p);
    add_permits(p, "", enforced_acl(p->in->state), lookup_inside(p));
    add_acl(p);
}

err_t steering_plan_rules(const struct steering_input *input, uint8_t family,
                          struct route_rule out[STEERING_RULE_MAX], size_t *count)
{
    const struct datapath_state *state = input->state;
    struct plan p = {.in = input,
                     .family = family,
                     .tables = steer_first_table(input->config->tun),
                     .list = {.rules = out, .max = STEERING_RULE_MAX}};
    p.steered = state->closed ? (struct acl){policy_everything, POLICY_EVERYTHING}
                              : (struct acl){state->selectors, state->selector_count};
    bool needed = false;
    for (size_t i = 0; i < p.steered.count; i++)
        needed = needed || is_permit(&p, &p.steered.entries[i]);
    *count = 0;
    if (!needed)
        return E_OK;
    /* The kernel ignores a jump until its target exists, so the targets are installed first. */
    for (p.step = STEERING_END; p.step > STEERING_COMMON; p.step--)
        add(&p, "", (struct route_rule){.action = ROUTE_RULE_NOTHING, .table = p.tables});
    if (input->topology->vrf[0] != '\0')
        plan_vrf(&p);
    else
        plan_default_vrf(&p);
    *count = p.list.count;
    return p.list.count < STEERING_RULE_MAX ? E_OK : E_LIMIT;
}

bool steering_plan_is_diverted(const struct topology *topology, const struct route_rule *plan, size_t count,
                               const struct route_rule *rule)
{
    bool to_uplink = false;
    if (rule->l3mdev)
        return topology->vrf[0] != '\0';
    for (size_t i = 0; i < topology->uplink_table_count; i++)
        to_uplink = to_uplink || topology->uplink_tables[i] == rule->table;
    if (!to_uplink || rule->oif[0] != '\0')
        return false;
    for (size_t i = 0; i < topology->address_count; i++) {
        const struct prefix host = host_prefix(&topology->addresses[i].local);
        if (prefix_equal(&rule->src, &host) &&
            topology_is_uplink(&topology->links[topology->addresses[i].link]))
            return false;
    }
    for (size_t i = 0; i < count; i++)
        if (plan[i].action == ROUTE_RULE_LOOKUP && overlap(&plan[i].src, &rule->src) &&
            overlap(&plan[i].dst, &rule->dst))
            return true;
    return false;
}

struct route_list {
    struct steering_route *routes;
    size_t count;
};

/* The first route for a destination wins. */
static void add_route(struct route_list *list, struct steering_route route)
{
    for (size_t i = 0; i < list->count; i++)
        if (list->routes[i].table == route.table && prefix_equal(&list->routes[i].dst, &route.dst))
            return;
    if (list->count < STEERING_ROUTE_MAX)
        list->routes[list->count++] = route;
}

static void add_local(struct route_list *list, struct prefix dst)
{
    add_route(list, (struct steering_route){.table = STEER_TABLE_OUT, .dst = dst});
    add_route(list, (struct steering_route){.table = STEER_TABLE_OWN, .dst = dst});
}

static bool is_shadowed(const struct datapath_state *state, struct acl acl, size_t at)
{
    for (size_t i = 0; i < state->deny_count; i++)
        if (selector_covers(&state->denies[i], &acl.entries[at]))
            return true;
    for (size_t i = 0; i < at; i++)
        if (selector_covers(&acl.entries[i], &acl.entries[at]))
            return true;
    return false;
}

/* An entry that denies only some protocols or ports is left to the agent. */
static void add_own_route(struct route_list *list, const struct topology *topology,
                          const struct selector *entry, bool deny)
{
    const struct addr *source = topology_lan_address(topology, &entry->src);
    struct steering_route route = {.table = STEER_TABLE_OWN, .dst = entry->dst, .to_tun = !deny};
    if (source != NULL && !deny)
        route.source = *source;
    if (!deny || (source != NULL && entry->protocol == 0 && entry->src_port == 0 && entry->dst_port == 0))
        add_route(list, route);
}

size_t steering_plan_routes(const struct steering_input *input, struct steering_route out[STEERING_ROUTE_MAX])
{
    static const struct prefix link_scopes[] = {
        {{AF_INET, {224}}, 24},
        {{AF_INET, {255, 255, 255, 255}}, 32},
        {{AF_INET6, {0xfe, 0x80}}, 10},
        {{AF_INET6, {0xff}}, 8},
    };
    const struct topology *topology = input->topology;
    const struct datapath_state *state = input->state;
    const struct acl acl = enforced_acl(state);
    struct route_list list = {.routes = out};
    for (size_t i = 0; i < ARRAY_LEN(link_scopes); i++)
        add_local(&list, link_scopes[i]);
    for (size_t i = 0; i < topology->address_count; i++) {
        const struct topology_address *address = &topology->addresses[i];
        const struct topology_link *link = &topology->links[address->link];
        add_local(&list,
                  topology_is_local(link) && link->up ? address->network : host_prefix(&address->local));
        if (link->role == LINK_WAN)
            add_route(&list, (struct steering_route){.table = STEER_TABLE_OWN, .dst = address->network});
    }
    if (topology->vrf[0] != '\0')
        return list.count;
    for (size_t i = 0; i < state->deny_count; i++)
        add_own_route(&list, topology, &state->denies[i], true);
    /* Entries that can supply a source address come first. */
    for (int pass = 0; pass < 2; pass++)
        for (size_t i = 0; i < acl.count; i++) {
            const struct selector *entry = &acl.entries[i];
            if (!addr_is_multicast(&entry->dst.addr) && !is_shadowed(state, acl, i) &&
                (pass == 1 || topology_lan_address(topology, &entry->src) != NULL))
                add_own_route(&list, topology, entry, entry->deny);
        }
    return list.count;
}
