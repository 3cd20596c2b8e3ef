/* promise.h - what the runs that test one of the product's promises (revocation/, one_cluster/, outage/, paths/) share.
 *
 *   seeds.c   runs each seed in its own process, and prints the summary
 *   rest.c    runs a request through the product's router and operations
 *   host.c    a machine that runs the gm-agent core, and its path to the key servers
 *   probes.c  its data path for path probes
 *   replay.c  its anti-replay check, and time notices
 *   servers.c forms a cluster
 *   resets.c  notices group resets at the members, and finds them in the servers' log
 *   backup.c  the backup key, restoring a backup, and recovering a server
 *   health.c  the oracle for "Healthy means protected", which paths/ extends; see health.h
 *   health_log.c  its check of the problems that the servers log
 *
 * Such a run brings its own members and checks, in place of member.c and check.c. */
#ifndef TESTS_SIM_PRODUCT_PROMISE_PROMISE_H
#define TESTS_SIM_PRODUCT_PROMISE_PROMISE_H

#include <jansson.h>

#include "api/route.h"
#include "gm-agent/datapath/packet/time_check.h"
#include "tests/sim/product/sim.h"

enum { PATH_TEXT_MAX = 128, MILLION = 1000000 };

/* Loops over the numbers of the bits in a set. */
#define EACH(i, set)                                                                                         \
    for (unsigned rest_##i = (set), i; rest_##i != 0 && ((i) = (unsigned)__builtin_ctz(rest_##i), true);     \
         rest_##i &= rest_##i - 1)

enum rest_row {
#define ROUTE(name, ...) ROW_##name,
#include "api/routes.def"
#undef ROUTE
    ROW_COUNT
};

struct promise_options {
    uint64_t first, last;
    bool trace;
    const char *only;              /* the action or scenario of every run; NULL: random ones */
    void (*reseed)(uint64_t seed); /* seeds OpenSSL's random numbers */
    enum sim_plant plant;
};

struct rest_call {
    const char *method;
    char path[PATH_TEXT_MAX];
    const char *query; /* follows the path; NULL: the usual one */
    json_t *request;   /* may be NULL */
    struct sim_server *server;
    bool done;
    unsigned status;
    json_t *response;
    uint8_t *file;
    size_t file_len;
    uint64_t position; /* orders calls as the log does; set by sim_promise.answered */
    bool running;      /* inside the operation's run function */
};

struct sim_promise {
    const char *option;                     /* of the command line */
    const struct op_def *const *operations; /* by enum rest_row */
    void (*run)(struct sim *sim, const char *only);
    void (*applied)(struct sim_server *server, const struct command *command,
                    const struct apply_result *result);
    void (*send)(struct sim_server *server, const struct endpoint *to, struct bytes datagram);
    void (*answered)(struct rest_call *call);
    void (*stepped)(struct sim_server *server); /* after each of its events; may be NULL */
    void (*proposed)(struct sim_server *server, const struct command *command); /* may be NULL */
};

/* What a host's firewall drops of the datagrams that it sends to key servers. */
enum host_filter { FILTER_NONE, FILTER_ALL, FILTER_ALL_BUT_ACKS };

struct host_replay {
    struct group_clock clock;
    struct timed_key {
        struct tek_replay terms;
        uint64_t lead_us, lag_us;
    } keys[TEK_TABLE_MAX]; /* for each of host.keys.in */
    uint64_t lag_end_ms;   /* by the host's monotonic clock; 0: no key has a lag */
    struct time_check check;
    uint64_t sampled; /* check.heard at the last sample */
    bool has_dropped; /* since then */
};

struct host;
struct host_ops {
    bool (*reaches)(const struct host *host, const struct sim_server *server);
    void (*observe)(struct host *host); /* after each step of the agent */
    void (*install)(struct host *host); /* The data path has new instructions. */
    /* True if the WAN delivers a probe to this router of the destination's LAN. NULL: always. */
    bool (*carries)(const struct host *from, const struct host *to, const struct probe *probe);
    void (*probed)(struct host *host, struct probe_round *round); /* before the agent sees it; may be NULL */
};

struct host {
    struct sim *sim;
    const struct host_ops *ops;
    void *context;
    bool running;
    uint32_t boots;  /* of the agent */
    uint8_t reboots; /* of the machine */
    uint64_t wake_ms, paused_until_ms;
    uint64_t lost_ms; /* by how much its monotonic clock is behind simulated time */
    int drift_ppm;    /* of that clock */
    struct gm_config config;
    struct rng_seeded seeded;
    struct rng rng;
    struct agent agent;
    struct agent_effects effects;
    enum host_filter filter;
    unsigned latency_ms;       /* of its link to the key servers, in each direction */
    unsigned loss;             /* per mille, likewise */
    uint64_t unlucky_until_ms; /* Until then, the link happens to lose all of its Main Mode messages. */
    bool servers_replaced;     /* All its configured servers are new, so it may discard its state file. */
    struct bytes handover;     /* from the previous agent, for host_start; may be empty */
    struct receipt receipt;    /* on its disk while the agent is stopped */
    uint32_t kernel_spi;       /* of an outbound SA that has outlived its agent, with its counter; 0: none */

    /* For probes.c: */
    struct site site; /* as its agent reports it; without networks, the agent learns of no site */
    struct prefix lans[SITE_FAMILIES]; /* that the WAN routes to it */
    bool lacks_uplink;                 /* Its routes to other sites lead through its LAN. */
    struct probe arrivals[PROBE_ARRIVAL_MAX];
    size_t arrival_count;

    struct host_replay replay;

    /* For health.c: */
    struct sim_keys keys; /* in its data path */
    uint32_t last_spi;    /* of the latest key that it has sent with; 0: none */
    uint32_t new_spi;     /* of the latest key that its data path got */
    uint64_t new_key_ms;  /* when that was */
    unsigned setbacks;    /* how often it has stopped, lost its key or failed to reach a server */
    unsigned failures[SIM_SERVER_MAX]; /* attempts that reached the server, since it last got keys */
};

/* ---- seeds.c ---- */
/* Returns true if every seed passes or, with a planted bug, if one seed finds it. */
bool promise_seeds(const struct sim_promise *promise, const struct promise_options *options);
void tally(const char *what, const char *detail); /* counts an action or a case for the summary */
bool tally_has(const char *what, const char *detail);

/* ---- rest.c ---- */
struct api_options rest_options(struct sim_server *server); /* valid until the next event */
void rest_start(struct rest_call *call);
void rest_close(struct rest_call *call);
const char *rest_route_name(enum rest_row row);
bool rest_route_writes(enum rest_row row);

/* ---- host.c ---- */
/* Gives the host the settings of an enrolled agent. */
void host_configure(struct host *host, struct endpoint local, const char *group, bool gikev2);
void host_start(struct host *host, struct bytes state_file); /* which may be empty */
void host_stop(struct host *host);
void host_step(struct host *host, struct agent_event event);
/* Delivers a server's datagram if it is for this host and can reach it. */
void host_offer(struct host *host, const struct sim_server *from, const struct endpoint *to,
                struct bytes datagram);
bool host_has_contact(const struct host *host, const struct sim_server *server); /* in both directions */
bool host_accepts(const struct host *host, uint32_t spi);
bool host_fails_to_register(const struct host *host);
/* Before a check fails: notes if a second agent has the host's address, which identifies a known failure. */
void host_note_second_agent(const struct host *host, const struct host *other);
static inline uint64_t host_mono_ms(const struct host *host)
{
    return (host->sim->now_ms - host->lost_ms) * (uint64_t)((int64_t)MILLION + host->drift_ppm) / MILLION;
}
/* Returns the simulated time at which the host's monotonic clock reaches mono_ms. */
static inline uint64_t host_sim_ms(const struct host *host, uint64_t mono_ms)
{
    const uint64_t rate = (uint64_t)((int64_t)MILLION + host->drift_ppm);
    return (mono_ms * MILLION + rate - 1) / rate + host->lost_ms;
}

/* ---- probes.c ---- */
enum { PROBES_IPV4 = 1, PROBES_FULL_LEN = 1422 };
/* Families are numbered by site_family_index. */
struct site_address probes_address(unsigned family, unsigned lan, unsigned router);
/* Gives a host its site in a set of families, from the next start of its agent. The host must not be freed. */
void probes_attach(struct host *host, unsigned families, unsigned lan, unsigned router);
void probes_complete(struct host *host, struct probe_round *round);

/* ---- replay.c ---- */
enum { TIME_NOTICE_MS = 3000 }; /* After a clock fault, a time notice has corrected a late sender. */
void replay_install(struct host *host, const struct datapath_state *state);
void replay_expect_default(const struct host *host); /* All its keys have a new installation's window. */
const struct tek_replay *replay_terms(const struct host *host, uint32_t spi); /* zeroed if it lacks the key */
uint64_t replay_time_us(const struct host *host, uint32_t spi);         /* of the packets that it sends */
uint64_t replay_checked_time_us(const struct host *host, uint32_t spi); /* with which it compares packets */
/* These two judge only the time of a packet, not whether the receiver has its key. */
bool replay_passes(const struct host *to, uint32_t spi, uint64_t sent_us);
bool replay_drops(const struct host *from, const struct host *to);
void replay_receive(const struct host *from, struct host *to); /* one packet of IPv4 traffic */
void replay_receive_notice(const struct host *from, struct host *to, const struct probe *probe);
void replay_sample(struct host *host); /* once a second, unless the host is stopped or paused */

/* ---- servers.c ---- */
void servers_deploy(struct sim *sim, unsigned count);

/* ---- resets.c ---- */
void resets_open(struct sim *sim);
/* Call it after each step. True if this member is the first to see a reset, which deletes the group's KEK. */
bool resets_notice(const struct host *host);
/* True if the member, which has no KEK, is the first to see the deletion of all TEKs but the newest. */
bool resets_notice_in_band(const struct host *host);
void resets_expect_logged(const struct host *host); /* once for each reset */

/* ---- backup.c ---- */
void backup_key_install(struct sim_server *server);
err_t backup_restore(struct sim_server *server, struct bytes file); /* into its empty directory */
err_t backup_recover(struct sim_server *server);                    /* from its own; it must be stopped */

#endif
