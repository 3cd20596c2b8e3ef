/* xfrm_mtu.h - the IPv4 MTU, and path MTU discovery for ESP that may not be fragmented (df = "copy").
 *
 * A router that drops such a packet sends Fragmentation Needed to the host whose address it carries. The agent
 * reads these messages on the uplinks and adds a host route with a lower MTU to its own table. Only packets
 * from a LAN use that table, so the kernel answers the next oversized one before encrypting it. */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_MTU_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_MTU_H

#include "gm-agent/datapath/packet/path_mtu.h"
#include "gm-agent/datapath/xfrm/xfrm_host.h"
#include "gm-agent/datapath/xfrm/xfrm_plan.h"

enum { XFRM_MTU_FD_MAX = XFRM_UPLINK_MAX + 1 };

struct xfrm_mtu {
    const struct xfrm_host *host;
    const struct xfrm_plan *plan;
    struct netlink_socket *netlink; /* NULL while discovery is off */
    int taps[XFRM_UPLINK_MAX];      /* one for each uplink, or -1 */
    int timer;                      /* expires the learned MTUs, or -1 */
    struct path_mtu learned;
};

void xfrm_mtu_init(struct xfrm_mtu *mtu, const struct xfrm_host *host, const struct xfrm_plan *plan);
/* With df = "copy", starts discovery and deletes the rules and routes of a previous run. */
err_t xfrm_mtu_start(struct xfrm_mtu *mtu, const char **why);
/* Deletes the rules and routes unless keep is set. */
void xfrm_mtu_close(struct xfrm_mtu *mtu, bool keep);
/* Adjusts the taps, rules and routes to the current site and plan. */
err_t xfrm_mtu_apply(struct xfrm_mtu *mtu, const char **why);
size_t xfrm_mtu_fds(const struct xfrm_mtu *mtu, int out[XFRM_MTU_FD_MAX]);
/* Handles a readable descriptor. Returns false if it belongs to another component. */
bool xfrm_mtu_ready(struct xfrm_mtu *mtu, int fd);
uint32_t xfrm_mtu_plaintext(const struct xfrm_mtu *mtu); /* See datapath_ops.plaintext_mtu. */
uint32_t xfrm_mtu_of_anchor(const struct xfrm_mtu *mtu); /* See xfrm_route_options. */
/* True if an ICMP or ICMPv6 message quotes ESP with a known SPI between protected addresses. */
bool xfrm_mtu_is_plausible(const struct xfrm_plan *plan, const struct path_mtu_hint *hint);

#endif
