/* host_conditions.h - the conditions that follow from the router's interfaces, settings and probes. Pure.
 *
 * "no-replies" is omitted while path probes monitor the site: they have worked both ways with a neighbour,
 * and the key servers know of no loss there, except that the neighbour may be down. At a site with several
 * routers, this router's own probes must arrive. */
#ifndef GM_AGENT_HEALTH_HOST_CONDITIONS_H
#define GM_AGENT_HEALTH_HOST_CONDITIONS_H

#include "gm-agent/check/finding.h"
#include "gm-agent/health/traffic.h"
#include "gm-agent/member/agent.h"
#include "gm-agent/member/echo_probe.h"
#include "gm-agent/site/router_networks.h"

/* The host at one moment. Pointers are borrowed, and each text is NULL if there is no such problem. */
struct host_sample {
    const struct agent *agent;
    struct traffic_sample traffic; /* Its time is that of the whole sample. */
    uint64_t wall_s;
    const struct topology *topology; /* NULL without a backend */
    bool has_path;                   /* An uplink and a LAN exist. */
    struct local_networks networks;
    char site_problem[ROUTER_TEXT_MAX]; /* See router_site_problem; empty if there is none. */
    uint64_t acl_digest;                /* It also changes when receive-only mode starts or ends. */
    const struct echo_probe *probe;     /* NULL if no host is probed */
    bool probe_answered;                /* A host has answered the latest round of encrypted probes. */
    uint64_t sequence_lead_us;          /* See struct datapath_replay. */

    const char *missing; /* a configured interface, address or name */
    const char *backend_fault, *state_file_error, *handover_problem, *limitation;
    bool unguarded, multicast_join_failed;
};

/* What earlier samples and inspections have established. */
struct host_evidence {
    struct finding_list findings; /* the agent's only list of them */
    struct traffic_watch watch;
    bool acl_in_use; /* Protected traffic reaches the site, although the ACL covers no local network. */
    bool finding_confirmed; /* No forwarded traffic has disproved the findings that it can disprove. */
    uint64_t access_ms;     /* when the member last lacked keys */
    bool receives_esp;      /* within the latest round of probes */
};

/* Returns the condition of its row, or a note while the evidence speaks against it. */
enum agent_condition host_conditions_of_finding(const struct host_evidence *evidence,
                                                const struct host_finding *finding);
void host_conditions(const struct host_sample *sample, const struct host_evidence *evidence,
                     struct condition_list *out);

#endif
