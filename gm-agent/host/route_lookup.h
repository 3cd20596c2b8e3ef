/* route_lookup.h - asks the kernel which interface a packet would leave on, like "ip route get". */
#ifndef GM_AGENT_HOST_ROUTE_LOOKUP_H
#define GM_AGENT_HOST_ROUTE_LOOKUP_H

#include "base/addr.h"
#include "gm-agent/host/netlink_socket.h"

/* A route as the kernel has it. Addresses that are absent have family 0. */
struct table_route {
    struct prefix dst;
    struct addr gateway, source;
    uint32_t index; /* Of the device; 0 also for a multipath route. */
    uint32_t metric, mtu;
    uint8_t type, protocol; /* RTN_*, RTPROT_* */
    bool on_link; /* Gives a new unicast route link scope and, for IPv6, an MTU that is not locked. */
};

struct route_query {
    struct addr src, dst;
    uint32_t iif; /* 0 for the router's own packets. */
    uint32_t vrf; /* For those: the VRF device, or 0. */
};

const struct nlattr *netlink_route_attribute(const struct nlmsghdr *message, uint16_t type);
struct table_route route_parse(const struct nlmsghdr *message);
/* An IPv4 route through an IPv6 next hop has the gateway "::". */
err_t route_get(struct netlink_socket *netlink, const struct route_query *query, struct table_route *out);
/* Returns the interface index, or 0 if there is no route or no answer. */
uint32_t route_lookup(const struct route_query *query);

#endif
