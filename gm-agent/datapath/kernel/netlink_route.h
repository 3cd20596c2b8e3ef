/* netlink_route.h - links, policy rules and routes over rtnetlink (libmnl): what the user data path asks of
 * the kernel. Every request waits for its acknowledgement; no shell. All that is ours carries
 * NETLINK_ROUTE_PROTOCOL and tables of our own, so that leftovers of a killed agent are found again. Needs
 * CAP_NET_ADMIN. */
#ifndef GM_AGENT_DATAPATH_KERNEL_NETLINK_ROUTE_H
#define GM_AGENT_DATAPATH_KERNEL_NETLINK_ROUTE_H

#include <net/if.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/addr.h"
#include "gm-agent/host/route_lookup.h"

struct link_info {
    uint32_t index;
    uint32_t mtu;
    uint32_t master;    /* index of the device that it is enslaved to; 0: none */
    uint32_t vrf_table; /* it is a VRF, and this is its table; else 0 */
    uint32_t group;
    bool dummy;    /* of that kind */
    bool open_tun; /* A TUN device that a process has open. */
    char name[IF_NAMESIZE];
    bool up;
};

enum route_rule_action : uint8_t {
    ROUTE_RULE_LOOKUP, /* look into table */
    ROUTE_RULE_INSIDE, /* the same, but neither default routes count nor those by devices of group 0, where all are at first */
    ROUTE_RULE_OUTSIDE, /* Only read and deleted: the user backend of 0.7.0 leaves such rules for transit ESP. */
    ROUTE_RULE_JUMP,    /* go on at the rule of priority "to" */
    ROUTE_RULE_NOTHING, /* where one may go on */
    ROUTE_RULE_REJECT,  /* Only read from the kernel: blackhole, unreachable or prohibit. */
};

struct port_range {
    uint16_t first, last; /* 0: any port. */
};

/* "packets that come in on iif from src to dst [of protocol]: look into table". Both prefixes are of one
 * family. What the machine itself sends comes in on lo; from 0.0.0.0/32 (::/128) is what has no source yet. */
struct route_rule {
    char iif[IF_NAMESIZE]; /* empty: any */
    char oif[IF_NAMESIZE]; /* that the sender is bound to; empty: any */
    struct prefix src;
    struct prefix dst;
    uint8_t ip_protocol; /* 0: any */
    uint8_t tos;         /* 0: any */
    enum route_rule_action action;
    uint32_t priority;
    uint32_t table; /* also of a jump, which it marks as ours */
    uint32_t to;
    uint32_t mark, mark_mask; /* A mask of 0 stands for all bits, or for any mark if that is 0 too. */
    uint32_t shortest_prefix; /* A lookup ignores routes with fewer bits. */
    struct port_range src_ports, dst_ports;
    bool invert;
    bool follows_default; /* No prefix length is suppressed. Set it only with ROUTE_RULE_INSIDE. */
    bool opaque;          /* Read from the kernel, with selectors that this struct cannot hold. */
    bool l3mdev;          /* Matches only within VRFs. */
    bool foreign;         /* Read from the kernel, and not made by an agent. */
};

enum route_change { ROUTE_DELETE, ROUTE_CREATE = NLM_F_CREATE, ROUTE_REPLACE = NLM_F_CREATE | NLM_F_REPLACE };

