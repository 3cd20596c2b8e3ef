/* The API from other machines: TLS, tokens, roles. The client is ksctl; the tokens are rows as apply writes them. */
#include <pthread.h>
#include <stdatomic.h>
#include <sys/stat.h>

#include "api/http/guess.h"
#include "cluster/certs/certs.h"
#include "proto/crypto/prf.h"
#include "tests/unit/api/ksctl_run.h"

static const uint8_t cluster_id[CLUSTER_ID_LEN] = {7};
static const char certificate_name[] = "Quorate node ab000000000000000000000000000000";

struct remote {
    struct fixture f;
    char ca[96], user[96], url[64], pin[64];
};

/* A certificate for its owner, in one file with its key. */
static void make_user(struct remote *r, const struct cert_key *ca_key, const struct cert *ca, uint64_t now_s)
{
    struct cert_name name = {.node_id = {0xab}};
    struct cert_key *key;
    struct cert *cert;
    uint8_t request[CERT_DER_MAX];
    size_t len;
    char text[CERT_PEM_MAX];
    memcpy(name.cluster_id, cluster_id, sizeof(cluster_id));
    assert_ok(cert_key_make(&key));
    assert_ok(cert_request_make(key, &name, request, &len));
    assert_ok(cert_issue(ca_key, ca, (struct bytes){request, len}, &name, &rng_system, now_s, 5, &cert));
    snprintf(r->user, sizeof(r->user), "%s/user.pem", r->f.dir);
    FILE *file = fopen(r->user, "w");
    assert_non_null(file);
    assert_ok(cert_pem(cert, text, sizeof(text)));
    fputs(text, file);
    assert_ok(cert_key_pem(key, text, sizeof(text)));
    fputs(text, file);
    fclose(file);
    cert_free(cert);
    cert_key_free(key);
}

static void make_certificates(struct remote *r, char cert_pem_text[CERT_PEM_MAX], char key_text[CERT_PEM_MAX])
{
    struct cert_key *ca_key, *key;
    struct cert *ca, *cert;
    struct cert_prints prints;
    char text[CERT_PEM_MAX];
    uint64_t now_s = (uint64_t)time(NULL);
    assert_ok(cert_key_make(&ca_key));
    assert_ok(cert_key_make(&key));
    assert_ok(cert_make_ca(ca_key, cluster_id, &rng_system, now_s, 10, &ca));
    assert_ok(cert_make_web(ca_key, ca, key, "DNS:localhost,IP:127.0.0.1", &rng_system, now_s, &cert));
    assert_ok(cert_pem(cert, cert_pem_text, CERT_PEM_MAX));
    assert_ok(cert_key_pem(key, key_text, CERT_PEM_MAX));
    assert_ok(cert_pem(ca, text, sizeof(text)));
    assert_ok(cert_pem_prints(cert_pem_text, key_text, &prints));
    snprintf(r->pin, sizeof(r->pin), "sha256//%s", prints.key);
    snprintf(r->ca, sizeof(r->ca), "%s/ca.pem", r->f.dir);
    FILE *file = fopen(r->ca, "w");
    assert_non_null(file);
    fputs(text, file);
    fclose(file);
    make_user(r, ca_key, ca, now_s);
    assert_false(cert_web_fits(cert, ca, key, "DNS:localhost", now_s)); /* its authority ends too soon */
    cert_free(cert);
    cert_free(ca);
    cert_key_free(key);
    cert_key_free(ca_key);
}

