/* path_map.h - the rings of sites that probe each other, and the state of each path between them. Every server derives
 * the same map from the committed reports. A map is immutable, so any thread may read it. Pure.
 *
 * A site is a LAN with the routers that have their probe address on it. Each group has one ring for each address
 * family, ordered by a hash of the LANs. See docs/design/paths.md. */
#ifndef CLUSTER_PATHS_PATH_MAP_H
#define CLUSTER_PATHS_PATH_MAP_H

#include <stdatomic.h>

#include "cluster/state/ks_state.h"

enum {
    PATH_WITNESSES = 2,      /* One site's report marks a path, but never fails another site. */
    PATH_ANSWER_WAIT_S = 45, /* for a silent site to answer the key servers, which includes a failover */
};

enum path_state {
    PATH_UNVERIFIED,
    PATH_WORKS,
    PATH_ACCEPTED, /* It is limited or broken, and an operator has accepted that. */
    PATH_LIMITED,  /* Only packets up to a certain length arrive. */
    PATH_BROKEN,
};

/* What the paths of a site say about the site itself, from best to worst. All but the first two need the evidence
 * of two other sites. */
enum site_fault {
    SITE_FAULT_NONE,
    SITE_FAULT_UNHEARD, /* It does not answer the key servers, and one neighbour has lost it. */
    SITE_FAULT_LIMITED,
    SITE_FAULT_BROKEN,
    SITE_FAULT_UNREACHABLE,
};

/* The path from a neighbour to the site that holds this. */
struct path {
    struct path_site *from;
    enum path_state state;
    uint16_t longest;   /* with PATH_LIMITED */
    uint32_t fault_s;   /* as in path_history, also while the fault is only suspected */
    bool is_attributed; /* The fault of one of the two sites covers it. */
    /* The evidence of both sites' routers: */
    enum path_reception reception;
    uint16_t senders;  /* as in path_observation; 0 unless it tells several routers of the sender apart */
    bool lacks_sender; /* One of those routers sends probes that do not arrive. */
    bool has_worked, is_accepted;
    bool is_probed; /* Both sites are active, and the sender sends probes. */
    bool is_burst_sent, is_confirmed;
    bool is_suspected; /* Its fault becomes an alarm once it is confirmed. */
};

struct path_router {
    const uint8_t *identity;            /* borrowed from the map; see path_router_identity */
    const struct member_status *status; /* only while the map is being built */
    struct addr address;                /* from which it has registered */
    uint32_t heard_s;                   /* of its latest report */
    uint16_t sender_bit;                /* in path.senders */
    bool is_active;                     /* Its report is recent, and says that its data path works. */
    bool is_outdated;                   /* Its report does not reflect its plan. */
    bool is_awaited;                    /* A burst or a query is waiting for it. */
};

struct path_site {
    uint32_t group_id;
    uint64_t position; /* in the ring */
    struct prefix lan;
    struct addr target; /* of the probes that it receives */
    uint8_t tick_s;
    bool is_active;           /* One of its routers is. */
    bool has_unprobed_router; /* A router with probes switched off may be the one that receives them. */
    bool is_ambiguous; /* Two routers have the same address, so several sites must be using this LAN. */
    uint8_t router_count, path_count;
    struct path_router *routers;
    uint32_t heard_s;   /* of the latest report of any of them */
    uint32_t overdue_s; /* when all their reports are overdue */
    enum site_fault fault;
    uint32_t fault_s;                         /* when a neighbour first reported it */
    uint16_t longest;                         /* with SITE_FAULT_LIMITED */
    bool is_inbound, is_outbound;             /* the directions of SITE_FAULT_LIMITED and SITE_FAULT_BROKEN */
    bool has_inbound_path, has_outbound_path; /* that works */
    bool has_faulty_path; /* in either direction, with an alarm that is attributed to neither site */
    struct path paths[PATH_NEIGHBOUR_MAX];
};

struct path_map {
    atomic_uint references;
    struct path_site *sites; /* sorted by group, address family and position */
    struct path_router *routers;
    uint8_t *identities;
    size_t site_count, router_count;
    size_t faulty_sites, faulty_paths, accepted_paths, ambiguous_sites;
    uint32_t expires_s; /* when a verdict changes even if no report does */
    uint32_t overdue_s; /* the latest time at which a member's report became overdue, or 0 */
};

/* now_s, like every time in the map, is on the report clock (ks_state.h). Returns NULL if there is no memory. */
struct path_map *path_map_new(const struct ks_state *state, uint32_t now_s);
/* These three accept NULL, which is an empty map. */
struct path_map *path_map_retain(struct path_map *map);
void path_map_release(struct path_map *map);
const struct path_site *path_map_find(const struct path_map *map, uint32_t group_id,
                                      const struct site_address *address);

uint64_t path_position(const struct site_address *address);
/* Returns the path in the other direction. Every path has one. */
struct path *path_reverse(const struct path_site *to, const struct path *path);
struct identity path_router_identity(const struct path_router *router);
const char *path_state_name(enum path_state state);

#endif
