/* Questions, aliases and omitted groups, with a small command table. */
#include "base/text/command_call.h"

#include <stdlib.h>
#include <string.h>

#include "base/trail/debug.h"
#include "base/trail/trail_grammar.h"
#include "base/trail/trail_show.h"
#include "tests/lib/test.h"

enum { WORDS_MAX = 16, TEXT_MAX = 512 };

static const char *const commands[] = {"status",
                                       "show sa",
                                       "rekey [GROUP]",
                                       "rekey [GROUP] now [--yes]",
                                       "bar [GROUP] MEMBER",
                                       "explain gm MEMBER",
                                       "add ... [--csv FILE] [--site TEXT]",
                                       "token NAME --role ROLE",
                                       "debug crypto gdoi ...",
                                       "debug crypto isakmp ...",
                                       "undebug crypto ...",
                                       "show monitor event-trace gdoi ...",
                                       "capture ...",
                                       NULL};

static const char *words_at(size_t index)
{
    return commands[index];
}

static const struct command_list list = {words_at, words_at, NULL};
static const struct command_pair aliases[] = {{"explain MEMBER", "explain gm"}, {0}};
static const struct command_pair grammars[] = {TRAIL_GRAMMARS("ks", "coop | "),
                                               {"add ...", "IDENTITY | --csv"},
                                               {"capture ...", "[lan | port PORT]..."},
                                               {0}};
static const struct command_help help = {
    "test", "", "[-c FILE] [-t] " COMMAND_COMMON_OPTIONS, &list, words_at, aliases, grammars, TRAIL_GLOSSARY};
static struct command_call call;

/* An underscore stands for a space within an argument. listed receives the first word of each line of output. */
static enum command_outcome parse(const char *line, char listed[TEXT_MAX])
{
    static char copy[TEXT_MAX], *words[WORDS_MAX];
    char *text, *rest = copy;
    size_t count = 0, len;
    snprintf(copy, sizeof(copy), "%s", line);
    for (char *word, *space; (word = strsep(&rest, " ")) != NULL; words[count++] = word)
        while ((space = strchr(word, '_')) != NULL)
            *space = ' ';
    FILE *real = stdout;
    stdout = open_memstream(&text, &len);
    const enum command_outcome outcome = command_call_parse(&call, &help, "1", words, count);
    fclose(stdout);
    stdout = real;
    listed[0] = '\0';
    for (char *row = strtok_r(text, "\n", &rest); row != NULL; row = strtok_r(NULL, "\n", &rest)) {
        row += strspn(row, " ");
        len = strlen(listed);
        snprintf(listed + len, TEXT_MAX - len, "%s%.*s", len > 0 ? " " : "", (int)strcspn(row, " "), row);
    }
    free(text);
    return outcome;
}

static void a_question_mark_lists_the_next_words(void **state)
{
    static const char *const rows[][2] = {
        {"?", "status show rekey bar explain add token debug undebug capture repeat terminal version "
              "completion help json"},
        {"show ?", "sa monitor"},
        {"show m?", "monitor"},
        {"show status ?", "<cr>"},
        {"rekey ?", "GROUP now <cr>"},
        {"rekey now ?", "--yes <cr>"},
        {"rekey ? now --yes json", "GROUP now <cr>"},
        {"rekey G1 now --y?", "--yes"},
        {"token a ?", "--role"},
        {"token a --role b ?", "--role <cr>"},
        {"add ?", "IDENTITY --csv --site"},
        {"add --csv a ?", "IDENTITY --csv --site <cr>"},
        {"add a --site ?", "TEXT"},
        {"add a --site=? --json=", "TEXT"},
        {"--site Lee? add a", "TEXT"},
        {"-c ?", "FILE"},
        {"-tc? status", "FILE"},
        {"debug crypto gdoi ?", "ks all-features condition"},
        {"deb cry gkm ks rek det ?", "for <cr>"},
        {"debug crypto gdoi condition peer add ipv4 ?", "ADDRESS"},
        {"capture lan port 1 ?", "lan port <cr>"},
        {"repeat 3 ?", "every"},
        {"repeat 3 every 1 show ?", "sa monitor"},
        {"show ver?", "version"},
        {"help show ?", "sa monitor <cr>"},
        {"term exec ?", "prompt"},
    };
    char listed[TEXT_MAX];
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        if (parse(rows[i][0], listed) != COMMAND_ANSWERED || strcmp(listed, rows[i][1]) != 0)
            fail_msg("%s: %s", rows[i][0], listed);
    assert_int_equal(parse("frob ?", listed), COMMAND_INVALID);
    assert_int_equal(parse("debug crypto gdoi frob ?", listed), COMMAND_INVALID);
}

