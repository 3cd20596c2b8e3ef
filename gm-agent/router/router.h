/* router.h - what the configuration names and this machine has not, or not yet. Looks, and changes nothing. */
#ifndef GM_AGENT_ROUTER_H
#define GM_AGENT_ROUTER_H

#include "gm-agent/config/config.h"
#include "gm-agent/host/topology.h"

enum { ROUTER_TEXT_MAX = 256 }; /* bytes with NUL */

/* The first device, or address of one, that is missing. False: all are there. */
bool router_lacks_device(const struct gm_datapath_config *config, char out[ROUTER_TEXT_MAX]);
/* Is one uplink there and one LAN, so that the data path can be opened? The others may come later. */
bool router_has_a_way(const struct gm_datapath_config *config);
bool router_has_device(const char *name);

enum { ROUTER_LINE_MAX = 16 };

/* What is in the way of the member's traffic, and what to do about it, a line each. */
struct router_report {
    size_t count;
    char lines[ROUTER_LINE_MAX][ROUTER_TEXT_MAX];
    bool whole; /* false: the firewall could not be read (no root, no nftables) */
};

/* Forwarding, modules, and the firewall: what it surely drops or masquerades. IPv4. devices: those that are missing, and addresses, too. */
void router_look(const struct gm_config *config, const struct topology *topology, bool devices,
                 struct router_report *out);
/* Adds the policy rules that route traffic which the ACL protects into a conflict. */
void router_look_rules(const struct gm_datapath_config *config, const struct topology *topology,
                       const struct selector *entries, size_t count, struct router_report *out);
/* Adds the source NAT rules on an uplink that would translate protected traffic without the agent. */
void router_look_nat(const struct gm_datapath_config *config, const struct topology *topology,
                     const struct selector *entries, size_t count, struct router_report *out);
/* Adds the unlisted interfaces that may be uplinks, but whose protected networks count as local. */
void router_look_unlisted(const struct topology *topology, const struct selector *entries, size_t count,
                          struct router_report *out);
/* Adds the unlisted networks that do not forward, but that enable_forwarding makes reachable. */
void router_look_exposed(const struct topology *topology, struct router_report *out);
/* For commands that have no reconciler. *out stays unchanged if the kernel cannot be queried. */
void router_read_topology(struct topology *out, const struct gm_datapath_config *config);

/* What of the group goes by multicast. */
struct router_groups {
    struct addr rekeys; /* where rekeys come to; family 0: to our own address */
    struct addr server; /* that sends them */
    bool protects;      /* the policy protects multicast of hosts */
    bool covers;        /* A permit entry overlaps the multicast range, as "permit ip any any" does. */
};

/* Adds what keeps it away. */
void router_look_groups(const struct gm_config *config, const struct topology *topology,
                        const struct router_groups *groups, struct router_report *out);
/* Pure. vifs: the text of /proc/net/ip_mr_vif. Does the machine route multicast of its LANs, but by no uplink through which it would be
 * protected? */
bool router_groups_stay(const struct gm_datapath_config *config, const char *vifs);

/* With own_source = "routes": which of the group's entries (what they permit) lack a route that gives the machine's own packets a LAN's
 * address. */
void router_look_own(const struct gm_config *config, const struct topology *topology,
                     const struct selector *entries, size_t count, struct router_report *out);
/* Pure. An address of the range behind other routers, to ask for the way there. False: none is known. */
bool router_own_target(const struct prefix *range, const struct topology *topology, struct addr *out);

#endif
