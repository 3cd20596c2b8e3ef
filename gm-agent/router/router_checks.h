/* router_checks.h - report lines and test packets, for the checks of this host and of an upgrade. */
#ifndef GM_AGENT_ROUTER_ROUTER_CHECKS_H
#define GM_AGENT_ROUTER_ROUTER_CHECKS_H

#include "base/compiler.h"
#include "gm-agent/router/firewall.h"
#include "gm-agent/router/router.h"

/* Each line once. */
void router_say(struct router_report *out, const char *format, ...) PRINTF_LIKE(2, 3);
/* "what: COMMAND", with the command that lets it pass: in the words of nft, or of iptables where its tables are so called.
 * in is the input interface, or NULL, and the last arguments are the rule's other matches. */
void router_name_rule(struct router_report *out, const char *what, const struct firewall_place *at,
                      const char *in, const char *nft, const char *iptables);
/* A packet of an IPv4 flow. It is TCP if the flow names no protocol. */
struct firewall_packet router_packet(const char *in, const char *out, const struct selector *flow);
/* The first IPv4 network of an interface, or 0.0.0.0/0. */
struct prefix router_network(const struct topology *topology, const char *device);
/* True if the interface uses strict reverse path filtering. */
bool router_filters_strictly(const char *device);
/* Reports a forwarded packet that the firewall drops or, if it has no input interface, masquerades. The
 * suggested rule is limited to flow, which may be NULL. */
void router_ask_path(struct firewall *firewall, const char *traffic, const struct firewall_packet *packet,
                     const struct selector *flow, struct router_report *out);
/* For the xfrm back end. The guard claims protected connections, but each claim lapses for an instant. */
void router_ask_offload(const struct firewall *firewall, struct router_report *out);
struct firewall_packet router_rekey(const char *in); /* to this machine, as it comes in by the device */

#endif