/* All return E_OK, E_PERMISSION, E_NOT_FOUND (no such device or entry), E_EXISTS, E_TIMEOUT or E_IO. */
err_t netlink_link_info(struct netlink_socket *netlink, const char *name, struct link_info *out);
err_t netlink_link_by_index(struct netlink_socket *netlink, uint32_t index, struct link_info *out);
err_t netlink_link_set(struct netlink_socket *netlink, uint32_t index, uint32_t mtu, bool up);
/* Makes a device of the kind "dummy". */
err_t netlink_link_dummy(struct netlink_socket *netlink, const char *name);
err_t netlink_link_delete(struct netlink_socket *netlink, uint32_t index);
err_t netlink_link_group(struct netlink_socket *netlink, uint32_t index, uint32_t group);
/* Adds an IPv4 address with host scope, which the kernel never chooses as a source. It may exist already. */
err_t netlink_link_host_address(struct netlink_socket *netlink, uint32_t index, const struct addr *address);
/* master 0 releases the device. */
err_t netlink_link_master(struct netlink_socket *netlink, uint32_t index, uint32_t master);
/* IPv4 frames that one device receives appear as received by the other. */
err_t netlink_link_redirect(struct netlink_socket *netlink, uint32_t from, uint32_t to);
/* The tables of IPv4 and IPv6 are two, with one number: family is AF_INET or AF_INET6. */
/* The last route of a table: what no other one takes is refused. It stays when a device, and the route
 * through it, are gone: a member that was killed does not open the way for clear packets. */
err_t netlink_table_stop(struct netlink_socket *netlink, uint8_t family, uint32_t table);
/* In a deletion, fields that are 0 match any route. */
err_t netlink_route_change(struct netlink_socket *netlink, uint32_t table, const struct table_route *route,
                           enum route_change change);
/* All routes of a table, filtered by the kernel. E_LIMIT: there are more than max, of which out has the first. */
err_t netlink_table_dump(struct netlink_socket *netlink, uint8_t family, uint32_t table,
                         struct table_route *out, size_t max, size_t *count);
/* Makes a table hold exactly these routes, which have no gateway. New ones are added first. */
err_t netlink_table_sync(struct netlink_socket *netlink, uint8_t family, uint32_t table,
                         const struct table_route *wanted, size_t count);
err_t netlink_table_flush(struct netlink_socket *netlink, uint8_t family, uint32_t table);
/* Is there a route of IPv4 by this device? index 0: by any. */
bool netlink_table_leads_by(struct netlink_socket *netlink, uint32_t table, uint32_t index);
err_t netlink_rule_add(struct netlink_socket *netlink, const struct route_rule *rule);
/* Adds it after the other rules of its priority, even if a similar one exists. */
err_t netlink_rule_append(struct netlink_socket *netlink, const struct route_rule *rule);
err_t netlink_rule_delete(struct netlink_socket *netlink, const struct route_rule *rule);
/* Our rules, whoever left them: those with a table of first..last, and with a priority of "inside" (0: none), as ROUTE_RULE_INSIDE
 * looks into none of ours. At most max. With owner NULL, the rules of all programs. */
struct rule_owner {
    uint32_t first, last;
    uint32_t inside;
    uint32_t mark; /* or those with this mark, whatever its last four bits are; 0: none */
};
err_t netlink_rules_find(struct netlink_socket *netlink, uint8_t family, const struct rule_owner *owner,
                         struct route_rule *out, size_t max, size_t *count);
/* Deletes ours. */
err_t netlink_rules_flush(struct netlink_socket *netlink, uint8_t family, const struct rule_owner *owner);
bool route_rule_equal(const struct route_rule *a, const struct route_rule *b);

/* Rules that are wanted, each once. */
struct rule_list {
    struct route_rule *rules; /* the caller's */
    size_t max;
    size_t count;
};
void rule_list_add(struct rule_list *list, const struct route_rule *rule);
/* "Any destination" as two halves: to the kernel a rule that lacks an address is "any rule of this priority". */
void rule_list_add_halves(struct rule_list *list, struct route_rule rule);
/* Puts back those that somebody deleted; returns how many. */
size_t rule_list_repair(struct netlink_socket *netlink, const struct route_rule *rules, size_t count);
/* New ones first, then the old ones that are not wanted any more go. After an error the old ones stand. */
err_t rule_list_swap(struct netlink_socket *netlink, const struct route_rule *old, size_t old_count,
                     const struct route_rule *wanted, size_t count);

#endif
