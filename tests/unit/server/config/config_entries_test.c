/* config_entries_test.c - the list 'policy' of a group: what is taken, and that every error names line and entry. */
#include <stdio.h>
#include <string.h>

#include "server/config/config.h"
#include "tests/lib/policy_model.h"
#include "tests/lib/test.h"

#define HEAD "groups = ( { name = \"G\"; identity = 1; server_address = \"10.1.11.2\"; policy = (\n"

static err_t read_text(const char *text, struct ksd_config **out, struct conf_error *error)
{
    const struct config_text sent = {.name = "policy", .text = text, .len = strlen(text)};
    *error = (struct conf_error){0};
    return config_policy_read(out, &sent, error);
}

/* The text must fail at that line, with these words in the message. */
static void refuses(const char *text, unsigned line, const char *words)
{
    struct ksd_config *config = NULL;
    struct conf_error error;
    err_t err = read_text(text, &config, &error);
    if (err != E_CONFIG)
        fail_msg("E_%s for: %s", err_name(err), text);
    assert_null(config);
    if (error.line != line || strstr(error.message, words) == NULL)
        fail_msg("line %u: %s -- wanted line %u with \"%s\"", error.line, error.message, line, words);
}

static void a_policy_may_be_of_ipv6(void **state)
{
    (void)state;
    struct ksd_config *config = NULL;
    struct conf_error error;
    assert_ok(
        read_text("groups = ( { name = \"G\"; identity = 1; server_address = \"10.1.11.2\";"
                  "policy = ( { src = \"2001:db8:13::/48\"; dst = \"::/0\"; protocol = \"icmp6\"; } ); } );",
                  &config, &error));
    const struct selector *selector = &config->groups[0].selectors[0];
    assert_int_equal(config->groups[0].selector_count, 1);
    assert_int_equal(selector->protocol, 58);
    assert_int_equal(selector->src.addr.family, AF_INET6);
    assert_int_equal(selector->src.bits, 48);
    assert_int_equal(selector->dst.bits, 0);
    config_free(config);
}

static void errors_of_the_policy_name_their_line(void **state)
{
    (void)state;
    refuses("groups = ( { name = \"G\"; identity = 1; server_address = \"10.1.11.2\"; } );\n", 1, "1 to 256");
    refuses(HEAD "{ src = \"10.0.0.0/8\"; dest = \"any\"; } ); } );\n", 2, "dest");
    refuses(HEAD "{ src = \"10.0.0.0/8\"; protocol = \"osfp\"; } ); } );\n", 2, "osfp");
    refuses(HEAD "{ src = \"10.0.0.0/8\"; protocol = 256; } ); } );\n", 2, "255");
    refuses(HEAD "{ src = \"10.0.0.0/8\"; action = \"drop\"; } ); } );\n", 2, "permit, deny");
    refuses(HEAD "{ src = \"10.0.0.0/8\"; action = \"deny\"; } ); } );\n", 2, "at least one permit entry");
    refuses(HEAD "{ src = \"10.0.0.0/8\"; },\n{ src = \"10.1.0.0/16\"; action = \"deny\"; } ); } );\n", 3,
            "entry 2 never matches: entry 1 covers it");
    refuses(HEAD "{ protocol = \"ospf\"; action = \"deny\"; },\n{ src = \"10.0.0.0/8\"; },\n{ src = "
                 "\"::/0\"; } ); } );\n",
            2, "entry 1: expected src \"0.0.0.0/0\" or \"::/0\"");
    refuses(HEAD "{ src = \"10.0.0.1/8\"; dst = \"10.0.0.0/8\"; } ); } );\n", 2, "src");
    refuses(HEAD "{ src = \"10.0.0.0/8\"; dst = \"2001:db8::/32\"; } ); } );\n", 2, "the same IP version");
    refuses(HEAD "{ src = \"10.0.0.0/8\"; dst = \"10.0.0.0/8\"; src_port = 5; } ); } );\n", 2, "tcp");
    refuses(HEAD "{ src = \"10.0.0.0/8\"; dst = \"10.0.0.0/8\"; },\n{ src = \"10.0.0.0/8\"; dst = "
                 "\"10.0.0.0/8\"; } ); } );\n",
            3, "duplicates entry 1");
}

static void so_many(char *text, size_t cap, int entries)
{
    int len = snprintf(text, cap, "%s", HEAD);
    for (int i = 0; i < entries; i++)
        len +=
            snprintf(text + len, cap - (size_t)len, "%s{ src = \"10.%d.%d.0/24\"; dst = \"10.0.0.0/8\"; }\n",
                     i == 0 ? "" : ",", i / 256, i % 256);
    snprintf(text + len, cap - (size_t)len, "); } );\n");
}

static void there_may_be_256_policy_entries(void **state)
{
    (void)state;
    static char text[32768];
    struct ksd_config *config = NULL;
    struct conf_error error;
    so_many(text, sizeof(text), 256);
    assert_ok(read_text(text, &config, &error));
    assert_int_equal(config->groups[0].selector_count, 256);
    assert_int_equal(group_config_level(&config->groups[0]), 2);
    config_free(config);
    so_many(text, sizeof(text), 100);
    assert_ok(read_text(text, &config, &error));
    assert_int_equal(group_config_level(&config->groups[0]), 1);
    config_free(config);
    so_many(text, sizeof(text), 257);
    refuses(text, 1, "1 to 256");
}

static void assert_entry(const struct ksd_config *config, size_t at, const char *text)
{
    struct selector wanted = entry_of(text);
    assert_true(selector_equal(&config->groups[0].selectors[at], &wanted));
}

static void entries_deny_among_permits_and_any_is_of_the_list_s_family(void **state)
{
    (void)state;
    struct ksd_config *config = NULL;
    struct conf_error error;
    assert_ok(read_text(HEAD
                        "{ action = \"deny\"; protocol = \"ospf\"; },"
                        "{ action = \"deny\"; protocol = 6; src = \"any\"; dst = \"any\"; dst_port = 179; },"
                        "{ action = \"deny\"; src = \"10.9.0.0/16\"; },"
                        "{ action = \"permit\"; src = \"10.0.0.0/8\"; dst = \"10.0.0.0/8\"; } ); } );",
                        &config, &error));
    assert_entry(config, 0, "deny ospf 0.0.0.0/0 0.0.0.0/0");
    assert_entry(config, 1, "deny tcp 0.0.0.0/0 0.0.0.0/0 0 179");
    assert_entry(config, 2, "deny ip 10.9.0.0/16 0.0.0.0/0");
    assert_entry(config, 3, "permit ip 10.0.0.0/8 10.0.0.0/8");
    config_free(config);
    assert_ok(read_text(HEAD
                        "{ action = \"deny\"; protocol = \"ospf\"; },{ dst = \"2001:db8::/32\"; } ); } );",
                        &config, &error));
    assert_entry(config, 0, "deny ospf ::/0 ::/0");
    assert_entry(config, 1, "permit ip ::/0 2001:db8::/32");
    config_free(config);
    assert_ok(read_text(HEAD "{ } ); } );", &config, &error)); /* all that there is */
    assert_entry(config, 0, "permit ip 0.0.0.0/0 0.0.0.0/0");
    config_free(config);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_policy_may_be_of_ipv6),
        cmocka_unit_test(errors_of_the_policy_name_their_line),
        cmocka_unit_test(there_may_be_256_policy_entries),
        cmocka_unit_test(entries_deny_among_permits_and_any_is_of_the_list_s_family),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
