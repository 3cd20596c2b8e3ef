/* convert.h - what a rise from a level below SERVICE_LEVEL changes in the replicated state.
 *
 * Stored logs contain such rises to every level, so the results must never change. */
#ifndef CLUSTER_CONVERSION_CONVERT_H
#define CLUSTER_CONVERSION_CONVERT_H

#include "cluster/state/ks_write.h"

/* The state already has its new level. E_NO_MEMORY. */
err_t convert_state(struct ks_apply *a, uint32_t from_level);

#endif
