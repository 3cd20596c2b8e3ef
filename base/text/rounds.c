#include "base/text/rounds.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/timex.h>
#include <time.h>

#include "base/clock.h"

static bool read_number(const char *word, unsigned max, unsigned *out)
{
    char *end;
    unsigned long value = strtoul(word, &end, 10);
    *out = (unsigned)value;
    return *word >= '0' && *word <= '9' && *end == '\0' && value >= 1 && value <= max;
}

err_t rounds_take(struct rounds *out, char ***words, size_t *count)
{
    char **w = *words;
    *out = (struct rounds){.count = 1, .stamped = getenv(ROUNDS_VARIABLE) != NULL};
    if (*count == 0 || strcasecmp(w[0], "repeat") != 0)
        return E_OK;
    if (*count < 5 || !read_number(w[1], ROUNDS_MAX, &out->count) || strcasecmp(w[2], "every") != 0 ||
        !read_number(w[3], ROUNDS_EVERY_MAX_S, &out->every_s) || strncasecmp(w[4], "show", strlen(w[4])) != 0)
        return E_RANGE;
    out->stamped = true; /* rounds without their times say little */
    *words += 4;
    *count -= 4;
    return E_OK;
}

bool rounds_is_terminal(char *const *words, size_t count)
{
    static const char *const line[] = {"terminal", "exec", "prompt", "timestamp"};
    for (size_t i = 0; i < 4; i++)
        if (count != 4 || strncasecmp(words[i], line[i], strlen(words[i])) != 0)
            return false;
    return true;
}

void rounds_print_terminal(FILE *out)
{
    fprintf(out, "export " ROUNDS_VARIABLE "=1 # apply to this shell with eval \"$(...)\"\n");
}

static bool is_synchronised(void)
{
    struct timex timex = {0};
    return adjtimex(&timex) != TIME_ERROR && (timex.status & STA_UNSYNC) == 0;
}

void rounds_begin(const struct rounds *rounds, unsigned round, FILE *out)
{
    char day[32];
    struct tm tm = {0};
    const struct timespec pause = {.tv_sec = rounds->every_s};
    if (round > 0)
        nanosleep(&pause, NULL);
    if (!rounds->stamped)
        return;
    uint64_t now_ms = clock_wall_ms(&clock_system);
    time_t seconds = (time_t)(now_ms / 1000);
    gmtime_r(&seconds, &tm);
    strftime(day, sizeof(day), "UTC %a %b %-d %Y", &tm);
    fprintf(out, "%s%02d:%02d:%02d.%03u %s\n",
            is_synchronised() ? "Time source is NTP, " : "No time source, *", tm.tm_hour, tm.tm_min,
            tm.tm_sec, (unsigned)(now_ms % 1000), day);
    fflush(out);
}
