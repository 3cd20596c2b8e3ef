/* server_test.c - the whole daemon but main(): libuv loop, UDP socket, pool and the real cluster in a
 * directory of its own, with a member on loopback. */
#include <arpa/inet.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "base/sandbox.h"
#include "proto/gdoi/pull_member.h"
#include "proto/gdoi/push.h"
#include "proto/gdoi/push_ack.h"
#include "server/daemon/server_parts.h"
#include "server/daemon/signals.h"
#include "tests/lib/test.h"
#include "tests/unit/api/api_client.h"

enum { DEADLINE_MS = 20000, REPEAT_MS = 300 };

#define PSK "a long random secret"

static char dir[64];

static struct ksd_config *make_config(void)
{
    struct ksd_config *config = calloc(1, sizeof(*config));
    config->listen.addr = addr_v4(127, 0, 0, 1);
    config->api.listen.addr = addr_v4(127, 0, 0, 1);
    config->api.loopback_writes = true;
    snprintf(config->data_dir, sizeof(config->data_dir), "%s/data", dir);
    snprintf(config->node_key_file, sizeof(config->node_key_file), "%s/node.key", dir);
    snprintf(config->path, sizeof(config->path), "%s/ksd.conf", dir);
    ike_policy_default(&config->ike);
    config->ike.lifetime_s = 1200;
    config->half_open_max = 64;
    config->rate_per_s = config->rate_burst = 1000;
    config->sign_alg = SIGN_ECDSA_256;
    config->psks = calloc(1, sizeof(*config->psks));
    config->psk_count = 1;
    assert_ok(prefix_parse(&config->psks[0].peer, "127.0.0.0/8"));
    assert_ok(secret_set(&config->psks[0].secret, bytes_of_text(PSK)));
    config->groups = calloc(1, sizeof(*config->groups));
    config->group_count = 1;
    config->has_groups = config->has_psks = true;
    struct group_config *group = &config->groups[0];
    snprintf(group->name, sizeof(group->name), "G1");
    group->identity = identity_from_number(3333);
    group->server_addr = config->listen.addr;
    group->short_lifetimes = true;
    group->kek_lifetime_s = 3600;
    group->tek_lifetime_s = 6; /* so a rekey every 3 seconds */
    group->retransmit_s = 1;
    group->retransmit_count = 2;
    group->kek_cipher = CIPHER_AES_CBC_256;
    group->sig_hash = HASH_SHA256;
    group->ack = KEK_ACK_SHA256;
    group->suite = (struct esp_suite){ESP_AES_CBC, 256, AUTH_HMAC_SHA256};
    group->selector_count = 1;
    assert_ok(prefix_parse(&group->selectors[0].src, "10.0.0.0/8"));
    assert_ok(prefix_parse(&group->selectors[0].dst, "10.0.0.0/8"));
    return config;
}

struct daemon {
    struct event_ring *ring;
    struct server *server;
    pthread_t thread;
    struct endpoint at;
};

static err_t no_reload(void *context, struct ksd_config **out, struct conf_error *error)
{
    (void)context;
    *out = NULL;
    *error = (struct conf_error){0};
    return E_CONFIG;
}

/* These two replace the library's: a sandbox is permanent and would confine cmocka and every later test.
 * The end-to-end tests run ksd inside the real one. */
err_t sandbox_enter(enum sandbox_role role)
{
    (void)role;
    return E_OK;
}

void sandbox_bound(void)
{
}

static void *run(void *context)
{
    err_t *result = malloc(sizeof(*result));
    *result = server_run(((struct daemon *)context)->server);
    return result;
}

static void daemon_start(struct daemon *d)
{
    signals_block(SIGNALS_ALL);
    assert_ok(event_ring_open(&d->ring, 64));
    struct server_options options = {.config = make_config(), .ring = d->ring, .reload = no_reload};
    assert_ok(server_open(&d->server, &options));
    d->at = udp_endpoint(d->server->udp);
    assert_int_equal(pthread_create(&d->thread, NULL, run, d), 0);
}

static void daemon_stop(struct daemon *d)
{
    void *result = NULL;
    assert_int_equal(kill(getpid(), SIGTERM), 0);
    assert_int_equal(pthread_join(d->thread, &result), 0);
    assert_ok(*(err_t *)result);
    free(result);
    server_free(d->server);
    event_ring_free(d->ring);
}

/* ---- a member with a socket ---- */

