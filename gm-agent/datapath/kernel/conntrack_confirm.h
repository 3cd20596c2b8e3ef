/* conntrack_confirm.h - keeps connection tracking intact for packets that a queue takes away.
 *
 * The kernel records a connection only when its first packet leaves the last hook. If that packet is dropped
 * and sent as ESP instead, replies would be neither translated nor recognized by a stateful firewall. */
#ifndef GM_AGENT_DATAPATH_KERNEL_CONNTRACK_CONFIRM_H
#define GM_AGENT_DATAPATH_KERNEL_CONNTRACK_CONFIRM_H

#include "gm-agent/host/netlink_socket.h"

/* Creates the entry that queued_packet.connection describes, with its NAT, unless it is recorded already.
 * family is AF_INET or AF_INET6, and netfilter a request socket. */
err_t conntrack_confirm(struct netlink_socket *netfilter, uint8_t family, struct bytes connection) MUST_USE;

#endif
