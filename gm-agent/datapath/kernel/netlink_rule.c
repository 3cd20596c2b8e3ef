/* netlink_rule.c - policy rules. */
#include <linux/fib_rules.h>
#include <string.h>

#include "gm-agent/datapath/kernel/local_source.h"
#include "gm-agent/datapath/kernel/netlink_parts.h"

enum { RULE_BATCH = 64 }; /* rules that one pass of a flush deletes */

static const uint8_t actions[] = {
    [ROUTE_RULE_LOOKUP] = FR_ACT_TO_TBL,   [ROUTE_RULE_INSIDE] = FR_ACT_TO_TBL,
    [ROUTE_RULE_JUMP] = FR_ACT_GOTO,       [ROUTE_RULE_NOTHING] = FR_ACT_NOP,
    [ROUTE_RULE_REJECT] = FR_ACT_PROHIBIT, [ROUTE_RULE_OUTSIDE] = FR_ACT_TO_TBL,
};

static void put_ports(struct nlmsghdr *message, uint16_t type, struct port_range ports)
{
    if (ports.first != 0)
        mnl_attr_put(message, type, sizeof(ports), &ports);
}

static void put_rule(struct nlmsghdr *message, const struct route_rule *rule)
{
    struct fib_rule_hdr *header = mnl_nlmsg_put_extra_header(message, sizeof(*header));
    header->family = rule->src.addr.family;
    header->action = actions[rule->action];
    header->tos = rule->tos;
    header->flags = rule->invert ? FIB_RULE_INVERT : 0;
    header->table = RT_TABLE_UNSPEC;
    header->src_len = rule->src.bits;
    header->dst_len = rule->dst.bits;
    mnl_attr_put_u32(message, FRA_TABLE, rule->table);
    mnl_attr_put_u32(message, FRA_PRIORITY, rule->priority);
    mnl_attr_put_u8(message, FRA_PROTOCOL, NETLINK_ROUTE_PROTOCOL);
    put_ports(message, FRA_SPORT_RANGE, rule->src_ports);
    put_ports(message, FRA_DPORT_RANGE, rule->dst_ports);
    if (rule->l3mdev)
        mnl_attr_put_u8(message, FRA_L3MDEV, 1);
    if (rule->iif[0] != '\0')
        mnl_attr_put_strz(message, FRA_IIFNAME, rule->iif);
    if (rule->oif[0] != '\0')
        mnl_attr_put_strz(message, FRA_OIFNAME, rule->oif);
    if (rule->src.bits != 0)
        mnl_attr_put(message, FRA_SRC, addr_len(&rule->src.addr), rule->src.addr.bytes);
    if (rule->dst.bits != 0)
        mnl_attr_put(message, FRA_DST, addr_len(&rule->dst.addr), rule->dst.addr.bytes);
    if (rule->ip_protocol != 0)
        mnl_attr_put_u8(message, FRA_IP_PROTO, rule->ip_protocol);
    if (rule->mark != 0)
        mnl_attr_put_u32(message, FRA_FWMARK, rule->mark);
    if (rule->mark_mask != 0)
        mnl_attr_put_u32(message, FRA_FWMASK, rule->mark_mask);
    if (rule->action == ROUTE_RULE_JUMP)
        mnl_attr_put_u32(message, FRA_GOTO, rule->to);
    if (rule->action == ROUTE_RULE_LOOKUP && rule->shortest_prefix != 0)
        mnl_attr_put_u32(message, FRA_SUPPRESS_PREFIXLEN, rule->shortest_prefix - 1);
    if (rule->action == ROUTE_RULE_OUTSIDE)
        mnl_attr_put_u32(message, FRA_SUPPRESS_IFGROUP, LOCAL_SOURCE_GROUP);
    if (rule->action != ROUTE_RULE_INSIDE)
        return;
    if (!rule->follows_default)
        mnl_attr_put_u32(message, FRA_SUPPRESS_PREFIXLEN,
                         rule->shortest_prefix > 1 ? rule->shortest_prefix - 1 : 0);
    mnl_attr_put_u32(message, FRA_SUPPRESS_IFGROUP, 0);
}

static err_t request(struct netlink_socket *netlink, const struct route_rule *rule, uint16_t type,
                     uint16_t flags)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[NETLINK_REQUEST_MAX];
    struct nlmsghdr *message = netlink_begin(buffer, type, flags, NULL, 0);
    put_rule(message, rule);
    return netlink_socket_request(netlink, message);
}

err_t netlink_rule_add(struct netlink_socket *netlink, const struct route_rule *rule)
{
    return request(netlink, rule, RTM_NEWRULE, NLM_F_CREATE | NLM_F_EXCL);
}

err_t netlink_rule_append(struct netlink_socket *netlink, const struct route_rule *rule)
{
    return request(netlink, rule, RTM_NEWRULE, NLM_F_CREATE);
}

err_t netlink_rule_delete(struct netlink_socket *netlink, const struct route_rule *rule)
{
    return request(netlink, rule, RTM_DELRULE, 0);
}

