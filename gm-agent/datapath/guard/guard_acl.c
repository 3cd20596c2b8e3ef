#include "gm-agent/datapath/guard/guard_acl.h"

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <netinet/icmp6.h>
#include <netinet/ip_icmp.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>

#include "gm-agent/datapath/guard/guard_parts.h"
#include "gm-agent/datapath/kernel/nft_match.h"
#include "gm-agent/datapath/packet/ip_fields.h"

enum { QUOTE_AT = 8, IP6_NEXT_HEADER_AT = 6, DST_PORT_AT = 2 };

static const struct nft_action accept_it = {NF_ACCEPT, NULL}, return_it = {NFT_RETURN, NULL};

static bool is_ipv6(const struct nft_batch *b)
{
    return b->family == NFPROTO_IPV6;
}

bool guard_acl_is_closed(const struct nft_batch *b, const struct guard_policy *policy)
{
    return is_ipv6(b) ? policy->ipv6_closed : policy->closed;
}

/* The entries that close the member are left out. */
static bool applies(const struct nft_batch *b, const struct policy_entry *entry, unsigned paths)
{
    return nft_in_family(b, &entry->match) && (entry->paths & paths) != 0 &&
           entry->origin != POLICY_OF_CLOSED;
}

bool guard_acl_protects(const struct nft_batch *b, const struct guard_policy *policy, unsigned paths)
{
    for (size_t i = 0; i < policy->rules.count; i++)
        if (!policy->rules.entries[i].match.deny && applies(b, &policy->rules.entries[i], paths))
            return true;
    return false;
}

/* Only the first fragment of a GDOI message shows the ports that exempt it. */
bool guard_reassembles(const struct nft_batch *b, const struct guard_input *in)
{
    for (size_t i = 0; i < in->policy->rules.count; i++) {
        const struct policy_entry *entry = &in->policy->rules.entries[i];
        if (nft_in_family(b, &entry->match) && entry->origin == POLICY_OF_KEY_SERVER)
            return (in->fallbacks & GUARD_FALLBACK_NO_DEFRAG) == 0;
    }
    return false;
}

static bool has_qualifiers(const struct policy_entry *entry)
{
    return entry->icmp_type != 0 || entry->replies_only;
}

/* Adds the local and the group's entries. Returns true if one of them has ports. */
static bool add_entries(struct nft_batch *b, struct nft_acl *acl, const struct policy_list *rules,
                        unsigned paths, bool later_fragment)
{
    bool ports = false;
    for (const struct policy_entry *entry = rules->entries; entry < rules->entries + rules->count; entry++) {
        struct selector match = entry->match;
        if (policy_is_exemption(entry) || !applies(b, entry, paths))
            continue;
        ports = ports || policy_needs_transport(entry);
        if (later_fragment)
            match.src_port = match.dst_port = 0;
        if (!later_fragment || !match.deny || !policy_needs_transport(entry))
            nft_acl_add(b, acl, &match);
    }
    return ports;
}

/* Creates a chain that accepts what the ACL denies, and with accepts_rest also what it does not mention. */
static void add_acl_chain(struct nft_batch *b, const char *chain, const struct guard_input *in,
                          unsigned paths, bool accepts_rest)
{
    struct nft_acl acl = {chain, return_it, accept_it, .denies_rest = accepts_rest};
    char fragments[2 * NFT_NAME_MAX];
    nft_chain_new(b, chain, NULL);
    const bool has_ports = add_entries(b, &acl, &in->policy->rules, paths, false);
    if (has_ports && in->policy->kernel_encrypts && !is_ipv6(b) && guard_reassembles(b, in)) {
        /* Only a raw socket or a deleted guard bypasses reassembly. Such fragments count as protected. */
        nft_rule_begin(b, chain);
        nft_match_later_fragment(b);
        nft_rule_finish(b, NFT_RETURN, NULL);
    } else if (has_ports) {
        snprintf(fragments, sizeof(fragments), "%s_fragment", chain);
        nft_chain_new(b, fragments, NULL);
        nft_rule_begin(b, chain);
        nft_match_later_fragment(b);
        nft_rule_finish(b, NFT_GOTO, fragments);
        nft_acl_write(b, &acl);
        acl.chain = fragments;
        add_entries(b, &acl, &in->policy->rules, paths, true);
    }
    nft_acl_write(b, &acl);
}

