/* Clients that take their time: with what they ask, or with what they are answered. Each is cut after request_timeout_ms, nobody waits for it,
 * and what it has not read is thrown away. A thin line is no reason. */
#include "base/ignore.h"
#include "tests/unit/api/api_fixture.h"

enum {
    PATIENCE_MS = 500,   /* of the server, in place of 15 s */
    PACE_MS = 20,        /* an octet each, in place of a second */
    THIN_MS = 1500,      /* patience with a thin line, */
    THIN_OCTETS = 60000, /* which carries so many at that pace: twice as long for the answer */
    ATTEMPT_MAX = 25,
    LONG_ANSWER = 8 << 20,
    WINDOW = 4096, /* octets that the client's kernel takes for it */
};

static char *long_metrics(void *context)
{
    char *text = malloc(LONG_ANSWER + 1);
    (void)context;
    memset(text, '#', LONG_ANSWER);
    text[LONG_ANSWER] = '\0';
    return text;
}

static char *slow_metrics(void *context)
{
    const uint64_t end_ms = test_now_ms() + (2 * PATIENCE_MS);
    (void)context;
    while (test_now_ms() < end_ms)
        poll(NULL, 0, PACE_MS);
    return strdup("# late\n");
}

static char *long_then_stalling_metrics(void *context)
{
    static unsigned calls;
    if (calls++ == 0)
        return long_metrics(context);
    for (unsigned ms = 0; ms < THIN_MS; ms += 2 * PATIENCE_MS)
        free(slow_metrics(context));
    return strdup("# late\n");
}

static int setup_patient(void **state, uint32_t patience_ms, char *(*metrics)(void *context))
{
    struct fixture *f = malloc(sizeof(*f));
    fixture_open(f);
    f->options.request_timeout_ms = patience_ms;
    f->options.metrics = metrics;
    fixture_serve(f);
    *state = f;
    return 0;
}

static int setup_hasty(void **state)
{
    return setup_patient(state, PATIENCE_MS, long_metrics);
}

static int setup_slow_server(void **state)
{
    return setup_patient(state, PATIENCE_MS, slow_metrics);
}

static int setup_thin(void **state)
{
    return setup_patient(state, THIN_MS, long_metrics);
}

static int setup_stalling_server(void **state)
{
    return setup_patient(state, THIN_MS, long_then_stalling_metrics);
}

static int ask(const struct fixture *f, const char *request)
{
    int window = WINDOW, fd = dial(f);
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &window, sizeof(window)), 0);
    send_text(fd, request, strlen(request));
    return fd;
}

/* Returns false if the last request of another client timed out, as it would if the server had waited for fd. */
static bool serves_others_until_cut(const struct fixture *f, int fd, void (*act)(int fd))
{
    uint64_t began = test_now_ms();
    struct pollfd p = {fd, POLLRDHUP, 0};
    bool is_served = true;
    while (poll(&p, 1, PACE_MS) == 0) {
        if (test_now_ms() - began >= WAIT_MS)
            fail_msg("the server still has it after %d ms", WAIT_MS);
        act(fd);
        const uint64_t sent_ms = test_now_ms();
        struct answer a = get(f, "/livez");
        is_served = a.status == 200;
        assert_true(is_served || (a.status == 0 && test_now_ms() - sent_ms >= PATIENCE_MS));
        answer_close(&a);
    }
    return is_served;
}

/* Sends the request, calls act until the server closes the connection, and returns the socket. The API thread has a low
 * priority, so a busy host can stall it for longer than PATIENCE_MS. Such an attempt proves nothing and is repeated. */
static int until_cut(const struct fixture *f, const char *request, void (*act)(int fd))
{
    for (size_t attempt = 0; attempt < ATTEMPT_MAX; attempt++) {
        const uint64_t began = test_now_ms();
        const int fd = ask(f, request);
        if (serves_others_until_cut(f, fd, act)) {
            assert_in_range(test_now_ms() - began, PATIENCE_MS / 2, WAIT_MS);
            return fd;
        }
        close(fd);
    }
    fail_msg("another client timed out in each of %d attempts", ATTEMPT_MAX);
    return -1;
}

static void send_octet(int fd)
{
    send_text(fd, " ", 1);
}

