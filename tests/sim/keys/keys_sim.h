/* keys_sim.h - one run of keys_sim.c: who is in it, and what its files do for each other. */
#ifndef TESTS_SIM_KEYS_KEYS_SIM_H
#define TESTS_SIM_KEYS_KEYS_SIM_H

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/apply/ks_apply.h"
#include "cluster/keys/rekey_draft.h"
#include "gm-agent/datapath/packet/tek_table.h"
#include "proto/wire/vendor_id.h"
#include "tests/sim/fail.h"
#include "tests/sim/settings.h"

enum {
    MEMBERS = 8,
    STEP_MS = 250,
    SHORT_TEK_S = 2700,
    JITTER_MS = 5000,   /* of registrations after a deletion */
    REGISTER_MS = 1500, /* one takes at most so long */
    ROUTER_CHANGE_S = 30,
    CALLS = 256,
    SENDERS = 4096,
    SHRUNK_MS = 150000, /* a new beginning, and the rekey behind it */
    SPARE_MS = 3000,    /* a deletion and the registration behind it */
    GREEDY = 4,         /* which member is, in every third run */
    WAIT_MAX_MS = 20 * 60 * 1000,
};

struct member {
    unsigned index;
    bool up, router;
    bool greedy;              /* it registers all the time */
    uint64_t waits_since_ms;  /* it was told to wait for sender ids; 0: it has some, or asked for none */
    uint64_t unread_until_ms; /* see there */
    uint32_t early_spi; /* It registered while two TEKs were waiting, and got no delay for this first one. */
    bool
        late; /* a router that missed the first copy of a deletion, by which alone it changes its key, is unread until it hears of it */
    struct tek_table teks;
    bool has_kek;
    uint8_t kek_spi[KEK_SPI_LEN];
    uint64_t kek_end_ms;
    uint32_t seq;
    uint64_t register_ms; /* UINT64_MAX: not planned */
    uint64_t settled_ms;  /* it has keys since; UINT64_MAX: none */
    uint16_t sid_bits;
    uint32_t first_sid;
    uint16_t sid_count;
    unsigned registration; /* of all, the one that gave it these ids */
};

struct sender {
    uint32_t spi, sid;
    unsigned registration; /* each counts from 0 */
};

struct push {
    struct rekey_draft *draft;
    unsigned copies; /* sent so far */
    uint64_t next_ms;
    bool had[MEMBERS];
    bool heard;    /* by all who were there when it began */
    bool repeated; /* not by the first copy */
};

/* A copy of the data directory: the log as it was. */
struct copy {
    uint8_t *log;
    size_t len;
    uint64_t stamp_ms; /* the last time that it knows */
};

/* The key server's process and disk. */
struct past {
    bool lone;    /* this run has restarts and copies */
    uint8_t *log; /* all commands */
    size_t len, cap;
    struct copy copies[2];
    bool down;
    uint64_t up_ms, stamp_ms;
    bool doubts, marked; /* at its start: it does not know all that it did; it knows that it went back */
};

struct sim {
    uint64_t seed;
    bool trace;
    bool alike; /* All members are gm-agents. */
    const char *plant;
    struct ks_state state;
    struct wrap_key wrap;
    struct rng_seeded seeded;
    struct rng rng;
    uint64_t start_ms, now_ms;
    struct group_config config;
    struct member members[MEMBERS];
    struct past past;
    struct push push;                              /* the one going on: draft NULL if none */
    struct push_content calls[CALLS], cuts[CALLS]; /* of the notices, by sequence number */
    uint64_t notice_ms;
    unsigned notice_round;
    struct sender senders[SENDERS];
    size_t sender_count;
    uint16_t places[SENDERS];  /* where some of them stand, by key and id */
    uint64_t shrunk_ms;        /* the latest edit that left room for fewer keys */
    uint64_t cleared_until_ms; /* Members register until then after all keys were deleted. */
    uint64_t gap_until_ms;     /* all keys were deleted, as told: nobody promises anything */
    unsigned pairs, made, registrations;
    const char *why;
    char text[200];
};

/* keys_sim.c */
uint32_t below(struct sim *s, uint32_t bound);
void say(const struct sim *s, const char *format, ...) __attribute__((format(printf, 2, 3)));
const struct ks_group *group_of(const struct sim *s);
err_t apply(struct sim *s, struct command *c, struct apply_result *result);
err_t apply_only(struct sim *s, struct command *c);

/* keys_member.c */
void restart(struct sim *s, struct member *m); /* it has no keys, and comes soon */
void do_register(struct sim *s, struct member *m);
void take_push(struct sim *s, struct member *m, const uint8_t *kek_spi, const struct push_content *content);
void check(struct sim *s); /* what must hold */

/* keys_server.c: what is due, and what is on its way to members */
void serve(struct sim *s);

/* keys_past.c */
void past_note(struct sim *s, const struct command *c); /* into the log */
void past_act(struct sim *s);
bool past_is_down(struct sim *s); /* nobody is served */
void past_close(struct sim *s);

/* keys_operator.c */
void act(struct sim *s);
void set_config(struct sim *s);  /* what s->config says */
void set_entries(struct sim *s); /* other ones into s->config; the same for the suite */
void set_suite(struct sim *s);

#endif
