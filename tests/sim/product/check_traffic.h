/* check_traffic.h - what an operator may expect of his group, whatever he did. */
#ifndef TESTS_SIM_PRODUCT_CHECK_TRAFFIC_H
#define TESTS_SIM_PRODUCT_CHECK_TRAFFIC_H

#include "tests/sim/product/sim.h"

/* Every moment. False: something is not as it should be, which may be for a message that is on its way; sure: then it ends the run. */
bool traffic_look(struct sim *sim, bool sure);
void traffic_end(struct sim *sim); /* all is calm for long */
/* Returns the time from which a member that is revoked now must be unable to read the traffic. */
uint64_t traffic_revocation_deadline_ms(const struct sim *sim);
/* The member has just registered. */
void traffic_registered(struct sim_member *member);
/* A datagram has come to a member, or one for it was lost. */
void traffic_fate(struct sim *sim, int member, struct bytes datagram, bool came);

#endif
