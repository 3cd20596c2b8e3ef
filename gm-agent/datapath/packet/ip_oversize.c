/* ip_oversize.c - RFC 791 and RFC 8200 fragmentation, and the errors of RFC 1191 and RFC 4443. */
#include "gm-agent/datapath/packet/ip_oversize.h"

#include <netinet/icmp6.h>
#include <netinet/ip_icmp.h>
#include <string.h>

#include "gm-agent/datapath/packet/ip_fields.h"
#include "gm-agent/datapath/packet/ip_sum.h"

enum {
    FRAGMENT_UNIT = 8,
    FRAGMENT_HEADER_LEN = 8,
    IP4_MORE = 0x2000,
    ICMP_HEADER_LEN = 8,
    ICMP_AT_CHECKSUM = 2,
    ICMP_AT_MTU = 4,
    ICMP4_ERROR_MAX = 576,
};

static void finish_ipv4_header(uint8_t *header, size_t total)
{
    field_put_u16(header + IP4_AT_LEN, (uint32_t)total);
    field_put_u16(header + IP4_AT_CHECKSUM, 0);
    field_put_u16(header + IP4_AT_CHECKSUM, ip_checksum((struct bytes){header, ip4_header_len(header)}));
}

/* The packet may be a fragment itself. */
static void mark_ipv4(const struct ip_fragmenter *f, uint8_t *out, size_t total, bool more)
{
    const uint32_t own = field_u16(out + IP4_AT_FRAGMENT) & IP4_MF_OFFSET;
    field_put_u16(out + IP4_AT_FRAGMENT,
                  (own + (uint32_t)(f->offset / FRAGMENT_UNIT)) | (more ? IP4_MORE : 0));
    if (f->packet->dont_fragment && !f->packet->fragment)
        field_put_u16(out + IP4_AT_ID, f->id);
    finish_ipv4_header(out, total);
}

static void mark_ipv6(const struct ip_fragmenter *f, uint8_t *out, size_t total, bool more)
{
    struct writer w = writer_over(out + IP6_HEADER_LEN, FRAGMENT_HEADER_LEN);
    write_u8(&w, out[IP6_AT_NEXT]);
    write_u8(&w, 0);
    write_u16(&w, (uint16_t)(f->offset | (more ? 1 : 0)));
    write_u32(&w, f->id);
    out[IP6_AT_NEXT] = IPPROTO_FRAGMENT;
    field_put_u16(out + IP6_AT_LEN, (uint32_t)(total - IP6_HEADER_LEN));
}

size_t ip_fragment_next(struct ip_fragmenter *fragmenter, uint8_t *out, size_t mtu)
{
    const struct ip_packet *packet = fragmenter->packet;
    const bool six = packet->src.family == AF_INET6;
    const size_t headers = packet->header_len + (six ? FRAGMENT_HEADER_LEN : 0);
    const size_t left = packet->whole.len - packet->header_len - fragmenter->offset;
    if (left == 0 || mtu < headers + FRAGMENT_UNIT || (six && packet->header_len != IP6_HEADER_LEN))
        return 0;
    const bool more = headers + left > mtu;
    const size_t len = more ? (mtu - headers) / FRAGMENT_UNIT * FRAGMENT_UNIT : left;
    memcpy(out, packet->whole.data, packet->header_len);
    memcpy(out + headers, packet->whole.data + packet->header_len + fragmenter->offset, len);
    (six ? mark_ipv6 : mark_ipv4)(fragmenter, out, headers + len, more);
    fragmenter->offset += len;
    return headers + len;
}

size_t ip_too_big_write(uint8_t out[IP6_MTU_MIN], const struct ip_packet *packet, uint16_t mtu)
{
    const bool six = packet->src.family == AF_INET6;
    const size_t header = ip_outer_len(packet->src.family);
    const size_t room = (six ? IP6_MTU_MIN : ICMP4_ERROR_MAX) - header - ICMP_HEADER_LEN;
    const size_t quoted = packet->whole.len < room ? packet->whole.len : room;
    const size_t len = ICMP_HEADER_LEN + quoted;
    uint8_t *icmp = out + header;
    uint32_t sum = 0;
    memset(out, 0, header + ICMP_HEADER_LEN);
    memcpy(icmp + ICMP_HEADER_LEN, packet->whole.data, quoted);
    field_put_u32(icmp + ICMP_AT_MTU, mtu);
    if (six) {
        ip6_header_write(out, &packet->dst, &packet->src, 0, IP_PROTOCOL_ICMPV6, len);
        icmp[0] = ICMP6_PACKET_TOO_BIG;
        sum = ip_sum_pseudo(out, IP_PROTOCOL_ICMPV6, len);
    } else {
        ip_outer_write(out, &(struct ip_packet){.src = packet->dst, .dst = packet->src}, len, 0);
        out[IP4_AT_PROTOCOL] = IPPROTO_ICMP;
        finish_ipv4_header(out, header + len);
        icmp[0] = ICMP_DEST_UNREACH;
        icmp[1] = ICMP_FRAG_NEEDED;
    }
    field_put_u16(icmp + ICMP_AT_CHECKSUM, (uint16_t)~ip_sum_fold(ip_sum(sum, (struct bytes){icmp, len})));
    return header + len;
}
