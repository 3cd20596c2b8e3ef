/* sim.h - the whole product in one process and on one seeded scheduler: key servers (server/core/core over the
 * real cluster with its write-ahead log and store on files), members (gm-agent/member/agent), and between them a
 * network, disks and clocks that fail. Nothing sleeps and nothing is random but by the seed: the same seed is
 * the same run.
 *
 *   sim.c     time: events in order, randomness, violations
 *   disk.c    struct disk over files: crashes that tear and lose writes, full, broken
 *   shell.c   cluster_loop.h and the join port for a simulated loop
 *   link.c    raft_transport.h: connections between servers
 *   net.c     datagrams between servers and members
 *   server.c  a server: boot, crash; server_ports.c: ports of its core
 *   member.c  a member: agent and a recording data path; router.c, one that behaves as routers do
 *   chaos.c   what goes wrong when
 *   split.c   a run with a split and nothing else
 *   wan.c     a run with slow disks or a slow link
 *   upgrade.c servers of two builds, and what must hold among them
 *   operator.c a run with an operator who does all he may; operator_acts.c, operator_edit.c
 *   gikev2.c  G-IKEv2 members in any run; check_gikev2.c, plant_gikev2.c
 *   promise/  runs that test a promise, with their own members and checks: revocation/, one_cluster/, outage/, paths/,
 *             conversion/
 *   editors.c people who change the policy by acts, instead of client.c
 *   client.c  operators whose calls are recorded; linear.c judges them
 *   check.c   what must always hold, with check_wire.c, check_minority.c,
 *             check_time.c, check_end.c, check_traffic.c; seen.h is its memory
 *   plant.c   breaks it on purpose, with plant_keys.c
 */
#ifndef TESTS_SIM_PRODUCT_SIM_H
#define TESTS_SIM_PRODUCT_SIM_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "base/event.h"
#include "tests/sim/product/check.h"
#include "tests/sim/product/gikev2.h"
#include "tests/sim/product/linear.h"
#include "tests/sim/product/link.h"
#include "tests/sim/product/member.h"
#include "tests/sim/product/plant.h"
#include "tests/sim/product/seen.h"
#include "tests/sim/product/server.h"
#include "tests/sim/settings.h"

enum {
    SIM_ERA_MAX = 64,
    SIM_END_MAX = SIM_SERVER_MAX + SIM_MEMBER_MAX,
    SIM_TEK_S = 24,
    SIM_KEK_S = 60,
    SIM_PERIOD_MS = SIM_TEK_S * 500, /* a rekey at half of the TEK's life */
    SIM_RETRANSMIT_S = 1,
    SIM_RETRANSMITS = 3,
    SIM_ACTIVATION_S = 2,
    SIM_STORM_MS = 30000,
    SIM_CALM_MS = 2 * SIM_PERIOD_MS + 10000,
    SIM_SHIPPED_CALM_MS = 120000, /* Agents with their default timers have found a server again. */
    SIM_LINK_SILENT_MS = 3000,
    SIM_STALE_PRIMARY_MS =
        5000, /* until a primary without contact has noticed it: what was under way may be old */
    SIM_ALONE_LOOK_MS = 100,
    SIM_MINORITY_AFTER_MS = 3000, /* no service without a quorum before */
    SIM_MINORITY_LIFETIMES = 2,   /* of the TEK, where the configuration does not say how long */
    SIM_CORE_LOOK_MS = 1200,      /* until a core has noticed how its contact is */
    SIM_OBJECTS = 3,              /* groups that the operators work on */
};
#define SIM_GROUP "G1"
static const uint32_t sim_group_number = 3333;
static const uint64_t sim_epoch_ms = 1700000000000u; /* wall clock at the begin */

struct sim;
struct sim_operator;
struct sim_editor;
struct sim_act {
    uint8_t id[POLICY_CHANGE_ID_LEN];
    uint64_t revision; /* 0: it was refused */
};
struct thief;
struct sim_promise;
struct world;
struct estate;
struct trial;
struct network;

/* ---- time ---- */

/* live: else only free what arg holds. */
typedef void (*sim_fn)(struct sim *sim, void *arg, bool live);

struct sim_event {
    uint64_t at_ms, order;
    sim_fn fn;
    void *arg;
    int end;           /* which server or member it is for; -1: nobody's */
    uint32_t lifetime; /* of that one; 0: any */
};

