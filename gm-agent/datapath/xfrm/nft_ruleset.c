/* nft_ruleset.c - the tables and chains, and what goes into them. */
#include "gm-agent/datapath/xfrm/nft_ruleset_parts.h"

#include <arpa/inet.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <stdio.h>

#include "gm-agent/datapath/kernel/nft_match.h"
#include "gm-agent/datapath/xfrm/nft_tally.h"

enum {
    TCP_FLAGS_AT = 13,
    TCP_SYN = 0x02,
    TCP_IP_HEADERS = 40,
    TCP_IP6_HEADERS = 60,
    IP6_NEXT_HEADER_AT = 6,
    SPI_SET_ID = 1,
    SPI_TYPE = 7, /* nft(8)'s number for how elements are shown: as addresses, which have four octets, too */
};

const char nft_spi_set[] = "spis";

void nft_ruleset_table(const struct xfrm_site *site, char out[NFT_NAME_MAX])
{
    snprintf(out, NFT_NAME_MAX, "quorate_%s", site->instance);
}

uint8_t nft_rules_family(const struct nft_batch *b)
{
    return b->family == NFPROTO_IPV6 ? AF_INET6 : AF_INET;
}

void nft_rules_match_next(struct nft_batch *b, uint8_t protocol, bool equal)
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

void nft_rules_drop(struct nft_batch *b, enum nft_counter_id counter)
{
    nft_count(b, nft_counter_name(counter));
    nft_rule_finish(b, NF_DROP, NULL);
}

/* Few packets open a connection, so the flag is tested before the protocol. */
void nft_rules_clamp(struct nft_batch *b, const char *chain)
{
    static const uint8_t syn = TCP_SYN;
    nft_rule_begin(b, chain);
    nft_load_payload(b, NFT_PAYLOAD_TRANSPORT_HEADER, TCP_FLAGS_AT, 1, NFT_REG_1);
    nft_mask(b, NFT_REG_1, &syn, 1);
    nft_compare(b, NFT_REG_1, true, &syn, 1);
    nft_rule_finish(b, NFT_JUMP, "mss");
}

/* The kernel leaves a smaller value alone. */
static void rule_mss(struct nft_batch *b, const struct xfrm_site *site, const struct datapath_state *state)
{
    uint32_t headers = b->family == NFPROTO_IPV6 ? TCP_IP6_HEADERS : TCP_IP_HEADERS;
    const uint16_t mss = htons((uint16_t)(xfrm_plan_inner_mtu(site, state, nft_rules_family(b)) - headers));
    nft_chain_new(b, "mss", NULL);
    nft_rule_begin(b, "mss");
    nft_match_transport(b, IPPROTO_TCP);
    nft_immediate(b, NFT_REG_1, &mss, sizeof(mss));
    nft_store_mss(b, NFT_REG_1);
    nft_rule_end(b);
}

/* Each packet passes every chain of a hook, as cleartext and as ESP. The kernel needs about 50 instructions for an
 * expression, 150 for a chain and 200 for an interface name, so rare cases are tested last.
 *
 * "restore" precedes all other output chains, which then see the packet as it leaves. "stash" follows all rules that
 * set marks. */
static void add_hooks(struct nft_batch *b, const struct xfrm_site *site)
{
    const struct nft_hook defrag = {"filter", NF_INET_PRE_ROUTING, -150, NULL};
    nft_chain_new(b, "inward", &(struct nft_hook){"filter", NF_INET_PRE_ROUTING, -350, NULL});
    nft_chain_new(b, "defrag", site->track ? &defrag : NULL);
    if (nft_ruleset_notes_arrivals(site))
        nft_chain_new(b, "arrival", &(struct nft_hook){"filter", NF_INET_FORWARD, 350, NULL});
    nft_chain_new(b, "stash", &(struct nft_hook){"filter", NF_INET_POST_ROUTING, 350, NULL});
    nft_chain_new(b, "restore", &(struct nft_hook){"route", NF_INET_LOCAL_OUT, -450, NULL});
    if (nft_ruleset_reroutes(site))
        nft_chain_new(b, "rerouted", &(struct nft_hook){"filter", NF_INET_LOCAL_OUT, -449, NULL});
}

