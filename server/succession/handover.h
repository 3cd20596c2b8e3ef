/* handover.h - the time after a restore in which agents keep sending with the lost cluster's TEK, because other
 * members have yet to find this cluster. It starts when the first member asks to register, and again with
 * each merged receipt. */
#ifndef SERVER_SUCCESSION_HANDOVER_H
#define SERVER_SUCCESSION_HANDOVER_H

#include "server/core/context.h"

/* Returns 0 if the group is not in its handover. */
uint64_t handover_left_ms(const struct core *core, const struct ks_group *group);

#endif
