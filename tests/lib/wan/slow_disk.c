/* slow_disk.c - a preloaded library that delays every sync by the milliseconds in the file $SLOW_DISK, which may change
 * at any time. It also prints SYNC_ON_LOOP for each sync made from inside the main event loop. */
#include <dlfcn.h>
#include <fcntl.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <uv.h>

static int setting = -1;
static _Thread_local bool in_loop;

__attribute__((constructor)) static void open_setting(void)
{
    const char *path = getenv("SLOW_DISK");
    if (path != NULL)
        setting = open(path, O_RDONLY | O_CLOEXEC);
}

int uv_run(uv_loop_t *loop, uv_run_mode mode)
{
    int (*next)(uv_loop_t *, uv_run_mode);
    *(void **)&next = dlsym(RTLD_NEXT, "uv_run");
    static bool announced;
    if (!announced)
        dprintf(STDERR_FILENO, "slow_disk: watching the event loop\n");
    announced = true;
    in_loop = true;
    int result = next(loop, mode);
    in_loop = false;
    return result;
}

static long delay_ms(void)
{
    char text[32] = "";
    return pread(setting, text, sizeof(text) - 1, 0) > 0 ? strtol(text, NULL, 10) : 0;
}

/* Lowering the setting also releases a sync that is already waiting. */
static void delay(int fd)
{
    enum { STEP_MS = 50 };
    char text[32], path[256] = "";
    for (long waited = 0, left; (left = delay_ms() - waited) > 0; waited += STEP_MS)
        poll(NULL, 0, left < STEP_MS ? (int)left : STEP_MS);
    if (in_loop) {
        snprintf(text, sizeof(text), "/proc/self/fd/%d", fd);
        dprintf(STDERR_FILENO, "SYNC_ON_LOOP %s\n",
                readlink(text, path, sizeof(path) - 1) > 0 ? path : "mapping");
    }
}

int fsync(int fd)
{
    delay(fd);
    return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fildes)
{
    delay(fildes);
    return (int)syscall(SYS_fdatasync, fildes);
}

int msync(void *addr, size_t len, int flags)
{
    delay(-1);
    return (int)syscall(SYS_msync, addr, len, flags);
}
