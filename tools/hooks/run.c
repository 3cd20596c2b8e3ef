#include "tools/hooks/run.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>

#include "base/ignore.h"

enum { VARIABLE_MAX = 640, VARIABLES = 12 };

static size_t put(char room[][VARIABLE_MAX], char *list[], size_t count, const char *name, const char *value)
{
    snprintf(room[count], VARIABLE_MAX, "%s=%.600s", name, value);
    list[count] = room[count];
    return count + 1;
}

/* Nothing of ours but a path: a hook knows what the line says. */
static void fill(char room[][VARIABLE_MAX], char *list[], const struct hook *hook,
                 const struct hook_line *line)
{
    char number[16];
    size_t n = put(room, list, 0, "PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
    n = put(room, list, n, "QUORATE_HOOK", hook->name);
    n = put(room, list, n, "QUORATE_LINE", line->text);
    n = put(room, list, n, "QUORATE_EVENT", line->name);
    n = put(room, list, n, "QUORATE_TIME", line->time);
    n = put(room, list, n, "QUORATE_HOST", line->host);
    n = put(room, list, n, "QUORATE_PROGRAM", line->program);
    const char *colon = strstr(line->text, ": ");
    n = put(room, list, n, "QUORATE_TEXT", colon != NULL ? colon + 2 : line->text);
    snprintf(number, sizeof(number), "%u", line->severity);
    n = put(room, list, n, "QUORATE_SEVERITY", number);
    snprintf(number, sizeof(number), "%u", hook->held_back);
    n = put(room, list, n, "QUORATE_HELD_BACK", number);
    list[n] = NULL;
}

static struct run *free_run(struct runs *runs)
{
    for (size_t i = 0; i < HOOK_RUNNING_MAX; i++)
        if (runs->list[i].pid == 0)
            return &runs->list[i];
    return NULL;
}

/* In a group of its own, which can be killed whole; without our signal mask, and with nothing to read. */
static int spawn(pid_t *pid, const struct hook *hook, char *const environment[])
{
    posix_spawnattr_t attributes;
    posix_spawn_file_actions_t files;
    char *words[HOOK_WORD_MAX + 1] = {NULL};
    for (size_t i = 0; i < hook->word_count; i++)
        words[i] = (char *)hook->words[i];
    int error = posix_spawnattr_init(&attributes);
    if (error != 0)
        return error;
    error = posix_spawn_file_actions_init(&files);
    if (error == 0) {
        sigset_t none;
        sigemptyset(&none);
        IGNORE(posix_spawnattr_setsigmask(&attributes, &none));
        IGNORE(posix_spawnattr_setpgroup(&attributes, 0));
        error = posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK);
        if (error == 0)
            error = posix_spawn_file_actions_addopen(&files, 0, "/dev/null", O_RDONLY, 0);
        if (error == 0)
            error = posix_spawn(pid, words[0], &files, &attributes, words, environment);
        posix_spawn_file_actions_destroy(&files);
    }
    posix_spawnattr_destroy(&attributes);
    return error;
}

bool run_start(struct runs *runs, struct hook *hook, const struct hook_line *line, uint64_t now_ms)
{
    static char room[VARIABLES][VARIABLE_MAX];
    char *environment[VARIABLES + 1];
    struct run *run = free_run(runs);
    if (run == NULL) {
        hook->held_back++;
        return false;
    }
    fill(room, environment, hook, line);
    int error = spawn(&run->pid, hook, environment);
    hook->has_run = true;
    hook->run_ms = now_ms;
    hook->held_back = 0;
    if (error != 0) {
        fprintf(stderr, "%shook %s: %s: %s\n", event_priority(3), hook->name, hook->words[0],
                strerror(error));
        run->pid = 0;
        return true;
    }
    fprintf(stderr, "%shook %s started: %s\n", event_priority(6), hook->name, line->text);
    run->hook = hook;
    run->until_ms = now_ms + 1000u * (uint64_t)hook->timeout_s;
    return true;
}

static void say_end(const struct run *run, int status)
{
    if (WIFSIGNALED(status))
        fprintf(stderr, "%shook %s was killed by signal %d\n", event_priority(4), run->hook->name,
                WTERMSIG(status));
    else if (WEXITSTATUS(status) != 0)
        fprintf(stderr, "%shook %s exited with status %d\n", event_priority(4), run->hook->name,
                WEXITSTATUS(status));
}

void runs_look(struct runs *runs, uint64_t now_ms)
{
    for (size_t i = 0; i < HOOK_RUNNING_MAX; i++) {
        struct run *run = &runs->list[i];
        int status;
        if (run->pid == 0)
            continue;
        if (now_ms >= run->until_ms)
            kill(-run->pid, SIGKILL);
        if (waitpid(run->pid, &status, WNOHANG) != run->pid)
            continue;
        say_end(run, status);
        run->pid = 0;
    }
}

int runs_wait_ms(const struct runs *runs, uint64_t now_ms)
{
    int wait_ms = -1;
    for (size_t i = 0; i < HOOK_RUNNING_MAX; i++) {
        const struct run *run = &runs->list[i];
        int left = run->pid == 0 ? -1 : run->until_ms > now_ms ? (int)(run->until_ms - now_ms) : 0;
        if (left >= 0 && (wait_ms < 0 || left < wait_ms))
            wait_ms = left;
    }
    return wait_ms;
}
