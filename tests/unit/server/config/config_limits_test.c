/* Limits of a policy: what a company of 10,000 branches meets is taken, and what is beyond is refused with its number. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "server/config/config.h"
#include "tests/lib/test.h"

enum { TEXT_MAX = 4 << 20 };

static char text[TEXT_MAX];
static size_t text_len;

static void put(const char *format, ...) PRINTF_LIKE(1, 2);

static void put(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    text_len += (size_t)vsnprintf(text + text_len, sizeof(text) - text_len, format, args);
    va_end(args);
    assert_true(text_len < sizeof(text));
}

static err_t read_policy(struct ksd_config **out, struct conf_error *error)
{
    struct config_text policy = {.name = "policy", .text = text, .len = text_len, .sign_alg = SIGN_RSA};
    err_t err = config_policy_read(out, &policy, error);
    text_len = 0;
    return err;
}

/* One group; entry and member are formats of a number. */
static err_t read_group(unsigned entries, unsigned members, const char *member, struct ksd_config **out,
                        struct conf_error *error)
{
    put("groups = ( { name = \"G1\"; identity = 1; server_address = \"10.1.11.2\"; policy = (");
    for (unsigned i = 0; i < entries; i++)
        put("%s{ src = \"10.%u.%u.0/24\"; dst = \"10.0.0.0/8\"; }", i > 0 ? "," : "", 100 + i / 256, i % 256);
    put("); members = [");
    for (unsigned i = 0; i < members; i++) {
        char one[300];
        snprintf(one, sizeof(one), "%s", member);
        char *number = strstr(one, "####");
        if (number != NULL)
            memcpy(number,
                   (char[]){(char)('0' + i / 1000), (char)('0' + i / 100 % 10), (char)('0' + i / 10 % 10),
                            (char)('0' + i % 10)},
                   4);
        put("%s\"%s\"", i > 0 ? "," : "", one);
    }
    put("]; } );");
    return read_policy(out, error);
}

static void refuses(unsigned entries, unsigned members, const char *member, const char *number)
{
    struct ksd_config *config = NULL;
    struct conf_error error = {0};
    assert_err(read_group(entries, members, member, &config, &error), E_CONFIG);
    if (strstr(error.message, number) == NULL)
        fail_msg("%s -- wanted %s", error.message, number);
}

static void a_large_group_is_taken(void **state)
{
    (void)state;
    struct ksd_config *config = NULL;
    struct conf_error error = {0};
    if (read_group(POLICY_SELECTOR_MAX, GROUP_RULE_MAX, "b####.ex.net", &config, &error) != E_OK)
        fail_msg("%s", error.message);
    assert_int_equal(config->groups[0].rule_count, 1024);
    assert_int_equal(config->groups[0].selector_count, 256);
    assert_int_equal(group_config_level(&config->groups[0]),
                     2); /* no server of the first release is asked to read it */
    config_free(config);
}

static void what_is_beyond_is_refused_with_its_number(void **state)
{
    (void)state;
    refuses(POLICY_SELECTOR_MAX + 1, 1, "b", "1 to 256 entries, found 257");
    refuses(1, GROUP_RULE_MAX + 1, "b####.ex.net", "1 to 1024 entries, found 1025");
    refuses(1, GROUP_RULE_MAX, "branch####.example.net", "at most 16512 bytes in total, found 25600");
}

static void lists_of_the_policy_have_their_numbers(void **state)
{
    (void)state;
    struct ksd_config *config = NULL;
    struct conf_error error = {0};
    put("psk = (");
    for (unsigned i = 0; i <= PSK_MAX; i++)
        put("%s{ peer = \"10.%u.%u.%u\"; secret = \"x\"; }", i > 0 ? "," : "", i >> 16, i >> 8 & 255,
            i & 255);
    put(");");
    assert_err(read_policy(&config, &error), E_CONFIG);
    assert_non_null(strstr(error.message, "at most 16384 entries, found 16385"));
    put("groups = (");
    for (unsigned i = 0; i <= GROUP_MAX; i++)
        put("%s{ name = \"G%u\"; }", i > 0 ? "," : "", i);
    put(");");
    assert_err(read_policy(&config, &error), E_CONFIG);
    assert_non_null(strstr(error.message, "at most 64 groups, found 65"));
    put("trust_anchors = (");
    for (unsigned i = 0; i <= ANCHOR_MAX; i++)
        put("%s\"/ca%u\"", i > 0 ? "," : "", i);
    put(");");
    assert_err(read_policy(&config, &error), E_CONFIG);
    assert_non_null(strstr(error.message, "at most 16, found 17"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_large_group_is_taken),
        cmocka_unit_test(what_is_beyond_is_refused_with_its_number),
        cmocka_unit_test(lists_of_the_policy_have_their_numbers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
