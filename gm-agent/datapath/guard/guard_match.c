/* guard_match.c - conditions, tags and hooks that the guard's chains share. */
#include <netinet/in.h> /* Before the kernel's headers. */

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <netinet/tcp.h>

#include "gm-agent/datapath/guard/guard_parts.h"
#include "gm-agent/datapath/kernel/nft_match.h"
#include "gm-agent/datapath/kernel/xfrm_message.h"

enum {
    COMPARED_LANS_MAX = 4, /* For more names, a set lookup is cheaper. */
    IP6_NEXT_HEADER_AT = 6,
};

static const uint32_t tag_mask = 0xff000000, tag_rest = 0x00ffffff;

uint8_t guard_family(const struct nft_batch *b)
{
    return b->family == NFPROTO_IPV6 ? AF_INET6 : AF_INET;
}

const struct prefix *guard_multicast(const struct nft_batch *b)
{
    static const struct prefix multicast4 = {{AF_INET, {224}}, 4}, multicast6 = {{AF_INET6, {0xff}}, 8};
    return guard_family(b) == AF_INET ? &multicast4 : &multicast6;
}

bool guard_in_vrf(const struct guard_input *in)
{
    return in->topology->vrf[0] != '\0';
}

bool guard_awaits_vrf(const struct guard_input *in)
{
    return !in->topology->vrf_known && in->config->vrf[0] != '\0';
}

uint32_t guard_ingress_key(const struct guard_input *in)
{
    return guard_in_vrf(in) ? NFT_META_SDIFNAME : NFT_META_IIFNAME;
}

bool guard_encrypts_late(const struct guard_input *in)
{
    return !in->policy->kernel_encrypts && !in->policy->closed;
}

bool guard_knows_lan(const struct policy_list *rules, const struct topology *topology)
{
    for (size_t i = 0; i < rules->count; i++)
        if (rules->entries[i].action == POLICY_PROTECT &&
            topology_lan_address(topology, &rules->entries[i].match.src) != NULL)
            return true;
    return false;
}

bool guard_protects_multicast(const struct nft_batch *b, const struct guard_input *in)
{
    return policy_permits(&in->policy->rules,
                          &(struct selector){.src.addr.family = guard_family(b), .dst = *guard_multicast(b)});
}

void guard_match_input(struct nft_batch *b, bool present)
{
    nft_load_meta(b, NFT_META_IIF, NFT_REG_1);
    nft_compare(b, NFT_REG_1, !present, &(uint32_t){0}, sizeof(uint32_t));
}

void guard_match_socket(struct nft_batch *b)
{
    nft_load_meta(b, NFT_META_SKUID, NFT_REG_1);
    nft_compare(b, NFT_REG_1, false, &(uint32_t){UINT32_MAX}, sizeof(uint32_t));
}

void guard_add_hook(struct nft_batch *b, const struct guard_input *in, const char *chain, uint32_t hook,
                    int32_t priority)
{
    nft_chain_new(b, chain, &(struct nft_hook){"filter", hook, in->backup ? priority + 1 : priority, NULL});
}

void guard_match_network(struct nft_batch *b, const struct prefix *network, bool destination)
{
    const struct prefix any = {.addr.family = network->addr.family};
    nft_match_prefixes(
        b, &(struct selector){.src = destination ? any : *network, .dst = destination ? *network : any});
}

void guard_accept_devices(struct nft_batch *b, const char *chain, uint32_t key, const char *set)
{
    nft_rule_begin(b, chain);
    nft_match_device_in(b, key, set);
    nft_rule_finish(b, NF_ACCEPT, NULL);
}

void guard_match_esp(struct nft_batch *b, bool equal)
{
    const uint8_t esp = IPPROTO_ESP;
    if (guard_family(b) == AF_INET) { /* The kernel evaluates this form inline. */
        nft_match_protocol(b, esp, equal);
        return;
    }
    nft_load_meta(b, NFT_META_L4PROTO, NFT_REG_1);
    nft_compare(b, NFT_REG_1, equal, &esp, sizeof(esp));
}

void guard_match_no_inner_packet(struct nft_batch *b, const struct guard_input *in)
{
    if (guard_family(b) == AF_INET) { /* The kernel evaluates this form inline. */
        nft_match_protocol(b, IPPROTO_ICMP, false);
    } else {
        nft_load_meta(b, NFT_META_L4PROTO, NFT_REG_1);
        nft_compare(b, NFT_REG_1, false, &(uint8_t){IPPROTO_ICMPV6}, 1);
    }
    if (guard_protects_multicast(b, in))
        nft_compare(b, NFT_REG_1, false, &(uint8_t){IPPROTO_PIM}, 1);
}