static void a_line_selects_its_command(void **state)
{
    static const struct {
        const char *line, *command;
        bool omits_group;
    } rows[] = {
        {"bar G1 -- ?", "bar [GROUP] MEMBER", false},
        {"add a --site Is_it_new?", "add ... [--csv FILE] [--site TEXT]", false},
        {"show s", "show sa", false},
        {"show st", "status", false},
        {"repeat 2 every 1 show status json", "status", false},
        {"explain Leeds", "explain gm MEMBER", false},
        {"explain gm gm", "explain gm MEMBER", false},
        {"rekey", "rekey [GROUP]", true},
        {"rekey json", "rekey [GROUP]", true},
        {"rekey no", "rekey [GROUP]", false},
        {"rekey now --yes", "rekey [GROUP] now [--yes]", true},
        {"rekey now now", "rekey [GROUP] now [--yes]", false},
        {"bar Leeds json", "bar [GROUP] MEMBER", true},
    };
    char listed[TEXT_MAX];
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        if (parse(rows[i].line, listed) != COMMAND_FOUND ||
            strcmp(commands[call.index], rows[i].command) != 0 ||
            (call.omitted_group != NULL) != rows[i].omits_group)
            fail_msg("%s: %s", rows[i].line, commands[call.index]);
    assert_string_equal(call.in_place_of_group, "Leeds");
    assert_true(command_call_require_group(&call, &help));
    assert_string_equal(call.words[2], "json");
    assert_false(call.json);
}

static void check_accepted(const char *line)
{
    char said[DEBUG_SAID_MAX], ignored[TEXT_MAX];
    struct trail_request request;
    assert_int_equal(parse(line, ignored), COMMAND_FOUND);
    const err_t err = line[0] == 's'
                          ? trail_request_parse(&request, call.words + 4, call.word_count - 4, 1u << 30, said)
                          : debug_command(DEBUG_KS, line, 1, said);
    if (err != E_OK && strstr(said, "no such condition") == NULL)
        fail_msg("%s: %s", line, said);
}

/* NOLINTNEXTLINE(misc-no-recursion) */
static void check_continuations(const char *line)
{
    char longer[TEXT_MAX], listed[TEXT_MAX], *rest = listed;
    snprintf(longer, sizeof(longer), "%s ?", line);
    assert_int_equal(parse(longer, listed), COMMAND_ANSWERED);
    for (const char *word; (word = strsep(&rest, " ")) != NULL;) {
        const char *value = strcmp(word, "ADDRESS") == 0 ? "192.0.2.1"
                            : strcmp(word, "HH:MM") == 0 ? "1:30"
                                                         : "5";
        snprintf(longer, sizeof(longer), "%s %s", line, command_is_argument(word) ? value : word);
        if (strcmp(word, "<cr>") == 0)
            check_accepted(line);
        else
            check_continuations(longer);
    }
}

static void the_parsers_accept_every_line_of_the_grammars(void **state)
{
    (void)state;
    check_continuations("debug");
    check_continuations("undebug");
    check_continuations("show monitor");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_question_mark_lists_the_next_words),
        cmocka_unit_test(a_line_selects_its_command),
        cmocka_unit_test(the_parsers_accept_every_line_of_the_grammars),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
