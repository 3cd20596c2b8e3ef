/* The scan counts what jansson would build, whatever the strings contain. */
#include "api/http/body_scan.h"

#include <string.h>

#include "tests/lib/seeded.h"

enum { ROUNDS = 2000, LEVELS = 5 };

static json_t *random_value(unsigned levels)
{
    static const char *const texts[] = {"", "list", "\\", "\"", "\\\"]", "{[,:", "}", "\xc3\xa9"};
    size_t kind = levels == LEVELS ? 3 : seeded_below(levels > 0 ? 5 : 3);
    if (kind < 3)
        return kind == 0   ? json_real(-1.5)
               : kind == 1 ? json_null()
                           : json_string(texts[seeded_below(ARRAY_LEN(texts))]);
    json_t *container = kind == 3 ? json_object() : json_array();
    for (size_t left = seeded_below(7); left > 0; left--) {
        if (kind == 3)
            json_object_set_new(container, texts[seeded_below(ARRAY_LEN(texts))], random_value(levels - 1));
        else
            json_array_append_new(container, random_value(levels - 1));
    }
    return container;
}

/* The values inside json, at any depth. */
static uint32_t count_values(json_t *json, uint32_t *containers)
{
    const char *name;
    json_t *child;
    size_t i;
    uint32_t count = 0;
    *containers += json_is_object(json) || json_is_array(json);
    json_array_foreach(json, i, child) count += 1 + count_values(child, containers);
    json_object_foreach(json, name, child) count += 1 + count_values(child, containers);
    return count;
}

static bool passes(struct bytes body, uint32_t in_list, uint32_t elsewhere, uint32_t containers)
{
    const struct body_rule rules[] = {{.name = "list", .entries_max = in_list}, {0}};
    const struct body_limits limits = {.containers_max = containers,
                                       .root = {.entries_max = elsewhere, .children = rules}};
    struct reply reply = {0};
    bool good = body_scan(body, &limits, &reply);
    assert_int_equal(reply.is_problem, !good);
    reply_close(&reply);
    return good;
}

static void every_limit_is_exact(void **state)
{
    (void)state;
    for (size_t round = 0; round < ROUNDS; round++) {
        json_t *json = random_value(LEVELS);
        char *text = json_dumps(json, round % 2 == 0 ? JSON_COMPACT | JSON_ENSURE_ASCII : JSON_INDENT(1));
        struct bytes body = bytes_of_text(text);
        uint32_t containers = 0, in_list = count_values(json_object_get(json, "list"), &(uint32_t){0});
        uint32_t elsewhere = count_values(json, &containers) - in_list;
        seeded_check(passes(body, in_list, elsewhere, containers), "%s", text);
        seeded_check(in_list == 0 || !passes(body, in_list - 1, elsewhere, containers), "%s", text);
        seeded_check(elsewhere == 0 || !passes(body, in_list, elsewhere - 1, containers), "%s", text);
        seeded_check(!passes(body, in_list, elsewhere, containers - 1), "%s", text);
        free(text);
        json_decref(json);
    }
}

/* The sanitizers check that the scan stays inside the body. */
static void malformed_text_passes_or_is_refused(void **state)
{
    static const char alphabet[] = "{}[]\"\\,:u0a \xff";
    size_t passed = 0;
    (void)state;
    for (size_t round = 0; round < ROUNDS; round++) {
        json_t *json = random_value(LEVELS);
        const size_t len = 1 + seeded_below(json_dumpb(json, NULL, 0, JSON_COMPACT));
        uint8_t *text = calloc(1, len);
        json_dumpb(json, (char *)text, len, JSON_COMPACT);
        json_decref(json);
        /* The scan ends at the first evident error, so the damage starts at a random place. */
        for (size_t i = seeded_below(len); i < len; i++)
            text[i] = (uint8_t)alphabet[seeded_below(sizeof(alphabet))];
        passed += passes((struct bytes){text, len}, 2, 4, 30);
        free(text);
    }
    assert_in_range(passed, 1, ROUNDS - 1);
}

/* Otherwise a missing character would be reported as an exceeded limit, and without its line. */
static void a_syntax_error_is_left_to_the_parser(void **state)
{
    static const char *const texts[] = {
        "{\"list\": [{\"a: \"b\", \"c\": \"d\", \"e\": \"f\", \"g\": 1, \"h\": 2}]}",
        "{\"list\": [{\"a\": 1, {\"b\": 2}, {\"c\": 3}, {\"d\": 4}]}",
        "{\"list\": [1, \"b\": [2, 3, 4, 5, 6]}", "{\"list\": [{\"a\": [1}, {\"b\": 2}, {\"c\": 3}]}"};
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(texts); i++)
        assert_true(passes(bytes_of_text(texts[i]), 4, 1, 9));
}

static void a_refusal_names_the_place_and_the_limit(void **state)
{
    static const struct body_rule entry[] = {{.name = "*", .entries_max = 2}, {0}};
    static const struct body_rule lists[] = {{.name = "groups", .entries_max = 2, .children = entry}, {0}};
    static const struct body_limits limits = {
        .containers_max = 99, .problem = PROBLEM_BAD_POLICY, .root = {.entries_max = 99, .children = lists}};
    static const char *const rows[][2] = {
        {"{\"groups\": [1, 2, 3]}", "groups: expected at most 2 entries"},
        {"{\"groups\": [1, [[1, 2]]]}", "groups[1]: expected at most 2 values, including nested ones"},
        {"{\"Gr\\u006Fups\": {\"a\xff\": [1, 2, 3]}}", "Gr\\u006Fups.a?: expected at most 2 entries"},
        {"[[[[[[[[[[[[[[[[[", "Objects and arrays are nested too deeply; the limit is 16 levels"},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct reply reply = {0};
        assert_false(body_scan(bytes_of_text(rows[i][0]), &limits, &reply));
        assert_string_equal(json_string_value(json_object_get(reply.body, "detail")), rows[i][1]);
        reply_close(&reply);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(every_limit_is_exact, seeded_setup),
        cmocka_unit_test_setup(malformed_text_passes_or_is_refused, seeded_setup),
        cmocka_unit_test(a_syntax_error_is_left_to_the_parser),
        cmocka_unit_test(a_refusal_names_the_place_and_the_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
