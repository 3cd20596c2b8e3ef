/* Tokens of the REST API and its audit trail as replicated state: apply() of the fixture compares each step with what the rows would bring
 * back. */
#include "cluster/state/ks_operation.h"
#include "proto/crypto/prf.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

static struct access_token token(const struct ks *ks, const char *name, uint8_t first)
{
    struct access_token t = {
        .role = ROLE_VIEWER, .hash = {first, 7}, .expires_ms = ks->now_ms + 60000, .by = "ada"};
    snprintf(t.name, sizeof(t.name), "%s", name);
    return t;
}

static err_t set(struct ks *ks, struct access_token t)
{
    struct command c = {.type = CMD_ACCESS_TOKEN_SET, .u.access_token_set.token = t};
    return apply(ks, &c);
}

static err_t withdraw(struct ks *ks, const char *name)
{
    struct command c = {.type = CMD_ACCESS_TOKEN_DROP};
    snprintf(c.u.access_token_drop.name, ACCESS_NAME_MAX, "%s", name);
    return apply(ks, &c);
}

static void a_name_has_one_token_until_it_expires(void **state)
{
    struct ks *ks = *state;
    assert_ok(set(ks, token(ks, "grafana", 9)));
    assert_ok(set(ks, token(ks, "noc", 3)));
    assert_err(set(ks, token(ks, "grafana", 4)), E_EXISTS);
    assert_err(set(ks, token(ks, "other", 3)), E_DUPLICATE);
    assert_int_equal(ks->state.api_token_count, 2);
    assert_string_equal(ks->state.api_tokens[0].name, "noc"); /* by hash */
    ks->now_ms += 60000;
    assert_ok(set(ks, token(ks, "grafana", 4)));
    assert_int_equal(ks->state.api_token_count, 2);
    assert_int_equal(ks->state.api_tokens[1].hash[0], 4);
    struct access_token old = token(ks, "old", 5);
    old.expires_ms = ks->now_ms;
    assert_err(set(ks, old), E_EXPIRED);
}

static void a_revoked_token_is_gone(void **state)
{
    struct ks *ks = *state;
    assert_err(withdraw(ks, "noc"), E_NOT_FOUND);
    assert_ok(set(ks, token(ks, "noc", 3)));
    assert_ok(withdraw(ks, "noc"));
    assert_err(withdraw(ks, "noc"), E_NOT_FOUND);
    assert_int_equal(ks->state.api_token_count, 0);
}

static void expired_tokens_make_room(void **state)
{
    struct ks *ks = *state;
    char name[ACCESS_NAME_MAX];
    ks->quick = true;
    for (unsigned i = 0; i < ACCESS_TOKEN_MAX; i++) {
        snprintf(name, sizeof(name), "t%u", i);
        struct access_token t = token(ks, name, (uint8_t)i);
        t.expires_ms += i < 2 ? 0 : 60000;
        assert_ok(set(ks, t));
    }
    assert_err(set(ks, token(ks, "more", 200)), E_FULL);
    ks->now_ms += 60000;
    ks->quick = false;
    assert_ok(set(ks, token(ks, "more", 200)));
    assert_int_equal(ks->state.api_token_count, ACCESS_TOKEN_MAX - 1);
}

static err_t record(struct ks *ks, const char *what)
{
    struct command c = {.type = CMD_AUDIT,
                        .u.audit.record = {.kind = AUDIT_ASKED, .number = 77, .who = "ada"}};
    snprintf(c.u.audit.record.what, AUDIT_WHAT_MAX, "%s", what);
    return apply(ks, &c);
}

struct chain {
    uint64_t count, first;
    uint8_t hash[ACCESS_HASH_LEN];
    bool whole;
};

static bool look(void *context, struct bytes key, struct bytes value)
{
    struct chain *chain = context;
    struct audit_record r;
    (void)key;
    assert_ok(audit_record_decode(&r, value));
    if (chain->count++ == 0)
        chain->first = r.number;
    else
        chain->whole = chain->whole && memcmp(r.previous, chain->hash, ACCESS_HASH_LEN) == 0;
    assert_ok(hash_parts(HASH_SHA256, &value, 1, chain->hash));
    return true;
}

static struct chain chain_of(struct ks *ks)
{
    struct chain chain = {.whole = true};
    struct store_txn *txn;
    assert_ok(store_begin_read(ks->store, &txn));
    assert_ok(store_each(txn, TABLE_AUDIT, (struct bytes){0}, look, &chain));
    store_abort(txn);
    return chain;
}

