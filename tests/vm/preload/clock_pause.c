/* clock_pause.c - sets a program's monotonic and boot clocks back, as if its machine had been paused.
 *
 * Use it with LD_PRELOAD and CLOCK_PAUSE=FILE. The first byte of the file is the total length of the pauses
 * in seconds. Decimal digits may follow, which move the clocks forward by that many seconds. The file is
 * mapped at the start, before a sandbox can hide it, so overwrite it in place.
 * CLOCK_WALL_ERROR_S, if set, is added to the program's wall clock. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <dlfcn.h>
#include <err.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

enum { TIMER_FD_MAX = 1024 };

static const volatile uint8_t *paused_s;
static time_t wall_error_s;
static bool timer_pauses[TIMER_FD_MAX];

static bool pauses(clockid_t id)
{
    return id == CLOCK_MONOTONIC || id == CLOCK_MONOTONIC_COARSE || id == CLOCK_MONOTONIC_RAW ||
           id == CLOCK_BOOTTIME;
}

static time_t offset_s(void)
{
    time_t skipped_s = 0;
    for (const volatile uint8_t *digit = paused_s + 1; *digit >= '0' && *digit <= '9'; digit++)
        skipped_s = 10 * skipped_s + (*digit - '0');
    return skipped_s - *paused_s;
}

static void __attribute__((constructor)) map_pause_file(void)
{
    const char *path = getenv("CLOCK_PAUSE"), *error = getenv("CLOCK_WALL_ERROR_S");
    int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    void *map = fd < 0 ? MAP_FAILED : mmap(NULL, sizeof(*paused_s), PROT_READ, MAP_SHARED, fd, 0);
    if (map == MAP_FAILED)
        errx(1, "clock_pause: cannot map the file named by CLOCK_PAUSE");
    close(fd);
    paused_s = map;
    wall_error_s = error != NULL ? strtol(error, NULL, 10) : 0;
}

int clock_gettime(clockid_t id, struct timespec *out)
{
    static int (*real)(clockid_t, struct timespec *);
    if (real == NULL)
        real = (int (*)(clockid_t, struct timespec *))dlsym(RTLD_NEXT, "clock_gettime");
    int result = real(id, out);
    if (result == 0 && paused_s != NULL && pauses(id))
        out->tv_sec += offset_s();
    else if (result == 0 && id == CLOCK_REALTIME)
        out->tv_sec += wall_error_s;
    return result;
}

int timerfd_create(clockid_t id, int flags)
{
    int fd = (int)syscall(SYS_timerfd_create, id, flags);
    if (fd >= 0 && fd < TIMER_FD_MAX)
        timer_pauses[fd] = pauses(id);
    return fd;
}

/* The kernel's clocks did not pause, so an absolute expiry time must be converted back. */
int timerfd_settime(int fd, int flags, const struct itimerspec *value, struct itimerspec *old)
{
    struct itimerspec converted = *value;
    const bool armed = value->it_value.tv_sec != 0 || value->it_value.tv_nsec != 0;
    if (armed && (flags & TFD_TIMER_ABSTIME) != 0 && fd >= 0 && fd < TIMER_FD_MAX && timer_pauses[fd])
        converted.it_value.tv_sec -= offset_s();
    return (int)syscall(SYS_timerfd_settime, fd, flags, &converted, old);
}
