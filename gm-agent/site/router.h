/* router.h - what the configuration names and this machine has not, or not yet. Looks, and changes nothing. */
#ifndef GM_AGENT_SITE_ROUTER_H
#define GM_AGENT_SITE_ROUTER_H

#include "base/compiler.h"
#include "gm-agent/config/config.h"
#include "gm-agent/host/topology.h"
#include "proto/group/covered_session.h"

enum { ROUTER_TEXT_MAX = 256 }; /* bytes with NUL */

/* The first device, or address of one, that is missing. False: all are there. */
bool router_lacks_device(const struct gm_datapath_config *config, enum gm_backend backend,
                         const struct topology *topology, char out[ROUTER_TEXT_MAX]);
/* Is one uplink there and one LAN, so that the data path can be opened? The others may come later. */
bool router_has_a_way(const struct gm_datapath_config *config, enum gm_backend backend,
                      const struct topology *topology);
bool router_has_device(const char *name);

enum { ROUTER_LINE_MAX = 24 };

enum finding_effect {
    FINDING_ADVICE,     /* It may be intended, or matters only in cases that leave other evidence. */
    FINDING_DROPS,      /* The same, and that evidence is the guard's drop counters. */
    FINDING_SOURCE,     /* The same for the counter of the router's own packets. */
    FINDING_RISK,       /* Traffic flows, but some may be exposed or take another path. */
    FINDING_BLOCKS,     /* Protected traffic does not flow, unless the guard's meter shows that it does. */
    FINDING_BLOCKS_NEW, /* The same, but replies pass, so it matters only once other sites send to this one. */
    FINDING_LOSES,      /* Some protected traffic does not flow, even if other traffic does. */
    FINDING_MODEM,      /* Protected traffic flows, but the ACL cuts off a modem. */
    FINDING_ROUTING,    /* The ACL covers a routing session. */
};

static inline bool finding_blocks(enum finding_effect effect)
{
    return effect == FINDING_BLOCKS || effect == FINDING_BLOCKS_NEW;
}

/* What is in the way of the member's traffic, and what to do about it, a line each. */
struct router_report {
    size_t count;
    char lines[ROUTER_LINE_MAX][ROUTER_TEXT_MAX];
    enum finding_effect kinds[ROUTER_LINE_MAX];
    uint64_t firewall_digest;       /* See firewall_forwarding_digest. */
    bool legacy_unread;             /* The rules of iptables-legacy, if any, could not be read. */
    struct covered_session covered; /* The subject of the first FINDING_ROUTING. */
};

/* The inputs of the checks, which are borrowed, and their result. */
struct router_check {
    const struct gm_datapath_config *config;
    const struct topology *topology;
    const struct selector *acl;
    size_t acl_count;
    struct endpoint server;    /* A key server. Family 0: none is known. */
    struct addr rekey_group;   /* Family 0 unless rekeys are multicast. */
    enum gm_backend backend;   /* The selected one; config may say "auto". */
    bool uses_cbc;             /* The keys are known, and need no sender ID probes. */
    bool sends_cleartext;      /* The member is in receive-only mode. */
    struct firewall *firewall; /* Set during router_inspect. */
    struct router_report *out;
    const struct lan_routes *lan_routes; /* may be NULL */
};

/* Adds a line, unless the report already has it. */
void router_find(struct router_report *out, enum finding_effect kind, const char *format, ...)
    PRINTF_LIKE(3, 4);
#define router_say(out, ...) router_find(out, FINDING_ADVICE, __VA_ARGS__)
bool router_has_line(const struct router_report *report, const char *line);
/* Adds the conflicts with kernel settings, routes and the configuration. Fast enough for the event loop. */
void router_look(const struct router_check *check);
/* The same, plus the conflicts with the firewall, modems and routing sessions. Takes too long for the event loop. */
void router_inspect(struct router_check check);
/* Adds the interfaces that are missing, and unlisted ones that deserve a warning but may be intended. */
void router_look_interfaces(const struct router_check *check);
/* Warns if the next boot may end the forwarding of an address family that the ACL omits. */
void router_look_next_boot(const struct router_check *check);
/* True if the router now forwards both IPv4 and IPv6 between its LANs and an uplink. */
bool router_forwards_dual_stack(const struct gm_datapath_config *config);
/* True if the ACL and the local deny entries protect some packet of the flow, and sets *part to such packets. */
bool router_protects(const struct router_check *check, const struct selector *flow, struct selector *part);
/* The interface through which the router sends from src, which may be NULL, to dst. NULL if it is not known. */
const struct topology_link *router_link_to(const struct topology *topology, const struct addr *src,
                                           const struct addr *dst);
/* The first IPv4 network of an interface, or 0.0.0.0/0. */
struct prefix router_network(const struct topology *topology, const char *device);
/* For commands that have no reconciler. *out stays unchanged if the kernel cannot be queried. */
void router_read_topology(struct topology *out, const struct gm_datapath_config *config);
void router_read_routes(struct topology *out, struct lan_routes *routes,
                        const struct gm_datapath_config *config);

/* Pure. vifs: the text of /proc/net/ip_mr_vif. Does the machine route multicast of its LANs, but by no uplink through which it would be
 * protected? */
bool router_groups_stay(const struct gm_datapath_config *config, enum gm_backend backend, const char *vifs);

/* With own_source = "routes": which of the group's entries (what they permit) lack a route that gives the machine's own packets a LAN's
 * address. */
void router_look_own(const struct router_check *check);
/* Pure. An address of the range behind other routers, to ask for the way there. False: none is known. */
bool router_own_target(const struct prefix *range, const struct topology *topology, struct addr *out);

#endif
