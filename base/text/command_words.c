#include "base/text/command_words.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/text/text_append.h"

enum { NEAR_MAX = 2 /* slips in a word that is taken for another */ };

/* Which commands the words so far may become. */
struct live {
    const struct command_list *list;
    bool is[COMMAND_MAX];
    size_t count; /* of the list */
};

static struct live all_of(const struct command_list *list)
{
    struct live live = {.list = list};
    while (live.count < COMMAND_MAX && list->words(live.count) != NULL)
        live.is[live.count++] = true;
    return live;
}

static bool is_open_end(const char *words)
{
    return strncmp(words, "...", strlen("...")) == 0;
}

static bool is_optional_group(const char *words)
{
    return strncmp(words, COMMAND_OPTIONAL_GROUP, strlen(COMMAND_OPTIONAL_GROUP)) == 0;
}

static bool is_option(const char *words)
{
    return *words == '-' || (*words == '[' && !is_optional_group(words));
}

size_t command_words_len(const char *synopsis)
{
    size_t len = 0;
    for (const char *at = synopsis; *at != '\0' && !is_option(at); at += strspn(at, " ")) {
        at += strcspn(at, " ");
        len = (size_t)(at - synopsis);
    }
    return len;
}

bool command_word_at(const char *words, size_t index, char out[COMMAND_WORD_MAX])
{
    for (; index > 0 && !is_open_end(words); index--) {
        words += strcspn(words, " ");
        if (*words == '\0')
            return false;
        if (is_option(++words))
            return false;
    }
    words += is_optional_group(words);
    size_t len = strcspn(words, " ]");
    if (len == 0 || len >= COMMAND_WORD_MAX)
        return false;
    memcpy(out, words, len);
    out[len] = '\0';
    return true;
}

bool command_is_argument(const char *word)
{
    return (*word >= 'A' && *word <= 'Z') || is_open_end(word);
}

static size_t count_words(const char *synopsis, bool only_keywords)
{
    char word[COMMAND_WORD_MAX];
    size_t count = 0;
    while (command_word_at(synopsis, count, word) && !(only_keywords && command_is_argument(word)))
        count++;
    return count;
}

size_t command_word_count(const char *synopsis)
{
    return count_words(synopsis, false);
}

size_t command_keyword_count(const char *synopsis)
{
    return count_words(synopsis, true);
}

/* How well does what was typed fit the word: 0 not, 1 an argument, 2 shortened, 3 exactly. Newer routers say gkm for gdoi. */
static int fit(const char *typed, const char *word)
{
    if (strcasecmp(typed, "gkm") == 0 && strcmp(word, "gdoi") == 0)
        return 3;
    if (strcasecmp(typed, "enroll") == 0 && strcmp(word, "enrol") == 0)
        return 3;
    if (command_is_argument(word))
        return 1;
    if (strcasecmp(typed, word) == 0)
        return 3;
    return *typed != '\0' && strncasecmp(typed, word, strlen(typed)) == 0 ? 2 : 0;
}

bool command_word_fits(const char *typed, const char *word)
{
    return fit(typed, word) > 0;
}

size_t command_fitting_words(const char *synopsis, char *const *typed, size_t count)
{
    char word[COMMAND_WORD_MAX];
    size_t i = 0;
    while (i < count && command_word_at(synopsis, i, word) && fit(typed[i], word) > 0)
        i++;
    return i;
}

/* ---- saying what is wrong ---- */

static void add(char said[COMMAND_SAID_MAX], const char *text)
{
    text_append(said, COMMAND_SAID_MAX, "%s", text);
}

/* Each word once that stands there in a live command and fits what was typed so well: "a, b or c". */
static void add_words(char said[COMMAND_SAID_MAX], const struct live *live, size_t index, const char *typed,
                      int least)
{
    char word[COMMAND_WORD_MAX], seen[COMMAND_MAX][COMMAND_WORD_MAX];
    size_t count = 0;
    for (size_t i = 0; i < live->count; i++) {
        bool fresh =
            live->is[i] && command_word_at(live->list->words(i), index, word) && fit(typed, word) >= least;
        for (size_t j = 0; j < count && fresh; j++)
            fresh = strcmp(seen[j], word) != 0;
        if (fresh)
            memcpy(seen[count++], word, sizeof(word));
    }
    for (size_t i = 0; i < count; i++) {
        add(said, i == 0 ? "" : i + 1 == count ? " or " : ", ");
        add(said, seen[i]);
    }
}

static size_t least(size_t a, size_t b)
{
    return a < b ? a : b;
}

/* Letters to add, drop, change or swap (Damerau), in any case. */
static size_t slips(const char *a, const char *b)
{
    size_t rows[3][COMMAND_WORD_MAX + 1], len = strlen(b);
    for (size_t j = 0; j <= len; j++)
        rows[0][j] = j;
    for (size_t i = 1; a[i - 1] != '\0'; i++) {
        size_t *row = rows[i % 3], *before = rows[(i + 2) % 3], *earlier = rows[(i + 1) % 3];
        row[0] = i;
        for (size_t j = 1; j <= len; j++) {
            int x = tolower((unsigned char)a[i - 1]), y = tolower((unsigned char)b[j - 1]);
            row[j] = least(least(before[j], row[j - 1]) + 1, before[j - 1] + (x != y));
            if (i > 1 && j > 1 && x == tolower((unsigned char)b[j - 2]) &&
                tolower((unsigned char)a[i - 2]) == y)
                row[j] = least(row[j], earlier[j - 2] + 1);
        }
    }
    return rows[strlen(a) % 3][len];
}

