#include "gm-agent/datapath/xfrm/nft_rules.h"

#include <netinet/in.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>

#include "gm-agent/datapath/kernel/nft_match.h"

enum { TCP_FLAGS_AT = 13, TCP_SYN = 0x02, IP6_NEXT_HEADER_AT = 6 };

const char nft_spi_set[] = "spis", nft_probe_set[] = "probes", nft_notice_set[] = "notices";

bool nft_rules_need_arrivals(const struct xfrm_site *site)
{
    return site->vrf_index != 0 && site->routing.condition_count != 0;
}

bool nft_rules_need_reroute(const struct xfrm_site *site)
{
    const struct esp_routing *routing = &site->routing;
    return routing->by_transport || routing->condition_count != 0 || routing->by_mark;
}

uint8_t nft_rules_family(const struct nft_batch *b)
{
    return b->family == NFPROTO_IPV6 ? AF_INET6 : AF_INET;
}

void nft_rules_match_protocol(struct nft_batch *b, uint8_t protocol, bool equal)
{
    uint32_t at = b->family == NFPROTO_IPV6 ? IP6_NEXT_HEADER_AT : IP_PROTOCOL_AT;
    nft_load_payload(b, NFT_PAYLOAD_NETWORK_HEADER, at, 1, NFT_REG_1);
    nft_compare(b, NFT_REG_1, equal, &protocol, 1);
}

void nft_rules_match_dst(struct nft_batch *b, const struct xfrm_site *site, enum xfrm_address which)
{
    const struct addr addr = xfrm_plan_address(site, nft_rules_family(b), which);
    uint32_t len = (uint32_t)addr_len(&addr);
    nft_load_payload(b, NFT_PAYLOAD_NETWORK_HEADER, addr.family == AF_INET ? IP_DST_AT : IP6_DST_AT, len,
                     NFT_REG_1);
    nft_compare(b, NFT_REG_1, true, addr.bytes, len);
}

void nft_rules_begin_probe(struct nft_batch *b, const char *chain)
{
    nft_rule_begin(b, chain);
    nft_rules_match_protocol(b, probe_protocol(nft_rules_family(b)), true);
    nft_comment_begin(b, NFT_META_OIFNAME);
    nft_load_payload(b, NFT_PAYLOAD_TRANSPORT_HEADER, PROBE_MAGIC_AT, PROBE_MAGIC_LEN, NFT_REG_1);
    nft_compare(b, NFT_REG_1, true, probe_magic, PROBE_MAGIC_LEN);
}

void nft_rules_mark_probe(struct nft_batch *b, const struct datapath_state *state)
{
    if (state->direction != DATAPATH_RECEIVE_ONLY)
        return;
    nft_immediate(b, NFT_REG_1, &(uint32_t){XFRM_PLAN_PROBE_MARK}, sizeof(uint32_t));
    nft_store_meta(b, NFT_META_MARK, NFT_REG_1);
}

void nft_rules_drop(struct nft_batch *b, enum nft_counter_id counter)
{
    nft_count(b, nft_counter_name(counter));
    nft_rule_finish(b, NF_DROP, NULL);
}

/* Few packets open a connection, so the flag is tested before the protocol. */
void nft_rules_clamp_mss(struct nft_batch *b, const char *chain)
{
    static const uint8_t syn = TCP_SYN;
    nft_rule_begin(b, chain);
    nft_load_payload(b, NFT_PAYLOAD_TRANSPORT_HEADER, TCP_FLAGS_AT, 1, NFT_REG_1);
    nft_mask(b, NFT_REG_1, &syn, 1);
    nft_compare(b, NFT_REG_1, true, &syn, 1);
    nft_rule_finish(b, NFT_JUMP, "mss");
}
