/* outage.h - runs that test the promise "The network outlives its key servers" (sim --outage).
 *
 * The oracle watches what members give to their data paths and what status says. It knows nothing of the key
 * schedule.
 *
 *   oracle_flows.c   every pair of members exchanges traffic, in an outage for at least the reserve
 *   oracle_claims.c  traffic stops at the stated time, and health agrees with the facts
 *
 * The rest drives the product:
 *
 *   run.c         one seed: the cluster and its outages
 *   choices.c     what a seed varies, and the names that --only accepts
 *   operations.c  the group's policy, and the key operation that precedes an outage
 *   incidents.c   a reboot, a pause or a wrong wall clock of all servers
 *   sites.c       the members
 *   bugs.c        planted bugs */
#ifndef TESTS_SIM_PRODUCT_OUTAGE_OUTAGE_H
#define TESTS_SIM_PRODUCT_OUTAGE_OUTAGE_H

#include "tests/sim/product/promise/promise.h"

int outage_seeds(const struct promise_options *options); /* returns the exit status */

#endif
