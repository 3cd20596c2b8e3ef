/* esp_routing.h - makes the router's routing policy rules choose the same uplink for ESP as for its cleartext.
 *
 * The kernel routes ESP again as a packet of its own. It has the addresses, DSCP and mark of the cleartext, but
 * not its input interface, protocol or ports. nftables therefore evaluates those conditions on the cleartext and
 * records the results in the high byte of the mark that ESP is routed with. A copy of each rule, with the same
 * priority, tests that byte. */
#ifndef GM_AGENT_DATAPATH_KERNEL_ESP_ROUTING_H
#define GM_AGENT_DATAPATH_KERNEL_ESP_ROUTING_H

#include "gm-agent/config/config.h"
#include "gm-agent/datapath/kernel/netlink_route.h"

enum {
    ESP_ROUTING_RULE_MAX = 32,
    ESP_ROUTING_BIT_MAX =
        5, /* For each address family. Consecutive rules with the same action share a bit. */
};

constexpr uint32_t ESP_ROUTING_TAG = 0xa0000000;
constexpr uint32_t ESP_ROUTING_TAG_MASK = 0xe0000000;
constexpr uint32_t ESP_ROUTING_FIRST_BIT = 0x01000000;
constexpr uint32_t ESP_ROUTING_MARK_MASK = 0x00ffffff; /* The bits that keep the mark of the cleartext. */

/* The conditions of a rule that ESP does not show. Zero matches anything. */
struct esp_condition {
    struct selector match; /* Without ports. */
    uint16_t ports[2][2];  /* The first and last source port, then the same for the destination. */
    char iif[GM_DEVICE_MAX];
    uint32_t bit;
};

struct esp_routing {
    struct esp_condition conditions[ESP_ROUTING_RULE_MAX];
    struct route_rule copies[ESP_ROUTING_RULE_MAX];
    size_t condition_count, copy_count;
    uint32_t unsupported; /* The priority of the first rule that ESP cannot follow, or 0. */
    bool by_mark;         /* A rule matches on marks. */
    bool by_transport;    /* An IPv4 rule matches on protocols or ports. */
};

/* route is a request socket. */
err_t esp_routing_read(struct esp_routing *out, struct netlink_socket *route);
/* Makes the kernel's copies equal to the wanted ones, or removes them all if wanted is NULL. The agents of a
 * router share the copies, and each restores those that another one removes. */
err_t esp_routing_apply(const struct esp_routing *wanted, struct netlink_socket *route);

#endif