static void each_record_has_the_hash_of_the_one_before(void **state)
{
    struct ks *ks = *state;
    for (unsigned i = 1; i <= 3; i++) {
        assert_ok(record(ks, "POST /v1/groups/G1/rekey"));
        assert_int_equal(ks->result.revision, i);
    }
    struct chain chain = chain_of(ks);
    assert_int_equal(chain.count, 3);
    assert_true(chain.whole);
    assert_memory_equal(chain.hash, ks->state.audit.hash, ACCESS_HASH_LEN);
}

static void the_oldest_records_leave_and_the_chain_holds(void **state)
{
    struct ks *ks = *state;
    struct store_txn *txn;
    assert_ok(store_begin_write(ks->store, &txn));
    struct command c = {.type = CMD_AUDIT, .time_ms = ks->now_ms, .u.audit.record.kind = AUDIT_REFUSED};
    for (unsigned i = 0; i < AUDIT_MAX + 5; i++)
        assert_ok(ks_apply_command(&ks->state, &c, txn, &ks->result, NULL, NULL));
    assert_ok(store_commit(txn));
    assert_ok(record(ks, "one more"));
    struct chain chain = chain_of(ks);
    assert_int_equal(chain.count, AUDIT_MAX);
    assert_int_equal(chain.first, 7);
    assert_true(chain.whole);
}

/* ---- requests that come again ---- */

static err_t ask_marked(struct ks *ks, uint8_t key, uint8_t request)
{
    struct command c = {
        .type = CMD_AUDIT,
        .u.audit = {.record = {.kind = AUDIT_ASKED, .who = "ada"}, .mark = {{key}, {request}}}};
    return apply(ks, &c);
}

static err_t end_of(struct ks *ks, uint64_t about, enum audit_kind kind, const char *answer)
{
    struct command c = {
        .type = CMD_AUDIT,
        .u.audit = {.record = {.kind = kind, .about = about}, .answer = bytes_of_text(answer)}};
    return apply(ks, &c);
}

static void a_request_that_comes_again_is_known(void **state)
{
    struct ks *ks = *state;
    assert_ok(ask_marked(ks, 0, 5)); /* without a key */
    assert_ok(ask_marked(ks, 0, 5));
    assert_ok(ask_marked(ks, 1, 5));
    assert_int_equal(ks->result.revision, 3);
    assert_err(ask_marked(ks, 1, 5), E_DUPLICATE);
    assert_int_equal(ks->result.revision, 3);
    assert_err(ask_marked(ks, 1, 6), E_UNEXPECTED);
    assert_int_equal(ks->state.audit.last, 3); /* it is the same request, recorded once */
    assert_ok(end_of(ks, 3, AUDIT_DONE, "sealed"));
    assert_err(ask_marked(ks, 1, 5), E_DUPLICATE);
    const struct operation *o = ks_operation_find(&ks->state, 3);
    assert_int_equal(o->answer_len, 6);
    assert_memory_equal(o->answer, "sealed", 6);
}

static void what_failed_may_be_tried_again(void **state)
{
    struct ks *ks = *state;
    assert_ok(ask_marked(ks, 1, 5));
    assert_ok(end_of(ks, 1, AUDIT_FAILED, ""));
    assert_null(ks_operation_find(&ks->state, 1));
    assert_ok(ask_marked(ks, 1, 5));
}

static void the_oldest_of_them_leave(void **state)
{
    struct ks *ks = *state;
    ks->quick = true;
    for (unsigned i = 0; i <= OPERATION_MAX; i++) {
        struct command c = {
            .type = CMD_AUDIT,
            .u.audit = {.record.kind = AUDIT_ASKED, .mark.key = {1, (uint8_t)(i >> 8), (uint8_t)i}}};
        assert_ok(apply(ks, &c));
    }
    ks->quick = false;
    assert_null(ks_operation_find(&ks->state, 1));
    assert_ok(ask_marked(ks, 2, 5));
    assert_int_equal(ks->state.operation_count, OPERATION_MAX);
    assert_null(ks_operation_find(&ks->state, 2));
    assert_non_null(ks_operation_find(&ks->state, 3));
}

static int setup(void **state)
{
    if (ks_setup_ready(state) != 0)
        return -1;
    struct command raise = {.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = 2};
    return apply(*state, &raise) == E_OK ? 0 : -1;
}

int main(void)
{
#define READY(test) cmocka_unit_test_setup_teardown(test, setup, ks_teardown)
    const struct CMUnitTest tests[] = {
        READY(a_name_has_one_token_until_it_expires),
        READY(a_revoked_token_is_gone),
        READY(expired_tokens_make_room),
        READY(each_record_has_the_hash_of_the_one_before),
        READY(the_oldest_records_leave_and_the_chain_holds),
        READY(a_request_that_comes_again_is_known),
        READY(what_failed_may_be_tried_again),
        READY(the_oldest_of_them_leave),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
