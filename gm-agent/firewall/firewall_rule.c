/* firewall_rule.c - one rule and one packet. Registers hold octets of which some are known; what asks for others may match or not. */
/* Before the kernel's own. */
#include <net/if.h>
#include <netinet/in.h>
#include <stdio.h>

#include <libnftnl/expr.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/x_tables.h>
#include <linux/netfilter/xt_addrtype.h>
#include <linux/netfilter/xt_conntrack.h>
#include <linux/netfilter/xt_multiport.h>
#include <linux/netfilter/xt_tcpudp.h>
#include <string.h>

#include "gm-agent/firewall/firewall_ruleset.h"

enum {
    REGISTER_OCTETS = 64,
    CT_ESTABLISHED = 1 << 1,
    CT_NEW = 1 << 3,       /* NF_CT_STATE_BIT(IP_CT_NEW) */
    CT_UNTRACKED = 1 << 6, /* The state of the agent's ESP. */
};

struct registers {
    uint8_t data[REGISTER_OCTETS];
    bool known[REGISTER_OCTETS];
    uint8_t origin[REGISTER_OCTETS]; /* The header offset that each was loaded from, or 0. */
    struct firewall_packet *fitted;  /* Set by firewall_fit. */
};

/* The first octet of a register by its number; four of 16 octets, or sixteen of four. */
static size_t place_of(uint32_t number)
{
    size_t at = number >= NFT_REG32_00 ? 4 * (size_t)(number - NFT_REG32_00)
                : number > 0           ? 16 * (size_t)(number - 1)
                                       : 0;
    return at < REGISTER_OCTETS ? at : 0;
}

static void put(struct registers *r, uint32_t number, const void *data, size_t len)
{
    size_t at = place_of(number);
    if (len > REGISTER_OCTETS - at)
        len = REGISTER_OCTETS - at;
    if (data != NULL)
        memcpy(r->data + at, data, len);
    memset(r->known + at, data != NULL, len);
    memset(r->origin + at, 0, len);
}

/* A condition has failed. For firewall_fit, gives the packet a value that meets it. */
static enum firewall_match fit(const struct registers *r, size_t at, const uint8_t *value, size_t len)
{
    if (r->fitted == NULL || r->origin[at] == 0)
        return MATCH_NO;
    for (size_t i = 0; i < len && at + i < REGISTER_OCTETS; i++)
        if (r->origin[at + i] != 0)
            r->fitted->header[r->origin[at + i]] = value[i];
    return MATCH_YES;
}

static void forget_all(struct registers *r)
{
    memset(r->known, 0, sizeof(r->known));
}

/* -1, 0 or 1 as memcmp; *sure: whatever the unknown octets are. */
static int compare(const struct registers *r, size_t at, const void *data, size_t len, bool *sure)
{
    const uint8_t *other = data;
    *sure = at + len <= REGISTER_OCTETS;
    for (size_t i = 0; i < len && at + i < REGISTER_OCTETS; i++) {
        if (!r->known[at + i])
            *sure = false;
        else if (r->data[at + i] != other[i])
            return r->data[at + i] < other[i] ? -1 : 1;
    }
    return 0;
}

static enum firewall_match yes_or_no(bool yes)
{
    return yes ? MATCH_YES : MATCH_NO;
}

static enum firewall_match on_cmp(const struct registers *r, const struct nftnl_expr *e)
{
    uint32_t len = 0, op = nftnl_expr_get_u32(e, NFTNL_EXPR_CMP_OP);
    const void *data = nftnl_expr_get(e, NFTNL_EXPR_CMP_DATA, &len);
    bool sure;
    const size_t at = place_of(nftnl_expr_get_u32(e, NFTNL_EXPR_CMP_SREG));
    int order = compare(r, at, data, len, &sure);
    if (!sure && (order == 0 || (op != NFT_CMP_EQ && op != NFT_CMP_NEQ)))
        return MATCH_MAYBE;
    switch (op) {
    case NFT_CMP_EQ:
        return order == 0 ? MATCH_YES : fit(r, at, data, len);
    case NFT_CMP_NEQ:
        return yes_or_no(order != 0);
    case NFT_CMP_LT:
        return yes_or_no(order < 0);
    case NFT_CMP_LTE:
        return order <= 0 ? MATCH_YES : fit(r, at, data, len);
    case NFT_CMP_GT:
        return yes_or_no(order > 0);
    default:
        return order >= 0 ? MATCH_YES : fit(r, at, data, len);
    }
}

