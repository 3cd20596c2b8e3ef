/* router_site.h - describes the router's site for the key servers. Pure.
 *
 * The probe address is the primary one on the largest protected LAN that is up, or the lowest of several,
 * so that a site's routers choose the same LAN. Without one, it is a protected loopback or uplink address. */
#ifndef GM_AGENT_ROUTER_ROUTER_SITE_H
#define GM_AGENT_ROUTER_ROUTER_SITE_H

#include "gm-agent/router/router_networks.h"
#include "proto/group/site.h"

/* Sets the networks and probe addresses of *out, which starts without any. The result does not depend on the order
 * of addresses and routes, and routers with the same LANs choose the same one. */
void router_site_describe(const struct router_check *check, const struct local_networks *networks,
                          struct site *out);

#endif
