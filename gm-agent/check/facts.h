/* facts.h - the kernel state that the host checks need besides the topology. Only facts.c reads the kernel, so a
 * test can describe any router. Whatever cannot be read, or exceeds a bound, stays zero and causes no finding. */
#ifndef GM_AGENT_CHECK_FACTS_H
#define GM_AGENT_CHECK_FACTS_H

#include "gm-agent/check/finding.h"
#include "gm-agent/datapath/kernel/netlink_route.h"
#include "gm-agent/firewall/firewall.h"

enum {
    FACTS_DEVICE_MAX = GM_WAN_MAX + GM_LAN_MAX + 256,
    FACTS_RULE_PATH_MAX = 64,
    FACTS_SESSION_MAX = 256,
    FACTS_VIF_TEXT_MAX = 4096,
};

/* Each setting is the digit that the kernel shows. */
struct device_facts {
    char name[GM_DEVICE_MAX];
    char forwarding, rp_filter;
    bool exists;
    bool runs_ospf;
    bool was_refused; /* br_netfilter has dropped a connection from this bridge. */
};

/* Another program's policy rule on an interface, protocol or port, and an uplink that its table leads to. */
struct rule_path {
    struct route_rule rule;
    const struct topology_link *uplink;
};

/* Another program's policy rule that precedes the agent's rules for source addresses (local_source.h). */
struct rival_rule {
    bool exists;
    uint32_t priority, needed;
};

struct bgp_session {
    struct addr own, neighbour;
    bool is_stalled;
    bool may_send_bfd; /* A UDP socket is bound to the own address, as the sender of a BFD session is. */
};

/* A chain that offloads connections without asking whether the kernel encrypts them. */
struct offload_chain {
    char chain[FIREWALL_NAME_MAX], table[FIREWALL_NAME_MAX];
};

struct host_facts {
    enum check_scope scope;
    bool (*find_route)(const struct route_query *query, struct table_route *out);

    struct device_facts all; /* net.ipv4.conf.all */
    bool forwards_ipv6, has_esp_offload;
    bool bridges_refuse; /* See conntrack_refuses_bridged. */
    size_t device_count, rule_path_count, offload_count;
    struct device_facts devices[FACTS_DEVICE_MAX];
    struct rule_path rule_paths[FACTS_RULE_PATH_MAX];
    struct rival_rule rivals[2]; /* IPv4, IPv6 */
    uint32_t unsupported_rule;   /* See struct esp_routing. */
    struct offload_chain offloads[FINDING_LIST_MAX];
    char vifs[FACTS_VIF_TEXT_MAX]; /* The text of /proc/net/ip_mr_vif. */

    /* The rest is not read for CHECK_FAST. */
    struct firewall *firewall; /* nullptr after an error */
    err_t firewall_error;
    bool has_dropped_registers; /* The guard has counted GUARD_DROP_REGISTER. Read only for CHECK_COMMAND. */
    bool sockets_unread, receives_bfd, receives_multihop_bfd;
    size_t session_count;
    struct bgp_session sessions[FACTS_SESSION_MAX];
};

/* The result borrows the router's topology. */
void facts_read(struct host_facts *out, const struct router_check *router, enum check_scope scope);
void facts_close(struct host_facts *facts);
/* Returns a zeroed entry if the interface was not examined. */
const struct device_facts *facts_device(const struct host_facts *facts, const char *name);

#endif
