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

static void begin_egress_chain(struct nft_batch *b, const char *chain)
{
    nft_chain_new(b, chain, NULL);
    nft_rule_always(b, chain, NFT_JUMP, "staying");
    nft_rule_begin(b, chain); /* The packet passes this hook again with the real interface. */
    nft_match_device(b, NFT_META_OIFKIND, "vrf", true);
    nft_rule_finish(b, NF_ACCEPT, NULL);
}

static void check_initiator(struct nft_batch *b, const struct guard_input *in, uint8_t protocol, uint32_t at,
                            uint8_t mask, uint8_t value)
{
    nft_rule_begin(b, "leaving");
    guard_match_input(b, false);
    nft_match_transport(b, protocol);
    /* At boot, a datagram from a fixed port is more likely a request, such as NTP's, than a reply. */
    if (protocol != IPPROTO_UDP || !in->policy->unattended)
        nft_match_transport_byte(b, at, mask, value);
    if (!in->policy->unattended) { /* Otherwise nobody may update these sets. */
        nft_match_address_in(b, false, "own_uplink");
        nft_match_device_in(b, NFT_META_OIFNAME, "uplinks");
    }
    nft_rule_finish(b, NFT_JUMP, "unbound");
}

/* No routing rules choose a LAN source address at boot, within one VRF, or for IPv6 with the kernel back end.
 * An unbound socket then gets the uplink's address and would escape the ACL. */
static bool has_unbound_flows(const struct nft_batch *b, const struct guard_input *in)
{
    return !in->config->own_by_routes && guard_acl_protects(b, in->policy, POLICY_SENT) &&
           (in->policy->unattended || guard_in_vrf(in) ||
            (in->policy->kernel_encrypts && guard_family(b) == AF_INET6));
}

/* Drops the flows that the router opens this way, except to the uplink's own network, where that address is the
 * right one. Its replies pass. */
static void add_unbound_rules(struct nft_batch *b, const struct guard_input *in)
{
    const bool six = guard_family(b) == AF_INET6;
    begin_egress_chain(b, "unbound");
    for (size_t i = 0; i < in->topology->address_count; i++) {
        const struct topology_address *address = &in->topology->addresses[i];
        const struct topology_link *link = &in->topology->links[address->link];
        if (address->local.family != guard_family(b) || !topology_is_uplink(link))
            continue;
        nft_rule_begin(b, "unbound");
        guard_match_network(b, &address->network, true);
        nft_match_device(b, NFT_META_OIFNAME, link->name, true);
        nft_rule_finish(b, NFT_RETURN, NULL);
    }
    guard_acl_unbound(b, "unbound", in,
                      guard_drop(b, in, in->policy->unattended ? GUARD_DROP_CLOSED : GUARD_DROP_SOURCE));
    check_initiator(b, in, IPPROTO_TCP, TCP_FLAGS_AT, TH_SYN | TH_ACK, TH_SYN);
    check_initiator(b, in, IPPROTO_UDP, 0, EPHEMERAL_PORT_BIT, EPHEMERAL_PORT_BIT);
    check_initiator(b, in, six ? IPPROTO_ICMPV6 : IPPROTO_ICMP, 0, UINT8_MAX,
                    six ? ICMP6_ECHO_REQUEST : ICMP_ECHO);
}

/* Completes a postrouting chain. What is neither encrypted nor for one of the first LANs goes to the chain rest.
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
    guard_begin_unless_esp(b, chain);
    if (ipsec && !tags)
        nft_match_flag(b, true, 0);
    guard_match_unless_lan(b, in, NFT_META_OIFNAME, !in->policy->kernel_encrypts);
    nft_rule_finish(b, NFT_GOTO, rest);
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
    const bool detours = has_unbound_flows(b, in) || (in->tracks && guard_encrypts_late(in));
    if (detours) {
        nft_chain_new(b, "leaving", NULL);
        if (has_unbound_flows(b, in))
            add_unbound_rules(b, in);
        guard_rules_defer_dnat(b, in, "leaving");
        nft_rule_always(b, "leaving", NFT_GOTO, "egress");
    }
    guard_add_hook(b, in, "before_nat", NF_INET_POST_ROUTING, PRIORITY_BEFORE_NAT);
    accept_harmless(b, in, "before_nat", detours ? "leaving" : "egress", PRIORITY_BEFORE_NAT);
}

/* The guard has removed the tag. A switched frame has neither an input interface nor the router's address. */
static void accept_switched(struct nft_batch *b, const struct guard_input *in)
{
    nft_chain_new(b, "switched", NULL);
    nft_rule_begin(b, "switched");
    nft_match_address_in(b, false, "own");
    nft_rule_finish(b, NFT_RETURN, NULL);
    nft_rule_always(b, "switched", NF_ACCEPT, NULL);
    for (size_t i = 0; i < in->topology->link_count; i++) {
        if (!guard_covers_bridge(&in->topology->links[i]))
            continue;
        nft_rule_begin(b, "translated");
        guard_match_input(b, false);
        nft_match_device(b, NFT_META_OIFNAME, in->topology->links[i].name, true);
        nft_rule_finish(b, NFT_JUMP, "switched");
    }
}

