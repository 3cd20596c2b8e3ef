/* parser.h - replays an IOS configuration into a tree of statements, as a router would: keywords may be
 * abbreviated, blocks may be reopened and "no" removes a statement. References by name are left unresolved. */
#ifndef IOS_PARSER_H
#define IOS_PARSER_H

#include "base/err.h"
#include "base/wire.h"
#include "tools/ios/lexer.h"

enum {
    IOS_LINE_MAX = 250000,
    IOS_ARG_MAX = 3,
    IOS_KEYWORD_MAX = 24,
};

enum ios_kind {
    IOS_ROOT,
    IOS_UNKNOWN,  /* arg[0] is the first word that was not understood, or "" if words are missing. */
    IOS_NEGATION, /* A "no" statement, which has already been applied. */
#define STATEMENT(kind, block, keys, pattern) IOS_##kind,
#define VARIANT(kind, block, keys, pattern)
#include "tools/ios/grammar.def"
#undef STATEMENT
#undef VARIANT
};

struct ios_statement {
    enum ios_kind kind;
    const struct ios_config *config;
    struct ios_line line;
    const char *arg[IOS_ARG_MAX]; /* The words that matched $, # and @; "" for an absent one. */
    char choice[IOS_KEYWORD_MAX]; /* The keyword that matched a|b, in full. */
    struct ios_line rest;         /* The words that matched "...". */
    unsigned overridden_by;       /* The line that replaced or removed this statement, or 0. */
    struct ios_statement *parent, *first, *last, *next;
};

struct ios_config {
    const char *name;
    struct ios_statement root;
    bool has_end;         /* No relevant statement follows the last "end". */
    unsigned open_banner; /* The line of a banner that never ends, or 0. */
    char *text;
    size_t text_size;
    char **words;
    struct ios_statement *statements;
    size_t count;
};

/* E_RANGE: the file is not text. E_LIMIT: it has too many lines. The caller closes *out in every case. */
err_t ios_parse(struct ios_config *out, const char *name, struct bytes file) MUST_USE;
void ios_config_close(struct ios_config *config);

/* These skip overridden statements, and return NULL if block is NULL or nothing is found. */
const struct ios_statement *ios_child(const struct ios_statement *block, enum ios_kind kind);
const struct ios_statement *ios_next(const struct ios_statement *statement); /* The next one of its kind. */
const struct ios_statement *ios_named(const struct ios_statement *block, enum ios_kind kind,
                                      const char *name);
/* Iterates in the order of the number in arg[0]. Pass NULL as previous to get the first statement. */
const struct ios_statement *ios_next_by_number(const struct ios_statement *block, enum ios_kind kind,
                                               const struct ios_statement *previous);

/* These accept NULL for a statement that is absent. */
bool ios_chose(const struct ios_statement *statement, const char *keyword);
bool ios_is_negated(const struct ios_statement *statement);
uint32_t ios_arg_number(const struct ios_statement *statement, size_t index, uint32_t fallback);

#define IOS_EACH(name, block, kind)                                                                          \
    for (const struct ios_statement *name = ios_child(block, kind); name != NULL; name = ios_next(name))

#endif