static void read_octet(int fd)
{
    char octet;
    IGNORE(recv(fd, &octet, 1, MSG_DONTWAIT));
}

static void tell_events(int fd)
{
    (void)fd;
    for (size_t i = 0; i < EVENT_RING_DEFAULT; i++)
        event(API_LISTENING,
              "a name that is so long that what is told of it fills all room on its way before long");
}

static void a_body_that_comes_octet_by_octet_is_not_waited_for(void **state)
{
    int fd =
        until_cut(*state,
                  "POST /v1/groups/G1/rekey HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
                  "Content-Length: 60000\r\n\r\n{",
                  send_octet);
    close(fd);
    assert_nothing_asked(*state);
}

static void an_answer_that_is_read_octet_by_octet_is_thrown_away(void **state)
{
    size_t len;
    int fd = until_cut(*state, "GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n", read_octet);
    free(read_all(fd, &len)); /* what its own kernel had taken */
    assert_in_range(len, 0, LONG_ANSWER / 16);
    close(fd);
}

static void an_answer_that_comes_by_a_thin_line_comes_whole(void **state)
{
    static const char request[] = "GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    static char part[THIN_OCTETS];
    struct pollfd pace = {-1, 0, 0};
    uint64_t began = test_now_ms();
    size_t len = 0;
    int fd = dial(*state);
    send_text(fd, request, strlen(request));
    for (ssize_t n = 1; n > 0; len += (size_t)n) {
        poll(&pace, 1, PACE_MS);
        n = recv(fd, part, sizeof(part), MSG_WAITALL);
        if (n < 0)
            fail_msg("cut after %zu octets", len);
    }
    assert_in_range(len, LONG_ANSWER, LONG_ANSWER + 4000);
    assert_true(test_now_ms() - began > THIN_MS);
    close(fd);
}

static void a_slow_server_does_not_use_up_the_clients_time(void **state)
{
    struct answer a = get(*state, "/metrics");
    assert_int_equal(a.status, 200);
    assert_non_null(strstr(a.body, "# late"));
    answer_close(&a);
}

static void a_server_that_stalls_during_a_response_completes_it(void **state)
{
    static const char request[] = "GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n";
    static char part[THIN_OCTETS];
    const int other = dial(*state), fd = dial(*state);
    struct pollfd readable = {fd, POLLIN, 0};
    size_t len = 0;
    send_text(fd, request, strlen(request));
    assert_int_equal(poll(&readable, 1, WAIT_MS), 1);
    send_text(other, request, strlen(request));    /* It occupies the thread that serves both. */
    for (ssize_t n = 1; n > 0; len += (size_t)n) { /* until the idle connection is closed */
        assert_int_equal(poll(&readable, 1, WAIT_MS), 1);
        n = recv(fd, part, sizeof(part), 0);
        assert_true(n >= 0);
    }
    assert_in_range(len, LONG_ANSWER, LONG_ANSWER + 4000);
    close(other);
    close(fd);
}

static void events_that_nobody_reads_hold_no_place(void **state)
{
    struct fixture *f = *state;
    assert_ok(event_add_sink(event_ring_sink, f->ring));
    int fd = until_cut(f, "GET /v1/events HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n",
                       tell_events);
    event_remove_sink(event_ring_sink, f->ring);
    close(fd);
}

int main(void)
{
#define HASTY(test) cmocka_unit_test_setup_teardown(test, setup_hasty, teardown_server)
    const struct CMUnitTest tests[] = {
        HASTY(a_body_that_comes_octet_by_octet_is_not_waited_for),
        HASTY(an_answer_that_is_read_octet_by_octet_is_thrown_away),
        cmocka_unit_test_setup_teardown(an_answer_that_comes_by_a_thin_line_comes_whole, setup_thin,
                                        teardown_server),
        cmocka_unit_test_setup_teardown(a_slow_server_does_not_use_up_the_clients_time, setup_slow_server,
                                        teardown_server),
        cmocka_unit_test_setup_teardown(a_server_that_stalls_during_a_response_completes_it,
                                        setup_stalling_server, teardown_server),
        HASTY(events_that_nobody_reads_hold_no_place),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