struct sim {
    uint64_t seed;
    enum sim_plant plant;
    bool trace;
    uint64_t now_ms, order, random, digest;
    uint64_t start_ms; /* the cluster was formed */
    struct sim_event *heap;
    size_t heap_count, heap_cap;
    char dir[SIM_PATH_MAX];
    struct sim_server servers[SIM_SERVER_MAX];
    unsigned server_count;
    struct sim_member members[SIM_MEMBER_MAX];
    unsigned member_count;
    struct sim_link links[SIM_SERVER_MAX][SIM_SERVER_MAX]; /* [lower][higher] */
    struct sim_uplink uplinks[SIM_END_MAX];
    bool cut[SIM_END_MAX][SIM_END_MAX];                    /* one way */
    unsigned split_side; /* ends by bit: a split that no healing ends before split_until_ms */
    uint64_t split_until_ms;
    uint64_t
        frozen_until_ms; /* The machine of all servers is paused until then, and keeps their connections. */
    uint32_t serve_s; /* cluster.minority_serve_s */
    bool calm;
    bool quiet;                 /* a run of split.c */
    bool wan;                   /* a run of wan.c */
    bool mixed;                 /* of two builds: upgrade.c */
    int stays;                  /* the server that is never upgraded; -1: none */
    uint32_t level;             /* of the cluster, by the log; 0: never raised */
    bool by_file;               /* groups and keys come from the configuration of the first server */
    unsigned loss, dup, mangle; /* per mille, of datagrams */
    unsigned delay_ms;
    uint64_t healed_ms;
    unsigned readiness_changes; /* of all servers */
    struct group_config group;
    struct config_psk psk;
    struct sim_gikev2 gikev2;

    /* what must hold */
    struct sim_commit *commits;
    size_t commit_count, commit_cap;
    struct sim_hash *hashes; /* of the state, by applied index */
    size_t hash_cap;
    struct {
        uint64_t term, id;
    } leaders[SIM_TERM_MAX]; /* in order of election, because terms can jump; ID 0: unused */
    uint8_t primary_of[SIM_TERM_MAX][NODE_ID_LEN];
    uint32_t epoch;
    uint64_t epoch_ms; /* when its first server had it */
    struct sim_push pushes[SIM_PUSH_MAX];
    size_t push_count;
    uint64_t other_pushes[SIM_OTHER_PUSH_MAX]; /* hashes of those of other groups, which go to the same multicast address: a ring */
    size_t other_push_count;
    uint32_t group_seq;
    bool reset_may_skip; /* A rollback has been suspected since the last group reset. */
    uint32_t group_id;
    uint64_t pseudotime_base_ms, pushed_us;
    int64_t pseudotime_low, pseudotime_high; /* to simulated time */
    int64_t eras[SIM_ERA_MAX];               /* likewise: the first time, and those that were begun anew */
    unsigned era_count;
    struct sim_spi spis[2 * SIM_PUSH_MAX];
    size_t spi_count;
    struct sim_sid sids[SIM_SID_MAX];
    size_t sid_count;
    uint32_t sid_restarts; /* with a key after one that needed no ids */
    uint64_t sid_next;
    struct signing_record *signing[SIM_SIGNING_MAX]; /* by version */
    uint32_t secret_generation;
    struct sim_secret secrets[SIM_SECRET_MAX];
    size_t secret_count;
    unsigned registered[SIM_SERVER_MAX][SIM_MEMBER_MAX]; /* committed, by server */
    unsigned served[SIM_MEMBER_MAX];                     /* by a minority, committed afterwards */
    bool member_of[SIM_MEMBER_MAX];                      /* of the group, by the log */

    /* operators */
    struct sim_client *clients;
    struct linear_history history[SIM_OBJECTS];
    struct sim_value *values; /* of the objects after each command that changed one */
    size_t value_count, value_cap;
    struct sim_counts counts;

    /* a run with editors.c */
    bool edits;
    bool power_cuts;
    struct sim_editor *editors;
    struct sim_act *acts; /* of known outcome */
    size_t act_count;
    uint64_t acts_made;

    /* a run of operator.c */
    struct sim_operator *op; /* NULL: it is none */
    uint64_t left_out;       /* acts, by number */
    struct sim_use uses[SIM_USE_MAX];
    size_t use_count;
    struct sim_record records[SIM_RECORD_MAX];
    size_t record_count;

    /* a run that tests a promise */
    const struct sim_promise *promise; /* NULL: it is none */
    struct world *revocation;
    struct estate *one_cluster;
    struct trial *outage;
    struct network *paths;
    bool keeps_log; /* Servers that start take no snapshots. */
};

/* In a run that lasts many minutes, the servers exchange fewer heartbeats. */
static inline bool sim_is_long(const struct sim *sim)
{
    return sim->op != NULL || sim->promise != NULL;
}

static inline bool sim_has_lab_timers(const struct sim *sim)
{
    return sim->op == NULL && !settings_are(SETTINGS_SHIPPED);
}

/* ---- sim.c ---- */

