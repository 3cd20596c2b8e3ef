/* nft_ruleset_in.c - the rules for what comes from the WAN. */
#include <arpa/inet.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_tables.h>
#include <netinet/icmp6.h>
#include <stdio.h>
#include <stdlib.h>

#include "gm-agent/datapath/kernel/nft_match.h"
#include "gm-agent/datapath/xfrm/nft_ruleset_parts.h"
#include "gm-agent/datapath/xfrm/nft_tally.h"

enum {
    STATE_INVALID = 1 << 0, /* NF_CT_STATE_INVALID_BIT */
    PERMITS_PER_CHAIN = 12,
};

static void rule_redirect(struct nft_batch *b, const struct xfrm_site *site, const char *wan)
{
    const struct addr local = xfrm_plan_address(site, nft_rules_family(b), XFRM_LOCAL);
    uint32_t len = (uint32_t)addr_len(&local), at = local.family == AF_INET ? IP_DST_AT : IP6_DST_AT;
    nft_rule_begin(b, "inward");
    nft_rules_match_next(b, IPPROTO_ESP, true);
    nft_match_device(b, NFT_META_IIFNAME, wan, true);
    nft_comment_begin_loaded(b);
    nft_load_payload(b, NFT_PAYLOAD_TRANSPORT_HEADER, 0, 4, NFT_REG_1);
    nft_lookup(b, NFT_REG_1, nft_spi_set);
    nft_immediate(b, NFT_REG_1, local.bytes, len);
    /* Nobody asks for the header's checksum again: it is taken off here, or the packet goes nowhere. */
    nft_store_payload(b, NFT_PAYLOAD_NETWORK_HEADER, at, len, NFT_REG_1, false);
    nft_notrack(b);
    nft_verdict(b, NF_ACCEPT, NULL);
    nft_rule_end(b);
}

/* Only the first fragment has an SPI. See docs/design/decisions/0013-fragments-without-tracking.md. */
static void rule_defrag(struct nft_batch *b, const struct xfrm_site *site)
{
    const uint32_t invalid = STATE_INVALID, none = 0;
    const uint16_t port = 0;
    nft_rule_begin(b, nft_defrag_chain);
    if (!site->track) {
        nft_comment_begin(b, NFT_META_IIFNAME);
        nft_immediate(b, NFT_REG_1, &port, sizeof(port));
        nft_tproxy(b, NFT_REG_1);
        nft_rule_end(b);
        return;
    }
    nft_rules_match_next(b, IPPROTO_ESP, true);
    nft_load_ct(b, NFT_CT_STATE, NFT_REG_1);
    nft_mask(b, NFT_REG_1, &invalid, sizeof(invalid));
    nft_compare(b, NFT_REG_1, false, &none, sizeof(none));
    nft_rule_end(b);
}

static bool has_esp(const struct selector *entry)
{
    return entry->protocol == 0 || entry->protocol == IPPROTO_ESP;
}

static void rule_unknown_spi(struct nft_batch *b, const struct selector *entry, bool deny)
{
    if (!nft_in_family(b, entry))
        return;
    nft_rule_begin(b, "unknown_spi");
    nft_match_prefixes(b, entry);
    if (deny)
        nft_rule_finish(b, NF_ACCEPT, NULL);
    else
        nft_rules_drop(b, NFT_COUNTER_INVALID_SPI);
}

/* ESP between protected hosts with an unknown SPI indicates a missed rekey, unless the ACL denies ESP or the
 * packet is for other IPsec software on this router. */
static void rules_unknown_spi(struct nft_batch *b, const struct xfrm_site *site,
                              const struct datapath_state *state)
{
    uint8_t ours[XFRM_OUR_ADDRESS_MAX][4];
    size_t count = b->family == NFPROTO_IPV4 ? xfrm_plan_our_addresses(site, ours) : 0;
    nft_rule_begin(b, "unknown_spi");
    nft_load_meta(b, NFT_META_IIFNAME, NFT_REG_1);
    for (size_t i = 0; i < site->wan_count; i++)
        nft_match_loaded_device(b, site->wan[i].name, false);
    nft_rule_finish(b, NF_ACCEPT, NULL);
    nft_rule_begin(b, "unknown_spi");
    nft_match_flag(b, false, 1);
    nft_rule_finish(b, NF_ACCEPT, NULL);
    for (size_t i = 0; i < count; i++) {
        nft_rule_begin(b, "unknown_spi");
        nft_match_address(b, IP_DST_AT, ours[i]);
        nft_rule_finish(b, NF_ACCEPT, NULL);
    }
    const struct policy_entry *first = state->rules->entries, *end = first + state->rules->count;
    for (const struct policy_entry *entry = first; entry < end; entry++)
        if (has_esp(&entry->match) &&
            (entry->action == POLICY_PROTECT ||
             (entry->action == POLICY_CLEAR && (entry->paths & POLICY_FORWARD_IN) != 0)))
            rule_unknown_spi(b, &entry->match, entry->action == POLICY_CLEAR);
    for (const struct policy_entry *entry = first; entry < end; entry++) {
        if (has_esp(&entry->match) || entry->action != POLICY_PROTECT || !nft_in_family(b, &entry->match))
            continue;
        nft_rule_begin(b, "unknown_spi"); /* It may also be the hosts' own, which the ACL leaves alone. */
        nft_match_prefixes(b, &entry->match);
        nft_count(b, nft_counter_name(NFT_COUNTER_INVALID_SPI));
        nft_rule_finish(b, NF_ACCEPT, NULL);
    }
}

static int by_address(const void *left, const void *right)
{
    const struct selector *a = left, *b = right;
    int order = addr_compare(&a->dst.addr, &b->dst.addr);
    return order != 0 ? order : addr_compare(&a->src.addr, &b->src.addr);
}

