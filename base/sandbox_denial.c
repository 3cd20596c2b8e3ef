/* sandbox_denial.c - reports system calls that the filter denies.
 *
 * Libraries often abort without a message when a call fails unexpectedly, so the report cannot wait for the
 * event loop. The filter raises SIGSYS instead of running the call; the handler writes to standard error and
 * makes the call return EPERM. It uses only async-signal-safe functions. */
#include <errno.h>
#include <seccomp.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <syslog.h>
#include <ucontext.h>
#include <unistd.h>

#include "base/compiler.h"
#include "base/event.h"
#include "base/ignore.h"
#include "base/sandbox.h"

#ifdef SANDBOX_RESULT_REGISTER

enum {
    CALLS_MAX = 512, /* higher numbers share one entry, without a name */
    CALL_NAME_MAX = 27,
    CODE_SECCOMP = 1, /* SYS_SECCOMP, which glibc does not define */
};

static struct call {
    char name[CALL_NAME_MAX];
    atomic_bool reported;
} calls[CALLS_MAX + 1];
static char prefix[96];

static void report(unsigned number)
{
    static char remedy[] = "); if the program fails, see docs/plan/platforms.md\n";
    static char unknown[] = "unknown";
    struct call *call = &calls[number < CALLS_MAX ? number : CALLS_MAX];
    if (atomic_exchange(&call->reported, true))
        return;
    char digits[sizeof(" (4294967295")];
    size_t start = sizeof(digits);
    do {
        digits[--start] = (char)('0' + number % 10);
        number /= 10;
    } while (number > 0);
    digits[--start] = '(';
    digits[--start] = ' ';
    char *name = call->name[0] != '\0' ? call->name : unknown;
    struct iovec parts[] = {{prefix, strlen(prefix)},
                            {name, strlen(name)},
                            {digits + start, sizeof(digits) - start},
                            {remedy, sizeof(remedy) - 1}};
    IGNORE(writev(STDERR_FILENO, parts, ARRAY_LEN(parts)));
}

static void on_denial(int number, siginfo_t *info, void *context)
{
    (void)number;
    if (info->si_code != CODE_SECCOMP)
        return; /* sent by kill(2): there is no call to fail */
    int saved = errno;
    mcontext_t *machine = &((ucontext_t *)context)->uc_mcontext;
    machine->SANDBOX_RESULT_REGISTER = (__typeof__(machine->SANDBOX_RESULT_REGISTER))-EPERM;
    report((unsigned)info->si_syscall);
    errno = saved;
}

void sandbox_report_denials(void)
{
    snprintf(prefix, sizeof(prefix), "%s%.32s: sandbox denied system call ", event_priority(LOG_WARNING),
             program_invocation_short_name);
    for (int i = 0; i < CALLS_MAX; i++) {
        char *name = seccomp_syscall_resolve_num_arch(SCMP_ARCH_NATIVE, i);
        if (name != NULL)
            snprintf(calls[i].name, sizeof(calls[i].name), "%s", name);
        free(name);
    }
    struct sigaction action = {.sa_sigaction = on_denial, .sa_flags = SA_SIGINFO | SA_RESTART};
    sigfillset(&action.sa_mask);
    sigaction(SIGSYS, &action, NULL);

    sigset_t denial; /* the parent process may have blocked it */
    sigemptyset(&denial);
    sigaddset(&denial, SIGSYS);
    pthread_sigmask(SIG_UNBLOCK, &denial, NULL);
}

#else

void sandbox_report_denials(void)
{
}

#endif
