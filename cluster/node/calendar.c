#include "cluster/node/calendar.h"

#include <stdlib.h>

#include "cluster/link/wall_clocks.h"

static const uint64_t earliest_ms = 1735689600000; /* 2025-01-01 */

bool calendar_clock_is_unset(uint64_t wall_ms, uint64_t calendar_ms)
{
    return wall_ms < earliest_ms && calendar_ms >= earliest_ms;
}

static int compare_times(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;
    return (left > right) - (left < right);
}

int64_t calendar_correction_ms(uint64_t calendar_ms, const uint64_t *walls_ms, size_t count)
{
    uint64_t votes[WALL_CLOCKS_MAX + 1];
    size_t vote_count = 0;
    for (size_t i = 0; i < count && i < WALL_CLOCKS_MAX; i++)
        if (!calendar_clock_is_unset(walls_ms[i], calendar_ms))
            votes[vote_count++] = walls_ms[i];
    if (vote_count % 2 == 0)
        votes[vote_count++] = calendar_ms;
    qsort(votes, vote_count, sizeof(votes[0]), compare_times);
    int64_t step_ms = (int64_t)(votes[vote_count / 2] - calendar_ms);
    return step_ms > CALENDAR_TOLERANCE_MS || step_ms < -CALENDAR_TOLERANCE_MS ? step_ms : 0;
}
