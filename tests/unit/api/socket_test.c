/* Who may change something: at the port root and the server's own user, at the socket its group too. */
#include <pthread.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/un.h>

#include "api/http/http_peer.h"
#include "tests/unit/api/ksctl_run.h"

struct doors {
    struct fixture f;
    char socket[96];
};

/* As after a reload, what the path came from is gone when the first request comes. */
static void serve(struct doors *d)
{
    char path[sizeof(d->socket)];
    memcpy(path, d->socket, sizeof(path));
    d->f.options.socket = path;
    fixture_serve(&d->f);
    memset(path, 0, sizeof(path));
    d->f.options.socket = NULL;
}

static int open_doors(void **state, bool port_writes)
{
    struct doors *d = calloc(1, sizeof(*d));
    fixture_open(&d->f);
    snprintf(d->socket, sizeof(d->socket), "%s/ksd.sock", d->f.dir);
    d->f.options.port_writes = port_writes;
    serve(d);
    *state = d;
    return 0;
}

static int setup_closed(void **state)
{
    return open_doors(state, false);
}

static int setup_open(void **state)
{
    return open_doors(state, true);
}

static int teardown_doors(void **state)
{
    struct doors *d = *state;
    fixture_close(&d->f);
    free(d);
    return 0;
}

static struct answer ask_socket(const struct doors *d, const char *method, const char *target)
{
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    char request[256];
    size_t len;
    memcpy(at.sun_path, d->socket, strlen(d->socket) + 1);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&at, sizeof(at)), 0);
    snprintf(request, sizeof(request), "%s %s HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n",
             method, target);
    send_text(fd, request, strlen(request));
    char *raw = read_all(fd, &len);
    close(fd);
    return parse_answer(raw, len);
}

static void assert_status(struct answer a, int status)
{
    assert_int_equal(a.status, status);
    answer_close(&a);
}

static void the_socket_is_for_its_owner_and_group(void **state)
{
    const struct doors *d = *state;
    struct stat st;
    assert_true(http_server_has_socket(d->f.server));
    assert_int_equal(stat(d->socket, &st), 0);
    assert_true(S_ISSOCK(st.st_mode));
    assert_int_equal(st.st_mode & 0777, 0660);
}

enum { STRANGER = 65534 };

/* The sockets of this thread are that user's. false: only root can pose as another. */
static bool pose_as(uid_t uid)
{
    /* Load both descriptions first, because the source tree may be closed to that user. */
    described("shapes", "");
    described_schema("");
    setfsuid(uid);
    return (uid_t)setfsuid(uid) == uid;
}

static void at_the_port_others_see_and_change_nothing(void **state)
{
    static const char *const methods[] = {"POST", "PUT", "PATCH"};
    static const char *const targets[] = {"/v1/cluster/tokens", "/v1/cluster/backup", "/v1/policy", "/"};
    const struct doors *d = *state;
    if (!pose_as(STRANGER))
        skip();
    assert_status(get(&d->f, "/v1/groups/G1"), 200);
    for (size_t i = 0; i < ARRAY_LEN(methods); i++) {
        for (size_t j = 0; j < ARRAY_LEN(targets); j++) {
            struct answer a = request_with(&d->f, methods[i], targets[j], "", "");
            assert_int_equal(a.status, 403);
            assert_at_text(&a, "type", "urn:quorate:problem:socket-only");
            assert_at_text(&a, "socket", d->socket);
            answer_close(&a);
        }
    }
    assert_nothing_asked(&d->f);
    assert_true(pose_as(geteuid()));
}

/* Scripts that were written for the first release run as root. */
static void at_the_port_root_and_the_servers_user_may(void **state)
{
    const struct doors *d = *state;
    assert_status(request_with(&d->f, "POST", "/v1/groups/G9/rekey", "", ""), 404);
}

static void the_socket_takes_everything(void **state)
{
    const struct doors *d = *state;
    assert_status(ask_socket(d, "GET", "/v1/groups/G1"), 200);
    assert_status(ask_socket(d, "POST", "/v1/groups/G9/rekey"), 404);
    assert_status(ask_socket(d, "POST", "/"), 404);
}

static void the_port_takes_changes_where_the_file_says_so(void **state)
{
    const struct doors *d = *state;
    if (!pose_as(STRANGER))
        skip();
    assert_status(request_with(&d->f, "POST", "/v1/groups/G9/rekey", "", ""), 404);
    assert_true(pose_as(geteuid()));
    assert_status(ask_socket(d, "POST", "/v1/groups/G9/rekey"), 404);
}