static void add_token(struct fixture *f, const char *token, const char *name, enum access_role role,
                      uint64_t expires_ms)
{
    struct access_token t = {.role = role, .expires_ms = expires_ms, .by = "root"};
    struct bytes text = bytes_of_text(token);
    struct store_txn *txn;
    uint8_t buf[ACCESS_ROW_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    snprintf(t.name, sizeof(t.name), "%s", name);
    assert_ok(hash_parts(HASH_SHA256, &text, 1, t.hash));
    access_record_encode(&w, &t);
    struct row_key key = node_row_key(t.hash);
    assert_ok(store_begin_write(f->store, &txn));
    store_put(txn, TABLE_ACCESS, (struct bytes){key.data, key.len}, writer_bytes(&w));
    assert_ok(store_commit(txn));
}

static struct audit_record last_audited;
static pthread_mutex_t audit_lock = PTHREAD_MUTEX_INITIALIZER; /* The HTTP thread writes last_audited. */

static void note_audit(void *context, const struct audit_record *record, bool excess)
{
    (void)context, (void)excess;
    pthread_mutex_lock(&audit_lock);
    last_audited = *record;
    pthread_mutex_unlock(&audit_lock);
}

static atomic_bool credentials_stale;

static void report_health(void *context, struct api_health *out)
{
    fixture_health(context, out);
    out->credentials_stale = credentials_stale;
}

/* The initial state is the prefix of the trusted proxies, or NULL. */
static int setup(void **state)
{
    struct remote *r = calloc(1, sizeof(*r));
    char cert[CERT_PEM_MAX], key[CERT_PEM_MAX];
    fixture_open(&r->f);
    r->f.options.audit = note_audit;
    r->f.options.health = report_health;
    credentials_stale = false;
    if (*state != NULL)
        assert_ok(prefix_parse(&r->f.options.proxies[0], *state));
    fixture_serve(&r->f);
    make_certificates(r, cert, key);
    char *authority = read_file(r->ca);
    assert_ok(http_server_add(r->f.server, &(struct endpoint){addr_v4(127, 0, 0, 1), 0},
                              &(struct api_tls){cert, key}));
    assert_ok(http_server_trust_clients(r->f.server, authority));
    free(authority);
    snprintf(r->url, sizeof(r->url), "https://localhost:%u", http_server_remote(r->f.server).port);
    add_token(&r->f, "ksd_see", "grafana", ROLE_VIEWER, FIXTURE_NOW_MS + 1000);
    add_token(&r->f, "ksd_act", "noc", ROLE_OPERATOR, FIXTURE_NOW_MS + 1000);
    add_token(&r->f, "ksd_all", "ada", ROLE_CRYPTO_OFFICER, FIXTURE_NOW_MS + 1000);
    add_token(&r->f, "ksd_old", "eve", ROLE_CRYPTO_OFFICER, FIXTURE_NOW_MS);
    unsetenv("KSCTL_TOKEN");
    setenv("HOME", r->f.dir, 1);
    unsetenv("XDG_CONFIG_HOME");
    *state = r;
    return 0;
}

static int teardown(void **state)
{
    struct remote *r = *state;
    fixture_close(&r->f);
    free(r);
    return 0;
}

/* ksctl at the TLS address, with that token; NULL: none. */
static struct run ask(struct remote *r, const char *token, const char *line)
{
    char words[1024];
    if (token != NULL)
        setenv("KSCTL_TOKEN", token, 1);
    snprintf(words, sizeof(words), "--ca %s %s", r->ca, line);
    struct run run = ksctl_at(&r->f, r->url, words);
    unsetenv("KSCTL_TOKEN");
    return run;
}

static void expect(struct run run, int code, const char *text)
{
    if (run.code != code || (strstr(run.out, text) == NULL && strstr(run.err, text) == NULL))
        fail_msg("code %d, wanted %d with \"%s\": %s%s", run.code, code, text, run.out, run.err);
    free(run.out);
    free(run.err);
}

static void a_token_proves_its_user(void **state)
{
    struct remote *r = *state;
    expect(ask(r, "ksd_see", "show user"), 0, "grafana, viewer, from 127.0.0.1");
    expect(ask(r, "ksd_see", "show groups"), 0, "G1");
    expect(ask(r, "ksd_see", "show metrics"), 0, "quorate_x_total 7");
}

static void without_one_nothing_is_told_but_to_probes(void **state)
{
    struct remote *r = *state;
    expect(ask(r, NULL, "show groups"), 1, "Send a token");
    expect(ask(r, NULL, "show metrics"), 1, "Send a token");
    struct run run = ask(r, NULL, "json show readyz");
    assert_int_equal(run.code, 0);
    assert_non_null(strstr(run.out, "\"ready\": true"));
    assert_null(strstr(run.out, "node_id"));
    free(run.out);
    free(run.err);
    expect(ask(r, NULL, "rekey G1"), 1, "Send a token");
    assert_nothing_asked(&r->f);
}

/* Never made, revoked and expired are the same to who asks. */
static void a_bad_token_is_not_explained(void **state)
{
    struct remote *r = *state;
    expect(ask(r, "ksd_none", "show groups"), 1, "The token is invalid");
    expect(ask(r, "ksd_old", "show groups"), 1, "The token is invalid");
    assert_nothing_asked(&r->f);
}

static void each_route_takes_its_role(void **state)
{
    struct remote *r = *state;
    expect(ask(r, "ksd_see", "rekey G1"), 1, "grafana has the role viewer; this request requires operator");
    expect(ask(r, "ksd_act", "signing-key rotate"), 1, "requires crypto-officer");
    expect(ask(r, "ksd_act", "cluster backup /nowhere"), 1, "requires crypto-officer");
    expect(ask(r, "ksd_act", "audit"), 1, "requires auditor");
    expect(ask(r, "ksd_all", "token list"), 0, "grafana");
    assert_nothing_asked(&r->f);
    add_token(&r->f, "ksd_aud", "auditor", ROLE_AUDITOR, FIXTURE_NOW_MS + 1000);
    expect(ask(r, "ksd_aud", "audit verify"), 0, "Audit log intact");
    expect(ask(r, "ksd_aud", "rekey G1"), 1, "requires operator");
    pthread_mutex_lock(&audit_lock);
    struct audit_record record = last_audited;
    pthread_mutex_unlock(&audit_lock);
    assert_string_equal(record.who, "auditor");
    assert_string_equal(record.what, "POST /v1/groups/G1/rekey");
    assert_int_equal(record.from.family, AF_INET);
}

static void a_token_counts_at_loopback_too(void **state)
{
    struct fixture *f = &((struct remote *)*state)->f;
    struct answer a = request_with(f, "GET", "/v1/user", "Authorization: Bearer ksd_see\r\n", "");
    assert_at_text(&a, "name", "grafana");
    answer_close(&a);
    a = request_with(f, "POST", "/v1/groups/G1/rekey", "Authorization: Bearer ksd_see\r\n", "");
    assert_problem(&a, 403, "role");
    answer_close(&a);
    a = request_with(f, "GET", "/v1/user", "Authorization: Bearer ksd_x\r\n", "");
    assert_problem(&a, 401, "not-proven");
    assert_true(has_header(&a, "WWW-Authenticate"));
    answer_close(&a);
}

/* The certificate says who it is, the token of that name what it may; and is revoked with it. */
static void a_certificate_proves_its_user_too(void **state)
{
    struct remote *r = *state;
    char words[512];
    snprintf(words, sizeof(words), "--cert %s show user", r->user);
    expect(ask(r, NULL, words), 1, "Send a token");
    add_token(&r->f, "ksd_its", certificate_name, ROLE_OPERATOR, FIXTURE_NOW_MS + 1000);
    expect(ask(r, NULL, words), 0, "000, operator, from");
    expect(ask(r, "ksd_see", words), 0, "grafana"); /* a token counts more */
}

/* Neither the proxy's certificate nor its local address gives its clients a role. */
static void clients_of_a_trusted_proxy_need_their_own_token(void **state)
{
    static const struct {
        const char *token;
        int code;
        const char *text;
    } cases[] = {{NULL, 1, "Send a token"}, {"ksd_old", 1, "expired"}, {"ksd_see", 0, "grafana, viewer"}};
    struct remote *r = *state;
    char with_certificate[512];
    snprintf(with_certificate, sizeof(with_certificate), "--cert %s show user", r->user);
    add_token(&r->f, "ksd_its", certificate_name, ROLE_CRYPTO_OFFICER, FIXTURE_NOW_MS + 1000);
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        expect(ask(r, cases[i].token, with_certificate), cases[i].code, cases[i].text);
        expect(ask(r, cases[i].token, "show user"), cases[i].code, cases[i].text);
    }
    struct answer a = get(&r->f, "/v1/groups");
    assert_problem(&a, 401, "not-proven");
    answer_close(&a);
}

