/* command_words.h - a command line against a list of commands, as routers take it: words may be shortened while they are clear, in any letter
 * case; a wrong word is named, with the nearest one. */
#ifndef BASE_TEXT_COMMAND_WORDS_H
#define BASE_TEXT_COMMAND_WORDS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#include "base/err.h"

enum {
    COMMAND_MAX = 256,      /* in a list */
    COMMAND_WORD_MAX = 32,  /* bytes with NUL */
    COMMAND_SAID_MAX = 400, /* bytes with NUL */
};

/* The only optional word of a synopsis. These functions read it as GROUP; command_call.h handles its omission. */
#define COMMAND_OPTIONAL_GROUP "[GROUP]"

struct command_list {
    /* "show crypto gdoi ks members IP": a word in capitals stands for an argument; "..." at the end for any words, or none. Options
     * follow the words (command_options.h). NULL after the last. */
    const char *(*words)(size_t index);
    /* One line without a final period. Any further lines appear only in the command's own help. */
    const char *(*summary)(size_t index);
    const char
        *short_word; /* a first word that its initial letter selects even if that is ambiguous, or NULL */
};

/* Which command it is. E_RANGE: none; said names the word, and what was expected. */
err_t command_find(const struct command_list *list, char *const *typed, size_t count, size_t *index,
                   char said[COMMAND_SAID_MAX]);

struct command_matches {
    size_t index[COMMAND_MAX];
    size_t count;
};
/* Finds every command that begins with the typed words; E_RANGE as command_find. */
err_t command_match(const struct command_list *list, char *const *typed, size_t count,
                    struct command_matches *out, char said[COMMAND_SAID_MAX]);
/* Prints a command and the first line of its summary. */
void command_print_summary(const struct command_list *list, size_t index, FILE *out);
/* Copies the index-th word of a command; false if the command is shorter. */
bool command_word_at(const char *words, size_t index, char out[COMMAND_WORD_MAX]);
bool command_is_argument(const char *word);
bool command_word_fits(const char *typed, const char *word);
size_t command_word_count(const char *synopsis);
/* The number of words before the first argument. */
size_t command_keyword_count(const char *synopsis);
/* The length of a synopsis without its options. */
size_t command_words_len(const char *synopsis);
/* How many of the typed words, from the first, the command could accept. */
size_t command_fitting_words(const char *synopsis, char *const *typed, size_t count);
/* Prints the leading typed words that are clearly keywords, in full and each followed by a space. */
void command_print_keywords(const struct command_list *list, char *const *typed, size_t count, FILE *out);

#endif
