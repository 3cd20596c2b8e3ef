/* guard_rules.c - decides by interface and address which packets the rule list applies to. */
#include "gm-agent/datapath/guard/guard_rules.h"

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <linux/netfilter/nf_tables.h>
#include <netinet/icmp6.h>
#include <netinet/ip_icmp.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>

#include "gm-agent/datapath/guard/flow_offload.h"
#include "gm-agent/datapath/guard/guard_acl.h"
#include "gm-agent/datapath/guard/guard_table.h"
#include "gm-agent/datapath/kernel/nft_match.h"

enum {
    PRIORITY_BEFORE_DECRYPTION = -395, /* After reassembly. */
    PRIORITY_BEFORE_DNAT = -110,
    PRIORITY_HAIRPIN = 98,
    PRIORITY_BEFORE_NAT = 99,
    PRIORITY_AFTER_NAT = 300,
    PRIORITY_AFTER_FILTER = 20,
    BLOCKED_TIMEOUT_MS = 4000, /* Slightly longer than "explain" watches the counters. */
    STEER_MARK_BASE = 0x47000000,
    COMPARED_LANS_MAX = 4, /* For more names, a set lookup is cheaper. */
    IP6_NEXT_HEADER_AT = 6,
};

/* Tags in the security mark, which firewalls rarely set, carry what a later hook cannot see. */
enum tag {
    TAG_NONE = 0,
    TAG_PROTECTED = 0x67000000, /* Before source NAT. The remaining bits carry the packet mark for xfrm. */
    TAG_SWITCHED = 0x68000000,  /* It leaves through the bridge on which it arrived. */
};
static const uint32_t tag_mask = 0xff000000, tag_rest = 0x00ffffff;

void guard_policy_init(struct guard_policy *out, const struct gm_datapath_config *config,
                       const struct datapath_state *state)
{
    memset(out, 0, sizeof(*out));
    for (size_t i = 0; i < state->rules->count; i++) {
        const struct policy_entry *entry = &state->rules->entries[i];
        policy_list_add(&out->rules, entry);
        out->acl_count += (entry->origin == POLICY_OF_GROUP || entry->origin == POLICY_OF_LAST_ACL) &&
                          state->direction != DATAPATH_RECEIVE_ONLY;
    }
    out->kernel_encrypts = config->backend != GM_BACKEND_USER;
    out->closed = state->closed;
    out->ipv6_closed = state->closed || (state->ipv6_closed && out->kernel_encrypts);
}

uint32_t guard_mark(const struct gm_datapath_config *config, enum guard_mark kind)
{
    return STEER_MARK_BASE | (uint32_t)gm_config_instance(config) << 16 | kind;
}

static uint8_t family_of(const struct nft_batch *b)
{
    return b->family == NFPROTO_IPV6 ? AF_INET6 : AF_INET;
}

static bool is_closed(const struct nft_batch *b, const struct guard_input *in)
{
    return guard_acl_is_closed(b, in->policy);
}

static const struct prefix *multicast_of(const struct nft_batch *b)
{
    static const struct prefix multicast4 = {{AF_INET, {224}}, 4}, multicast6 = {{AF_INET6, {0xff}}, 8};
    return family_of(b) == AF_INET ? &multicast4 : &multicast6;
}

static bool in_vrf(const struct guard_input *in)
{
    return in->topology->vrf[0] != '\0';
}

/* In a VRF, the input interface is the VRF device, and the kernel reports the real one separately. */
static uint32_t ingress_key(const struct guard_input *in)
{
    return in_vrf(in) ? NFT_META_SDIFNAME : NFT_META_IIFNAME;
}

/* Priority 100 is source NAT, which the backup's chain must precede as well. */
static void add_hook(struct nft_batch *b, const struct guard_input *in, const char *chain, uint32_t hook,
                     int32_t priority)
{
    const bool later = in->backup && priority != PRIORITY_BEFORE_NAT && priority != PRIORITY_HAIRPIN;
    nft_chain_new(b, chain, &(struct nft_hook){"filter", hook, later ? priority + 1 : priority, NULL});
}

static void match_network(struct nft_batch *b, const struct prefix *network, bool destination)
{
    const struct prefix any = {.addr.family = network->addr.family};
    nft_match_prefixes(
        b, &(struct selector){.src = destination ? any : *network, .dst = destination ? *network : any});
}

static void accept_devices(struct nft_batch *b, const char *chain, uint32_t key, const char *set)
{
    nft_rule_begin(b, chain);
    nft_match_device_in(b, key, set);
    nft_rule_finish(b, NF_ACCEPT, NULL);
}

static void match_esp(struct nft_batch *b, bool equal)
{
    const uint8_t esp = IPPROTO_ESP;
    if (family_of(b) == AF_INET) { /* The kernel evaluates this form inline. */
        nft_match_protocol(b, esp, equal);
        return;
    }
    nft_load_meta(b, NFT_META_L4PROTO, NFT_REG_1);
    nft_compare(b, NFT_REG_1, equal, &esp, sizeof(esp));
}

static void accept_esp(struct nft_batch *b, const char *chain)
{
    nft_rule_begin(b, chain);
    match_esp(b, true);
    nft_rule_finish(b, NF_ACCEPT, NULL);
}

