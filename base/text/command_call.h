/* command_call.h - turns a program's arguments into one command of its table, with its words and options. It also
 * answers what all programs have in common: help, completion, "?", "terminal" and the version. */
#ifndef BASE_TEXT_COMMAND_CALL_H
#define BASE_TEXT_COMMAND_CALL_H

#include "base/text/command_help.h"
#include "base/text/command_options.h"
#include "base/text/rounds.h"

/* The end of every program's synopsis of options. */
#define COMMAND_COMMON_OPTIONS "[--json] [--help,-h] [--version,-V]"

enum { COMMAND_ALIAS_WORDS_MAX = 8 };

struct command_call {
    struct command_arguments arguments;
    size_t index; /* in the table */
    char **words; /* with an alias replaced, and without options, "json" and "repeat N every SECONDS" */
    size_t word_count;
    bool json;
    struct rounds rounds;
    char **omitted_group;          /* the empty word that stands for an omitted [GROUP], or NULL */
    const char *in_place_of_group; /* what was typed there instead, or "" */
    char *const *typed;
    size_t typed_count;
    char alias_words[COMMAND_ALIAS_WORDS_MAX][COMMAND_WORD_MAX];
};

enum command_outcome {
    COMMAND_FOUND,
    COMMAND_ABSENT,   /* There are no words, only options of the program. */
    COMMAND_GROUPS,   /* The completion script asks for the group names. */
    COMMAND_ANSWERED, /* on standard output */
    COMMAND_INVALID,  /* explained on standard error */
};

/* arguments excludes the program's name, and must outlive the call. */
enum command_outcome command_call_parse(struct command_call *out, const struct command_help *help,
                                        const char *version, char *const *arguments, size_t count);
/* Parses the line again, because in_place_of_group is the name of a group. False is like COMMAND_INVALID. */
bool command_call_require_group(struct command_call *call, const struct command_help *help);

#endif
