/* dhcp_mirror.h - shows decrypted DHCP replies to a relay agent on this router.
 *
 * ISC dhcrelay reads replies from packet sockets on Ethernet interfaces, so it misses those that arrive
 * through the TUN device. A copy is therefore injected on the receive path of the WAN interface, through a
 * TAP device that is created for the first reply. The copy is addressed to no local MAC address: only packet
 * sockets see it, and it is never transmitted. */
#ifndef GM_AGENT_DATAPATH_USER_DHCP_MIRROR_H
#define GM_AGENT_DATAPATH_USER_DHCP_MIRROR_H

#include "gm-agent/datapath/kernel/netlink_route.h"
#include "gm-agent/host/topology.h"

struct dhcp_mirror {
    int replies;     /* A packet socket on the TUN device, or -1. */
    int tap;         /* -1 until it is needed. */
    uint32_t uplink; /* The interface for which the TAP device was last set up, successfully or not. */
};

err_t dhcp_mirror_open(struct dhcp_mirror *mirror, uint32_t tun_index);
/* Handles a bounded batch of replies. */
void dhcp_mirror_serve(struct dhcp_mirror *mirror, struct netlink_socket *netlink,
                       const struct topology *topology, const char *tun, uint32_t uplink);
void dhcp_mirror_close(struct dhcp_mirror *mirror);

#endif
