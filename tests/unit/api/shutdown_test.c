/* shutdown_test.c - the HTTP server stops cleanly while its thread is serving a client. */
#include <fcntl.h>
#include <sys/epoll.h>
#include <sys/syscall.h>

#include "tests/unit/api/api_fixture.h"

enum { MAIN_WAIT_MS = 200, THREAD_WAIT_MS = 50, POLL_US = 1000 };

static _Atomic int client = -1, removed_by_thread = -1;

/* The main thread waits until the server's thread removes the same socket, and that one until it is closed.
 * The library would then abort the process. If only one thread removes the socket, the deadline passes. */
static void await_other_thread(int fd)
{
    const bool is_main = gettid() == getpid();
    const uint64_t deadline_ms = test_now_ms() + (is_main ? MAIN_WAIT_MS : THREAD_WAIT_MS);
    if (!is_main)
        removed_by_thread = fd;
    while ((is_main ? removed_by_thread != fd : fcntl(fd, F_GETFD) >= 0) && test_now_ms() < deadline_ms)
        usleep(POLL_US);
}

/* Replaces the C library's function for libmicrohttpd. */
int epoll_ctl(int epfd, int op, int fd, struct epoll_event *event)
{
    if (op == EPOLL_CTL_DEL && client >= 0) {
        shutdown(client, SHUT_RDWR); /* This wakes the server's thread. */
        await_other_thread(fd);
    }
    return (int)syscall(SYS_epoll_ctl, epfd, op, fd, event);
}

static void a_client_may_disconnect_during_shutdown(void **state)
{
    static const char request[] = "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n";
    struct fixture *f = *state;
    struct pollfd reply = {.fd = dial(f), .events = POLLIN};
    send_text(reply.fd, request, strlen(request));
    assert_int_equal(poll(&reply, 1, WAIT_MS), 1);

    f->options.listen = http_server_endpoint(f->server);
    client = reply.fd;
    http_server_free(f->server);
    client = -1;
    close(reply.fd);

    assert_ok(http_server_open(&f->server, &f->options)); /* The port is free again. */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_client_may_disconnect_during_shutdown, setup_server,
                                        teardown_server),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
