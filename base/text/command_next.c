#include "base/text/command_next.h"

#include <stdint.h>
#include <string.h>
#include <strings.h>

enum { CHOICE_MAX = 64, POSITION_MAX = 63, GRAMMAR_MAX = 1024 };

static const char common_glossary[] = "show  Show state, counters and logs\n"
                                      "crypto  Group keys, IKE and certificates\n"
                                      "debug  Enable debug logging\n"
                                      "undebug  Disable debug logging\n"
                                      "help  Describe a command\n"
                                      "json  Print the command's output as JSON\n"
                                      "--json  Print JSON\n"
                                      "--help  Describe the command\n"
                                      "--version  Print the version\n"
                                      "--yes  Do not ask for confirmation\n"
                                      "all  No restriction\n"
                                      "ADDRESS  IP address\n"
                                      "FILE  File name\n"
                                      "GROUP  Group name\n"
                                      "N  Number\n"
                                      "NAME  Name\n"
                                      "MINUTES  Number of minutes\n"
                                      "SECONDS  Number of seconds\n";

struct choice {
    char word[COMMAND_WORD_MAX];
    const char *text; /* ends at a line break */
    bool is_summary;
};

/* A position is a number of typed words, and a set of positions is a bit mask. */
struct listing {
    const struct command_help *help;
    const struct command_line *line;
    char begun[COMMAND_WORD_MAX]; /* the text before the question mark */
    const char *summary;          /* of the command that is being walked */
    uint64_t keywords; /* The words at these positions are keywords, and therefore not arguments. */
    bool is_complete;
    struct choice choices[CHOICE_MAX];
    size_t count;
};

static const char *find_description(const char *text, const char *word)
{
    for (const char *end; text != NULL && *text != '\0'; text = end + (*end != '\0')) {
        text += strspn(text, " ");
        end = text + strcspn(text, "\n");
        const char *gap = strstr(text, "  ");
        if (strncmp(text, word, strlen(word)) == 0 && text[strlen(word)] == ' ' && gap != NULL && gap < end)
            return gap + strspn(gap, " ");
    }
    return NULL;
}

static const char *describe(const struct listing *l, const char *word)
{
    const char *const sources[] = {l->summary, l->help->glossary, common_glossary,
                                   word[0] == '-' ? l->help->overview : NULL};
    const char *text = NULL;
    for (size_t i = 0; i < ARRAY_LEN(sources) && text == NULL; i++)
        text = find_description(sources[i], word);
    return text != NULL ? text : l->summary;
}

static void offer(struct listing *l, const char *word, const char *text, bool is_summary)
{
    size_t i = 0;
    if (l->begun[0] != '\0' && (!command_word_fits(l->begun, word) || (l->begun[0] == '-' && word[0] != '-')))
        return;
    while (i < l->count && strcmp(l->choices[i].word, word) != 0)
        i++;
    if (i == CHOICE_MAX || (i < l->count && (l->choices[i].is_summary || !is_summary)))
        return;
    l->count += i == l->count;
    l->choices[i] = (struct choice){.text = text, .is_summary = is_summary};
    snprintf(l->choices[i].word, COMMAND_WORD_MAX, "%s", word);
}

static uint64_t walk_word(struct listing *l, const char *word, bool is_last_keyword, uint64_t from)
{
    const bool is_argument = command_is_argument(word);
    uint64_t fitting = 0;
    if (word[0] == '-')
        return command_option_value(l->line->arguments, word) != NULL ? from : 0;
    if ((from >> l->line->count & 1) != 0)
        offer(l, word, is_last_keyword ? l->summary : describe(l, word), is_last_keyword);
    for (size_t i = 0; i < l->line->count; i++)
        fitting |= (uint64_t)command_word_fits(l->line->words[i], word) << i;
    fitting &= is_argument ? from & ~l->keywords : from;
    l->keywords |= is_argument ? 0 : fitting;
    return fitting << 1;
}

/* Advances *at to the closing bracket or the end, and returns the positions that the grammar leads to. */
/* NOLINTNEXTLINE(misc-no-recursion): the brackets of a constant grammar bound the depth. */
static uint64_t walk(struct listing *l, const char **at, bool is_synopsis, uint64_t from)
{
    uint64_t earlier = 0, now = from;
    char word[COMMAND_WORD_MAX];
    while (*(*at += strspn(*at, " .")) != '\0' && **at != ']' && **at != '}') {
        const char *start = (*at)++;
        if (*start == '|') {
            earlier |= now;
            now = from;
        } else if (*start == '[' || *start == '{') {
            uint64_t before;
            do {
                before = now;
                *at = start + 1;
                now = walk(l, at, is_synopsis, now) | (*start == '[' ? now : 0);
            } while (*++*at == '.' && now != before);
        } else {
            *at = start + strcspn(start, " ]}");
            snprintf(word, sizeof(word), "%.*s", (int)(*at - start), start);
            const bool is_last = strpbrk(*at, "abcdefghijklmnopqrstuvwxyz") == NULL;
            now = walk_word(l, word, is_synopsis && is_last && !command_is_argument(word), now);
        }
    }
    return earlier | now;
}

