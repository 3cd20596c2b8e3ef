/* site_choice.h - chooses the site address: the router's address for path probes and for its own protected traffic.
 * Pure.
 *
 * Other sites need a route to it, which the agent cannot see. A network with hosts must be routed anyway, so it comes
 * before a loopback address. It also joins the routers on that LAN into one site (site.h). Enrolment writes the choice
 * to datapath.site_address, so that later changes to the router do not move it. */
#ifndef GM_AGENT_HOST_SITE_CHOICE_H
#define GM_AGENT_HOST_SITE_CHOICE_H

#include "gm-agent/host/topology.h"

/* Best first. */
enum site_rank {
    SITE_RANK_CONFIGURED,
    SITE_RANK_LAN,      /* The primary address of a listed LAN that is up. */
    SITE_RANK_LOOPBACK, /* On lo, the VRF device or a dummy interface. */
    SITE_RANK_TRANSIT,  /* A listed LAN without room for hosts, such as a /30 to a layer-3 switch. */
    /* The others are not used for path probes, except for the uplink of a router that is itself the protected host. */
    SITE_RANK_UPLINK,
    SITE_RANK_SPARE,    /* A secondary address, or one on a LAN that is down. */
    SITE_RANK_UNLISTED, /* Other sites often have no route to such a network, which may be a container bridge. */
    SITE_RANK_NONE,
};

typedef bool site_filter(const struct topology_address *address, enum site_rank rank, const void *context);

/* False if its network is only a link between routers, such as a /30. */
bool site_choice_has_hosts(const struct topology_address *address);
enum site_rank site_choice_rank(const struct topology *topology, const struct topology_address *address);
/* Returns the best address of the family that the filter accepts, or NULL. */
const struct topology_address *site_choice_find(const struct topology *topology, uint8_t family,
                                                site_filter *accepts, const void *context);
/* Compares two addresses of one family. */
bool site_choice_is_better(const struct topology *topology, const struct topology_address *a,
                           const struct topology_address *b);

#endif
