/* xfrm_host.h - what all components of the XFRM backend borrow: the configuration, the netlink sockets and
 * the router's uplinks. datapath_xfrm.c lists the components. */
#ifndef GM_AGENT_DATAPATH_XFRM_XFRM_HOST_H
#define GM_AGENT_DATAPATH_XFRM_XFRM_HOST_H

#include "gm-agent/datapath/datapath.h"
#include "gm-agent/datapath/kernel/xfrm_site.h"

struct xfrm_host {
    const struct gm_datapath_config *config; /* borrowed */
    struct netlink_socket *xfrm, *nft, *route;
    struct xfrm_site site; /* The owner sets it from xfrm_host_read_site. */
};

/* Opens the sockets. Call xfrm_host_close afterwards, even on failure. */
err_t xfrm_host_init(struct xfrm_host *host, const struct gm_datapath_config *config, const char **why);
void xfrm_host_close(struct xfrm_host *host);
/* Derives the site from the configuration and the snapshot, except for its kernel features, routing rules and
 * learned MTU. Returns E_NOT_FOUND if no uplink exists or none has an address, and E_UNSUPPORTED if they are
 * in different VRFs. Even then, out identifies the instance and its uplinks. */
err_t xfrm_host_read_site(const struct xfrm_host *host, const struct topology *topology,
                          struct xfrm_site *out, const char **why);

#endif
