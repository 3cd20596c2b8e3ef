/* main.c - quorate-hooks: waits for log lines of ksd and gm-agent, and starts what the configuration has for them. */
#include <errno.h>
#include <getopt.h>
#include <poll.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/service_manager.h"
#include "base/version.h"
#include "tools/hooks/pattern.h"
#include "tools/hooks/queue.h"
#include "tools/hooks/run.h"

enum { EXIT_FINE = 0, EXIT_RUNTIME = 1, EXIT_CONFIG = 2, MESSAGE_MAX = HOOK_MESSAGE_MAX };

static const char usage[] = "usage: quorate-hooks [-c FILE] [-t]\n"
                            "\n"
                            "Run commands when ksd or gm-agent logs a matching message.\n"
                            "\n"
                            "  -c FILE        configuration (default /etc/quorate/hooks.conf)\n"
                            "  -t             check the configuration and its patterns, then exit\n"
                            "  -V, --version  print the version\n"
                            "\n"
                            "Example: quorate-hooks -t -c hooks.conf\n"
                            "Exit status: 0 success, 1 failure, 2 invalid configuration or usage.\n";

static void warn_about_patterns(const struct hooks *hooks)
{
    char phrase[CONF_TEXT_MAX];
    for (size_t i = 0; i < hooks->count; i++)
        if (pattern_find_unstable(hooks->list[i].pattern_text, phrase))
            fprintf(stderr,
                    "%squorate-hooks: warning: hook \"%s\" depends on the text \"%s\", which is not a "
                    "mnemonic or an IOS message and may change between releases; unless it is a group or "
                    "member name, match the mnemonic instead\n",
                    event_priority(4), hooks->list[i].name, phrase);
}

/* The daemons do not wait for a full socket, so a burst needs room there. systemd raises the kernel's limit to 512. */
static void warn_about_socket_queue(void)
{
    enum { DATAGRAMS_MIN = 128 };
    char text[16] = "";
    FILE *file = fopen("/proc/sys/net/unix/max_dgram_qlen", "re");
    if (file == NULL)
        return;
    if (fgets(text, sizeof(text), file) != NULL && strtol(text, NULL, 10) < DATAGRAMS_MIN)
        fprintf(stderr,
                "%squorate-hooks: warning: bursts of messages will be lost; run sysctl "
                "net.unix.max_dgram_qlen=512 and restart this service\n",
                event_priority(4));
    fclose(file);
}

static int complain(const struct conf_error *error)
{
    fprintf(stderr, "%s%s:%u: %s\n", event_priority(3), error->file, error->line, error->message);
    return EXIT_CONFIG;
}

/* Anybody may write to the socket, so the kernel says who did. */
static int open_socket(const char *path)
{
    const int yes = 1;
    struct stat st;
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    memcpy(at.sun_path, path, strnlen(path, sizeof(at.sun_path) - 1));
    if (lstat(path, &st) == 0 && S_ISSOCK(st.st_mode))
        unlink(path); /* of one that was killed */
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_PASSCRED, &yes, sizeof(yes)) == 0 &&
        bind(fd, (struct sockaddr *)&at, sizeof(at)) == 0 && chmod(path, 0666) == 0)
        return fd;
    fprintf(stderr, "%squorate-hooks: %s: %s\n", event_priority(3), path, strerror(errno));
    if (fd >= 0)
        close(fd);
    return -1;
}

static bool is_sender(const struct hooks *hooks, uid_t uid)
{
    if (uid == 0 || uid == getuid())
        return true;
    for (size_t i = 0; i < hooks->sender_count; i++) {
        const struct passwd *user = getpwnam(hooks->senders[i]);
        if (user != NULL && user->pw_uid == uid)
            return true;
    }
    return false;
}

