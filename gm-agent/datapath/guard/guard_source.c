/* guard_source.c - drops the router's own packets that escape the ACL by their source address (own_traffic.h). */
#include <netinet/in.h> /* Before the kernel's headers. */

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <linux/netfilter/nf_tables.h>
#include <netinet/icmp6.h>
#include <netinet/ip_icmp.h>
#include <netinet/tcp.h>

#include "gm-agent/datapath/guard/guard_parts.h"
#include "gm-agent/datapath/kernel/nft_match.h"
#include "gm-agent/datapath/packet/own_traffic.h"

enum { SRC_PORT_AT = 0, DST_PORT_AT = 2, ICMP_TYPE_AT = 0 };

/* The first chain applies the list. The second lets those of its matches return that have the right address. */
static const char unbound[] = "unbound", escaping[] = "escaping";

static void begin_protocol(struct nft_batch *b, uint8_t protocol)
{
    nft_rule_begin(b, escaping);
    nft_match_transport(b, protocol);
}

static void match_ephemeral(struct nft_batch *b, uint32_t at, bool is_ephemeral)
{
    nft_match_transport_byte(b, at, EPHEMERAL_PORT_BIT, is_ephemeral ? EPHEMERAL_PORT_BIT : 0);
}

static void finish_by_direction(struct nft_batch *b, uint8_t direction, struct nft_action action)
{
    nft_load_ct(b, NFT_CT_DIRECTION, NFT_REG_1);
    nft_compare(b, NFT_REG_1, true, &direction, sizeof(direction));
    nft_rule_finish(b, action.verdict, action.target);
}

/* Connection tracking is used only if it is already on. It can mistake the direction of a TCP connection that is
 * older than itself, so a server's port always counts. */
static void pass_replies(struct nft_batch *b, const struct guard_input *in, struct nft_action drop)
{
    const bool ipv6 = guard_family(b) == AF_INET6;
    begin_protocol(b, ipv6 ? IPPROTO_ICMPV6 : IPPROTO_ICMP);
    nft_load_payload(b, NFT_PAYLOAD_TRANSPORT_HEADER, ICMP_TYPE_AT, 1, NFT_REG_1);
    nft_compare(b, NFT_REG_1, false, &(uint8_t){ipv6 ? ICMP6_ECHO_REQUEST : ICMP_ECHO}, 1);
    nft_rule_finish(b, NFT_RETURN, NULL);
    begin_protocol(b, IPPROTO_TCP);
    guard_match_not_syn(b);
    match_ephemeral(b, SRC_PORT_AT, false);
    nft_rule_finish(b, NFT_RETURN, NULL);
    if (in->tracks) {
        nft_rule_begin(b, escaping);
        finish_by_direction(b, IP_CT_DIR_REPLY, (struct nft_action){NFT_RETURN, NULL});
        nft_rule_begin(b, escaping);
        finish_by_direction(b, IP_CT_DIR_ORIGINAL, drop);
    }
    begin_protocol(b, IPPROTO_TCP);
    guard_match_not_syn(b);
    match_ephemeral(b, DST_PORT_AT, true);
    nft_rule_finish(b, NFT_RETURN, NULL);
    begin_protocol(b, IPPROTO_UDP);
    match_ephemeral(b, SRC_PORT_AT, false);
    match_ephemeral(b, DST_PORT_AT, true);
    nft_rule_finish(b, NFT_RETURN, NULL);
}

static void pass_uplink_networks(struct nft_batch *b, const struct guard_input *in)
{
    for (size_t i = 0; i < in->topology->address_count; i++) {
        const struct topology_address *address = &in->topology->addresses[i];
        const struct topology_link *link = &in->topology->links[address->link];
        if (address->local.family != guard_family(b) || topology_is_local(link))
            continue;
        nft_rule_begin(b, escaping);
        guard_match_network(b, &address->network, true);
        nft_match_device(b, NFT_META_OIFNAME, link->name, true);
        nft_rule_finish(b, NFT_RETURN, NULL);
    }
}

bool guard_source_create(struct nft_batch *b, const struct guard_input *in)
{
    const struct guard_policy *policy = in->policy;
    struct policy_list escapes;
    if (in->config->own_by_routes ||
        !own_traffic_escapes(&escapes, &policy->rules, guard_family(b), in->topology, policy->unattended))
        return false;
    const struct nft_action drop =
        guard_drop(b, in, policy->unattended || policy->closed ? GUARD_DROP_CLOSED : GUARD_DROP_SOURCE);
    guard_begin_egress_chain(b, escaping);
    pass_uplink_networks(b, in);
    pass_replies(b, in, drop);
    nft_rule_always(b, escaping, drop.verdict, drop.target);

    struct nft_acl acl = {unbound, {NFT_GOTO, escaping}, {NFT_RETURN, NULL}, .denies_rest = true};
    nft_chain_new(b, unbound, NULL);
    for (size_t i = 0; i < escapes.count; i++)
        nft_acl_add(b, &acl, &escapes.entries[i].match);
    nft_acl_write(b, &acl);
    return true;
}

/* In a VRF, the router's own packets have an input interface too, so their address or socket identifies them. */
void guard_source_check(struct nft_batch *b, const struct guard_input *in, const char *chain)
{
    nft_rule_begin(b, chain);
    nft_match_address_in(b, false, "own_uplink");
    nft_rule_finish(b, NFT_JUMP, unbound);
    nft_rule_begin(b, chain); /* An address may be newer than the sets. */
    guard_match_socket(b);
    nft_load_payload(b, NFT_PAYLOAD_NETWORK_HEADER, nft_address_at(b, false),
                     guard_family(b) == AF_INET6 ? 16 : 4, NFT_REG_1);
    nft_lookup_by_id(b, NFT_REG_1, "own", 0, false);
    nft_rule_finish(b, NFT_JUMP, unbound);
    if (!in->policy->unattended)
        return;
    nft_rule_begin(b, chain); /* No agent updates the sets, and the kernel's sockets have no user. */
    guard_match_input(b, false);
    nft_rule_finish(b, NFT_JUMP, unbound);
}
