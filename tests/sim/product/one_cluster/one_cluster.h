/* one_cluster.h - runs that test the promise "One cluster" (sim --one-cluster).
 *
 * The oracle watches what servers apply, what members give to their data paths, and what the REST API answers:
 *
 *   oracle_log.c      no two servers of a cluster commit different logs, and the cluster commits when it must
 *   oracle_keys.c     members talk, never return to a predecessor, and reopen no replay window and no nonce
 *   oracle_harm.c     no traffic is lost and the group is not reset without a cause
 *   oracle_servers.c  health agrees with the facts (also through promise/health.c), and removed or replaced
 *                     servers stop acting
 *
 * The rest drives the product:
 *
 *   run.c         one seed: the first cluster, its group and members, and one or two rows of scenarios.def
 *   machines.c    what happens to key servers, and what an operator does with them
 *   branches.c    the members
 *   membership.c  concurrent membership commands, removed servers, and outages
 *   succession.c  restores, recoveries, rehearsals and failover drills
 *   clones.c      copies of a server
 *   reboots.c     rolling reboots, power cuts, and starts from disk snapshots
 *   replacement.c the replacement of all servers
 *   pauses.c      pauses of all servers, and of members */
#ifndef TESTS_SIM_PRODUCT_ONE_CLUSTER_ONE_CLUSTER_H
#define TESTS_SIM_PRODUCT_ONE_CLUSTER_ONE_CLUSTER_H

#include "tests/sim/product/promise/promise.h"

int one_cluster_seeds(const struct promise_options *options); /* returns the exit status */

#endif