static void rules_permits(struct nft_batch *b, const char *chain, const struct selector *permits,
                          size_t count)
{
    for (size_t i = 0; i < count; i++) {
        nft_rule_begin(b, chain);
        nft_match_selector(b, &permits[i]);
        nft_rule_finish(b, NFT_GOTO, "received");
    }
}

/* Neighboring permits share a chain that only packets within their common prefixes enter. */
static void rules_many_permits(struct nft_batch *b, struct selector *permits, size_t count)
{
    qsort(permits, count, sizeof(*permits), by_address);
    for (size_t first = 0; first < count; first += PERMITS_PER_CHAIN) {
        size_t len = count - first < PERMITS_PER_CHAIN ? count - first : PERMITS_PER_CHAIN;
        struct selector cover = {0};
        char chain[NFT_NAME_MAX];
        snprintf(chain, sizeof(chain), "permits%zu", first);
        nft_chain_new(b, chain, NULL);
        rules_permits(b, chain, permits + first, len);
        for (size_t i = 0; i < len; i++)
            policy_cover(&cover, &permits[first + i]);
        nft_rule_begin(b, "decrypted");
        nft_match_prefixes(b, &cover);
        nft_rule_finish(b, NFT_JUMP, chain);
    }
}

/* A VRF runs the prerouting hook again after destination NAT, when the addresses may no longer match the list. */
static void rules_once_in_vrf(struct nft_batch *b)
{
    static const uint32_t checked = 0x64000000, none = 0;
    for (int first = 0; first < 2; first++) {
        nft_rule_begin(b, "decrypted");
        nft_comment_begin(b, NFT_META_IIFNAME);
        if (!first) {
            nft_load_meta(b, NFT_META_SECMARK, NFT_REG_1);
            nft_compare(b, NFT_REG_1, true, &checked, sizeof(checked));
        }
        nft_immediate(b, NFT_REG_1, first ? &checked : &none, sizeof(none));
        nft_store_meta(b, NFT_META_SECMARK, NFT_REG_1);
        nft_rule_finish(b, first ? NFT_CONTINUE : NF_ACCEPT, NULL);
    }
}

/* Any permit accepts a packet, because the sender may not know of a deny entry. */
static void rules_decrypted(struct nft_batch *b, const struct xfrm_site *site,
                            const struct datapath_state *state)
{
    struct selector permits[POLICY_SELECTOR_MAX];
    size_t count = 0;
    if (site->vrf_index != 0 && site->labels)
        rules_once_in_vrf(b);
    if (site->vrf_index != 0) { /* SAs are global, and another VRF may have the same WAN address */
        nft_rule_begin(b, "decrypted");
        nft_match_device(b, NFT_META_IIFNAME, site->vrf, false);
        for (size_t i = 0; i < site->wan_count; i++)
            nft_match_loaded_device(b, site->wan[i].name, false);
        nft_rules_drop(b, NFT_COUNTER_NO_POLICY);
    }
    for (size_t i = 0; i < state->rules->count && count < ARRAY_LEN(permits); i++)
        if (state->rules->entries[i].action == POLICY_PROTECT &&
            nft_in_family(b, &state->rules->entries[i].match))
            permits[count++] = state->rules->entries[i].match;
    if (count > PERMITS_PER_CHAIN)
        rules_many_permits(b, permits, count);
    else
        rules_permits(b, "decrypted", permits, count);
    nft_rule_begin(b, "decrypted");
    nft_rules_drop(b, NFT_COUNTER_NO_POLICY);
    nft_rules_clamp(b, "received");
    nft_rule_begin(b, "received");
    nft_tally_match_default(b);
    nft_tally_count_default(b, false);
    nft_rule_finish(b, NF_ACCEPT, NULL);
    nft_rule_begin(b, "received");
    nft_comment_begin(b, NFT_META_IIFNAME);
    nft_tally_count(b, false);
    nft_rule_finish(b, NF_ACCEPT, NULL);
}

static void rule_too_big(struct nft_batch *b, const struct xfrm_site *site)
{
    static const uint8_t type = ICMP6_PACKET_TOO_BIG;
    nft_rule_begin(b, "inward");
    nft_rules_match_next(b, IPPROTO_ICMPV6, true);
    nft_load_payload(b, NFT_PAYLOAD_TRANSPORT_HEADER, 0, 1, NFT_REG_1);
    nft_compare(b, NFT_REG_1, true, &type, 1);
    nft_copy_to_group(b, NFT_RULESET_LOG_GROUP + site->number);
    nft_rule_end(b);
}

void nft_rules_in(struct nft_batch *b, const struct xfrm_site *site, const struct datapath_state *state)
{
    for (size_t i = 0; i < site->wan_count; i++)
        rule_redirect(b, site, site->wan[i].name);
    for (size_t i = 0; i < state->in_count; i++) { /* other agents use the same reqid */
        const uint32_t spi = htonl(state->in[i]->spi);
        nft_rule_begin(b, "inward");
        nft_load_inbound_spi(b, NFT_REG_1);
        nft_compare(b, NFT_REG_1, true, &spi, sizeof(spi));
        nft_rule_finish(b, NFT_GOTO, "decrypted");
    }
    nft_rule_begin(b, "inward");
    nft_rules_match_next(b, IPPROTO_ESP, true);
    nft_rule_finish(b, NFT_GOTO, "unknown_spi");
    if (b->family == NFPROTO_IPV6)
        rule_too_big(b, site);
    rule_defrag(b, site);
    rules_unknown_spi(b, site, state);
    rules_decrypted(b, site, state);
}
