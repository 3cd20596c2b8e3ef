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

static const struct mail_answer with_times = {.err = E_OK,
                                              .seq = 12,
                                              .index = 57,
                                              .keys = {1798030800000, 1798030860000, true, 4},
                                              .text =
                                                  "a rekey is on its way, 3 of 41 members have not answered"};

static void each_wish_reaches_the_loop(void **state)
{
    static const struct {
        const char *target, *body;
        enum key_wish wish;
    } rows[] = {
        {"/v1/groups/G1/rekey", "{}", WISH_REKEY},
        {"/v1/groups/G1/rekey", "{\"replace\": false}", WISH_REKEY},
        {"/v1/groups/G1/rekey", "{\"replace\": true}", WISH_REPLACE},
        {"/v1/groups/G1/clear", "{}", WISH_BEGIN},
        {"/v1/groups/G1/clear", "{\"now\": true}", WISH_BEGIN_NOW},
    };
    struct fixture *f = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct posted p = {.f = f, .target = rows[i].target, .body = rows[i].body};
        pthread_t thread;
        assert_int_equal(pthread_create(&thread, NULL, post, &p), 0);
        struct mail mail = fixture_mail(f);
        assert_int_equal(mail.kind, MAIL_REKEY);
        assert_int_equal(mail.number, rows[i].wish);
        mailbox_answer(f->mailbox, mail.id, &with_times);
        pthread_join(thread, NULL);
        assert_int_equal(p.answer.status, 202);
        assert_at_number(&p.answer, "seq", 12);
        assert_at_number(&p.answer, "members", 4);
        assert_at_text(&p.answer, "waits_for", "a rekey is on its way, 3 of 41 members have not answered");
        assert_at_text(&p.answer, "in_use", "2026-12-23T13:00:00.000Z");
        assert_at_text(&p.answer, "old_end", "2026-12-23T13:01:00.000Z");
        answer_close(&p.answer);
    }
}

static void other_bodies_are_refused(void **state)
{
    static const char *const rows[][2] = {{"/v1/groups/G1/rekey", "{\"now\": true}"},
                                          {"/v1/groups/G1/rekey", "{\"replace\": 1}"},
                                          {"/v1/groups/G1/clear", "{\"now\": \"yes\"}"},
                                          {"/v1/groups/G1/clear", "[]"},
                                          {"/v1/signing-key/rotate", "{\"now\": true}"}};
    struct mail mail;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct posted p = {.f = *state, .target = rows[i][0], .body = rows[i][1]};
        post(&p);
        assert_problem(&p.answer, 400, "bad-request");
        answer_close(&p.answer);
    }
    assert_false(mailbox_take(((struct fixture *)*state)->mailbox, &mail));
}

struct command {
    const struct fixture *f;
    const char *line;
    struct run run;
};

static void *run_command(void *context)
{
    struct command *c = context;
    c->run = ksctl(c->f, c->line);
    return NULL;
}

static void ksctl_says_when(void **state)
{
    static const struct {
        const char *line;
        enum key_wish wish;
        const char *out;
    } rows[] = {
        {"rekey G1", WISH_REKEY, "Rekey of group G1 committed with seq # 12\n"},
        {"rekey G1 replace-now", WISH_REPLACE,
         "Rekey of group G1 committed with seq # 12\nThe request is queued: a rekey is on its way, 3 of "
         "41 members have not answered.\n"
         "All members switch to the new key by 2026-12-23T13:00:00.000Z; the old keys expire at "
         "2026-12-23T13:01:00.000Z.\n"},
        {"clear members G1", WISH_BEGIN,
         "All 4 members of group G1 will re-register and change keys\nThe request is queued: a rekey "
         "is "
         "on its way, 3 of 41 members have not answered.\n"
         "All members switch to the new key by 2026-12-23T13:00:00.000Z; the old keys expire at "
         "2026-12-23T13:01:00.000Z.\n"},
        {"clear members G1 now", WISH_BEGIN_NOW,
         "All keys of group G1 deleted. Traffic is interrupted until its 4 members have "
         "re-registered\n"},
    };
    struct fixture *f = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct command c = {.f = f, .line = rows[i].line};
        pthread_t thread;
        assert_int_equal(pthread_create(&thread, NULL, run_command, &c), 0);
        struct mail mail = fixture_mail(f);
        assert_string_equal(mail.group, "G1");
        assert_int_equal(mail.number, rows[i].wish);
        mailbox_answer(f->mailbox, mail.id, &with_times);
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
        TEST(each_wish_reaches_the_loop),
        TEST(other_bodies_are_refused),
        TEST(ksctl_says_when),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