void guard_acl_create(struct nft_batch *b, const struct guard_input *in)
{
    if (guard_acl_protects(b, in->policy, POLICY_ANY_PATH))
        add_acl_chain(b, "acl", in, POLICY_ANY_PATH, true);
}

/* The kernel compares one byte inline, which costs far less than loading an interface name. */
void guard_acl_accept_early(struct nft_batch *b, const struct guard_input *in, const char *chain,
                            bool outbound)
{
    enum { FIRST_BYTES_MAX = 4 };
    const struct policy_entry *first = in->policy->rules.entries, *end = first + in->policy->rules.count;
    uint8_t bytes[FIRST_BYTES_MAX];
    size_t count = 0;
    for (const struct policy_entry *entry = first; entry < end; entry++) {
        const struct prefix *remote = outbound ? &entry->match.dst : &entry->match.src;
        if (entry->match.deny || !applies(b, entry, POLICY_ANY_PATH))
            continue;
        const bool is_known = memchr(bytes, remote->addr.bytes[0], count) != NULL;
        if (remote->bits < 8 || (!is_known && count == FIRST_BYTES_MAX))
            return;
        if (!is_known)
            bytes[count++] = remote->addr.bytes[0];
    }
    if (count == 0 || guard_acl_is_closed(b, in->policy) || !in->policy->kernel_encrypts)
        return;
    nft_rule_begin(b, chain);
    nft_load_payload(b, NFT_PAYLOAD_NETWORK_HEADER, nft_address_at(b, outbound), 1, NFT_REG_1);
    for (size_t i = 0; i < count; i++)
        nft_compare(b, NFT_REG_1, false, &bytes[i], 1);
    if (outbound)
        guard_match_no_inner_packet(b, in);
    nft_rule_finish(b, NF_ACCEPT, NULL);
}

static bool closes(const struct nft_batch *b, const struct guard_policy *policy, enum policy_path path)
{
    return (path & POLICY_FORWARDED) != 0 && guard_acl_is_closed(b, policy);
}

/* Exemptions are checked in this order. Later fragments leave after the first stage. */
enum stage { STAGE_ADDRESSES, STAGE_PORTS, STAGE_TCP_REPLIES, STAGE_NONE };

static enum stage stage_of(const struct nft_batch *b, const struct guard_policy *policy, size_t at,
                           enum policy_path path)
{
    const struct policy_entry *entry = &policy->rules.entries[at];
    const bool closed = closes(b, policy, path);
    if (!policy_is_exemption(entry) || !applies(b, entry, path) ||
        (entry->origin == POLICY_OF_ESP && !is_ipv6(b)) ||
        (!closed && !policy_matters(&policy->rules, at, path)))
        return STAGE_NONE;
    if (!policy_needs_transport(entry))
        return STAGE_ADDRESSES;
    if (path == POLICY_FORWARD_OUT && !closed)
        return STAGE_NONE;
    return entry->replies_only && entry->match.protocol == IPPROTO_TCP ? STAGE_TCP_REPLIES : STAGE_PORTS;
}

static void accept_qualified(struct nft_batch *b, const char *chain, const struct policy_entry *entry)
{
    nft_rule_begin(b, chain);
    nft_match_selector(b, &entry->match);
    if (entry->icmp_type != 0)
        nft_match_transport_byte(b, 0, UINT8_MAX, entry->icmp_type);
    else
        nft_match_transport_byte(b, DST_PORT_AT, EPHEMERAL_PORT_BIT, EPHEMERAL_PORT_BIT);
    nft_rule_finish(b, NF_ACCEPT, NULL);
}

static void begin_bfd_echo(struct nft_batch *b, const char *chain)
{
    nft_rule_begin(b, chain);
    nft_match_transport(b, IPPROTO_UDP);
    nft_match_port(b, DST_PORT_AT, BFD_ECHO_PORT);
}

/* Postrouting sees forwarded packets too, and NAT or a forged source can give them the router's address. This chain
 * accepts the router's own packets, and BFD echo packets from an uplink. In a VRF, every packet has the same input
 * interface. There the chain accepts packets of a socket, TCP segments that outlive one, and BFD echo packets. */
