/* skip.c - moves every clock of a program forward. tests/lib/clock_skip.sh preloads it.
 *
 * CLOCK_SKIP names a file whose size is the number of seconds skipped so far, because a size changes
 * atomically for all programs. It is opened at the start, before a sandbox can hide it. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <dlfcn.h>
#include <err.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "wall_time.h"

enum { WAIT_MS_MAX = 50, KERNEL_SIGSET_BYTES = 8 };

static int skip_fd = -1;
static int (*real_timedwait)(pthread_cond_t *, pthread_mutex_t *, const struct timespec *);

static void __attribute__((constructor)) open_skip_file(void)
{
    const char *path = getenv("CLOCK_SKIP");
    skip_fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (skip_fd < 0)
        errx(1, "cannot open the file named by CLOCK_SKIP");
    real_timedwait = (__typeof__(real_timedwait))dlsym(RTLD_NEXT, "pthread_cond_timedwait");
}

static time_t skipped_s(void)
{
    return skip_fd < 0 ? 0 : (time_t)lseek(skip_fd, 0, SEEK_END);
}

int clock_gettime(clockid_t id, struct timespec *out)
{
    const int result = (int)syscall(SYS_clock_gettime, id, out);
    if (result == 0 && id >= 0 && id != CLOCK_PROCESS_CPUTIME_ID && id != CLOCK_THREAD_CPUTIME_ID)
        out->tv_sec += skipped_s();
    return result;
}

/* The kernel compares this deadline with its own clock. */
int pthread_cond_timedwait(pthread_cond_t *restrict cond, pthread_mutex_t *restrict mutex,
                           const struct timespec *restrict abstime)
{
    return real_timedwait(cond, mutex, &(struct timespec){abstime->tv_sec - skipped_s(), abstime->tv_nsec});
}

/* A skip does not wake an event loop, so its waits end early and it reads the clock again. */
int epoll_pwait(int epfd, struct epoll_event *events, int maxevents, int timeout, const sigset_t *ss)
{
    const int wait_ms = timeout > WAIT_MS_MAX ? WAIT_MS_MAX : timeout;
    return (int)syscall(SYS_epoll_pwait, epfd, events, maxevents, wait_ms, ss, KERNEL_SIGSET_BYTES);
}

int epoll_wait(int epfd, struct epoll_event *events, int maxevents, int timeout)
{
    return epoll_pwait(epfd, events, maxevents, timeout, NULL);
}