/* Most packets are ESP, or are exchanged with the first LANs. A base chain therefore accepts those by its policy, and
 * passes all others to a second chain. One rule that fails is the cheapest thing for the kernel to evaluate. */
static void begin_unless_esp(struct nft_batch *b, const char *chain)
{
    static const uint8_t esp = IPPROTO_ESP;
    const uint32_t at = family_of(b) == AF_INET6 ? IP6_NEXT_HEADER_AT : IP_PROTOCOL_AT;
    nft_rule_begin(b, chain);
    nft_load_payload(b, NFT_PAYLOAD_NETWORK_HEADER, at, sizeof(esp), NFT_REG_1);
    nft_compare(b, NFT_REG_1, false, &esp, sizeof(esp));
}

static void match_unless_lan(struct nft_batch *b, const struct guard_input *in, uint32_t key, bool or_tun)
{
    if (in->config->lan_count == 0 && !or_tun)
        return;
    nft_load_meta(b, key, NFT_REG_1);
    if (or_tun)
        nft_match_loaded_device(b, in->config->tun, false);
    for (size_t i = 0; i < in->config->lan_count && i < COMPARED_LANS_MAX; i++)
        nft_match_loaded_device(b, in->config->lan[i], false);
}

/* Accepts what the kernel will encrypt (outbound) or has decrypted. */
static void accept_ipsec(struct nft_batch *b, const struct guard_input *in, const char *chain, bool outbound)
{
    if ((in->fallbacks & GUARD_FALLBACK_NO_IPSEC) != 0)
        return;
    nft_rule_begin(b, chain);
    nft_match_flag(b, outbound, 1);
    nft_rule_finish(b, NF_ACCEPT, NULL);
}

/* Protected cleartext may go to "inside" and come from "trusted". "members" are the interfaces of this instance.
 * Listed interfaces are added by name, because they may not exist yet. */
static void add_interface_sets(struct nft_batch *b, const struct guard_input *in)
{
    static const char *const sets[] = {GUARD_SET_INSIDE, GUARD_SET_OPEN, "trusted", "uplinks",
                                       "members",        "peers",        "foreign"};
    char filter[GM_DEVICE_MAX + 1];
    for (size_t i = 0; i < ARRAY_LEN(sets); i++) {
        nft_name_set_new(b, sets[i], 0);
        nft_set_flush(b, sets[i]);
    }
    snprintf(filter, sizeof(filter), "%sg", in->config->tun);
    nft_set_add_name(b, GUARD_SET_INSIDE, "lo");
    nft_set_add_name(b, GUARD_SET_INSIDE, in->config->tun);
    nft_set_add_name(b, GUARD_SET_INSIDE, filter);
    nft_set_add_name(b, "trusted", in->config->tun);
    if (!in->policy->closed)
        nft_set_add_name(b, GUARD_SET_OPEN, in->config->tun);
    if (in_vrf(in))
        nft_set_add_name(b, "members", in->topology->vrf);
    else if (!in->topology->vrf_known && in->config->vrf[0] != '\0')
        nft_set_add_name(b, "members", in->config->vrf); /* Guarded as well as the default VRF. */
    for (size_t i = 0; i < in->config->lan_count; i++) {
        nft_set_add_name(b, GUARD_SET_INSIDE, in->config->lan[i]);
        nft_set_add_name(b, "trusted", in->config->lan[i]);
        nft_set_add_name(b, "members", in->config->lan[i]);
    }
    for (size_t i = 0; i <= in->config->more_wan_count; i++) {
        nft_set_add_name(b, "uplinks", gm_config_wan(in->config, i));
        nft_set_add_name(b, "members", gm_config_wan(in->config, i));
    }
    for (size_t i = 0; i < in->topology->link_count; i++) {
        const struct topology_link *link = &in->topology->links[i];
        nft_set_add_name(b,
                         link->role == LINK_PEER      ? "peers"
                         : link->role == LINK_FOREIGN ? "foreign"
                                                      : "members",
                         link->name);
        if (link->on_lan && link->role == LINK_STUB)
            nft_set_add_name(b, "trusted", link->name);
        if (topology_is_uplink(link))
            nft_set_add_name(b, "uplinks", link->name);
    }
}

static void add_address_sets(struct nft_batch *b, const struct guard_input *in)
{
    static const char *const sets[] = {"own", "own_uplink"};
    for (size_t i = 0; i < ARRAY_LEN(sets); i++) {
        nft_address_set_new(b, sets[i]);
        nft_set_flush(b, sets[i]);
    }
    for (size_t i = 0; i < in->topology->address_count; i++) {
        const struct topology_address *address = &in->topology->addresses[i];
        const struct topology_link *link = &in->topology->links[address->link];
        if (address->local.family != family_of(b))
            continue;
        nft_set_add_key(b, "own", addr_bytes(&address->local));
        if (topology_is_uplink(link))
            nft_set_add_key(b, "own_uplink", addr_bytes(&address->local));
    }
}

