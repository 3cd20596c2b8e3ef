/* memory_sim.h - key servers that are put back to old disks: Raft's core, its disks and links, and what the servers remember of each other's word.
 * Quick, so that thousands of seeds run in seconds: no ciphers, no files, no state but a chain of hashes. One seed is one run.
 *
 *   memory_server.c  one server: its disk, its writes, its life, its promises
 *   memory_link.c    connections, clones
 *   memory_world.c   letters, faults, members, what must hold
 *   memory_sim.c     seeds and planted bugs */
#ifndef TESTS_SIM_MEMORY_MEMORY_SIM_H
#define TESTS_SIM_MEMORY_MEMORY_SIM_H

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
    WORD_MS = 750,       /* as FIRST_WORD_MS to the product's time-out of elections */
    CALL_MS = 4,         /* between two calls */
    TWIN_MS = 300,       /* heard within: it lives, and another process of its id is a clone */
    TWIN_SURE_MS = 1000, /* refused for so long, a clone calls nobody any more */
    KEEP_MS = 3000,      /* between two writes of what a server remembers */
    TOGETHER_MS = 700,   /* servers that are switched on at once come within that */
    STEADY_MS = 600,     /* undisturbed, around the moment at which a disk is put back */
    SNAPSHOT_EVERY = 40, /* entries */
    TRAILING = 8,
    STORM_MS = 14000,
    CALM_MS = 6000,
};

enum plant {
    PLANT_NONE,
    PLANT_ENTRIES,  /* only terms and votes are compared */
    PLANT_VOLATILE, /* what is remembered is not on disk */
    PLANT_LAST,     /* the last entry is told, and not the last that a leader heard of */
    PLANT_ANSWERS,  /* who went back goes on taking part */
    PLANT_VOTE,     /* terms and votes are not compared */
    PLANT_HASTY,    /* it votes before all others have spoken */
    PLANT_NEWER,    /* of two with one identity the newer connection counts */
    PLANT_TRIES,    /* a refused clone goes on calling */
    PLANT_MOVED,    /* a new address has a vote */
    PLANT_INPLACE,  /* what a failed sync left in memory is taken for written */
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
    unsigned home; /* its address as a leader committed it last */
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
    unsigned at; /* whose identity it has; a clone has that of its original */
    uint64_t id;
    unsigned place, address;
    struct server *with[SERVER_MAX]; /* the process of each identity that it is connected to */
    uint64_t twin_ms;                /* refused since then for a process that was there first; 0: it is not */
    unsigned twin_by;
    bool left, flawed; /* flawed: a sync failed, and its disk lacks what can be read */
    bool up, went_back, has_copy;
    uint64_t copied_ms, up_ms, back_ms, sign_ms, keep_ms;
    struct raft_node *raft;
    struct state state;
    struct kept disk, copy, lacking;
    struct write writes[WRITE_MAX];
    size_t write_count;
    bool snapshotting;
    struct promise remembered[ID_MAX];
    struct first_word word;
    bool introduced[SERVER_MAX], spoke[SERVER_MAX]; /* spoke: since it was started */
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
    uint64_t seed, random, now_ms, next_id, changed_ms; /* a link or a life changed */
    enum plant plant;
    unsigned count;
    bool calm, traced;
    struct server *patient; /* whose disk is put back as soon as all is quiet; NULL: nobody's */
    uint64_t strike_ms;     /* then it is, whatever goes on; 0: see above */
    struct server servers[SERVER_MAX + 1]; /* behind the last one: the clone */
    uint64_t quiet_ms, clone_ms;           /* no faults before; the clone is stopped */
    struct letter letters[LETTER_MAX];
    size_t letter_count;
    bool cut[SERVER_MAX + 1][SERVER_MAX + 1]; /* by place: the clone has its own */
    uint64_t leader_of[LOG_MAX], hash_at[LOG_MAX];
    unsigned disk_ms;
    unsigned long commits, crashes, put_back, noticed, rejoined, installs, cloned, refused, moved, unsynced;
};

_Noreturn void sim_fail(const struct sim *sim, const char *what);
void sim_tell(const struct server *s, const char *format, ...)
    __attribute__((format(printf, 2, 3))); /* with --trace */
uint64_t sim_below(struct sim *sim, uint64_t bound);

/* ---- memory_server.c ---- */
void server_tell(const struct server *s);
void server_boot(struct server *s);
void server_crash(struct server *s, bool in_order);
void server_take(struct server *s, const struct raft_node_update *update);
void server_settle(struct server *s); /* behind each event: applies, snapshots */
void server_step(struct server *s);   /* what is due now */
void server_hear(struct server *s, const struct letter *letter);

void server_fail_sync(struct server *s);
void kept_copy(struct kept *to, const struct kept *from);

/* ---- memory_link.c ---- */
void link_step(struct sim *sim);
void link_end(struct server *s); /* its process ends */
void clone_start(struct sim *sim, struct server *of);
void clone_stop(struct sim *sim);

/* ---- memory_world.c ---- */
void world_open(struct sim *sim);
void world_run(struct sim *sim);
void world_close(struct sim *sim);
void world_send(struct server *s, const struct raft_node_message *message);
void world_sign(struct server *s, unsigned to);

#endif
