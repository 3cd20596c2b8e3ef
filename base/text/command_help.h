/* command_help.h - help and shell completion for a program's command table. Both use the parser of
 * command_words.h, so they accept the same abbreviations as the commands do. */
#ifndef BASE_TEXT_COMMAND_HELP_H
#define BASE_TEXT_COMMAND_HELP_H

#include "base/text/command_words.h"

/* Arrays of pairs end with an empty one. */
struct command_pair {
    const char *words, *text;
};

struct command_help {
    const char *program;
    const char *overview; /* printed by "help" and "--help"; fits on one screen */
    const char *options;  /* the synopsis of the options that every command accepts */
    const struct command_list *list;
    /* A sample command line without the program name, or NULL if the command has no arguments. */
    const char *(*example)(size_t index);
    /* Other beginnings of commands, and the keywords that replace theirs. They are not listed, and apply only where no
     * command fits, so they never make an abbreviation ambiguous. The first that fits is used. May be NULL. */
    const struct command_pair *aliases;
    const struct command_pair *grammars; /* of the commands that end with "..." (command_next.h) */
    const char *glossary;                /* likewise */
};

extern const struct command_list command_builtins;
extern const struct command_pair command_common_aliases[];

/* Prints the overview if there are no words, every command for "all", and otherwise the commands that begin with
 * the words. Returns E_RANGE with a message in error if there is none. */
err_t command_help_print(const struct command_help *help, char *const *typed, size_t count, FILE *out,
                         char error[COMMAND_SAID_MAX]);
/* Prints the bash completion script. */
void command_help_print_script(const struct command_help *help, FILE *out);

#endif
