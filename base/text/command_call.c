#include "base/text/command_call.h"

#include <string.h>
#include <strings.h>

#include "base/ignore.h"
#include "base/text/command_next.h"
#include "base/text/json_lines.h"

enum { REPEAT_WORDS = 4 }; /* repeat N every SECONDS */

struct parser {
    struct command_call *call;
    const struct command_help *help;
    const char *version;
    char *const *arguments;
    size_t count;
    const char *summary; /* of the command that fits best */
    bool needs_group;    /* [GROUP] may not be omitted. */
    bool fits_table;     /* Some command of the table begins with the first word. */
    bool wants_help;     /* The first word was "help". */
    char error[COMMAND_SAID_MAX];
};

static bool starts_with(const struct command_call *call, const char *word)
{
    return call->word_count > 0 && strcasecmp(call->words[0], word) == 0;
}

static bool skip(struct command_call *call, const char *word)
{
    const bool found = starts_with(call, word);
    call->words += found;
    call->word_count -= found;
    return found;
}

static bool has_option(const struct command_call *call, const char *name)
{
    return command_option_value(&call->arguments, name) != NULL;
}

static bool ends_with_json(const struct command_call *call)
{
    return call->word_count > 1 && call->arguments.literal_count == 0 &&
           strcasecmp(call->words[call->word_count - 1], "json") == 0;
}

static size_t repeat_words(const struct command_call *call)
{
    return call->word_count > REPEAT_WORDS && starts_with(call, "repeat") ? REPEAT_WORDS : 0;
}

static void split_as(struct parser *p, const char *synopsis)
{
    struct command_call *call = p->call;
    command_options_split(&call->arguments, synopsis, p->help->options, p->arguments, p->count);
    call->words = call->arguments.words;
    call->word_count = call->arguments.word_count;
    call->json = skip(call, "json") || has_option(call, "--json");
    p->wants_help = skip(call, "help");
}

/* Replaces count words, from the position at, by room for new_count words. */
static bool splice(struct command_call *call, size_t at, size_t count, size_t new_count)
{
    if (call->words + call->word_count - count > call->arguments.words + COMMAND_ARGUMENT_MAX - new_count)
        return false;
    memmove(call->words + at + new_count, call->words + at + count,
            (call->word_count - at - count) * sizeof(*call->words));
    call->word_count = call->word_count - count + new_count;
    return true;
}

static bool apply_alias(struct parser *p, const struct command_pair *alias, size_t first)
{
    struct command_call *call = p->call;
    const size_t count = command_word_count(alias->words), new_count = command_word_count(alias->text);
    if (command_fitting_words(alias->words, call->words + first, call->word_count - first) < count)
        return false;
    for (size_t i = 0; p->help->list->words(i) != NULL; i++)
        if (command_fitting_words(p->help->list->words(i), call->words + first, count) == count)
            return false;
    if (new_count > COMMAND_ALIAS_WORDS_MAX ||
        !splice(call, first, command_keyword_count(alias->words), new_count))
        return false;
    for (size_t i = 0; i < new_count && command_word_at(alias->text, i, call->alias_words[i]); i++)
        call->words[first + i] = call->alias_words[i];
    return true;
}

static void resolve_alias(struct parser *p)
{
    const struct command_pair *const tables[] = {command_common_aliases, p->help->aliases};
    for (size_t i = 0; i < ARRAY_LEN(tables); i++)
        for (const struct command_pair *alias = tables[i]; alias != NULL && alias->words != NULL; alias++)
            if (apply_alias(p, alias, repeat_words(p->call)))
                return;
}

/* Only the command knows whether an option has a value, and options may precede its name. So the line is split as
 * each command would split it, and the best fit wins. */
static void split(struct parser *p)
{
    const struct command_call *call = p->call;
    const char *best = "";
    size_t best_score = 0;
    for (size_t i = 0; p->help->list->words(i) != NULL; i++) {
        const char *synopsis = p->help->list->words(i);
        split_as(p, synopsis);
        resolve_alias(p);
        const size_t first = repeat_words(call), count = call->word_count - first;
        const size_t fitting = command_fitting_words(synopsis, call->words + first, count);
        const bool is_valid = call->arguments.error[0] == '\0' ||
                              (call->arguments.awaited.name[0] != '\0' && call->arguments.question == NULL);
        const bool fits = is_valid && fitting > 0 && fitting + ends_with_json(call) >= count;
        const size_t score = 1 + is_valid + (2 * (fitting + (fits ? COMMAND_ARGUMENT_MAX : 0)));
        if (score > best_score) {
            best = synopsis;
            best_score = score;
            p->summary = p->help->list->summary(i);
            p->fits_table = fitting > 0;
        }
    }
    split_as(p, best);
}