static void add_unless_from_host(struct nft_batch *b, const char *chain, const struct guard_input *in,
                                 struct nft_action otherwise)
{
    nft_chain_new(b, chain, NULL);
    nft_rule_begin(b, chain);
    guard_match_input(b, false);
    nft_rule_finish(b, NF_ACCEPT, NULL);
    begin_bfd_echo(b, chain);
    nft_match_device_in(b, NFT_META_IIFNAME, "uplinks");
    nft_rule_finish(b, NF_ACCEPT, NULL);
    if (guard_in_vrf(in) || guard_awaits_vrf(in)) {
        nft_rule_begin(b, chain);
        guard_match_socket(b);
        nft_rule_finish(b, NF_ACCEPT, NULL);
        nft_rule_begin(b, chain);
        nft_match_transport(b, IPPROTO_TCP);
        nft_match_transport_byte(b, TCP_FLAGS_AT, TH_SYN | TH_PUSH, 0);
        nft_rule_finish(b, NF_ACCEPT, NULL);
        nft_rule_begin(b, chain);
        nft_match_address_in(b, false, "own");
        nft_rule_finish(b, otherwise.verdict, otherwise.target);
        begin_bfd_echo(b, chain);
        nft_load_payload(b, NFT_PAYLOAD_NETWORK_HEADER, is_ipv6(b) ? IP6_AT_HOPS : IP4_AT_TTL, 1, NFT_REG_1);
        nft_compare(b, NFT_REG_1, true, &(uint8_t){UINT8_MAX - 1}, 1); /* BFD sends with a TTL of 255. */
        nft_rule_finish(b, NF_ACCEPT, NULL);
    }
    nft_rule_always(b, chain, otherwise.verdict, otherwise.target);
}

static void accept_exempt(struct nft_batch *b, const char *chain, const struct guard_input *in,
                          enum policy_path path, struct nft_action otherwise, struct nft_action from_host)
{
    const struct guard_policy *policy = in->policy;
    char routing[NFT_NAME_MAX] = "";
    struct nft_acl acl = {chain, {NFT_GOTO, routing}, .deny = accept_it};
    bool fragments_left = false;
    for (enum stage stage = STAGE_ADDRESSES; stage < STAGE_NONE; stage++) {
        for (size_t i = 0; i < policy->rules.count; i++) {
            const struct policy_entry *entry = &policy->rules.entries[i];
            if (stage_of(b, policy, i, path) != stage)
                continue;
            if (stage != STAGE_ADDRESSES && !fragments_left) {
                nft_rule_begin(b, chain);
                nft_match_later_fragment(b);
                nft_rule_finish(b, otherwise.verdict, otherwise.target);
                fragments_left = true;
            }
            struct selector match = entry->match;
            match.deny = path != POLICY_SENT || entry->origin != POLICY_OF_ROUTING;
            if (!match.deny && routing[0] == '\0') {
                snprintf(routing, sizeof(routing), "%s_routing", chain);
                add_unless_from_host(b, routing, in, from_host);
            }
            if (stage == STAGE_PORTS && has_qualifiers(entry))
                accept_qualified(b, chain, entry);
            else
                nft_acl_add(b, &acl, &match);
        }
        acl.qualify = stage == STAGE_TCP_REPLIES ? guard_match_not_syn : NULL;
        nft_acl_write(b, &acl);
    }
}

static void check(struct nft_batch *b, const char *chain, const struct guard_input *in, enum policy_path path,
                  struct nft_action action, struct nft_action from_host)
{
    const bool closed = closes(b, in->policy, path), protects = guard_acl_protects(b, in->policy, path);
    if (closed) {
        char denies[NFT_NAME_MAX];
        snprintf(denies, sizeof(denies), "%s_denies", chain);
        add_acl_chain(b, denies, in, path, false);
        nft_rule_always(b, chain, NFT_JUMP, denies);
    }
    if (!closed || !policy_blocks_rest(&in->policy->rules, guard_family(b))) {
        nft_rule_begin(b, chain);
        if (closed) {
            nft_match_device_not_in(b, guard_ingress_key(in), "wan");
            nft_match_device_not_in(b, NFT_META_OIFNAME, "wan");
            if (guard_awaits_vrf(in) && !guard_has_bridge(in))
                nft_match_device_not_in(b, NFT_META_SDIFNAME, "wan");
        }
        nft_rule_finish(b, protects ? NFT_JUMP : NF_ACCEPT, protects ? "acl" : NULL);
    }
    accept_exempt(b, chain, in, path, action, from_host);
    nft_rule_always(b, chain, action.verdict, action.target);
}