static enum firewall_match on_range(const struct registers *r, const struct nftnl_expr *e)
{
    uint32_t len = 0;
    bool sure_from, sure_to;
    size_t at = place_of(nftnl_expr_get_u32(e, NFTNL_EXPR_RANGE_SREG));
    const void *from = nftnl_expr_get(e, NFTNL_EXPR_RANGE_FROM_DATA, &len);
    bool above = compare(r, at, from, len, &sure_from) >= 0;
    const void *to = nftnl_expr_get(e, NFTNL_EXPR_RANGE_TO_DATA, &len);
    bool within = above && compare(r, at, to, len, &sure_to) <= 0;
    if (!sure_from || (above && !sure_to))
        return MATCH_MAYBE;
    const bool wanted = nftnl_expr_get_u32(e, NFTNL_EXPR_RANGE_OP) == NFT_RANGE_EQ;
    return within == wanted ? MATCH_YES : fit(r, at, from, len);
}

/* Where a byte is in the packet's header field, or FIREWALL_HEADER_LEN if it is not there. */
static size_t header_offset(const struct firewall_packet *packet, uint32_t base, size_t offset)
{
    enum { NEXT_HEADER_AT = 6, ADDRESSES_AT = 8, IPV6_LEN = 40 };
    if (base == NFT_PAYLOAD_TRANSPORT_HEADER)
        return offset < SRC6_AT - PORTS_AT ? PORTS_AT + offset : FIREWALL_HEADER_LEN;
    if (!packet->ipv6)
        return offset < SRC6_AT ? offset : FIREWALL_HEADER_LEN;
    if (offset >= ADDRESSES_AT && offset < IPV6_LEN)
        return SRC6_AT + offset - ADDRESSES_AT;
    return offset == NEXT_HEADER_AT ? PROTOCOL_AT : FIREWALL_HEADER_LEN;
}

static void on_payload(struct registers *r, const struct nftnl_expr *e, const struct firewall_packet *packet)
{
    uint32_t base = nftnl_expr_get_u32(e, NFTNL_EXPR_PAYLOAD_BASE),
             number = nftnl_expr_get_u32(e, NFTNL_EXPR_PAYLOAD_DREG);
    size_t len = nftnl_expr_get_u32(e, NFTNL_EXPR_PAYLOAD_LEN), at = place_of(number);
    put(r, number, NULL, len);
    if (!nftnl_expr_is_set(e, NFTNL_EXPR_PAYLOAD_DREG) || base == NFT_PAYLOAD_LL_HEADER)
        return;
    for (size_t i = 0; i < len && at + i < REGISTER_OCTETS; i++) {
        const size_t from = header_offset(packet, base, nftnl_expr_get_u32(e, NFTNL_EXPR_PAYLOAD_OFFSET) + i);
        if (from == FIREWALL_HEADER_LEN)
            continue;
        r->data[at + i] = packet->header[from];
        r->known[at + i] = packet->known[from];
        r->origin[at + i] = (uint8_t)from;
    }
}

static void put_name(struct registers *r, uint32_t number, const char *device)
{
    char name[IFNAMSIZ] = "";
    if (device != NULL)
        memcpy(name, device, strnlen(device, IFNAMSIZ - 1));
    put(r, number, name, sizeof(name));
}

static void on_meta(struct registers *r, const struct nftnl_expr *e, const struct firewall_packet *packet)
{
    uint32_t number = nftnl_expr_get_u32(e, NFTNL_EXPR_META_DREG), index;
    const char *in = packet->master != NULL ? packet->master : packet->in;
    uint8_t octet;
    if (!nftnl_expr_is_set(e, NFTNL_EXPR_META_DREG))
        return; /* sets a mark or the like */
    switch (nftnl_expr_get_u32(e, NFTNL_EXPR_META_KEY)) {
    case NFT_META_IIFNAME:
        put_name(r, number, in);
        break;
    case NFT_META_SDIFNAME:
        put_name(r, number, packet->master != NULL ? packet->in : NULL);
        break;
    case NFT_META_OIFNAME:
        put_name(r, number, packet->out);
        break;
    case NFT_META_IIF:
        index = in != NULL ? if_nametoindex(in) : 0;
        put(r, number, &index, sizeof(index));
        break;
    case NFT_META_OIF:
        index = packet->out != NULL ? if_nametoindex(packet->out) : 0;
        put(r, number, &index, sizeof(index));
        break;
    case NFT_META_L4PROTO:
        put(r, number, &packet->header[PROTOCOL_AT], 1);
        r->origin[place_of(number)] = PROTOCOL_AT;
        break;
    case NFT_META_NFPROTO:
        octet = packet->ipv6 ? NFPROTO_IPV6 : NFPROTO_IPV4;
        put(r, number, &octet, 1);
        break;
    case NFT_META_SECPATH:
        octet = packet->from_ipsec;
        put(r, number, &octet, 1);
        break;
    default:
        put(r, number, NULL, 16);
    }
}

