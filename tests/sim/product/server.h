/* server.h - a simulated key server: its disk, its process, its shell. */
#ifndef TESTS_SIM_PRODUCT_SERVER_H
#define TESTS_SIM_PRODUCT_SERVER_H

#include "base/clock.h"
#include "base/rng.h"
#include "cluster/node/node.h"
#include "server/core/core.h"
#include "tests/sim/product/seen.h"

enum { SIM_PATH_MAX = 128 };

struct sim;
struct sim_server;

/* ---- disk ---- */

struct sim_undo { /* a write that no sync has covered yet */
    struct sim_undo *next;
    bool
        lost; /* its sync failed: it can be read until the power goes, and no later sync brings it to the disk */
    char path[SIM_PATH_MAX + 32]; /* then */
    int fd;
    uint64_t inode;
    uint64_t at;
    size_t len, had; /* octets there before */
    uint8_t *old;
};

struct sim_disk {
    struct disk ops;
    struct sim *sim;
    struct sim_undo *undo; /* newest first */
    int fails;             /* errno of every write; 0: none */
    int crash_after;       /* operations until the power goes; -1: never */
    int lose_after;        /* syncs until one fails and loses what it was to bring; -1: never */
    bool failed;           /* one did, in this life */
    bool dead;
    bool on_loop; /* The server is running and no disk job is, so a sync would block its event loop. */
};

/* ---- servers ---- */

struct cluster_loop {
    struct sim_server *server;
    struct cluster *cluster;
    cluster_loop_fn on_iteration, on_timer;
    uint64_t armed;                                                   /* number of the timer that counts */
    cluster_loop_fn work[DISK_WORKER_COUNT], done[DISK_WORKER_COUNT]; /* work is NULL for an idle worker. */
    bool started;
};

struct sim_server {
    struct sim *sim;
    int index;
    bool up, founder, dying, ready, stopping;
    uint32_t lifetime;
    unsigned boots; /* of its machine */
    struct addr addr;
    /* What cluster.advertise says. A clone has the values of its original, but another addr. */
    struct addr advertised;   /* the address, or what the name resolves to everywhere; family 0: addr */
    char name[HOST_TEXT_MAX]; /* empty: none */
    bool nonlocal_bind;       /* On its machine, bind() succeeds for every address. */
    char dir[SIM_PATH_MAX], key[SIM_PATH_MAX];
    char run_dir[SIM_PATH_MAX];              /* holds the log mark, and is emptied by a reboot */
    uint8_t node_id[NODE_ID_LEN];            /* from its first start on */
    uint8_t past[SIM_PAST_MAX][NODE_ID_LEN]; /* of those that were here before */
    unsigned past_count;
    bool gone; /* its machine is, with all that it had; another may come */
    int64_t mono_shift, wall_shift;
    uint64_t paused_until_ms;
    struct clock clock;
    struct rng_seeded seeded;
    struct rng rng;
    struct sim_disk disk;
    unsigned disk_delay_ms;
    unsigned sync_ms; /* added to a disk job for each of its syncs */
    struct ksd_config config;
    bool has_refused; /* the policy of its file was refused: this one */
    uint8_t refused[32];
    struct group_config file_group;  /* what its file says of the group, once it says anything */
    const struct level_build *build; /* NULL: the product's own */
    unsigned boots_seen;             /* of its process */
    struct cluster *cluster;
    struct core *core;
    struct cluster_loop *loop;
    struct raft_transport *transport;
    struct join_port *join;
    char token[JOIN_TOKEN_TEXT_MAX];
    struct endpoint join_at;
    bool join_may_fail;
    bool turning;
    uint64_t wake_ms; /* scheduled core_tick, simulated time */
    size_t jobs;      /* in the pool */
    /* the place in the log of the command that on_applied is called for */
    uint64_t at_index;
    uint32_t at_k;
    bool looked; /* at that command already */
    uint64_t hashed_index;
    uint64_t pseudotime_ms;              /* told, in all lives */
    enum clock_trust trust;              /* seen last */
    uint64_t trust_ms;                   /* since then */
    bool tells;                          /* a time, in this life */
    unsigned era;                        /* index into eras: whose time it told last */
    uint64_t back_ms;                    /* after a stop */
    unsigned pulls_told[SIM_MEMBER_MAX]; /* message 4 of different PULLs */
    uint64_t last_pull[SIM_MEMBER_MAX], last_offer[SIM_MEMBER_MAX];
    uint64_t contact_ms;       /* when it was ready last, in all lives */
    uint64_t lost_ms;          /* it says that it is in a minority, since then; 0: it does not */
    uint64_t waits_ms;         /* as lost_ms, but ignoring interruptions too short for its core to notice */
    uint64_t regained_ms;      /* when lost_ms was last cleared */
    uint64_t alone_ms;         /* no majority is within its reach, since then; 0: one is */
    uint64_t minority_answers; /* of its core, seen */
    bool owes[SIM_MEMBER_MAX]; /* served in a minority, and the log does not know it yet */
};

/* ---- disk.c ---- */
void sim_disk_init(struct sim_disk *disk, struct sim *sim);
void sim_disk_lose(
    struct sim_disk *disk); /* the power went: what was not synced is gone, wholly or in part */
void sim_disk_close(struct sim_disk *disk);
void sim_remove_tree(const char *dir);
void sim_copy_tree(const char *from, const char *to);

/* ---- shell.c ---- */
void shell_drop(struct sim_server *server); /* the process died; its disk jobs got somewhere or nowhere */
void shell_turn_soon(struct sim_server *server);
void shell_turn(struct sim_server *server);
struct test_join;
err_t shell_join_call(const struct test_join *join, unsigned delay_ms, struct bytes request,
                      uint8_t answer[JOIN_ANSWER_MAX], size_t *answer_len);
void shell_join_drop(struct sim_server *server);

/* ---- server.c ---- */
void server_init(struct sim *sim, int index);
bool server_boot(struct sim_server *server);
void server_crash(struct sim_server *server, bool power, uint64_t back_ms);
void server_stop(struct sim_server *server, uint64_t back_ms);       /* in order */
void server_revert(struct sim_server *server, const char *snapshot); /* after a power failure */
void server_close(struct sim_server *server);
void server_lose(struct sim_server *server);  /* the machine is gone for good */
void server_renew(struct sim_server *server); /* another one is in its place, which knows nothing */
void server_datagram(struct sim_server *server, const struct addr *from, struct bytes datagram);
err_t server_propose(struct sim_server *server, const struct command *command, cluster_done_fn done,
                     void *context);
struct core_ports server_ports(struct sim_server *server); /* server_ports.c */
uint64_t server_mono(const struct sim_server *server);
void server_step_clock(struct sim_server *server);
bool server_claims_primary(struct sim_server *server); /* as its core is told */

#endif