/* ---- built-in commands ---- */

static err_t print_next(struct parser *p)
{
    const struct command_call *call = p->call;
    resolve_alias(p);
    const size_t first = repeat_words(call);
    const struct command_line line = {&call->arguments, call->words + first, call->word_count - first,
                                      p->wants_help, p->summary};
    return command_next_print(p->help, &line, stdout, p->error);
}

/* "completion next ARGUMENT...": the arguments are an unfinished command line. */
static void complete(struct parser *p)
{
    struct command_call *call = p->call;
    for (bool found = false; !found; p->arguments++, p->count--)
        found = p->arguments[0] == call->words[1];
    split(p);
    if (call->arguments.awaited.name[0] != '\0')
        puts(call->arguments.awaited.type);
    else
        IGNORE(print_next(p));
}

static bool is_completion(const struct command_call *call, const char *subcommand)
{
    return call->word_count > 1 && starts_with(call, "completion") &&
           strcasecmp(call->words[1], subcommand) == 0;
}

static bool is_version(const struct command_call *call)
{
    return has_option(call, "--version") ||
           (starts_with(call, "version") && call->word_count == 1u + ends_with_json(call));
}

static bool is_builtin(const struct parser *p)
{
    const struct command_call *call = p->call;
    return p->wants_help || is_version(call) || starts_with(call, "completion") ||
           rounds_is_terminal(call->words, call->word_count);
}

static err_t run_builtin(struct parser *p)
{
    const struct command_call *call = p->call;
    if (call->arguments.question != NULL)
        return print_next(p);
    if (is_version(call) && !(p->wants_help && starts_with(call, "version"))) {
        printf("%s %s\n", p->help->program, p->version);
    } else if (p->wants_help) {
        return command_help_print(p->help, call->words, call->word_count, stdout, p->error);
    } else if (rounds_is_terminal(call->words, call->word_count)) {
        rounds_print_terminal(stdout);
    } else if (call->word_count == 2 && is_completion(call, "bash")) {
        command_help_print_script(p->help, stdout);
    } else {
        snprintf(p->error, sizeof(p->error), "completion: expected bash, the only supported shell");
        return E_RANGE;
    }
    return E_OK;
}

static enum command_outcome answer(struct parser *p)
{
    struct json_lines lines;
    if (p->call->json && json_lines_begin(&lines) != E_OK) {
        snprintf(p->error, sizeof(p->error), "cannot buffer the JSON output");
        return COMMAND_INVALID;
    }
    const err_t err = run_builtin(p);
    if (p->call->json)
        json_lines_end(&lines);
    return err == E_OK ? COMMAND_ANSWERED : COMMAND_INVALID;
}

/* ---- commands of the table ---- */

static bool has_option_error(struct parser *p)
{
    memcpy(p->error, p->call->arguments.error, sizeof(p->error));
    return p->error[0] != '\0';
}

static bool has_required_options(struct parser *p, const char *synopsis)
{
    for (struct command_option option; command_option_next(&synopsis, &option);) {
        if (option.is_required && !has_option(p->call, option.name)) {
            snprintf(p->error, sizeof(p->error), "incomplete command: expected %s %s", option.name,
                     option.type);
            return false;
        }
    }
    return true;
}

static bool find_as_typed(struct parser *p, size_t count)
{
    return command_find(p->help->list, p->call->words, count, &p->call->index, p->error) == E_OK;
}

/* Tries the first count words with an omitted group. A keyword in the group's place must be typed in full, so that a
 * mistyped group does not select another command. */
