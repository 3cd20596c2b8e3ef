/* xfrm_routes.h - routes and neighbour entries for the internal addresses of xfrm_plan.h.
 * The kernel encrypts a packet only if it has a route to the anchor, the destination of the outbound SA. It
 * also derives the MTU that it advertises to hosts from that route. */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_ROUTES_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_ROUTES_H

#include "gm-agent/datapath/xfrm/xfrm_host.h"

struct xfrm_route_options {
    bool ipv6;           /* The ACL protects IPv6. */
    bool spare;          /* The group has sender IDs, so the spare anchor is needed. */
    uint32_t mtu4, mtu6; /* of the routes to the anchors; 0 for that of the interface */
};

/* The caller zeroes it and sets host, which is borrowed. */
struct xfrm_routes {
    const struct xfrm_host *host;
    struct xfrm_route_options options;
    bool installed; /* by this run or by the one that it took over from */
    bool applied;   /* by this agent, at least once */
    uint32_t installed_mtu6;
    uint32_t unlisted_index; /* the unlisted uplink that has routes, or 0 */
};

/* Installs or repairs the routes through the listed uplinks, the dummy interface and the first unlisted
 * uplink. Interfaces that are down get none. */
err_t xfrm_routes_apply(struct xfrm_routes *routes, struct xfrm_route_options options);
/* Repeats the last xfrm_routes_apply with another IPv6 MTU. */
err_t xfrm_routes_set_mtu6(struct xfrm_routes *routes, uint32_t mtu6);
/* Adds routes through the probe interface (xfrm_sids.h). They disappear with it. */
err_t xfrm_routes_add_probe(const struct xfrm_host *host, uint8_t family, uint32_t index);
/* Deletes the routes through the uplinks, whichever run installed them. */
void xfrm_routes_remove(const struct xfrm_host *host);

#endif