struct ksctl_call {
    const struct doors *d;
    const char *server; /* NULL: the port */
    struct run run;
    pthread_t thread;
};

static void *run_command(void *context)
{
    struct ksctl_call *c = context;
    c->run = c->server != NULL ? ksctl_at(&c->d->f, c->server, "rekey G1") : ksctl(&c->d->f, "rekey G1");
    return NULL;
}

static void assert_ksctl_rekeys(const struct doors *d, const char *server)
{
    struct ksctl_call c = {.d = d, .server = server};
    assert_int_equal(pthread_create(&c.thread, NULL, run_command, &c), 0);
    struct op *op = fixture_op(&d->f);
    assert_ptr_equal(op->def, &op_rekey);
    fixture_finish(&d->f, op, E_OK);
    pthread_join(c.thread, NULL);
    assert_int_equal(c.run.code, 0);
    run_close(&c.run);
}

static void ksctl_finds_the_socket(void **state)
{
    const struct doors *d = *state;
    assert_ksctl_rekeys(d, NULL);
    assert_ksctl_rekeys(d, d->socket);
}

static void a_socket_that_cannot_be_made_opens_no_other_door(void **state)
{
    struct doors *d = *state;
    http_server_free(d->f.server);
    assert_int_not_equal(access(d->socket, F_OK), 0);
    FILE *file = fopen(d->socket, "w"); /* somebody's file is not taken away */
    assert_non_null(file);
    fclose(file);
    serve(d);
    assert_false(http_server_has_socket(d->f.server));
    if (!pose_as(STRANGER))
        skip();
    assert_status(request_with(&d->f, "POST", "/v1/cluster/tokens", "", ""), 403);
    assert_true(pose_as(geteuid()));
    assert_int_equal(access(d->socket, F_OK), 0);
}

static void who_fills_the_port_shuts_nobody_out_of_the_socket(void **state)
{
    const struct doors *d = *state;
    int idle[HTTP_CONNECTION_MAX + 8];
    for (size_t i = 0; i < ARRAY_LEN(idle); i++)
        idle[i] = dial(&d->f);
    assert_status(ask_socket(d, "GET", "/v1/groups/G1"), 200);
    for (size_t i = 0; i < ARRAY_LEN(idle); i++)
        close(idle[i]);
}

#define CLOSED(test) cmocka_unit_test_setup_teardown(test, setup_closed, teardown_doors)

static void a_closed_socket_has_no_owner(void **state)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof(at);
    char name[PEER_NAME_MAX];
    (void)state;
    int listener = socket(AF_INET, SOCK_STREAM, 0), client = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(listener, (struct sockaddr *)&at, len), 0);
    assert_int_equal(listen(listener, 1), 0);
    assert_int_equal(getsockname(listener, (struct sockaddr *)&at, &len), 0);
    assert_int_equal(connect(client, (struct sockaddr *)&at, len), 0);
    int fd = accept(listener, NULL, NULL);
    assert_true(http_peer_is_ours(fd, false, name));
    shutdown(client, SHUT_WR); /* it still waits for the response */
    assert_true(http_peer_is_ours(fd, false, name));
    close(client);
    assert_false(http_peer_is_ours(fd, false, name));
    assert_string_equal(name, "");
    close(fd);
    close(listener);
}

static void a_read_only_port_sends_root_to_the_socket(void **state)
{
    struct doors *d = *state;
    http_server_free(d->f.server);
    d->f.options.port_read_only = true;
    serve(d);
    assert_ksctl_rekeys(d, NULL);
    assert_status(request_with(&d->f, "POST", "/v1/groups/G1/rekey", "", ""), 403);
    assert_status(get(&d->f, "/v1/audit"), 200);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        CLOSED(the_socket_is_for_its_owner_and_group),
        CLOSED(at_the_port_others_see_and_change_nothing),
        CLOSED(at_the_port_root_and_the_servers_user_may),
        CLOSED(the_socket_takes_everything),
        cmocka_unit_test_setup_teardown(the_port_takes_changes_where_the_file_says_so, setup_open,
                                        teardown_doors),
        CLOSED(ksctl_finds_the_socket),
        CLOSED(a_socket_that_cannot_be_made_opens_no_other_door),
        CLOSED(who_fills_the_port_shuts_nobody_out_of_the_socket),
        cmocka_unit_test(a_closed_socket_has_no_owner),
        cmocka_unit_test_setup_teardown(a_read_only_port_sends_root_to_the_socket, setup_closed,
                                        teardown_doors),
    };
    /* The server never trusts this user ID, which also stands for unmapped users. */
    if (geteuid() == STRANGER)
        return 77;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
