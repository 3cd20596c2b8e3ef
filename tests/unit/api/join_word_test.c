/* join_word_test.c - ksctl cluster join SERVER TOKEN: the list of processes shows no token while ksctl waits for the answer, and "-" takes it from
 * standard input. */
#include <stdlib.h>

#include "tests/lib/process_list.h"

#define TOKEN "qj1.0123456789abcdef.fedcba9876543210.00112233445566778899"

static void ask(const char *word, const char *input, struct listed *listed)
{
    struct mute_server server;
    char dir[] = "/tmp/join-word-XXXXXX", at[64];
    assert_non_null(mkdtemp(dir));
    snprintf(at, sizeof(at), "%s/ksd.sock", dir);
    mute_server_open_at(&server, at);
    char token[] = TOKEN;
    char *words[] = {(char *)(uintptr_t)"ksctl",
                     (char *)(uintptr_t)"-s",
                     at,
                     (char *)(uintptr_t)"cluster",
                     (char *)(uintptr_t)"join",
                     (char *)(uintptr_t)"10.1.11.2",
                     word != NULL ? (char *)(uintptr_t)word : token,
                     NULL};
    list_while_asking(&server, "ksctl", words, input, "\"" TOKEN "\"", listed);
    close(server.listener);
    assert_int_equal(test_remove_tree(dir), 0);
}

static void the_list_of_processes_shows_no_token(void **state)
{
    struct listed listed;
    (void)state;
    ask(NULL, "", &listed);
    assert_true(is_listed(&listed, "10.1.11.2"));
    assert_unlisted(&listed, TOKEN);
}

static void a_token_may_come_by_standard_input(void **state)
{
    struct listed listed;
    (void)state;
    ask("-", TOKEN "\n", &listed);
    ask("-", TOKEN, &listed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_list_of_processes_shows_no_token),
        cmocka_unit_test(a_token_may_come_by_standard_input),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
