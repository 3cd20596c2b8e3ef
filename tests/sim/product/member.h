/* member.h - a simulated member: a gm-agent, or a router (router.h). */
#ifndef TESTS_SIM_PRODUCT_MEMBER_H
#define TESTS_SIM_PRODUCT_MEMBER_H

#include "base/rng.h"
#include "gm-agent/member/agent.h"
#include "tests/sim/product/router.h"
#include "tests/sim/product/seen.h"

struct sim;
struct sim_server;
struct thief;

/* ---- members ---- */

struct sim_member {
    struct sim *sim;
    int index;
    bool up;
    uint32_t lifetime;
    struct addr addr;
    struct rng_seeded seeded;
    struct rng rng;
    struct gm_config config;
    struct agent agent;
    struct agent_effects effects;
    uint64_t wake_ms;
    int64_t mono_shift;
    uint64_t began_ms;      /* without keys: a start, or cleared by its operator */
    unsigned registrations; /* of all lives */
    unsigned seen;          /* agent.stats.registrations that are counted in it */
    bool has_out;
    uint32_t out_spi;
    struct router *router;  /* NULL: it is a gm-agent */
    struct thief *thief;    /* NULL: nobody has put it out */
    uint64_t deadline_ms;   /* of its revocation */
    bool unsure;            /* it is being put out or let in again, and the answer is not there */
    bool live;              /* has had keys since it came up */
    uint32_t told_seq;      /* of the newest rekey that it knew when it had registered */
    bool outdated;          /* its keys are of a server that was cut off and did not know the newest rekey */
    uint64_t outdated_ms;   /* since then */
    uint64_t away_until_ms; /* without a network, now or before */
    uint64_t behind_ms;     /* when it last lacked a rekey that was already active */
    uint64_t paused_until_ms;
    uint64_t shown;                  /* hash of its keys, as traced */
    bool lacks_ppk;                  /* The group requires one, so it must never get keys. */
    const struct sim_server *holder; /* of its IKE SA, if it has registered with G-IKEv2 since its start */
    uint32_t holder_lifetime;
    uint64_t orphaned_ms; /* when the holder died; 0: it has not */
};

/* ---- member.c ---- */
void member_init(struct sim *sim, int index);
void member_start(struct sim_member *member);
void member_restart(struct sim_member *member);
void member_clear(struct sim_member *member);                     /* by its operator */
void member_unknown_spi(struct sim_member *member, uint32_t spi); /* It has dropped a packet with that SPI. */
void member_datagram(struct sim_member *member, const struct addr *from, bool cast, struct bytes datagram);
/* Without a network for so long; asleep: its programs stand still, too. */
void member_lose(struct sim_member *member, uint64_t for_ms, bool asleep);
void member_keys(const struct sim_member *member, struct sim_keys *out); /* now */
const char *member_kind(const struct sim_member *member);
const struct rekey_listen *member_listen(const struct sim_member *member); /* NULL: it is down */
const struct registration *member_registration(const struct sim_member *member);
/* For router.c: what effects are to an agent. */
void member_send(struct sim_member *member, const struct endpoint *to, struct bytes datagram);
void member_compute(struct sim_member *member, const struct mm_job *job, uint64_t job_id);
void member_wake_at(struct sim_member *member, uint64_t at_ms); /* simulated time */
bool member_listens(const struct sim_member *member, const struct endpoint *group);
void member_close(struct sim_member *member);

#endif
