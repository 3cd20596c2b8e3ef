#include "server/daemon/signals.h"

#include <signal.h>
#include <sys/signalfd.h>
#include <unistd.h>

static void fill(sigset_t *out, enum signal_set set)
{
    if (set != SIGNALS_NONE)
        sigaddset(out, SIGHUP);
    if (set == SIGNALS_ALL) {
        sigaddset(out, SIGTERM);
        sigaddset(out, SIGINT);
    }
}

void signals_block(enum signal_set set)
{
    sigset_t mask;
    pthread_sigmask(SIG_SETMASK, NULL, &mask);
    sigdelset(&mask, SIGHUP);
    sigdelset(&mask, SIGTERM);
    sigdelset(&mask, SIGINT);
    fill(&mask, set);
    pthread_sigmask(SIG_SETMASK, &mask, NULL);
}

bool signals_stop_is_pending(void)
{
    sigset_t pending;
    return sigpending(&pending) == 0 && (sigismember(&pending, SIGTERM) || sigismember(&pending, SIGINT));
}

int signals_open(void)
{
    sigset_t mask;
    sigemptyset(&mask);
    fill(&mask, SIGNALS_ALL);
    return signalfd(-1, &mask, SFD_NONBLOCK | SFD_CLOEXEC);
}

int signals_next(int fd)
{
    struct signalfd_siginfo info;
    return read(fd, &info, sizeof(info)) == sizeof(info) ? (int)info.ssi_signo : 0;
}
