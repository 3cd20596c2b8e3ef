/* netlink_parts.h - shared by the files that build rtnetlink requests. */
#ifndef GM_AGENT_DATAPATH_KERNEL_NETLINK_PARTS_H
#define GM_AGENT_DATAPATH_KERNEL_NETLINK_PARTS_H

#include <libmnl/libmnl.h>
#include <linux/rtnetlink.h>

#include "gm-agent/datapath/kernel/netlink_route.h"

enum { NETLINK_FLUSH_MAX = 4096 }; /* rules or routes looked at in one flush */

#endif