void guard_match_not_syn(struct nft_batch *b)
{
    nft_load_payload(b, NFT_PAYLOAD_TRANSPORT_HEADER, TCP_FLAGS_AT, 1, NFT_REG_1);
    nft_mask(b, NFT_REG_1, &(uint8_t){TH_SYN | TH_ACK}, 1);
    nft_compare(b, NFT_REG_1, false, &(uint8_t){TH_SYN}, 1);
}

void guard_begin_unless_esp(struct nft_batch *b, const char *chain)
{
    static const uint8_t esp = IPPROTO_ESP;
    const uint32_t at = guard_family(b) == AF_INET6 ? IP6_NEXT_HEADER_AT : IP_PROTOCOL_AT;
    nft_rule_begin(b, chain);
    nft_load_payload(b, NFT_PAYLOAD_NETWORK_HEADER, at, sizeof(esp), NFT_REG_1);
    nft_compare(b, NFT_REG_1, false, &esp, sizeof(esp));
}

void guard_match_unless_lan(struct nft_batch *b, const struct guard_input *in, uint32_t key, bool or_tun)
{
    if (in->config->lan_count == 0 && !or_tun)
        return;
    nft_load_meta(b, key, NFT_REG_1);
    if (or_tun)
        nft_match_loaded_device(b, in->config->tun, false);
    for (size_t i = 0; i < in->config->lan_count && i < COMPARED_LANS_MAX; i++)
        if (topology_trusts_lan(in->topology, in->config->lan[i]))
            nft_match_loaded_device(b, in->config->lan[i], false);
}

void guard_accept_ipsec(struct nft_batch *b, const struct guard_input *in, const char *chain, bool outbound)
{
    if ((in->fallbacks & GUARD_FALLBACK_NO_IPSEC) != 0)
        return;
    nft_rule_begin(b, chain);
    nft_match_flag(b, outbound, 1);
    nft_rule_finish(b, NF_ACCEPT, NULL);
}

void guard_begin_decrypted(struct nft_batch *b, const struct guard_input *in, const char *chain)
{
    nft_rule_begin(b, chain);
    if (in->policy->kernel_encrypts)
        nft_match_reqid(b, false, XFRM_REQID_IN);
    else
        nft_match_device(b, guard_ingress_key(in), in->config->tun, true);
}

void guard_match_translated(struct nft_batch *b, uint32_t status, uint8_t direction)
{
    nft_load_ct(b, NFT_CT_STATUS, NFT_REG_1);
    nft_mask(b, NFT_REG_1, &status, sizeof(status));
    nft_compare(b, NFT_REG_1, false, &(uint32_t){0}, sizeof(status));
    nft_load_ct(b, NFT_CT_DIRECTION, NFT_REG_1);
    nft_compare(b, NFT_REG_1, true, &direction, sizeof(direction));
}

void guard_accept_via(struct nft_batch *b, const char *chain, const struct prefix *network,
                      const char *device)
{
    nft_rule_begin(b, chain);
    guard_match_network(b, network, true);
    nft_match_device(b, NFT_META_OIFNAME, device, true);
    nft_rule_finish(b, NF_ACCEPT, NULL);
}

static uint32_t tag_key(const struct guard_input *in)
{
    return (in->fallbacks & GUARD_FALLBACK_NO_SECMARK) != 0 ? NFT_META_PRIORITY : NFT_META_SECMARK;
}

void guard_begin_tagged(struct nft_batch *b, const struct guard_input *in, const char *chain, uint32_t tag)
{
    nft_rule_begin(b, chain);
    nft_comment_begin(b, NFT_META_OIFNAME);
    nft_load_meta(b, tag_key(in), NFT_REG_1);
    nft_mask(b, NFT_REG_1, &tag_mask, sizeof(tag));
    nft_compare(b, NFT_REG_1, true, &tag, sizeof(tag));
}

void guard_set_tag(struct nft_batch *b, const struct guard_input *in, uint32_t tag)
{
    nft_immediate(b, NFT_REG_1, &tag, sizeof(tag));
    nft_store_meta(b, tag_key(in), NFT_REG_1);
}

void guard_finish_protected(struct nft_batch *b, const struct guard_input *in)
{
    const uint32_t tag = TAG_PROTECTED;
    nft_comment_begin(b, NFT_META_OIFNAME);
    nft_load_meta(b, NFT_META_MARK, NFT_REG_1);
    nft_mask_flip(b, NFT_REG_1, &tag_rest, &tag, sizeof(tag));
    nft_store_meta(b, tag_key(in), NFT_REG_1);
    nft_rule_finish(b, NF_ACCEPT, NULL);
}
