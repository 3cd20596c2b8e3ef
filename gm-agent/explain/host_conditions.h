/* host_conditions.h - the conditions that follow from the router's interfaces, settings and probes. Pure. */
#ifndef GM_AGENT_EXPLAIN_HOST_CONDITIONS_H
#define GM_AGENT_EXPLAIN_HOST_CONDITIONS_H

#include "gm-agent/router/router_networks.h"
#include "gm-agent/show/status.h"

struct host_facts {
    const struct status_view *status;
    const struct local_networks *networks;
    const struct router_report *findings;
    bool has_path; /* An uplink and a LAN exist. */
    /* Traffic overrules what the configuration suggests: */
    bool acl_in_use;        /* Protected traffic reaches the site under this ACL. */
    bool finding_confirmed; /* No forwarded traffic has disproved a FINDING_BLOCKS. */
    bool drops_own;         /* The guard's drops confirm a FINDING_SOURCE. */
    uint64_t access_ms;     /* when the member last lacked keys */
    bool receives_esp;      /* within the latest round of probes */
};

void host_conditions(const struct host_facts *facts, struct condition_list *out);

#endif