static void a_proxy_at_another_address_does_not_affect_certificates(void **state)
{
    a_certificate_proves_its_user_too(state);
}

static void a_renewed_certificate_is_shown_at_once(void **state)
{
    struct remote *r = *state;
    char cert[CERT_PEM_MAX], key[CERT_PEM_MAX], old[sizeof(r->pin)], words[256];
    memcpy(old, r->pin, sizeof(old));
    make_certificates(r, cert, key);
    assert_ok(http_server_show(&(struct api_tls){cert, key}));
    snprintf(words, sizeof(words), "--pin %s show livez", r->pin);
    expect(ksctl_at(&r->f, r->url, words), 0, "");
    snprintf(words, sizeof(words), "--pin %s show livez", old);
    expect(ksctl_at(&r->f, r->url, words), 3, "certificate is not trusted");
}

static void guessing_ends_soon(void **state)
{
    struct fixture *f = &((struct remote *)*state)->f;
    struct answer a;
    for (unsigned i = 0; i < GUESS_WRONG_MAX; i++) {
        a = request_with(f, "GET", "/v1/user", "Authorization: Bearer ksd_x\r\n", "");
        assert_int_equal(a.status, 401);
        answer_close(&a);
    }
    a = request_with(f, "GET", "/v1/user", "Authorization: Bearer ksd_x\r\n", "");
    assert_problem(&a, 429, "too-many-tries");
    assert_true(has_header(&a, "Retry-After"));
    answer_close(&a);
    a = request_with(f, "GET", "/v1/user", "Authorization: Bearer ksd_see\r\n", "");
    assert_int_equal(a.status, 200);
    answer_close(&a);
    a = get(f, "/v1/groups"); /* who shows none is served as before */
    assert_int_equal(a.status, 200);
    answer_close(&a);
}