static uint32_t tracked_state(const struct firewall_packet *packet)
{
    return packet->is_reply ? CT_ESTABLISHED : CT_NEW;
}

static void on_ct(struct registers *r, const struct nftnl_expr *e, const struct firewall_packet *packet)
{
    const uint32_t state = packet->header[PROTOCOL_AT] == IPPROTO_ESP ? CT_UNTRACKED : tracked_state(packet);
    const uint32_t status = 0; /* no address was changed yet */
    if (!nftnl_expr_is_set(e, NFTNL_EXPR_CT_DREG))
        return;
    uint32_t key = nftnl_expr_get_u32(e, NFTNL_EXPR_CT_KEY);
    const uint32_t *value = key == NFT_CT_STATE ? &state : key == NFT_CT_STATUS ? &status : NULL;
    put(r, nftnl_expr_get_u32(e, NFTNL_EXPR_CT_DREG), value, value != NULL ? sizeof(*value) : 16);
}

static void on_rt(struct registers *r, const struct nftnl_expr *e, const struct firewall_packet *packet)
{
    uint8_t to_ipsec = packet->to_ipsec;
    bool is_xfrm = nftnl_expr_get_u32(e, NFTNL_EXPR_RT_KEY) == NFT_RT_XFRM;
    put(r, nftnl_expr_get_u32(e, NFTNL_EXPR_RT_DREG), is_xfrm ? &to_ipsec : NULL, is_xfrm ? 1 : 16);
}

static void on_bitwise(struct registers *r, const struct nftnl_expr *e)
{
    uint32_t len = nftnl_expr_get_u32(e, NFTNL_EXPR_BITWISE_LEN), mask_len = 0, xor_len = 0;
    size_t from = place_of(nftnl_expr_get_u32(e, NFTNL_EXPR_BITWISE_SREG));
    size_t to = place_of(nftnl_expr_get_u32(e, NFTNL_EXPR_BITWISE_DREG));
    const uint8_t *mask = nftnl_expr_get(e, NFTNL_EXPR_BITWISE_MASK, &mask_len);
    const uint8_t *flip = nftnl_expr_get(e, NFTNL_EXPR_BITWISE_XOR, &xor_len);
    bool plain = mask != NULL && flip != NULL && mask_len >= len && xor_len >= len;
    for (size_t i = 0; i < len && from + i < REGISTER_OCTETS && to + i < REGISTER_OCTETS; i++) {
        r->known[to + i] = plain && (r->known[from + i] || mask[i] == 0);
        if (plain)
            r->data[to + i] = (uint8_t)((r->data[from + i] & mask[i]) ^ flip[i]);
    }
}

static void take_verdict(struct firewall_verdict *out, uint32_t verdict, const char *chain)
{
    switch ((int)verdict) {
    case NF_ACCEPT:
        *out = (struct firewall_verdict){.outcome = MAY_PASS};
        break;
    case NF_DROP:
        *out = (struct firewall_verdict){.outcome = MAY_DROP};
        break;
    case NFT_JUMP:
    case NFT_GOTO:
        *out = (struct firewall_verdict){.outcome = MAY_GO_ON, .leaves = (int)verdict == NFT_GOTO};
        if (chain != NULL)
            snprintf(out->chain, sizeof(out->chain), "%s", chain);
        break;
    case NFT_RETURN:
        *out = (struct firewall_verdict){.outcome = MAY_GO_ON, .leaves = true};
        break;
    case NFT_CONTINUE:
        break;
    default:
        *out = (struct firewall_verdict){.outcome = MAY_PASS | MAY_DROP};
    }
}

/* Of an interval the greatest element that is not above the value counts, unless it is the end of one. */
struct search {
    const struct registers *r;
    size_t at;
    struct nftnl_set_elem *below, *any;
    const void *below_key;
    bool maybe, interval;
};

