/* transit.h - decides whether ESP that is routed back to an uplink is forwarded instead of decrypted.
 *
 * The backends look up the route before decryption. NAT and policy routing could still lead the cleartext into the
 * site, so a router that uses them forwards transit traffic only if datapath.transit is "on". */
#ifndef GM_AGENT_DATAPATH_TRANSIT_H
#define GM_AGENT_DATAPATH_TRANSIT_H

#include "gm-agent/datapath/datapath.h"

enum { TRANSIT_LAN_MAX = 64 };

/* The caller zeroes it. */
struct transit {
    uint32_t generation;                 /* of the ruleset that was last searched for NAT */
    bool has_nat;                        /* It stays set, because connections outlive a firewall reload. */
    struct prefix lans[TRANSIT_LAN_MAX]; /* the first connected networks of this run */
    size_t lan_count;
};

/* Needs the state's topology and LAN routes. Reads the firewall's rules if they have changed. */
bool transit_is_enabled(struct transit *transit, const struct gm_datapath_config *config,
                        const struct datapath_state *state);
/* Remembers the connected networks, and lists those that have gone. */
void transit_find_lost_lans(struct transit *transit, const struct topology *topology, struct lost_lans *out);

#endif
