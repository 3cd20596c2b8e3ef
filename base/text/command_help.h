/* command_help.h - help and shell completion for a program's command table. Both use the parser of
 * command_words.h, so they accept the same abbreviations as the commands do. */
#ifndef BASE_TEXT_COMMAND_HELP_H
#define BASE_TEXT_COMMAND_HELP_H

#include "base/text/command_words.h"

struct command_help {
    const char *program;
    const char *overview; /* printed by "help" and "--help"; fits on one screen */
    const struct command_list *list;
    /* A sample command line without the program name, or NULL if the command has no arguments. */
    const char *(*example)(size_t index);
};

/* True for "help ...", "completion ..." and any command line that contains --help or -h. */
bool command_help_is_requested(char *const *typed, size_t count);

/* Answers such a command line. Returns E_RANGE with a message in error if it names no command. */
err_t command_help_run(const struct command_help *help, char *const *typed, size_t count, FILE *out,
                       char error[COMMAND_SAID_MAX]) MUST_USE;

#endif
