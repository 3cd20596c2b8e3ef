/* router_site.h - describes the router's site for the key servers. Pure. */
#ifndef GM_AGENT_ROUTER_ROUTER_SITE_H
#define GM_AGENT_ROUTER_ROUTER_SITE_H

#include "gm-agent/router/router_networks.h"
#include "proto/group/site.h"

/* Sets the networks and probe addresses of *out, which starts without any. The result does not depend on the order
 * of addresses and routes, and routers with the same LANs choose the same one. */
void router_site_describe(const struct router_check *check, const struct local_networks *networks,
                          struct site *out);

#endif
