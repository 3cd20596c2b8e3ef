/* Keys that an operator asks for: what reaches the loop, and what is told of them. */
#include <pthread.h>

#include "tests/unit/api/ksctl_run.h"

struct posted {
    const struct fixture *f;
    const char *target, *body;
    struct answer answer;
};

static void *post(void *context)
{
    struct posted *p = context;
    char headers[96];
    snprintf(headers, sizeof(headers), "Content-Type: application/json\r\nContent-Length: %zu\r\n",
             strlen(p->body));
    p->answer = request_with(p->f, "POST", p->target, headers, p->body);
    return NULL;
}

static const char queued[] = "{\"group\": \"G1\", \"seq\": 12, \"in_use\": \"2026-12-23T13:00:00.000Z\", "
                             "\"old_end\": \"2026-12-23T13:01:00.000Z\", \"joined\": true, \"members\": 4, "
                             "\"waits_for\": \"a rekey is on its way, 3 of 41 members have not answered\"}";

static void other_bodies_are_refused(void **state)
{
    static const char *const rows[][2] = {{"/v1/groups/G1/rekey", "{\"now\": true}"},
                                          {"/v1/groups/G1/rekey", "{\"replace\": 1}"},
                                          {"/v1/groups/G1/clear", "{\"now\": \"yes\"}"},
                                          {"/v1/groups/G1/clear", "[]"},
                                          {"/v1/signing-key/rotate", "{\"now\": true}"}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct posted p = {.f = *state, .target = rows[i][0], .body = rows[i][1]};
        post(&p);
        assert_problem(&p.answer, 400, "bad-request");
        answer_close(&p.answer);
    }
    assert_nothing_asked(*state);
}

struct ksctl_call {
    const struct fixture *f;
    const char *line;
    struct run run;
};

static void *run_command(void *context)
{
    struct ksctl_call *c = context;
    c->run = ksctl(c->f, c->line);
    return NULL;
}

static void ksctl_says_when(void **state)
{
    static const struct {
        const char *line;
        const struct op_def *def;
        bool flag;
        const char *out;
    } rows[] = {
        {"rekey G1", &op_rekey, false, "Rekey of group G1 committed with seq # 12\n"},
        {"rekey G1 replace-now", &op_rekey, true,
         "Rekey of group G1 committed with seq # 12\nThe request is queued: a rekey is on its way, 3 of "
         "41 members have not answered.\n"
         "gm-agent members switch to the new key by 2026-12-23T13:00:00.000Z; the old keys expire at "
         "2026-12-23T13:01:00.000Z.\n"},
        {"clear members G1", &op_clear, false,
         "All 4 members of group G1 will re-register and change keys\nThe request is queued: a rekey "
         "is "
         "on its way, 3 of 41 members have not answered.\n"
         "gm-agent members switch to the new key by 2026-12-23T13:00:00.000Z; the old keys expire at "
         "2026-12-23T13:01:00.000Z.\n"},
        {"clear members G1 now", &op_clear, true,
         "All keys of group G1 deleted. Traffic is interrupted until its 4 members have "
         "re-registered\n"},
    };
    struct fixture *f = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct ksctl_call c = {.f = f, .line = rows[i].line};
        pthread_t thread;
        assert_int_equal(pthread_create(&thread, NULL, run_command, &c), 0);
        struct op *op = fixture_op(f);
        assert_ptr_equal(op->def, rows[i].def);
        assert_non_null(strstr(op->audit.what, "/G1/"));
        assert_int_equal(strstr(op->audit.text, "true") != NULL, rows[i].flag);
        reply_json(&op->reply, 202, json_loads(queued, 0, NULL));
        fixture_finish(f, op, E_OK);
        pthread_join(thread, NULL);
        assert_int_equal(c.run.code, 0);
        assert_string_equal(c.run.out, rows[i].out);
        run_close(&c.run);
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_server, teardown_server)
    const struct CMUnitTest tests[] = {
        TEST(other_bodies_are_refused),
        TEST(ksctl_says_when),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