/* False: none is near. */
static bool nearest(const struct live *live, size_t index, const char *typed, char out[COMMAND_WORD_MAX])
{
    char word[COMMAND_WORD_MAX];
    size_t best = NEAR_MAX + 1, len = strlen(typed);
    for (size_t i = 0; i < live->count && len < COMMAND_WORD_MAX; i++) {
        if (!live->is[i] || !command_word_at(live->list->words(i), index, word) || command_is_argument(word))
            continue;
        size_t found = slips(typed, word);
        if (found >= best || found * 2 > strlen(word))
            continue;
        best = found;
        memcpy(out, word, sizeof(word));
    }
    return best <= NEAR_MAX;
}

static err_t no_such(const struct live *live, size_t index, const char *typed, char said[COMMAND_SAID_MAX])
{
    char word[COMMAND_WORD_MAX], more[COMMAND_SAID_MAX] = "";
    snprintf(said, COMMAND_SAID_MAX, "\"%.40s\": ", typed);
    add_words(more, live, index, "", 0);
    if (nearest(live, index, typed, word))
        snprintf(more, sizeof(more), "did you mean \"%s\"?", word);
    else if (more[0] == '\0')
        snprintf(more, sizeof(more), "unexpected argument");
    else
        add(said, "expected ");
    add(said, more);
    return E_RANGE;
}

/* ---- finding ---- */

/* Leaves alive whose index-th word fits best; refused if it fits none, or different words equally well. */
static err_t narrow(struct live *live, size_t index, const char *typed, char said[COMMAND_SAID_MAX])
{
    struct live kept = *live;
    char word[COMMAND_WORD_MAX], chosen[COMMAND_WORD_MAX] = "";
    int best = 1;
    bool any = false, clear = true;
    const char *short_word = live->list->short_word;
    if (index == 0 && short_word != NULL && strlen(typed) == 1 && strncasecmp(typed, short_word, 1) == 0)
        typed = short_word;
    for (size_t i = 0; i < live->count; i++)
        if (live->is[i] && command_word_at(live->list->words(i), index, word) && fit(typed, word) > best)
            best = fit(typed, word);
    for (size_t i = 0; i < live->count; i++) {
        kept.is[i] =
            live->is[i] && command_word_at(live->list->words(i), index, word) && fit(typed, word) == best;
        if (!kept.is[i])
            continue;
        any = true;
        /* Forms with different arguments here are distinguished by the words that follow. */
        clear = clear && (chosen[0] == '\0' || command_is_argument(word) || strcmp(chosen, word) == 0);
        memcpy(chosen, word, sizeof(chosen));
    }
    if (!any)
        return no_such(live, index, typed, said);
    if (!clear) {
        snprintf(said, COMMAND_SAID_MAX, "\"%.40s\" is ambiguous: ", typed);
        add_words(said, &kept, index, typed, best);
        return E_RANGE;
    }
    *live = kept;
    return E_OK;
}

err_t command_find(const struct command_list *list, char *const *typed, size_t count, size_t *index,
                   char said[COMMAND_SAID_MAX])
{
    struct live live = all_of(list);
    char word[COMMAND_WORD_MAX];
    said[0] = '\0';
    for (size_t i = 0; i < count; i++) {
        err_t err = narrow(&live, i, typed[i], said);
        if (err != E_OK)
            return err;
    }
    for (*index = 0; *index < live.count; ++*index)
        if (live.is[*index] && count > 0 &&
            (!command_word_at(list->words(*index), count, word) || is_open_end(word)))
            return E_OK;
    snprintf(said, COMMAND_SAID_MAX, "incomplete command: expected ");
    add_words(said, &live, count, "", 0);
    return E_RANGE;
}

void command_print_keywords(const struct command_list *list, char *const *typed, size_t count, FILE *out)
{
    struct live live = all_of(list);
    char word[COMMAND_WORD_MAX], error[COMMAND_SAID_MAX];
    for (size_t i = 0, first = 0; i < count && narrow(&live, i, typed[i], error) == E_OK; i++) {
        while (!live.is[first])
            first++;
        if (!command_word_at(list->words(first), i, word) || command_is_argument(word))
            return;
        fprintf(out, "%s ", word);
    }
}

err_t command_match(const struct command_list *list, char *const *typed, size_t count,
                    struct command_matches *out, char said[COMMAND_SAID_MAX])
{
    struct live live = all_of(list);
    out->count = 0;
    for (size_t i = 0; i < count; i++) {
        err_t err = narrow(&live, i, typed[i], said);
        if (err != E_OK)
            return err;
    }
    for (size_t i = 0; i < live.count; i++)
        if (live.is[i])
            out->index[out->count++] = i;
    return E_OK;
}

void command_print_summary(const struct command_list *list, size_t index, FILE *out)
{
    enum { WIDTH = 37, SYNOPSIS_MAX = 56 };
    char shortened[COMMAND_SAID_MAX];
    const char *synopsis = list->words(index), *summary = list->summary(index);
    const char *optional = strchr(synopsis + command_words_len(synopsis), '[');
    if (strlen(synopsis) > SYNOPSIS_MAX && optional != NULL) {
        snprintf(shortened, sizeof(shortened), "%.*s[OPTIONS]", (int)(optional - synopsis), synopsis);
        synopsis = shortened;
    }
    fprintf(out, "  %-*s  %.*s\n", WIDTH - 1, synopsis, (int)strcspn(summary, "\n"), summary);
}
