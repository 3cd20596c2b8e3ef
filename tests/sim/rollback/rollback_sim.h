/* rollback_sim.h - a model of cluster/rollback around the real Raft core, with simulated disks and links. It has
 * no cryptography or files, and its state is a hash chain, so thousands of seeds run in seconds.
 *
 *   rollback_server.c  one server: its disk, restarts and promises
 *   rollback_link.c    connections and clones
 *   rollback_world.c   messages, faults, membership and invariants
 *   rollback_sim.c     seeds and planted bugs */
#ifndef TESTS_SIM_ROLLBACK_ROLLBACK_SIM_H
#define TESTS_SIM_ROLLBACK_ROLLBACK_SIM_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/raft/first_word.h"
#include "cluster/raft/raft_node.h"

enum {
    SERVER_MAX = 5,
    LOG_MAX = 4096,
    LETTER_MAX = 4096,
    WRITE_MAX = RAFT_PENDING_MAX,
    ID_MAX = 64,
    ELECTION_MS = 300,
    SIGN_MS = 150,
    WORD_MS = 750,       /* FIRST_WORD_MS, scaled to the election timeout */
    CALL_MS = 4,         /* between connection attempts */
    TWIN_MS = 300,       /* a process heard within this time is alive, so a second one is a clone */
    TWIN_SURE_MS = 1000, /* a clone that is rejected for this long stops connecting */
    KEEP_MS = 3000,      /* between saves of the recorded promises */
    TOGETHER_MS = 700,   /* servers that are started together come up within this time */
    STEADY_MS = 600,     /* without faults, before and after a rollback */
    SNAPSHOT_EVERY = 40, /* entries */
    TRAILING = 8,
    STORM_MS = 14000,
    CALM_MS = 6000,
};

enum plant {
    PLANT_NONE,
    PLANT_ENTRIES,  /* only terms and votes are compared */
    PLANT_VOLATILE, /* recorded promises are not saved */
    PLANT_LAST,     /* the last stored entry is promised instead of the last acknowledged one */
    PLANT_ANSWERS,  /* a rolled-back server continues to take part */
    PLANT_VOTE,     /* terms and votes are not compared */
    PLANT_HASTY,    /* a server votes before its peers' first heartbeats */
    PLANT_NEWER,    /* the newer of two connections with one ID wins */
    PLANT_TRIES,    /* a rejected clone continues to connect */
    PLANT_MOVED,    /* a server votes from an uncommitted address */
    PLANT_INPLACE,  /* data that a failed sync left in memory counts as written */
    PLANT_COUNT,
};

struct entry {
    uint64_t term;
    enum raft_entry_kind kind;
    uint8_t data[256];
    size_t len;
};

struct state {
    uint64_t index, hash; /* of all commands up to there */
    uint8_t address[ID_MAX];
};

/* A command: that server has another address. */
struct move {
    uint64_t id, address;
};

/* What survives a crash. */
struct kept {
    uint64_t term, vote, first;
    size_t count;
    struct snapshot_meta snapshot;
    struct state state; /* at the snapshot */
    struct promise remembered[ID_MAX];
    unsigned home; /* its last committed address */
    struct entry entries[LOG_MAX];
};

struct write {
    uint64_t done_ms, first;
    size_t count;
    bool own_snapshot, install;
    struct snapshot_meta meta;
    struct state state;
};

struct server {
    struct sim *sim;
    unsigned at; /* the index of its identity, which a clone shares with its original */
    uint64_t id;
    unsigned place, address;
    struct server *with[SERVER_MAX]; /* the process of each identity that it is connected to */
    uint64_t twin_ms;                /* when it was rejected as a clone; 0 if it is not */
    unsigned twin_by;
    bool left, flawed; /* flawed: a sync failed, and its disk lacks what can be read */
    bool up, rolled_back, has_copy;
    uint64_t copied_ms, up_ms, back_ms, sign_ms, keep_ms;
    uint64_t outgrown_ms; /* when the first write after the copy completed, or 0 */
    struct raft_node *raft;
    struct state state;
    struct kept disk, copy, lacking;
    struct write writes[WRITE_MAX];
    size_t write_count;
    bool snapshotting;
    struct promise remembered[ID_MAX];
    struct first_word word;
    bool introduced[SERVER_MAX], spoke[SERVER_MAX]; /* spoke: since this server started */
    uint64_t heard_ms[SERVER_MAX], applied_there[SERVER_MAX];
};

struct letter {
    uint64_t at_ms;
    struct server *from, *to;
    bool sign, with_snapshot;
    struct promise own, of_you;
    uint64_t applied;
    struct state state;
    size_t len;
    uint8_t *body;
};

struct sim {
    uint64_t seed, random, now_ms, next_id, changed_ms; /* when a link changed or a server restarted */
    enum plant plant;
    unsigned count;
    bool calm, traced;
    struct server *patient; /* the server to roll back once the cluster is quiet, or NULL */
    uint64_t strike_ms;     /* if not 0, the time of that rollback, quiet or not */
    bool lost_unannounced;  /* A leader was rolled back by only the writes of its last heartbeat interval. */
    struct server servers[SERVER_MAX + 1]; /* the last slot is for the clone */
    uint64_t quiet_ms, clone_ms;           /* no faults until then; when the clone stops */
    struct letter letters[LETTER_MAX];
    size_t letter_count;
    bool cut[SERVER_MAX + 1][SERVER_MAX + 1]; /* by place: the clone has its own */
    uint64_t leader_of[LOG_MAX], hash_at[LOG_MAX];
    unsigned disk_ms;
    unsigned long commits, crashes, rollbacks, noticed, rejoined, installs, cloned, refused, moved, unsynced;
};

_Noreturn void sim_fail(const struct sim *sim, const char *what);
void sim_tell(const struct server *s, const char *format, ...)
    __attribute__((format(printf, 2, 3))); /* with --trace */
uint64_t sim_below(struct sim *sim, uint64_t bound);

/* ---- rollback_server.c ---- */
void server_tell(const struct server *s);
void server_boot(struct server *s);
void server_crash(struct server *s, bool in_order);
void server_take(struct server *s, const struct raft_node_update *update);
void server_settle(struct server *s); /* after each event: applies entries and takes snapshots */
void server_step(struct server *s);   /* what is due now */
void server_hear(struct server *s, const struct letter *letter);

void server_fail_sync(struct server *s);
void kept_copy(struct kept *to, const struct kept *from);

/* ---- rollback_link.c ---- */
void link_step(struct sim *sim);
void link_end(struct server *s); /* its process ends */
void clone_start(struct sim *sim, struct server *of);
void clone_stop(struct sim *sim);

/* ---- rollback_world.c ---- */
void world_open(struct sim *sim);
void world_run(struct sim *sim);
void world_close(struct sim *sim);
void world_send(struct server *s, const struct raft_node_message *message);
void world_sign(struct server *s, unsigned to);

#endif
