/* duration_text.h - a length of time as people read and type it. */
#ifndef BASE_TEXT_DURATION_TEXT_H
#define BASE_TEXT_DURATION_TEXT_H

#include <stdint.h>

enum { DURATION_TEXT_MAX = 32 }; /* bytes with NUL */

/* Rounds down, as in "90 s", "12 min", "11 h 59 min" and "72 h". Returns out. */
const char *duration_text(uint64_t seconds, char out[DURATION_TEXT_MAX]);
/* Returns the seconds of a text such as "90d", "12h" or "30m", or 0 if it has another form. */
int64_t duration_text_parse_s(const char *text);

#endif