bool nft_ruleset_notes_arrivals(const struct xfrm_site *site)
{
    return site->vrf_index != 0 && site->routing.condition_count != 0;
}

bool nft_ruleset_reroutes(const struct xfrm_site *site)
{
    const struct esp_routing *routing = &site->routing;
    return routing->by_transport || routing->condition_count != 0 || routing->by_mark;
}

unsigned nft_ruleset_parts(const struct xfrm_site *site, const struct datapath_state *state)
{
    unsigned parts = NFT_PART_IPV4;
    if (site->ipv6 && xfrm_plan_cover(state->rules, AF_INET6).src.addr.family != 0)
        parts |= NFT_PART_IPV6;
    if (nft_ruleset_reroutes(site))
        parts |= NFT_PART_REROUTE;
    if (nft_ruleset_notes_arrivals(site))
        parts |= NFT_PART_ARRIVALS;
    return parts;
}

static void remove_tables(struct nft_batch *b, const struct xfrm_site *site, const char *table)
{
    nft_table_remove(b, NFPROTO_NETDEV, table); /* Release f5960a88 had one for multicast. */
    nft_table_remove(b, NFPROTO_IPV4, table);
    if (site->ipv6)
        nft_table_remove(b, NFPROTO_IPV6, table);
}

static void begin_table(struct nft_batch *b, uint8_t family, const char *table, bool fresh)
{
    nft_table_use(b, family, table);
    if (!fresh) {
        nft_rules_flush(b);
        return;
    }
    nft_table_new(b);
    for (int i = 0; i < NFT_COUNTER_COUNT; i++)
        nft_counter_new(b, nft_counter_name(i));
}

static void fill_ip(struct nft_batch *b, const struct xfrm_site *site, const struct datapath_state *state,
                    bool fresh)
{
    uint32_t spis[TEK_TABLE_MAX];
    if (fresh) {
        nft_set_new(
            b, &(struct nft_set){nft_spi_set, SPI_SET_ID, SPI_TYPE, sizeof(uint32_t), .size = NFT_SET_SIZE});
        add_hooks(b, site);
        nft_tally_new(b);
        nft_rules_pair_map(b, site);
    } else {
        nft_set_flush(b, nft_spi_set);
    }
    for (size_t i = 0; i < state->in_count; i++)
        spis[i] = htonl(state->in[i]->spi);
    nft_set_add(b, nft_spi_set, spis, state->in_count);
    rule_mss(b, site, state);
    nft_rules_in(b, site, state);
    nft_rules_out(b, site, state);
}

err_t nft_ruleset_build(const struct xfrm_site *site, const struct datapath_state *state, bool fresh,
                        uint32_t seq, uint8_t *buffer, size_t cap, struct bytes *out, uint32_t *last_seq)
{
    unsigned parts = nft_ruleset_parts(site, state);
    char table[NFT_NAME_MAX];
    struct nft_batch b;
    nft_ruleset_table(site, table);
    nft_batch_begin(&b, buffer, cap, seq);
    if (fresh)
        remove_tables(&b, site, table);
    begin_table(&b, NFPROTO_IPV4, table, fresh);
    fill_ip(&b, site, state, fresh);
    if ((parts & NFT_PART_IPV6) != 0) {
        begin_table(&b, NFPROTO_IPV6, table, fresh);
        fill_ip(&b, site, state, fresh);
    }
    return nft_batch_finish(&b, out, last_seq);
}

err_t nft_ruleset_remove(const struct xfrm_site *site, uint32_t seq, uint8_t *buffer, size_t cap,
                         struct bytes *out, uint32_t *last_seq)
{
    char table[NFT_NAME_MAX];
    struct nft_batch b;
    nft_ruleset_table(site, table);
    nft_batch_begin(&b, buffer, cap, seq);
    remove_tables(&b, site, table);
    return nft_batch_finish(&b, out, last_seq);
}
