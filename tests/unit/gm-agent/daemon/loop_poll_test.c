/* A socket that had an error is polled on: libuv stops at the first. Here a router's complaint, as a link that was down or an overrun. */
#include <arpa/inet.h>
#include <netinet/in.h>
#include <unistd.h>

#include "base/loop_uv_poll.h"
#include "tests/lib/test.h"

enum { TURNS_MAX = 1000 };

struct seen {
    int fd;
    unsigned errors, datagrams;
};

static void on_ready(uv_poll_t *poll, int status, int events)
{
    struct seen *seen = poll->data;
    char octet;
    (void)events;
    seen->errors += status != 0;
    while (recv(seen->fd, &octet, 1, MSG_DONTWAIT) > 0)
        seen->datagrams++;
    loop_uv_poll_again(poll, status, on_ready);
}

static int bound_socket(struct sockaddr_in *at)
{
    socklen_t len = sizeof(*at);
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    *at = (struct sockaddr_in){.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    assert_int_equal(bind(fd, (struct sockaddr *)at, sizeof(*at)), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)at, &len), 0);
    return fd;
}

static void turn(uv_loop_t *loop, const unsigned *count, unsigned wanted)
{
    for (unsigned i = 0; i < TURNS_MAX && *count < wanted; i++) {
        uv_run(loop, UV_RUN_NOWAIT);
        usleep(1000);
    }
    assert_int_equal(*count, wanted);
}

static void after_an_error_a_socket_is_heard_on(void **state)
{
    (void)state;
    uv_loop_t loop;
    uv_poll_t poll;
    struct sockaddr_in here, there;
    struct seen seen = {.fd = bound_socket(&here)};
    int peer = bound_socket(&there);
    assert_int_equal(connect(seen.fd, (struct sockaddr *)&there, sizeof(there)), 0);
    assert_int_equal(uv_loop_init(&loop), 0);
    assert_int_equal(uv_poll_init(&loop, &poll, seen.fd), 0);
    poll.data = &seen;
    assert_int_equal(uv_poll_start(&poll, UV_READABLE, on_ready), 0);
    for (unsigned i = 1; i <= 3; i++) {
        close(peer);
        assert_int_equal(send(seen.fd, "a", 1, 0), 1); /* port unreachable */
        turn(&loop, &seen.errors, i);
        peer = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
        assert_int_equal(bind(peer, (struct sockaddr *)&there, sizeof(there)), 0);
        assert_int_equal(sendto(peer, "b", 1, 0, (struct sockaddr *)&here, sizeof(here)), 1);
        turn(&loop, &seen.datagrams, i);
    }
    for (unsigned i = 0; i < 10; i++)
        uv_run(&loop, UV_RUN_NOWAIT);
    assert_int_equal(seen.errors, 3); /* and once for each */
    uv_close((uv_handle_t *)&poll, NULL);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
    close(peer);
    close(seen.fd);
}

/* As a TUN that somebody deleted: its error never goes. */
static void what_is_no_socket_is_left_alone(void **state)
{
    (void)state;
    uv_loop_t loop;
    uv_poll_t poll;
    int ends[2];
    struct seen seen = {0};
    assert_int_equal(pipe(ends), 0);
    assert_int_equal(uv_loop_init(&loop), 0);
    assert_int_equal(uv_poll_init(&loop, &poll, ends[1]), 0);
    poll.data = &seen;
    seen.fd = ends[1];
    assert_int_equal(uv_poll_start(&poll, UV_READABLE, on_ready), 0);
    close(ends[0]); /* whoever writes has an error from now on */
    for (unsigned i = 0; i < 10; i++)
        uv_run(&loop, UV_RUN_NOWAIT);
    assert_int_equal(seen.errors, 1);
    assert_false(uv_is_active((uv_handle_t *)&poll));
    uv_close((uv_handle_t *)&poll, NULL);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
    close(ends[1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(after_an_error_a_socket_is_heard_on),
        cmocka_unit_test(what_is_no_socket_is_left_alone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
