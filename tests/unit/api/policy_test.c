/* policy_test.c - requests about the cluster's policy: what the loop is asked, and what is refused before that. */
#include <pthread.h>

#include "server/policy/policy_request.h"
#include "tests/unit/api/api_fixture.h"

struct sent {
    const struct fixture *f;
    const char *method, *target, *headers, *body;
    struct answer answer;
    pthread_t thread;
    struct op *op;
};

/* The loop's answers are made up here. */
static void *send_it(void *context)
{
    struct sent *s = context;
    s->answer = request_plain(s->f, s->method, s->target, s->headers, s->body);
    return NULL;
}

static const struct policy_input *input_of(struct sent *s, const struct fixture *f, const char *method,
                                           const char *target, const char *headers, const char *body)
{
    *s = (struct sent){.f = f, .method = method, .target = target, .headers = headers, .body = body};
    assert_int_equal(pthread_create(&s->thread, NULL, send_it, s), 0);
    s->op = fixture_op(f);
    return s->op->data;
}

static void answer_it(struct sent *s, json_t *body, const char *tag)
{
    reply_json(&s->op->reply, 200, body);
    snprintf(s->op->reply.tag, sizeof(s->op->reply.tag), "%s", tag);
    fixture_finish(s->f, s->op, E_OK);
    pthread_join(s->thread, NULL);
}

#define JSON(length) "Content-Type: application/json\r\nContent-Length: " #length "\r\n"

static void a_policy_is_shown_with_its_revision_as_tag(void **state)
{
    struct fixture *f = *state;
    struct sent s;
    char value[64];
    const struct policy_input *input = input_of(&s, f, "GET", "/v1/policy?as=file", "", "");
    assert_int_equal(input->verb, POLICY_SHOW);
    assert_true(input->as_file);
    answer_it(&s, json_pack("{s:i}", "revision", 7), "\"7\"");
    assert_int_equal(s.answer.status, 200);
    assert_string_equal(header_of(&s.answer, "ETag", value, sizeof(value)), "\"7\"");
    assert_at_number(&s.answer, "revision", 7);
    answer_close(&s.answer);
    input = input_of(&s, f, "GET", "/v1/policy", "If-None-Match: \"7\"\r\n", "");
    answer_it(&s, json_object(), "\"7\"");
    assert_int_equal(s.answer.status, 304);
    answer_close(&s.answer);
}

static void paths_and_parameters_say_what_is_meant(void **state)
{
    struct fixture *f = *state;
    struct sent s;
    const struct policy_input *input = input_of(&s, f, "GET", "/v1/policy/groups/G%201", "", "");
    assert_string_equal(input->group, "G 1");
    answer_it(&s, json_object(), "");
    answer_close(&s.answer);
    input = input_of(&s, f, "GET", "/v1/policy/revisions/12", "", "");
    assert_int_equal(input->revision, 12);
    answer_it(&s, json_object(), "");
    answer_close(&s.answer);
    input = input_of(&s, f, "GET", "/v1/policy/diff?from=3&to=file", "", "");
    assert_int_equal(input->verb, POLICY_DIFF);
    assert_int_equal(input->revision, 3);
    assert_true(input->to_file);
    answer_it(&s, json_object(), "");
    answer_close(&s.answer);
    input = input_of(&s, f, "GET", "/v1/policy/revisions?limit=5", "", "");
    assert_int_equal(input->verb, POLICY_HISTORY);
    assert_int_equal(input->limit, 5);
    answer_it(&s, json_object(), "");
    answer_close(&s.answer);
}

static void an_act_says_for_what_by_whom_and_once(void **state)
{
    struct fixture *f = *state;
    struct sent s;
    const struct policy_input *input = input_of(
        &s, f, "PUT", "/v1/policy?author=root%40ops&dry_run=true&act=000102030405060708090a0b0c0d0e0f",
        JSON(14) "If-Match: \"7\"\r\n", "{\"groups\": []}");
    const struct policy_input *policy = input;
    assert_int_equal(policy->verb, POLICY_PUT);
    assert_non_null(strstr(policy->author.name, " (claims root@ops)"));
    assert_true(policy->dry_run);
    assert_true(policy->has_match);
    assert_int_equal(policy->match, 7);
    assert_int_equal(policy->author.change_id[15], 15);
    assert_true(json_is_array(json_object_get(policy->body, "groups")));
    answer_it(&s, json_object(), "");
    answer_close(&s.answer);
    input = input_of(&s, f, "PATCH", "/v1/policy/groups/G1", JSON(2) "If-Match: *\r\n", "{}");
    assert_int_equal(input->verb, POLICY_PATCH);
    assert_true(input->has_match);
    assert_int_equal(input->match, 0);
    answer_it(&s, json_object(), "");
    answer_close(&s.answer);
    input = input_of(&s, f, "POST", "/v1/policy/rollback", JSON(14), "{\"revision\":4}");
    assert_int_equal(input->verb, POLICY_ROLLBACK);
    assert_int_equal(input->revision, 4);
    assert_false(input->has_match);
    answer_it(&s, json_object(), "");
    answer_close(&s.answer);
}

