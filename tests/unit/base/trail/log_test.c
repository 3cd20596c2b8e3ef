/* The section 'log', and what a log server is sent. */
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/trail/log_send.h"
#include "tests/lib/test.h"

static err_t read_log(const char *text, struct log_config *out, struct conf_error *error)
{
    struct conf_file *file = NULL;
    assert_ok(conf_open_text(&file, "test.conf", text, strlen(text), error));
    err_t err = log_config_read(conf_root(file), out, error);
    conf_free(file);
    return err;
}

static void the_section_is_read_and_may_be_absent(void **state)
{
    struct log_config log;
    struct conf_error error;
    char text[ADDR_TEXT_MAX];
    (void)state;
    assert_ok(read_log("other = 1;", &log, &error));
    assert_true(log.buffer == 512 && log.traces[TRAIL_REKEY] == 512 && log.server.addr.family == 0);
    assert_ok(
        read_log("log = { buffer = 9000; event_traces = 1000000; server = \"192.0.2.9\"; };", &log, &error));
    assert_true(log.buffer == 9000 && log.traces[TRAIL_EXIT] == 1000000);
    assert_string_equal(endpoint_format(&log.server, text), "192.0.2.9:514");
    assert_ok(read_log("log = { event_traces = { rekey = 7; }; };", &log, &error));
    assert_true(log.traces[TRAIL_REKEY] == 7 && log.traces[TRAIL_COOP] == 512);
    assert_err(E_CONFIG, read_log("log = { event_traces = 1000001; };", &log, &error));
    assert_err(E_CONFIG, read_log("log = { event_traces = { rekeys = 7; }; };", &log, &error));
    assert_err(E_CONFIG, read_log("log = { server = \"loghost\"; };", &log, &error));
    assert_non_null(strstr(error.message, "log.server: expected"));
}

static void a_message_has_the_form_of_rfc_5424(void **state)
{
    char message[LOG_MESSAGE_MAX];
    struct event_record record = {
        .seq = 12, .wall_ms = 1700000000123, .id = EV_GM_REGS_COMPL, .text = "Registration to KS"};
    (void)state;
    size_t len = log_message(&record, "ks1", "ksd", 311, message);
    assert_int_equal(len, strlen(message));
    assert_string_equal(message,
                        "<29>1 2023-11-14T22:13:20.123Z ks1 ksd 311 GM_REGS_COMPL [meta sequenceId=\"12\"] "
                        "%GDOI-5-GM_REGS_COMPL: Registration to KS");
}

static int listen_at(int family, const struct sockaddr *at, socklen_t len)
{
    struct timeval patience = {.tv_sec = 10};
    int fd = socket(family, SOCK_DGRAM, 0);
    assert_int_equal(bind(fd, at, len), 0);
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience)), 0);
    return fd;
}

static void a_server_and_the_hooks_get_each_line(void **state)
{
    char got[2][LOG_MESSAGE_MAX] = {"", ""};
    struct log_config log = {.server = {addr_v4(127, 0, 0, 1), 0}};
    struct sockaddr_un hooks = {.sun_family = AF_UNIX};
    struct sockaddr_storage at;
    socklen_t len = endpoint_to_sockaddr(&log.server, &at);
    (void)state;
    int udp = listen_at(AF_INET, (struct sockaddr *)&at, len);
    assert_int_equal(getsockname(udp, (struct sockaddr *)&at, &len), 0);
    log.server = endpoint_from_sockaddr((struct sockaddr *)&at);
    snprintf(log.hooks, sizeof(log.hooks), "/tmp/log-test-%d", (int)getpid());
    memcpy(hooks.sun_path, log.hooks, strlen(log.hooks) + 1);
    int unix_fd = listen_at(AF_UNIX, (struct sockaddr *)&hooks, sizeof(hooks));
    log_send_open(&log, "ksd");
    event(KS_NO_RSA_KEYS, "G1");
    assert_true(recv(udp, got[0], sizeof(got[0]) - 1, 0) > 0);
    assert_true(recv(unix_fd, got[1], sizeof(got[1]) - 1, 0) > 0);
    event(DEBUG, "text chosen by a peer");
    assert_int_equal(recv(unix_fd, got[1], sizeof(got[1]) - 1, MSG_DONTWAIT), -1);
    log_send_close();
    assert_non_null(
        strstr(got[0], "%GDOI-1-KS_NO_RSA_KEYS: RSA Key - get : Not found, Required for group G1"));
    assert_string_equal(got[0], got[1]);
    close(udp);
    close(unix_fd);
    unlink(log.hooks);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_section_is_read_and_may_be_absent),
        cmocka_unit_test(a_message_has_the_form_of_rfc_5424),
        cmocka_unit_test(a_server_and_the_hooks_get_each_line),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
