/* command_next.h - the words that can follow an unfinished command line, for "?" and for bash completion.
 *
 * A grammar describes the "..." of a command: {a | b} is a choice, [a] is optional, [a]... may be repeated, and an
 * option must have been given. It serves only to list words; each command parses its own arguments.
 *
 * A word is described by a line of the form "word [VALUE]  description" in the command's summary, the program's
 * glossary or its overview. The last keyword of a command is described by the first line of its summary. */
#ifndef BASE_TEXT_COMMAND_NEXT_H
#define BASE_TEXT_COMMAND_NEXT_H

#include "base/text/command_help.h"
#include "base/text/command_options.h"

struct command_line {
    const struct command_arguments *arguments;
    char *const *words; /* without "json", "help" and "repeat N every SECONDS" */
    size_t count;
    bool wants_help;
    const char *summary; /* of the command whose options were read */
};

/* Prints one word per line, with a description if the line has a question. E_RANGE: nothing fits, as error explains. */
err_t command_next_print(const struct command_help *help, const struct command_line *line, FILE *out,
                         char error[COMMAND_SAID_MAX]);

#endif