static bool find_without_group(struct parser *p, size_t count)
{
    static char omitted[] = "";
    struct command_call *call = p->call;
    char word[COMMAND_WORD_MAX], error[COMMAND_SAID_MAX];
    const char *synopsis;
    for (size_t i = 0; !p->needs_group && (synopsis = p->help->list->words(i)) != NULL; i++) {
        const size_t at = command_keyword_count(synopsis);
        if (strstr(synopsis, COMMAND_OPTIONAL_GROUP) == NULL || command_word_count(synopsis) != count + 1 ||
            (command_word_at(synopsis, at + 1, word) && !command_is_argument(word) &&
             strcasecmp(word, call->words[at]) != 0) ||
            !splice(call, at, 0, 1))
            continue;
        call->words[at] = omitted;
        if (command_find(p->help->list, call->words, count + 1, &call->index, error) == E_OK &&
            call->index == i) {
            call->omitted_group = &call->words[at];
            call->in_place_of_group = at + 1 < call->word_count ? call->words[at + 1] : "";
            return true;
        }
        splice(call, at, 1, 0);
    }
    return false;
}

/* A final "json" is an argument only if the command is incomplete without it. */
static bool find_words(struct parser *p)
{
    struct command_call *call = p->call;
    call->omitted_group = NULL;
    if (rounds_take(&call->rounds, &call->words, &call->word_count) != E_OK) {
        snprintf(p->error, sizeof(p->error), "repeat: expected repeat N every SECONDS show ...");
        return false;
    }
    resolve_alias(p);
    if (ends_with_json(call) &&
        (find_without_group(p, call->word_count - 1) || find_as_typed(p, call->word_count - 1))) {
        call->json = true;
        call->word_count--;
        return true;
    }
    return find_without_group(p, call->word_count) || find_as_typed(p, call->word_count);
}

/* The best fit may be a neighbor of the command that the words select, so the command's own synopsis has the last word. */
static bool find(struct parser *p)
{
    if (!find_words(p))
        return false;
    const char *synopsis = p->help->list->words(p->call->index);
    split_as(p, synopsis);
    if (p->call->arguments.question != NULL) {
        snprintf(p->error, sizeof(p->error), "a question mark is literal only after --");
        return false;
    }
    return !has_option_error(p) && find_words(p) && has_required_options(p, synopsis);
}

static enum command_outcome parse(struct parser *p)
{
    struct command_call *call = p->call;
    split(p);
    if (is_completion(call, "next")) {
        complete(p);
        return COMMAND_ANSWERED;
    }
    if (call->arguments.question != NULL) {
        call->json = has_option(call, "--json"); /* "json ?" asks what follows that word. */
        return has_option_error(p) ? COMMAND_INVALID : answer(p);
    }
    if (!starts_with(call, "repeat"))
        resolve_alias(p);
    if (has_option(call, "--help"))
        return command_help_print(p->help, call->words, call->word_count - ends_with_json(call), stdout,
                                  p->error) == E_OK
                   ? COMMAND_ANSWERED
                   : COMMAND_INVALID;
    if (!p->fits_table && (call->word_count == 0 || is_builtin(p))) {
        split_as(p, "");
        resolve_alias(p);
    }
    call->json |= is_version(call) && ends_with_json(call);
    if (has_option_error(p))
        return COMMAND_INVALID;
    if (call->word_count == 2 && is_completion(call, "groups"))
        return COMMAND_GROUPS;
    if (is_builtin(p))
        return answer(p);
    if (call->word_count == 0)
        return COMMAND_ABSENT;
    return find(p) ? COMMAND_FOUND : COMMAND_INVALID;
}

static enum command_outcome parse_and_explain(struct parser *p)
{
    const struct command_help *help = p->help;
    const enum command_outcome outcome = parse(p);
    if (outcome != COMMAND_INVALID)
        return outcome;
    fprintf(stderr, "%s: %s", help->program, p->error);
    if (p->error[strlen(p->error) - 1] != '?') {
        fprintf(stderr, "; see '%s ", help->program);
        command_print_keywords(help->list, p->call->words, p->call->word_count, stderr);
        fputs("--help'", stderr);
    }
    fputc('\n', stderr);
    return outcome;
}

enum command_outcome command_call_parse(struct command_call *out, const struct command_help *help,
                                        const char *version, char *const *arguments, size_t count)
{
    out->typed = arguments;
    out->typed_count = count;
    return parse_and_explain(&(struct parser){
        .call = out, .help = help, .version = version, .arguments = arguments, .count = count});
}

bool command_call_require_group(struct command_call *call, const struct command_help *help)
{
    struct parser p = {.call = call,
                       .help = help,
                       .arguments = call->typed,
                       .count = call->typed_count,
                       .needs_group = true};
    return parse_and_explain(&p) == COMMAND_FOUND;
}
