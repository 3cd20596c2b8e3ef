/* steering.h - keeps the rules and routes of steering_plan.h in the kernel.
 *
 * The rule block normally lies just below priority 8490. It moves ahead of any rule that would divert
 * protected traffic to an uplink. A new block is complete before the old one is deleted. Each table ends in
 * a prohibit route, which blocks traffic when the TUN device disappears with a killed agent. */
#ifndef GM_AGENT_DATAPATH_USER_STEERING_H
#define GM_AGENT_DATAPATH_USER_STEERING_H

#include "gm-agent/datapath/user/steering_plan.h"

struct steering;

/* netlink and config must outlive the result. The rules of an earlier run stay until the first steering_apply. */
err_t steering_open(struct netlink_socket *netlink, const struct gm_datapath_config *config,
                    struct steering **out);
/* Compares the kernel's rules and routes with the plan, and changes only what differs. */
err_t steering_apply(struct steering *steering, const struct steering_input *input);
/* With keep, everything stays in the kernel. Accepts NULL. */
void steering_free(struct steering *steering, bool keep);
/* Deletes what any agent with this configuration has left. */
err_t steering_sweep(struct netlink_socket *netlink, const struct gm_datapath_config *config);

#endif
