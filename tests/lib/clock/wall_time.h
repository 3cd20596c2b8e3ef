/* wall_time.h - for a preloaded library that replaces clock_gettime: makes gettimeofday and time use it. */
#ifndef TESTS_LIB_CLOCK_WALL_TIME_H
#define TESTS_LIB_CLOCK_WALL_TIME_H

#include <sys/time.h>
#include <time.h>

int gettimeofday(struct timeval *restrict out, void *restrict zone)
{
    struct timespec now = {0};
    (void)zone;
    const int result = clock_gettime(CLOCK_REALTIME, &now);
    *out = (struct timeval){now.tv_sec, now.tv_nsec / 1000};
    return result;
}

time_t time(time_t *out)
{
    struct timespec now = {0};
    clock_gettime(CLOCK_REALTIME, &now);
    if (out != NULL)
        *out = now.tv_sec;
    return now.tv_sec;
}

#endif