static void the_server_has_to_prove_itself(void **state)
{
    struct remote *r = *state;
    char words[256];
    expect(ksctl_at(&r->f, r->url, "show livez"), 3, "certificate");
    snprintf(words, sizeof(words), "--pin %s show livez", r->pin);
    expect(ksctl_at(&r->f, r->url, words), 0, "");
    expect(ksctl_at(&r->f, r->url, "--pin sha256//AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA= show livez"),
           3, "certificate is not trusted");
    setenv("KSCTL_TOKEN", "ksd_see", 1);
    expect(ksctl_at(&r->f, "http://192.0.2.1:8480", "show livez"), 2, "token over plain HTTP");
    unsetenv("KSCTL_TOKEN");
}

static void a_profile_has_it_all(void **state)
{
    struct remote *r = *state;
    char path[256];
    snprintf(path, sizeof(path), "%s/.config", r->f.dir);
    assert_int_equal(mkdir(path, 0700), 0);
    snprintf(path, sizeof(path), "%s/.config/ksctl.conf", r->f.dir);
    int fd = open(path, O_CREAT | O_WRONLY, 0600);
    dprintf(fd, "lab = { server = \"%s\"; ca = \"%s\"; token = \"ksd_act\"; };\n", r->url, r->ca);
    close(fd);
    expect(ksctl_at(&r->f, r->url, "-p lab show user"), 0, "noc, operator");
    expect(ksctl_at(&r->f, r->url, "-p other show user"), 2, "no such profile");
    chmod(path, 0644);
    expect(ksctl_at(&r->f, r->url, "-p lab show user"), 2, "ksctl.conf");
}

