/* netns_exec NAME COMMAND...: the same as "ip netns exec", for the emulated machines. It is linked statically,
 * because loading the libraries of ip(8) takes longer there than most of the commands that it starts. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <fcntl.h>
#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <sys/mount.h>
#include <unistd.h>

enum { EXIT_SETUP = 255 };

static int fail(const char *what)
{
    perror(what);
    return EXIT_SETUP;
}

int main(int argc, char **argv)
{
    char path[PATH_MAX];
    if (argc < 3) {
        fputs("usage: netns_exec NAME COMMAND...\n", stderr);
        return EXIT_SETUP;
    }
    snprintf(path, sizeof(path), "/run/netns/%s", argv[1]);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || setns(fd, CLONE_NEWNET) != 0)
        return fail(path);
    /* A sysfs mount shows the devices of the network namespace in which it was made. */
    if (unshare(CLONE_NEWNS) != 0 || mount("", "/", "none", MS_SLAVE | MS_REC, NULL) != 0 ||
        umount2("/sys", MNT_DETACH) != 0 || mount(argv[1], "/sys", "sysfs", 0, NULL) != 0)
        return fail("cannot mount /sys");
    execvp(argv[2], argv + 2);
    return fail(argv[2]);
}
