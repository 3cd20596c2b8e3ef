/* What operators ask of the cluster: parsing and rendering. */
#include <pthread.h>

#include "tests/unit/api/api_fixture.h"

#define NODE_A "a0a1a2a3a4a5a6a7a8a9aaabacadaeaf"

struct posted {
    const struct fixture *f;
    const char *target, *body;
    struct answer answer;
    pthread_t thread;
};

static struct answer send_body(const struct fixture *f, const char *target, const char *body)
{
    char headers[128];
    snprintf(headers, sizeof(headers), "Content-Type: application/json\r\nContent-Length: %zu\r\n",
             strlen(body));
    return request_with(f, "POST", target, *body != '\0' ? headers : "", body);
}

static void *post(void *context)
{
    struct posted *p = context;
    p->answer = send_body(p->f, p->target, p->body);
    return NULL;
}

/* tests/unit/server/server_test.c runs the operations. These outcomes need several servers or bad luck. */
static void outcomes_are_rendered(void **state)
{
    static const struct {
        const char *target, *body;
        err_t err;
        int status;
        const char *words, *cause;
    } rows[] = {
        {"/v1/cluster/join", "{\"server\":\"10.1.11.2\",\"token\":\"x\"}", E_TIMEOUT, 503, "outcome-unknown", ""},
        {"/v1/groups/G1/enrolments", "{\"member\":\"10.1.13.2\"}", E_NOT_AUTHORIZED, 409, "list of group G1", ""},
        {"/v1/enrolments/10.1.13.2/revoke", "", E_OK, 202, "\"revoked\": \"10.1.13.2\"", ""},
        {"/v1/cluster/transfer", "{\"node\":\"" NODE_A "\"}", E_NOT_FOUND, 404, "no-such-node", ""},
        {"/v1/cluster/step-down", "", E_UNSUPPORTED, 409, "cluster-level", "requires cluster level 2"},
        {"/v1/cluster/step-down", "", E_UNSUPPORTED, 500, "internal", ""},
        {"/v1/cluster/nodes/A0A1A2A3A4A5A6A7A8A9AAABACADAEAF/priority", "{\"priority\":200}", E_OK, 202,
         NODE_A "\",\n  \"priority\": 200", ""},
        {"/v1/cluster/nodes/" NODE_A "/renew", "", E_OK, 202, "\"renewing\": \"" NODE_A, ""},
        {"/v1/signing-key/rotate", "", E_STATE, 409, "rotation-unfinished", ""},
        {"/v1/signing-key/rotate", "", E_NOT_PRIMARY, 409, "not-primary", "the primary is 10.1.11.2"},
        {"/v1/groups/G1/members/10.1.13.2/remove", "", E_OK, 202, "\"was_registered\": true", ""},
        {"/v1/groups/G1/members/10.1.31.2/remove", "", E_OK, 202, "\"was_registered\": false", ""},
        {"/v1/cluster/tokens", "{\"role\":\"standby\"}", E_FULL, 409, "problem:limit", "at most 32 join tokens"},
        {"/v1/groups/G1/rekey", "", E_AGAIN, 503, "busy", "a rekey is in progress"},
        {"/v1/cluster/hash", "", E_OK, 202, "\"applied_index\": 57", ""},
        {"/v1/cluster/backup", "", E_PERMISSION, 409, "backup_key_file", ""},
        {"/v1/cluster/backup", "", E_AGAIN, 503, "busy", ""},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct posted p = {.f = *state, .target = rows[i].target, .body = rows[i].body};
        assert_int_equal(pthread_create(&p.thread, NULL, post, &p), 0);
        struct op *op = fixture_op(p.f);
        op_cause(op, "%s", rows[i].cause);
        fixture_finish(p.f, op, rows[i].err);
        pthread_join(p.thread, NULL);
        if (p.answer.status != rows[i].status || strstr(p.answer.body, rows[i].words) == NULL ||
            strstr(p.answer.body, rows[i].cause) == NULL)
            fail_msg("%s: %d %s", p.target, p.answer.status, p.answer.body);
        if (rows[i].err != E_OK)
            assert_at_text(&p.answer, "error", err_name(rows[i].err));
        answer_close(&p.answer);
    }
}

