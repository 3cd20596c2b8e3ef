/* statement.h - a parsed IOS configuration: a tree of statements, and lookups that cost O(log n) each. */
#ifndef IOS_STATEMENT_H
#define IOS_STATEMENT_H

#include "base/err.h"
#include "tools/ios/lexer.h"

enum {
    IOS_ARG_MAX = 3,
    IOS_KEYWORD_MAX = 32,
};

enum ios_kind {
    IOS_ROOT,
    IOS_UNKNOWN,
    IOS_NEGATION,         /* A "no" statement, which has already been applied. */
    IOS_REJECTED,         /* A command in a terminal log that the router did not apply. */
    IOS_TRUNCATED,        /* A command whose beginning the terminal replaced with "$". */
    IOS_NAVIGATION,       /* A line that only reopens or leaves its parent. */
    IOS_CERTIFICATE_DATA, /* One hexadecimal line of a certificate. */
#define STATEMENT(kind, block, keys, pattern) IOS_##kind,
#define VARIANT(kind, block, keys, pattern)
#include "tools/ios/grammar.def"
#undef STATEMENT
#undef VARIANT
};

struct ios_statement {
    enum ios_kind kind;
    unsigned overridden_by; /* The line that replaced or removed this statement, or 0. */
    const struct ios_config *config;
    const struct ios_statement *parent;
    struct ios_line line;
    const char *pattern; /* With keys, the row of grammar.def that matched. */
    size_t keys;
    const char *arg[IOS_ARG_MAX]; /* The words that matched arguments; "" for an absent one. */
    char choice[IOS_KEYWORD_MAX]; /* The keyword that matched a|b, in full. */
    struct ios_line rest;         /* The words that matched "...". */
    /* The number of leading keywords, which cannot be secrets. For an unknown line, the number of leading words
     * that some pattern accepted. */
    size_t understood;
    struct ios_statement *repeated;                /* An identical LIST statement; for the parser. */
    const struct ios_statement *next, *next_named; /* See IOS_EACH and IOS_EACH_NAMED. */
};

struct ios_config {
    const char *name;
    struct ios_statement root;
    bool has_end;            /* No relevant statement follows the last "end". */
    unsigned open_banner;    /* The line of a banner that never ends, or 0. */
    unsigned second_version; /* The "version" line with which a second configuration begins, or 0. */
    const char *kind;        /* What the file is if it is not readable text, or nullptr. */
    char *text;
    size_t text_size;
    char **words;
    struct ios_statement
        *statements; /* At least one for each command of the input; a block precedes its lines. */
    size_t count;
    struct ios_statement **by_block, **by_name; /* The statements that are in force. */
    size_t indexed;
};

/* Prepares the lookups, once all statements are known. */
err_t ios_config_index(struct ios_config *config);
void ios_config_close(struct ios_config *config);

/* Returns the first statement of a kind in a block, or NULL. block may be NULL. ISAKMP policies and SAs are in
 * the order of their numbers, and all others in the order of the input. */
const struct ios_statement *ios_child(const struct ios_statement *block, enum ios_kind kind);
/* Returns the first statement of a kind, in any block, whose first argument is name, or NULL. */
const struct ios_statement *ios_named(const struct ios_config *config, enum ios_kind kind, const char *name);
/* Returns the global statement that contains this one, which may be the statement itself. */
const struct ios_statement *ios_top_level(const struct ios_statement *statement);

/* Orders interface names, each given as two arguments. "Gi0/1", "gig 0/1" and "GigabitEthernet0/1" are equal. */
int ios_interface_compare(const char *const *a, const char *const *b);

/* These accept NULL for a statement that is absent. */
bool ios_chose(const struct ios_statement *statement, const char *keyword);
bool ios_is_negated(const struct ios_statement *statement);
uint32_t ios_arg_number(const struct ios_statement *statement, size_t index, uint32_t fallback);

/* A callback for tdestroy, for a tree that does not own its elements. */
static inline void ios_leave_in_place(void *element)
{
    (void)element;
}

#define IOS_EACH(name, block, kind)                                                                          \
    for (const struct ios_statement *name = ios_child(block, kind); name != NULL; name = name->next)
#define IOS_EACH_NAMED(name, config, kind, text)                                                             \
    for (const struct ios_statement *name = ios_named(config, kind, text); name != NULL;                     \
         name = name->next_named)

#endif
