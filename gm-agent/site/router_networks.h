/* router_networks.h - which of this router's local networks the ACL protects. Pure.
 *
 * Local networks are those connected to a listed LAN or routed through one. Protected loopback addresses are
 * listed too. The networks of other internal interfaces are shown, but do not count as protected or unprotected,
 * because a container bridge may lie in the ACL by chance.
 * A host without a listed LAN has only its own addresses and the networks of its unlisted interfaces. */
#ifndef GM_AGENT_SITE_ROUTER_NETWORKS_H
#define GM_AGENT_SITE_ROUTER_NETWORKS_H

#include "gm-agent/site/router.h"

enum {
    ROUTER_NETWORK_MAX = 512,
    NETWORKS_TEXT_MAX = 160, /* bytes with NUL */
};

/* A host is protected if the ACL encrypts any unicast packet that it can send beyond the connected LANs.
 * Multicast packets count only if the ACL protects nothing else. */
enum protection { PROTECTS_NO_HOST, PROTECTS_SOME_HOSTS, PROTECTS_ALL_HOSTS, PROTECTION_COUNT };

struct local_network {
    struct prefix prefix;
    enum protection protection;
    bool router_only; /* It is the router's own address, which says nothing about the hosts on its LANs. */
    char unlisted_link[GM_DEVICE_MAX]; /* Its interface, if that is not a listed LAN and it is only shown. */
};

struct local_networks {
    size_t count;
    size_t connected_count; /* The first ones come from the router's addresses. */
    struct local_network list[ROUTER_NETWORK_MAX];
    bool incomplete;     /* Some were not examined. */
    bool router_is_host; /* It has no LAN, or the ACL permits only tunnels. */
    bool denied_locally; /* datapath.deny takes a whole network out of the ACL. */
    /* The name of a LAN, or empty. Either means that the router cannot reach any protected host. */
    char down_lan[GM_DEVICE_MAX];  /* It has a protected network, and no LAN that is up has one. */
    char empty_lan[GM_DEVICE_MAX]; /* No LAN has an address or a route. */
};

/* Uses the configuration, topology and ACL of check. */
void router_networks_find(const struct router_check *check, const struct lan_routes *routes,
                          struct local_networks *out);
bool router_networks_protect(const struct router_check *check, const struct addr *host);
/* True if there are local networks, and no host in those that were examined is protected. */
bool router_networks_unprotected(const struct local_networks *networks);
/* Lists those with this protection, as many as fit. The text is empty if there are none. */
const char *router_networks_text(const struct local_networks *networks, enum protection protection,
                                 char out[NETWORKS_TEXT_MAX]);
/* The label says "Encrypted" only if the member is known to encrypt, which depends on its mode. */
const char *protection_label(enum protection protection, bool encrypts);

#endif
