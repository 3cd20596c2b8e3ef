/* hooks_test.c - hooks run for matching messages, and log text cannot inject commands. */
#include "tools/hooks/hooks.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/trail/log_send.h"
#include "tests/lib/test.h"
#include "tools/hooks/queue.h"

static struct hooks hooks;

static err_t read_text(const char *text, struct conf_error *error)
{
    char path[64];
    snprintf(path, sizeof(path), "/tmp/hooks-test-%d.conf", (int)getpid());
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    fputs(text, file);
    fclose(file);
    assert_int_equal(chmod(path, 0600), 0);
    err_t err = hooks_config_read(&hooks, path, error);
    unlink(path);
    return err;
}

#define ONE(more)                                                                                            \
    "hooks = ( { name = \"x\"; pattern = \"GM_RE_.*G1\"; command = [ \"/bin/true\" ]; " more " } );"

static void a_configuration_is_checked_in_full(void **state)
{
    static const struct {
        const char *text, *expected;
    } wrong[] = {
        {"hooks = ();", "hooks: expected a list of 1"},
        {"hooks = ( { name = \"x\"; pattern = \"(\"; command = [ \"/bin/true\" ]; } );", "pattern \"(\""},
        {"hooks = ( { name = \"x\"; pattern = \"x\"; command = [ \"true\" ]; } );", "an absolute path"},
        {"hooks = ( { name = \"x\"; pattern = \"x\"; command = [ ]; } );", "a list of 1 to 16 strings"},
        {"hooks = ( { name = \"x\"; pattern = \"x\"; shell = \"rm\"; } );", "shell"},
    };
    struct conf_error error;
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
        assert_err(E_CONFIG, read_text(wrong[i].text, &error));
        if (strstr(error.message, wrong[i].expected) == NULL)
            fail_msg("\"%s\" is not in: %s", wrong[i].expected, error.message);
    }
    assert_ok(read_text(ONE("every_s = 5;"), &error));
    assert_true(hooks.count == 1 && hooks.list[0].every_s == 5 && hooks.sender_count == 2);
    hooks_close(&hooks);
}

/* As the daemons send it. */
static void message_of(const char *text, char out[LOG_MESSAGE_MAX])
{
    struct event_record record = {.seq = 1, .wall_ms = 1700000000123, .id = EV_GM_RE_REGISTER};
    snprintf(record.text, sizeof(record.text), "%s", text);
    log_message(&record, "branch13", "gm-agent", 7, out);
}

static void a_line_is_taken_apart_and_others_are_not_lines(void **state)
{
    char message[LOG_MESSAGE_MAX];
    struct hook_line line;
    (void)state;
    message_of("group G1; $(reboot) ] x", message);
    assert_ok(hook_line_read(&line, message));
    assert_string_equal(line.text, "%GDOI-4-GM_RE_REGISTER: group G1; $(reboot) ] x");
    assert_string_equal(line.name, "GM_RE_REGISTER");
    assert_string_equal(line.host, "branch13");
    assert_string_equal(line.program, "gm-agent");
    assert_int_equal(line.severity, 4);
    for (size_t len = 0; len < 60; len++) {
        char cut[LOG_MESSAGE_MAX];
        snprintf(cut, sizeof(cut), "%.*s", (int)len, message);
        assert_err(E_RANGE, hook_line_read(&line, cut));
    }
}

static void a_hook_runs_once_in_its_time(void **state)
{
    char message[LOG_MESSAGE_MAX];
    struct conf_error error;
    struct hook_line line;
    struct runs runs = {0};
    int status;
    (void)state;
    assert_ok(read_text(ONE("every_s = 10;"), &error));
    struct hook *hook = &hooks.list[0];
    message_of("group G2", message);
    assert_ok(hook_line_read(&line, message));
    assert_false(hook_wants(hook, &line, 1000));
    message_of("group G1", message);
    assert_ok(hook_line_read(&line, message));
    assert_true(hook_wants(hook, &line, 1000));
    assert_true(run_start(&runs, hook, &line, 1000));
    assert_false(hook_wants(hook, &line, 2000));
    assert_false(hook_wants(hook, &line, 10999));
    assert_int_equal(hook->held_back, 2);
    assert_true(hook_wants(hook, &line, 11000));
    assert_int_equal(waitpid(runs.list[0].pid, &status, 0), runs.list[0].pid);
    assert_int_equal(status, 0);
    hooks_close(&hooks);
}

static void a_command_that_takes_too_long_is_killed(void **state)
{
    char message[LOG_MESSAGE_MAX];
    struct conf_error error;
    struct hook_line line;
    struct runs runs = {0};
    (void)state;
    assert_ok(read_text("hooks = ( { name = \"x\"; pattern = \"x\"; command = [ \"/bin/sleep\", \"1000\" ]; "
                        "timeout_s = 5; } );",
                        &error));
    message_of("x", message);
    assert_ok(hook_line_read(&line, message));
    assert_true(run_start(&runs, &hooks.list[0], &line, 1000));
    runs_look(&runs, 5999);
    assert_true(runs.list[0].pid > 0);
    assert_int_equal(runs_wait_ms(&runs, 5999), 1);
    while (runs.list[0].pid != 0) /* the kernel needs a moment */
        runs_look(&runs, 6000);
    hooks_close(&hooks);
}

static void a_hook_without_an_interval_gets_a_burst_in_order(void **state)
{
    static struct queue queue;
    char message[LOG_MESSAGE_MAX], text[300], path[64];
    struct conf_error error;
    struct runs runs = {0};
    (void)state;
    snprintf(path, sizeof(path), "/tmp/hooks-test-%d.out", (int)getpid());
    snprintf(text, sizeof(text),
             "hooks = ( { name = \"x\"; pattern = \".\"; every_s = 0; "
             "command = [ \"/bin/sh\", \"-c\", \"echo $QUORATE_TEXT $QUORATE_HELD_BACK >> %s\" ]; } );",
             path);
    assert_ok(read_text(text, &error));
    for (int i = 0; i < QUEUE_MAX + 3; i++) {
        snprintf(text, sizeof(text), "%d", i);
        message_of(text, message);
        queue_add(&queue, &hooks.list[0], message);
    }
    for (queue_run(&queue, &runs, 0); runs.list[0].pid != 0; queue_run(&queue, &runs, 0)) {
        siginfo_t ended;
        assert_int_equal(runs.list[1].pid, 0);
        assert_int_equal(waitid(P_PID, (id_t)runs.list[0].pid, &ended, WEXITED | WNOWAIT), 0);
        runs_look(&runs, 0);
    }
    FILE *file = fopen(path, "r");
    assert_non_null(file);
    unlink(path);
    for (int i = 0; i < QUEUE_MAX; i++) {
        snprintf(text, sizeof(text), "%d %d\n", i, i == 0 ? 3 : 0);
        assert_non_null(fgets(message, sizeof(message), file));
        assert_string_equal(message, text);
    }
    fclose(file);
    hooks_close(&hooks);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_configuration_is_checked_in_full),
        cmocka_unit_test(a_line_is_taken_apart_and_others_are_not_lines),
        cmocka_unit_test(a_hook_runs_once_in_its_time),
        cmocka_unit_test(a_command_that_takes_too_long_is_killed),
        cmocka_unit_test(a_hook_without_an_interval_gets_a_burst_in_order),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
