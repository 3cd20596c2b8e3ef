/* The join port: idle connections do not block a join, and a refused request does not consume its token.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h).
 * ks_open(ks, via, token) starts ks, which joins through via if it has no data. A server's join port is
 * its cluster port plus 1. */
#include "cluster/services/join_server.h"
#include "tests/unit/cluster/node/three_fixture.h"

enum { IDLE_COUNT = 40 }; /* more than the port serves at once */

static int connect_idle(const struct ks *to)
{
    struct addr host = lab_address();
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons((uint16_t)(to->port + 1))};
    memcpy(&at.sin_addr, host.bytes, sizeof(at.sin_addr));
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_true(fd >= 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&at, sizeof(at)), 0);
    return fd;
}

static void idle_connections_do_not_block_a_join(void **state)
{
    struct lab *lab = *state;
    int idle[IDLE_COUNT];
    ks_create_cluster(&lab->ks[0]);
    make_token(&lab->ks[0], lab->ks[1].token);
    for (size_t i = 0; i < IDLE_COUNT; i++) {
        idle[i] = connect_idle(&lab->ks[0]);
        uv_run(&lab->loop, UV_RUN_NOWAIT); /* The server accepts the connection. */
    }
    assert_ok(ks_open(&lab->ks[1], &lab->ks[0], lab->ks[1].token));
    wait_until(lab, lab->ks[1].ready);
    for (size_t i = 0; i < IDLE_COUNT; i++)
        close(idle[i]);
}

/* This happens when the configuration file is copied from a running server. */
static void a_join_from_an_endpoint_in_use_does_not_consume_the_token(void **state)
{
    struct lab *lab = *state;
    struct ks *copy = &lab->ks[2];
    uint16_t own_port = copy->port;
    ks_create_cluster(&lab->ks[0]);
    ks_join(&lab->ks[1], &lab->ks[0]);
    make_token(&lab->ks[0], copy->token);
    for (size_t i = 0; i < 2; i++) { /* First the endpoint of the contacted server, then that of its peer. */
        copy->port = lab->ks[i].port;
        assert_err(ks_open(copy, &lab->ks[0], copy->token), E_DUPLICATE);
    }
    assert_int_equal(cluster_state(lab->ks[0].cluster)->node_count, 2);
    copy->port = own_port;
    assert_ok(ks_open(copy, &lab->ks[0], copy->token));
    wait_until(lab, copy->ready);
}

/* Sends join requests without running a server. */
struct join_client {
    struct join_token token;
    struct cert_key *key;
    uint8_t request[JOIN_REQUEST_MAX];
    size_t len;
    bool has_reply;
    err_t err;
};

static void on_reply(void *context, struct bytes reply)
{
    struct join_client *client = context;
    struct join_result result;
    err_t reason = E_OK;
    client->err =
        join_answer_open(&result, &client->token, client->key, (struct bytes){client->request, client->len},
                         reply, clock_wall_ms(&clock_system) / 1000, &reason);
    if (client->err == E_REFUSED)
        client->err = reason;
    join_result_close(&result);
    client->has_reply = true;
}

static void send_request(const struct ks *via, struct join_client *client, uint8_t id_byte, uint16_t port)
{
    struct transport_peer self = {.id = {id_byte, 7}, .port = port};
    struct addr host = lab_address();
    addr_format(&host, self.host);
    assert_ok(join_request_make(&client->token, client->key, &self, CLUSTER_LEVEL, &rng_system,
                                client->request, &client->len));
    client->has_reply = false;
    join_server_on_request(via->cluster, (struct bytes){client->request, client->len}, "127.0.0.1", on_reply,
                           client);
}

static void only_one_of_two_concurrent_joins_from_one_endpoint_succeeds(void **state)
{
    struct lab *lab = *state;
    struct ks *via = &lab->ks[0];
    struct join_client client[2] = {0};
    ks_create_cluster(&lab->ks[0]);
    wait_until(lab, cluster_state(via->cluster)->level == CLUSTER_LEVEL);
    for (size_t i = 0; i < 2; i++) {
        make_token(via, via->token);
        assert_ok(join_token_parse(&client[i].token, bytes_of_text(via->token)));
        assert_ok(cert_key_make(&client[i].key));
    }
    for (uint8_t i = 0; i < 2; i++)
        send_request(via, &client[i], i + 1, lab->ks[1].port);
    wait_until(lab, client[0].has_reply && client[1].has_reply);
    assert_ok(client[0].err);
    assert_err(client[1].err, E_DUPLICATE);
    assert_int_equal(cluster_state(via->cluster)->node_count, 2);
    send_request(via, &client[1], 3, lab->ks[2].port); /* The refused client's token is still valid. */
    wait_until(lab, client[1].has_reply);
    assert_ok(client[1].err);
    for (size_t i = 0; i < 2; i++) {
        join_token_close(&client[i].token);
        cert_key_free(client[i].key);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LAB_TEST(idle_connections_do_not_block_a_join),
        LAB_TEST(a_join_from_an_endpoint_in_use_does_not_consume_the_token),
        LAB_TEST(only_one_of_two_concurrent_joins_from_one_endpoint_succeeds),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