static int ends_interval(struct nftnl_set_elem *elem, void *unused)
{
    (void)unused;
    const bool ends = nftnl_set_elem_is_set(elem, NFTNL_SET_ELEM_FLAGS) &&
                      (nftnl_set_elem_get_u32(elem, NFTNL_SET_ELEM_FLAGS) & NFT_SET_ELEM_INTERVAL_END) != 0;
    return ends ? -1 : 0; /* A negative result ends nftnl_set_elem_foreach. */
}

static int look_at(struct nftnl_set_elem *elem, void *context)
{
    struct search *s = context;
    uint32_t len = 0;
    bool sure;
    const void *key = nftnl_set_elem_get(elem, NFTNL_SET_ELEM_KEY, &len);
    if (key == NULL || nftnl_set_elem_is_set(elem, NFTNL_SET_ELEM_KEY_END)) {
        s->maybe = true; /* a range in several fields */
        return 0;
    }
    s->any = ends_interval(elem, NULL) ? s->any : elem;
    int order = compare(s->r, s->at, key, len, &sure);
    if (!sure && (order == 0 || s->interval))
        s->maybe = true;
    if (sure && (order == 0 || (s->interval && order > 0)) &&
        (s->below == NULL || memcmp(key, s->below_key, len) > 0)) {
        s->below = elem;
        s->below_key = key;
    }
    return 0;
}

static enum firewall_match search(struct search *s, struct nftnl_set *set)
{
    uint32_t len = 0;
    s->interval = nftnl_set_elem_foreach(set, ends_interval, NULL) < 0;
    nftnl_set_elem_foreach(set, look_at, s);
    if (s->maybe)
        return MATCH_MAYBE;
    if (s->below != NULL && !ends_interval(s->below, NULL))
        return MATCH_YES;
    s->below = s->any;
    const void *key = s->any != NULL ? nftnl_set_elem_get(s->any, NFTNL_SET_ELEM_KEY, &len) : NULL;
    return key != NULL ? fit(s->r, s->at, key, len) : MATCH_NO;
}

static enum firewall_match on_lookup(struct firewall *f, struct nftnl_rule *rule, struct registers *r,
                                     const struct nftnl_expr *e, struct firewall_verdict *out)
{
    struct nftnl_set *set = firewall_set(f, rule, nftnl_expr_get_str(e, NFTNL_EXPR_LOOKUP_SET));
    struct search s = {.r = r, .at = place_of(nftnl_expr_get_u32(e, NFTNL_EXPR_LOOKUP_SREG))};
    bool inverted = nftnl_expr_is_set(e, NFTNL_EXPR_LOOKUP_FLAGS) &&
                    (nftnl_expr_get_u32(e, NFTNL_EXPR_LOOKUP_FLAGS) & NFT_LOOKUP_F_INV) != 0;
    if (inverted)
        r->origin[s.at] = 0; /* No element would make the rule match. */
    enum firewall_match match = set != NULL ? search(&s, set) : MATCH_MAYBE;
    bool maps = nftnl_expr_is_set(e, NFTNL_EXPR_LOOKUP_DREG);
    if (maps && nftnl_expr_get_u32(e, NFTNL_EXPR_LOOKUP_DREG) != NFT_REG_VERDICT)
        put(r, nftnl_expr_get_u32(e, NFTNL_EXPR_LOOKUP_DREG), NULL, 16);
    else if (maps && match == MATCH_MAYBE)
        *out = (struct firewall_verdict){.outcome = MAY_PASS | MAY_DROP | MAY_GO_ON};
    else if (maps && match == MATCH_YES)
        take_verdict(out, nftnl_set_elem_get_u32(s.below, NFTNL_SET_ELEM_VERDICT),
                     nftnl_set_elem_get_str(s.below, NFTNL_SET_ELEM_CHAIN));
    return inverted && match != MATCH_MAYBE ? yes_or_no(match == MATCH_NO) : match;
}

static enum firewall_match on_port(const struct registers *r, const struct firewall_packet *packet, size_t at,
                                   const __u16 range[2], bool inverted)
{
    const uint16_t port = (uint16_t)(packet->header[at] << 8 | packet->header[at + 1]);
    if (!packet->known[at])
        return MATCH_MAYBE;
    if ((port >= range[0] && port <= range[1]) != inverted)
        return MATCH_YES;
    if (r->fitted != NULL)
        memcpy(r->fitted->header + at, &(uint16_t){htons(range[0])}, sizeof(port));
    return yes_or_no(r->fitted != NULL);
}

