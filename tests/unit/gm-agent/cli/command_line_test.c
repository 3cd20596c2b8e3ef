/* What people type behind "gm-agent": the same freedom as with ksctl, and what is wrong is found here, not by a running agent. */
#include <stdio.h>
#include <string.h>

#include "gm-agent/cli/command_table.h"
#include "tests/lib/program.h"

static struct invocation in;

/* Returns the synopsis of the command, or NULL if its arguments are invalid. */
static const char *read_line(const char *line)
{
    static char copy[256];
    char *words[16];
    size_t count = 0;
    snprintf(copy, sizeof(copy), "%s", line);
    for (char *rest = NULL, *word = strtok_r(copy, " ", &rest); word != NULL;
         word = strtok_r(NULL, " ", &rest))
        words[count++] = word;
    in.table = command_table;
    assert_int_equal(command_call_parse(&in.call, &command_table_help, "", words, count), COMMAND_FOUND);
    return command_prepare(&in) ? in.command->words : NULL;
}

static void traces_are_read_here(void **state)
{
    (void)state;
    assert_string_equal(read_line("sh mon event gdoi rekey all"), "show monitor event-trace gdoi ...");
    assert_int_equal(in.traces.kinds, 1 << TRAIL_REKEY);
    assert_string_equal(read_line("show monitor event-trace gdoi"), "show monitor event-trace gdoi ...");
    assert_int_equal(in.traces.kinds, TRAIL_ALL);
    assert_null(read_line("show monitor event-trace gdoi nonsense"));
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
        {"show status", "status"},
        {"json sh cry gdoi", "show crypto gdoi json"},
        {"cle cry gdoi", "clear crypto gdoi"},
        {"trace lan icmp 10.1.1.1 10.2.1.1", "trace lan icmp 10.1.1.1 10.2.1.1"},
        {"sh deb", "show debug"},
        {"deb cry gdoi gm rek det", "debug crypto gdoi gm rek det"},
        {"undeb all", "undebug all"},
        {"tr lan tcp 10.1.1.1 5 10.2.1.1 80 json", "trace lan tcp 10.1.1.1 5 10.2.1.1 80 json"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_non_null(read_line(rows[i].line));
        assert_string_equal(in.request, rows[i].command);
        assert_int_equal(in.command->query.kind == QUERY_DEBUG, strstr(in.request, "debug") != NULL);
        assert_int_equal(command_table_find_query(in.request)->kind, in.command->query.kind);
    }
}

static void the_agent_s_own_commands_are_told_apart(void **state)
{
    (void)state;
    assert_string_equal(read_line("capture /tmp/x.pcapng lan"), "capture FILE ...");
    assert_string_equal(read_line("clo"), "close [--restore]");
    assert_string_equal(read_line("open"), "open [--revert-forwarding]");
    assert_memory_equal(read_line("enrol --server 10.1.11.2 --token -"), "enrol ", strlen("enrol "));
    assert_string_equal(read_line("Hel"), "help");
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
        {{"show", "crypto", "?"}, 0, "  ipsec  "},
        {{"help"}, 0, "usage: gm-agent"},
        {{"-s", "/nowhere", "show", "crypto", "gdoi"}, 1, "/nowhere: "},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char *words[8] = {(char *)(uintptr_t)"gm-agent"};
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
