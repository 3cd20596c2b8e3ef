/* revocation.h - runs that test the promise "Revoked means out" (sim --revocation).
 *
 * The oracle is model.c (who is authorized), keyring.c (who holds which key) and oracle.c (deadlines and checks).
 * The rest drives the product:
 *
 *   seeds.c      runs each seed in its own process, and prints the summary
 *   run.c        one seed: the cluster, the first routers, random actions, and the wait for the last deadline
 *   actions.c    what an operator does with one request; actions.def lists these and the scenarios
 *   scenarios.c  faults, and procedures of several requests
 *   evictions.c  scenarios that disturb one eviction at a chosen moment
 *   conf_file.c  scenarios that reload ksd.conf
 *   change.c     turns a change into a REST request, and its success into a change of the model
 *   rest.c       runs a request through the product's router and operations
 *   party.c      a router: a gm-agent with one credential in one group
 *   pki.c        certificates and CRLs
 *
 * This header has the functions that the rest of the simulator calls. */
#ifndef TESTS_SIM_PRODUCT_REVOCATION_REVOCATION_H
#define TESTS_SIM_PRODUCT_REVOCATION_REVOCATION_H

#include "tests/sim/product/sim.h"

struct revocation_options {
    uint64_t first, last;
    bool trace;
    const char *only; /* Each run consists of this row of actions.def. NULL: of several random ones. */
    void (*reseed)(uint64_t seed); /* seeds OpenSSL's random numbers */
};

int revocation_seeds(const struct revocation_options *options); /* returns the exit status */
void revocation_applied(struct sim_server *server, const struct command *command,
                        const struct apply_result *result);
void revocation_send(struct sim_server *server, const struct endpoint *to, struct bytes datagram);

#endif
