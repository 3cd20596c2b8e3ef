/* router_connections.h - finds the router's own connections that the agent's first start would cut off. */
#ifndef GM_AGENT_CLI_ROUTER_CONNECTIONS_H
#define GM_AGENT_CLI_ROUTER_CONNECTIONS_H

#include "gm-agent/host/topology.h"
#include "gm-agent/member/learned.h"

/* Prints each connection that learned->acl will protect or stall, after the prefix, and its remedy on an indented
 * line. Returns true if there are any. */
bool router_connections_print(const struct gm_addresses *addresses, enum gm_backend backend,
                              const struct learned *learned, const struct topology *topology,
                              const char *prefix);

#endif
