/* upstream_sim.h - one run of upstream_sim.c: two key servers that are none of one cluster, and members of both. */
#ifndef TESTS_SIM_UPSTREAM_UPSTREAM_SIM_H
#define TESTS_SIM_UPSTREAM_UPSTREAM_SIM_H

#define RIG_PLAIN
#include "gm-agent/datapath/packet/tek_table.h"
#include "tests/sim/fail.h"
#include "tests/sim/settings.h"
#include "tests/unit/server/member.h"

enum { MEMBERS = 6, STEP_MS = 250, LIFE_S = 600, MEMBER_NET = 14, MEMBER_FIRST = 20 };

/* Datagrams whose first copy did not arrive, by the sum of their octets: the latest ones. */
struct sim_lost {
    uint32_t sums[16];
    size_t count;
};

struct sim_member {
    unsigned index;
    bool here;       /* registered; else there */
    bool first_here; /* the first server of its list */
    struct rig_member m;
    struct tek_table teks;
    uint64_t kek_expires_ms;
    uint64_t register_ms;
    uint64_t settled_ms; /* it has keys since; 0: none */
    uint64_t overdue_ms; /* when it last sent with a TEK that its server considered expired, or 0 */
    uint32_t moved_spi;  /* the TEK that awaited activation when the member last changed sides, or 0 */
    struct sim_lost lost;
    bool by_minority; /* the server that it registered with had no quorum */
    bool forgotten;   /* and died with that: the cluster sends it no rekey */
};

struct sim {
    uint64_t seed;
    bool trace;
    const char *plant;
    struct rng_seeded seeded;
    struct rng rng;
    struct rig *here, *there;
    struct upstream_source source;
    struct sim_member members[MEMBERS];
    uint64_t now_ms;
    uint64_t cut_until_ms;      /* nothing passes between the two */
    uint64_t minority_until_ms; /* ours has no quorum */
    uint64_t apart_until_ms;    /* the two sides need not read each other */
    uint64_t gap_until_ms;      /* nor anybody anybody */
    struct sim_lost lost;       /* between the two */
    bool follows;               /* as the commands say that were committed */
    bool asks;                  /* an operator waits: this server registers there, and keeps nothing */
    uint32_t known[64];         /* SPIs of theirs, the latest */
    size_t known_count;
    unsigned pairs, taken, registrations;
    const char *why;
    char text[200];
};

uint32_t below(struct sim *s, uint32_t bound);
void say(const struct sim *s, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Is this the first copy of these octets, and lost? The next one arrives. */
bool is_lost(struct sim *s, struct sim_lost *lost, struct bytes datagram);

/* upstream_member.c */
void member_move(struct sim *s, struct sim_member *m, bool here); /* it registers soon, with the other one */
void member_act(struct sim *s, struct sim_member *m);
void check_members(struct sim *s); /* do they read each other? */

#endif
