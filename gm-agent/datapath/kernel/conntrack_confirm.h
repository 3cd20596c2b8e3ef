/* conntrack_confirm.h - keeps connection tracking intact for packets that a queue takes away.
 *
 * The kernel records a connection only when its first packet leaves the last hook. If that packet is dropped
 * and sent as ESP instead, replies would be neither translated nor recognized by a stateful firewall. */
#ifndef GM_AGENT_DATAPATH_KERNEL_CONNTRACK_CONFIRM_H
#define GM_AGENT_DATAPATH_KERNEL_CONNTRACK_CONFIRM_H

#include "gm-agent/datapath/packet/ip_packet.h"
#include "gm-agent/host/netlink_socket.h"

enum { CONNTRACK_DESCRIPTION_MAX = 1024 };

/* Both in network byte order. The port of an ICMP query is its identifier. */
struct conntrack_source {
    uint8_t address[4], port[2];
};

/* True if this network namespace tracks connections already. */
bool conntrack_is_active(void);
/* For kernels whose queues do not describe connections: describes the one that an IPv4 packet opens, given its
 * source before NAT. */
struct bytes conntrack_describe(uint8_t buffer[CONNTRACK_DESCRIPTION_MAX], const struct ip_packet *packet,
                                const struct conntrack_source *before_nat);
/* Creates the entry that queued_packet.connection describes, with its NAT, unless it is recorded already.
 * family is AF_INET or AF_INET6, and netfilter a request socket. */
err_t conntrack_confirm(struct netlink_socket *netfilter, uint8_t family, struct bytes connection) MUST_USE;

#endif
