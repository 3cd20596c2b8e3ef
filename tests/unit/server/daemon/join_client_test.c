/* join_client_test.c - the join port's client against scripted replies on loopback. */
#include "server/daemon/join_client.h"

#include <poll.h>
#include <string.h>

#include "tests/lib/process_list.h"
#include "tests/lib/test_dns.h"

enum { REPLY_MAX = 4, TURN_MAX = 1000 };

struct scene {
    uv_loop_t loop;
    struct mute_server server;
    struct join_call *call;
    unsigned done;
    err_t err;
    char body[REPLY_MAX + 1];
};

static bool is_wanted(struct bytes body)
{
    return !bytes_equal(body, bytes_of_text("no"));
}

static void on_done(void *context, const struct join_reply *reply)
{
    struct scene *s = context;
    assert_null(s->call);
    s->done++;
    s->err = reply->err;
    if (reply->body.len > 0)
        memcpy(s->body, reply->body.data, reply->body.len);
}

static void scene_open(struct scene *s, const char *host, unsigned timeout_ms)
{
    *s = (struct scene){0};
    assert_int_equal(uv_loop_init(&s->loop), 0);
    mute_server_open(&s->server);
    struct join_call_options options = {.family = AF_INET,
                                        .request = bytes_of_text("hi"),
                                        .reply_max = REPLY_MAX,
                                        .timeout_ms = timeout_ms,
                                        .is_wanted = is_wanted,
                                        .done = on_done,
                                        .context = s};
    assert_ok(host_port_parse(&options.server, host, s->server.port));
    assert_ok(join_call_start(&s->call, &s->loop, &options));
    assert_int_equal(s->done, 0);
}

/* Also checks that the call leaves no handle behind. */
static void scene_close(struct scene *s)
{
    uv_run(&s->loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&s->loop), 0);
    close(s->server.listener);
}

static int accept_request(struct scene *s)
{
    char request[8];
    struct pollfd listener = {.fd = s->server.listener, .events = POLLIN};
    for (int turn = 0; turn < TURN_MAX && poll(&listener, 1, turn > 0 ? 10 : 0) == 0; turn++)
        uv_run(&s->loop, UV_RUN_NOWAIT);
    assert_non_null(s->call);
    int fd = accept(s->server.listener, NULL, NULL);
    for (int turn = 0; turn < TURN_MAX && recv(fd, request, 1, MSG_PEEK | MSG_DONTWAIT) != 1; turn++)
        uv_run(&s->loop, UV_RUN_NOWAIT);
    assert_int_equal(recv(fd, request, sizeof(request), MSG_DONTWAIT), 6);
    assert_memory_equal(request, "\0\0\0\2hi", 6);
    return fd;
}

static void a_reply_is_accepted_only_if_complete_and_within_the_limit(void **state)
{
    static const struct {
        const char *frame;
        size_t len;
        err_t err;
        const char *body;
    } rows[] = {
        {"\0\0\0\4full", 8, E_OK, "full"}, {"\0\0\0\1xy", 6, E_OK, "x"}, {"\0\0\0\5", 4, E_LIMIT, ""},
        {"\0\0\0\3ab", 6, E_IO, ""},       {"\0\0\0\0", 4, E_IO, ""},    {"\0\0", 2, E_IO, ""},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct scene s;
        scene_open(&s, "127.0.0.1", 60000);
        int fd = accept_request(&s);
        for (size_t at = 0; at < rows[i].len && s.call != NULL; at++) { /* one byte at a time */
            assert_int_equal(send(fd, rows[i].frame + at, 1, MSG_NOSIGNAL), 1);
            uv_run(&s.loop, UV_RUN_NOWAIT);
        }
        close(fd);
        scene_close(&s);
        assert_int_equal(s.done, 1);
        assert_int_equal(s.err, rows[i].err);
        assert_string_equal(s.body, rows[i].body);
    }
}

static void an_unwanted_reply_leads_to_the_next_address(void **state)
{
    static const char frames[][7] = {"\0\0\0\2no", "\0\0\0\2ok"};
    struct scene s;
    (void)state;
    scene_open(&s, "twice.test", 60000);
    for (size_t i = 0; i < ARRAY_LEN(frames); i++) {
        int fd = accept_request(&s);
        assert_int_equal(send(fd, frames[i], 6, MSG_NOSIGNAL), 6);
        close(fd);
    }
    scene_close(&s);
    assert_int_equal(s.done, 1);
    assert_string_equal(s.body, "ok");
}

static void a_silent_server_times_out(void **state)
{
    struct scene s;
    (void)state;
    scene_open(&s, "localhost", 10);
    scene_close(&s);
    assert_int_equal(s.done, 1);
    assert_err(s.err, E_TIMEOUT);
}

static void a_call_can_be_canceled_at_any_stage(void **state)
{
    (void)state;
    for (int n = 0; n < 8; n++) {
        struct scene s;
        scene_open(&s, n % 2 == 0 ? "127.0.0.1" : "localhost", 60000);
        for (int turn = 0; turn < n / 2; turn++)
            uv_run(&s.loop, UV_RUN_NOWAIT);
        join_call_cancel(s.call);
        assert_null(s.call);
        scene_close(&s);
        assert_int_equal(s.done, 0);
    }
}

static void do_nothing(uv_work_t *work)
{
    (void)work;
}

static void blocked_lookups_delay_neither_the_thread_pool_nor_a_cancellation(void **state)
{
    static const char *const hosts[] = {"dead1.test", "dead2.test", "dead3.test", "dead4.test", "dead5.test"};
    struct scene scenes[ARRAY_LEN(hosts)]; /* libuv's pool has four threads by default. */
    uv_work_t work;
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(hosts); i++) {
        scene_open(&scenes[i], hosts[i], 60000);
        uv_run(&scenes[i].loop, UV_RUN_NOWAIT);
    }
    test_dns_await(&test_dns_blocked, ARRAY_LEN(hosts));
    assert_int_equal(uv_queue_work(&scenes[0].loop, &work, do_nothing, NULL), 0);
    for (size_t i = 0; i < ARRAY_LEN(hosts); i++) {
        join_call_cancel(scenes[i].call);
        scene_close(&scenes[i]);
        assert_int_equal(scenes[i].done, 0);
    }
    assert_int_equal(test_dns_blocked, ARRAY_LEN(hosts));
    test_dns_release();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_reply_is_accepted_only_if_complete_and_within_the_limit),
        cmocka_unit_test(an_unwanted_reply_leads_to_the_next_address),
        cmocka_unit_test(a_silent_server_times_out),
        cmocka_unit_test(a_call_can_be_canceled_at_any_stage),
        cmocka_unit_test(blocked_lookups_delay_neither_the_thread_pool_nor_a_cancellation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
