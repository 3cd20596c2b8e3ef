/* conf_text_test.c - whatever JSON says stands in the text as it was, and the reader of files finds it there. */
#include "api/view/conf_text.h"

#include <string.h>

#include "base/conf/conf.h"
#include "tests/lib/test.h"

static struct conf_file *read_back(const char *json)
{
    json_t *doc = json_loads(json, 0, NULL);
    struct conf_text text;
    struct conf_file *file = NULL;
    struct conf_error error;
    char why[CONF_TEXT_WHY_MAX];
    assert_non_null(doc);
    if (conf_text_write(&text, doc, why) != E_OK)
        fail_msg("%s: %s", json, why);
    if (conf_open_text(&file, "text", text.data, text.len, &error) != E_OK)
        fail_msg("line %u: %s in:\n%s", error.line, error.message, text.data);
    conf_text_close(&text);
    json_decref(doc);
    return file;
}

static void text_stays_text(void **state)
{
    (void)state;
    static const char *const rows[] = {"",
                                       "plain",
                                       "a \"quote\" and \\ and \\\\",
                                       "\\\"",
                                       "two\nlines\n",
                                       "\n\n",
                                       "tab\t, return\r, bell\a, delete\x7f",
                                       "\x01"
                                       "5 is no \\x15",
                                       "K\xc3\xb6ln \xf0\x9f\x94\x91 \xe6\x9d\xb1\xe4\xba\xac",
                                       "\"; }; groups = ( ); // /* # @include \"x\"",
                                       "010 1e5 0x10 $HOME %s"};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char *found = NULL;
        struct conf_error error;
        json_t *doc = json_pack("{s:s}", "a", rows[i]);
        char *json = json_dumps(doc, 0);
        struct conf_file *file = read_back(json);
        assert_ok(conf_long_text(conf_root(file), "a", &found, &error));
        assert_string_equal(found, rows[i]);
        conf_free(file);
        free(json);
        json_decref(doc);
    }
}

static void objects_are_groups_and_arrays_are_lists(void **state)
{
    (void)state;
    struct conf_error error;
    const struct conf_node *groups = NULL, *empty = NULL, *tek = NULL, *members = NULL;
    uint64_t number = 0;
    bool flag = false;
    char text[32];
    struct conf_file *file = read_back(
        "{\"groups\": [{\"name\": \"G1\", \"tek\": {\"lifetime_s\": 9007199254740993, \"on\": true},"
        "\"members\": [\"a\", \"b\", \"c\", \"d\", \"e\", \"f\"]}, {\"name\": \"G2\"}], \"psk\": []}");
    assert_ok(conf_list(conf_root(file), "groups", &groups, &error));
    assert_int_equal(conf_count(groups), 2);
    assert_ok(conf_list(conf_root(file), "psk", &empty, &error));
    assert_non_null(empty);
    assert_int_equal(conf_count(empty), 0);
    assert_ok(conf_group(conf_item(groups, 0), "tek", &tek, &error));
    assert_ok(conf_u64(tek, "lifetime_s", true, 0, INT64_MAX, &number, &error));
    assert_int_equal(number, 9007199254740993);
    assert_ok(conf_bool(tek, "on", true, &flag, &error));
    assert_true(flag);
    assert_ok(conf_list(conf_item(groups, 0), "members", &members, &error));
    assert_ok(conf_item_text(conf_item(members, 5), text, sizeof(text), &error));
    assert_string_equal(text, "f");
    conf_free(file);
}

static void what_has_no_place_in_a_file_is_refused_by_name(void **state)
{
    (void)state;
    static const struct {
        const char *json, *why;
    } rows[] = {
        {"{\"a\": {\"b\": null}}", "a.b: expected a value, found null"},
        {"{\"a\": [1, 1.5]}", "a[1]: expected an integer, found a fractional number"},
        {"{\"a\": {\"b c\": 1}}", "a: expected names of letters, digits, '-' and '_'"},
        {"{\"a = 1; b\": 1}", "the body: expected names of letters, digits, '-' and '_'"},
        {"{\"\": 1}", "the body: expected names of letters, digits, '-' and '_'"},
        {"{\"a\":[[[[[[[[[[[[[[[[[[1]]]]]]]]]]]]]]]]]]}", "objects and arrays are nested too deeply"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct conf_text text;
        char why[CONF_TEXT_WHY_MAX];
        json_t *doc = json_loads(rows[i].json, 0, NULL);
        assert_non_null(doc);
        assert_err(conf_text_write(&text, doc, why), E_RANGE);
        if (strstr(why, rows[i].why) == NULL)
            fail_msg("%s: %s", rows[i].json, why);
        assert_null(text.data);
        json_decref(doc);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(text_stays_text),
        cmocka_unit_test(objects_are_groups_and_arrays_are_lists),
        cmocka_unit_test(what_has_no_place_in_a_file_is_refused_by_name),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
