/* advice.h - passes a test packet through the firewall interpreter, and suggests the rule that lets it pass. */
#ifndef GM_AGENT_CHECK_ADVICE_H
#define GM_AGENT_CHECK_ADVICE_H

#include "gm-agent/check/subjects.h"

/* A packet of a flow. It is TCP if the flow names no protocol. */
struct firewall_packet advice_packet(const char *in, const char *out, const struct selector *flow);
/* An address of the network that no rule is likely to name. */
struct prefix advice_host(struct prefix network);
/* Reports ESP or UDP of the router itself that the firewall drops. Either in or out is nullptr. */
void advice_own(const struct check *check, enum host_finding_id id, const char *traffic, const char *in,
                const char *out, struct selector flow);
/* Reports a forwarded packet that the firewall drops or, if it has no input interface, masquerades. The suggested
 * rule is limited to flow, which may be nullptr. Returns the new finding, or nullptr. */
struct host_finding *advice_path(const struct check *check, enum host_finding_id id, const char *traffic,
                                 const struct firewall_packet *packet, const struct selector *flow);
/* Reports guests that are masqueraded at that place. Other sites have no route to them, so an exemption would not
 * help. The suggested rule translates them to a protected address instead. */
void advice_guests(const struct check *check, const struct topology_address *guests,
                   const struct firewall_place *at, const struct addr *to);

#endif
