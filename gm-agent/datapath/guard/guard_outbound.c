/* guard_outbound.c - the postrouting chains, which keep protected cleartext from leaving. */
#include <netinet/in.h> /* Before the kernel's headers. */

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <linux/netfilter/nf_tables.h>
#include <netinet/icmp6.h>
#include <netinet/ip_icmp.h>
#include <netinet/tcp.h>
#include <stdio.h>

#include "gm-agent/datapath/guard/guard_acl.h"
#include "gm-agent/datapath/guard/guard_parts.h"
#include "gm-agent/datapath/guard/guard_table.h"
#include "gm-agent/datapath/kernel/nft_match.h"

const char *guard_outbound_drop(const struct nft_batch *b, const struct guard_input *in)
{
    return guard_table_counter(guard_acl_is_closed(b, in->policy) ? GUARD_DROP_CLOSED : GUARD_DROP_ROUTE);
}

static void check_quotes(struct nft_batch *b, const struct guard_input *in, const char *chain,
                         const char *target)
{
    guard_acl_quoted(b, "quoted", in->policy, target);
    nft_rule_begin(b, chain);
    nft_match_transport(b, guard_family(b) == AF_INET6 ? IPPROTO_ICMPV6 : IPPROTO_ICMP);
    nft_rule_finish(b, NFT_JUMP, "quoted");
}

static void add_egress_chain(struct nft_batch *b, const struct guard_input *in)
{
    guard_acl_chain(b, "acl_out", in->policy, POLICY_SENT, guard_outbound_drop(b, in));
    nft_chain_new(b, "egress", NULL);
    guard_accept_staying(b, "egress");
    check_quotes(b, in, "egress", guard_table_counter(GUARD_DROP_QUOTED));
    nft_rule_always(b, "egress", NFT_GOTO, "acl_out");
}

static void check_initiator(struct nft_batch *b, uint8_t protocol, uint32_t at, uint8_t mask, uint8_t value)
{
    nft_rule_begin(b, "leaving");
    nft_match_address_in(b, false, "own_uplink");
    nft_match_device_in(b, NFT_META_OIFNAME, "uplinks");
    nft_match_transport(b, protocol);
    nft_match_transport_byte(b, at, mask, value);
    nft_rule_finish(b, NFT_JUMP, "unbound");
}

/* Routing rules cannot choose a LAN source address within one VRF, and the kernel back end has none for IPv6.
 * An unbound socket gets the uplink's address and would escape the ACL. Flows that the router opens this way
 * are dropped, except to the uplink's own network, where that address is the right one. Its replies pass. */
static void add_unbound_rules(struct nft_batch *b, const struct guard_input *in)
{
    const bool six = guard_family(b) == AF_INET6;
    nft_chain_new(b, "unbound", NULL);
    guard_acl_permits(b, "unbound", in->policy, NFT_RETURN, NULL);
    for (size_t i = 0; i < in->topology->address_count; i++) {
        const struct topology_address *address = &in->topology->addresses[i];
        const struct topology_link *link = &in->topology->links[address->link];
        if (address->local.family == guard_family(b) && topology_is_uplink(link))
            guard_accept_via(b, "unbound", &address->network, link->name);
    }
    guard_acl_unbound(b, "unbound", in, guard_table_counter(GUARD_DROP_SOURCE));
    check_initiator(b, IPPROTO_TCP, TCP_FLAGS_AT, TH_SYN | TH_ACK, TH_SYN);
    check_initiator(b, IPPROTO_UDP, 0, EPHEMERAL_PORT_BIT, EPHEMERAL_PORT_BIT);
    check_initiator(b, six ? IPPROTO_ICMPV6 : IPPROTO_ICMP, 0, UINT8_MAX,
                    six ? ICMP6_ECHO_REQUEST : ICMP_ECHO);
}

/* Completes a postrouting chain, and creates the chain rest for what is neither encrypted nor staying inside.
 * priority is that of the guard's chain, or 0 for another one. */
static void accept_harmless(struct nft_batch *b, const struct guard_input *in, const char *chain,
                            const char *rest, int32_t priority)
{
    const bool ipsec = in->policy->kernel_encrypts && (in->fallbacks & GUARD_FALLBACK_NO_IPSEC) == 0;
    const bool tags = priority == PRIORITY_BEFORE_NAT && ipsec;
    if (guard_has_bridge(in)) {
        guard_begin_tagged(b, in, chain, TAG_SWITCHED);
        /* If the bridge port is a tunnel, the outer packet would inherit the tag. */
        if (priority == PRIORITY_AFTER_NAT)
            guard_set_tag(b, in, TAG_NONE);
        nft_rule_finish(b, NF_ACCEPT, NULL);
    }
    if (tags) { /* This precedes the next rule because the hosts' own ESP needs the tag too. */
        nft_rule_begin(b, chain);
        nft_match_flag(b, true, 1);
        guard_finish_protected(b, in);
    }
    nft_chain_new(b, rest, NULL);
    guard_begin_unless_esp(b, chain);
    if (ipsec && !tags)
        nft_match_flag(b, true, 0);
    guard_match_unless_lan(b, in, NFT_META_OIFNAME, !in->policy->kernel_encrypts);
    nft_rule_finish(b, NFT_GOTO, rest);
    guard_accept_devices(b, rest, NFT_META_OIFNAME, GUARD_SET_INSIDE);
    guard_accept_esp(b, rest); /* It may follow an IPv6 extension header. */
    guard_accept_ipsec(b, in, rest, true);
    nft_rule_begin(b, rest); /* The packet passes this hook again with the real interface. */
    nft_match_device(b, NFT_META_OIFKIND, "vrf", true);
    nft_rule_finish(b, NF_ACCEPT, NULL);
}