struct client {
    int fd;
    struct endpoint at;
    struct ike_policy policy;
    struct main_mode mm;
    struct isakmp_sa sa;
    struct pull_member pull;
    struct push_member push;
    struct push_ack_key ack_key;
    uint8_t out[ISAKMP_MESSAGE_MAX];
    size_t out_len;
    uint8_t in[ISAKMP_MESSAGE_MAX];
    struct bytes got;
    uint64_t deadline_ms;
};

static void client_open(struct client *c, const struct endpoint *server)
{
    struct sockaddr_storage sa;
    struct timeval wait = {.tv_usec = REPEAT_MS * 1000};
    struct endpoint any = {addr_v4(127, 0, 0, 1), 0};
    memset(c, 0, sizeof(*c));
    c->fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    assert_true(c->fd >= 0);
    socklen_t len = endpoint_to_sockaddr(&any, &sa);
    assert_int_equal(bind(c->fd, (struct sockaddr *)&sa, len), 0);
    len = endpoint_to_sockaddr(server, &sa);
    assert_int_equal(connect(c->fd, (struct sockaddr *)&sa, len), 0);
    assert_int_equal(setsockopt(c->fd, SOL_SOCKET, SO_RCVTIMEO, &wait, sizeof(wait)), 0);
    len = sizeof(sa);
    assert_int_equal(getsockname(c->fd, (struct sockaddr *)&sa, &len), 0);
    c->at = endpoint_from_sockaddr((struct sockaddr *)&sa);
    assert_ok(ike_policy_add(&c->policy, "aes256-sha256-ecp256"));
    c->policy.lifetime_s = 1200;
    struct mm_params params = {.policy = &c->policy,
                               .psk = bytes_of_text(PSK),
                               .local_id = identity_from_addr(&c->at.addr),
                               .doi = DOI_GDOI,
                               .rng = &rng_system};
    assert_ok(main_mode_initiator_init(&c->mm, &params));
    c->deadline_ms = clock_mono_ms(&clock_system) + DEADLINE_MS;
}

static void client_close(struct client *c)
{
    close(c->fd);
    main_mode_close(&c->mm);
    isakmp_sa_close(&c->sa);
    pull_member_close(&c->pull);
    push_member_close(&c->push);
    push_ack_key_close(&c->ack_key);
}

static void client_send(struct client *c, struct bytes datagram)
{
    memmove(c->out, datagram.data, datagram.len);
    c->out_len = datagram.len;
    assert_int_equal(send(c->fd, c->out, c->out_len, 0), c->out_len);
}

/* The next datagram; what was sent last goes out again while none comes. */
static void client_get(struct client *c)
{
    for (;;) {
        if (clock_mono_ms(&clock_system) > c->deadline_ms)
            fail_msg("the key server does not answer");
        ssize_t len = recv(c->fd, c->in, sizeof(c->in), 0);
        if (len > 0) {
            c->got = (struct bytes){c->in, (size_t)len};
            return;
        }
        if (c->out_len != 0)
            assert_int_equal(send(c->fd, c->out, c->out_len, 0), c->out_len);
    }
}

static err_t client_mm(struct client *c, enum mm_event_kind kind, struct mm_job *job)
{
    uint8_t buf[ISAKMP_MESSAGE_MAX];
    struct mm_effects effects;
    struct mm_event event = {.kind = kind, .datagram = c->got, .job = job};
    struct writer w = writer_over(buf, sizeof(buf));
    err_t err = main_mode_step(&c->mm, &event, &w, &effects);
    if (err != E_OK)
        return err;
    if (effects.send)
        client_send(c, writer_bytes(&w));
    if (effects.compute) {
        mm_job_run(&effects.job);
        return client_mm(c, MM_EVENT_JOB_DONE, &effects.job);
    }
    if (effects.established)
        main_mode_take_sa(&c->mm, &c->sa);
    return E_OK;
}

