/* shutdown_test.c - the HTTP server stops cleanly while its thread is serving a client. */
#include <sys/epoll.h>
#include <sys/syscall.h>

#include "tests/unit/api/api_fixture.h"

enum { MAIN_DELAY_US = 20000, THREAD_DELAY_US = 60000 };

static _Atomic int client = -1;

/* Replaces the C library's function for libmicrohttpd. A removal wakes the server's thread and then takes
 * long enough for both threads to remove the same socket, which would abort the process. */
int epoll_ctl(int epfd, int op, int fd, struct epoll_event *event)
{
    if (op == EPOLL_CTL_DEL && client >= 0) {
        shutdown(client, SHUT_RDWR);
        usleep(gettid() == getpid() ? MAIN_DELAY_US : THREAD_DELAY_US);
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
