#include "gm-agent/datapath/guard/guard_acl.h"

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <netinet/icmp6.h>
#include <netinet/ip_icmp.h>
#include <netinet/tcp.h>
#include <stdio.h>

#include "gm-agent/datapath/kernel/nft_match.h"
#include "gm-agent/datapath/packet/policy.h"

enum { QUOTE_AT = 8, IP6_NEXT_HEADER_AT = 6, DST_PORT_AT = 2 };

static bool is_ipv6(const struct nft_batch *b)
{
    return b->family == NFPROTO_IPV6;
}

bool guard_acl_is_closed(const struct nft_batch *b, const struct guard_policy *policy)
{
    return is_ipv6(b) ? policy->ipv6_closed : policy->closed;
}

/* If the kernel still encrypts for an earlier run, the list is that of a closed member but forwarding is open.
 * Forwarded packets are then blocked only where the router's own would be. */
static bool applies(const struct nft_batch *b, const struct guard_policy *policy,
                    const struct policy_entry *entry, enum policy_path path)
{
    if (entry->action == POLICY_BLOCK && !guard_acl_is_closed(b, policy))
        path = (path & POLICY_OUTBOUND) != 0 ? POLICY_SENT : POLICY_RECEIVED;
    return nft_in_family(b, &entry->match) && (entry->paths & path) != 0;
}

static void match_qualifiers(struct nft_batch *b, const struct policy_entry *entry)
{
    const uint8_t mask = TH_SYN | TH_ACK, syn = TH_SYN;
    if (entry->icmp_type != 0) {
        nft_match_transport_byte(b, 0, UINT8_MAX, entry->icmp_type);
    } else if (entry->replies_only && entry->match.protocol == IPPROTO_TCP) {
        nft_load_payload(b, NFT_PAYLOAD_TRANSPORT_HEADER, TCP_FLAGS_AT, 1, NFT_REG_1);
        nft_mask(b, NFT_REG_1, &mask, 1);
        nft_compare(b, NFT_REG_1, false, &syn, 1);
    } else if (entry->replies_only) {
        nft_match_transport_byte(b, DST_PORT_AT, EPHEMERAL_PORT_BIT, EPHEMERAL_PORT_BIT);
    }
}

static void add_entry(struct nft_batch *b, const char *chain, const struct policy_entry *entry,
                      const char *target)
{
    const bool clear = entry->action == POLICY_CLEAR;
    nft_rule_begin(b, chain);
    nft_match_selector(b, &entry->match);
    match_qualifiers(b, entry);
    nft_rule_finish(b, clear ? NF_ACCEPT : NFT_GOTO, clear ? NULL : target);
}

static void add_fragment_entry(struct nft_batch *b, const char *chain, struct policy_entry entry,
                               const char *target)
{
    if (entry.action == POLICY_CLEAR && policy_needs_transport(&entry))
        return;
    entry.match.src_port = entry.match.dst_port = 0;
    add_entry(b, chain, &entry, target);
}

/* Most exemptions apply to both paths of a direction, and are stored once. */
static bool is_shared(const struct policy_entry *entry, unsigned direction)
{
    return policy_is_exemption(entry) && (entry->paths & direction) == direction;
}

static const char *shared_chain(unsigned direction)
{
    return direction == POLICY_OUTBOUND ? "exempt_out" : "exempt_in";
}

void guard_acl_exemptions(struct nft_batch *b, const struct guard_policy *policy)
{
    static const unsigned directions[] = {POLICY_OUTBOUND, POLICY_INBOUND};
    for (size_t d = 0; d < ARRAY_LEN(directions); d++) {
        nft_chain_new(b, shared_chain(directions[d]), NULL);
        for (size_t i = 0; i < policy->rules.count; i++) {
            const struct policy_entry *entry = &policy->rules.entries[i];
            if (nft_in_family(b, &entry->match) && is_shared(entry, directions[d]))
                add_entry(b, shared_chain(directions[d]), entry, NULL);
        }
    }
}

void guard_acl_chain(struct nft_batch *b, const char *chain, const struct guard_policy *policy,
                     enum policy_path path, const char *target)
{
    const unsigned direction = (path & POLICY_OUTBOUND) != 0 ? POLICY_OUTBOUND : POLICY_INBOUND;
    char fragments[NFT_NAME_MAX];
    snprintf(fragments, sizeof(fragments), "%s_fragment", chain);
    nft_chain_new(b, chain, NULL);
    nft_chain_new(b, fragments, NULL);
    nft_rule_begin(b, chain);
    nft_match_later_fragment(b);
    nft_rule_finish(b, NFT_GOTO, fragments);
    nft_rule_always(b, chain, NFT_JUMP, shared_chain(direction));
    for (size_t i = 0; i < policy->rules.count; i++) {
        const struct policy_entry *entry = &policy->rules.entries[i];
        if (!applies(b, policy, entry, path))
            continue;
        if (!is_shared(entry, direction))
            add_entry(b, chain, entry, target);
        add_fragment_entry(b, fragments, *entry, target);
    }
}

