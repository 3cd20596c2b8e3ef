/* xfrm_source.h - gives the router's own unbound traffic, including ICMP errors, a protected source address.
 * Such packets are routed through a dummy interface (local_source.h), where XFRM policies encrypt them.
 * An agent in a VRF has no dummy interface. */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_SOURCE_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_SOURCE_H

#include "gm-agent/datapath/kernel/local_source.h"
#include "gm-agent/datapath/xfrm/xfrm_host.h"

struct xfrm_source {
    const struct xfrm_host *host;
    struct local_source routing, routing6;
    const char *limitation; /* static text while the dummy interface cannot be created, else NULL */
};

void xfrm_source_init(struct xfrm_source *source, const struct xfrm_host *host);
/* Creates or repairs the dummy interface, and logs a new limitation. Call it before the site is read. */
void xfrm_source_prepare(struct xfrm_source *source);
/* Routes traffic to the dummy interface. Its XFRM policies must already be installed, and with ipv6, the
 * nftables rules that route IPv6 packets again. */
err_t xfrm_source_apply(struct xfrm_source *source, const struct datapath_state *state, bool ipv6,
                        const char **why);
/* Maintains the previous run's routing rules and adds the exemptions that registration needs. */
err_t xfrm_source_take_over(struct xfrm_source *source, const struct datapath_state *state);
/* For "gm-agent close": a socket that connects before the agent starts keeps its source address for good, so this
 * gives it the IPv4 datapath.site_address, which need not exist yet. Does nothing if the interface exists. */
err_t xfrm_source_at_boot(struct netlink_socket *route, const struct gm_datapath_config *config,
                          const struct datapath_state *closed);
/* Removes what xfrm_source_at_boot has installed, unless a backend has replaced it. Those rules only estimate which
 * routes are local, so they must not last while the agent waits for an uplink. */
void xfrm_source_end_boot(const struct gm_datapath_config *config);
/* Removes the routing rules, the routes and the dummy interface. Accepts a zeroed struct. */
void xfrm_source_remove(struct xfrm_source *source);

#endif
