#include "gm-agent/datapath/kernel/esp_routing.h"

#include <linux/fib_rules.h>
#include <string.h>

#include "gm-agent/datapath/kernel/netlink_parts.h"

struct parsed_rule {
    struct esp_rule rule;
    struct esp_condition condition;
    uint8_t action;
    bool agents; /* An agent installed it. */
    bool local;  /* It matches only the router's own packets. */
    bool plain;  /* A copy can express it. */
};

struct scan {
    struct esp_routing *out;
    struct esp_rule previous; /* The action of the preceding rule, if that rule has a condition. */
    unsigned bits[2];         /* In use for IPv4 and IPv6. */
    struct esp_rule installed[2 * ESP_ROUTING_RULE_MAX];
    size_t installed_count;
};

static void read_value(const struct nlattr *attribute, void *out, size_t len)
{
    if (attribute != NULL && mnl_attr_get_payload_len(attribute) <= len)
        memcpy(out, mnl_attr_get_payload(attribute), mnl_attr_get_payload_len(attribute));
}

static bool parse(struct parsed_rule *out, const struct nlmsghdr *message)
{
    const struct fib_rule_hdr *header = mnl_nlmsg_get_payload(message);
    const struct nlattr *attribute, *found[FRA_DPORT_RANGE + 1] = {0};
    struct esp_rule *rule = &out->rule;
    uint8_t protocol = 0;
    if (message->nlmsg_type != RTM_NEWRULE || mnl_nlmsg_get_payload_len(message) < sizeof(*header) ||
        (header->family != AF_INET && header->family != AF_INET6))
        return false;
    mnl_attr_for_each(attribute, message, sizeof(*header))
    {
        if (mnl_attr_get_type(attribute) < ARRAY_LEN(found))
            found[mnl_attr_get_type(attribute)] = attribute;
    }
    memset(out, 0, sizeof(*out));
    rule->src.addr.family = rule->dst.addr.family = header->family;
    rule->src.bits = header->src_len;
    rule->dst.bits = header->dst_len;
    rule->tos = header->tos;
    read_value(found[FRA_SRC], rule->src.addr.bytes, sizeof(rule->src.addr.bytes));
    read_value(found[FRA_DST], rule->dst.addr.bytes, sizeof(rule->dst.addr.bytes));
    read_value(found[FRA_PRIORITY], &rule->priority, sizeof(rule->priority));
    read_value(found[FRA_TABLE], &rule->table, sizeof(rule->table));
    read_value(found[FRA_FWMARK], &rule->mark, sizeof(rule->mark));
    read_value(found[FRA_FWMASK], &rule->mask, sizeof(rule->mask));
    read_value(found[FRA_SUPPRESS_PREFIXLEN], &rule->suppress_prefixlen, sizeof(rule->suppress_prefixlen));
    read_value(found[FRA_IIFNAME], out->condition.iif, sizeof(out->condition.iif));
    read_value(found[FRA_IP_PROTO], &out->condition.match.protocol, 1);
    read_value(found[FRA_SPORT_RANGE], out->condition.ports[0], sizeof(out->condition.ports[0]));
    read_value(found[FRA_DPORT_RANGE], out->condition.ports[1], sizeof(out->condition.ports[1]));
    read_value(found[FRA_PROTOCOL], &protocol, 1);
    out->action = header->action;
    out->agents = protocol == NETLINK_ROUTE_PROTOCOL;
    out->local = strcmp(out->condition.iif, "lo") == 0 || found[FRA_OIFNAME] != NULL;
    out->plain = header->action == FR_ACT_TO_TBL && (header->flags & FIB_RULE_INVERT) == 0 &&
                 rule->mark <= ESP_ROUTING_MARK_MASK && found[FRA_SUPPRESS_IFGROUP] == NULL &&
                 found[FRA_L3MDEV] == NULL && found[FRA_UID_RANGE] == NULL && found[FRA_TUN_ID] == NULL;
    return true;
}

static bool rule_equal(const struct esp_rule *a, const struct esp_rule *b)
{
    return memcmp((const void *)a, (const void *)b, sizeof(*a)) == 0;
}

/* bit is 0 for a rule on marks alone, which needs a copy because the tag changes the mark. */
static bool add_copy(struct esp_routing *out, const struct esp_rule *rule, uint32_t bit)
{
    if (out->copy_count == ESP_ROUTING_RULE_MAX)
        return false;
    struct esp_rule *copy = memcpy(&out->copies[out->copy_count++], rule, sizeof(*rule));
    copy->mark |= ESP_ROUTING_TAG | bit;
    copy->mask = (rule->mask & ESP_ROUTING_MARK_MASK) | ESP_ROUTING_TAG_MASK | bit;
    return true;
}

static bool add_condition(struct scan *scan, struct parsed_rule *parsed)
{
    struct esp_routing *out = scan->out;
    struct esp_rule *rule = &parsed->rule;
    const struct prefix any = {.addr.family = rule->src.addr.family};
    unsigned *bits = &scan->bits[any.addr.family == AF_INET6];
    if (!parsed->plain || out->condition_count == ESP_ROUTING_RULE_MAX)
        return false;
    parsed->condition.match.src = rule->src;
    parsed->condition.match.dst = rule->dst;
    rule->src = rule->dst = any;
    scan->previous.priority = rule->priority;
    if (!rule_equal(rule, &scan->previous)) {
        if (*bits == ESP_ROUTING_BIT_MAX || !add_copy(out, rule, ESP_ROUTING_FIRST_BIT << *bits))
            return false;
        (*bits)++;
    }
    memcpy(&scan->previous, rule, sizeof(*rule));
    parsed->condition.bit = ESP_ROUTING_FIRST_BIT << (*bits - 1);
    memcpy(&out->conditions[out->condition_count++], &parsed->condition, sizeof(parsed->condition));
    return true;
}

