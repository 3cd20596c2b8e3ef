#include "base/text/command_options.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/compiler.h"

enum { NAME_SHOWN_MAX = 40 };

struct splitter {
    struct command_arguments *out;
    const char *synopses[2]; /* The command's options take precedence over the program's. */
    char *const *arguments;
    size_t count, next;
};

static const char *copy_until(char out[COMMAND_WORD_MAX], const char *text, const char *stops)
{
    const size_t len = strcspn(text, stops);
    snprintf(out, COMMAND_WORD_MAX, "%.*s", (int)len, text);
    return text + len;
}

bool command_option_next(const char **synopsis, struct command_option *out)
{
    const char *at = *synopsis + command_words_len(*synopsis);
    at += strspn(at, " ");
    if (*at == '\0')
        return false;
    *out = (struct command_option){.is_required = *at != '['};
    at = copy_until(out->name, at + (*at == '['), ", ]");
    if (*at == ',')
        at = copy_until(out->alias, at + 1, " ]");
    if (*at == ' ' && isupper((unsigned char)at[1]))
        at = copy_until(out->type, at + 1, " ]");
    *synopsis = at;
    return true;
}

/* Shows only the name, because a value may be a secret. */
static void fail(struct splitter *s, const char *name, size_t len, const char *reason)
{
    if (s->out->error[0] == '\0' && s->out->question == NULL)
        snprintf(s->out->error, sizeof(s->out->error), "%.*s: %s",
                 len < NAME_SHOWN_MAX ? (int)len : NAME_SHOWN_MAX, name, reason);
}

static bool is_named(const char *declared, const char *typed, size_t len, bool abbreviated)
{
    if (typed[1] != '-')
        return strcmp(declared, typed) == 0;
    return len > 2 && strncasecmp(declared, typed, len) == 0 && (abbreviated || declared[len] == '\0');
}

static size_t count_matches(const char *synopsis, const char *typed, size_t len, bool abbreviated,
                            struct command_option *out)
{
    size_t count = 0;
    for (struct command_option option; command_option_next(&synopsis, &option);) {
        if (is_named(option.name, typed, len, abbreviated) ||
            is_named(option.alias, typed, len, abbreviated)) {
            *out = option;
            count++;
        }
    }
    return count;
}

static bool look_up(struct splitter *s, const char *typed, size_t len, struct command_option *out)
{
    size_t count = 0;
    for (int abbreviated = 0; abbreviated <= 1; abbreviated++)
        for (size_t i = 0; i < ARRAY_LEN(s->synopses) && count == 0; i++)
            count = count_matches(s->synopses[i], typed, len, abbreviated, out);
    if (count != 1)
        fail(s, typed, len, count == 0 ? "unknown option for this command" : "ambiguous option");
    return count == 1;
}

static bool ends_with(const char *text, const char *end)
{
    return strlen(text) >= strlen(end) && strcmp(text + strlen(text) - strlen(end), end) == 0;
}

/* Only the first question is answered. Returns true if text is one. */
static bool asks(struct splitter *s, const char *text)
{
    if (ends_with(text, "?") && s->out->question == NULL)
        s->out->question = text;
    return ends_with(text, "?");
}

/* A sentence, or the value of a label, may end with a question mark. */
static bool is_free_text(const char *value)
{
    return strpbrk(value, " =") != NULL && !ends_with(value, " ?") && !ends_with(value, "=?");
}

static void add(struct splitter *s, struct command_option *option, char *value)
{
    if (option->type[0] != '\0' && s->out->question == NULL && !is_free_text(value) && asks(s, value))
        s->out->awaited = *option;
    option->value = value;
    if (s->out->option_count < COMMAND_ARGUMENT_MAX)
        s->out->options[s->out->option_count++] = *option;
    else
        fail(s, option->name, strlen(option->name), "too many options");
}

/* Another long option is never a value: "--report --dry-run" must not write a file of that name. */
static void add_with_next(struct splitter *s, struct command_option *option)
{
    char reason[2 * COMMAND_WORD_MAX];
    if (s->next < s->count && strncmp(s->arguments[s->next], "--", 2) != 0) {
        add(s, option, s->arguments[s->next++]);
        return;
    }
    if (s->next == s->count && s->out->question == NULL)
        s->out->awaited = *option;
    snprintf(reason, sizeof(reason), "expected a value (%s)", option->type);
    fail(s, option->name, strlen(option->name), reason);
}

static void read_long(struct splitter *s, char *argument)
{
    struct command_option option;
    const size_t len = strcspn(argument, "=");
    if ((argument[len] == '\0' && asks(s, argument)) || !look_up(s, argument, len, &option))
        return;
    if (option.type[0] == '\0' && argument[len] == '=')
        fail(s, argument, len, "this option takes no value");
    else if (option.type[0] == '\0')
        add(s, &option, argument);
    else if (argument[len] == '=')
        add(s, &option, argument + len + 1);
    else
        add_with_next(s, &option);
}

/* As with getopt, "-tc FILE" and "-tcFILE" mean "-t -c FILE". */
static void read_short(struct splitter *s, char *argument)
{
    struct command_option option = {0};
    for (char *at = argument + 1; *at != '\0' && option.type[0] == '\0'; at++) {
        const char name[] = {'-', *at, '\0'};
        if ((*at == '?' && asks(s, "-?")) || !look_up(s, name, strlen(name), &option))
            return;
        if (option.type[0] == '\0')
            add(s, &option, argument);
        else if (at[1] != '\0')
            add(s, &option, at + 1);
        else
            add_with_next(s, &option);
    }
}

/* "-" stands for standard input, and a negative number is a wrong argument rather than an option. */
static bool is_option(const char *argument)
{
    return argument[0] == '-' && argument[1] != '\0' && !isdigit((unsigned char)argument[1]);
}

void command_options_split(struct command_arguments *out, const char *command, const char *program,
                           char *const *arguments, size_t count)
{
    struct splitter s = {.out = out, .synopses = {command, program}, .arguments = arguments, .count = count};
    bool is_literal = false;
    out->word_count = out->literal_count = out->option_count = 0;
    out->awaited.name[0] = out->error[0] = '\0';
    out->question = NULL;
    while (s.next < count) {
        char *argument = arguments[s.next++];
        if (!is_literal && strcmp(argument, "--") == 0) {
            is_literal = true;
        } else if (!is_literal && is_option(argument)) {
            (argument[1] == '-' ? read_long : read_short)(&s, argument);
        } else if (out->question != NULL || (!is_literal && asks(&s, argument))) {
            continue;
        } else if (out->word_count < COMMAND_ARGUMENT_MAX) {
            out->words[out->word_count++] = argument;
            out->literal_count += is_literal;
        } else {
            snprintf(out->error, sizeof(out->error), "too many arguments");
        }
    }
}

char *command_option_value(const struct command_arguments *arguments, const char *name)
{
    for (size_t i = arguments->option_count; i-- > 0;)
        if (strcmp(arguments->options[i].name, name) == 0)
            return arguments->options[i].value;
    return NULL;
}
