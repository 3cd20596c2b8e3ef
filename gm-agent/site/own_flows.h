/* own_flows.h - the traffic that the router itself terminates: sockets, tunnels and name resolution.
 * Reads /proc, /etc/resolv.conf and netlink, and sends no packet. */
#ifndef GM_AGENT_SITE_OWN_FLOWS_H
#define GM_AGENT_SITE_OWN_FLOWS_H

#include "proto/group/selector.h"

enum own_flow_kind {
    OWN_FLOW_SESSION,  /* An established TCP connection. The client's port is omitted. */
    OWN_FLOW_SERVICE,  /* A listening socket. */
    OWN_FLOW_PEERING,  /* A tunnel or routing protocol, on which other traffic depends. */
    OWN_FLOW_RESOLVER, /* Queries to a name server. */
};

struct own_flow {
    enum own_flow_kind kind;
    const char *name;    /* For example "BGP session". */
    struct selector out; /* The packets that the router sends. A prefix of length 0 is any address. */
    bool same_port;      /* Both ends send to out.dst_port, instead of replying from it. */
    bool is_routing;     /* BGP, OSPF or BFD. */
};

typedef void (*own_flow_fn)(const struct own_flow *flow, void *context);

/* Calls visit for each flow, and may repeat one. Returns false if the sockets or tunnels cannot be listed. */
bool own_flows_read(own_flow_fn visit, void *context);

#endif
