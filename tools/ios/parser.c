#include "tools/ios/parser.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/conf/saved_text.h"
#include "base/secret.h"
#include "tools/ios/grammar.h"

enum { STATEMENTS_PER_LINE = 2 }; /* "access-list N ..." can create both a list and an entry. */

static bool is_same(const struct ios_statement *a, const struct ios_match *match)
{
    const struct ios_statement *b = &match->statement;
    if (a->kind != b->kind || a->overridden_by != 0)
        return false;
    for (size_t i = 0; i < match->keys && i < IOS_ARG_MAX; i++)
        if (strcmp(a->arg[i], b->arg[i]) != 0)
            return false;
    if (match->keys != IOS_KEYS_LIST)
        return true;
    for (size_t i = 0; i < a->rest.count && i < b->rest.count; i++)
        if (strcmp(a->rest.words[i], b->rest.words[i]) != 0)
            return false;
    return a->rest.count == b->rest.count;
}

static struct ios_statement *append(struct ios_config *config, struct ios_statement *block,
                                    const struct ios_statement *content, struct ios_line line)
{
    struct ios_statement *statement = &config->statements[config->count++];
    *statement = *content;
    statement->config = config;
    statement->line = line;
    statement->parent = block;
    *(block->last != NULL ? &block->last->next : &block->first) = statement;
    block->last = statement;
    return statement;
}

static void append_unknown(struct ios_config *config, struct ios_statement *block, struct ios_line line,
                           size_t understood)
{
    const char *word = understood < line.count ? line.words[understood] : "";
    append(config, block, &(struct ios_statement){.kind = IOS_UNKNOWN, .arg = {word, "", ""}}, line);
}

/* Returns the block that the next line belongs to. */
static struct ios_statement *enter(struct ios_config *config, struct ios_statement *block,
                                   const struct ios_match *match, struct ios_line line)
{
    bool is_block = ios_grammar_is_block(match->statement.kind);
    struct ios_statement *old = match->keys != IOS_KEYS_LIST ? block->first : NULL;
    while (old != NULL && !is_same(old, match))
        old = old->next;
    if (old != NULL && is_block && old->kind != IOS_CA_CERTIFICATE) {
        if (match->statement.rest.count > 0) { /* A transform set is redefined, and keeps its mode. */
            old->rest = match->statement.rest;
            old->line = line;
        }
        return old;
    }
    if (old != NULL)
        old->overridden_by = line.number;
    struct ios_statement *statement = append(config, block, &match->statement, line);
    return is_block ? statement : block;
}

/* "access-list N ENTRY" means the same as ENTRY inside "ip access-list standard|extended N". */
static void enter_numbered_acl(struct ios_config *config, struct ios_match *match, struct ios_line line)
{
    struct ios_line words = match->statement.rest;
    struct ios_match entry = {0};
    uint32_t number = ios_arg_number(&match->statement, 0, 0);
    bool standard = number < 100 || (number >= 1300 && number < 2000);
    match->statement.kind = IOS_ACL;
    match->statement.rest.count = 0;
    snprintf(match->statement.choice, IOS_KEYWORD_MAX, "%s", standard ? "standard" : "extended");
    struct ios_statement *acl = enter(config, &config->root, match, line);
    if (ios_grammar_match(IOS_ACL, words, false, &entry))
        append(config, acl, &entry.statement, line);
    else
        append_unknown(config, acl, words, entry.understood);
}

static void negate(struct ios_config *config, struct ios_statement *block, struct ios_match *match,
                   struct ios_line line)
{
    enum ios_kind kind = match->statement.kind;
    bool found = false;
    if (kind == IOS_NUMBERED_ACL) /* IOS deletes the whole list, whatever follows the number. */
        match->statement.kind = IOS_ACL;
    for (struct ios_statement *old = block->first; old != NULL; old = old->next) {
        if (is_same(old, match)) {
            old->overridden_by = line.number;
            found = true;
        }
    }
    /* A credential that is removed under another spelling must not be imported unnoticed. */
    bool is_credential = kind == IOS_KEY || kind == IOS_KEYRING_KEY || kind == IOS_IDENTITY;
    match->statement.kind = is_credential && !found ? IOS_MALFORMED : IOS_NEGATION;
    append(config, block, &match->statement, line);
}

/* These blocks have many statements that the grammar omits, and some of them begin like global commands. */
static bool is_open_ended(const struct ios_statement *block)
{
    return block->kind == IOS_INTERFACE || block->kind == IOS_TRUSTPOINT || block->kind == IOS_CA_CERTIFICATE;
}

