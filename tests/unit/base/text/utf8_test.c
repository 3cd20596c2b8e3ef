#include "base/text/utf8.h"

#include <string.h>

#include "tests/lib/test.h"

static void only_whole_printable_characters_have_a_length(void **)
{
    static const char *const printable[] = {" ",      "~",      "\u00a0",     "\u07ff",    "\u0800",
                                            "\ud7ff", "\ue000", "\U00010000", "\U0010ffff"};
    static const char *const refused[] = {"\x1f",
                                          "\x7f",
                                          "\x80",
                                          "\xc1\xbf",
                                          "\xc2\x9f",
                                          "\xe0\x9f\xbf",
                                          "\xe1\x80~",
                                          "\xed\xa0\x80",
                                          "\xf0\x8f\xbf\xbf",
                                          "\xf4\x90\x80\x80",
                                          "\xf5\x80\x80\x80"};
    for (size_t i = 0; i < ARRAY_LEN(printable); i++)
        for (size_t len = strlen(printable[i]), left = 1; left <= len; left++)
            assert_int_equal(utf8_printable_len((const uint8_t *)printable[i], left), left == len ? len : 0);
    for (size_t i = 0; i < ARRAY_LEN(refused); i++)
        assert_int_equal(utf8_printable_len((const uint8_t *)refused[i], strlen(refused[i])), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(only_whole_printable_characters_have_a_length)};
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
