/* config_coop_test.c - key servers outside the cluster that announce themselves, in a group of ksd.conf. */
#include <stdio.h>
#include <string.h>

#include "server/config/config.h"
#include "tests/lib/test.h"

static err_t read_with(const char *coop, const char *tek, struct ksd_config **out, struct conf_error *error)
{
    char text[2048];
    int len = snprintf(text, sizeof(text),
                       "groups = ( { name = \"G1\"; identity = 3333; server_address = \"10.1.11.2\"; %s\n%s\n"
                       "policy = ( { src = \"192.168.0.0/16\"; dst = \"192.168.0.0/16\"; } ); } );\n",
                       tek, coop);
    const struct config_text config = {
        .name = "groups.conf", .text = text, .len = (size_t)len, .sign_alg = SIGN_RSA};
    *error = (struct conf_error){0};
    return config_policy_read(out, &config, error);
}

static void peers_are_servers_or_clusters(void **state)
{
    (void)state;
    struct ksd_config *config;
    struct conf_error error;
    const struct addr third = addr_v4(10, 9, 0, 4);
    assert_ok(read_with("coop = { priority = 100; peers = ( { address = \"10.9.0.1\"; }, { addresses = ( "
                        "\"10.9.0.2\", \"10.9.0.3\", "
                        "\"10.9.0.4\" ); } ); };",
                        "", &config, &error));
    const struct coop_config *coop = &config->coops[0];
    assert_int_equal(coop->priority, 100);
    assert_int_equal(coop->refresh_s, 20);
    assert_int_equal(coop->peer_count, 2);
    assert_int_equal(coop->peers[1].count, 3);
    assert_true(coop_peer_has(&coop->peers[1], &third));
    config_free(config);
    assert_ok(read_with("coop = { peers = ( ); };", "", &config, &error)); /* it had some */
    assert_int_equal(config->coops[0].priority, 1);
    assert_int_equal(config->coops[0].peer_count, 0);
    config_free(config);
    assert_ok(read_with("", "", &config, &error)); /* it says nothing */
    assert_int_equal(config->coops[0].priority, 0);
    config_free(config);
}

static void a_slip_is_named(void **state)
{
    (void)state;
    static const struct {
        const char *coop, *tek, *words;
    } cases[] = {
        {"coop = { priority = 0; peers = ( ); };", "", "priority"},
        {"coop = { priority = 256; peers = ( ); };", "", "priority"},
        {"coop = { priority = 1; };", "", "() for none"},
        {"coop = { peers = ( { } ); };", "", "expected either address"},
        {"coop = { peers = ( { address = \"10.9.0.1\"; addresses = ( \"10.9.0.2\" ); } ); };", "",
         "expected either address"},
        {"coop = { peers = ( { addresses = ( ); } ); };", "", "1 to 7"},
        {"coop = { peers = ( { address = \"10.9.0.1\"; }, { address = \"10.9.0.1\"; } ); };", "",
         "duplicate address"},
        {"coop = { patience_s = 20; peers = ( ); };", "", "more than refresh_s"},
        {"coop = { peers = ( ); }; upstream = { servers = ( \"10.9.0.1\" ); };", "",
         "cannot be combined with upstream"},
        {"coop = { peers = ( ); };", "tek = { transform = \"aes256-gcm16\"; sid_bits = 16; };", "AES-CBC"},
        {"coop = { peer = ( ); };", "", "peer"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct ksd_config *config = NULL;
        struct conf_error error;
        err_t err = read_with(cases[i].coop, cases[i].tek, &config, &error);
        if (err != E_CONFIG || error.line != 2 || strstr(error.message, cases[i].words) == NULL)
            fail_msg("%s: E_%s, line %u: %s", cases[i].coop, err_name(err), error.line, error.message);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(peers_are_servers_or_clusters),
        cmocka_unit_test(a_slip_is_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
