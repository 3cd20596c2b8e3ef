/* config_policy_test.c - the policy of a text that somebody sent: its sections alone, and no file of this machine. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "server/config/config.h"
#include "tests/lib/test.h"

#define GROUP                                                                                                \
    "groups = ( {\nname = \"G1\"; identity = 3333; server_address = \"10.1.11.2\";\n"                        \
    "policy = ( { src = \"192.168.0.0/16\"; dst = \"192.168.0.0/16\"; } );\n} );\n"

static err_t read_sent(const char *text, const struct config_sent *sent, size_t count,
                       struct ksd_config **out, struct conf_error *error)
{
    struct config_text from = {.name = "groups.conf",
                               .text = text,
                               .len = strlen(text),
                               .sent = sent,
                               .sent_count = count,
                               .sign_alg = SIGN_RSA};
    *error = (struct conf_error){0};
    return config_policy_read(out, &from, error);
}

static void refuses(const char *text, unsigned line, const char *words)
{
    struct ksd_config *config = NULL;
    struct conf_error error;
    assert_err(read_sent(text, NULL, 0, &config, &error), E_CONFIG);
    assert_null(config);
    assert_string_equal(error.file, "groups.conf");
    if (error.line != line || strstr(error.message, words) == NULL)
        fail_msg("line %u: %s -- wanted line %u with \"%s\"", error.line, error.message, line, words);
}

static void a_whole_ksd_conf_gives_its_policy_alone(void **state)
{
    (void)state;
    struct ksd_config *config = NULL;
    struct conf_error error;
    assert_ok(read_sent("node = { data_dir = 5; }; ike = { };\n" GROUP, NULL, 0, &config, &error));
    assert_true(config->has_groups);
    assert_false(config->has_psks);
    assert_false(config->has_anchors);
    assert_int_equal(config->group_count, 1);
    assert_int_equal(config->revision, 0);
    config_free(config);
    refuses("nodes = { };\n" GROUP, 1, "nodes: unknown key");
}

static void an_empty_list_is_one_and_an_absent_one_says_nothing(void **state)
{
    (void)state;
    struct ksd_config *config = NULL;
    struct conf_error error;
    assert_ok(read_sent("revision = 7; groups = ( ); trust_anchors = ( );", NULL, 0, &config, &error));
    assert_true(config->has_groups);
    assert_true(config->has_anchors);
    assert_false(config->has_psks);
    assert_int_equal(config->revision, 7);
    config_free(config);
}

static void what_was_cut_or_is_empty_is_an_error_with_its_line(void **state)
{
    (void)state;
    char text[512];
    refuses("", 0, "found none of them");
    refuses("# nothing\nnode = { };\n", 0, "found none of them");
    static const char whole[] = GROUP;
    for (size_t len = strlen("groups"); len < sizeof(whole) - 4; len++) {
        snprintf(text, sizeof(text), "%.*s", (int)len, whole);
        struct ksd_config *config = NULL;
        struct conf_error error;
        assert_err(read_sent(text, NULL, 0, &config, &error), E_CONFIG);
        assert_int_not_equal(error.line, 0);
    }
}

static void a_key_comes_in_place_with_its_file_or_stays(void **state)
{
    (void)state;
    struct ksd_config *config = NULL;
    struct conf_error error;
    const struct config_sent sent = {"/etc/quorate/psk", {(const uint8_t *)"from afar\r\n", 11}};
    assert_ok(read_sent("psk = ( { peer = \"10.1.0.0/16\"; secret = \"a\\\"b\\\\c\"; },\n"
                        "{ peer = \"10.1.1.0/24\"; secret_file = \"/etc/quorate/psk\"; },\n"
                        "{ peer = \"10.1.2.0/24\"; keep = true; names = [ \"vault.example.net\", "
                        "\"*.shops.example.net\" ]; } );",
                        &sent, 1, &config, &error));
    assert_int_equal(config->psk_count, 3);
    assert_memory_equal(config->psks[0].secret.data, "a\"b\\c", 5);
    assert_int_equal(config->psks[1].secret.len, strlen("from afar"));
    assert_true(config->psks[2].keep);
    assert_string_equal(config->psks[2].names, "vault.example.net *.shops.example.net");
    assert_string_equal(config->psks[1].names, "");
    config_free(config);
    refuses("\npsk = ( { peer = \"10.1.0.0/16\"; secret = \"a\"; keep = true; } );", 2, "either secret");
    refuses("\npsk = ( { peer = \"10.1.0.0/16\"; keep = false; } );", 2, "either secret");
    refuses("\npsk = ( { peer = \"10.1.0.0/16\"; keep = true;\nnames = [ \"10.1.0.9\" ]; } );", 3,
            "expected a name");
    refuses("\npsk = ( { peer = \"10.1.0.0/16\"; keep = true;\nnames = [ \"a b.net\" ]; } );", 3,
            "expected a name");
}

/* Whoever reaches the API must not learn what is in the server's files, nor whether they are there. */
static void no_file_of_this_machine_is_opened(void **state)
{
    (void)state;
    char path[] = "/tmp/quorate_sent_XXXXXX", text[256];
    int fd = mkstemp(path);
    assert_true(fd >= 0);
    assert_int_equal(write(fd, "a secret", 8), 8);
    close(fd);
    snprintf(text, sizeof(text), "psk = ( { peer = \"10.1.0.0/16\"; secret_file = \"%s\"; } );", path);
    refuses(text, 1, "does not include the content");
    refuses("psk = ( { peer = \"10.1.0.0/16\"; secret_file = \"/not/there\"; } );", 1,
            "does not include the content");
    refuses("trust_anchors = ( \"/etc/passwd\" );", 1, "does not include the content");
    unlink(path);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_whole_ksd_conf_gives_its_policy_alone),
        cmocka_unit_test(an_empty_list_is_one_and_an_absent_one_says_nothing),
        cmocka_unit_test(what_was_cut_or_is_empty_is_an_error_with_its_line),
        cmocka_unit_test(a_key_comes_in_place_with_its_file_or_stays),
        cmocka_unit_test(no_file_of_this_machine_is_opened),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
