/* xfrm_mtu6.h - the IPv6 MTU, and path MTU discovery for ESP over IPv6.
 *
 * Routers send Packet Too Big to the host whose address the ESP packet carries. An nftables rule copies these
 * messages to the agent, which lowers the MTU of the anchor for all IPv6 destinations. A packet socket would
 * make the kernel copy every received packet. */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_MTU6_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_MTU6_H

#include "gm-agent/datapath/xfrm/xfrm_plan.h"
#include "gm-agent/datapath/xfrm/xfrm_routes.h"

struct xfrm_mtu6 {
    const struct xfrm_host *host;
    const struct xfrm_plan *plan;
    struct xfrm_routes *routes;
    struct netlink_socket *log; /* When it is readable, call xfrm_mtu6_ready. */
    bool listens;
    uint16_t learned; /* the lowest reported MTU, or 0 */
    uint64_t expire_ms;
};

err_t xfrm_mtu6_init(struct xfrm_mtu6 *mtu, const struct xfrm_host *host, const struct xfrm_plan *plan,
                     struct xfrm_routes *routes, const char **why);
void xfrm_mtu6_close(struct xfrm_mtu6 *mtu); /* Accepts a zeroed struct. */
/* Subscribes to the messages, unless it already has. */
err_t xfrm_mtu6_listen(struct xfrm_mtu6 *mtu, const char **why);
/* Returns true if the learned MTU has changed. The backend then needs an apply to update the MSS. */
bool xfrm_mtu6_ready(struct xfrm_mtu6 *mtu);
/* Forgets a learned MTU that is too old. Call it before making a plan. */
void xfrm_mtu6_expire(struct xfrm_mtu6 *mtu);
uint32_t xfrm_mtu6_plaintext(const struct xfrm_mtu6 *mtu); /* See datapath_ops.plaintext_mtu. */
uint32_t xfrm_mtu6_of_anchor(const struct xfrm_mtu6 *mtu); /* See xfrm_route_options. */

#endif
