/* Members that leave a group are recorded, so that the API can report who held keys in the past.
 *
 * register_member(ks, g, n) registers member n, at 10.2.2.n, in the group with ID g (apply/ks_fixture.h).
 * compare_with_rows() asserts that reloading the store reproduces the state. */
#include "cluster/state/ks_departure.h"
#include "tests/unit/cluster/keys/keys_fixture.h"

struct rows {
    size_t count;
    uint64_t since_ms;
    struct departure_record last;
};

static bool read_row(void *context, struct bytes key, struct bytes value)
{
    struct rows *rows = context;
    struct row_key since = audit_row_key(0);
    if (bytes_equal(key, row_key_bytes(&since))) {
        assert_ok(departure_since_decode(&rows->since_ms, value));
        return true;
    }
    assert_ok(departure_record_decode(&rows->last, value));
    rows->count++;
    return true;
}

static struct rows rows_of(struct ks *ks)
{
    struct rows rows = {0};
    struct store_txn *txn;
    assert_ok(store_begin_read(ks->store, &txn));
    assert_ok(store_each(txn, TABLE_DEPARTURE, (struct bytes){0}, read_row, &rows));
    store_abort(txn);
    return rows;
}

static err_t remove_member(struct ks *ks, uint8_t n)
{
    struct command c = {.type = CMD_MEMBER_REMOVED, .u.member_removed = {1, member_id(n)}};
    return apply(ks, &c);
}

static void a_removed_member_is_recorded(void **state)
{
    struct ks *ks = *state;
    struct identity id = member_id(7);
    uint64_t since_ms = rows_of(ks).since_ms;
    assert_true(since_ms > 0 && since_ms <= ks->now_ms);
    ks->now_ms += 1000;
    uint64_t first_ms = ks->now_ms;
    assert_ok(register_member(ks, 1, 7));
    ks->now_ms += 5000;
    assert_ok(register_member(ks, 1, 7)); /* Registering again is not a departure. */
    assert_int_equal(rows_of(ks).count, 0);
    assert_ok(remove_member(ks, 7));
    struct rows rows = rows_of(ks);
    assert_int_equal(rows.count, 1);
    assert_string_equal(rows.last.group, "blue");
    assert_true(identity_equal(&rows.last.identity, &id));
    assert_int_equal(rows.last.first_ms, first_ms);
    assert_int_equal(rows.last.last_ms, ks->now_ms);
    assert_int_equal(rows.last.left_ms, ks->now_ms);
    assert_true(rows.last.keys_end_ms > ks->now_ms);
}

static void a_full_list_drops_its_oldest_rows_and_advances_its_start(void **state)
{
    struct ks *ks = *state;
    struct store_txn *txn;
    uint64_t second_departure_ms = 0;
    assert_ok(register_member(ks, 1, 7));
    struct identity id = member_id(7);
    const struct ks_member *member = ks_group_member(group_of(ks, 1), &id);
    assert_ok(store_begin_write(ks->store, &txn));
    struct ks_apply a = {.state = &ks->state, .txn = txn, .now_ms = ks->now_ms};
    for (unsigned i = 0; i < DEPARTURE_MAX + 2; i++) {
        a.now_ms++;
        if (i == 1)
            second_departure_ms = a.now_ms;
        ks_departure_add_member(&a, group_of(ks, 1), member);
    }
    assert_ok(store_commit(txn));
    struct rows rows = rows_of(ks);
    assert_int_equal(rows.count, DEPARTURE_MAX);
    assert_int_equal(rows.since_ms, second_departure_ms);
    compare_with_rows(ks);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, keys_setup, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_removed_member_is_recorded),
        TEST(a_full_list_drops_its_oldest_rows_and_advances_its_start),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
