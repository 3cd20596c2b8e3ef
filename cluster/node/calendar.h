/* calendar.h - derives calendar time from the key servers' wall clocks. It performs no I/O.
 *
 * Cluster time (cluster_clock.h) never steps back, so an error in it is permanent. Calendar time is cluster
 * time plus a replicated offset, which the leader corrects in either direction. */
#ifndef CLUSTER_NODE_CALENDAR_H
#define CLUSTER_NODE_CALENDAR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { CALENDAR_TOLERANCE_MS = 5000, CALENDAR_CHECK_MS = 500 };

/* True if the clock has fallen back to a date before this software existed, as after a battery failure. */
bool calendar_clock_is_unset(uint64_t wall_ms, uint64_t calendar_ms);
/* Returns the step from calendar_ms to the median of the clocks that are set, or 0 if it is within the
 * tolerance. The current calendar breaks ties, so one wrong clock of two changes nothing. */
int64_t calendar_correction_ms(uint64_t calendar_ms, const uint64_t *walls_ms, size_t count);

#endif
