/* estate.h - the clusters, machines and branches of a one-cluster run, and the functions that its files share.
 * Sets of machines, branches and clusters have one bit for each. */
#ifndef TESTS_SIM_PRODUCT_ONE_CLUSTER_ESTATE_H
#define TESTS_SIM_PRODUCT_ONE_CLUSTER_ESTATE_H

#include "tests/sim/product/one_cluster/one_cluster.h"
#include "tests/sim/product/promise/health.h"

/* The times within which the product must act. */
enum {
    COMMIT_WITHIN_MS = 30000,   /* A cluster commits after its servers are running and connected. */
    TALK_WITHIN_MS = 300000,    /* All members talk after the last fault. */
    NOTICE_WITHIN_MS = 15000,   /* Health reflects a server that is unreachable or rejects registrations. */
    RETIRE_WITHIN_MS = 30000,   /* A removed server that reaches the cluster stops serving. */
    FENCE_WITHIN_MS = 120000,   /* A replaced server that its successor reaches is reported, or stopped. */
    HEALTHY_WITHIN_MS = 720000, /* Health recovers. It remembers a failed registration for ten minutes. */
    BACKUP_SLACK_MS = 10000,    /* by which a backup may look newer than its state */
    SHORT_SID_LOSS_MS =
        60000, /* Traffic may be lost for this long in the one case that oracle_harm.c allows. */
};

enum {
    LOOK_MS = 1000, /* between two checks */
    CLUSTERS_MAX = 12,
    KEYS_MAX = 512,
    INDEX_MAX = 8192,
    PACKETS_MAX = 32768,
    SENDER_IDS_MAX = 4096,
    UNLISTED = SIM_SERVER_MAX - 1, /* the machine that is in no member's server list */
    NONE = -1,
    WHY_MAX = 160,
};

enum { NEEDS_PEERS = 1, NEEDS_NAMES = 2, NEEDS_REPLAY = 4, NEEDS_GCM = 8, NEEDS_REPORTS = 16 };

struct known_cluster {
    unsigned predecessors;
    unsigned members; /* the branches whose registration is part of its history */
    bool rehearsal;
    bool was_isolated;       /* The rehearsal started where it could not reach production. */
    bool forked;             /* A majority has lost committed entries that another server still has. */
    const char *doubt;       /* why it cannot know who has its current keys and sender IDs; NULL: it can */
    uint64_t log[INDEX_MAX]; /* a hash of the first command at each index; 0: none was seen */
};

struct machine {
    int cluster;    /* NONE: the machine is empty */
    bool removed;   /* The operator knows that it is. */
    bool uncertain; /* A request to remove it has an unknown outcome, or it has a clone. */
    enum join_role role;

    /* The oracle's view. A time is 0 while its condition does not hold. */
    uint64_t confirmed_ms;               /* the latest at which a quorum can have confirmed its state */
    uint64_t missing_ms[SIM_SERVER_MAX]; /* since when it has had no working peer on that machine */
    uint64_t retired_ms;                 /* since when it has been able to learn of its removal */
    uint64_t outvoted_ms;   /* since when a successor with most of the members has been able to reach it */
    uint64_t rival_ms;      /* since when it has been able to reach a predecessor that serves a member */
    bool rebooted;          /* It has lost power, and has not been ready since. */
    uint64_t report_due_ms; /* It has stopped without a quorum, and may report that until then. */
    uint64_t applied_index, configuration;
    uint32_t lifetime; /* of the process that those two belong to */
};

struct known_tek {
    uint32_t spi;
    bool is_cbc;
    unsigned clusters;                  /* that have had it in their state */
    uint64_t latest_us[SIM_MEMBER_MAX]; /* the highest pseudotime at which each branch has accepted it */
    uint64_t
        kept_lead_us[SIM_MEMBER_MAX]; /* what each branch knew when it lost power; 0 once it is checked */
};

struct branch {
    struct estate *estate;
    int index;
    struct host host;
    struct endpoint servers[SIM_SERVER_MAX]; /* as configured */
    size_t server_count;
    uint8_t state_file[LEARNED_LEN_MAX];
    size_t state_len;
    uint32_t registrations;
    int cluster;   /* of its latest registration; NONE */
    unsigned left; /* the predecessors of all clusters with which it has registered */

