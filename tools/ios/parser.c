#include "tools/ios/parser.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/conf/saved_text.h"
#include "tools/ios/editor.h"
#include "tools/ios/grammar.h"

struct parser {
    struct ios_editor editor;
    const struct ios_statement *root;
    const struct ios_statement *block; /* Known statements are tried in this block and its parents. */
    const struct ios_statement
        *owner;       /* Unknown lines belong to this: the block, or the last global command. */
    size_t indent;    /* Of the last global command. */
    bool is_indented; /* A line after that command was indented further. */
    bool has_version;
    /* The block that was left last, while later lines might still be meant for it. If an unknown line was
     * presumed to end it, presumed is the statement of that line. */
    const struct ios_statement *left, *presumed;
};

struct reading {
    struct ios_statement statement; /* Of an unknown kind if the line matches nothing. */
    bool is_known;
    bool is_negation;
};

/* Tries a block and then its parents, as IOS does. */
static struct reading read_line(const struct ios_statement *block, struct ios_line line)
{
    struct ios_match match = {0}, negation = {0};
    struct ios_line command = {.words = line.words + 1, .count = line.count - 1};
    struct reading out = {.is_known = true};
    bool negated = line.count > 1 && strcasecmp(line.words[0], "no") == 0;
    for (; block != NULL; block = block->parent) {
        bool matched = ios_grammar_match(block->kind, line, false, &match);
        out.is_negation = !matched && negated && ios_grammar_match(block->kind, command, true, &negation);
        if (matched || out.is_negation) {
            out.statement = matched ? match.statement : negation.statement;
            out.statement.line = line;
            out.statement.parent = block;
            if (out.statement.kind == IOS_UNKNOWN) /* Such a pattern ends with the first unknown word. */
                out.statement.understood = line.count - out.statement.rest.count - 1;
            return out;
        }
    }
    return (struct reading){
        .statement = {.kind = IOS_UNKNOWN,
                      .line = line,
                      .arg = {"", "", ""},
                      .understood = negated ? negation.understood + 1 : match.understood}};
}

static const struct ios_statement *append(struct parser *p, const struct ios_statement *parent,
                                          enum ios_kind kind, struct ios_statement content)
{
    content.kind = kind;
    content.parent = parent;
    return ios_editor_append(&p->editor, &content);
}

/* Of several blocks that end in a row, the innermost is remembered. */
static void leave_block(struct parser *p, const struct ios_statement *to)
{
    if (p->block != p->root && p->left == NULL)
        p->left = p->block;
    else if (p->owner->kind == IOS_UNRELATED)
        p->left = NULL;
    p->presumed = NULL;
    p->block = p->owner = to;
}

static void begin_global(struct parser *p, const struct ios_statement *statement, size_t indent)
{
    p->block = ios_grammar_is_block(statement->kind) ? statement : p->root;
    p->owner = statement;
    p->indent = indent;
    p->is_indented = false;
}

static void apply(struct parser *p, const struct reading *reading)
{
    const struct ios_statement *content = &reading->statement;
    const struct ios_statement *statement =
        reading->is_negation ? ios_editor_negate(&p->editor, content) : ios_editor_enter(&p->editor, content);
    p->editor.config->has_end = false;
    if (content->parent != p->root) {
        p->block = p->owner = ios_grammar_is_block(statement->kind) ? statement : content->parent;
        p->left = p->presumed = NULL;
        return;
    }
    leave_block(p, p->root);
    begin_global(p, statement, content->line.indent);
    if (p->block != p->root || statement->kind == IOS_UNRELATED || statement->kind == IOS_OTHER_FEATURE)
        p->left = NULL;
}

/* Handles a line that is valid only in the block that was left. If an unknown line was presumed to end that block,
 * the block continues, and everything in between becomes unknown lines of it. */
static bool return_to_block(struct parser *p, struct ios_line line)
{
    struct ios_config *config = p->editor.config;
    struct reading reading = read_line(p->left, line);
    enum ios_kind kind = reading.statement.kind;
    if (!reading.is_known || reading.statement.parent == p->root || kind == IOS_REMARK ||
        kind == IOS_INTERFACE_SETTING)
        return false;
    if (p->presumed == NULL) {
        reading.statement.understood = 0;
        append(p, p->left, IOS_UNKNOWN, reading.statement);
        return true;
    }
    for (size_t i = (size_t)(p->presumed - config->statements); i < config->count; i++) {
        config->statements[i].kind = IOS_UNKNOWN;
        config->statements[i].parent = p->left;
    }
    p->indent = ios_top_level(p->left)->line.indent;
    apply(p, &reading);
    return true;
}

