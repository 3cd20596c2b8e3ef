/* router_probe.h - decides how the router sends its path probes and echo requests, so that they take the same
 * path as the hosts' protected packets. Pure. */
#ifndef GM_AGENT_SITE_ROUTER_PROBE_H
#define GM_AGENT_SITE_ROUTER_PROBE_H

#include "gm-agent/datapath/datapath.h"
#include "gm-agent/datapath/packet/probe_round.h"
#include "gm-agent/host/route_lookup.h"
#include "gm-agent/site/router.h"

/* What the kernel and the backend know about the path to a probe's peer. A missing route is zeroed. */
struct probe_path {
    const struct topology *topology;
    const struct policy_list *rules;
    struct addr source;
    struct table_route own;   /* the route of the router's own packets */
    struct table_route hosts; /* the result of router_probe_host_query */
    uint32_t plaintext_mtu;   /* 0 if nothing is encrypted */
    uint32_t known_mtu;       /* towards the peer; 0 if unknown */
    uint32_t tun_index;       /* 0 without a TUN device */
};

/* Builds the query for the route that a host in the other half of the source's LAN would get. Returns false if the
 * source has no LAN. */
bool router_probe_host_query(const struct topology *topology, const struct site_address *source,
                             const struct addr *peer, struct route_query *out);
/* Sets the probe's length and encodes it in the buffer. Returns true if the backend should send *packet by the
 * route path->own. Otherwise, *result is the probe's outcome. */
bool router_probe_prepare(const struct probe_path *path, struct probe *probe, uint8_t buffer[PROBE_LEN_MAX],
                          struct ip_packet *packet, enum path_sending *result);
/* Returns the source of an echo request: preferably an address that the ACL protects towards the target, and
 * otherwise a LAN's. Returns NULL if there is neither. */
const struct addr *router_probe_echo_source(const struct router_check *check, const struct addr *target,
                                            bool *is_protected);

#endif
