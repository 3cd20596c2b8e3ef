/* guard_meter.h - a table that counts the protected packets that have passed the router's firewall.
 *
 * The backends' counters include the router's own traffic, and packets that the firewall drops afterwards.
 * This table drops nothing. Its hooks cost time, so it exists only while the health check needs its evidence. */
#ifndef GM_AGENT_DATAPATH_GUARD_GUARD_METER_H
#define GM_AGENT_DATAPATH_GUARD_GUARD_METER_H

#include "gm-agent/datapath/guard/guard_rules.h"
#include "gm-agent/host/netlink_socket.h"

/* Creates the batch's current table, or replaces its rules and keeps its counters. reqid is that of the group's
 * inbound SAs in the kernel. Pure. */
void guard_meter_build(struct nft_batch *b, const struct guard_input *in, uint32_t reqid);
/* Updates counts, and returns a PASSAGE_BIT for each one that has grown. */
unsigned guard_meter_read(struct netlink_socket *nft, const char *table, uint64_t counts[PASSAGE_COUNT]);

#endif