static void client_register(struct client *c)
{
    uint8_t plain[ISAKMP_MESSAGE_MAX];
    uint8_t buf[ISAKMP_MESSAGE_MAX];
    struct identity group = identity_from_number(3333);
    assert_ok(client_mm(c, MM_EVENT_START, NULL));
    while (!c->sa.established) {
        client_get(c);
        err_t err = client_mm(c, MM_EVENT_DATAGRAM, NULL);
        (void)err; /* answers to our repeats */
    }
    struct writer w = writer_over(buf, sizeof(buf));
    assert_ok(pull_member_start(&c->pull, &c->sa, &rng_system, &group, 0, &w));
    client_send(c, writer_bytes(&w));
    while (c->pull.state != PULL_M_DONE) {
        client_get(c);
        w = writer_over(buf, sizeof(buf));
        if (pull_member_step(&c->pull, &c->sa, c->got, plain, &w) == E_OK && w.len > 0)
            client_send(c, writer_bytes(&w));
    }
    c->out_len = 0;
    assert_ok(push_member_open(&c->push, &c->pull.policy.kek, c->pull.seq, false));
    assert_ok(push_ack_key_derive(&c->ack_key, &c->pull.policy.kek));
}

/* Waits for the next push, takes it, acknowledges. */
static uint32_t client_push(struct client *c, bool ack)
{
    uint8_t plain[ISAKMP_MESSAGE_MAX];
    uint8_t buf[PUSH_ACK_LEN_MAX];
    for (;;) {
        struct push_received message = {0};
        client_get(c);
        err_t err = push_member_open_message(&c->push, c->got, plain, &message);
        if (err == E_OK)
            assert_ok(push_member_accept(&c->push, &message));
        push_received_close(&message);
        if (err != E_OK)
            continue;
        struct writer w = writer_over(buf, sizeof(buf));
        assert_ok(push_ack_build(&c->ack_key, c->push.last_seq, &c->at.addr, false, &w));
        if (ack)
            assert_int_equal(send(c->fd, buf, w.len, 0), w.len);
        return c->push.last_seq;
    }
}

static int setup(void **state)
{
    (void)state;
    return test_make_lab_dir(dir, sizeof(dir), "ksd-server");
}

/* No shell: by now this process is in the daemon's sandbox, which starts no programs. */
static int teardown(void **state)
{
    (void)state;
    return test_remove_tree(dir);
}

static void a_member_registers_is_rekeyed_and_survives_a_restart(void **state)
{
    (void)state;
    struct daemon d;
    struct client c;
    daemon_start(&d);
    client_open(&c, &d.at);
    client_register(&c);
    assert_int_equal(c.pull.policy.tek_count >= 1, 1);
    uint32_t first = client_push(&c, true);
    uint32_t second = client_push(&c, true);
    assert_int_equal(second, first + 1);
    daemon_stop(&d);
    client_close(&c);

    daemon_start(&d);
    client_open(&c, &d.at);
    client_register(&c);
    assert_true(c.pull.seq >= second); /* I2 */
    uint32_t third = client_push(&c, true);
    assert_true(third > c.pull.seq);
    daemon_stop(&d);
    client_close(&c);
}

static void a_stop_with_everything_under_way_is_clean(void **state)
{
    (void)state;
    struct daemon d;
    struct client c[8];
    daemon_start(&d);
    for (size_t i = 0; i < ARRAY_LEN(c); i++) {
        client_open(&c[i], &d.at);
        assert_ok(client_mm(&c[i], MM_EVENT_START, NULL));
    }
    for (size_t i = 0; i < ARRAY_LEN(c); i++) {
        client_get(&c[i]);
        assert_ok(client_mm(&c[i], MM_EVENT_DATAGRAM, NULL)); /* message 3: the pool is busy now */
    }
    daemon_stop(&d);
    for (size_t i = 0; i < ARRAY_LEN(c); i++)
        client_close(&c[i]);
}

static void a_socket_that_cannot_be_bound_is_reported(void **state)
{
    (void)state;
    struct server *server = NULL;
    struct event_ring *ring = NULL;
    assert_ok(event_ring_open(&ring, 8));
    uint64_t before = event_count(EV_SOCKET_ERROR);
    struct ksd_config *config = make_config();
    struct sockaddr_in taken = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof(taken);
    int other = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0); /* somebody has the port */
    assert_int_equal(bind(other, (struct sockaddr *)&taken, len), 0);
    assert_int_equal(getsockname(other, (struct sockaddr *)&taken, &len), 0);
    config->listen.port = ntohs(taken.sin_port);
    struct server_options options = {.config = config, .ring = ring, .reload = no_reload};
    assert_err(server_open(&server, &options), E_IO);
    assert_null(server);
    assert_int_equal(event_count(EV_SOCKET_ERROR), before + 1);
    close(other);
    event_ring_free(ring);
}

