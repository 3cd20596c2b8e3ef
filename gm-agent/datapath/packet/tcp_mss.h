/* tcp_mss.h - the maximum segment size (MSS) of protected TCP connections. Pure.
 *
 * A provider cannot clamp the MSS inside ESP, so the agent leaves a margin for narrow links in the WAN. */
#ifndef GM_AGENT_DATAPATH_PACKET_TCP_MSS_H
#define GM_AGENT_DATAPATH_PACKET_TCP_MSS_H

#include "gm-agent/datapath/packet/ip_packet.h"

enum { TCP_OPTION_AUTHENTICATION = 29 }; /* TCP-AO (RFC 5925) covers the MSS, which must then not change. */

/* Returns the MSS whose segments fill packets of mtu bytes. */
uint16_t tcp_mss_of_mtu(uint8_t family, uint32_t mtu);
/* Returns the MSS for an uplink. configured_mtu is datapath.mtu, which replaces the margin, or 0. */
uint16_t tcp_mss_limit(uint8_t family, uint32_t uplink_mtu, uint32_t configured_mtu);
/* True if the packet begins with a complete TCP header that has the SYN flag. */
bool tcp_mss_is_syn(const struct ip_packet *packet);
/* Lowers the MSS option of such a packet and updates its checksum. raw is a writable view of packet->whole. */
void tcp_mss_clamp(const struct ip_packet *packet, uint8_t *raw, uint16_t mss);

#endif