/* Each reason has a counter and a chain of the same name. */
static void add_drop_chains(struct nft_batch *b, const struct guard_input *in)
{
    if (!in->backup) {
        nft_name_set_new(b, GUARD_SET_BLOCKED, BLOCKED_TIMEOUT_MS);
        nft_name_set_new(b, GUARD_SET_REFUSED, BLOCKED_TIMEOUT_MS);
    }
    for (enum guard_drop reason = 0; reason < GUARD_DROP_COUNT; reason++) {
        const char *name = guard_table_counter(reason);
        nft_chain_new(b, name, NULL);
        if (in->backup) {
            nft_rule_always(b, name, NF_DROP, NULL);
            continue;
        }
        nft_counter_new(b, name);
        if (reason != GUARD_DROP_QUOTED) { /* A separate rule, because a full set ends the rule. */
            nft_rule_begin(b, name);
            nft_load_meta(b, reason == GUARD_DROP_INBOUND ? ingress_key(in) : NFT_META_OIFNAME, NFT_REG_1);
            nft_set_update(b, NFT_REG_1,
                           reason == GUARD_DROP_INBOUND ? GUARD_SET_REFUSED : GUARD_SET_BLOCKED);
            nft_rule_end(b);
        }
        nft_rule_begin(b, name);
        nft_count(b, name);
        nft_rule_finish(b, NF_DROP, NULL);
    }
}

/* Accepts traffic that belongs to another instance or stays within other VRFs. */
static void add_scope_chain(struct nft_batch *b, const struct guard_input *in)
{
    static const uint32_t keys[] = {NFT_META_IIFNAME, NFT_META_OIFNAME}, no_device = 0;
    nft_chain_new(b, "unrelated", NULL);
    for (size_t i = 0; i < ARRAY_LEN(keys); i++)
        accept_devices(b, "unrelated", keys[i], "peers");
    for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
        nft_rule_begin(b, "unrelated");
        nft_match_device_in(b, keys[i], "members");
        nft_rule_finish(b, NFT_RETURN, NULL);
    }
    if (in_vrf(in)) {
        nft_rule_always(b, "unrelated", NF_ACCEPT, NULL);
        return;
    }
    nft_rule_begin(b, "unrelated");
    nft_match_device(b, NFT_META_IIFKIND, "vrf", true);
    nft_rule_finish(b, NF_ACCEPT, NULL);
    nft_rule_begin(b, "unrelated");
    nft_match_device_in(b, NFT_META_OIFNAME, "foreign");
    nft_match_device_in(b, NFT_META_IIFNAME, "foreign");
    nft_rule_finish(b, NF_ACCEPT, NULL);
    nft_rule_begin(b, "unrelated");
    nft_match_device_in(b, NFT_META_OIFNAME, "foreign");
    nft_load_meta(b, NFT_META_IIF, NFT_REG_1);
    nft_compare(b, NFT_REG_1, true, &no_device, sizeof(no_device));
    nft_rule_finish(b, NF_ACCEPT, NULL);
}

/* Returns the interface if the address belongs to a local network that is not listed in datapath.lan. */
static const struct topology_link *unlisted_local(const struct nft_batch *b, const struct guard_input *in,
                                                  const struct topology_address *address)
{
    const struct topology_link *link = &in->topology->links[address->link];
    const bool unlisted = !link->loopback && (link->role == LINK_STUB || link->role == LINK_TRANSIT);
    return address->local.family == family_of(b) && unlisted && topology_is_local(link) ? link : NULL;
}

static void accept_via(struct nft_batch *b, const char *chain, const struct prefix *network,
                       const char *device)
{
    nft_rule_begin(b, chain);
    match_network(b, network, true);
    nft_match_device(b, NFT_META_OIFNAME, device, true);
    nft_rule_finish(b, NF_ACCEPT, NULL);
}

/* Creates the chains for accept_staying, which accepts what is not leaving this instance's site. */
static void add_site_chains(struct nft_batch *b, const struct guard_input *in)
{
    add_scope_chain(b, in);
    nft_chain_new(b, "connected", NULL);
    for (size_t i = 0; i < in->topology->address_count; i++) {
        const struct topology_address *address = &in->topology->addresses[i];
        const struct topology_link *link = unlisted_local(b, in, address);
        if (link != NULL)
            accept_via(b, "connected", &address->network, link->name);
        if (link != NULL && link->role == LINK_STUB)
            accept_via(b, "connected", multicast_of(b), link->name);
    }
}

static void accept_staying(struct nft_batch *b, const char *chain)
{
    nft_rule_always(b, chain, NFT_JUMP, "connected");
    nft_rule_always(b, chain, NFT_JUMP, "unrelated");
}

static const char *outbound_drop(const struct nft_batch *b, const struct guard_input *in)
{
    return guard_table_counter(is_closed(b, in) ? GUARD_DROP_CLOSED : GUARD_DROP_ROUTE);
}

static void check_quotes(struct nft_batch *b, const struct guard_input *in, const char *chain,
                         const char *target)
{
    guard_acl_quoted(b, "quoted", in->policy, target);
    nft_rule_begin(b, chain);
    nft_match_transport(b, family_of(b) == AF_INET6 ? IPPROTO_ICMPV6 : IPPROTO_ICMP);
    nft_rule_finish(b, NFT_JUMP, "quoted");
}