/* The matches "tcp" and "udp" begin alike, and use the same bits to invert their ports. */
static enum firewall_match on_ports(const struct registers *r, const struct firewall_packet *packet,
                                    const struct xt_udp *ports, uint8_t inverts)
{
    const enum firewall_match src = on_port(r, packet, PORTS_AT, ports->spts, inverts & XT_UDP_INV_SRCPT);
    const enum firewall_match dst = on_port(r, packet, PORTS_AT + 2, ports->dpts, inverts & XT_UDP_INV_DSTPT);
    return src < dst ? src : dst;
}

static enum firewall_match on_port_list(const struct registers *r, const struct firewall_packet *packet,
                                        const struct xt_multiport_v1 *list)
{
    enum firewall_match match =
        list->flags == XT_MULTIPORT_DESTINATION && !list->invert ? MATCH_NO : MATCH_MAYBE;
    for (size_t i = 0; i < list->count && i < XT_MULTI_PORTS && match == MATCH_NO; i++) {
        const size_t last = i + (list->pflags[i] != 0 && i + 1 < XT_MULTI_PORTS);
        match = on_port(r, packet, PORTS_AT + 2, (__u16[]){list->ports[i], list->ports[last]}, false);
    }
    return match;
}

/* Matches of iptables that nft has no words for. */
static enum firewall_match on_match(const struct registers *r, const struct nftnl_expr *e,
                                    const struct firewall_packet *packet)
{
    uint32_t len = 0;
    const char *name = nftnl_expr_get_str(e, NFTNL_EXPR_MT_NAME);
    const void *info = nftnl_expr_get(e, NFTNL_EXPR_MT_INFO, &len);
    if (name == NULL || info == NULL)
        return MATCH_MAYBE;
    if (strcmp(name, "comment") == 0)
        return MATCH_YES;
    if ((strcmp(name, "conntrack") == 0 || strcmp(name, "state") == 0) &&
        len >= sizeof(struct xt_conntrack_mtinfo3)) {
        struct xt_conntrack_mtinfo3 ct;
        memcpy(&ct, info, sizeof(ct));
        if (ct.match_flags != XT_CONNTRACK_STATE)
            return MATCH_MAYBE;
        const uint32_t state =
            packet->header[PROTOCOL_AT] == IPPROTO_ESP ? XT_CONNTRACK_STATE_UNTRACKED : tracked_state(packet);
        return yes_or_no(((ct.state_mask & state) != 0) != ((ct.invert_flags & XT_CONNTRACK_STATE) != 0));
    }
    if (strcmp(name, "addrtype") == 0 && len >= sizeof(struct xt_addrtype_info_v1) &&
        nftnl_expr_get_u32(e, NFTNL_EXPR_MT_REV) == 1) {
        struct xt_addrtype_info_v1 type;
        memcpy(&type, info, sizeof(type));
        if (type.source != 0)
            return MATCH_MAYBE;
        unsigned ours = packet->to_us                                                ? XT_ADDRTYPE_LOCAL
                        : packet->known[DST_AT] && packet->header[DST_AT] >> 4 == 14 ? XT_ADDRTYPE_MULTICAST
                                                                                     : XT_ADDRTYPE_UNICAST;
        return yes_or_no(((type.dest & ours) != 0) != ((type.flags & XT_ADDRTYPE_INVERT_DEST) != 0));
    }
    const struct xt_tcp *tcp = info;
    if (strcmp(name, "tcp") == 0 && len >= sizeof(*tcp) && tcp->flg_mask == 0 && tcp->option == 0)
        return on_ports(r, packet, info, tcp->invflags);
    if (strcmp(name, "udp") == 0 && len >= sizeof(struct xt_udp))
        return on_ports(r, packet, info, ((const struct xt_udp *)info)->invflags);
    if (strcmp(name, "multiport") == 0 && len >= sizeof(struct xt_multiport_v1))
        return on_port_list(r, packet, info);
    return MATCH_MAYBE;
}

