#include "gm-agent/datapath/xfrm/nft_tally.h"

#include <libmnl/libmnl.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <string.h>

#include "gm-agent/datapath/kernel/nft_match.h"
#include "gm-agent/host/nft_table.h"

enum {
    IP_TOS_AT = 1,
    DSCP_MASK = 0xfc,
    OUT_SET_ID = 2, /* The SPI set has ID 1. */
    IN_SET_ID = 3,
    KEY_TYPE = 12,   /* nft(8) displays the keys as protocols, which also have one byte. */
    KEY_TYPE_6 = 13, /* In IPv6 the DSCP spans two bytes, which nft(8) displays as a port. */
};

static const char out_set[] = "dscp_out", in_set[] = "dscp_in";

void nft_tally_new(struct nft_batch *b)
{
    bool ipv6 = b->family == NFPROTO_IPV6;
    nft_counter_new(b, out_set);
    nft_counter_new(b, in_set);
    struct nft_set set = {out_set,      OUT_SET_ID,         ipv6 ? KEY_TYPE_6 : KEY_TYPE,
                          ipv6 ? 2 : 1, .size = DSCP_COUNT, .flags = NFT_SET_EVAL};
    nft_set_new(b, &set);
    set.name = in_set;
    set.id = IN_SET_ID;
    nft_set_new(b, &set);
}

static void load_dscp(struct nft_batch *b)
{
    static const uint8_t mask[] = {DSCP_MASK}, mask_6[] = {0x0f, 0xc0};
    bool ipv6 = b->family == NFPROTO_IPV6;
    nft_load_payload(b, NFT_PAYLOAD_NETWORK_HEADER, ipv6 ? 0 : IP_TOS_AT, ipv6 ? 2 : 1, NFT_REG_1);
    nft_mask(b, NFT_REG_1, ipv6 ? mask_6 : mask, ipv6 ? 2 : 1);
}

void nft_tally_count(struct nft_batch *b, bool outbound)
{
    load_dscp(b);
    nft_count_by(b, NFT_REG_1, outbound ? out_set : in_set);
}

/* For IPv4, testing the whole byte saves an expression; packets with ECN are counted in the set. */
void nft_tally_match_default(struct nft_batch *b)
{
    static const uint8_t zeros[2];
    if (b->family == NFPROTO_IPV6)
        load_dscp(b);
    else
        nft_load_payload(b, NFT_PAYLOAD_NETWORK_HEADER, IP_TOS_AT, 1, NFT_REG_1);
    nft_compare(b, NFT_REG_1, true, zeros, b->family == NFPROTO_IPV6 ? 2 : 1);
}

void nft_tally_count_default(struct nft_batch *b, bool outbound)
{
    nft_count(b, outbound ? out_set : in_set);
}

void nft_tally_add_default(struct dscp_table *sum, const struct nft_counter *counter)
{
    bool outbound = strcmp(counter->name, out_set) == 0;
    if (!outbound && strcmp(counter->name, in_set) != 0)
        return;
    struct dscp_count *count = outbound ? &sum->out[0] : &sum->in[0];
    count->packets += counter->packets;
    count->octets += counter->octets;
}

const char *nft_tally_set(bool outbound)
{
    return outbound ? out_set : in_set;
}

static void add_element(struct dscp_count sum[DSCP_COUNT], const struct nlattr *element)
{
    const struct bytes key =
        netlink_bytes(netlink_nested(netlink_nested(element, NFTA_SET_ELEM_KEY), NFTA_DATA_VALUE));
    const struct nlattr *expression = netlink_nested(element, NFTA_SET_ELEM_EXPR);
    const struct nlattr *data = netlink_nested(expression, NFTA_EXPR_DATA);
    struct dscp_count count = {0, 0};
    if (key.len == 0 || key.len > 2 || data == NULL ||
        strcmp(netlink_text(netlink_nested(expression, NFTA_EXPR_NAME)), "counter") != 0)
        return;
    const int dscp = key.len == 1 ? key.data[0] >> 2 : (key.data[0] & 0x0f) << 2 | key.data[1] >> 6;
    nft_read_counter(data, &count.packets, &count.octets);
    sum[dscp].packets += count.packets;
    sum[dscp].octets += count.octets;
}

err_t nft_tally_parse(struct dscp_table *sum, const char *table, const struct nlmsghdr *message)
{
    err_t err = nft_check_message(message, NFT_MSG_NEWSETELEM);
    if (err != E_OK)
        return err;
    const struct nlattr *element, *list = nft_attribute(message, NFTA_SET_ELEM_LIST_ELEMENTS);
    const char *set = netlink_text(nft_attribute(message, NFTA_SET_ELEM_LIST_SET));
    const bool outbound = strcmp(set, out_set) == 0;
    if (strcmp(netlink_text(nft_attribute(message, NFTA_SET_ELEM_LIST_TABLE)), table) != 0 ||
        (!outbound && strcmp(set, in_set) != 0))
        return E_UNEXPECTED;
    if (list != NULL)
        mnl_attr_for_each_nested(element, list) add_element(outbound ? sum->out : sum->in, element);
    return E_OK;
}