/* A packet that is still tagged was taken out of the kernel's IPsec policy by source NAT. */
static void add_after_nat(struct nft_batch *b, const struct guard_input *in)
{
    guard_add_hook(b, in, "after_nat", NF_INET_POST_ROUTING, PRIORITY_AFTER_NAT);
    nft_chain_new(b, "translated", NULL);
    accept_harmless(b, in, "after_nat", "translated", PRIORITY_AFTER_NAT);
    if (in->backup && guard_has_bridge(in))
        accept_switched(b, in);
    if (in->policy->kernel_encrypts) {
        const struct nft_action drop = guard_drop(b, in, GUARD_DROP_NAT);
        guard_begin_tagged(b, in, "translated",
                           TAG_PROTECTED); /* Whatever any IPsec software encrypts has it. */
        nft_match_device_in(b, NFT_META_OIFNAME, "members");
        nft_match_device_not_in(b, NFT_META_OIFNAME, GUARD_SET_INSIDE);
        nft_match_device(b, NFT_META_OIFKIND, "vrf", false);
        nft_rule_finish(b, drop.verdict, drop.target);
    }
    nft_rule_always(b, "translated", NFT_GOTO, "egress");
}

/* Most traffic to an uplink is unprotected, so the ACL is checked first. ICMP may quote a protected packet. */
static void accept_unprotected(struct nft_batch *b)
{
    const uint8_t icmp = guard_family(b) == AF_INET6 ? IPPROTO_ICMPV6 : IPPROTO_ICMP;
    nft_chain_new(b, "egress", NULL);
    nft_rule_begin(b, "egress");
    nft_match_device_in(b, NFT_META_OIFNAME, "uplinks");
    nft_load_meta(b, NFT_META_L4PROTO, NFT_REG_1);
    nft_compare(b, NFT_REG_1, false, &icmp, sizeof(icmp));
    nft_rule_finish(b, NFT_JUMP, "acl");
}

void guard_add_postrouting(struct nft_batch *b, const struct guard_input *input, bool before_nat)
{
    if (guard_acl_protects(b, input->policy, POLICY_SENT))
        accept_unprotected(b);
    begin_egress_chain(b, "egress");
    if (guard_acl_protects(b, input->policy, POLICY_SENT))
        guard_acl_quoted(b, "egress", input->policy, guard_drop(b, input, GUARD_DROP_QUOTED));
    guard_acl_check(b, "egress", input, POLICY_SENT, guard_drop(b, input, GUARD_DROP_ROUTE));
    if (before_nat)
        add_before_nat(b, input);
    add_after_nat(b, input);
}

void guard_rules_begin_divert(struct nft_batch *b, const struct guard_input *input)
{
    guard_add_interface_sets(b, input);
    guard_add_staying(b, input);
    guard_acl_create(b, input);
}

void guard_rules_add_divert(struct nft_batch *b, const struct guard_input *input, const char *chain,
                            const char *target, bool quotes)
{
    const struct nft_action divert = {NFT_GOTO, target};
    char rest[NFT_NAME_MAX];
    snprintf(rest, sizeof(rest), "leaving_%s", chain);
    begin_egress_chain(b, rest);
    accept_harmless(b, input, chain, rest, 0);
    if (quotes)
        guard_acl_quoted(b, rest, input->policy, divert);
    guard_acl_check(b, rest, input, POLICY_SENT, divert);
}
