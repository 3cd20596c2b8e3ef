/* wall_clocks.h - the wall clocks of the key servers beside each other: which one is off, and by how much. Pure. */
#ifndef CLUSTER_LINK_WALL_CLOCKS_H
#define CLUSTER_LINK_WALL_CLOCKS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    WALL_SEND_INTERVAL_MS = 2000, /* between two messages with the time */
    WALL_FRESH_MS = 10000,        /* a clock that was not told for so long is not known */
    WALL_OFF_MS = 60000,          /* so far from the others a clock is wrong */
    WALL_RIGHT_MS = 30000,        /* and right again within this */
    WALL_CLOCKS_MAX = 32,         /* of one comparison */
    WALL_TEXT_MAX = 32,           /* bytes with NUL */
};

/* What a server told of its wall clock. */
struct wall_clock {
    int64_t ahead_ms;   /* of ours */
    uint64_t wall_ms;   /* as reported */
    uint64_t at_ms;     /* monotonic; 0: never */
    bool offset_logged; /* CLOCK_OFF was written */
};

/* Where the others' clocks are, from ours: the middle one of all, ours among them. Of two nobody knows which one is right: 0. */
int64_t wall_clocks_middle(const int64_t *ahead_ms, size_t count);
/* "2 h 5 min", "3 days 4 h", "75 s". */
const char *wall_clocks_text(int64_t off_ms, char out[WALL_TEXT_MAX]);

#endif
