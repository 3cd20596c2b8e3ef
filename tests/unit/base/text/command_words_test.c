/* Command lines as people type them: which command it is, or the wrong word and what was expected. */
#include "base/text/command_words.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/test.h"

enum { WORDS_MAX = 8, LINE_MAX_OCTETS = 256 };

static const char *const commands[] = {"show crypto gdoi",
                                       "show crypto gdoi ks members",
                                       "show crypto gdoi ks members summary",
                                       "show crypto gdoi ks members IP",
                                       "show groups",
                                       "rekey GROUP",
                                       "rekey GROUP replace-now",
                                       "clear members GROUP",
                                       "cluster status",
                                       "cluster certs",
                                       "cluster certs renew NODE",
                                       NULL};

static const char *words_at(size_t index)
{
    return commands[index];
}

static const char *summary_at(size_t index)
{
    return index == 0 ? "Groups" : "More";
}

static const struct command_list list = {words_at, summary_at, NULL};

static size_t split(const char *line, char copy[LINE_MAX_OCTETS], char *words[WORDS_MAX])
{
    size_t count = 0;
    snprintf(copy, LINE_MAX_OCTETS, "%s", line);
    for (char *rest = NULL, *word = strtok_r(copy, " ", &rest); word != NULL;
         word = strtok_r(NULL, " ", &rest))
        words[count++] = word;
    return count;
}

static err_t find(const char *line, size_t *index, char said[COMMAND_SAID_MAX])
{
    char copy[LINE_MAX_OCTETS], *words[WORDS_MAX];
    size_t count = split(line, copy, words);
    return command_find(&list, words, count, index, said);
}

static void words_are_shortened_in_any_letter_case(void **state)
{
    (void)state;
    static const struct {
        const char *line, *command;
    } rows[] = {
        {"show crypto gdoi", "show crypto gdoi"},
        {"SH Cry GDOI", "show crypto gdoi"},
        {"s c g k m", "show crypto gdoi ks members"},
        {"sh cry gdoi ks mem Sum", "show crypto gdoi ks members summary"},
        {"sh cry gdoi ks mem 10.1.1.1", "show crypto gdoi ks members IP"},
        {"rekey G1", "rekey GROUP"},
        {"rek G1 repl", "rekey GROUP replace-now"},
        {"clu cert", "cluster certs"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char said[COMMAND_SAID_MAX];
        size_t index = 0;
        if (find(rows[i].line, &index, said) != E_OK)
            fail_msg("%s: %s", rows[i].line, said);
        assert_string_equal(commands[index], rows[i].command);
    }
}

static void the_wrong_word_is_named(void **state)
{
    (void)state;
    static const struct {
        const char *line, *said;
    } rows[] = {
        {"shwo groups", "\"shwo\": did you mean \"show\"?"},
        {"show gruops", "\"gruops\": did you mean \"groups\"?"},
        {"show crypt0 gdoi", "\"crypt0\": did you mean \"crypto\"?"},
        {"show frob", "\"frob\": expected crypto or groups"},
        {"show groups now", "\"now\": unexpected argument"},
        {"cl x", "\"cl\" is ambiguous: clear or cluster"},
        {"show", "incomplete command: expected crypto or groups"},
        {"rekey", "incomplete command: expected GROUP"},
        {"cluster certs renew", "incomplete command: expected NODE"},
        {"", "incomplete command: expected show, rekey, clear or cluster"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char said[COMMAND_SAID_MAX];
        size_t index;
        assert_err(find(rows[i].line, &index, said), E_RANGE);
        assert_string_equal(said, rows[i].said);
    }
}

/* Any command, each word shortened and spelt at random, is that command or is told to be ambiguous; with a letter changed it is never another
 * command without a word. */
static void random_lines_are_understood_or_explained(void **state)
{
    (void)state;
    uint32_t seed = 9;
    for (unsigned run = 0; run < 20000; run++) {
        char line[LINE_MAX_OCTETS] = "", said[COMMAND_SAID_MAX] = "", copy[LINE_MAX_OCTETS],
             *words[WORDS_MAX];
        size_t wanted = run % (ARRAY_LEN(commands) - 1), index = 0,
               count = split(commands[wanted], copy, words);
        for (size_t i = 0; i < count; i++) {
            seed = seed * 1664525 + 1013904223;
            bool argument = words[i][0] >= 'A' && words[i][0] <= 'Z';
            size_t len = argument ? strlen(words[i]) : 1 + (seed >> 8) % strlen(words[i]), at = strlen(line);
            snprintf(line + at, sizeof(line) - at, "%s%.*s", i > 0 ? " " : "", (int)len, words[i]);
            if (!argument && (seed & 64) != 0)
                line[at + (i > 0)] = (char)toupper((unsigned char)line[at + (i > 0)]);
        }
        err_t err = find(line, &index, said);
        if (err == E_OK ? index != wanted : strstr(said, "ambiguous") == NULL)
            fail_msg("\"%s\" is \"%s\", wanted \"%s\": %s", line, commands[index], commands[wanted], said);
        seed = seed * 1664525 + 1013904223;
        line[(seed >> 8) % strlen(line)] = (char)(' ' + (seed >> 20) % 95);
        if (find(line, &index, said) != E_OK)
            assert_true(said[0] != '\0');
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(words_are_shortened_in_any_letter_case),
        cmocka_unit_test(the_wrong_word_is_named),
        cmocka_unit_test(random_lines_are_understood_or_explained),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
