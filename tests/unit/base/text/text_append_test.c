#include "base/text/text_append.h"

#include "tests/lib/test.h"

static void text_is_appended_until_the_buffer_is_full(void **)
{
    char text[] = "a\0.....#";
    assert_true(text_append(text, 7, "%d", 12));
    assert_false(text_append(text, 7, "%s", "bcde"));
    assert_false(text_append(text, 7, "f"));
    assert_memory_equal(text, "a12bcd\0#", sizeof(text));
    text[3] = '\0';
    assert_true(text_append(text, 7, "xyz"));
    assert_string_equal(text, "a12xyz");
    assert_false(text_append(text, 0, "f"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(text_is_appended_until_the_buffer_is_full)};
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
