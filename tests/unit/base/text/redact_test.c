/* Credentials never survive in logged text; everything else does. */
#include "base/text/redact.h"

#include <stdlib.h>
#include <string.h>

#include "tests/lib/test.h"

#define DIGITS "0123456789abcdef0123456789abcdef"

static const char *const cases[][2] = {
    {"GET /v1/tokens/ksd_" DIGITS DIGITS "/revoke", "GET /v1/tokens/ksd_***/revoke"},
    {"/?x=Bearer%20ksd%5F" DIGITS "&y=1", "/?x=Bearer%20ksd%5F***&y=1"},
    {"qj1." DIGITS "." DIGITS "%2e" DIGITS " qe1." DIGITS, "qj1.*** qe1.***"},
    {"/?access_token=anything&limit=3&Password=ab", "/?access_token=***&limit=3&Password=**"},
    {"/?token=&psk", "/?token=&psk"},
    {"ksd_1 ksd_backup 100% /?act=" DIGITS, "ksd_1 ksd_backup 100% /?act=" DIGITS},
};

static void only_credentials_are_masked(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        char *text = strdup(cases[i][0]);
        redact_credentials(text);
        assert_string_equal(text, cases[i][1]);
        free(text);
    }
}

static void truncated_credentials_are_masked(void **state)
{
    (void)state;
    for (size_t i = 0; i + 1 < ARRAY_LEN(cases); i++) {
        for (size_t len = 0; len < strlen(cases[i][0]); len++) {
            char *text = strndup(cases[i][0], len);
            redact_credentials(text);
            assert_null(strstr(text, "0123456789abcdef"));
            free(text);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_credentials_are_masked),
        cmocka_unit_test(truncated_credentials_are_masked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