struct rule_dump {
    const struct rule_owner *owner;
    struct route_rule *out;
    size_t max;
    size_t count;
};

static void read_rule(const struct nlmsghdr *message, struct route_rule *out, uint8_t *protocol)
{
    const struct fib_rule_hdr *header = mnl_nlmsg_get_payload(message);
    const struct nlattr *attribute;
    memset(out, 0, sizeof(*out));
    out->src.bits = header->src_len;
    out->dst.bits = header->dst_len;
    out->src.addr.family = out->dst.addr.family = header->family;
    out->table = header->table;
    out->tos = header->tos;
    out->action = header->action == FR_ACT_GOTO     ? ROUTE_RULE_JUMP
                  : header->action == FR_ACT_NOP    ? ROUTE_RULE_NOTHING
                  : header->action == FR_ACT_TO_TBL ? ROUTE_RULE_LOOKUP
                                                    : ROUTE_RULE_REJECT;
    out->invert = (header->flags & FIB_RULE_INVERT) != 0;
    mnl_attr_for_each(attribute, message, sizeof(*header))
    {
        size_t len = mnl_attr_get_payload_len(attribute);
        const void *value = mnl_attr_get_payload(attribute);
        uint16_t type = mnl_attr_get_type(attribute);
        if (type == FRA_TABLE && len == 4)
            out->table = mnl_attr_get_u32(attribute);
        else if (type == FRA_PRIORITY && len == 4)
            out->priority = mnl_attr_get_u32(attribute);
        else if (type == FRA_PROTOCOL && len == 1)
            *protocol = mnl_attr_get_u8(attribute);
        else if (type == FRA_FWMARK && len == 4)
            out->mark = mnl_attr_get_u32(attribute);
        else if (type == FRA_L3MDEV && len == 1)
            out->l3mdev = mnl_attr_get_u8(attribute) != 0;
        else if (type == FRA_GOTO && len == 4)
            out->to = mnl_attr_get_u32(attribute);
        else if (type == FRA_SUPPRESS_IFGROUP && len == 4)
            out->action =
                mnl_attr_get_u32(attribute) == LOCAL_SOURCE_GROUP ? ROUTE_RULE_OUTSIDE : ROUTE_RULE_INSIDE;
        else if (type == FRA_IP_PROTO && len == 1)
            out->ip_protocol = mnl_attr_get_u8(attribute);
        else if (type == FRA_SRC && len == addr_len(&out->src.addr))
            memcpy(out->src.addr.bytes, value, len);
        else if (type == FRA_DST && len == addr_len(&out->dst.addr))
            memcpy(out->dst.addr.bytes, value, len);
        else if (type == FRA_IIFNAME && len > 1 && len <= sizeof(out->iif))
            memcpy(out->iif, value, len - 1);
        else if (type == FRA_OIFNAME && len > 1 && len <= sizeof(out->oif))
            memcpy(out->oif, value, len - 1);
        else if (type == FRA_FWMASK && len == 4)
            out->mark_mask = mnl_attr_get_u32(attribute);
        else if (type == FRA_SUPPRESS_PREFIXLEN && len == 4)
            out->shortest_prefix = mnl_attr_get_u32(attribute) + 1; /* UINT32_MAX: none. */
        else if ((type == FRA_SPORT_RANGE || type == FRA_DPORT_RANGE) && len == sizeof(struct port_range))
            memcpy(type == FRA_SPORT_RANGE ? &out->src_ports : &out->dst_ports, value, len);
        else if (type == FRA_UID_RANGE || type == FRA_TUN_ID || (type > FRA_DPORT_RANGE && len != 2))
            out->opaque = true; /* Newer kernels add a 16-bit mask to each single port. */
    }
    out->follows_default = out->shortest_prefix == 0;
}

static bool is_owned(const struct rule_owner *owner, const struct route_rule *rule)
{
    if (owner->mark != 0 || rule->mark != 0)
        return owner->mark != 0 && (rule->mark & ~15u) == owner->mark;
    return (rule->table >= owner->first && rule->table <= owner->last) ||
           (owner->inside != 0 && rule->priority == owner->inside);
}

static bool on_rule(const struct nlmsghdr *message, void *context)
{
    struct rule_dump *dump = context;
    struct route_rule rule;
    uint8_t protocol = 0;
    if (message->nlmsg_type != RTM_NEWRULE || dump->count == dump->max ||
        mnl_nlmsg_get_payload_len(message) < sizeof(struct fib_rule_hdr))
        return true;
    read_rule(message, &rule, &protocol);
    rule.foreign = protocol != NETLINK_ROUTE_PROTOCOL;
    if (dump->owner == NULL || (!rule.foreign && is_owned(dump->owner, &rule)))
        dump->out[dump->count++] = rule;
    return true;
}

static void forget_rules(void *context)
{
    ((struct rule_dump *)context)->count = 0;
}

