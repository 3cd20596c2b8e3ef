/* own_traffic.h - how the rule list applies to the router's own traffic. Pure.
 *
 * A socket without an address is treated as if it had the site address. Routing should give it one. A packet that
 * has an uplink's address instead *escapes* the ACL, and the guard drops it (kernel/local_source.h). */
#ifndef GM_AGENT_DATAPATH_PACKET_OWN_TRAFFIC_H
#define GM_AGENT_DATAPATH_PACKET_OWN_TRAFFIC_H

#include "gm-agent/datapath/packet/policy.h"
#include "gm-agent/host/topology.h"

/* Returns the address that such a socket should get for the permit entry at this position, or NULL. It is the best
 * one (site_choice.h) from which this entry or a later one protects that traffic, so it is the site address wherever
 * the ACL allows. It is never that of a LAN, such as a guest network, for which a deny entry overrides the whole
 * permit entry. */
const struct addr *own_traffic_source(const struct policy_list *list, size_t at,
                                      const struct topology *topology);
/* True if the entry at this position matches that address. A deny entry for another LAN does not. */
bool own_traffic_matches(const struct policy_list *list, size_t at, const struct topology *topology);
/* Fills out with a list that protects exactly the packets that escape, replies aside. Returns false if no
 * packet of the family can. With at_boot, the router's addresses are not known yet. */
bool own_traffic_escapes(struct policy_list *out, const struct policy_list *list, uint8_t family,
                         const struct topology *topology, bool at_boot);
/* True if this packet has an uplink's source address, and escapes unless it is a reply or for a connected network. */
bool own_traffic_is_escaping(const struct policy_list *list, const struct topology *topology,
                             const struct ip_packet *packet);

#endif