/* Returns false if a required option is missing. */
static bool offer_options(struct listing *l, const char *synopsis)
{
    bool has_required = true;
    for (struct command_option option; command_option_next(&synopsis, &option);) {
        offer(l, option.name, describe(l, option.name), false);
        has_required &= !option.is_required || command_option_value(l->line->arguments, option.name) != NULL;
    }
    return has_required;
}

static void walk_command(struct listing *l, const char *synopsis)
{
    char words[GRAMMAR_MAX];
    const char *at = words;
    snprintf(words, sizeof(words), "%.*s", (int)command_words_len(synopsis), synopsis);
    const uint64_t named = walk(l, &at, true, 1);
    uint64_t ends = named;
    for (const struct command_pair *g = l->help->grammars; g != NULL && g->words != NULL; g++) {
        at = g->text;
        if (strcmp(g->words, words) == 0)
            ends = walk(l, &at, false, named);
    }
    if (((named | ends) >> l->line->count & 1) != 0 && !l->line->wants_help && offer_options(l, synopsis))
        l->is_complete |= (ends >> l->line->count & 1) != 0;
}

/* The first pass only finds the keywords. */
static err_t walk_list(struct listing *l, const struct command_list *list, char error[COMMAND_SAID_MAX])
{
    struct command_matches matches;
    const size_t count = l->count;
    const err_t err = command_match(list, l->line->words, l->line->count, &matches, error);
    for (int pass = 0; pass < 2 && err == E_OK; pass++) {
        l->count = count;
        l->is_complete = l->line->wants_help;
        for (size_t i = 0; i < matches.count; i++) {
            l->summary = list->summary(matches.index[i]);
            walk_command(l, list->words(matches.index[i]));
        }
    }
    return err;
}

/* Aliases are offered only for a begun word that nothing else completes. */
static void offer_aliases(struct listing *l, const struct command_pair *alias)
{
    char word[COMMAND_WORD_MAX];
    for (; alias != NULL && alias->words != NULL; alias++)
        if (command_fitting_words(alias->words, l->line->words, l->line->count) == l->line->count &&
            command_word_at(alias->words, l->line->count, word))
            offer(l, word, alias->text, false);
}

static err_t collect(struct listing *l, char error[COMMAND_SAID_MAX])
{
    const struct command_line *line = l->line;
    const char *first = line->wants_help ? "all" : "help | json";
    char ignored[COMMAND_SAID_MAX];
    if (line->wants_help && line->count == 1 && strcasecmp(line->words[0], "all") == 0) {
        l->is_complete = true;
        return E_OK;
    }
    err_t err = walk_list(l, l->help->list, error);
    if ((line->count == 0 || err != E_OK) && walk_list(l, &command_builtins, ignored) == E_OK)
        err = E_OK;
    l->summary = "";
    if (line->count == 0 && (line->wants_help || line->words == line->arguments->words))
        walk(l, &first, false, 1);
    if (l->begun[0] == '-')
        offer_options(l, l->help->options);
    if (l->count == 0 && l->begun[0] != '\0') {
        offer_aliases(l, command_common_aliases);
        offer_aliases(l, l->help->aliases);
    }
    return l->count > 0 ? E_OK : err;
}

static void print_choice(const char *word, const char *text, FILE *out)
{
    enum { WIDTH = 18 };
    if (*text == '\0')
        fprintf(out, "  %s\n", word);
    else
        fprintf(out, "  %-*s  %.*s\n", WIDTH, word, (int)strcspn(text, "\n"), text);
}

err_t command_next_print(const struct command_help *help, const struct command_line *line, FILE *out,
                         char error[COMMAND_SAID_MAX])
{
    const char *question = line->arguments->question;
    struct listing l = {.help = help, .line = line, .summary = ""};
    if (question != NULL && line->arguments->awaited.name[0] != '\0') {
        l.summary = line->summary;
        print_choice(line->arguments->awaited.type, describe(&l, line->arguments->awaited.name), out);
        return E_OK;
    }
    if (question != NULL)
        snprintf(l.begun, sizeof(l.begun), "%.*s", (int)strlen(question) - 1, question);
    const err_t err = line->count < POSITION_MAX ? collect(&l, error) : E_OK;
    if (err != E_OK)
        return err;
    for (size_t i = 0; i < l.count; i++) {
        if (question != NULL)
            print_choice(l.choices[i].word, l.choices[i].text, out);
        else
            fprintf(out, "%s\n", l.choices[i].word);
    }
    l.is_complete &= question != NULL && l.begun[0] == '\0';
    if (l.is_complete)
        print_choice("<cr>", "", out);
    snprintf(error, COMMAND_SAID_MAX, "no command continues in this way");
    return l.count > 0 || l.is_complete ? E_OK : E_RANGE;
}
