/* nft_match.c - conditions of a rule. */
#include "gm-agent/datapath/kernel/nft_match.h"

#include <arpa/inet.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <string.h>

enum { IP_FRAGMENT_AT = 6 };

/* Names are shown between quotes, as they are. No device has such a one. */
static const char comment[] = "-\" # quorate";

void nft_match_loaded_device(struct nft_batch *b, const char *name, bool equal)
{
    char padded[16] = {0};
    memcpy(padded, name, strnlen(name, sizeof(padded) - 1));
    nft_compare(b, NFT_REG_1, equal, padded, sizeof(padded));
}

void nft_match_device(struct nft_batch *b, uint32_t key, const char *name, bool equal)
{
    nft_load_meta(b, key, NFT_REG_1);
    nft_match_loaded_device(b, name, equal);
}

void nft_comment_begin(struct nft_batch *b, uint32_t key)
{
    nft_match_device(b, key, comment, false);
}

void nft_comment_begin_loaded(struct nft_batch *b)
{
    nft_match_loaded_device(b, comment, false);
}

void nft_match_device_in(struct nft_batch *b, uint32_t key, const char *set)
{
    nft_load_meta(b, key, NFT_REG_1);
    nft_lookup(b, NFT_REG_1, set);
}

void nft_match_device_not_in(struct nft_batch *b, uint32_t key, const char *set)
{
    nft_load_meta(b, key, NFT_REG_1);
    nft_lookup_by_id(b, NFT_REG_1, set, 0, false);
}

uint32_t nft_address_at(const struct nft_batch *b, bool destination)
{
    static const uint32_t offsets[2][2] = {{IP_SRC_AT, IP_DST_AT}, {IP6_SRC_AT, IP6_DST_AT}};
    return offsets[b->family == NFPROTO_IPV6][destination];
}

void nft_match_address_in(struct nft_batch *b, bool destination, const char *set)
{
    nft_load_payload(b, NFT_PAYLOAD_NETWORK_HEADER, nft_address_at(b, destination),
                     b->family == NFPROTO_IPV6 ? 16 : 4, NFT_REG_1);
    nft_lookup(b, NFT_REG_1, set);
}

void nft_match_transport_byte(struct nft_batch *b, uint32_t at, uint8_t mask, uint8_t value)
{
    nft_load_payload(b, NFT_PAYLOAD_TRANSPORT_HEADER, at, 1, NFT_REG_1);
    if (mask != UINT8_MAX)
        nft_mask(b, NFT_REG_1, &mask, 1);
    nft_compare(b, NFT_REG_1, true, &value, 1);
}

void nft_match_protocol(struct nft_batch *b, uint8_t protocol, bool equal)
{
    nft_load_payload(b, NFT_PAYLOAD_NETWORK_HEADER, IP_PROTOCOL_AT, 1, NFT_REG_1);
    nft_compare(b, NFT_REG_1, equal, &protocol, 1);
}

void nft_match_transport(struct nft_batch *b, uint8_t protocol)
{
    nft_load_meta(b, NFT_META_L4PROTO, NFT_REG_1);
    nft_compare(b, NFT_REG_1, true, &protocol, 1);
}

void nft_match_address(struct nft_batch *b, uint32_t at, const uint8_t addr[4])
{
    nft_load_payload(b, NFT_PAYLOAD_NETWORK_HEADER, at, 4, NFT_REG_1);
    nft_compare(b, NFT_REG_1, true, addr, 4);
}

void nft_match_prefix(struct nft_batch *b, uint32_t at, const struct prefix *prefix)
{
    uint8_t mask[16];
    if (prefix->bits == 0)
        return;
    /* Whole bytes need no mask, but the kernel is slow to load three. */
    uint32_t len =
        prefix->bits % 8 == 0 && prefix->bits != 24 ? prefix->bits / 8u : (uint32_t)addr_len(&prefix->addr);
    nft_load_payload(b, NFT_PAYLOAD_NETWORK_HEADER, at, len, NFT_REG_1);
    prefix_mask(prefix, mask);
    if (prefix->bits < 8 * len)
        nft_mask(b, NFT_REG_1, mask, len);
    nft_compare(b, NFT_REG_1, true, prefix->addr.bytes, len);
}

bool nft_in_family(const struct nft_batch *b, const struct selector *s)
{
    return (s->src.addr.family == AF_INET6) == (b->family == NFPROTO_IPV6);
}

void nft_match_later_fragment(struct nft_batch *b)
{
    static const uint8_t offset[2] = {0x1f, 0xff}, offset6[2] = {0xff, 0xf8}, none[2];
    if (b->family == NFPROTO_IPV6)
        nft_load_extension(b, IPPROTO_FRAGMENT, 2, 2, NFT_REG_1);
    else
        nft_load_payload(b, NFT_PAYLOAD_NETWORK_HEADER, IP_FRAGMENT_AT, 2, NFT_REG_1);
    nft_mask(b, NFT_REG_1, b->family == NFPROTO_IPV6 ? offset6 : offset, 2);
    nft_compare(b, NFT_REG_1, false, none, 2);
}

void nft_match_prefixes(struct nft_batch *b, const struct selector *s)
{
    nft_match_prefix(b, nft_address_at(b, false), &s->src);
    nft_match_prefix(b, nft_address_at(b, true), &s->dst);
}

void nft_match_port(struct nft_batch *b, uint32_t at, uint16_t port)
{
    uint16_t raw = htons(port);
    if (port == 0)
        return;
    nft_load_payload(b, NFT_PAYLOAD_TRANSPORT_HEADER, at, 2, NFT_REG_1);
    nft_compare(b, NFT_REG_1, true, &raw, 2);
}

void nft_match_selector(struct nft_batch *b, const struct selector *s)
{
    nft_match_prefixes(b, s);
    if (s->protocol != 0 && s->src.addr.family == AF_INET6)
        nft_match_transport(b, s->protocol);
    else if (s->protocol != 0)
        nft_match_protocol(b, s->protocol, true);
    nft_match_port(b, 0, s->src_port);
    nft_match_port(b, 2, s->dst_port);
}

void nft_match_flag(struct nft_batch *b, bool outbound, uint8_t value)
{
    if (outbound)
        nft_load_rt(b, NFT_RT_XFRM, NFT_REG_1);
    else
        nft_load_meta(b, NFT_META_SECPATH, NFT_REG_1);
    nft_compare(b, NFT_REG_1, true, &value, 1);
}

void nft_match_reqid(struct nft_batch *b, bool outbound, uint32_t reqid)
{
    nft_load_xfrm_reqid(b, outbound, NFT_REG_1);
    nft_compare(b, NFT_REG_1, true, &reqid, sizeof(reqid));
}
