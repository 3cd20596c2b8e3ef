#include "base/text/duration_text.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { NUMBER_MAX = 100000 };

const char *duration_text(uint64_t seconds, char out[DURATION_TEXT_MAX])
{
    const uint64_t hours = seconds / 3600;
    const unsigned minutes = (unsigned)(seconds / 60 % 60);
    if (seconds < 120)
        snprintf(out, DURATION_TEXT_MAX, "%" PRIu64 " s", seconds);
    else if (hours == 0)
        snprintf(out, DURATION_TEXT_MAX, "%u min", minutes);
    else if (minutes == 0)
        snprintf(out, DURATION_TEXT_MAX, "%" PRIu64 " h", hours);
    else
        snprintf(out, DURATION_TEXT_MAX, "%" PRIu64 " h %u min", hours, minutes);
    return out;
}

int64_t duration_text_parse_s(const char *text)
{
    char *end;
    const int64_t number = strtoll(text, &end, 10);
    const int64_t unit_s = *end == 'd' ? 86400 : *end == 'h' ? 3600 : *end == 'm' ? 60 : 0;
    return number > 0 && number <= NUMBER_MAX && unit_s != 0 && end[1] == '\0' ? number * unit_s : 0;
}
