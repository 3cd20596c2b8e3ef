/* subjects.h - the checks of each subject, and the questions that several of them ask. */
#ifndef GM_AGENT_CHECK_SUBJECTS_H
#define GM_AGENT_CHECK_SUBJECTS_H

#include "gm-agent/check/facts.h"

struct check {
    struct router_check router;
    const struct host_facts *facts;
    struct finding_list *out;
};

/* subjects.c */
/* The interface through which the router sends from src, which may be nullptr, to dst. nullptr if it is not known. */
const struct topology_link *check_link_to(const struct check *check, const struct addr *src,
                                          const struct addr *dst);
/* The digit of the interface's effective rp_filter setting: '1' is strict, and '2' is loose. */
char check_rp_filter(const struct check *check, const char *device);
/* The output interface that the firewall sees for a packet that is routed to the uplink. */
const char *check_shown_uplink(const struct check *check, const char *uplink);
bool check_a_lan_forwards(const struct check *check);
/* Like router_protects, for the first IPv4 network of a LAN. */
bool check_protects_lan(const struct check *check, const char *lan);

/* check_forwarding.c */
void check_forwarding(const struct check *check);
void check_next_boot(const struct check *check);
/* True if the router is its LANs' gateway for the address family, and forwards it now. */
bool check_routes_family(const struct check *check, bool ipv6);

/* check_uplinks.c */
void check_interfaces(const struct check *check);
void check_uplinks(const struct check *check);

/* check_rules.c */
void check_rules(const struct check *check);
void check_route_sources(const struct check *check);

/* check_firewall.c */
void check_firewall(const struct check *check);
void check_firewall_read(const struct check *check);
void check_offload(const struct check *check);
void check_fail_close(const struct check *check);

/* Each of these has its own file. shown is the output interface that the firewall sees for protected traffic to
 * the uplink. */
void check_bypass(const struct check *check, const char *lan, const char *uplink, const char *shown);
void check_modem(const struct check *check);
void check_multicast(const struct check *check);
void check_nat(const struct check *check);
void check_routing(const struct check *check);

#endif
