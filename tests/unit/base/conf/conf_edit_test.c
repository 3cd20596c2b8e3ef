/* conf_edit_test.c - editing the items of a list keeps the rest of the text. */
#include "base/conf/conf_edit.h"

#include <stdio.h>
#include <string.h>

#include "tests/lib/test.h"

static void items_are_appended_and_removed_around_comments(void **)
{
    static const struct {
        const char *value, *with_x, *without_a;
    } rows[] = {
        {"\"b\"", "[ \"b\", \"x\" ]", "\"b\""},
        {"[]", "[ \"x\"]", "[]"},
        {"( \"a\", \"b\" )", "( \"a\", \"b\", \"x\" )", "( \"b\" )"},
        {"[\"b\",\"a\",\"a\"]", "[\"b\",\"a\",\"a\", \"x\"]", "[\"b\"]"},
        {"[ \"a]\", # \"a\", ]\n \"a\" // z\n]", "[ \"a]\", # \"a\", ]\n \"a\", \"x\" // z\n]",
         "[ \"a]\" # \"a\", ]\n // z\n]"},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        char text[128], expected[128];
        snprintf(text, sizeof(text), "g = { l = %s; };", rows[i].value);
        assert_err(conf_edit_append(text, strlen(text) + 1, "g", "l", "\"x\""), E_FULL);
        assert_err(conf_edit_append(text, sizeof(text), "g", "m", "\"x\""), E_NOT_FOUND);
        assert_ok(conf_edit_append(text, sizeof(text), "g", "l", "\"x\""));
        snprintf(expected, sizeof(expected), "g = { l = %s; };", rows[i].with_x);
        assert_string_equal(text, expected);
        snprintf(text, sizeof(text), "g = { l = %s; };", rows[i].value);
        conf_edit_remove(text, "g", "l", "\"a\"");
        snprintf(expected, sizeof(expected), "g = { l = %s; };", rows[i].without_a);
        assert_string_equal(text, expected);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(items_are_appended_and_removed_around_comments)};
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
