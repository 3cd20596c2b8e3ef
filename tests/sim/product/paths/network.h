/* network.h - the state of one seed of sim --paths. Times are simulated, and are 0 until the event occurs.
 * Sets of sites or address families are bit masks. */
#ifndef TESTS_SIM_PRODUCT_PATHS_NETWORK_H
#define TESTS_SIM_PRODUCT_PATHS_NETWORK_H

#include <sys/param.h>

#include "tests/sim/product/paths/paths.h"

#define SECOND_MS UINT64_C(1000)
#define MINUTE_MS (60 * SECOND_MS)
#define HOUR_MS (60 * MINUTE_MS)
#define EXPECT(n, invariant, condition, format, ...)                                                         \
    SIM_CHECK((n)->sim, (invariant), (condition), "%s: " format, (n)->title, __VA_ARGS__)

enum {
    SERVERS = 3,
    SITES_MAX = 11,
    ROUTERS_MAX = 2 * SITES_MAX,
    FAULTS_MAX = 2,
    ALARMS_MAX = 128,
    TITLE_MAX = 128
};

/* The times within which the product must act. */
enum { LOSS_SHOWN_MS = 180000, LIMIT_SHOWN_MS = 600000, CLEARED_MS = 180000 };

/* What a dishonest member's data path does. */
enum lie { LIE_NONE, LIE_DEAF, LIE_MUTE, LIE_DEAF_MUTE, LIE_SHORT_ONLY, LIE_RANDOM, LIE_COUNT };

struct edge_router {
    struct host host;
    struct network *network;
    unsigned site;
    char identity[ADDR_TEXT_MAX];
    bool is_standby;          /* The WAN delivers its site's traffic to the other router. */
    uint64_t started_ms;      /* the end of its latest restart */
    uint64_t absent_until_ms; /* Its agent was stopped, so its own row may need attention. */
};

enum { TO_PEERS = 1, FROM_PEERS, BOTH_WAYS };

/* The WAN drops packets that are longer than the limit, between a site and one or all of the others. */
struct wan_fault {
    unsigned site, peers, directions, families;
    unsigned limit;
    bool is_dead;         /* The site reaches no key server either. */
    bool may_be_bypassed; /* The paths that revealed it may no longer be probed. */
    uint64_t began_ms, shown_ms, repaired_ms;
};

/* What was seen on the WAN, in one direction and address family. */
struct wan_path {
    uint64_t first_ms, last_ms; /* of the latest uninterrupted series of probes */
    bool has_worked;            /* during that series */
};

enum alarm_kind { ALARM_DEAD, ALARM_LOSS, ALARM_LIMIT, ALARM_OTHER };

/* It concerns either a router or a path. */
struct alarm {
    enum alarm_kind kind;
    const struct edge_router *router, *from, *to;
    bool is_problem; /* Health lists it. Otherwise it is from the list of branches or paths. */
    const char *cause, *detail;
    unsigned directions; /* that the text about a router names */
    unsigned size;       /* with ALARM_LIMIT */
};

struct alarms {
    struct rest_call health, branches, paths; /* They own the texts. */
    struct alarm list[ALARMS_MAX];
    size_t count;
    unsigned verified_sites; /* those with a router that is listed, but not as unverified */
};

struct network {
    struct sim *sim;
    const char *only;
    char title[TITLE_MAX];
    const char *protocol;
    unsigned families, site_count, router_count;
    struct edge_router routers[ROUTERS_MAX];

    unsigned loss;   /* per mille, of probes and of datagrams to and from key servers */
    unsigned spokes; /* the sites that have never had routes to each other */
    struct wan_fault faults[FAULTS_MAX];
    unsigned fault_count;
    struct edge_router *liar;
    enum lie lie;
    bool servers_unreachable;
    uint64_t unheard_until_ms; /* Reports may be missing, because no member could deliver any. */
    uint64_t changed_ms;       /* of the latest change to the group, which members adopt with its rekey */
    uint64_t disturbed_ms;     /* of the latest failover, restart or new site */

    struct wan_path paths[SITE_FAMILIES][SITES_MAX][SITES_MAX];
    uint64_t arrived_ms[SITE_FAMILIES][SITES_MAX][SITES_MAX]; /* of the latest probe on each path */
    uint64_t bytes[SITES_MAX], metered_ms; /* probe traffic in both directions, and since when */
    uint64_t ready_ms[SERVERS];
    unsigned looks;
};

static inline unsigned draw(struct network *n, uint64_t bound)
{
    return sim_below(n->sim, (uint32_t)bound);
}

static inline void advance(struct network *n, uint64_t duration_ms)
{
    sim_run(n->sim, n->sim->now_ms + duration_ms);
}

static inline bool has_bit(unsigned set, unsigned bit)
{
    return (set >> bit & 1) != 0;
}

static inline unsigned all_sites(const struct network *n)
{
    return (1U << n->site_count) - 1;
}

static inline bool is_of_pair(const struct wan_fault *f)
{
    return __builtin_popcount(f->peers) == 1;
}

static inline bool affects(const struct wan_fault *f, unsigned from, unsigned to)
{
    return ((f->directions & TO_PEERS) != 0 && from == f->site && has_bit(f->peers, to)) ||
           ((f->directions & FROM_PEERS) != 0 && to == f->site && has_bit(f->peers, from));
}

/* ---- network.c ---- */
void network_deploy(struct network *n);
void network_request(struct network *n, const char *method, const char *path, json_t *body);
void network_set(struct network *n, const char *setting, json_t *value);  /* of the group */
struct edge_router *network_add_router(struct network *n, unsigned site); /* It does not run yet. */
void network_start_routers(struct network *n);                            /* those that do not run */
void network_restart_agent(struct edge_router *router, uint64_t down_ms);
void network_fail_over(struct network *n);
void network_isolate_primary(struct network *n, uint64_t duration_ms); /* from the other servers */
/* Returns the length of the longest packet that the WAN carries now. */
unsigned network_limit(const struct network *n, unsigned family, unsigned from, unsigned to);
void network_send(struct sim_server *server, const struct endpoint *to, struct bytes datagram);

/* ---- alarms.c ---- */
/* The result borrows the texts. */
struct alarm alarms_parse(const struct network *n, const char *identity, const char *cause,
                          const char *detail);
void alarms_read(struct alarms *out, struct network *n, struct sim_server *server);
void alarms_close(struct alarms *alarms);

/* ---- verified.c ---- */
void verified_check(struct network *n, const struct alarms *alarms);

/* ---- oracle.c ---- */
void paths_oracle_start(struct network *n);
void paths_oracle_meter(struct network *n, unsigned site, const struct probe *probe);
void paths_oracle_see_probe(struct network *n, unsigned from, unsigned to, const struct probe *probe,
                            bool arrives);
unsigned paths_oracle_neighbours(const struct network *n, unsigned family,
                                 unsigned site); /* the sites that it probes */

#endif