/* A configuration file. Each edit raises its version, which a server that adopts it has as rate_burst. */
struct edited_file {
    unsigned version, valid_from;
    uv_sem_t was_read;
};

static err_t read_edited_file(void *context, struct ksd_config **out, struct conf_error *error)
{
    struct edited_file *file = context;
    err_t err = no_reload(NULL, out, error);
    if (file->version >= file->valid_from) {
        *out = make_config();
        (*out)->rate_burst = file->version;
        err = E_OK;
    }
    uv_sem_post(&file->was_read);
    return err;
}

static void the_last_edit_is_loaded_although_a_reload_was_running(void **state)
{
    (void)state;
    for (unsigned valid_from = 1; valid_from <= 2; valid_from++) { /* The first reload succeeds, or fails. */
        struct edited_file file = {.version = 1, .valid_from = valid_from};
        struct server_options options = {.config = make_config(), .reload = read_edited_file, .context = &file};
        struct server *server = NULL;
        assert_int_equal(uv_sem_init(&file.was_read, 0), 0);
        assert_ok(event_ring_open(&options.ring, 64));
        assert_ok(server_open(&server, &options));
        server_reload(server);
        uv_sem_wait(&file.was_read); /* That reload cannot finish yet, because this thread runs the loop. */
        for (unsigned i = 0; i < 2; i++) {
            file.version++;
            server_reload(server);
        }
        const uint64_t deadline_ms = clock_mono_ms(&clock_system) + DEADLINE_MS;
        while (server->reload.running && clock_mono_ms(&clock_system) < deadline_ms)
            uv_run(&server->loop, UV_RUN_ONCE);
        assert_false(server->reload.running);
        assert_int_equal(server->config->rate_burst, file.version);
        assert_string_equal(server->reload.rejection, "");
        server_free(server);
        event_ring_free(options.ring);
        uv_sem_destroy(&file.was_read);
    }
}

/* The words may be in a header or in the body. */
static void rest_operations_run_through_the_dispatcher(void **state)
{
    static const char key[] = "Idempotency-Key: 1\r\n", token[] = "{\"name\":\"ada\",\"role\":\"viewer\"}";
    static const struct {
        const char *method, *target, *headers, *body;
        int status;
        const char *words;
    } rows[] = {
        {"POST", "/v1/groups/G1/rekey", "", "{\"replace\":true}", 202, "Location: /v1/operations/1\r"},
        {"GET", "/v1/operations/1", "", "", 200, "\"what\": \"replace\""},
        {"POST", "/v1/groups/G1/rekey", "If-Match: \"999\"\r\n", "", 412, "sequence number 999"},
        {"GET", "/v1/groups/G1/push", "", "", 200, "\"states\""},
        {"GET", "/v1/isakmp-sas?peer=127.0.0.1&limit=7", "", "", 200, "aes256-sha256-ecp256"},
        {"GET", "/v1/isakmp-sas?peer=127.0.0.2", "", "", 200, "\"sas\": []"},
        {"GET", "/v1/isakmp-sas?limit=1001", "", "", 400, "limit"},
        {"GET", "/v1/isakmp-sas?peer=gm1", "", "", 400, "peer"},
        {"POST", "/v1/groups/G1/clear", "", "{\"now\":true}", 202, "\"members\": 1"},
        {"GET", "/v1/operations", "", "", 200, "\"what\": \"clear-now\""},
        {"POST", "/v1/groups/G1/members/127.0.0.1/admit", "", "", 404, "127.0.0.1 is not barred from group G1"},
        {"POST", "/v1/groups/G1/members/127.0.0.1/remove", "", "", 202, "\"key_of\": \"127.0.0.0/8\""},
        {"POST", "/v1/groups/G1/members/127.0.0.1/admit", "", "", 202, "\"admitted\""},
        {"PUT", "/v1/branches/127.0.0.9", "",
         "{\"credential\":\"enrolment\",\"groups\":[\"G1\"],\"site\":\"New York\"}", 200, "added"},
        {"POST", "/v1/groups/G1/members/new%20york/remove", "", "", 202, "\"removed\": \"127.0.0.9\""},
        {"DELETE", "/v1/branches/New%20York", "", "", 200, "branch 127.0.0.9 removed"},
        {"GET", "/v1/audit?what=York", "", "", 200, "router: 127.0.0.9"},
        {"POST", "/v1/tokens", key, token, 202, "\"ksd_"},
        {"POST", "/v1/tokens", "", token, 409, "ada already exists"},
        {"POST", "/v1/tokens", key, token, 202, "\"ksd_"},
        {"POST", "/v1/cluster/hash", key, "", 422, "key-reused"},
        {"POST", "/v1/tokens/ada/revoke", "", "", 202, "\"revoked\": \"ada\""},
        {"POST", "/v1/tokens/ada/revoke", "", "", 404, "no-such-token"},
        {"POST", "/v1/cluster/init", "", "", 409, "has-cluster"},
        {"POST", "/v1/cluster/join", "", "{\"server\":\"127.0.0.1\",\"token\":\"x\"}", 409, "has-cluster"},
        {"POST", "/v1/cluster/step-down", "", "", 409, "no other key server"},
        {"POST", "/v1/signing-key/rotate", "", "", 202, "\"signing_version\": 2"},
        {"GET", "/v1/groups/G1/upstream", "", "", 200, "\"keys_made\": \"here\""},
        {"GET", "/v1/audit?kind=failed", "", "", 200, "no token has that name"},
    };
    (void)state;
    struct daemon d;
    struct client c;
    char headers[160];
    daemon_start(&d);
    client_open(&c, &d.at);
    client_register(&c);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        snprintf(headers, sizeof(headers), "%sContent-Type: application/json\r\nContent-Length: %zu\r\n",
                 rows[i].headers, strlen(rows[i].body));
        struct answer a = request_with(&(struct fixture){.server = d.server->http}, rows[i].method, rows[i].target,
                                       headers, rows[i].body);
        if (a.status != rows[i].status || (!strstr(a.raw, rows[i].words) && !strstr(a.body, rows[i].words)))
            fail_msg("%s: %s%s", rows[i].target, a.raw, a.body);
        answer_close(&a);
    }
    daemon_stop(&d);
    client_close(&c);
}