static void what_cannot_be_meant_is_refused_at_once(void **state)
{
    struct fixture *f = *state;
    static const struct {
        const char *method, *target, *headers, *body, *words;
    } rows[] = {
        {"GET", "/v1/policy?as=xml", "", "", "as: expected"},
        {"GET", "/v1/policy/revisions/x", "", "", "expected a revision number"},
        {"GET", "/v1/policy/revisions/0", "", "", "expected a revision number"},
        {"GET", "/v1/policy/revisions?limit=0", "", "", "limit: expected"},
        {"GET", "/v1/policy/diff?to=x", "", "", "to: expected"},
        {"PUT", "/v1/policy", "", "", "The body is not valid JSON"},
        {"PUT", "/v1/policy", JSON(2), "[]", "must be a JSON object"},
        {"PUT", "/v1/policy", JSON(2) "If-Match: 7\r\n", "{}", "If-Match: expected"},
        {"PUT", "/v1/policy", JSON(2) "If-Match: W/\"7\"\r\n", "{}", "If-Match: expected"},
        {"PUT", "/v1/policy?act=12", JSON(2), "{}", "act: expected"},
        {"PUT", "/v1/policy?dry_run=maybe", JSON(2), "{}", "dry_run: expected"},
        {"POST", "/v1/policy/rollback", JSON(2), "{}", "must be {\"revision\": N}"},
        {"POST", "/v1/policy/rollback", JSON(15), "{\"revision\":-4}", "must be {\"revision\": N}"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct answer a = request_with(f, rows[i].method, rows[i].target, rows[i].headers, rows[i].body);
        assert_problem(&a, 400, "bad-request");
        const char *detail = json_string_value(json_object_get(a.json, "detail"));
        if (strstr(detail, rows[i].words) == NULL)
            fail_msg("%s %s: %s", rows[i].method, rows[i].target, detail);
        answer_close(&a);
    }
}

/* A policy may have all keys and anchors of a large company; anything else stays as small as it was. */
static void a_policy_may_be_large(void **state)
{
    struct fixture *f = *state;
    struct sent s;
    size_t len = 1 << 20;
    char headers[128], *body = malloc(len + 1);
    memset(body, ' ', len);
    memcpy(body + len - 2, "{}", 2);
    body[len] = '\0';
    snprintf(headers, sizeof(headers), "Content-Type: application/json\r\nContent-Length: %zu\r\n", len);
    input_of(&s, f, "PUT", "/v1/policy", headers, body);
    answer_it(&s, json_object(), "");
    assert_int_equal(s.answer.status, 200);
    answer_close(&s.answer);
    struct answer a = request_with(f, "POST", "/v1/policy/rollback", headers, "");
    assert_problem(&a, 413, "too-large");
    answer_close(&a);
    free(body);
}

static void a_chunked_body_has_the_same_limits(void **state)
{
    static const char headers[] = "Content-Type: application/json\r\nTransfer-Encoding: chunked\r\n";
    static char body[2 * HTTP_BODY_MAX];
    struct sent s;
    snprintf(body, sizeof(body), "5\r\n{\"a\":\r\n%x\r\n%*s\r\n0\r\n\r\n", HTTP_BODY_MAX, HTTP_BODY_MAX,
             "7}");
    const struct policy_input *input = input_of(&s, *state, "PUT", "/v1/policy", headers, body);
    assert_int_equal(json_integer_value(json_object_get(input->body, "a")), 7);
    answer_it(&s, json_object(), "");
    answer_close(&s.answer);
    struct answer a = request_plain(*state, "POST", "/v1/policy/rollback", headers, body);
    assert_problem(&a, 413, "too-large");
    answer_close(&a);
}

/* The mail was not taken in time: what it brought goes with it (ASan tells). */
static void a_request_that_nobody_took_leaves_nothing(void **state)
{
    struct fixture *f = *state;
    http_server_free(f->server);
    f->options.mail_timeout_ms = 20;
    fixture_serve(f);
    struct answer a = request_with(f, "PUT", "/v1/policy", JSON(2), "{}");
    assert_problem(&a, 503, "outcome-unknown");
    answer_close(&a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_policy_is_shown_with_its_revision_as_tag, setup_server,
                                        teardown_server),
        cmocka_unit_test_setup_teardown(paths_and_parameters_say_what_is_meant, setup_server,
                                        teardown_server),
        cmocka_unit_test_setup_teardown(an_act_says_for_what_by_whom_and_once, setup_server, teardown_server),
        cmocka_unit_test_setup_teardown(what_cannot_be_meant_is_refused_at_once, setup_server,
                                        teardown_server),
        cmocka_unit_test_setup_teardown(a_chunked_body_has_the_same_limits, setup_server, teardown_server),
        cmocka_unit_test_setup_teardown(a_policy_may_be_large, setup_server, teardown_server),
        cmocka_unit_test_setup_teardown(a_request_that_nobody_took_leaves_nothing, setup_server,
                                        teardown_server),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
