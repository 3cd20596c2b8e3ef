/* router_site.h - describes the router's site for the key servers. Pure. */
#ifndef GM_AGENT_SITE_ROUTER_SITE_H
#define GM_AGENT_SITE_ROUTER_SITE_H

#include "gm-agent/site/router_networks.h"
#include "proto/group/site.h"

/* Returns the best address (site_choice.h) that the ACL protects and that can send path probes, or NULL. */
const struct topology_address *router_site_address(const struct router_check *check,
                                                   const struct local_networks *networks, uint8_t family);
/* Sets the networks and site addresses of *out, which starts without any. */
void router_site_describe(const struct router_check *check, const struct local_networks *networks,
                          struct site *out);
/* True if datapath.site_address cannot be used, or if the site needs an address and has none, or only a
 * doubtful one. Then sets out to the reason. family is a site_family_index. */
bool router_site_problem(const struct router_check *check, const struct local_networks *networks,
                         size_t family, char out[ROUTER_TEXT_MAX]);

#endif
