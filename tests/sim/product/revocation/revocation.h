/* revocation.h - runs that test the promise "Revoked means out" (sim --revocation).
 *
 * The oracle is model.c (who is authorized), keyring.c (who holds which key), oracle.c (deadlines and checks)
 * with receipts.c (what a restore may undo), protection.c (cleartext) and harm.c (needless resets, lost traffic and
 * silent evictions).
 * The rest drives the product:
 *
 *   revocation.c connects the run to the simulator (promise/promise.h)
 *   run.c        one seed: the cluster, the first routers, random actions, and the wait for the last deadline
 *   actions.c    what an operator does with one request; actions.def lists these and the scenarios
 *   scenarios.c  faults, and procedures of several requests
 *   restore.c    scenarios that restore a backup or recover an old server
 *   evictions.c  scenarios that disturb one eviction at a chosen moment
 *   crls.c       what CAs revoke, and the routes by which their CRLs arrive
 *   routine.c    scenarios of routine work: renewals, address leases and retired groups
 *   conf_file.c  scenarios that reload ksd.conf
 *   status.c     the facts for the health oracle (promise/health.h), and its scenarios
 *   change.c     turns a change into a REST request, and its success into a change of the model
 *   party.c      a router: a gm-agent with one credential in one group
 *   pki.c        certificates and CRLs
 *
 * This header has the functions that the rest of the simulator calls. */
#ifndef TESTS_SIM_PRODUCT_REVOCATION_REVOCATION_H
#define TESTS_SIM_PRODUCT_REVOCATION_REVOCATION_H

#include "tests/sim/product/promise/promise.h"

int revocation_seeds(const struct promise_options *options); /* returns the exit status */

#endif