    /* What its data path was told: */
    struct known_tek *accepts[TEK_TABLE_MAX], *sends;
    size_t accept_count;

    uint64_t late_ms[SIM_MEMBER_MAX]; /* since when it has dropped each sender as late; 0: it does not */
};

struct backup_copy {
    int cluster;
    struct bytes file;
    unsigned members;
};

struct estate {
    struct sim *sim;
    const char *scenario;
    struct known_cluster *clusters[CLUSTERS_MAX];
    int cluster_count, current;
    int judged; /* the cluster whose health was compared last */
    struct machine machines[SIM_SERVER_MAX];
    int listed; /* Members list the machines below this one. */
    struct branch branches[SIM_MEMBER_MAX];
    int branch_count;
    bool gdoi_only, named;
    struct backup_copy first_backup; /* from before any member registered; only for the first scenario */
    bool undisturbed;                /* Members must talk and the current cluster must be healthy, always. */
    unsigned steady;                 /* the members that must lose no traffic to each other */
    unsigned unseen_resets;          /* Justified resets that no member has noticed yet. */
    uint64_t frozen_until_ms;        /* The clocks of all servers are stopped until then. */
    unsigned sid_bits;               /* 0 with AES-CBC */
    bool has_default_replay;
    bool has_wrong_clocks;    /* The wall clocks of the servers have been stepped. */
    bool had_power_cut;       /* Too few servers kept their power to vouch for the history. */
    uint64_t loss_allowed_ms; /* what remains of SHORT_SID_LOSS_MS */
    void (*on_reconfigured)(struct estate *estate, int leader); /* may be NULL */

    struct known_tek teks[KEYS_MAX];
    size_t tek_count;
    struct sent_packet {
        const struct known_tek *tek;
        uint64_t pseudotime_us;
    } packets[PACKETS_MAX];
    size_t packet_count;
    struct sender_id_use {
        uint32_t spi, sid, boots;
        int branch;
    } sender_ids[SENDER_IDS_MAX];
    size_t sender_id_count;
    struct host visitor; /* a router without any history */
    int visited;
};

#define EXPECT(estate, invariant, condition, format, ...)                                                    \
    SIM_CHECK((estate)->sim, (invariant), (condition), "%s: " format, (estate)->scenario, __VA_ARGS__)

static inline unsigned draw(struct estate *estate, unsigned bound)
{
    return sim_below(estate->sim, bound);
}

static inline int count_of(unsigned set)
{
    return __builtin_popcount(set);
}

static inline bool succeeded(const struct rest_call *call)
{
    return call->status / 100 == 2;
}

/* ---- run.c ---- */
void run_during(struct estate *estate, uint64_t duration_ms);
int draw_one(struct estate *estate, unsigned set); /* NONE if it is empty */
unsigned draw_some(struct estate *estate, unsigned set);
uint64_t draw_delay_ms(struct estate *estate, unsigned max_ms); /* Short delays are the most likely. */
void run_settle(
    struct estate *estate); /* ends a scenario: empties all other machines and checks the result */
#define SCENARIO(name, weight, needs) void play_##name(struct estate *estate);
#include "tests/sim/product/one_cluster/scenarios.def"

/* ---- machines.c ---- */
unsigned machines_of(const struct estate *estate, int cluster); /* without the removed ones */
unsigned machines_running(const struct estate *estate, unsigned set);
unsigned machines_voting(const struct estate *estate); /* in the current cluster */
unsigned machines_empty(const struct estate *estate);  /* among those that members list */
bool machines_connected(const struct estate *estate, unsigned a, unsigned b);
int machines_leader(const struct estate *estate, unsigned set); /* NONE */
void machines_crash(struct estate *estate, unsigned set, bool power);
void machines_start(struct estate *estate, unsigned set);
void machines_pause(struct estate *estate, unsigned set, uint64_t duration_ms, bool clock_stops);
void machines_erase(struct estate *estate, unsigned set);
void machine_prepare(struct estate *estate, int machine);
int machine_begin_cluster(struct estate *estate, int machine, int predecessor); /* returns the cluster */
bool machine_join(struct estate *estate, int machine, int by, enum join_role role);
void machines_await_ready(struct estate *estate, int cluster);
void machines_grow(struct estate *estate, int cluster, int size);
/* Cuts these ends of the network off from the others. Cuts add up. */
void network_split(struct estate *estate, unsigned machines, unsigned branches);
void network_heal(struct estate *estate);
/* The call lasts until the process ends. It takes the body, which may be NULL. */
struct rest_call *request_start(struct estate *estate, int machine, const char *method, const char *path,
                                json_t *body);
