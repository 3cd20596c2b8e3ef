#include "base/text/command_call.h"

#include <string.h>
#include <strings.h>

#include "base/text/json_lines.h"

enum { REPEAT_WORDS = 4 }; /* repeat N every SECONDS */

struct parser {
    struct command_call *call;
    const struct command_help *help;
    const char *version;
    char *const *arguments;
    size_t count;
    bool fits_table; /* Some command of the table begins with the first word. */
    bool wants_help; /* The first word was "help". */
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
        const size_t first = repeat_words(call), count = call->word_count - first;
        const size_t fitting = command_fitting_words(synopsis, call->words + first, count);
        const bool is_valid = call->arguments.error[0] == '\0' || call->arguments.awaited[0] != '\0';
        const bool fits = is_valid && fitting > 0 && fitting + ends_with_json(call) >= count;
        const size_t score = 1 + is_valid + (2 * (fitting + (fits ? COMMAND_ARGUMENT_MAX : 0)));
        if (score > best_score) {
            best = synopsis;
            best_score = score;
            p->fits_table = fitting > 0;
        }
    }
    split_as(p, best);
}

/* ---- built-in commands ---- */

/* "completion next ARGUMENT...": the arguments are an unfinished command line. */
static void complete(struct parser *p)
{
    struct command_call *call = p->call;
    for (bool found = false; !found; p->arguments++, p->count--)
        found = p->arguments[0] == call->words[1];
    split(p);
    const size_t first = repeat_words(call);
    if (call->arguments.awaited[0] != '\0')
        puts(call->arguments.awaited);
    else
        command_help_complete(p->help, call->words + first, call->word_count - first, stdout);
}

static bool is_completion(const struct command_call *call, const char *subcommand)
{
    return call->word_count > 1 && starts_with(call, "completion") &&
           strcasecmp(call->words[1], subcommand) == 0;
}

static bool is_question(const struct command_call *call)
{
    return call->arguments.literal_count == 0 && command_asks(call->words, call->word_count);
}

static bool is_builtin(const struct parser *p)
{
    const struct command_call *call = p->call;
    return p->wants_help || has_option(call, "--version") || is_question(call) ||
           starts_with(call, "completion") || rounds_is_terminal(call->words, call->word_count);
}

static err_t run_builtin(struct parser *p)
{
    const struct command_call *call = p->call;
    const size_t first = repeat_words(call);
    if (has_option(call, "--version")) {
        printf("%s %s\n", p->help->program, p->version);
    } else if (p->wants_help) {
        return command_help_print(p->help, call->words, call->word_count, stdout, p->error);
    } else if (call->word_count == 1 && starts_with(call, "?")) {
        fputs(p->help->overview, stdout);
    } else if (is_question(call)) {
        return command_choices(p->help->list, call->words + first, call->word_count - first, stdout,
                               p->error);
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

/* A final "json" is an argument only if the command is incomplete without it. */
static bool find_words(struct parser *p)
{
    struct command_call *call = p->call;
    if (rounds_take(&call->rounds, &call->words, &call->word_count) != E_OK) {
        snprintf(p->error, sizeof(p->error), "repeat: expected repeat N every SECONDS show ...");
        return false;
    }
    if (ends_with_json(call) &&
        command_find(p->help->list, call->words, call->word_count - 1, &call->index, p->error) == E_OK) {
        call->json = true;
        call->word_count--;
        return true;
    }
    return command_find(p->help->list, call->words, call->word_count, &call->index, p->error) == E_OK;
}

/* The best fit may be a neighbor of the command that the words select, so the command's own synopsis has the last word. */
static bool find(struct parser *p)
{
    if (!find_words(p))
        return false;
    const char *synopsis = p->help->list->words(p->call->index);
    split_as(p, synopsis);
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
    if (has_option(call, "--help"))
        return command_help_print(p->help, call->words, call->word_count - ends_with_json(call), stdout,
                                  p->error) == E_OK
                   ? COMMAND_ANSWERED
                   : COMMAND_INVALID;
    if (!p->fits_table && (call->word_count == 0 || is_builtin(p)))
        split_as(p, "");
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

enum command_outcome command_call_parse(struct command_call *out, const struct command_help *help,
                                        const char *version, char *const *arguments, size_t count)
{
    struct parser p = {.call = out, .help = help, .version = version, .arguments = arguments, .count = count};
    const enum command_outcome outcome = parse(&p);
    if (outcome != COMMAND_INVALID)
        return outcome;
    fprintf(stderr, "%s: %s", help->program, p.error);
    if (p.error[strlen(p.error) - 1] != '?') {
        fprintf(stderr, "; see '%s ", help->program);
        command_print_keywords(help->list, out->words, out->word_count, stderr);
        fputs("--help'", stderr);
    }
    fputc('\n', stderr);
    return outcome;
}
