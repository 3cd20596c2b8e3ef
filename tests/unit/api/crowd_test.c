/* Many clients at once, idle and slow ones: the next one is served as if it were alone. */
#include <sys/resource.h>

#include "tests/unit/api/api_fixture.h"

enum {
    CROWD = 5000,
    EACH = 500, /* after so many more, somebody asks */
    SOON_MS =
        60000, /* alone it takes a millisecond; tests run beside each other, and who is delayed by the crowd waits for an hour */
    LIMIT_MS = 3600000, /* no client is cut for its time in these tests */
};

static int setup_patient(void **state)
{
    struct rlimit limit;
    struct fixture *f = malloc(sizeof(*f));
    getrlimit(RLIMIT_NOFILE, &limit);
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit);
    fixture_open(f);
    f->options.request_timeout_ms = f->options.mail_timeout_ms = LIMIT_MS;
    fixture_serve(f);
    *state = f;
    return 0;
}

static void assert_soon(const struct fixture *f)
{
    uint64_t began = test_now_ms();
    struct answer a = get(f, "/livez");
    assert_int_equal(a.status, 200);
    answer_close(&a);
    assert_in_range(test_now_ms() - began, 0, SOON_MS);
}

/* Counts the entries of the kernel's TCP table, in any state, that have the server's port at either end. */
static size_t count_tcp_entries(const struct fixture *f)
{
    char line[256], port[8];
    size_t count = 0;
    FILE *table = fopen("/proc/self/net/tcp", "re");
    assert_non_null(table);
    snprintf(port, sizeof(port), ":%04X ", http_server_endpoint(f->server).port);
    while (fgets(line, sizeof(line), table) != NULL)
        count += strstr(line, port) != NULL;
    fclose(table);
    return count;
}

/* An orderly close leaves a TIME_WAIT entry for a minute. The API searches the TCP table to identify a local
 * user, so thousands of such entries make the requests of other tests time out on a busy machine. */
static void reset_connection(int fd)
{
    static const struct linger no_linger = {.l_onoff = 1, .l_linger = 0};
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_LINGER, &no_linger, sizeof(no_linger)), 0);
    close(fd);
}

static void crowd(const struct fixture *f, const char *sent)
{
    struct rlimit limit;
    getrlimit(RLIMIT_NOFILE, &limit);
    size_t count = limit.rlim_cur > CROWD + 2000 ? CROWD : limit.rlim_cur / 2;
    int *fds = calloc(count, sizeof(*fds));
    for (size_t i = 0; i < count; i++) {
        fds[i] = dial(f);
        send_text(fds[i], sent, strlen(sent));
        if (i % EACH == EACH - 1)
            assert_soon(f);
    }
    assert_soon(f);
    for (size_t i = 0; i < count; i++)
        reset_connection(fds[i]);
    free(fds);
    assert_in_range(count_tcp_entries(f), 0, CROWD / 2);
}

static void idle_connections_delay_nobody(void **state)
{
    crowd(*state, "");
}

static void half_a_request_delays_nobody(void **state)
{
    crowd(*state, "GET /livez HTTP/1.1\r\nHost: 127.0.0.1\r\nX-");
}

/* It has asked before the crowd came: that its answer takes a while is not its fault. */
static void who_waits_for_the_loop_is_not_cut(void **state)
{
    const struct fixture *f = *state;
    static const char request[] =
        "POST /v1/groups/G1/rekey HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n";
    size_t len;
    int fd = dial(f);
    send_text(fd, request, strlen(request));
    struct op *op = fixture_op(f);
    crowd(f, "");
    fixture_finish(f, op, E_OK);
    struct answer a = parse_answer(read_all(fd, &len), 0);
    close(fd);
    assert_int_equal(a.status, 202);
    free(a.raw);
}

static void an_oversized_body_is_refused_before_it_comes(void **state)
{
    struct answer a = request_with(*state, "PUT", "/v1/policy",
                                   "Content-Type: application/json\r\nContent-Length: 104857600\r\n", "{");
    assert_problem(&a, 413, "too-large");
    answer_close(&a);
}