static void what_is_malformed_never_reaches_the_loop(void **state)
{
    static const struct {
        const char *target, *body;
    } rows[] = {{"/v1/cluster/tokens", "{\"role\":\"king\"}"},
                {"/v1/cluster/tokens", "{\"role\":1}"},
                {"/v1/cluster/tokens", "{\"rank\":\"voter\"}"},
                {"/v1/cluster/tokens", "[]"},
                {"/v1/cluster/tokens", "{"},
                {"/v1/cluster/init?x=1", ""},
                {"/v1/cluster/join", ""},
                {"/v1/cluster/join", "{\"server\":\"10.1.11\",\"token\":\"x\"}"},
                {"/v1/cluster/join", "{\"server\":\"10.1.11.2\"}"},
                {"/v1/cluster/join", "{\"server\":\"10.1.11.2\",\"token\":7}"},
                {"/v1/cluster/join", "{\"server\":\"10.1.11.2\",\"token\":\"x\",\"tok\":\"x\"}"},
                {"/v1/cluster/transfer", "{\"node\":\"a0\"}"},
                {"/v1/cluster/transfer", "{\"node\":7}"},
                {"/v1/cluster/transfer?x=1", ""},
                {"/v1/cluster/step-down?x=1", ""},
                {"/v1/cluster/hash?x=1", ""},
                {"/v1/signing-key/rotate?x=1", ""},
                {"/v1/signing-key/rotate", "{\"bits\":4096}"},
                {"/v1/cluster/nodes/" NODE_A "/priority", ""},
                {"/v1/cluster/nodes/" NODE_A "/priority", "{\"priority\":256}"},
                {"/v1/cluster/nodes/" NODE_A "/priority", "{\"priority\":-1}"},
                {"/v1/cluster/nodes/" NODE_A "/priority", "{\"priority\":\"9\"}"},
                {"/v1/cluster/nodes/a0/priority", "{\"priority\":9}"},
                {"/v1/cluster/nodes/a0/remove", ""}};
    struct fixture *f = *state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct answer a = send_body(f, rows[i].target, rows[i].body);
        assert_problem(&a, 400, "bad-request");
        answer_close(&a);
        assert_nothing_asked(f);
    }
}

static void an_invalid_identity_is_rejected_with_its_cause(void **state)
{
    static const char *const rows[][2] = {
        {"10.1.15.256", "not a valid IPv4 address"},
        {"10.1.15", "not a valid IPv4 address"},
        {"2001:db8:::1", "not a valid IPv6 address"},
        {"10.1.15.0%2F24", "a prefix"},
        {"239.1.1.1", "not a unicast address"},
        {"0.0.0.0", "not a unicast address"},
        {"shop..example.net", "empty label"},
        {"shop.example.net.", "empty label"},
        {"*.example.net", "wildcard"},
        {"10.1.15.2%20", "space"},
        {"10.1.15.2,10.1.15.3", "not a valid host name"},
        {"@example.net", "e-mail address"},
        {"CN=shop", "certificate subject"},
    };
    struct fixture *f = *state;
    char target[128];
    for (size_t i = 0; i < 2 * ARRAY_LEN(rows); i++) {
        snprintf(target, sizeof(target), "/v1/groups/G1/members/%s/%s", rows[i / 2][0],
                 i % 2 ? "admit" : "remove");
        struct answer a = send_body(f, target, "");
        if (a.status != 400 || strstr(a.body, rows[i / 2][1]) == NULL)
            fail_msg("%s: %d %s", target, a.status, a.body);
        answer_close(&a);
        assert_nothing_asked(f);
    }
}

static void put_bar(struct store_txn *txn, const struct barred_record *bar)
{
    uint8_t row[MEMBER_ROW_MAX];
    struct writer w = writer_over(row, sizeof(row));
    struct row_key key = member_row_key(bar->group_id, &bar->identity);
    barred_record_encode(&w, bar);
    store_put(txn, TABLE_BARRED, (struct bytes){key.data, key.len}, writer_bytes(&w));
}

/* Three bars with names that are not valid, and six removed branches, of which one is admitted to G1. */
static void put_bars(struct fixture *f)
{
    struct group_record *g1 = fixture_g1();
    struct store_txn *txn;
    char name[32];
    assert_ok(store_begin_write(f->store, &txn));
    for (unsigned i = 0; i < 9; i++) {
        struct barred_record bar = {.group_id = i < 3 ? g1->id : BAR_ALL_GROUPS,
                                    .since_ms = 1700000000000,
                                    .admitted_count = i == 5,
                                    .admitted = {g1->id}};
        snprintf(name, sizeof(name), i < 3 ? "10.1.%u.256" : "shop%u.example.net", i);
        assert_ok(identity_from_text(&bar.identity, ID_FQDN, name));
        put_bar(txn, &bar);
    }
    assert_ok(store_commit(txn));
    free(g1);
}

static void an_existing_bar_can_be_named_whatever_its_identity(void **state)
{
    struct posted p = {.f = *state, .target = "/v1/groups/G1/members/10.1.1.256/admit", .body = ""};
    put_bars(*state);
    assert_int_equal(pthread_create(&p.thread, NULL, post, &p), 0);
    fixture_finish(p.f, fixture_op(p.f), E_OK);
    pthread_join(p.thread, NULL);
    assert_at_text(&p.answer, "admitted", "10.1.1.256");
    answer_close(&p.answer);
}

