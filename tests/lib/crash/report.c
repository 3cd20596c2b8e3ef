/* report.c - makes a program of a test build report its own crash, whoever has started it. The report goes to
 * the file that QUORATE_CRASH_LOG names (tests/lib/run_test.sh), or to stderr if that cannot be opened. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const char *log_path;
static char message[128];
static size_t message_len;

static void on_crash(int number)
{
    const int fd = log_path != NULL ? open(log_path, O_WRONLY | O_APPEND | O_NOCTTY | O_CLOEXEC) : -1;
    const ssize_t written = write(fd >= 0 ? fd : STDERR_FILENO, message, message_len);
    (void)written;
    raise(number);
}

__attribute__((constructor)) static void watch_for_crashes(void)
{
    static const int signals[] = {SIGSEGV, SIGABRT, SIGBUS, SIGILL, SIGFPE};
    const struct sigaction action = {.sa_handler = on_crash, .sa_flags = (int)SA_RESETHAND};
    log_path = getenv("QUORATE_CRASH_LOG");
    snprintf(message, sizeof(message), "\nNOT OK - crash of %.64s\n", program_invocation_short_name);
    message_len = strlen(message);
    for (size_t i = 0; i < sizeof(signals) / sizeof(signals[0]); i++)
        sigaction(signals[i], &action, NULL);
}
