/* steering.h - keeps the rules and routes of steering_plan.h in the kernel.
 *
 * The rule block normally lies just below priority 8490. It moves ahead of any rule that would divert
 * protected traffic to an uplink. A new block is complete before the old one is deleted. Each table ends in
 * a prohibit route, which blocks traffic when the TUN device disappears with a killed agent. */
#ifndef GM_AGENT_DATAPATH_USER_STEERING_H
#define GM_AGENT_DATAPATH_USER_STEERING_H

#include "gm-agent/datapath/user/steering_plan.h"

struct steering_devices {
    uint32_t tun, filter; /* Interface indices. */
    bool ipv6;
};

struct steering;

/* The arguments must outlive the result. The rules of an earlier run stay until the first steering_apply. */
err_t steering_open(struct netlink_socket *netlink, const struct gm_datapath_config *config,
                    const struct topology *topology, struct steering_devices devices,
                    struct steering **out) MUST_USE;
err_t steering_apply(struct steering *steering, const struct datapath_state *state) MUST_USE;
/* Call when routing rules have changed. Returns the number of our rules that had been deleted. */
size_t steering_repair(struct steering *steering);
/* With keep, everything stays in the kernel. Accepts NULL. */
void steering_free(struct steering *steering, bool keep);
/* Deletes what any agent with this configuration has left. */
err_t steering_sweep(struct netlink_socket *netlink, const struct gm_datapath_config *config) MUST_USE;

#endif
