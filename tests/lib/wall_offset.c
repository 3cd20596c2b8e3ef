/* wall_offset.c - a program's wall clock, off by the seconds that a file holds (eight octets, this machine's
 * order): LD_PRELOAD with WALL_OFFSET=FILE. Whoever writes the file steps the clock. Monotonic clocks go on
 * as they were. The file is mapped at the start, so a sandbox does not see it. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include "clock/wall_time.h"

static const volatile int64_t *offset_s;

static void __attribute__((constructor)) wall_offset_open(void)
{
    const char *path = getenv("WALL_OFFSET");
    int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    void *map = fd < 0 ? MAP_FAILED : mmap(NULL, sizeof(int64_t), PROT_READ, MAP_SHARED, fd, 0);
    if (map == MAP_FAILED) {
        fprintf(stderr, "wall_offset: no file to read the offset from\n");
        exit(1);
    }
    close(fd);
    offset_s = map;
}

int clock_gettime(clockid_t id, struct timespec *out)
{
    static int (*real)(clockid_t, struct timespec *);
    if (real == NULL)
        real = (int (*)(clockid_t, struct timespec *))dlsym(RTLD_NEXT, "clock_gettime");
    int result = real(id, out);
    if (result == 0 && offset_s != NULL && (id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE))
        out->tv_sec += (time_t)*offset_s;
    return result;
}
