#include "gm-agent/datapath/packet/tcp_mss.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/param.h>

#include "gm-agent/datapath/packet/ip_fields.h"
#include "gm-agent/datapath/packet/ip_sum.h"

enum {
    /* For ESP and the margin, after the outer header. It yields the customary MSS of 1,360 for IPv4 over Ethernet. */
    RESERVED_LEN = 80,
    IP_MTU_MIN = 576,
};

uint16_t tcp_mss_of_mtu(uint8_t family, uint32_t mtu)
{
    const uint32_t mtu_min = family == AF_INET6 ? IP6_MTU_MIN : IP_MTU_MIN;
    return (uint16_t)(MIN(MAX(mtu, mtu_min), IP_PACKET_MAX) - ip_outer_len(family) - TCP_MIN_LEN);
}

uint16_t tcp_mss_limit(uint8_t family, uint32_t uplink_mtu, uint32_t configured_mtu)
{
    const uint32_t reserved = (uint32_t)ip_outer_len(family) + RESERVED_LEN;
    if (configured_mtu != 0)
        return tcp_mss_of_mtu(family, configured_mtu);
    return tcp_mss_of_mtu(family, MAX(uplink_mtu, reserved) - reserved);
}

static size_t header_len(const uint8_t *tcp)
{
    return (size_t)(tcp[TCP_AT_OFFSET] >> 4) * 4;
}

bool tcp_mss_is_syn(const struct ip_packet *packet)
{
    const uint8_t *tcp = packet->whole.data + packet->header_len;
    const size_t len = packet->whole.len - packet->header_len;
    return packet->protocol == IP_PROTOCOL_TCP && packet->first_fragment && len >= TCP_MIN_LEN &&
           (tcp[TCP_AT_FLAGS] & TH_SYN) != 0 && header_len(tcp) <= len;
}

/* Returns the offset of the MSS value, or 0 if there is none or it must not change. */
static size_t find_mss(const uint8_t *tcp)
{
    const size_t end = header_len(tcp);
    size_t found = 0;
    for (size_t at = TCP_MIN_LEN; at + 1 < end && tcp[at] != TCPOPT_EOL;) {
        const size_t len = tcp[at] == TCPOPT_NOP ? 1 : tcp[at + 1];
        if (len == 0 || at + len > end || tcp[at] == TCP_OPTION_AUTHENTICATION)
            return 0;
        if (tcp[at] == TCPOPT_MAXSEG && len == TCPOLEN_MAXSEG)
            found = at + 2;
        at += len;
    }
    return found;
}

void tcp_mss_clamp(const struct ip_packet *packet, uint8_t *raw, uint16_t mss)
{
    uint8_t *tcp = raw + packet->header_len;
    const struct bytes header = {tcp, header_len(tcp)};
    const size_t at = find_mss(tcp);
    if (at == 0 || field_u16(tcp + at) <= mss)
        return;
    /* The header keeps its sum (RFC 1624), so a damaged packet stays invalid. */
    const uint16_t before = ip_sum_fold(ip_sum(0, header));
    field_put_u16(tcp + at, mss);
    field_put_u16(tcp + TCP_AT_CHECKSUM, 0);
    field_put_u16(tcp + TCP_AT_CHECKSUM, (uint16_t)~ip_sum_fold(ip_sum((uint16_t)~before, header)));
}