static void add_egress_chain(struct nft_batch *b, const struct guard_input *in)
{
    guard_acl_chain(b, "acl_out", in->policy, POLICY_SENT, outbound_drop(b, in));
    nft_chain_new(b, "egress", NULL);
    accept_staying(b, "egress");
    check_quotes(b, in, "egress", guard_table_counter(GUARD_DROP_QUOTED));
    nft_rule_always(b, "egress", NFT_GOTO, "acl_out");
}

static void check_initiator(struct nft_batch *b, uint8_t protocol, uint32_t at, uint8_t mask, uint8_t value)
{
    nft_rule_begin(b, "leaving");
    nft_match_source_in(b, "own_uplink");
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
    const bool six = family_of(b) == AF_INET6;
    nft_chain_new(b, "unbound", NULL);
    guard_acl_permits(b, "unbound", in->policy, NFT_RETURN, NULL);
    for (size_t i = 0; i < in->topology->address_count; i++) {
        const struct topology_address *address = &in->topology->addresses[i];
        const struct topology_link *link = &in->topology->links[address->link];
        if (address->local.family == family_of(b) && topology_is_uplink(link))
            accept_via(b, "unbound", &address->network, link->name);
    }
    guard_acl_unbound(b, "unbound", in, guard_table_counter(GUARD_DROP_SOURCE));
    check_initiator(b, IPPROTO_TCP, TCP_FLAGS_AT, TH_SYN | TH_ACK, TH_SYN);
    check_initiator(b, IPPROTO_UDP, 0, EPHEMERAL_PORT_BIT, EPHEMERAL_PORT_BIT);
    check_initiator(b, six ? IPPROTO_ICMPV6 : IPPROTO_ICMP, 0, UINT8_MAX,
                    six ? ICMP6_ECHO_REQUEST : ICMP_ECHO);
}

static uint32_t tag_key(const struct guard_input *in)
{
    return (in->fallbacks & GUARD_FALLBACK_NO_SECMARK) != 0 ? NFT_META_PRIORITY : NFT_META_SECMARK;
}

/* nft(8) cannot read rules with tags, so they must follow nft_comment_begin. */
static void match_tag(struct nft_batch *b, const struct guard_input *in, uint32_t tag)
{
    nft_load_meta(b, tag_key(in), NFT_REG_1);
    nft_mask(b, NFT_REG_1, &tag_mask, sizeof(tag));
    nft_compare(b, NFT_REG_1, true, &tag, sizeof(tag));
}

static void begin_tagged(struct nft_batch *b, const struct guard_input *in, const char *chain, uint32_t tag)
{
    nft_rule_begin(b, chain);
    nft_comment_begin(b, NFT_META_OIFNAME);
    match_tag(b, in, tag);
}

static void set_tag(struct nft_batch *b, const struct guard_input *in, uint32_t tag)
{
    nft_immediate(b, NFT_REG_1, &tag, sizeof(tag));
    nft_store_meta(b, tag_key(in), NFT_REG_1);
}

static void finish_protected(struct nft_batch *b, const struct guard_input *in)
{
    const uint32_t tag = TAG_PROTECTED;
    nft_comment_begin(b, NFT_META_OIFNAME);
    nft_load_meta(b, NFT_META_MARK, NFT_REG_1);
    nft_mask_flip(b, NFT_REG_1, &tag_rest, &tag, sizeof(tag));
    nft_store_meta(b, tag_key(in), NFT_REG_1);
    nft_rule_finish(b, NF_ACCEPT, NULL);
}

/* With br_netfilter, switched frames traverse the IP hooks. These bridges need rules that let them pass. */
static bool is_guarded_bridge(const struct topology_link *link)
{
    return link->bridge && (link->role == LINK_STUB || topology_is_uplink(link));
}

static bool has_guarded_bridge(const struct guard_input *in)
{
    for (size_t i = 0; i < in->topology->link_count; i++)
        if (is_guarded_bridge(&in->topology->links[i]))
            return true;
    return false;
}

/* Completes a postrouting chain, and creates the chain rest for what is neither encrypted nor staying inside.
 * priority is that of the guard's chain, or 0 for another one. */
static void accept_harmless(struct nft_batch *b, const struct guard_input *in, const char *chain,
                            const char *rest, int32_t priority)
{
    const bool ipsec = in->policy->kernel_encrypts && (in->fallbacks & GUARD_FALLBACK_NO_IPSEC) == 0;
    const bool tags = priority == PRIORITY_BEFORE_NAT && ipsec;
    if (has_guarded_bridge(in)) {
        begin_tagged(b, in, chain, TAG_SWITCHED);
        /* If the bridge port is a tunnel, the outer packet would inherit the tag. */
        if (priority == PRIORITY_AFTER_NAT)
            set_tag(b, in, TAG_NONE);
        nft_rule_finish(b, NF_ACCEPT, NULL);
    }
    if (tags) { /* This precedes the next rule because the hosts' own ESP needs the tag too. */
        nft_rule_begin(b, chain);
        nft_match_flag(b, true, 1);
        finish_protected(b, in);
    }
    nft_chain_new(b, rest, NULL);
    begin_unless_esp(b, chain);
    if (ipsec && !tags)
        nft_match_flag(b, true, 0);
    match_unless_lan(b, in, NFT_META_OIFNAME, !in->policy->kernel_encrypts);
    nft_rule_finish(b, NFT_GOTO, rest);
    accept_devices(b, rest, NFT_META_OIFNAME, GUARD_SET_INSIDE);
    accept_esp(b, rest); /* It may follow an IPv6 extension header. */
    accept_ipsec(b, in, rest, true);
    nft_rule_begin(b, rest); /* The packet passes this hook again with the real interface. */
    nft_match_device(b, NFT_META_OIFKIND, "vrf", true);
    nft_rule_finish(b, NF_ACCEPT, NULL);
}

