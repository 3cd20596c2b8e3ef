/* name_swap.h - recognizes a listed LAN that is really an uplink, as after a new kernel has exchanged two names. */
#ifndef GM_AGENT_HOST_NAME_SWAP_H
#define GM_AGENT_HOST_NAME_SWAP_H

#include "gm-agent/host/topology.h"

/* For topology.c, while it reads: each address still has its interface's index in "link". */
bool name_swap_is_evident(const struct topology *topology, const struct lan_routes *routes,
                          const struct gm_datapath_config *config, const struct topology_link *lan);

#endif