void guard_rules_defer_dnat(struct nft_batch *b, const struct guard_input *input, const char *chain)
{
    static const uint32_t translated = IPS_DST_NAT, none = 0;
    if (!input->tracks || !guard_encrypts_late(input))
        return;
    nft_rule_begin(b, chain);
    nft_load_ct(b, NFT_CT_STATUS, NFT_REG_1);
    nft_mask(b, NFT_REG_1, &translated, sizeof(translated));
    nft_compare(b, NFT_REG_1, false, &none, sizeof(none));
    nft_load_ct(b, NFT_CT_DIRECTION, NFT_REG_1);
    nft_compare(b, NFT_REG_1, true, &(uint8_t){IP_CT_DIR_REPLY}, 1);
    nft_rule_finish(b, NF_ACCEPT, NULL);
}

static void add_before_nat(struct nft_batch *b, const struct guard_input *in)
{
    guard_add_hook(b, in, "before_nat", NF_INET_POST_ROUTING, PRIORITY_BEFORE_NAT);
    accept_harmless(b, in, "before_nat", "leaving", PRIORITY_BEFORE_NAT);
    if ((guard_in_vrf(in) || (in->policy->kernel_encrypts && guard_family(b) == AF_INET6)) &&
        !in->config->own_by_routes)
        add_unbound_rules(b, in);
    guard_rules_defer_dnat(b, in, "leaving");
    nft_rule_always(b, "leaving", NFT_GOTO, "egress");
}

/* The guard has removed the tag. A switched frame has neither an input interface nor the router's address. */
static void accept_switched(struct nft_batch *b, const struct guard_input *in)
{
    static const uint32_t no_device = 0;
    nft_chain_new(b, "switched", NULL);
    nft_rule_begin(b, "switched");
    nft_match_address_in(b, false, "own");
    nft_rule_finish(b, NFT_RETURN, NULL);
    nft_rule_always(b, "switched", NF_ACCEPT, NULL);
    for (size_t i = 0; i < in->topology->link_count; i++) {
        if (!guard_covers_bridge(&in->topology->links[i]))
            continue;
        nft_rule_begin(b, "translated");
        nft_load_meta(b, NFT_META_IIF, NFT_REG_1);
        nft_compare(b, NFT_REG_1, true, &no_device, sizeof(no_device));
        nft_match_device(b, NFT_META_OIFNAME, in->topology->links[i].name, true);
        nft_rule_finish(b, NFT_JUMP, "switched");
    }
}

/* A packet that is still tagged was taken out of the kernel's IPsec policy by source NAT. */
static void add_after_nat(struct nft_batch *b, const struct guard_input *in)
{
    guard_add_hook(b, in, "after_nat", NF_INET_POST_ROUTING, PRIORITY_AFTER_NAT);
    accept_harmless(b, in, "after_nat", "translated", PRIORITY_AFTER_NAT);
    if (in->backup)
        accept_switched(b, in);
    if (in->policy->kernel_encrypts) {
        nft_rule_begin(b, "translated");
        nft_match_device_in(b, NFT_META_OIFNAME,
                            "members"); /* The tag is on whatever any IPsec software encrypts. */
        nft_comment_begin_loaded(b);
        guard_match_tag(b, in, TAG_PROTECTED);
        nft_rule_finish(b, NFT_GOTO, guard_table_counter(GUARD_DROP_NAT));
    }
    nft_rule_always(b, "translated", NFT_GOTO, "egress");
}

void guard_add_postrouting(struct nft_batch *b, const struct guard_input *input, bool before_nat)
{
    add_egress_chain(b, input);
    if (before_nat)
        add_before_nat(b, input);
    add_after_nat(b, input);
}

void guard_rules_begin_divert(struct nft_batch *b, const struct guard_input *input)
{
    guard_add_interface_sets(b, input);
    guard_add_site_chains(b, input);
    guard_acl_exemptions(b, input->policy);
}

void guard_rules_add_divert(struct nft_batch *b, const struct guard_input *input, const char *chain,
                            const char *target, bool quotes)
{
    char rest[NFT_NAME_MAX / 2], acl[NFT_NAME_MAX / 2];
    snprintf(rest, sizeof(rest), "leaving_%s", chain);
    snprintf(acl, sizeof(acl), "acl_%s", chain);
    accept_harmless(b, input, chain, rest, 0);
    guard_acl_chain(b, acl, input->policy, POLICY_SENT, target);
    guard_accept_staying(b, rest);
    if (quotes)
        check_quotes(b, input, rest, target);
    nft_rule_always(b, rest, NFT_GOTO, acl);
}
