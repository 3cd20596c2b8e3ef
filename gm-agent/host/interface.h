/* interface.h - a single question about an interface, for diagnostics that run without a snapshot. */
#ifndef GM_AGENT_HOST_INTERFACE_H
#define GM_AGENT_HOST_INTERFACE_H

#include "base/addr.h"

/* The first IPv4 address and the prefix length of its network. False if there is none. */
bool interface_ipv4(const char *name, struct prefix *out);

#endif
