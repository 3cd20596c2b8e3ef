/* What people type behind "gm-agent": the same freedom as with ksctl, and what is wrong is found here, not by a running agent. */
#include "gm-agent/cli/command_line.h"

#include <stdio.h>
#include <string.h>

#include "tests/lib/program.h"

static struct trail_request traces;

static enum command_line_kind read_line(const char *line, char command[STATUS_COMMAND_MAX])
{
    static char copy[256];
    char *words[16];
    size_t count = 0;
    snprintf(copy, sizeof(copy), "%s", line);
    for (char *rest = NULL, *word = strtok_r(copy, " ", &rest); word != NULL;
         word = strtok_r(NULL, " ", &rest))
        words[count++] = word;
    static struct command_call call;
    assert_int_equal(command_call_parse(&call, &command_line_help, "", words, count), COMMAND_FOUND);
    return command_line_read(&call, command, &traces);
}

static void traces_are_read_here(void **state)
{
    char command[STATUS_COMMAND_MAX];
    (void)state;
    assert_int_equal(read_line("sh mon event gdoi rekey all", command), COMMAND_LINE_TRACES);
    assert_int_equal(traces.kinds, 1 << TRAIL_REKEY);
    assert_int_equal(read_line("show monitor event-trace gdoi", command), COMMAND_LINE_TRACES);
    assert_int_equal(traces.kinds, TRAIL_ALL);
    assert_int_equal(read_line("show monitor event-trace gdoi nonsense", command), COMMAND_LINE_WRONG);
}

static void a_running_agent_is_asked_in_full_words(void **state)
{
    (void)state;
    static const struct {
        const char *line, *command;
    } rows[] = {
        {"show crypto gdoi", "show crypto gdoi"},
        {"SH cry gd GM rek", "show crypto gdoi gm rekey"},
        {"sh cry ips sa json", "show crypto ipsec sa json"},
        {"json sh cry gdoi", "show crypto gdoi json"},
        {"cle cry gdoi", "clear crypto gdoi"},
        {"trace lan icmp 10.1.1.1 10.2.1.1", "trace lan icmp 10.1.1.1 10.2.1.1"},
        {"sh deb", "show debug"},
        {"deb cry gdoi gm rek det", "debug crypto gdoi gm rek det"},
        {"undeb all", "undebug all"},
        {"tr lan tcp 10.1.1.1 5 10.2.1.1 80 json", "trace lan tcp 10.1.1.1 5 10.2.1.1 80 json"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char command[STATUS_COMMAND_MAX];
        bool json;
        const bool is_debug = strstr(rows[i].command, "debug") != NULL;
        assert_int_equal(read_line(rows[i].line, command), is_debug ? COMMAND_LINE_DEBUG : COMMAND_LINE_ASK);
        assert_string_equal(command, rows[i].command);
        assert_int_not_equal(status_parse(command, &json), STATUS_UNKNOWN);
    }
}

static void the_agent_s_own_commands_are_told_apart(void **state)
{
    (void)state;
    char command[STATUS_COMMAND_MAX];
    assert_int_equal(read_line("capture /tmp/x.pcapng lan", command), COMMAND_LINE_CAPTURE);
    assert_int_equal(read_line("clo", command), COMMAND_LINE_CLOSE);
    assert_int_equal(read_line("open", command), COMMAND_LINE_OPEN);
    assert_int_equal(read_line("enrol --server 10.1.11.2 --token -", command), COMMAND_LINE_ENROL);
    assert_int_equal(read_line("Hel", command), COMMAND_LINE_HELP);
}

/* Whole: with its exit code. 0: it was answered; 1: it was not, or the command line is wrong. */
static void exit_codes_are_true(void **state)
{
    (void)state;
    static const struct {
        const char *words[6];
        int code;
        const char *said;
    } rows[] = {
        {{"shwo", "crypto", "gdoi"}, 1, "\"shwo\": did you mean \"show\"?"},
        {{"show", "crypto"}, 1, "incomplete command: expected gdoi, ipsec, isakmp, ikev2 or eli"},
        {{"trace", "lan", "tcp", "10.1.1.1"}, 1, "expected SRC PORT DST PORT"},
        {{"show", "?"}, 0, "show crypto ipsec sa"},
        {{"help"}, 0, "usage: gm-agent"},
        {{"-s", "/nowhere", "show", "crypto", "gdoi"}, 1, "/nowhere: "},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char *words[8] = {(char *)(uintptr_t) "gm-agent"};
        for (size_t j = 0; j < 6 && rows[i].words[j] != NULL; j++)
            words[j + 1] = (char *)(uintptr_t)rows[i].words[j];
        struct program_run run = program_run(words);
        if (run.code != rows[i].code || strstr(run.code == 0 ? run.out : run.err, rows[i].said) == NULL)
            fail_msg("row %zu ended with %d: %s%s", i, run.code, run.out, run.err);
        program_run_close(&run);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(traces_are_read_here),
        cmocka_unit_test(a_running_agent_is_asked_in_full_words),
        cmocka_unit_test(the_agent_s_own_commands_are_told_apart),
        cmocka_unit_test(exit_codes_are_true),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