/* Tries the current block and then its parents, as IOS does. Returns the block of the next line. */
static struct ios_statement *parse_line(struct ios_config *config, struct ios_statement *current,
                                        struct ios_line line)
{
    struct ios_match match = {0};
    bool negated = line.count > 1 && strcasecmp(line.words[0], "no") == 0;
    struct ios_line command = {line.number, line.words + negated, line.count - negated};
    struct ios_statement *block = current;
    do {
        if (ios_grammar_match(block->kind, line, false, &match)) {
            config->has_end = false;
            if (match.statement.kind != IOS_NUMBERED_ACL)
                return enter(config, block, &match, line);
            enter_numbered_acl(config, &match, line);
            return block;
        }
        if (negated && ios_grammar_match(block->kind, command, true, &match)) {
            negate(config, block, &match, line);
            return block;
        }
    } while ((block = block->parent) != NULL);
    if (current == &config->root || (!is_open_ended(current) && ios_grammar_is_global(command.words[0])))
        return &config->root;
    append_unknown(config, current, command, match.understood);
    return current;
}

static void parse_lines(struct ios_config *config)
{
    struct ios_lexer lexer = {.text = config->text, .words = config->words};
    struct ios_statement *block = &config->root;
    for (struct ios_line line; ios_lexer_next(&lexer, &line);) {
        const char *only = line.count == 1 ? line.words[0] : "";
        if (strcasecmp(only, "end") == 0) {
            config->has_end = true;
            block = &config->root;
        } else if (ios_abbreviates(only, "exit") || strcasecmp(only, "quit") == 0) {
            bool leaves = block->kind != IOS_CHAIN && block->parent != NULL;
            block = leaves ? block->parent : block;
        } else {
            block = parse_line(config, block, line);
        }
    }
    config->open_banner = lexer.open_banner;
}

err_t ios_parse(struct ios_config *out, const char *name, struct bytes file)
{
    *out = (struct ios_config){
        .name = name, .root = {.config = out}, .text_size = saved_text_room(file.len) + 1};
    if (saved_kind(file) != NULL)
        return E_RANGE;
    out->text = calloc(1, out->text_size);
    if (out->text == NULL)
        return E_NO_MEMORY;
    size_t len = saved_text(file, (uint8_t *)out->text), lines = 1;
    out->text[len] = '\0';
    if (strlen(out->text) != len)
        return E_RANGE;
    for (size_t i = 0; i < len; i++)
        lines += out->text[i] == '\n';
    if (lines > IOS_LINE_MAX)
        return E_LIMIT;
    out->words = calloc(len / 2 + 1, sizeof(*out->words));
    out->statements = calloc(lines * STATEMENTS_PER_LINE, sizeof(*out->statements));
    if (out->words == NULL || out->statements == NULL)
        return E_NO_MEMORY;
    parse_lines(out);
    return E_OK;
}

void ios_config_close(struct ios_config *config)
{
    if (config->text != NULL)
        secret_wipe(config->text, config->text_size);
    free(config->text);
    free(config->words);
    free(config->statements);
    *config = (struct ios_config){0};
}

static const struct ios_statement *find_from(const struct ios_statement *statement, enum ios_kind kind)
{
    while (statement != NULL && (statement->kind != kind || statement->overridden_by != 0))
        statement = statement->next;
    return statement;
}

const struct ios_statement *ios_child(const struct ios_statement *block, enum ios_kind kind)
{
    return block != NULL ? find_from(block->first, kind) : NULL;
}

const struct ios_statement *ios_next(const struct ios_statement *statement)
{
    return find_from(statement->next, statement->kind);
}

const struct ios_statement *ios_named(const struct ios_statement *block, enum ios_kind kind, const char *name)
{
    IOS_EACH (statement, block, kind)
        if (strcmp(statement->arg[0], name) == 0)
            return statement;
    return NULL;
}

static uint64_t rank(const struct ios_statement *statement)
{
    return (uint64_t)ios_arg_number(statement, 0, 0) << 32 | statement->line.number;
}

const struct ios_statement *ios_next_by_number(const struct ios_statement *block, enum ios_kind kind,
                                               const struct ios_statement *previous)
{
    const struct ios_statement *next = NULL;
    IOS_EACH (statement, block, kind)
        if ((previous == NULL || rank(statement) > rank(previous)) &&
            (next == NULL || rank(statement) < rank(next)))
            next = statement;
    return next;
}

bool ios_chose(const struct ios_statement *statement, const char *keyword)
{
    return statement != NULL && strcmp(statement->choice, keyword) == 0;
}

bool ios_is_negated(const struct ios_statement *statement)
{
    return statement != NULL && ios_abbreviates(statement->line.words[0], "no");
}

uint32_t ios_arg_number(const struct ios_statement *statement, size_t index, uint32_t fallback)
{
    uint32_t number;
    return statement != NULL && ios_number(statement->arg[index], &number) ? number : fallback;
}