/* Handles a line that is not known and not indented under the last global command. */
static void place_unknown(struct parser *p, const struct ios_statement *content)
{
    bool in_block = p->block != p->root;
    bool is_certain = content->line.separated && (p->is_indented || !in_block);
    /* Commands such as "crypto key generate" print text, which a terminal log contains. */
    bool has_owner = p->owner != p->root && (in_block || p->owner->kind != IOS_UNUSED);
    bool is_crypto = ios_grammar_is_crypto(content->line);
    if (has_owner && !is_certain && !is_crypto && !ios_grammar_is_global(content->line)) {
        append(p, p->owner, IOS_UNKNOWN, *content);
        return;
    }
    const struct ios_statement *statement =
        append(p, p->root, is_crypto ? IOS_UNKNOWN : IOS_UNRELATED, *content);
    if (in_block && !is_certain) {
        p->left = p->block;
        p->presumed = statement;
    } else if (in_block || p->presumed == NULL) {
        p->left = p->presumed = NULL;
    }
    begin_global(p, statement, content->line.indent);
}

static bool is_certificate_data(const struct parser *p, struct ios_line line)
{
    bool matches = ios_grammar_is_certificate(p->block->kind);
    for (size_t i = 0; i < line.count && matches; i++)
        matches = ios_is_hexadecimal(line.words[i]);
    return matches;
}

static void parse_command(struct parser *p, struct ios_line line)
{
    struct reading reading = read_line(p->block, line);
    bool is_inside = p->owner != p->root && line.indent > p->indent;
    p->is_indented |= is_inside;
    if (is_inside && reading.statement.kind == IOS_UNRELATED)
        reading = (struct reading){.statement = {.line = line, .arg = {"", "", ""}}};
    if (reading.is_known)
        apply(p, &reading);
    else if (p->left != NULL && return_to_block(p, line))
        return;
    else if (is_inside)
        append(p, p->owner, IOS_UNKNOWN, reading.statement);
    else
        place_unknown(p, &reading.statement);
}

/* A complete configuration begins with a line such as "version 15.2". The "version 2" of RIP has no dot. */
static void count_version(struct parser *p, struct ios_line line)
{
    if (line.count != 2 || strcmp(line.words[0], "version") != 0 || strchr(line.words[1], '.') == NULL)
        return;
    if (p->has_version && p->editor.config->second_version == 0)
        p->editor.config->second_version = line.number;
    p->has_version = true;
}

static void parse_line(struct parser *p, struct ios_line line)
{
    struct ios_statement content = {.line = line, .arg = {"", "", ""}};
    const char *only = line.count == 1 ? line.words[0] : "";
    count_version(p, line);
    if (line.rejected) {
        append(p, p->root, IOS_REJECTED, content);
    } else if (line.typed && line.words[0][0] == '$') {
        append(p, p->root, IOS_TRUNCATED, content);
    } else if (is_certificate_data(p, line)) {
        append(p, p->block, IOS_CERTIFICATE_DATA, content);
    } else if (strcasecmp(only, "end") == 0) {
        p->editor.config->has_end = true;
        leave_block(p, p->root);
    } else if (!ios_abbreviates(only, "exit") && strcasecmp(only, "quit") != 0) {
        parse_command(p, line);
    } else if (p->block == p->root) {
        p->owner = p->root;
    } else {
        append(p, p->block, IOS_NAVIGATION, content);
        leave_block(p, p->block->parent);
    }
}

static err_t parse_lines(struct ios_config *config)
{
    struct ios_lexer lexer = {.text = config->text, .words = config->words};
    struct parser p = {
        .editor.config = config, .root = &config->root, .block = &config->root, .owner = &config->root};
    for (struct ios_line line; ios_lexer_next(&lexer, &line);)
        parse_line(&p, line);
    ios_editor_close(&p.editor);
    config->open_banner = lexer.open_banner;
    return p.editor.out_of_memory ? E_NO_MEMORY : ios_config_index(config);
}

err_t ios_parse(struct ios_config *out, const char *name, struct bytes file)
{
    *out = (struct ios_config){
        .name = name, .root = {.config = out}, .text_size = saved_text_room(file.len) + 1};
    out->text = calloc(1, out->text_size);
    if (out->text == NULL)
        return E_NO_MEMORY;
    size_t len = 0, lines = 1;
    out->kind = saved_kind(file);
    if (out->kind == NULL)
        out->kind = saved_text(file, (uint8_t *)out->text, &len);
    out->text[len] = '\0';
    if (out->kind != NULL || strlen(out->text) != len)
        return E_RANGE;
    for (size_t i = 0; i < len; i++)
        lines += out->text[i] == '\n';
    if (lines > IOS_LINE_MAX)
        return E_LIMIT;
    out->words = calloc(len / 2 + 1, sizeof(*out->words));
    out->statements = calloc(lines * IOS_STATEMENTS_PER_LINE, sizeof(*out->statements));
    if (out->words == NULL || out->statements == NULL)
        return E_NO_MEMORY;
    return parse_lines(out);
}
