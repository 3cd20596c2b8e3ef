/* The messages of sd_notify(3), as a service manager receives them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/service_manager.h"

/* The tests of the daemons use a socket in the file system. */
static int listen_on_abstract_socket(void)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const int len = snprintf(address.sun_path, sizeof(address.sun_path), "@quorate-test-%d", (int)getpid());
    const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0);
    setenv("NOTIFY_SOCKET", address.sun_path, 1);
    address.sun_path[0] = '\0';
    const socklen_t size = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + (size_t)len);
    assert_int_equal(bind(fd, (struct sockaddr *)&address, size), 0);
    return fd;
}

static void expect_message(int fd, const char *expected)
{
    char text[2 * SERVICE_STATUS_MAX] = "";
    assert_true(recv(fd, text, sizeof(text) - 1, 0) > 0);
    assert_string_equal(text, expected);
}

static void each_message_is_one_assignment(void **state)
{
    (void)state;
    const int fd = listen_on_abstract_socket();
    service_notify_ready();
    expect_message(fd, "READY=1");
    service_notify_alive();
    expect_message(fd, "WATCHDOG=1");
    service_notify_status("group %s", "G1\nMAINPID=1");
    expect_message(fd, "STATUS=group G1");
    service_notify_stopping();
    expect_message(fd, "STOPPING=1");
    close(fd);
}

static void the_watchdog_applies_only_to_the_named_process(void **state)
{
    char own[16];
    (void)state;
    snprintf(own, sizeof(own), "%d", (int)getpid());
    unsetenv("WATCHDOG_PID");
    unsetenv("WATCHDOG_USEC");
    assert_int_equal(service_watchdog_us(), 0);
    setenv("WATCHDOG_USEC", "-5", 1);
    assert_int_equal(service_watchdog_us(), 0);
    setenv("WATCHDOG_USEC", "30000000", 1);
    assert_int_equal(service_watchdog_us(), 30000000);
    setenv("WATCHDOG_PID", own, 1);
    assert_int_equal(service_watchdog_us(), 30000000);
    setenv("WATCHDOG_PID", "0", 1);
    assert_int_equal(service_watchdog_us(), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_message_is_one_assignment),
        cmocka_unit_test(the_watchdog_applies_only_to_the_named_process),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
