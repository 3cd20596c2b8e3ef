/* site_choice.h - chooses the site address: the router's address for path probes and for its own protected traffic.
 * Pure.
 *
 * Other sites need a route to it, which the agent cannot see, so the order of the ranks is a guess that
 * datapath.site_address overrides. Routers form one site if the address is on a LAN that they share (site.h). A
 * loopback address therefore comes first only if nothing suggests a second router. */
#ifndef GM_AGENT_HOST_SITE_CHOICE_H
#define GM_AGENT_HOST_SITE_CHOICE_H

#include "gm-agent/host/topology.h"

/* Best first. */
enum site_rank {
    SITE_RANK_CONFIGURED,
    SITE_RANK_LOOPBACK,       /* On lo or the VRF device, unless the topology prefers a LAN. */
    SITE_RANK_LAN,            /* The primary address of a listed LAN that is up. */
    SITE_RANK_OTHER_LOOPBACK, /* A dummy interface may belong to another program. */
    SITE_RANK_TRANSIT,        /* A listed LAN without room for hosts, such as a /30 to a layer-3 switch. */
    /* The others are not used for path probes, except for the uplink of a router that is itself the protected host. */
    SITE_RANK_UPLINK,
    SITE_RANK_SPARE,    /* A secondary address, or one on a LAN that is down. */
    SITE_RANK_UNLISTED, /* Other sites often have no route to such a network, which may be a container bridge. */
    SITE_RANK_NONE,
};

/* The choice is the same for both, except on an upgraded router, which keeps the addresses that it had. */
enum site_use { SITE_USE_PATHS, SITE_USE_OWN_TRAFFIC };

typedef bool site_filter(const struct topology_address *address, enum site_rank rank, const void *context);

enum site_rank site_choice_rank(const struct topology *topology, const struct topology_address *address);
/* Returns the best address of the family that the filter accepts, or NULL. */
const struct topology_address *site_choice_find(const struct topology *topology, uint8_t family,
                                                enum site_use use, site_filter *accepts, const void *context);
/* Compares two addresses of one family. */
bool site_choice_is_better(const struct topology *topology, enum site_use use,
                           const struct topology_address *a, const struct topology_address *b);

#endif