struct rest_call *request(struct estate *estate, int machine, const char *method, const char *path,
                          json_t *body); /* waits for the answer, for a limited time */
const char *node_path(const uint8_t id[NODE_ID_LEN], const char *action, char out[PATH_TEXT_MAX]);
struct backup_copy request_backup(struct estate *estate, int cluster);

/* ---- membership.c ---- */
/* Removes the nodes that no machine runs, and notes which machines the cluster no longer lists. */
void membership_reconcile(struct estate *estate);

/* ---- succession.c ---- */
int succession_recover(struct estate *estate, int machine); /* returns the new cluster */
/* G-IKEv2 carries no receipts, so only the operator can confirm a group without other members. */
void succession_accept_without_receipts(struct estate *estate, int cluster);

/* ---- branches.c ---- */
void branches_open(struct estate *estate, const char *protocol);
void branches_list_servers(struct estate *estate, unsigned machines); /* and restarts all members */
unsigned branches_all(const struct estate *estate);
unsigned branches_of(const struct estate *estate, int cluster); /* by their latest registration */
bool branch_is_active(const struct branch *branch);
void branches_stop(struct estate *estate, unsigned set);
void branches_restart(struct estate *estate, unsigned set);
void branches_restart_during(struct estate *estate, unsigned set, unsigned duration_ms);
void branches_hear(struct sim_server *server, const struct endpoint *to, struct bytes datagram);
bool visitor_gets_keys(struct estate *estate, int machine);
extern const char branch_secret[];

/* ---- oracle_log.c ---- */
void log_applied(struct sim_server *server, const struct command *command, const struct apply_result *result);
void log_stepped(struct sim_server *server);
int expect_commit(struct estate *estate, const char *when); /* returns the machine that did */
void expect_one_side(struct estate *estate, unsigned side, uint64_t duration_ms); /* of a partition */

/* ---- oracle_keys.c ---- */
void keys_note_state(struct estate *estate, const struct sim_server *server);
void keys_registered(struct branch *branch, int cluster);
void keys_lose_power(const struct branch *b);
void keys_installed(struct branch *branch, const struct datapath_state *state);
bool keys_all_talk(const struct estate *estate, unsigned branches, char why[WHY_MAX]);
unsigned keys_untimely(const struct branch *to); /* the branches whose packets are outside its window */
void keys_look(struct estate *estate);
void expect_talk(struct estate *estate, const char *when);

/* ---- oracle_harm.c ---- */
void harm_history_lost(struct estate *estate);
void harm_servers_stop(struct estate *estate, unsigned set, bool power); /* before they do */
void harm_server_removed(struct estate *estate);                         /* while it may be unreachable */
void harm_servers_fail(struct estate *estate); /* They stop, are cut off or are removed. */
void harm_servers_pause(struct estate *estate, uint64_t duration_ms);
void harm_server_stepped(struct estate *estate, unsigned machine);
void harm_reset_committed(struct estate *estate, int cluster);
void harm_check_reset(const struct branch *branch);
void harm_check_traffic(struct estate *estate);

/* ---- oracle_servers.c ---- */
void servers_note_facts(struct estate *estate); /* Call it when a fault ends: the next may follow at once. */
void servers_look(struct estate *estate);
void servers_compare_health(struct estate *estate);
void expect_healthy(struct estate *estate);
void expect_honest_backup(struct estate *estate, int machine);
void expect_retired(struct estate *estate); /* Removed and outvoted servers serve nobody. */

#endif