void guard_acl_permits(struct nft_batch *b, const char *chain, const struct guard_policy *policy, int verdict,
                       const char *target)
{
    for (size_t i = 0; i < policy->rules.count; i++) {
        const struct policy_entry *entry = &policy->rules.entries[i];
        if (entry->action == POLICY_CLEAR || !applies(b, policy, entry, POLICY_SENT))
            continue;
        nft_rule_begin(b, chain);
        nft_match_selector(b, &entry->match);
        nft_rule_finish(b, verdict, target);
    }
}

void guard_acl_unbound(struct nft_batch *b, const char *chain, const struct guard_input *in,
                       const char *target)
{
    nft_rule_always(b, chain, NFT_JUMP, shared_chain(POLICY_OUTBOUND));
    for (size_t i = 0; i < in->policy->rules.count; i++) {
        struct policy_entry entry = in->policy->rules.entries[i];
        if (!applies(b, in->policy, &entry, POLICY_SENT) || is_shared(&entry, POLICY_OUTBOUND))
            continue;
        if (topology_lan_address(in->topology, &entry.match.src) != NULL)
            entry.match.src.bits = 0;
        else if (entry.action != POLICY_CLEAR)
            continue;
        add_entry(b, chain, &entry, target);
    }
}

static void match_quoted_prefix(struct nft_batch *b, uint32_t at, const struct prefix *prefix)
{
    const uint32_t len = (uint32_t)addr_len(&prefix->addr);
    uint8_t mask[16];
    if (prefix->bits == 0)
        return;
    prefix_mask(prefix, mask);
    nft_load_payload(b, NFT_PAYLOAD_TRANSPORT_HEADER, QUOTE_AT + at, len, NFT_REG_1);
    if (prefix->bits < 8 * len)
        nft_mask(b, NFT_REG_1, mask, len);
    nft_compare(b, NFT_REG_1, true, prefix->addr.bytes, len);
}

static void add_quoted_entry(struct nft_batch *b, const char *chain, const struct selector *entry,
                             const char *target)
{
    const bool six = is_ipv6(b);
    const uint32_t ports_at = QUOTE_AT + (six ? IP6_HEADER_LEN : IP_HEADER_LEN);
    nft_rule_begin(b, chain);
    match_quoted_prefix(b, six ? IP6_SRC_AT : IP_SRC_AT, &entry->src);
    match_quoted_prefix(b, six ? IP6_DST_AT : IP_DST_AT, &entry->dst);
    /* Extension headers can hide the protocol, so an IPv6 permit matches by addresses alone. */
    if (entry->protocol != 0 && (entry->deny || !six)) {
        nft_match_transport_byte(b, QUOTE_AT + (six ? IP6_NEXT_HEADER_AT : IP_PROTOCOL_AT), UINT8_MAX,
                                 entry->protocol);
        nft_match_port(b, ports_at, entry->src_port);
        nft_match_port(b, ports_at + 2, entry->dst_port);
    }
    nft_rule_finish(b, entry->deny ? NFT_RETURN : NFT_GOTO, entry->deny ? NULL : target);
}

static void return_for_type(struct nft_batch *b, const char *chain, uint8_t mask, uint8_t type)
{
    nft_rule_begin(b, chain);
    nft_match_transport_byte(b, 0, mask, type);
    nft_rule_finish(b, NFT_RETURN, NULL);
}

void guard_acl_quoted(struct nft_batch *b, const char *chain, const struct guard_policy *policy,
                      const char *target)
{
    nft_chain_new(b, chain, NULL);
    if (is_ipv6(b)) {
        return_for_type(b, chain, ICMP6_INFOMSG_MASK, ICMP6_INFOMSG_MASK);
    } else {
        return_for_type(b, chain, UINT8_MAX, ICMP_ECHO);
        return_for_type(b, chain, UINT8_MAX, ICMP_ECHOREPLY);
    }
    /* The error leaves, and the packet that it quotes has arrived. */
    for (size_t i = 0; i < policy->rules.count; i++) {
        const struct policy_entry *entry = &policy->rules.entries[i];
        if (entry->icmp_type == 0 &&
            applies(b, policy, entry, entry->action == POLICY_CLEAR ? POLICY_FORWARD_IN : POLICY_SENT))
            add_quoted_entry(b, chain, &entry->match, target);
    }
}