void guard_acl_check(struct nft_batch *b, const char *chain, const struct guard_input *in,
                     enum policy_path path, struct nft_action action)
{
    check(b, chain, in, path, action, action);
}

void guard_acl_check_egress(struct nft_batch *b, const char *chain, const struct guard_input *in,
                            struct nft_action drop)
{
    check(b, chain, in, POLICY_SENT, drop, (struct nft_action){NF_DROP, NULL});
}

static void load_quoted(struct nft_batch *b, enum nft_field field, uint32_t len, uint32_t reg,
                        const void *context)
{
    static const uint32_t offsets[2][NFT_FIELD_PROTOCOL + 1] = {
        {IP_SRC_AT, IP_DST_AT, IP_HEADER_LEN, IP_HEADER_LEN + DST_PORT_AT, IP_PROTOCOL_AT},
        {IP6_SRC_AT, IP6_DST_AT, IP6_HEADER_LEN, IP6_HEADER_LEN + DST_PORT_AT, IP6_NEXT_HEADER_AT}};
    (void)context;
    nft_load_payload(b, NFT_PAYLOAD_TRANSPORT_HEADER, QUOTE_AT + offsets[is_ipv6(b)][field], len, reg);
}

/* Creates a chain that applies the list to the packet inside an ICMP error or a PIM Register message. Both have a
 * header of QUOTE_AT bytes. */
static void add_inner_chain(struct nft_batch *b, const char *name, const struct guard_policy *policy,
                            struct nft_action action)
{
    struct nft_acl acl = {name, action, return_it, .denies_rest = true, .load = load_quoted};
    nft_chain_new(b, acl.chain, NULL);
    for (size_t i = 0; i < policy->rules.count; i++) {
        const struct policy_entry *entry = &policy->rules.entries[i];
        struct selector match = entry->match;
        if (is_ipv6(b) && !match.deny) /* Extension headers can hide the protocol. */
            match = (struct selector){.src = match.src, .dst = match.dst};
        /* The error leaves, and the packet that it quotes has arrived. */
        if (entry->icmp_type == 0 && applies(b, entry, match.deny ? POLICY_FORWARD_IN : POLICY_SENT))
            nft_acl_add(b, &acl, &match);
    }
    nft_acl_write(b, &acl);
}

void guard_acl_registered(struct nft_batch *b, const char *chain, const struct guard_policy *policy,
                          struct nft_action action)
{
    constexpr uint8_t pim2_register = 0x21; /* The version and the type (RFC 7761 4.9.3). */
    add_inner_chain(b, "registered", policy, action);
    nft_rule_begin(b, chain);
    nft_match_transport(b, IPPROTO_PIM);
    nft_match_transport_byte(b, 0, UINT8_MAX, pim2_register);
    nft_rule_finish(b, NFT_JUMP, "registered");
}

void guard_acl_quoted(struct nft_batch *b, const char *chain, const struct guard_policy *policy,
                      struct nft_action action)
{
    add_inner_chain(b, "quoted", policy, action);
    nft_rule_begin(b, chain);
    if (is_ipv6(b)) {
        nft_match_transport(b, IPPROTO_ICMPV6);
        nft_match_transport_byte(b, 0, ICMP6_INFOMSG_MASK, 0);
    } else {
        nft_match_protocol(b, IPPROTO_ICMP, true);
        nft_load_payload(b, NFT_PAYLOAD_TRANSPORT_HEADER, 0, 1, NFT_REG_1);
        nft_compare(b, NFT_REG_1, false, &(uint8_t){ICMP_ECHO}, 1);
        nft_compare(b, NFT_REG_1, false, &(uint8_t){ICMP_ECHOREPLY}, 1);
    }
    nft_rule_finish(b, NFT_JUMP, "quoted");
}
