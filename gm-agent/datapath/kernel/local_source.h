/* local_source.h - gives the router's unbound IPv4 sockets and ICMP errors a LAN source address, so that the kernel's
 * IPsec policies match. Routing rules for lookups without a source, in this order:
 *
 *   exempt   control traffic keeps its normal route and source
 *   inside   so does traffic with a specific route through a LAN, which the kernel recognizes by link group
 *   own      other traffic to protected destinations uses a table whose routes specify the source
 *
 * Any routing rule slows down forwarding, so own_source = "routes" installs none (decisions/0028). */
#ifndef GM_AGENT_DATAPATH_KERNEL_LOCAL_SOURCE_H
#define GM_AGENT_DATAPATH_KERNEL_LOCAL_SOURCE_H

#include "gm-agent/datapath/datapath.h"
#include "gm-agent/datapath/kernel/netlink_route.h"

enum {
    LOCAL_SOURCE_PRIORITY_EXEMPT = 8440,
    LOCAL_SOURCE_PRIORITY_INSIDE = 8448, /* and the 15 behind it: one for each agent of a machine */
    LOCAL_SOURCE_PRIORITY_OWN = 8490,    /* Rules for single entries also use the next two. */
    LOCAL_SOURCE_PRIORITY_END = 8499,    /* where "exempt" jumps to */
    LOCAL_SOURCE_RULE_MAX = 4 * POLICY_SELECTOR_MAX + 2 * POLICY_CONTROL_MAX + 1,
    LOCAL_SOURCE_ROUTE_MAX = TOPOLOGY_ADDRESS_MAX + POLICY_SELECTOR_MAX + GM_DENY_MAX,
    LOCAL_SOURCE_GROUP = 8484, /* of inside devices */
};

struct local_source {
    struct netlink_socket *netlink;
    const struct gm_datapath_config *config;
    uint32_t table;
    uint32_t device;  /* that it leads to */
    uint64_t applied; /* A digest of the rules that were last installed. */
};

/* Compares the rules, the routes and the LANs' link groups with the kernel's, and corrects them. Sets *repaired
 * if rules had been deleted since the last call. */
err_t local_source_apply(struct local_source *way, const struct datapath_state *state,
                         bool *repaired) MUST_USE;
/* Keeps the previous run's rules. If they give a LAN address to packets for any destination, adds rules so that
 * exempt DNS and NTP queries get an uplink's address. The next local_source_apply removes these. */
err_t local_source_take_over(struct local_source *way, const struct datapath_state *state) MUST_USE;
/* Moves the listed LANs into or out of the link group by which routing rules recognize them. */
err_t local_source_group_lans(struct netlink_socket *netlink, const struct gm_datapath_config *config,
                              bool join) MUST_USE;
/* Removes all of it. */
void local_source_close(struct local_source *way);

/* Pure. */
size_t local_source_rules(const struct local_source *way, const struct datapath_state *state,
                          struct route_rule out[LOCAL_SOURCE_RULE_MAX]);
size_t local_source_routes(const struct local_source *way, const struct datapath_state *state,
                           struct table_route out[LOCAL_SOURCE_ROUTE_MAX]);

#endif
