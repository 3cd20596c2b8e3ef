/* debug.h - "debug crypto gdoi ...": which traces stand in the log as well, whom they are about, and for how long. Live, bounded in lines a
 * second, and over by itself; while it is off nothing asks for it. Thread-safe. */
#ifndef BASE_TRAIL_DEBUG_H
#define BASE_TRAIL_DEBUG_H

#include "base/trail/trail.h"

enum {
    DEBUG_MINUTES = 30, /* unless "for N" says another time */
    DEBUG_MINUTES_MAX = 1440,
    DEBUG_LINES_PER_SECOND = 200, /* the rest is counted */
    DEBUG_CONDITION_MAX = 16,
    DEBUG_SAID_MAX = 2048, /* bytes with NUL of an answer */
};

/* What this process is. */
enum debug_side { DEBUG_KS, DEBUG_GM };

/* One of:
 *   debug crypto gdoi {ks | gm | all-features} [FEATURE] [LEVEL] [for MINUTES]
 *   debug crypto isakmp [LEVEL] [for MINUTES]
 *   debug crypto gdoi condition {peer | group} {add | remove} [ipv4 | ipv6] VALUE
 *   debug crypto gdoi condition unmatched [off]
 *   undebug ... (the same), undebug all
 *   show debug, show crypto gdoi debug-condition
 * Words may be shortened. E_RANGE: said names what was expected. */
err_t debug_command(enum debug_side side, const char *line, uint64_t now_ms, char said[DEBUG_SAID_MAX]);
/* From trail_write: the text of a trace that somebody wants, or once wanted. */
void debug_say(const struct trail_point *point, const char *text);
/* Would it be told? Asked before a text is made for the log alone; one that is meant and has no room any more is counted, a packet as one. */
bool debug_wants(const struct trail_point *point);
/* A dump of many lines, as one trace each. Cuts text into them. */
void debug_lines(const struct trail_point *point, char *text);

#endif
