/* three_door_test.c - the port at which servers join: who says nothing there holds up nobody, and who cannot be served uses up nothing. */
#include "cluster/node/node.h"
#include "cluster/services/join_server.h"
#include "tests/unit/cluster/node/three_fixture.h"

enum { IDLE = 40 }; /* more than the port serves at once */

static int connect_idle(const struct ks *to)
{
    struct addr host = own_host();
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons((uint16_t)(to->port + 1))};
    memcpy(&at.sin_addr, host.bytes, sizeof(at.sin_addr));
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_true(fd >= 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&at, sizeof(at)), 0);
    return fd;
}

static void found_one(struct three *t)
{
    assert_ok(ks_open(&t->ks[0], NULL, NULL));
    until(t, t->ks[0].ready && cluster_state(t->ks[0].cluster)->node_count == 1);
}

static void idle_connections_hold_up_no_join(void **state)
{
    struct three *t = *state;
    int idle[IDLE];
    found_one(t);
    make_token(&t->ks[0], t->ks[1].token);
    for (size_t i = 0; i < IDLE; i++) {
        idle[i] = connect_idle(&t->ks[0]);
        uv_run(&t->loop, UV_RUN_NOWAIT); /* it is accepted */
    }
    assert_ok(ks_open(&t->ks[1], &t->ks[0], t->ks[1].token));
    until(t, t->ks[1].ready);
    for (size_t i = 0; i < IDLE; i++)
        close(idle[i]);
}

/* Its file was copied from a server that runs. */
static void a_newcomer_with_a_taken_address_uses_up_no_token(void **state)
{
    struct three *t = *state;
    struct ks *copy = &t->ks[2];
    uint16_t own = copy->port;
    found_one(t);
    ks_join(&t->ks[1], &t->ks[0]);
    make_token(&t->ks[0], copy->token);
    for (size_t i = 0; i < 2; i++) { /* that of the server that it asks, and of another one */
        copy->port = t->ks[i].port;
        assert_err(ks_open(copy, &t->ks[0], copy->token), E_DUPLICATE);
    }
    assert_int_equal(cluster_state(t->ks[0].cluster)->node_count, 2);
    copy->port = own;
    assert_ok(ks_open(copy, &t->ks[0], copy->token));
    until(t, copy->ready);
}

/* Who asks to join, without a process behind it. */
struct newcomer {
    struct join_token token;
    struct cert_key *key;
    uint8_t request[JOIN_REQUEST_MAX];
    size_t len;
    bool answered;
    err_t err;
};

static void on_answer(void *context, struct bytes answer)
{
    struct newcomer *n = context;
    struct join_result result;
    err_t reason = E_OK;
    n->err = join_answer_open(&result, &n->token, n->key, (struct bytes){n->request, n->len}, answer,
                              clock_wall_ms(&clock_system) / 1000, &reason);
    if (n->err == E_REFUSED)
        n->err = reason;
    join_result_close(&result);
    n->answered = true;
}

static void ask(const struct ks *by, struct newcomer *n, uint8_t first, uint16_t port)
{
    struct transport_peer self = {.id = {first, 7}, .port = port};
    struct addr host = own_host();
    addr_format(&host, self.host);
    assert_ok(join_request_make(&n->token, n->key, &self, CLUSTER_LEVEL, &rng_system, n->request, &n->len));
    n->answered = false;
    join_server_on_request(by->cluster, (struct bytes){n->request, n->len}, "127.0.0.1", on_answer, n);
}

static void of_two_newcomers_with_one_address_one_joins(void **state)
{
    struct three *t = *state;
    struct ks *by = &t->ks[0];
    struct newcomer n[2] = {0};
    found_one(t);
    until(t, cluster_state(by->cluster)->level == CLUSTER_LEVEL);
    for (size_t i = 0; i < 2; i++) {
        make_token(by, by->token);
        assert_ok(join_token_parse(&n[i].token, bytes_of_text(by->token)));
        assert_ok(cert_key_make(&n[i].key));
    }
    for (uint8_t i = 0; i < 2; i++)
        ask(by, &n[i], i + 1, t->ks[1].port);
    until(t, n[0].answered && n[1].answered);
    assert_ok(n[0].err);
    assert_err(n[1].err, E_DUPLICATE);
    assert_int_equal(cluster_state(by->cluster)->node_count, 2);
    ask(by, &n[1], 3, t->ks[2].port); /* its token is as good as before */
    until(t, n[1].answered);
    assert_ok(n[1].err);
    for (size_t i = 0; i < 2; i++) {
        join_token_close(&n[i].token);
        cert_key_free(n[i].key);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        THREE(idle_connections_hold_up_no_join),
        THREE(a_newcomer_with_a_taken_address_uses_up_no_token),
        THREE(of_two_newcomers_with_one_address_one_joins),
    };
    return three_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
