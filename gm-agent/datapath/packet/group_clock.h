/* group_clock.h - the group's pseudotime as a member keeps it. It is driven by the monotonic clock alone, and
 * these functions never turn it back: a clock that is ahead runs slower. A rekey may have been delayed, so its
 * pseudotime is only a lower bound, whereas an answer is no older than its request. gm-agent/member/gm_time.h
 * handles a clock that is far ahead. Pure. */
#ifndef GM_AGENT_DATAPATH_PACKET_GROUP_CLOCK_H
#define GM_AGENT_DATAPATH_PACKET_GROUP_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

enum { GROUP_CLOCK_SLEW = 8 }; /* runs slower by one part in so many while it is ahead */

struct group_clock {
    bool set;
    uint64_t base_us;  /* pseudotime at base_ms, microseconds */
    uint64_t base_ms;  /* monotonic, milliseconds */
    uint64_t ahead_us; /* still to be absorbed since base_ms */
};

/* Microseconds; 0 when it was never set. */
uint64_t group_clock_us(const struct group_clock *clock, uint64_t now_ms);
/* told_us was written by the key server between asked_ms and now_ms. Returns by how much it differs from what
 * the clock said, in microseconds (0 the first time). */
int64_t group_clock_pull(struct group_clock *clock, uint64_t told_us, uint64_t asked_ms, uint64_t now_ms);
/* told_us was written at some time before now_ms. Returns by how much the clock was moved forward. */
int64_t group_clock_push(struct group_clock *clock, uint64_t told_us, uint64_t now_ms);

#endif