/* True if the user back end takes packets from the hooks. */
static bool encrypts_late(const struct guard_input *in)
{
    return !in->policy->kernel_encrypts && !in->policy->closed;
}

void guard_rules_defer_dnat(struct nft_batch *b, const struct guard_input *input, const char *chain)
{
    static const uint32_t translated = IPS_DST_NAT, none = 0;
    if (!input->translates || !encrypts_late(input))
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
    add_hook(b, in, "before_nat", NF_INET_POST_ROUTING, PRIORITY_BEFORE_NAT);
    accept_harmless(b, in, "before_nat", "leaving", PRIORITY_BEFORE_NAT);
    if ((in_vrf(in) || (in->policy->kernel_encrypts && family_of(b) == AF_INET6)) &&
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
    nft_match_source_in(b, "own");
    nft_rule_finish(b, NFT_RETURN, NULL);
    nft_rule_always(b, "switched", NF_ACCEPT, NULL);
    for (size_t i = 0; i < in->topology->link_count; i++) {
        if (!is_guarded_bridge(&in->topology->links[i]))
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
    add_hook(b, in, "after_nat", NF_INET_POST_ROUTING, PRIORITY_AFTER_NAT);
    accept_harmless(b, in, "after_nat", "translated", PRIORITY_AFTER_NAT);
    if (in->backup)
        accept_switched(b, in);
    if (in->policy->kernel_encrypts) {
        nft_rule_begin(b, "translated");
        nft_match_device_in(b, NFT_META_OIFNAME,
                            "members"); /* The tag is on whatever any IPsec software encrypts. */
        nft_comment_begin_loaded(b);
        match_tag(b, in, TAG_PROTECTED);
        nft_rule_finish(b, NFT_GOTO, guard_table_counter(GUARD_DROP_NAT));
    }
    nft_rule_always(b, "translated", NFT_GOTO, "egress");
}

void guard_rules_begin_divert(struct nft_batch *b, const struct guard_input *input)
{
    add_interface_sets(b, input);
    add_site_chains(b, input);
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
    accept_staying(b, rest);
    if (quotes)
        check_quotes(b, input, rest, target);
    nft_rule_always(b, rest, NFT_GOTO, acl);
}

/* Postrouting can tell neither forwarded packets from the router's own, nor the hosts' ESP from the group's. */
static void add_from_inside_chain(struct nft_batch *b, const struct guard_input *in)
{
    nft_chain_new(b, "from_inside", NULL);
    if (!is_closed(b, in)) {
        nft_rule_begin(b, "from_inside");
        match_esp(b, false);
        nft_rule_finish(b, NF_ACCEPT, NULL);
    }
    /* If a blocked packet reached the TUN device, its connection would be recorded without the uplink's NAT. */
    if (is_closed(b, in) && !in->policy->kernel_encrypts) {
        nft_chain_new(b, "acl_forward", NULL);
        nft_rule_begin(b, "from_inside");
        nft_match_device(b, NFT_META_OIFNAME, in->config->tun, true);
        nft_rule_finish(b, NFT_GOTO, "acl_forward");
    }
    accept_ipsec(b, in, "from_inside", true);
    accept_devices(b, "from_inside", NFT_META_OIFNAME, GUARD_SET_INSIDE);
    guard_acl_chain(b, "acl_forward", in->policy, POLICY_FORWARD_OUT, outbound_drop(b, in));
    accept_staying(b, "from_inside");
    nft_rule_always(b, "from_inside", NFT_GOTO, "acl_forward");
}

/* Passes packets from unlisted local networks to target. Without one, accepts them, in a chain for uplinks. */
static void add_local_sources(struct nft_batch *b, const struct guard_input *in, const char *chain,
                              uint32_t key, const char *target)
{
    for (size_t i = 0; i < in->topology->address_count; i++) {
        const struct topology_address *address = &in->topology->addresses[i];
        const struct topology_link *link = unlisted_local(b, in, address);
        if (link == NULL || (target == NULL && !topology_is_uplink(link)))
            continue;
        nft_rule_begin(b, chain);
        match_network(b, &address->network, false);
        nft_match_device(b, key, link->name, true);
        nft_rule_finish(b, target != NULL ? NFT_GOTO : NF_ACCEPT, target);
    }
}

/* The user back end decrypts multicast in the prerouting hook. Later hooks cannot tell the result from cleartext. */
static bool decrypts_multicast(const struct nft_batch *b, const struct guard_input *in)
{
    const struct selector multicast = {.src.addr.family = family_of(b), .dst = *multicast_of(b)};
    for (size_t i = 0; i < in->policy->rules.count && encrypts_late(in); i++) {
        const struct policy_entry *entry = &in->policy->rules.entries[i];
        if (entry->action == POLICY_PROTECT && selector_meets(&entry->match, &multicast))
            return true;
    }
    return false;
}

static void begin_uplink_multicast(struct nft_batch *b, const char *chain, uint32_t key)
{
    nft_rule_begin(b, chain);
    match_network(b, multicast_of(b), true);
    match_esp(b, false);
    nft_match_device_in(b, key, "uplinks");
}

/* The router's own multicast is looped back as if it arrived. IPv4 rejects this source address from the wire. */
static void accept_looped_back(struct nft_batch *b, const char *chain)
{
    if (family_of(b) != AF_INET)
        return;
    nft_rule_begin(b, chain);
    match_network(b, multicast_of(b), true);
    nft_match_source_in(b, "own");
    nft_rule_finish(b, NF_ACCEPT, NULL);
}

/* Ends a chain of the prerouting hook, where the usual drop chain cannot note the interface of a VRF. */
static void check_before_routing(struct nft_batch *b, const struct guard_input *in, const char *chain,
                                 const char *acl, enum policy_path path)
{
    const char *counted = guard_table_counter(GUARD_DROP_INBOUND);
    if (in_vrf(in)) {
        nft_chain_new(b, "drop_unrouted", NULL);
        nft_rule_begin(b, "drop_unrouted");
        if (!in->backup)
            nft_count(b, counted);
        nft_rule_finish(b, NF_DROP, NULL);
    }
    guard_acl_chain(b, acl, in->policy, path, in_vrf(in) ? "drop_unrouted" : counted);
    nft_rule_always(b, chain, NFT_GOTO, acl);
}

/* Later hooks see only the address to which a port of the router is forwarded. */
static void add_before_dnat(struct nft_batch *b, const struct guard_input *in)
{
    const bool six = family_of(b) == AF_INET6;
    nft_chain_new(b, "to_own", NULL);
    accept_ipsec(b, in, "to_own", false);
    add_local_sources(b, in, "to_own", NFT_META_IIFNAME, NULL);
    check_before_routing(b, in, "to_own", "acl_to_own", POLICY_RECEIVED);
    add_hook(b, in, "before_dnat", NF_INET_PRE_ROUTING, PRIORITY_BEFORE_DNAT);
    accept_esp(b, "before_dnat");
    nft_rule_begin(b, "before_dnat");
    nft_load_payload(b, NFT_PAYLOAD_NETWORK_HEADER, six ? IP6_DST_AT : IP_DST_AT, six ? 16 : 4, NFT_REG_1);
    nft_lookup(b, NFT_REG_1, "own");
    nft_match_device_in(b, NFT_META_IIFNAME, "uplinks");
    nft_rule_finish(b, NFT_GOTO, "to_own");
}

static void add_multicast_in(struct nft_batch *b, const struct guard_input *in)
{
    nft_chain_new(b, "multicast", NULL);
    accept_ipsec(b, in, "multicast", false);
    accept_looped_back(b, "multicast");
    add_local_sources(b, in, "multicast", NFT_META_IIFNAME, NULL);
    check_before_routing(b, in, "multicast", "acl_multicast", POLICY_FORWARD_IN);
    add_hook(b, in, "multicast_in", NF_INET_PRE_ROUTING, PRIORITY_BEFORE_DECRYPTION);
    begin_uplink_multicast(b, "multicast_in", NFT_META_IIFNAME);
    nft_rule_finish(b, NFT_GOTO, "multicast");
}

/* In the forward hook, a switched frame looks like a packet that is routed back into its bridge, so both are
 * tagged. In postrouting, only the routed packet has an input interface; it loses the tag and is checked there.
 * In a VRF, a routed packet has the VRF device as its input interface and is never tagged. */
static void add_bridges(struct nft_batch *b, const struct guard_input *in)
{
    static const uint32_t no_device = 0;
    for (size_t i = 0; i < in->topology->link_count; i++) {
        if (!is_guarded_bridge(&in->topology->links[i]))
            continue;
        nft_rule_begin(b, "forwarded");
        if ((in->fallbacks & GUARD_FALLBACK_NO_IPSEC) == 0)
            nft_match_flag(b, true, 0);
        nft_match_device(b, NFT_META_IIFNAME, in->topology->links[i].name, true);
        nft_match_device(b, NFT_META_OIFNAME, in->topology->links[i].name, true);
        nft_comment_begin_loaded(b);
        set_tag(b, in, TAG_SWITCHED);
        nft_rule_finish(b, NF_ACCEPT, NULL);
    }
    if (in_vrf(in))
        return;
    add_hook(b, in, "hairpin", NF_INET_POST_ROUTING, PRIORITY_HAIRPIN);
    begin_tagged(b, in, "hairpin", TAG_SWITCHED);
    nft_load_meta(b, NFT_META_IIF, NFT_REG_1);
    nft_compare(b, NFT_REG_1, false, &no_device, sizeof(no_device));
    set_tag(b, in, TAG_NONE);
    nft_rule_finish(b, NFT_GOTO, "from_outside");
}

/* While forwarding is open, postrouting checks what comes from inside, unless it is ESP. */
static void add_transit(struct nft_batch *b, const struct guard_input *in)
{
    /* A packet that is dropped must not get its connection offloaded first. */
    const int32_t priority = in->claims_flows ? FLOW_OFFLOAD_PRIORITY : PRIORITY_AFTER_FILTER;
    add_hook(b, in, "transit", NF_INET_FORWARD, priority);
    nft_rule_begin(b, "transit");
    if (!is_closed(b, in)) {
        if (in->policy->kernel_encrypts && (in->fallbacks & GUARD_FALLBACK_NO_IPSEC) == 0)
            nft_match_flag(b, false, 0);
        match_unless_lan(b, in, ingress_key(in), !in->policy->kernel_encrypts && !in_vrf(in));
        nft_rule_finish(b, NFT_GOTO, "forwarded");
        nft_rule_begin(b, "transit");
        match_esp(b, true);
    }
    nft_rule_finish(b, NFT_GOTO, "forwarded");
}

static void add_forward(struct nft_batch *b, const struct guard_input *in)
{
    char filter[GM_DEVICE_MAX + 1];
    snprintf(filter, sizeof(filter), "%sg", in->config->tun);
    nft_chain_new(b, "from_outside", NULL);
    add_local_sources(b, in, "from_outside", ingress_key(in), "from_inside");
    nft_rule_always(b, "from_outside", NFT_JUMP, "unrelated");
    nft_rule_always(b, "from_outside", NFT_GOTO, "acl_in");
    nft_chain_new(b, "forwarded", NULL);
    add_transit(b, in);
    if ((in->fallbacks & GUARD_FALLBACK_NO_IPSEC) == 0) {
        nft_rule_begin(b, "forwarded");
        nft_match_flag(b, false, 1);
        nft_rule_finish(b, NFT_GOTO, "from_inside");
    }
    if (in_vrf(in) && !in->policy->kernel_encrypts) { /* Decrypted, but no LAN has a route for it. */
        nft_rule_begin(b, "forwarded");
        nft_match_device(b, NFT_META_OIFNAME, in->config->tun, true);
        nft_match_device(b, NFT_META_SDIFNAME, in->config->tun, true);
        nft_rule_finish(b, NFT_GOTO, guard_table_counter(GUARD_DROP_ROUTE));
    }
    /* At boot, the interfaces have not joined their VRF yet. */
    const bool expects_vrf = in_vrf(in) || (!in->topology->vrf_known && in->config->vrf[0] != '\0');
    for (int i = expects_vrf ? 0 : 1; i < 2; i++) {
        nft_rule_begin(b, "forwarded");
        nft_match_device_in(b, i == 0 ? NFT_META_SDIFNAME : NFT_META_IIFNAME, "trusted");
        nft_rule_finish(b, NFT_GOTO, "from_inside");
    }
    nft_rule_begin(b, "forwarded"); /* The user back end filters and logs these packets itself. */
    nft_match_device(b, NFT_META_OIFNAME, filter, true);
    nft_rule_finish(b, NF_ACCEPT, NULL);
    if (has_guarded_bridge(in))
        add_bridges(b, in);
    if (decrypts_multicast(b, in)) {
        begin_uplink_multicast(b, "transit", ingress_key(in));
        nft_rule_finish(b, NF_ACCEPT, NULL);
    }
    nft_rule_always(b, "forwarded", NFT_GOTO, "from_outside");
}

/* As for forwarded packets, an interface that is not known to be local may be an uplink. */
static void add_input(struct nft_batch *b, const struct guard_input *in)
{
    guard_acl_chain(b, "acl_received", in->policy, POLICY_RECEIVED, guard_table_counter(GUARD_DROP_INBOUND));
    nft_chain_new(b, "from_uplink", NULL);
    if (decrypts_multicast(b, in)) {
        begin_uplink_multicast(b, "from_uplink", ingress_key(in));
        nft_rule_finish(b, NF_ACCEPT, NULL);
    }
    accept_looped_back(b, "from_uplink");
    nft_chain_new(b, "from_local", NULL);
    nft_rule_always(b, "from_local", NF_ACCEPT, NULL);
    add_local_sources(b, in, "from_uplink", ingress_key(in), "from_local");
    nft_rule_always(b, "from_uplink", NFT_JUMP, "unrelated");
    nft_rule_always(b, "from_uplink", NFT_GOTO, "acl_received");
    add_hook(b, in, "to_router", NF_INET_LOCAL_IN, PRIORITY_AFTER_FILTER);
    nft_chain_new(b, "received", NULL);
    begin_unless_esp(b, "to_router");
    nft_rule_finish(b, NFT_GOTO, "received");
    accept_esp(b, "received");
    accept_ipsec(b, in, "received", false);
    accept_devices(b, "received", ingress_key(in), "trusted");
    accept_devices(b, "received", NFT_META_IIFNAME, GUARD_SET_INSIDE);
    nft_rule_begin(b, "received"); /* The router's own packets, also within a VRF. */
    nft_match_source_in(b, "own");
    nft_match_device_in(b, ingress_key(in), "uplinks");
    nft_rule_finish(b, NFT_GOTO, "from_uplink");
    nft_rule_begin(b, "received");
    nft_match_source_in(b, "own");
    nft_rule_finish(b, NF_ACCEPT, NULL);
    nft_rule_always(b, "received", NFT_GOTO, "from_uplink");
}

static void finish_with_mark(struct nft_batch *b, uint32_t mark)
{
    nft_immediate(b, NFT_REG_1, &mark, sizeof(mark));
    nft_store_meta(b, NFT_META_MARK, NFT_REG_1);
    nft_rule_finish(b, NF_ACCEPT, NULL);
}

static void add_vrf_steering(struct nft_batch *b, const struct guard_input *in)
{
    nft_chain_new(b, "steer_in",
                  &(struct nft_hook){"filter", NF_INET_PRE_ROUTING, PRIORITY_AFTER_FILTER, NULL});
    nft_rule_begin(b, "steer_in");
    nft_match_transport(b, IPPROTO_ESP);
    nft_match_device_in(b, NFT_META_IIFNAME, "uplinks");
    finish_with_mark(b, guard_mark(in->config, GUARD_MARK_ESP));

    nft_chain_new(b, "mark_own", NULL);
    nft_rule_always(b, "mark_own", NFT_JUMP, "connected");
    nft_rule_begin(b, "mark_own");
    finish_with_mark(b, guard_mark(in->config, GUARD_MARK_OWN));
    guard_acl_chain(b, "acl_own", in->policy, POLICY_SENT, "mark_own");
    nft_chain_new(b, "steer_own",
                  &(struct nft_hook){"route", NF_INET_LOCAL_OUT, PRIORITY_AFTER_FILTER, NULL});
    accept_esp(b, "steer_own");
    nft_rule_begin(b, "steer_own");
    nft_match_source_in(b, "own");
    nft_match_device_in(b, NFT_META_OIFNAME, "uplinks");
    nft_rule_finish(b, NFT_GOTO, "acl_own");
}

/* Only the first fragment of a GDOI message shows the ports that exempt it. */
static bool needs_reassembly(const struct nft_batch *b, const struct guard_policy *policy)
{
    for (size_t i = 0; i < policy->rules.count; i++) {
        const struct policy_entry *entry = &policy->rules.entries[i];
        if (nft_in_family(b, &entry->match) && entry->origin == POLICY_OF_KEY_SERVER)
            return true;
    }
    return false;
}

/* No packet reaches this rule. Its presence enables reassembly without connection tracking. */
static void add_reassembly(struct nft_batch *b)
{
    const uint16_t port = 0;
    nft_chain_new(b, "reassembly", NULL);
    nft_rule_begin(b, "reassembly");
    nft_comment_begin(b, NFT_META_IIFNAME);
    nft_immediate(b, NFT_REG_1, &port, sizeof(port));
    nft_tproxy(b, NFT_REG_1);
    nft_rule_end(b);
}

static void add_postrouting(struct nft_batch *b, const struct guard_input *input, bool before_nat)
{
    add_egress_chain(b, input);
    if (before_nat)
        add_before_nat(b, input);
    add_after_nat(b, input);
}

static void add_filters(struct nft_batch *b, const struct guard_input *input)
{
    const struct guard_policy *policy = input->policy;
    nft_rules_flush(b);
    add_interface_sets(b, input);
    add_address_sets(b, input);
    add_drop_chains(b, input);
    guard_acl_exemptions(b, policy);
    guard_acl_chain(b, "acl_in", policy, POLICY_FORWARD_IN, guard_table_counter(GUARD_DROP_INBOUND));
    add_site_chains(b, input);
    add_from_inside_chain(b, input);
    add_forward(b, input);
    add_input(b, input);
    if (input->translates)
        add_before_dnat(b, input);
    if (input->claims_flows)
        flow_offload_rules(b, policy);
    if (decrypts_multicast(b, input))
        add_multicast_in(b, input);
}

/* Every hook costs time for each packet. The user back end takes protected packets before NAT itself. */
void guard_rules_build_backup(struct nft_batch *b, const struct guard_input *input, bool outbound)
{
    struct guard_input backup = *input;
    backup.backup = true;
    if ((input->fallbacks & GUARD_FALLBACK_RECREATE) != 0)
        nft_table_remove(b, b->family, b->table);
    nft_table_own(b);
    add_filters(b, &backup);
    if (outbound)
        add_postrouting(b, &backup, input->translates && input->policy->kernel_encrypts);
}

void guard_rules_build(struct nft_batch *b, const struct guard_input *input)
{
    const struct guard_policy *policy = input->policy;
    if ((input->fallbacks & GUARD_FALLBACK_RECREATE) != 0)
        nft_table_remove(b, b->family, b->table);
    nft_table_new(b);
    add_filters(b, input);
    add_postrouting(b, input, true);
    if (!policy->kernel_encrypts && in_vrf(input))
        add_vrf_steering(b, input);
    if (needs_reassembly(b, policy) && (input->fallbacks & GUARD_FALLBACK_NO_DEFRAG) == 0)
        add_reassembly(b);
}
