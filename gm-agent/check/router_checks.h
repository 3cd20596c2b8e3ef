/* router_checks.h - report lines and test packets, for the checks of this host and of an upgrade. */
#ifndef GM_AGENT_CHECK_ROUTER_CHECKS_H
#define GM_AGENT_CHECK_ROUTER_CHECKS_H

#include "gm-agent/firewall/firewall.h"
#include "gm-agent/site/router.h"

/* A packet of a flow. It is TCP if the flow names no protocol. */
struct firewall_packet router_packet(const char *in, const char *out, const struct selector *flow);
/* True if the interface uses strict reverse path filtering. */
bool router_filters_strictly(const char *device);
/* Reports a forwarded packet that the firewall drops or, if it has no input interface, masquerades. The
 * suggested rule is limited to flow, which may be NULL. */
void router_ask_path(struct firewall *firewall, const char *traffic, const struct firewall_packet *packet,
                     const struct selector *flow, struct router_report *out);
/* Like router_protects, for the first IPv4 network of a LAN. */
bool router_protects_lan(const struct router_check *check, const char *lan);
bool router_wan_is_routed(const struct topology *topology);
bool router_is_connected(const struct topology *topology, const struct addr *addr);

/* Each of these checks has its own file. The last two need the firewall. */
void router_look_groups(const struct router_check *check);
void router_look_modem(const struct router_check *check);
void router_look_offload(struct router_report *out);
void router_look_routing(const struct router_check *check);
void router_look_rules(const struct router_check *check);
void router_look_nat(const struct router_check *check);
/* shown is the output interface that the firewall sees for protected traffic to the uplink. */
void router_look_bypass(const struct router_check *check, const char *lan, const char *uplink,
                        const char *shown);

#endif
