/* A repeated API request is recognized by its idempotency key. */
#include "cluster/state/ks_operation.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

/* One byte stands for the digest of the Idempotency-Key, and one for that of the request. The number of the
 * operation is returned in ks->result.revision. */
static err_t begin_request(struct ks *ks, uint8_t key, uint8_t request)
{
    struct command c = {
        .type = CMD_AUDIT,
        .u.audit = {.record = {.kind = AUDIT_ASKED, .who = "ada"}, .mark = {{key}, {request}}}};
    return apply(ks, &c);
}

static err_t end_request(struct ks *ks, uint64_t request_number, enum audit_kind kind, const char *answer)
{
    struct command c = {
        .type = CMD_AUDIT,
        .u.audit = {.record = {.kind = kind, .about = request_number}, .answer = bytes_of_text(answer)}};
    return apply(ks, &c);
}

static void a_repeated_request_finds_its_operation_and_response(void **state)
{
    struct ks *ks = *state;
    assert_ok(begin_request(ks, 0, 5)); /* Key 0 means that the request has no Idempotency-Key. */
    assert_ok(begin_request(ks, 0, 5));
    assert_ok(begin_request(ks, 1, 5));
    assert_int_equal(ks->result.revision, 3);
    assert_err(begin_request(ks, 1, 5), E_DUPLICATE);
    assert_int_equal(ks->result.revision, 3);
    assert_err(begin_request(ks, 1, 6), E_UNEXPECTED);
    assert_int_equal(ks->state.audit.last, 3); /* The repetitions were not recorded. */
    assert_ok(end_request(ks, 3, AUDIT_DONE, "sealed"));
    assert_err(begin_request(ks, 1, 5), E_DUPLICATE);
    const struct operation *operation = ks_operation_find(&ks->state, 3);
    assert_int_equal(operation->answer_len, 6);
    assert_memory_equal(operation->answer, "sealed", 6);
}

static void a_failed_request_can_be_repeated(void **state)
{
    struct ks *ks = *state;
    assert_ok(begin_request(ks, 1, 5));
    assert_ok(end_request(ks, 1, AUDIT_FAILED, ""));
    assert_null(ks_operation_find(&ks->state, 1));
    assert_ok(begin_request(ks, 1, 5));
}

static void a_full_table_drops_the_oldest_operation(void **state)
{
    struct ks *ks = *state;
    ks->skip_reload_check = true;
    for (unsigned i = 0; i <= OPERATION_MAX; i++) {
        struct command c = {
            .type = CMD_AUDIT,
            .u.audit = {.record.kind = AUDIT_ASKED, .mark.key = {1, (uint8_t)(i >> 8), (uint8_t)i}}};
        assert_ok(apply(ks, &c));
    }
    ks->skip_reload_check = false;
    assert_null(ks_operation_find(&ks->state, 1));
    assert_ok(begin_request(ks, 2, 5));
    assert_int_equal(ks->state.operation_count, OPERATION_MAX);
    assert_null(ks_operation_find(&ks->state, 2));
    assert_non_null(ks_operation_find(&ks->state, 3));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, ks_setup_level_2, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_repeated_request_finds_its_operation_and_response),
        TEST(a_failed_request_can_be_repeated),
        TEST(a_full_table_drops_the_oldest_operation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
