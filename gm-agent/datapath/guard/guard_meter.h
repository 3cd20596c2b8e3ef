/* guard_meter.h - a table that counts the protected packets that have passed the router's firewall.
 *
 * The backends' counters include the router's own traffic, and packets that the firewall drops afterwards.
 * This table drops nothing. Its hooks cost time, so it exists only while the health check needs its evidence.
 *
 * Evidence applies to the whole router, so one working LAN overrules a finding about another. Any ESP
 * counts on a host without a LAN, with an ACL of only tunnels, and on a kernel that cannot have the backup
 * table. */
#ifndef GM_AGENT_DATAPATH_GUARD_GUARD_METER_H
#define GM_AGENT_DATAPATH_GUARD_GUARD_METER_H

#include "gm-agent/datapath/guard/guard_rules.h"
#include "gm-agent/datapath/kernel/managed_table.h"

struct guard_meter {
    struct managed_table table;
    uint64_t revision; /* Of the rules that were last committed; 0 while the meter is stopped. */
    bool is_rejected;  /* By the kernel. */
};

void guard_meter_init(struct guard_meter *meter, const struct gm_datapath_config *config,
                      struct netlink_socket *nft);
/* Installs the table unless it is current. */
void guard_meter_update(struct guard_meter *meter, const struct guard_input *in);
/* Returns a PASSAGE_BIT for each counter that has grown since the previous call. */
unsigned guard_meter_read(struct guard_meter *meter);
/* Deletes the table. */
void guard_meter_stop(struct guard_meter *meter);

#endif