err_t netlink_rules_find(struct netlink_socket *netlink, uint8_t family, const struct rule_owner *owner,
                         struct route_rule *out, size_t max, size_t *count)
{
    struct rule_dump dump = {owner, out, max, 0};
    _Alignas(struct nlmsghdr) uint8_t buffer[NETLINK_REQUEST_MAX];
    struct nlmsghdr *message =
        netlink_begin(buffer, RTM_GETRULE, NLM_F_DUMP, &(struct fib_rule_hdr){.family = family},
                      sizeof(struct fib_rule_hdr));
    err_t err = netlink_socket_dump(netlink, message, on_rule, forget_rules, &dump);
    *count = dump.count;
    return err;
}

err_t netlink_rules_flush(struct netlink_socket *netlink, uint8_t family, const struct rule_owner *owner)
{
    struct route_rule found[RULE_BATCH];
    for (size_t looked = 0; looked < NETLINK_FLUSH_MAX; looked += RULE_BATCH) {
        size_t count = 0;
        err_t err = netlink_rules_find(netlink, family, owner, found, RULE_BATCH, &count);
        if (err != E_OK || count == 0)
            return err;
        for (size_t i = 0; i < count; i++) {
            err = netlink_rule_delete(netlink, &found[i]);
            if (err != E_OK && err != E_NOT_FOUND)
                return err;
        }
    }
    return E_LIMIT;
}

static uint32_t mark_mask_of(const struct route_rule *rule)
{
    return rule->mark != 0 && rule->mark_mask == 0 ? UINT32_MAX : rule->mark_mask;
}

static bool same_ports(struct port_range a, struct port_range b)
{
    return a.first == b.first && a.last == b.last;
}

bool route_rule_equal(const struct route_rule *a, const struct route_rule *b)
{
    return strcmp(a->iif, b->iif) == 0 && strcmp(a->oif, b->oif) == 0 && prefix_equal(&a->src, &b->src) &&
           prefix_equal(&a->dst, &b->dst) && a->ip_protocol == b->ip_protocol && a->priority == b->priority &&
           a->table == b->table && a->action == b->action && a->to == b->to && a->mark == b->mark &&
           a->tos == b->tos && a->l3mdev == b->l3mdev && a->invert == b->invert && a->opaque == b->opaque &&
           mark_mask_of(a) == mark_mask_of(b) && same_ports(a->src_ports, b->src_ports) &&
           same_ports(a->dst_ports, b->dst_ports) &&
           (a->action != ROUTE_RULE_LOOKUP || a->shortest_prefix == b->shortest_prefix) &&
           (a->action != ROUTE_RULE_INSIDE || a->follows_default == b->follows_default);
}

static bool has_rule(const struct route_rule *rules, size_t count, const struct route_rule *rule)
{
    for (size_t i = 0; i < count; i++)
        if (route_rule_equal(&rules[i], rule))
            return true;
    return false;
}

void rule_list_add(struct rule_list *list, const struct route_rule *rule)
{
    if (!has_rule(list->rules, list->count, rule) && list->count < list->max)
        list->rules[list->count++] = *rule;
}

/* The prefix, or the two halves of all addresses. Returns how many. */
static size_t halves_of(const struct prefix *prefix, struct prefix out[2])
{
    out[0] = out[1] = *prefix;
    if (prefix->bits != 0)
        return 1;
    out[0] = (struct prefix){.addr = {.family = prefix->addr.family}, .bits = 1};
    out[1] = (struct prefix){.addr = {.family = prefix->addr.family, .bytes = {0x80}}, .bits = 1};
    return 2;
}

void rule_list_add_halves(struct rule_list *list, struct route_rule rule)
{
    struct prefix dst[2];
    const size_t count = halves_of(&rule.dst, dst);
    for (size_t i = 0; i < count; i++) {
        rule.dst = dst[i];
        rule_list_add(list, &rule);
    }
}

err_t rule_list_swap(struct netlink_socket *netlink, const struct route_rule *old, size_t old_count,
                     const struct route_rule *wanted, size_t count)
{
    size_t added = 0;
    err_t err = E_OK;
    for (; added < count; added++) {
        if (has_rule(old, old_count, &wanted[added]))
            continue;
        err = netlink_rule_add(netlink, &wanted[added]);
        if (err != E_OK && err != E_EXISTS)
            break;
        err = E_OK;
    }
    const struct route_rule *obsolete = err == E_OK ? old : wanted;
    const struct route_rule *kept = err == E_OK ? wanted : old;
    size_t obsolete_count = err == E_OK ? old_count : added;
    size_t kept_count = err == E_OK ? count : old_count;
    for (size_t i = 0; i < obsolete_count; i++) {
        if (has_rule(kept, kept_count, &obsolete[i]))
            continue;
        err_t gone = netlink_rule_delete(netlink, &obsolete[i]);
        if (gone != E_OK && gone != E_NOT_FOUND && err == E_OK)
            err = gone;
    }
    return err;
}

size_t rule_list_repair(struct netlink_socket *netlink, const struct route_rule *rules, size_t count)
{
    size_t missing = 0;
    for (size_t i = 0; i < count; i++)
        missing += netlink_rule_add(netlink, &rules[i]) == E_OK ? 1 : 0; /* else it is there */
    return missing;
}