static void on_target(const struct nftnl_expr *e, struct firewall_verdict *out)
{
    static const struct {
        const char *name;
        unsigned outcome;
    } targets[] = {{"MASQUERADE", MAY_CHANGE}, {"SNAT", MAY_CHANGE},    {"REJECT", MAY_DROP},
                   {"DROP", MAY_DROP},         {"LOG", MAY_GO_ON},      {"NFLOG", MAY_GO_ON},
                   {"MARK", MAY_GO_ON},        {"CONNMARK", MAY_GO_ON}, {"TCPMSS", MAY_GO_ON},
                   {"CT", MAY_GO_ON},          {"CHECKSUM", MAY_GO_ON}, {"CLASSIFY", MAY_GO_ON}};
    const char *name = nftnl_expr_get_str(e, NFTNL_EXPR_TG_NAME);
    out->outcome = MAY_PASS | MAY_DROP | MAY_GO_ON;
    for (size_t i = 0; name != NULL && i < sizeof(targets) / sizeof(targets[0]); i++)
        if (strcmp(name, targets[i].name) == 0)
            out->outcome = targets[i].outcome;
}

static bool is_one_of(const char *name, const char *const *names)
{
    while (*names != NULL && strcmp(name, *names) != 0)
        names++;
    return *names != NULL;
}

static enum firewall_match step(struct firewall *f, struct nftnl_rule *rule, struct registers *r,
                                const struct nftnl_expr *e, const struct firewall_packet *packet,
                                struct firewall_verdict *out)
{
    static const char *const passive[] = {"counter", "log", "objref", "last", "dynset", "notrack", NULL};
    static const char *const loads[] = {"hash", "numgen", "fib",  "socket",    "exthdr",
                                        "osf",  "tunnel", "xfrm", "byteorder", NULL};
    const char *name = nftnl_expr_get_str(e, NFTNL_EXPR_NAME);
    if (strcmp(name, "meta") == 0)
        on_meta(r, e, packet);
    else if (strcmp(name, "payload") == 0)
        on_payload(r, e, packet);
    else if (strcmp(name, "ct") == 0)
        on_ct(r, e, packet);
    else if (strcmp(name, "rt") == 0)
        on_rt(r, e, packet);
    else if (strcmp(name, "bitwise") == 0)
        on_bitwise(r, e);
    else if (strcmp(name, "cmp") == 0)
        return on_cmp(r, e);
    else if (strcmp(name, "range") == 0)
        return on_range(r, e);
    else if (strcmp(name, "lookup") == 0)
        return on_lookup(f, rule, r, e, out);
    else if (strcmp(name, "match") == 0)
        return on_match(r, e, packet);
    else if (strcmp(name, "target") == 0)
        on_target(e, out);
    else if (strcmp(name, "masq") == 0 || strcmp(name, "nat") == 0)
        out->outcome = MAY_CHANGE;
    else if (strcmp(name, "reject") == 0)
        out->outcome = MAY_DROP;
    else if (strcmp(name, "immediate") == 0 && nftnl_expr_is_set(e, NFTNL_EXPR_IMM_VERDICT))
        take_verdict(out, nftnl_expr_get_u32(e, NFTNL_EXPR_IMM_VERDICT),
                     nftnl_expr_get_str(e, NFTNL_EXPR_IMM_CHAIN));
    else if (strcmp(name, "immediate") == 0 || is_one_of(name, loads))
        forget_all(r);
    else if (!is_one_of(name, passive))
        return MATCH_MAYBE;
    return MATCH_YES;
}

static enum firewall_match follow(struct firewall *f, struct nftnl_rule *rule, struct registers r,
                                  const struct firewall_packet *packet, struct firewall_verdict *out)
{
    enum firewall_match match = MATCH_YES;
    struct nftnl_expr_iter *all = nftnl_expr_iter_create(rule);
    *out = (struct firewall_verdict){.outcome = MAY_GO_ON};
    for (struct nftnl_expr *e; all != NULL && match != MATCH_NO && (e = nftnl_expr_iter_next(all)) != NULL;) {
        enum firewall_match one = step(f, rule, &r, e, packet, out);
        match = one < match ? one : match;
    }
    if (all != NULL)
        nftnl_expr_iter_destroy(all);
    return match;
}

enum firewall_match firewall_follow(struct firewall *f, struct nftnl_rule *rule,
                                    const struct firewall_packet *packet, struct firewall_verdict *out)
{
    return follow(f, rule, (struct registers){0}, packet, out);
}

void firewall_fit(struct firewall *f, struct nftnl_rule *rule, struct firewall_packet *packet)
{
    follow(f, rule, (struct registers){.fitted = packet}, packet, &(struct firewall_verdict){0});
}