/* False: nothing is there. Lines of others are dropped. */
static bool receive(int fd, const struct hooks *hooks, char message[MESSAGE_MAX])
{
    union {
        char room[CMSG_SPACE(sizeof(struct ucred))];
        struct cmsghdr align;
    } control;
    struct iovec part = {message, MESSAGE_MAX - 1};
    struct msghdr header = {
        .msg_iov = &part, .msg_iovlen = 1, .msg_control = &control, .msg_controllen = sizeof(control)};
    ssize_t got = recvmsg(fd, &header, MSG_DONTWAIT);
    if (got < 0)
        return false;
    const struct cmsghdr *first = CMSG_FIRSTHDR(&header);
    struct ucred from = {.uid = (uid_t)-1};
    if (first != NULL && first->cmsg_type == SCM_CREDENTIALS)
        memcpy(&from, CMSG_DATA(first), sizeof(from));
    message[is_sender(hooks, from.uid) ? got : 0] = '\0';
    return true;
}

static void take_lines(int fd, struct hooks *hooks, struct runs *runs, struct queue *queue)
{
    char message[MESSAGE_MAX];
    struct hook_line line;
    while (receive(fd, hooks, message)) {
        uint64_t now_ms = clock_mono_ms(&clock_system);
        for (size_t i = 0; i < hooks->count && hook_line_read(&line, message) == E_OK; i++) {
            struct hook *hook = &hooks->list[i];
            if (!hook_wants(hook, &line, now_ms))
                continue;
            if (hook->every_s == 0)
                queue_add(queue, hook, message);
            else
                run_start(runs, hook, &line, now_ms);
        }
    }
}

/* Until it is told to end. */
static void serve(int fd, int signals, struct hooks *hooks)
{
    static struct queue queue;
    struct runs runs = {0};
    struct signalfd_siginfo signal = {0};
    service_notify_ready();
    for (;;) {
        struct pollfd fds[] = {{.fd = fd, .events = POLLIN}, {.fd = signals, .events = POLLIN}};
        if (poll(fds, 2, runs_wait_ms(&runs, clock_mono_ms(&clock_system))) < 0 && errno != EINTR)
            return;
        if ((fds[1].revents & POLLIN) != 0 && read(signals, &signal, sizeof(signal)) > 0 &&
            signal.ssi_signo != SIGCHLD)
            return;
        runs_look(&runs, clock_mono_ms(&clock_system));
        take_lines(fd, hooks, &runs, &queue);
        queue_run(&queue, &runs, clock_mono_ms(&clock_system));
    }
}

static int run(struct hooks *hooks)
{
    sigset_t wanted;
    sigemptyset(&wanted);
    sigaddset(&wanted, SIGTERM);
    sigaddset(&wanted, SIGINT);
    sigaddset(&wanted, SIGCHLD);
    sigprocmask(SIG_BLOCK, &wanted, NULL);
    int signals = signalfd(-1, &wanted, SFD_CLOEXEC), fd = open_socket(hooks->socket);
    if (fd < 0 || signals < 0)
        return EXIT_RUNTIME;
    warn_about_socket_queue();
    serve(fd, signals, hooks);
    close(fd);
    close(signals);
    unlink(hooks->socket);
    return EXIT_FINE;
}

int main(int argc, char **argv)
{
    static const struct option names[] = {
        {"help", no_argument, NULL, 'h'}, {"version", no_argument, NULL, 'V'}, {0}};
    static struct hooks hooks;
    struct conf_error error;
    const char *path = "/etc/quorate/hooks.conf";
    bool only_check = false;
    int option;
    while ((option = getopt_long(argc, argv, "c:thV", names, NULL)) != -1) {
        if (option == 'V') {
            printf("quorate-hooks %s\n", version_text);
            return EXIT_FINE;
        }
        if (option == 'c')
            path = optarg;
        else if (option == 't')
            only_check = true;
        else {
            fputs(usage, option == 'h' ? stdout : stderr);
            return option == 'h' ? EXIT_FINE : EXIT_CONFIG;
        }
    }
    if (hooks_config_read(&hooks, path, &error) != E_OK)
        return complain(&error);
    warn_about_patterns(&hooks);
    int code = EXIT_FINE;
    if (only_check)
        printf("%s: configuration is valid, %zu hooks\n", path, hooks.count);
    else
        code = run(&hooks);
    hooks_close(&hooks);
    return code;
}
