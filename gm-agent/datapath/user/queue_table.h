/* queue_table.h - the nftables table that passes packets to the user back end after routing.
 *
 *   early, late  Postrouting, before and after source NAT: queue protected cleartext that is leaving the site.
 *   classified   Queues the headers of packets for the TUN device that have a mark or a priority.
 *   multicast    Prerouting: queues multicast ESP from the uplinks.
 *   untrack      Output and prerouting: exempts the group's ESP from connection tracking, and thereby from NAT.
 *
 * A netlink socket owns the table, so no other program can change or flush it, and it ends with the agent.
 * The guard follows both postrouting chains and drops what they did not take. */
#ifndef GM_AGENT_DATAPATH_USER_QUEUE_TABLE_H
#define GM_AGENT_DATAPATH_USER_QUEUE_TABLE_H

#include "gm-agent/datapath/datapath.h"
#include "gm-agent/datapath/kernel/conntrack.h"
#include "gm-agent/datapath/kernel/packet_queue.h"

struct queue_table;

uint16_t queue_number(const struct gm_datapath_config *config, enum packet_queue_kind kind);
bool queue_table_wants_multicast(const struct policy_list *rules);

/* Without has_connections, the rules put the original source of a translated connection's first packet in place
 * of its mark and priority. Returns false for other packets. */
bool queue_table_read_source(const struct queued_packet *packet, struct conntrack_source *out);

/* True if the kernel has recently, and under the current policy, dropped a protected packet from this bridge
 * instead of queueing it. It asks the kernel, so any thread or process may call it. */
bool queue_table_was_refused(const struct gm_datapath_config *config, const char *bridge);

/* config must outlive the table. has_connections: see packet_queue.h. */
err_t queue_table_open(const struct gm_datapath_config *config, bool has_connections,
                       struct queue_table **out);
/* Accepts NULL. */
void queue_table_close(struct queue_table *table);
/* Call when the topology has changed. */
void queue_table_invalidate(struct queue_table *table);
/* Replaces the rules if they are outdated. *forwarded says whether forwarded traffic can be left to them. */
err_t queue_table_apply(struct queue_table *table, const struct datapath_state *state, bool ipv6,
                        bool *forwarded);

#endif
