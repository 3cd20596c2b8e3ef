/* check.h - finds what on this host obstructs the member's traffic. The agent, "gm-agent -t" and enrolment all run
 * these checks, which change nothing. */
#ifndef GM_AGENT_CHECK_CHECK_H
#define GM_AGENT_CHECK_CHECK_H

#include "gm-agent/check/finding.h"

struct host_facts;

/* Reads the kernel and runs the checks of the scope. Overwrites *out. */
void check_run(const struct router_check *router, enum check_scope scope, struct finding_list *out);
/* The same, for facts that have been read already. */
void check_facts(const struct router_check *router, const struct host_facts *facts, struct finding_list *out);
/* True if the router now forwards both IPv4 and IPv6 between its LANs and an uplink. */
bool check_forwards_dual_stack(const struct gm_datapath_config *config);

#endif
