/* route_lookup.h - asks the kernel which interface a packet would leave on, like "ip route get". */
#ifndef GM_AGENT_HOST_ROUTE_LOOKUP_H
#define GM_AGENT_HOST_ROUTE_LOOKUP_H

#include "base/addr.h"

struct route_query {
    struct addr src, dst;
    uint32_t iif; /* 0 for the router's own packets. */
    uint32_t vrf; /* For those: the VRF device, or 0. */
};

/* Returns the interface index, or 0 if there is no route or no answer. */
uint32_t route_lookup(const struct route_query *query);

#endif
