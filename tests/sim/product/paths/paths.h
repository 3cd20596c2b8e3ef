/* paths.h - runs that test the promise "Healthy means protected" for the paths between sites (sim --paths).
 *
 * The oracle knows the planted faults, watches the probes on the WAN, and reads the REST API. It uses none of the
 * code that assigns neighbours or judges paths.
 *
 *   alarms.c     reads the alarms from the API, and plants bugs in them
 *   oracle.c     every alarm has a fault, every fault has an alarm, and probes stay within their allowance
 *   network.c    the routers, the WAN and the operator's requests
 *   scenarios.c  what a seed does, and the names that --only accepts */
#ifndef TESTS_SIM_PRODUCT_PATHS_PATHS_H
#define TESTS_SIM_PRODUCT_PATHS_PATHS_H

#include "tests/sim/product/promise/promise.h"

int paths_seeds(const struct promise_options *options); /* returns the exit status */

#endif
