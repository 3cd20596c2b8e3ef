#include "gm-agent/member/time_watch.h"

#include <stdlib.h>

enum { WALL_STEP_MS = 1000 };

unsigned time_watch_sample(struct time_watch *watch, const struct datapath_counter counters[DP_COUNTER_COUNT],
                           const struct time_check *check, const struct clock *clock)
{
    const struct time_watch before = *watch;
    *watch = (struct time_watch){.has_sample = true,
                                 .sent = counters[DP_ENCRYPT].count,
                                 .received = counters[DP_DECAPS].count,
                                 .rejected = counters[DP_TIME_REPLAY].count,
                                 .early = check->early,
                                 .wall_offset_ms = clock_wall_ms(clock) - clock_mono_ms(clock)};
    if (!before.has_sample)
        return 0;
    const bool is_silent = watch->received == before.received;
    const bool stepped = llabs((long long)(watch->wall_offset_ms - before.wall_offset_ms)) > WALL_STEP_MS;
    watch->awaits_reply = is_silent && watch->sent > before.sent;
    return (watch->rejected > before.rejected ? TIME_DOUBT_BIT(TIME_DOUBT_REJECTED) : 0) |
           (watch->early > before.early ? TIME_DOUBT_BIT(TIME_DOUBT_EARLY) : 0) |
           (is_silent && before.awaits_reply ? TIME_DOUBT_BIT(TIME_DOUBT_UNANSWERED) : 0) |
           (stepped ? TIME_DOUBT_BIT(TIME_DOUBT_WALL_CLOCK) : 0);
}
