#include "base/secret_path.h"

#include <errno.h>
#include <string.h>

#include "tests/lib/test.h"

static void paths_are_shown_even_if_the_file_is_missing(void **state)
{
    static const char *const paths[] = {"/etc/passwd", "/etc/no-such-directory/psk", "./psk", "../psk", ""};
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(paths); i++)
        assert_ptr_equal(secret_path_text(paths[i]), paths[i]);
}

static void secrets_are_hidden_wherever_their_slashes_are(void **state)
{
    static const char base64[] = "q7Zk3vR1c+XbT0mYw9LhUe5sJd2NfA8o";
    (void)state;
    for (size_t i = 0; i <= strlen(base64); i++) {
        for (size_t j = i; j <= strlen(base64); j++) {
            char secret[sizeof(base64)];
            memcpy(secret, base64, sizeof(base64));
            secret[i] = secret[j] = '/';
            secret[sizeof(secret) - 1] = '\0';
            errno = EACCES;
            assert_ptr_equal(secret_path_text(secret), secret_path_hidden);
            assert_int_equal(errno, EACCES);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(paths_are_shown_even_if_the_file_is_missing),
        cmocka_unit_test(secrets_are_hidden_wherever_their_slashes_are),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
