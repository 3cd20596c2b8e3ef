/* command_options.h - separates the options of a command line from its words. Pure.
 *
 * A synopsis declares options as its help shows them: "token create NAME --role ROLE [--expires TIME]". An option
 * outside brackets is required, a word in capitals after it is its value, and "-p,--profile" gives it two names.
 * Options may appear anywhere before "--". Long names ignore case and may be abbreviated. */
#ifndef BASE_TEXT_COMMAND_OPTIONS_H
#define BASE_TEXT_COMMAND_OPTIONS_H

#include "base/text/command_words.h"

enum { COMMAND_ARGUMENT_MAX = 256 }; /* words, and options, of one command line */

struct command_option {
    char name[COMMAND_WORD_MAX];  /* the first declared name, with its dashes */
    char alias[COMMAND_WORD_MAX]; /* the second one, or empty */
    char type[COMMAND_WORD_MAX];  /* such as FILE; empty if the option has no value */
    bool is_required;
    char *value; /* borrowed from the command line; for an option without a value, the argument itself */
};

struct command_arguments {
    char *words[COMMAND_ARGUMENT_MAX];
    size_t word_count;
    size_t literal_count; /* the last words, which followed "--" */
    struct command_option options[COMMAND_ARGUMENT_MAX];
    size_t option_count;
    const char *question; /* the first word or value that ends with "?", or NULL; later words are dropped */
    struct command_option
        awaited; /* whose value is the question, or is missing at the end; else its name is empty */
    char error[COMMAND_SAID_MAX]; /* the first error, or empty */
};

/* Reads the next option of a synopsis and advances it. Returns false after the last. */
bool command_option_next(const char **synopsis, struct command_option *out);

/* Accepts the options of the command's synopsis and of the program's. Continues after an error, so that the caller
 * can still tell which command was meant. */
void command_options_split(struct command_arguments *out, const char *command, const char *program,
                           char *const *arguments, size_t count);

/* The last value of an option, or NULL if it was not given. */
char *command_option_value(const struct command_arguments *arguments, const char *name);

#endif
