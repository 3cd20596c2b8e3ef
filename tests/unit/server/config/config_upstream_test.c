/* config_upstream_test.c - key servers outside the cluster in a group of ksd.conf. */
#include <stdio.h>
#include <string.h>

#include "server/config/config.h"
#include "tests/lib/test.h"

static err_t read_with(const char *upstream, const char *tek, struct ksd_config **out,
                       struct conf_error *error)
{
    char text[1024];
    int len = snprintf(text, sizeof(text),
                       "groups = ( { name = \"G1\"; identity = 3333; server_address = \"10.1.11.2\"; %s\n%s\n"
                       "policy = ( { src = \"192.168.0.0/16\"; dst = \"192.168.0.0/16\"; } ); } );\n",
                       tek, upstream);
    const struct config_text config = {
        .name = "groups.conf", .text = text, .len = (size_t)len, .sign_alg = SIGN_RSA};
    *error = (struct conf_error){0};
    return config_policy_read(out, &config, error);
}

static void refuses(const char *upstream, const char *tek, const char *words)
{
    struct ksd_config *config = NULL;
    struct conf_error error;
    err_t err = read_with(upstream, tek, &config, &error);
    if (err != E_CONFIG || error.line != 2 || strstr(error.message, words) == NULL)
        fail_msg("%s: E_%s, line %u: %s", upstream, err_name(err), error.line, error.message);
}

static void they_are_read_in_their_order(void **state)
{
    (void)state;
    struct ksd_config *config;
    struct conf_error error;
    assert_ok(
        read_with("upstream = { servers = ( \"10.9.0.1\", \"10.9.0.2\" ); on_loss = \"hold\"; identity = 44; "
                  "policy_checked = true; policy = \"adopt\"; legacy = true; };",
                  "", &config, &error));
    const struct upstream_source *source = &config->upstreams[0];
    const struct addr second = addr_v4(10, 9, 0, 2);
    assert_int_equal(source->server_count, 2);
    assert_true(addr_equal(&source->servers[1], &second));
    assert_true(source->holds && source->checked && source->adopts && source->legacy);
    struct identity identity = identity_from_number(44);
    assert_true(identity_equal(&source->identity, &identity));
    config_free(config);
    assert_ok(read_with("upstream = { servers = ( \"10.9.0.1\" ); };", "", &config, &error));
    assert_false(config->upstreams[0].holds || config->upstreams[0].adopts || config->upstreams[0].legacy);
    assert_true(identity_equal(&config->upstreams[0].identity, &config->groups[0].identity));
    config_free(config);
    assert_ok(read_with("", "", &config, &error));
    assert_int_equal(config->upstreams[0].server_count, 0);
    config_free(config);
}

static void a_slip_is_named(void **state)
{
    (void)state;
    refuses("upstream = { };", "", "1 to 4 addresses");
    refuses("upstream = { servers = ( ); };", "", "1 to 4 addresses");
    refuses("upstream = { servers = ( \"10.9.0.1\", \"10.9.0.1\" ); };", "", "duplicate address");
    refuses("upstream = { servers = ( \"ks.example.net\" ); };", "", "address");
    refuses("upstream = { servers = ( \"10.9.0.1\" ); on_loss = \"wait\"; };", "", "hold");
    refuses("upstream = { servers = ( \"10.9.0.1\" ); policy = \"theirs\"; };", "", "adopt");
    refuses("upstream = { servers = ( \"10.9.0.1\" ); server = 1; };", "", "server");
    refuses("upstream = { servers = ( \"10.9.0.1\" ); };",
            "tek = { transform = \"aes256-gcm16\"; sid_bits = 16; };", "sender IDs");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(they_are_read_in_their_order),
        cmocka_unit_test(a_slip_is_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
