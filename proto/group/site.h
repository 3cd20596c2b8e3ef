/* site.h - what a member reports about its site: its host name, its networks, and the addresses that it uses for
 * path probes. Nothing here is verified, so it serves display and diagnosis only. Pure. */
#ifndef PROTO_GROUP_SITE_H
#define PROTO_GROUP_SITE_H

#include "base/addr.h"

enum {
    SITE_HOST_NAME_MAX = 65,     /* bytes with NUL */
    SITE_NETWORKS_LEN_MAX = 240, /* bytes: 48 networks of length /24, or 24 of length /64 */
    SITE_ROUTER_MAX = 4,         /* Further routers of one site do not probe. */
    SITE_FAMILIES = 2,
    SITE_ADDRESS_LEN_MAX = 18,
    SITE_LEN_MAX = SITE_HOST_NAME_MAX + (SITE_FAMILIES * SITE_ADDRESS_LEN_MAX) + 4 + SITE_NETWORKS_LEN_MAX,
};

/* For how many of a network's hosts the ACL encrypts traffic. The values are sent and stored. */
enum site_protection { SITE_CLEARTEXT, SITE_PARTLY_ENCRYPTED, SITE_ENCRYPTED };

struct site_network {
    struct prefix prefix;
    enum site_protection protection;
};

/* A router's site address, and usually the length of its LAN's prefix. Routers with the same prefix form one site. */
struct site_address {
    struct addr addr; /* family 0: none */
    uint8_t bits;
};

/* Starts zeroed. */
struct site {
    char host_name[SITE_HOST_NAME_MAX];           /* printable ASCII; empty if the site is not known */
    struct site_address addresses[SITE_FAMILIES]; /* by site_family_index */
    bool is_probing;                              /* It takes part in routine probes. */
    uint16_t omitted;                             /* the number of networks that did not fit */
    uint8_t networks_len;
    uint8_t networks[SITE_NETWORKS_LEN_MAX]; /* packed; see site_next_network */
};

static inline size_t site_family_index(const struct addr *addr)
{
    return addr->family == AF_INET6;
}

struct prefix site_address_lan(const struct site_address *address);
/* Also true if neither site has an address of that family. */
bool site_lan_equal(const struct site *a, const struct site *b, size_t family);
void site_address_write(struct writer *w, const struct site_address *address);
void site_address_read(struct reader *r, struct site_address *out);

/* Counts the network as omitted if it does not fit. */
void site_add_network(struct site *site, const struct site_network *network);
/* Iterates over the networks. *cursor starts as 0. */
bool site_next_network(const struct site *site, size_t *cursor, struct site_network *out);
/* Finds the longest prefix that contains the host. */
bool site_find_network(const struct site *site, const struct addr *host, struct site_network *out);
/* True if the site has a network of that family in the ACL, but no address. */
bool site_lacks_address(const struct site *site, size_t family);

bool site_equal(const struct site *a, const struct site *b);
void site_write(struct writer *w, const struct site *site);
void site_read(struct reader *r, struct site *out);

#endif
