/* local_source.h - gives the router's unbound sockets and ICMP errors the site address, so that the kernel's
 * IPsec policies match. Routing rules for lookups without a source, in this order:
 *
 *   exempt   control traffic keeps its normal route and source
 *   inside   so does traffic with a specific route through a LAN, which the kernel recognizes by link group
 *   own      other traffic to protected destinations uses a table whose routes specify the source
 *
 * The rules move as a block to precede any *rival*: another program's rule that can send such a lookup to an uplink.
 * "ip rule delete" removes the first rule that has the given selectors, so no rule of the block names another
 * program's table. Routes in the block's own table leave that table's LAN networks to the later rules instead.
 * Any routing rule slows down forwarding, so own_source = "routes" installs none.
 *
 * Rules are the default, because a route with a LAN source vanishes when a link flaps, and loses to a more
 * specific one. Their cost is the kernel's source validation. accept_local would skip it, but admits
 * packets that spoof the router's addresses. Routing through the agent's device would break firewalls that
 * match on the uplink. */
#ifndef GM_AGENT_DATAPATH_KERNEL_LOCAL_SOURCE_H
#define GM_AGENT_DATAPATH_KERNEL_LOCAL_SOURCE_H

#include "gm-agent/datapath/datapath.h"
#include "gm-agent/datapath/kernel/netlink_route.h"

enum {
    LOCAL_SOURCE_PRIORITY_EXEMPT = 8440,
    LOCAL_SOURCE_PRIORITY_INSIDE = 8448, /* and the 15 behind it: one for each agent of a machine */
    LOCAL_SOURCE_PRIORITY_OWN = 8490,    /* Rules for single entries also use the next two. */
    LOCAL_SOURCE_PRIORITY_END = 8499,    /* where "exempt" jumps to */
    LOCAL_SOURCE_PASSED_MAX = 32,
    LOCAL_SOURCE_RULE_MAX = 4 * POLICY_SELECTOR_MAX + 2 * (POLICY_CONTROL_MAX + LOCAL_SOURCE_PASSED_MAX) + 5,
    LOCAL_SOURCE_ROUTE_MAX =
        TOPOLOGY_ADDRESS_MAX + TOPOLOGY_LAN_ROUTE_MAX + POLICY_SELECTOR_MAX + GM_DENY_MAX,
    LOCAL_SOURCE_GROUP = 8484, /* of inside devices */
};

struct local_source {
    struct netlink_socket *netlink;
    const struct gm_datapath_config *config;
    uint8_t family;
    uint32_t table;
    uint32_t device; /* that it leads to; 0: install nothing */
    /* At boot, the LANs cannot join their link group. If this is not 0, routes of at least this length count as
     * inside instead. */
    uint32_t inside_bits;
    uint64_t applied; /* A digest of the rules that were last installed. */
};

/* Compares the rules, the routes and the LANs' link groups with the kernel's, and corrects them. Sets *repaired
 * if rules had been deleted since the last call. */
err_t local_source_apply(struct local_source *way, const struct datapath_state *state, bool *repaired);
/* The same while the previous run's policy is in force. Without a stored ACL, it can only keep that run's rules.
 * If these give a LAN address to packets for any destination, exempt DNS and NTP queries get an uplink's address. */
err_t local_source_take_over(struct local_source *way, const struct datapath_state *state);
/* Moves the listed LANs into or out of the link group by which routing rules recognize them. */
err_t local_source_group_lans(struct netlink_socket *netlink, const struct gm_datapath_config *config,
                              bool join);
/* True if the installed rules were made with inside_bits. */
bool local_source_is_from_boot(const struct local_source *way);
/* Removes all of it. */
void local_source_close(struct local_source *way);

struct local_source_position {
    uint32_t shift;  /* Subtracted from each priority. */
    uint32_t rival;  /* The priority of a rival that the rules cannot precede, or UINT32_MAX. */
    uint32_t needed; /* The lowest priority that they can precede. */
    /* The rules that they have moved ahead of, and whose effect they must preserve. */
    struct route_rule passed[LOCAL_SOURCE_PASSED_MAX];
    size_t passed_count;
};

/* Reads the rules of other programs. Uses only the topology and the selectors of the state. */
err_t local_source_find_position(struct netlink_socket *netlink, const struct datapath_state *state,
                                 uint8_t family, struct local_source_position *out);

/* Pure. The rules have their default priorities. */
size_t local_source_rules(const struct local_source *way, const struct datapath_state *state,
                          struct route_rule out[LOCAL_SOURCE_RULE_MAX]);
size_t local_source_routes(const struct local_source *way, const struct datapath_state *state,
                           struct table_route out[LOCAL_SOURCE_ROUTE_MAX]);

#endif
