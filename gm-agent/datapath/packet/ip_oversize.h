/* ip_oversize.h - what a router does with a packet that exceeds the MTU: fragments and ICMP errors. Pure. */
#ifndef GM_AGENT_DATAPATH_PACKET_IP_OVERSIZE_H
#define GM_AGENT_DATAPATH_PACKET_IP_OVERSIZE_H

#include "gm-agent/datapath/packet/ip_packet.h"

struct ip_fragmenter {
    const struct ip_packet *packet;
    uint32_t id;   /* Used unless the packet is IPv4 without DF, which has its own. */
    size_t offset; /* Of the next fragment in the payload; starts at 0. */
};

/* Writes the next fragment of at most mtu bytes to out. Returns its length, or 0 after the last one.
 * An IPv6 packet with extension headers yields no fragments. */
size_t ip_fragment_next(struct ip_fragmenter *fragmenter, uint8_t *out, size_t mtu);
/* Writes "fragmentation needed" or "packet too big", from the packet's destination. Returns the length. */
size_t ip_too_big_write(uint8_t out[IP6_MTU_MIN], const struct ip_packet *packet, uint16_t mtu);

#endif
