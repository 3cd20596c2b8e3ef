/* conntrack.h - creates connection tracking entries from the kernel's own description of a connection. */
#ifndef GM_AGENT_DATAPATH_KERNEL_CONNTRACK_H
#define GM_AGENT_DATAPATH_KERNEL_CONNTRACK_H

#include "gm-agent/datapath/packet/ip_packet.h"
#include "gm-agent/host/netlink_socket.h"
#include "gm-agent/host/topology.h"

enum { CONNTRACK_DESCRIPTION_MAX = 1024 };

/* Both in network byte order. The port of an ICMP query is its identifier. */
struct conntrack_source {
    uint8_t address[4], port[2];
};

/* True if this network namespace tracks connections already. */
bool conntrack_is_active(void);
/* True if br_netfilter is enabled and a packet socket makes the kernel clone the IP packets of a local bridge.
 * A clone shares its connection, so the kernel drops it instead of queueing it until that is confirmed. */
bool conntrack_refuses_bridged(const struct topology *topology);
/* For kernels whose queues do not describe connections: describes the one that an IPv4 packet opens, given its
 * source before NAT. */
struct bytes conntrack_describe(uint8_t buffer[CONNTRACK_DESCRIPTION_MAX], const struct ip_packet *packet,
                                const struct conntrack_source *before_nat);
err_t conntrack_delete(struct netlink_socket *netfilter, uint8_t family, struct bytes connection);
/* Creates an entry with the NAT, zone, mark and labels that the ctnetlink attributes in connection describe.
 * family is AF_INET or AF_INET6, and netfilter a request socket. */
err_t conntrack_create(struct netlink_socket *netfilter, uint8_t family, struct bytes connection);
/* The same for a queued packet, unless its connection is recorded already. The kernel records one only when its
 * first packet leaves the last hook, so the replies to a dropped packet would not be translated or recognized.
 * E_EXISTS: the packet is translated, and another entry was recorded while it was queued. */
err_t conntrack_confirm(struct netlink_socket *netfilter, uint8_t family, struct bytes connection);
/* After E_EXISTS, gives the packet the source that was recorded for its connection, because NAT chooses one
 * for each packet until then. *packet then refers to copy. After an error, it must be dropped. */
err_t conntrack_translate(struct netlink_socket *netfilter, struct bytes connection, struct ip_packet *packet,
                          uint8_t copy[IP_PACKET_MAX]);

#endif