/* Something that must hold does not: prints seed and text, ends the process with exit status 3. */
_Noreturn void sim_violation(struct sim *sim, const char *invariant, const char *format, ...)
    PRINTF_LIKE(3, 4);
#define SIM_CHECK(sim, invariant, condition, ...)                                                            \
    do {                                                                                                     \
        if (!(condition))                                                                                    \
            sim_violation((sim), (invariant), __VA_ARGS__);                                                  \
    } while (0)
void sim_trace(struct sim *sim, const char *format, ...) PRINTF_LIKE(2, 3);
/* Adds a datagram, a peer message or a disk write to the digest that ends a trace. */
void sim_trace_output(struct sim *sim, struct bytes output);

uint64_t sim_random(struct sim *sim);
uint32_t sim_below(struct sim *sim, uint32_t bound); /* 0 .. bound - 1 */
static inline bool sim_chance(struct sim *sim, unsigned per_mille)
{
    return sim_below(sim, 1000) < per_mille;
}
uint64_t sim_hash(const void *data, size_t len, uint64_t before);
uint8_t *sim_copy(struct bytes b);
void *sim_alloc(size_t size); /* zeroed; never NULL */

/* end: -1, a server's index, or sim_member_end. */
void sim_at(struct sim *sim, uint64_t at_ms, int end, sim_fn fn, void *arg);
/* The same, also when that one has died and come back since. */
void sim_at_any(struct sim *sim, uint64_t at_ms, int end, sim_fn fn, void *arg);
bool sim_step(struct sim *sim, uint64_t until_ms); /* one event; false: none is due by then */
void sim_run(struct sim *sim, uint64_t until_ms);
static inline int sim_member_end(int member)
{
    return SIM_SERVER_MAX + member;
}

/* One seed from begin to end; violations end the process. */
struct sim_how {
    uint64_t seed;
    enum sim_plant plant;
    bool trace;
    bool by_operator;  /* a run of operator.c */
    uint64_t left_out; /* its acts that are not done, by number */
    bool edits;        /* a run with editors.c */
    bool wan;          /* a run of wan.c */
    bool power_cuts;   /* The operator's servers all lose power at times. */
    bool gikev2;       /* with G-IKEv2 members */
};
void sim_seed(const struct sim_how *how, struct sim_counts *total, uint64_t *digest);
void sim_make_dir(struct sim *sim);
/* Blocks until it is one of the cluster. Not for events. */
void sim_join(struct sim *sim, struct sim_server *server, struct sim_server *by);
#define SIM_UNTIL(sim, condition)                                                                            \
    do {                                                                                                     \
        uint64_t limit_ = (sim)->now_ms + 30000;                                                             \
        while (!(condition) && sim_step((sim), limit_)) {                                                    \
        }                                                                                                    \
        SIM_CHECK((sim), "formation", (condition), "never: %s", #condition);                                 \
    } while (0)
struct endpoint sim_cast_group(void); /* where rekeys by multicast go */

/* ---- chaos.c ---- */
void chaos_begin(struct sim *sim);
void chaos_heal(struct sim *sim);

/* ---- split.c ---- */
void split_draw_sides(struct sim *sim);
bool split_is_same_side(const struct sim *sim, int a, int b);
void split_run(struct sim *sim);

/* ---- wan.c ---- */
void wan_run(struct sim *sim);

/* ---- upgrade.c ---- */
void upgrade_init(struct sim *sim);
void upgrade_begin(struct sim *sim);
void upgrade_before_join(struct sim_server *server, const struct sim_server *by);
void upgrade_boot(struct sim_server *server);
void upgrade_applied(struct sim_server *server, const struct command *command, const struct apply_result *result);
void upgrade_committed(struct sim *sim, const struct command *command);
void upgrade_end(struct sim *sim);

/* ---- editors.c ---- */
void editors_begin(struct sim *sim);
void editors_set_group(struct sim_server *server, struct group_config *config); /* as the only group */
void editors_applied(struct sim_server *server, const struct command *command, const struct apply_result *result);

/* ---- client.c ---- */
void client_begin(struct sim *sim);
void client_applied(struct sim *sim, const struct command *command, const struct apply_result *result,
                    uint64_t index);
void client_finish(struct sim *sim);
const char *client_object(unsigned object);

/* The registration in MEMBER_REGISTERED and MEMBER_ADMITTED; NULL in any other command. */
static inline const struct cmd_member_registered *command_registration(const struct command *command)
{
    if (command->type == CMD_MEMBER_ADMITTED)
        return &command->u.member_admitted.registered;
    return command->type == CMD_MEMBER_REGISTERED ? &command->u.member_registered : NULL;
}

#endif
