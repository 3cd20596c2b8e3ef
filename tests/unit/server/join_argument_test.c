/* join_argument_test.c - ksd --join TOKEN: the list of processes, which everybody can read, has the token no more once ksd has begun. */
#include <stdlib.h>
#include <sys/stat.h>

#include "cluster/join/join.h"
#include "tests/lib/process_list.h"

struct scene {
    char dir[64], config[96];
    char token[JOIN_TOKEN_TEXT_MAX];
    struct mute_server server;
};

static void make_token(char out[JOIN_TOKEN_TEXT_MAX])
{
    struct cert_key *key = NULL;
    struct cert *ca = NULL;
    struct join_token token = {0};
    static const uint8_t cluster_id[CLUSTER_ID_LEN] = {0xc1};
    assert_ok(cert_key_make(&key));
    assert_ok(cert_make_ca(key, cluster_id, &rng_system, 1700000000, 3650, &ca));
    assert_ok(join_token_make(&token, ca, &rng_system));
    join_token_format(&token, out);
    join_token_close(&token);
    cert_free(ca);
    cert_key_free(key);
}

static void scene_open(struct scene *s)
{
    strcpy(s->dir, "/tmp/join-argument-XXXXXX");
    assert_non_null(mkdtemp(s->dir));
    make_token(s->token);
    mute_server_open(&s->server);
    snprintf(s->config, sizeof(s->config), "%s/ksd.conf", s->dir);
    FILE *file = fopen(s->config, "w");
    assert_non_null(file);
    fprintf(file,
            "node = { listen = \"127.0.0.1\"; data_dir = \"%s/data\"; node_key_file = \"%s/node.key\"; };\n"
            "cluster = { listen = \"127.0.0.1\"; join = \"127.0.0.1:%u\"; };\n",
            s->dir, s->dir, s->server.port);
    assert_int_equal(fclose(file), 0);
    assert_int_equal(chmod(s->config, 0600), 0);
}

/* input: what it reads. */
static void assert_hidden(const struct scene *s, const char *option, const char *value, const char *input)
{
    char *words[] = {(char *)(uintptr_t)"ksd",  (char *)(uintptr_t)"-c",  (char *)(uintptr_t)s->config,
                     (char *)(uintptr_t)option, (char *)(uintptr_t)value, NULL};
    struct listed listed;
    list_while_asking(&s->server, "ksd", words, input, "", &listed);
    assert_true(is_listed(&listed, s->config));
    assert_unlisted(&listed, s->token);
}

static void the_list_of_processes_shows_no_token(void **state)
{
    struct scene s;
    char joined[JOIN_TOKEN_TEXT_MAX + 8];
    (void)state;
    scene_open(&s);
    snprintf(joined, sizeof(joined), "--join=%s", s.token);
    assert_hidden(&s, "--join", s.token, "");
    assert_hidden(&s, joined, NULL, "");
    snprintf(joined, sizeof(joined), "%s\r\n", s.token);
    assert_hidden(&s, "--join", "-", joined);
    close(s.server.listener);
    assert_int_equal(test_remove_tree(s.dir), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_list_of_processes_shows_no_token)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