static void bars_and_removed_branches_are_listed_in_pages_of_any_size(void **state)
{
    char target[128], kinds[16];
    put_bars(*state);
    for (unsigned limit = 1; limit <= 9; limit++) {
        size_t count = 0;
        snprintf(target, sizeof(target), "/v1/groups/G1/barred?limit=%u", limit);
        for (bool more = true; more;) {
            struct answer a = get(*state, target);
            const json_t *rows = at(&a, "barred");
            assert_in_range(json_array_size(rows), 1, limit);
            for (size_t i = 0; i < json_array_size(rows) && count < sizeof(kinds) - 1; i++)
                kinds[count++] = json_string_value(json_object_get(json_array_get(rows, i), "kind"))[0];
            const char *next = json_string_value(json_object_get(a.json, "next"));
            more = next != NULL && count < sizeof(kinds) - 1;
            snprintf(target, sizeof(target), "/v1/groups/G1/barred?limit=%u&cursor=%s", limit,
                     more ? next : "");
            answer_close(&a);
        }
        kinds[count] = '\0';
        assert_string_equal(kinds, "mmmrrrrr");
    }
    struct answer a = get(*state, "/v1/groups/G1/barred?q=SHOP7");
    assert_int_equal(json_array_size(at(&a, "barred")), 1);
    answer_close(&a);
    a = get(*state, "/v1/groups/G1/barred?cursor=ff");
    assert_problem(&a, 400, "bad-request");
    answer_close(&a);
}

static void tell_cluster(void *context, struct api_cluster *out)
{
    (void)context;
    *out = (struct api_cluster){.status = {.coop_epoch = 3, .term = 5, .voters = 2, .mark.index = 40},
                                .node_count = 2};
    out->status.level = 2;
    out->minority_ms = 1700000000000;
    memset(out->status.mark.hash, 0xab, sizeof(out->status.mark.hash));
    for (uint8_t i = 0; i < 2; i++) {
        out->nodes[i] =
            (struct cluster_peer_status){.node = {.role = NODE_VOTER + i,
                                                  .priority = (uint8_t)(100 - i),
                                                  .address = addr_v4(10, 1, 11, (uint8_t)(2 + i))},
                                         .self = i == 0,
                                         .primary = i == 0,
                                         .leader = i == 1,
                                         .connected = true,
                                         .heard_ms = 70,
                                         .applied_index = 41,
                                         .level = i == 0 ? 3 : 0};
        memset(out->nodes[i].node.id, 0xc0 + i, NODE_ID_LEN);
        if (i == 0)
            out->nodes[i].node.cert =
                (struct node_cert){.serial = {0x12}, .fingerprint = {0x34}, .not_after_s = 1700000000};
    }
}

static int setup_cluster(void **state)
{
    struct fixture *f = malloc(sizeof(*f));
    fixture_open(f);
    f->options.cluster = tell_cluster;
    fixture_serve(f);
    *state = f;
    return 0;
}

/* A server that waits for its cluster has no rows yet, and gets them without a new start. */
static int setup_waiting(void **state)
{
    struct fixture *f = malloc(sizeof(*f));
    fixture_open(f);
    f->options.store = NULL;
    fixture_serve(f);
    *state = f;
    return 0;
}

static void without_a_cluster_there_is_nothing_to_read_yet(void **state)
{
    struct fixture *f = *state;
    struct answer a = get(f, "/v1/groups");
    assert_problem(&a, 409, "no-cluster");
    answer_close(&a);
    http_server_attach(f->server, f->store);
    a = get(f, "/v1/groups");
    assert_int_equal(a.status, 200);
    answer_close(&a);
}

static void the_cluster_is_told(void **state)
{
    struct answer a = get(*state, "/v1/cluster");
    assert_int_equal(a.status, 200);
    assert_at_number(&a, "coop_epoch", 3);
    assert_at_number(&a, "mark.index", 40);
    assert_at_number(&a, "mark.differences", 0);
    assert_at_text(&a, "minority.until", "2023-11-14T22:13:20.000Z");
    assert_at_null(&a, "state_hash"); /* nobody has looked at it so far */
    assert_at_text(&a, "nodes.0.role", "voter");
    assert_at_text(&a, "nodes.1.role", "witness");
    assert_at_number(&a, "nodes.1.priority", 99);
    assert_at_number(&a, "level", 2);
    assert_at_number(&a, "nodes.0.level", 3);
    assert_at_null(&a, "nodes.1.level"); /* not heard */
    answer_close(&a);
}

static void certificates_are_listed(void **state)
{
    struct answer a = get(*state, "/v1/cluster/certs");
    assert_int_equal(a.status, 200);
    assert_at_text(&a, "certs.0.serial", "12000000000000000000000000000000");
    assert_at_text(&a, "certs.0.not_after", "2023-11-14T22:13:20.000Z");
    assert_true(json_is_null(at(&a, "certs.1.serial"))); /* not told yet */
    answer_close(&a);
}

int main(void)
{
#define SERVED(test) cmocka_unit_test_setup_teardown(test, setup_server, teardown_server)
    const struct CMUnitTest tests[] = {
        SERVED(outcomes_are_rendered),
        SERVED(what_is_malformed_never_reaches_the_loop),
        SERVED(an_invalid_identity_is_rejected_with_its_cause),
        SERVED(an_existing_bar_can_be_named_whatever_its_identity),
        SERVED(bars_and_removed_branches_are_listed_in_pages_of_any_size),
        cmocka_unit_test_setup_teardown(without_a_cluster_there_is_nothing_to_read_yet, setup_waiting,
                                        teardown_server),
        cmocka_unit_test_setup_teardown(the_cluster_is_told, setup_cluster, teardown_server),
        cmocka_unit_test_setup_teardown(certificates_are_listed, setup_cluster, teardown_server),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
