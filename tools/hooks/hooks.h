/* hooks.h - commands that run when a line is logged, as the routers' event manager has them. quorate-hooks is a program of its own, so that ksd and
 * gm-agent stay in their sandboxes: they send it each line (base/trail/log_send.h). A command is a list of words and no shell reads it; what
 * the line says is in its environment. Pure, but for hooks_config_read: the shell (run.h) starts what is due. */
#ifndef HOOKS_HOOKS_H
#define HOOKS_HOOKS_H

#include <regex.h>
#include <stdbool.h>

#include "base/conf/conf.h"
#include "base/event.h"

enum {
    HOOK_MAX = 64,
    HOOK_WORD_MAX = 16,
    HOOK_RUNNING_MAX = 8, /* commands at once, of all hooks */
    HOOK_SENDER_MAX = 8,
    HOOK_EVERY_S = 60,   /* between two starts of one hook, at least */
    HOOK_TIMEOUT_S = 60, /* then it is killed, with all that it started */
    HOOK_PATH_MAX = 108, /* bytes with NUL (sun_path) */
    HOOK_NAME_MAX = 64,
    HOOK_FIELD_MAX = 80,
    HOOK_MESSAGE_MAX = 1024,
};

struct hook {
    char name[HOOK_NAME_MAX];
    regex_t pattern;
    char pattern_text[CONF_TEXT_MAX];
    char words[HOOK_WORD_MAX][CONF_TEXT_MAX];
    size_t word_count;
    uint32_t every_s, timeout_s;
    bool has_run;
    uint64_t run_ms;    /* monotonic, the latest start */
    unsigned held_back; /* lines that it did not run for, since then */
};

struct hooks {
    char socket[HOOK_PATH_MAX];
    char senders[HOOK_SENDER_MAX][HOOK_NAME_MAX]; /* users whose lines count, beside root and our own */
    size_t sender_count;
    struct hook list[HOOK_MAX];
    size_t count;
};

/* E_CONFIG with error filled. */
err_t hooks_config_read(struct hooks *out, const char *path, struct conf_error *error);
void hooks_close(struct hooks *hooks);

/* One line of RFC 5424, taken apart. */
struct hook_line {
    char time[HOOK_FIELD_MAX], host[HOOK_FIELD_MAX], program[HOOK_FIELD_MAX], name[HOOK_FIELD_MAX];
    unsigned severity;
    const char *text; /* "%GDOI-5-GM_REGS_COMPL: Registration ...", borrowed */
};
err_t hook_line_read(struct hook_line *out, const char *message); /* E_RANGE: it is none */

/* Is the hook to run for that line, now? Notes that it does, or that it was held back. */
bool hook_wants(struct hook *hook, const struct hook_line *line, uint64_t now_ms);

#endif