/* Reads until the text is there. */
static void await_text(int fd, char *buf, size_t size, const char *text)
{
    size_t len = strlen(buf);
    uint64_t end = test_now_ms() + WAIT_MS;
    while (strstr(buf, text) == NULL) {
        struct pollfd p = {fd, POLLIN, 0};
        uint64_t now = test_now_ms();
        if (now >= end || poll(&p, 1, (int)(end - now)) != 1 || len + 1 >= size)
            fail_msg("no \"%s\" in: %s", text, buf);
        ssize_t n = recv(fd, buf + len, size - len - 1, 0);
        assert_true(n > 0);
        len += (size_t)n;
        buf[len] = '\0';
    }
}

/* Begins a body of 8 MiB, and waits for what the server says to its headers. */
static int begin_large(const struct fixture *f, char said[4096])
{
    static const char request[] =
        "PUT /v1/policy HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\n"
        "Expect: 100-continue\r\nContent-Length: 8388608\r\n\r\n";
    int fd = dial(f);
    send_text(fd, request, strlen(request));
    said[0] = '\0';
    await_text(fd, said, 4096, "\r\n\r\n");
    return fd;
}

static void a_few_large_bodies_come_at_once(void **state)
{
    const struct fixture *f = *state;
    int fds[HTTP_LARGE_MAX];
    char said[4096];
    for (size_t i = 0; i < HTTP_LARGE_MAX; i++) {
        fds[i] = begin_large(f, said);
        assert_non_null(strstr(said, "100 Continue"));
    }
    close(begin_large(f, said));
    assert_non_null(strstr(said, " 503 "));
    assert_soon(f);
    close(fds[0]);
    uint64_t end = test_now_ms() + WAIT_MS;
    for (fds[0] = begin_large(f, said); strstr(said, " 503 ") != NULL && test_now_ms() < end;
         fds[0] = begin_large(f, said))
        close(fds[0]); /* the server has not seen yet that the first one has gone */
    assert_non_null(strstr(said, "100 Continue"));
    for (size_t i = 0; i < HTTP_LARGE_MAX; i++)
        close(fds[i]);
}

/* The stream goes on while others ask, from the event that the client has, and ends with the server. */
static void events_come_as_they_happen(void **state)
{
    struct fixture *f = *state;
    static char buf[65536];
    char request[256];
    assert_ok(event_add_sink(event_ring_sink, f->ring));
    event(API_LISTENING, "first");
    uint64_t first = event_last_seq();
    event(API_LISTENING, "second");
    snprintf(request, sizeof(request),
             "GET /v1/events HTTP/1.1\r\nHost: 127.0.0.1\r\nAccept: text/event-stream\r\nLast-Event-ID: "
             "%llu\r\n\r\n",
             (unsigned long long)first);
    int fd = dial(f);
    send_text(fd, request, strlen(request));
    buf[0] = '\0';
    await_text(fd, buf, sizeof(buf), "REST API on second");
    assert_non_null(strstr(buf, "Content-Type: text/event-stream"));
    assert_null(strstr(buf, "REST API on first"));
    event(API_LISTENING, "third");
    await_text(fd, buf, sizeof(buf), "REST API on third");
    assert_soon(f);
    crowd(f, "");
    event(API_LISTENING, "fourth");
    await_text(fd, buf, sizeof(buf), "REST API on fourth");
    http_server_free(f->server);
    f->server = NULL;
    event_remove_sink(event_ring_sink, f->ring);
    close(fd);
}

int main(void)
{
#define PATIENT(test) cmocka_unit_test_setup_teardown(test, setup_patient, teardown_server)
    const struct CMUnitTest tests[] = {
        PATIENT(idle_connections_delay_nobody),
        PATIENT(half_a_request_delays_nobody),
        PATIENT(who_waits_for_the_loop_is_not_cut),
        PATIENT(events_come_as_they_happen),
        PATIENT(an_oversized_body_is_refused_before_it_comes),
        PATIENT(a_few_large_bodies_come_at_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