static void an_unknown_group_is_the_same_problem_on_every_route(void **state)
{
    static const char *const routes[][2] = {
        {"GET", "/v1/branches?group={g}"}, {"GET", "/v1/members?group={g}"}, {"GET", "/v1/audit/holders?group={g}"},
#define ROUTE(name, method, path, ...) {#method, path},
#include "api/routes.def"
#undef ROUTE
    };
    static const char *const bodies[][2] = {{"/enrolments", "{\"member\":\"127.0.0.2\"}"},
                                            {"/probe", "{\"server\":\"127.0.0.2\"}"},
                                            {"/lead", "{\"left\":0}"},
                                            {"/acl", "{\"entries\":[]}"}};
    struct daemon d;
    struct client c;
    char headers[160];
    (void)state;
    daemon_start(&d);
    client_open(&c, &d.at);
    client_register(&c); /* This waits until the server is ready. */
    for (size_t i = 0; i < ARRAY_LEN(routes); i++) {
        const char *method = routes[i][0], *target = routes[i][1], *body = method[0] == 'P' ? "{}" : "";
        bool creates_it = strcmp(method, "PUT") == 0 && strstr(target, "/acl") == NULL;
        if (strstr(target, "{g}") == NULL || creates_it) /* The placeholder serves as the unknown name. */
            continue;
        for (size_t k = 0; k < ARRAY_LEN(bodies) && method[0] == 'P'; k++)
            body = strstr(target, bodies[k][0]) != NULL ? bodies[k][1] : body;
        snprintf(headers, sizeof(headers), "Content-Type: application/json\r\nContent-Length: %zu\r\n", strlen(body));
        struct answer a = request_plain(&(struct fixture){.server = d.server->http}, method, target, headers, body);
        if (a.status != 404 || strstr(a.body, "no-such-group") == NULL || strstr(a.body, "{g}") == NULL)
            fail_msg("%s %s: %s", method, target, a.body);
        answer_close(&a);
    }
    daemon_stop(&d);
    client_close(&c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_member_registers_is_rekeyed_and_survives_a_restart, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(rest_operations_run_through_the_dispatcher, setup, teardown),
        cmocka_unit_test_setup_teardown(an_unknown_group_is_the_same_problem_on_every_route, setup, teardown),
        cmocka_unit_test_setup_teardown(a_stop_with_everything_under_way_is_clean, setup, teardown),
        cmocka_unit_test_setup_teardown(a_socket_that_cannot_be_bound_is_reported, setup, teardown),
        cmocka_unit_test_setup_teardown(the_last_edit_is_loaded_although_a_reload_was_running, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
