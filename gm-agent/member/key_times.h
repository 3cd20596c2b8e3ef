/* key_times.h - the pseudotime of each TEK (docs/design/decisions/0058-pseudotime.md).
 * 
 * The group clock follows the key server in both directions, but the time under a TEK never runs backwards.
 * When the group clock steps back, every TEK that may have been used keeps the difference as its lead. */
#ifndef GM_AGENT_MEMBER_KEY_TIMES_H
#define GM_AGENT_MEMBER_KEY_TIMES_H

#include <stddef.h>

#include "gm-agent/datapath/packet/group_clock.h"

/* Keys are remembered after they expire, because a key server that was paused offers them again. */
enum { KEY_TIMES_MAX = 64 };

struct key_time {
    uint32_t spi;
    bool held; /* It has never been used, and must not be used until key_times_release. */
    uint64_t lead_us;
};

struct key_times {
    struct key_time keys[KEY_TIMES_MAX]; /* most recently noted first */
    size_t count;
    bool rebooted; /* The next step forward only makes up for the downtime, and keeps the leads. */
};

/* Call it before a key is used. hold applies only to a key that is new. Returns true if the key is held. */
bool key_times_note(struct key_times *times, uint32_t spi, bool hold);
void key_times_release(struct key_times *times);
bool key_times_has(const struct key_times *times, uint32_t spi);
/* An unknown key has no lead and is not held. */
struct key_time key_times_get(const struct key_times *times, uint32_t spi);

/* These wrap group_clock_push and group_clock_pull, and return the step. A clock that is ahead by at most
 * tolerance_us slows down instead of stepping back. */
int64_t key_times_push(struct key_times *times, struct group_clock *clock, uint64_t server_us,
                       uint64_t now_ms);
int64_t key_times_pull(struct key_times *times, struct group_clock *clock, uint64_t server_us,
                       uint64_t tolerance_us, uint64_t sent_ms, uint64_t now_ms);

#endif
