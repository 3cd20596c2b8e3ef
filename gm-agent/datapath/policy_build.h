/* policy_build.h - creates the rule list of policy.h, including every exemption. Pure.
 *
 * The order is: exemptions, local deny entries, and the group's ACL. While the member is closed, the stored
 * ACL replaces the group's, and the guard blocks other forwarded traffic on the listed WANs. Without a stored ACL,
 * final entries block it on every uplink. */
#ifndef GM_AGENT_DATAPATH_POLICY_BUILD_H
#define GM_AGENT_DATAPATH_POLICY_BUILD_H

#include "gm-agent/datapath/datapath.h"

/* Further addresses on uplinks get no exemptions. Those of listed interfaces are taken first. */
enum { POLICY_BUILD_ADDRESS_MAX = 16 };

/* Ignores state->rules. state->topology may be NULL, which omits the exemptions for the uplinks' addresses. */
void policy_build(struct policy_list *out, const struct datapath_state *state,
                  const struct gm_datapath_config *config);

#endif
