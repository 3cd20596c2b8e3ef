/* time_watch.h - finds reasons in the traffic to ask the key server for the pseudotime. A member cannot see
 * that its own clock stood still, as it does in a paused virtual machine, and its packets are dropped elsewhere.
 * Pure. */
#ifndef GM_AGENT_MEMBER_TIME_WATCH_H
#define GM_AGENT_MEMBER_TIME_WATCH_H

#include "base/clock.h"
#include "gm-agent/datapath/datapath.h"

enum { TIME_WATCH_MS = 1000 }; /* between samples */

enum time_doubt {
    TIME_DOUBT_REJECTED,   /* Packets were outside the window. */
    TIME_DOUBT_EARLY,      /* Packets were ahead of the clock. */
    TIME_DOUBT_UNANSWERED, /* The member sends, and receives nothing. */
    TIME_DOUBT_WALL_CLOCK, /* The wall clock was stepped, as it is after a pause. */
    TIME_DOUBT_COUNT,
};
#define TIME_DOUBT_BIT(doubt) (1U << (doubt))

/* Starts zeroed. */
struct time_watch {
    bool has_sample, awaits_reply;
    uint64_t sent, received, rejected, early;
    uint64_t wall_offset_ms;
};

/* Returns the doubts that have arisen since the previous sample, as a set of TIME_DOUBT_BIT. */
unsigned time_watch_sample(struct time_watch *watch, const struct datapath_counter counters[DP_COUNTER_COUNT],
                           const struct time_check *check, const struct clock *clock);

#endif