/* Sends the start of a request and waits for the first response bytes. */
static int begin_request(const struct fixture *f, const char *head, const char *status)
{
    char text[1024] = "";
    int fd = dial(f);
    send_text(fd, head, strlen(head));
    assert_int_equal(poll(&(struct pollfd){fd, POLLIN, 0}, 1, WAIT_MS), 1);
    assert_true(read(fd, text, sizeof(text) - 1) > 0);
    assert_non_null(strstr(text, status));
    return fd;
}

static void an_idle_stream_ends_when_its_token_expires(void **state)
{
    struct fixture *f = &((struct remote *)*state)->f;
    int fd = begin_request(f,
                           "GET /v1/events HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n"
                           "Accept: text/event-stream\r\nAuthorization: Bearer ksd_see\r\n\r\n",
                           " 200 ");
    add_token(f, "ksd_see", "grafana", ROLE_VIEWER, FIXTURE_NOW_MS);
    assert_int_equal(poll(&(struct pollfd){fd, POLLRDHUP, 0}, 1, WAIT_MS), 1);
    close(fd);
}

static void a_token_must_still_be_valid_when_the_body_arrives(void **state)
{
    struct fixture *f = &((struct remote *)*state)->f;
    size_t len;
    int fd = begin_request(f,
                           "PATCH /v1/policy HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n"
                           "Content-Type: application/json\r\nContent-Length: 2\r\nExpect: 100-continue\r\n"
                           "Authorization: Bearer ksd_act\r\n\r\n",
                           " 100 ");
    add_token(f, "ksd_act", "noc", ROLE_OPERATOR, FIXTURE_NOW_MS);
    send_text(fd, "{}", 2);
    char *raw = read_all(fd, &len);
    assert_non_null(strstr(raw, " 401 "));
    free(raw);
    close(fd);
}

static void a_server_with_stale_tokens_serves_only_monitoring(void **state)
{
    struct remote *r = *state;
    credentials_stale = true;
    expect(ask(r, "ksd_all", "audit"), 1, "cannot check whether the token was revoked");
    expect(ask(r, "ksd_see", "show groups"), 1, "cannot check whether the token was revoked");
    expect(ask(r, "ksd_see", "show metrics"), 0, "quorate_x_total 7");
    expect(ask(r, "ksd_see", "show livez"), 0, "");
    expect(ksctl(&r->f, "show groups"), 0, "G1");
}

int main(void)
{
#define WITH(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
#define WITH_PROXY(test, prefix)                                                                             \
    cmocka_unit_test_prestate_setup_teardown(test, setup, teardown, (char[]){prefix})
    const struct CMUnitTest tests[] = {
        WITH(a_token_proves_its_user),
        WITH(without_one_nothing_is_told_but_to_probes),
        WITH(a_bad_token_is_not_explained),
        WITH(each_route_takes_its_role),
        WITH(a_token_counts_at_loopback_too),
        WITH(a_certificate_proves_its_user_too),
        WITH_PROXY(clients_of_a_trusted_proxy_need_their_own_token, "127.0.0.1/32"),
        WITH_PROXY(a_proxy_at_another_address_does_not_affect_certificates, "127.0.0.2/32"),
        WITH(a_renewed_certificate_is_shown_at_once),
        WITH(guessing_ends_soon),
        WITH(the_server_has_to_prove_itself),
        WITH(a_profile_has_it_all),
        WITH(an_idle_stream_ends_when_its_token_expires),
        WITH(a_token_must_still_be_valid_when_the_body_arrives),
        WITH(a_server_with_stale_tokens_serves_only_monitoring),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
