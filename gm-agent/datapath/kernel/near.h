/* near.h - the networks that this machine is directly in, and on which side of it they are. What goes there by the device that is in
 * them crosses no WAN, so it needs no protection, whether the configuration names the device or not (a DMZ, a container's bridge). A
 * device that is in neither lan nor wan may as well be an uplink that nobody named: all else that it leads to is outside. */
#ifndef GM_AGENT_DATAPATH_KERNEL_NEAR_H
#define GM_AGENT_DATAPATH_KERNEL_NEAR_H

#include "gm-agent/config/config.h"
#include "gm-agent/datapath/kernel/netlink_route.h"

enum { NEAR_MAX = 64 }; /* networks of one family that are known; what lies behind them counts as outside */

enum near_side { NEAR_UNNAMED, NEAR_LAN, NEAR_WAN, NEAR_OURS /* the TUN */ };

struct near_place {
    struct near_net net;
    enum near_side side;
};

struct near {
    struct near_place places[2 * NEAR_MAX];
    size_t count;
};

/* As it is now, comparable as octets. A device that is not there has none. */
err_t near_read(struct near *out, struct netlink_socket *netlink, const struct gm_datapath_config *config,
                bool ipv6) MUST_USE;
/* The machine's own address on a LAN that lies in the prefix; NULL: none. */
const struct addr *near_lan_address(const struct near *near, const struct prefix *within);

#endif