static bool on_rule(const struct nlmsghdr *message, void *context)
{
    struct scan *scan = context;
    struct esp_routing *out = scan->out;
    struct parsed_rule parsed;
    if (!parse(&parsed, message))
        return true;
    const struct esp_condition *condition = &parsed.condition;
    const struct esp_rule *rule = &parsed.rule;
    bool transport =
        condition->match.protocol != 0 || condition->ports[0][0] != 0 || condition->ports[1][0] != 0;
    bool follows = true;
    out->by_transport |= transport && rule->src.addr.family == AF_INET && strcmp(condition->iif, "lo") != 0;
    if (parsed.agents && (rule->mark & ESP_ROUTING_TAG_MASK) == ESP_ROUTING_TAG &&
        scan->installed_count < ARRAY_LEN(scan->installed))
        memcpy(&scan->installed[scan->installed_count++], rule, sizeof(*rule));
    /* Cleartext that a rule rejects never becomes ESP. */
    if (parsed.agents || parsed.local || (parsed.action != FR_ACT_TO_TBL && parsed.action != FR_ACT_GOTO))
        return true;
    out->by_mark |= rule->mask != 0;
    if (transport || condition->iif[0] != '\0') {
        follows = add_condition(scan, &parsed);
    } else {
        memset(&scan->previous, 0, sizeof(scan->previous));
        if (rule->mask > ESP_ROUTING_MARK_MASK && parsed.plain)
            follows = add_copy(out, rule, 0);
    }
    if (!follows && out->unsupported == 0)
        out->unsupported = rule->priority;
    return true;
}

static void restart_scan(void *context)
{
    struct scan *scan = context;
    memset(scan->out, 0, sizeof(*scan->out));
    *scan = (struct scan){.out = scan->out};
}

static err_t scan_rules(struct scan *scan, struct netlink_socket *route)
{
    uint8_t buffer[NETLINK_REQUEST_MAX] = {0};
    struct nlmsghdr *message = netlink_begin(route, buffer, RTM_GETRULE, NLM_F_DUMP);
    mnl_nlmsg_put_extra_header(message, sizeof(struct fib_rule_hdr));
    restart_scan(scan);
    err_t err = netlink_socket_dump(route, message, on_rule, restart_scan, scan);
    return err == E_UNSUPPORTED ? E_OK : err; /* The kernel has no policy routing. */
}

err_t esp_routing_read(struct esp_routing *out, struct netlink_socket *route)
{
    struct scan scan = {.out = out};
    err_t err = scan_rules(&scan, route);
    if (out->condition_count == 0) { /* No packet gets the tag. */
        memset(out->copies, 0, sizeof(out->copies));
        out->copy_count = 0;
    }
    return err;
}

static err_t change_rule(struct netlink_socket *route, const struct esp_rule *rule, bool add)
{
    uint8_t buffer[NETLINK_REQUEST_MAX] = {0};
    struct nlmsghdr *message = netlink_begin(route, buffer, add ? RTM_NEWRULE : RTM_DELRULE,
                                             NLM_F_ACK | (add ? NLM_F_CREATE | NLM_F_EXCL : 0));
    struct fib_rule_hdr *header = mnl_nlmsg_put_extra_header(message, sizeof(*header));
    *header = (struct fib_rule_hdr){.family = rule->src.addr.family,
                                    .src_len = rule->src.bits,
                                    .dst_len = rule->dst.bits,
                                    .tos = rule->tos,
                                    .action = FR_ACT_TO_TBL};
    if (rule->src.bits != 0)
        mnl_attr_put(message, FRA_SRC, addr_len(&rule->src.addr), rule->src.addr.bytes);
    if (rule->dst.bits != 0)
        mnl_attr_put(message, FRA_DST, addr_len(&rule->dst.addr), rule->dst.addr.bytes);
    mnl_attr_put_u32(message, FRA_PRIORITY, rule->priority);
    mnl_attr_put_u32(message, FRA_TABLE, rule->table);
    mnl_attr_put_u32(message, FRA_FWMARK, rule->mark);
    mnl_attr_put_u32(message, FRA_FWMASK, rule->mask);
    mnl_attr_put_u32(message, FRA_SUPPRESS_PREFIXLEN, rule->suppress_prefixlen);
    mnl_attr_put_u8(message, FRA_PROTOCOL, NETLINK_ROUTE_PROTOCOL);
    err_t err = netlink_socket_request(route, message);
    return err == (add ? E_EXISTS : E_NOT_FOUND) ? E_OK : err;
}

static bool has_rule(const struct esp_rule *rules, size_t count, const struct esp_rule *rule)
{
    for (size_t i = 0; i < count; i++)
        if (rule_equal(&rules[i], rule))
            return true;
    return false;
}

err_t esp_routing_apply(const struct esp_routing *wanted, struct netlink_socket *route)
{
    struct esp_routing now;
    struct scan scan = {.out = &now};
    size_t count = wanted != NULL ? wanted->copy_count : 0;
    err_t err = scan_rules(&scan, route);
    for (size_t i = 0; i < scan.installed_count && err == E_OK; i++)
        if (count == 0 || !has_rule(wanted->copies, count, &scan.installed[i]))
            err = change_rule(route, &scan.installed[i], false);
    for (size_t i = 0; i < count && err == E_OK; i++)
        if (!has_rule(scan.installed, scan.installed_count, &wanted->copies[i]))
            err = change_rule(route, &wanted->copies[i], true);
    return err;
}
