/* enrol_argument_test.c - gm-agent enrol --token TOKEN: the list of processes shows no token while it waits for the answer. */
#include <stdlib.h>

#include "proto/ike/enrol.h"
#include "tests/lib/process_list.h"

static void assert_hidden(const char *option, const char *token)
{
    struct mute_server server;
    struct listed listed;
    char at[32], given[ENROL_TOKEN_TEXT_MAX + 16];
    char directory[] = "/tmp/enrol_argument.XXXXXX", path[sizeof(directory) + sizeof("/gm-agent.conf")];
    assert_non_null(mkdtemp(directory));
    snprintf(path, sizeof(path), "%s/gm-agent.conf", directory);
    mute_server_open(&server);
    snprintf(at, sizeof(at), "127.0.0.1:%u", server.port);
    snprintf(given, sizeof(given), "%s%s", option, token);
    char *words[] = {(char *)(uintptr_t)"gm-agent",
                     (char *)(uintptr_t)"-c",
                     path,
                     (char *)(uintptr_t)"enrol",
                     (char *)(uintptr_t)"--backend",
                     (char *)(uintptr_t)"none",
                     (char *)(uintptr_t)"--server",
                     at,
                     (char *)(uintptr_t)"--token",
                     given,
                     NULL};
    if (*option != '\0') { /* one word: --token=TOKEN */
        words[8] = given;
        words[9] = NULL;
    }
    list_while_asking(&server, "gm-agent", words, "", "QRTE", &listed);
    assert_true(is_listed(&listed, at));
    assert_unlisted(&listed, token);
    close(server.listener);
    assert_int_equal(rmdir(directory), 0); /* An interrupted enrolment leaves no file. */
}

static void the_list_of_processes_shows_no_token(void **state)
{
    const struct addr member = addr_v4(127, 0, 0, 1); /* a device here has it */
    struct enrol_token token;
    char text[ENROL_TOKEN_TEXT_MAX];
    (void)state;
    assert_ok(enrol_token_make(&token, &member, &rng_system));
    enrol_token_format(&token, text);
    assert_hidden("", text);
    assert_hidden("--token=", text);
    enrol_token_close(&token);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_list_of_processes_shows_no_token)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
