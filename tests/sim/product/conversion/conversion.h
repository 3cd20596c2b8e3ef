/* conversion.h - runs that start on the data of a release before 0.7.0 (sim --conversion). They test this promise:
 *
 *   The cluster starts as soon as a majority of its servers run, whichever crash, lose power or stay down. Until a
 *   server has applied the conversion, it is not ready, is not primary, and hands out no keys. Every server converts
 *   the same state at the same log index, exactly once, and nothing that was committed is lost. A server that stayed
 *   down catches up later. The conversion hides no rollback or long stop: no sender ID repeats under one key.
 *
 *   old_data.c  creates the stopped cluster
 *   run.c       starts it, and crashes servers at each stage of the conversion
 *   oracle.c    checks the promise
 *
 * Sets of servers and of members have one bit for each. */
#ifndef TESTS_SIM_PRODUCT_CONVERSION_CONVERSION_H
#define TESTS_SIM_PRODUCT_CONVERSION_CONVERSION_H

#include "tests/sim/product/promise/promise.h"

enum { CONVERTED_LEVEL = 7, CONVERSION_AGENTS = 3, BARRED_MEMBER = 0, STAYS_DOWN_MS = 1000000000 };

enum conversion_phase { PHASE_FORMING, PHASE_OLD_RELEASE, PHASE_THIS_BUILD };

struct committed_data {
    unsigned members, barred;
};

struct conversion {
    enum conversion_phase phase;
    struct cmd_rekey first_keys;           /* the only keys of the old data */
    struct committed_data committed;       /* by the old release, and not rolled back */
    uint64_t index;                        /* of the conversion, once a server has applied it */
    struct host agents[CONVERSION_AGENTS]; /* the first members of the old data, after a restart */
};
extern struct conversion conversion; /* Each seed runs in its own process. */

static inline struct addr conversion_member_addr(unsigned member)
{
    return addr_v4(10, 1, 30, (uint8_t)(1 + member));
}

static inline unsigned conversion_all_servers(const struct sim *sim)
{
    return (1U << sim->server_count) - 1;
}

/* ---- run.c ---- */
int conversion_seeds(const struct promise_options *options); /* returns the exit status */
void conversion_start(struct sim *sim, unsigned servers);
void conversion_crash(struct sim *sim, unsigned servers, bool power);
unsigned conversion_leaders(const struct sim *sim);

/* ---- old_data.c ---- */
void old_data_create(struct sim *sim);
void old_data_applied(struct sim_server *server, const struct command *command,
                      const struct apply_result *result);

/* ---- oracle.c ---- */
void conversion_applied(struct sim_server *server, const struct command *command,
                        const struct apply_result *result);
void conversion_stepped(struct sim_server *server);
void conversion_sent(struct sim_server *server, const struct endpoint *to, struct bytes datagram);
void conversion_installed(struct host *agent);
void conversion_expect_started(struct sim *sim, unsigned servers);
void conversion_expect_keys(struct sim *sim);

#endif
