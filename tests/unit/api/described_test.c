/* described_test.c - the description of the API: each path answers with a status that it has, and what does not fit it is noticed. */
#include "tests/unit/api/api_fixture.h"

static bool fits(const char *shape, const char *value)
{
    char where[DESCRIBED_WHERE_MAX] = "";
    json_t *wanted = json_loads(shape, JSON_DECODE_ANY, NULL);
    json_t *json = json_loads(value, JSON_DECODE_ANY, NULL);
    assert_true(wanted != NULL && json != NULL);
    bool does = described_fits(wanted, json, where);
    json_decref(wanted);
    json_decref(json);
    return does;
}

static void what_does_not_fit_is_noticed(void **state)
{
    (void)state;
    static const char shape[] = "{\"a\": \"int\", \"b?\": \"text?\", \"c\": [\"time\"]}";
    assert_true(fits(shape, "{\"a\": 1, \"b\": null, \"c\": [\"2026-01-01T00:00:00.000Z\"]}"));
    assert_true(fits(shape, "{\"a\": 1, \"c\": []}"));
    assert_false(fits(shape, "{\"a\": 1}"));
    assert_false(fits(shape, "{\"a\": null, \"c\": []}"));
    assert_false(fits(shape, "{\"a\": 1, \"b\": 2, \"c\": []}"));
    assert_false(fits(shape, "{\"a\": 1, \"c\": [\"now\"]}"));
    assert_false(fits(shape, "{\"a\": 1, \"c\": [], \"d\": 1}"));
    assert_true(fits("\"policy|event\"", "{\"revision\": 1}"));
    assert_false(fits("\"policy|event\"", "{\"seq\": 1}"));
    assert_true(fits("{\"?\": {\"*\": \"int\"}}", "{\"any\": 1}"));
    assert_false(fits("{\"?\": {\"*\": \"int\"}}", "{\"any\": \"1\"}"));
    assert_true(fits("\"@warning\"", "\"rollout-step\""));
    assert_false(fits("\"@warning\"", "\"rollout\""));
}

/* 304 or 404, say: as a number, by its class, or as one of the problems. */
static bool has_status(const json_t *responses, int status)
{
    char one[16], class[16];
    snprintf(one, sizeof(one), "%d", status);
    snprintf(class, sizeof(class), "%dXX", status / 100);
    return json_object_get(responses, one) != NULL || json_object_get(responses, class) != NULL ||
           (status >= 400 && json_object_get(responses, "default") != NULL);
}

static void each_path_answers_with_a_status_that_is_described(void **state)
{
    static const struct {
        const char *method, *path;
    } rows[] = {
#define ROUTE(name, method, path, command, summary, role, flags) {#method, path},
#include "api/routes.def"
#undef ROUTE
    };
    json_t *all = json_load_file(QUORATE_SOURCE_DIR "/docs/openapi.json", 0, NULL);
    int unchanged = 0;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char method[8], target[128];
        size_t len = 0;
        for (const char *p = rows[i].path; *p != '\0'; p += *p == '{' ? strcspn(p, "}") + 1 : 1)
            len += (size_t)snprintf(target + len, sizeof(target) - len, "%.*s", *p == '{' ? 2 : 1,
                                    *p == '{' ? "G1" : p);
        for (len = 0; rows[i].method[len] != '\0'; len++)
            method[len] = (char)(rows[i].method[len] | 0x20);
        method[len] = '\0';
        json_t *responses = json_object_get(
            json_object_get(json_object_get(json_object_get(all, "paths"), rows[i].path), method),
            "responses");
        for (int known = 0; known < 2; known++) { /* who has the last answer already, and who has none */
            struct answer a =
                request_with(*state, rows[i].method, target, known ? "If-None-Match: *\r\n" : "", "");
            if (!has_status(responses, a.status))
                fail_msg("%s %s: %d is not described", rows[i].method, rows[i].path, a.status);
            unchanged += a.status == 304;
            answer_close(&a);
        }
    }
    assert_true(unchanged > 0);
    json_decref(all);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_does_not_fit_is_noticed),
        cmocka_unit_test_setup_teardown(each_path_answers_with_a_status_that_is_described,
                                        setup_unanswered_server, teardown_server),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
