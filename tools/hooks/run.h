/* run.h - the commands of hooks, as processes: a few at once, each with a time, and killed behind it with all that it started. */
#ifndef HOOKS_RUN_H
#define HOOKS_RUN_H

#include <sys/types.h>

#include "tools/hooks/hooks.h"

struct run {
    pid_t pid; /* 0: free */
    const struct hook *hook;
    uint64_t until_ms;
};

struct runs {
    struct run list[HOOK_RUNNING_MAX];
};

/* Starts it; what went wrong was said on stderr. False: too many run already, the line counts as held back. */
bool run_start(struct runs *runs, struct hook *hook, const struct hook_line *line, uint64_t now_ms);
/* Takes what has ended, and ends what takes too long. */
void runs_look(struct runs *runs, uint64_t now_ms);
/* Until the next is to be killed; -1: none runs. */
int runs_wait_ms(const struct runs *runs, uint64_t now_ms);

#endif
