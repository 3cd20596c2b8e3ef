#include "gm-agent/datapath/kernel/esp_routing.h"

#include <stdlib.h>
#include <string.h>

enum { DUMP_MAX = 1 << 16 }; /* Rules. Only the used part becomes resident. */

struct scan {
    struct esp_routing *out;
    struct route_rule previous; /* The action of the preceding rule, if that rule has a condition. */
    unsigned bits[2];           /* In use for IPv4 and IPv6. */
    struct route_rule installed[2 * ESP_ROUTING_RULE_MAX];
    size_t installed_count;
};

static bool can_copy(const struct route_rule *rule)
{
    return rule->action == ROUTE_RULE_LOOKUP && !rule->invert && rule->mark <= ESP_ROUTING_MARK_MASK &&
           !rule->l3mdev && !rule->opaque;
}

/* bit is 0 for a rule on marks alone, which needs a copy because the tag changes the mark. */
static bool add_copy(struct esp_routing *out, struct route_rule copy, uint32_t bit)
{
    if (out->copy_count == ESP_ROUTING_RULE_MAX)
        return false;
    copy.mark |= ESP_ROUTING_TAG | bit;
    copy.mark_mask = (copy.mark_mask & ESP_ROUTING_MARK_MASK) | ESP_ROUTING_TAG_MASK | bit;
    out->copies[out->copy_count++] = copy;
    return true;
}

static bool add_condition(struct scan *scan, const struct route_rule *rule)
{
    struct esp_routing *out = scan->out;
    struct route_rule action = *rule;
    unsigned *bits = &scan->bits[rule->src.addr.family == AF_INET6];
    if (!can_copy(rule) || out->condition_count == ESP_ROUTING_RULE_MAX)
        return false;
    action.src = action.dst = (struct prefix){.addr.family = rule->src.addr.family};
    action.src_ports = action.dst_ports = (struct port_range){0};
    action.ip_protocol = 0;
    action.iif[0] = '\0';
    scan->previous.priority = rule->priority;
    if (*bits == 0 || !route_rule_equal(&action, &scan->previous)) {
        if (*bits == ESP_ROUTING_BIT_MAX || !add_copy(out, action, ESP_ROUTING_FIRST_BIT << *bits))
            return false;
        (*bits)++;
    }
    scan->previous = action;
    struct esp_condition *condition = &out->conditions[out->condition_count++];
    *condition = (struct esp_condition){.match = {rule->src, rule->dst, .protocol = rule->ip_protocol},
                                        .ports = {{rule->src_ports.first, rule->src_ports.last},
                                                  {rule->dst_ports.first, rule->dst_ports.last}},
                                        .bit = ESP_ROUTING_FIRST_BIT << (*bits - 1)};
    memcpy(condition->iif, rule->iif, sizeof(condition->iif));
    return true;
}

static void scan_rule(struct scan *scan, const struct route_rule *rule)
{
    struct esp_routing *out = scan->out;
    const bool transport = rule->ip_protocol != 0 || rule->src_ports.first != 0 || rule->dst_ports.first != 0;
    const bool own_packets = strcmp(rule->iif, "lo") == 0;
    bool follows = true;
    out->by_transport |= transport && rule->src.addr.family == AF_INET && !own_packets;
    if (!rule->foreign && (rule->mark & ESP_ROUTING_TAG_MASK) == ESP_ROUTING_TAG &&
        scan->installed_count < ARRAY_LEN(scan->installed))
        scan->installed[scan->installed_count++] = *rule;
    /* Cleartext that a rule rejects never becomes ESP. */
    if (!rule->foreign || own_packets || rule->oif[0] != '\0' || rule->action == ROUTE_RULE_NOTHING ||
        rule->action == ROUTE_RULE_REJECT)
        return;
    out->by_mark |= rule->mark_mask != 0;
    if (transport || rule->iif[0] != '\0') {
        follows = add_condition(scan, rule);
    } else {
        scan->previous = (struct route_rule){0};
        if (rule->mark_mask > ESP_ROUTING_MARK_MASK && can_copy(rule))
            follows = add_copy(out, *rule, 0);
    }
    if (!follows && out->unsupported == 0)
        out->unsupported = rule->priority;
}

static err_t scan_rules(struct scan *scan, struct netlink_socket *route)
{
    struct route_rule *rules = malloc(DUMP_MAX * sizeof(*rules));
    size_t count = 0;
    err_t err =
        rules != NULL ? netlink_rules_find(route, AF_UNSPEC, NULL, rules, DUMP_MAX, &count) : E_NO_MEMORY;
    memset(scan->out, 0, sizeof(*scan->out));
    for (size_t i = 0; i < count; i++)
        if (rules[i].src.addr.family == AF_INET || rules[i].src.addr.family == AF_INET6)
            scan_rule(scan, &rules[i]);
    free(rules);
    return err == E_UNSUPPORTED ? E_OK : err; /* The kernel has no policy routing. */
}

err_t esp_routing_read(struct esp_routing *out, struct netlink_socket *route)
{
    struct scan scan = {.out = out};
    err_t err = scan_rules(&scan, route);
    if (out->condition_count == 0) /* No packet gets the tag. */
        out->copy_count = 0;
    return err;
}

err_t esp_routing_apply(const struct esp_routing *wanted, struct netlink_socket *route)
{
    struct esp_routing now;
    struct scan scan = {.out = &now};
    const err_t err = scan_rules(&scan, route);
    if (err != E_OK)
        return err;
    return rule_list_swap(route, scan.installed, scan.installed_count, wanted != NULL ? wanted->copies : NULL,
                          wanted != NULL ? wanted->copy_count : 0);
}
