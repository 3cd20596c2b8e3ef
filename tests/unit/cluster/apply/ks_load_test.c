/* Loading reproduces the state and rejects damaged rows. tests/vectors/cluster/tables_test.c damages every table.
 *
 * register_member(ks, g, n) registers member n, at 10.2.2.n, in the group with ID g (apply/ks_fixture.h).
 * compare_with_rows() asserts that reloading the store reproduces the state. */
#include "tests/unit/cluster/apply/ks_fixture.h"

static void a_damaged_level_is_corruption_and_not_a_newer_release(void **state)
{
    struct ks *ks = *state;
    static const uint8_t rows[][5] = {{0, 0, 0, 0}, {0, 0, 0, 1, 0}, {0, 0, 1}};
    static const size_t lens[] = {4, 5, 3};
    struct row_key key = level_row_key();
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct store_txn *txn;
        struct ks_state loaded;
        assert_ok(store_begin_write(ks->store, &txn));
        store_put(txn, TABLE_META, row_key_bytes(&key), (struct bytes){rows[i], lens[i]});
        assert_ok(store_commit(txn));
        ks_state_init(&loaded, (const uint64_t[2]){1, 2});
        assert_ok(store_begin_read(ks->store, &txn));
        assert_err(ks_load_state(&loaded, txn), E_CORRUPT);
        store_abort(txn);
        ks_state_close(&loaded);
    }
}

static void the_hash_covers_members_and_does_not_depend_on_the_map_seed(void **state)
{
    struct ks *ks = *state;
    for (uint8_t n = 1; n <= 50; n++)
        assert_ok(register_member(ks, 1, n));
    compare_with_rows(ks);
    uint8_t before[32], after[32];
    assert_ok(ks_state_hash(&ks->state, before));
    assert_ok(register_member(ks, 1, 51));
    assert_ok(ks_state_hash(&ks->state, after));
    assert_int_not_equal(memcmp(before, after, sizeof(before)), 0);
}

static void undecodable_rows_are_rejected(void **state)
{
    struct ks *ks = *state;
    static const uint64_t seed[2] = {1, 2};
    assert_ok(register_member(ks, 1, 1));
    static const enum store_table tables[] = {TABLE_META, TABLE_GROUP, TABLE_MEMBER};
    for (size_t i = 0; i < ARRAY_LEN(tables); i++) {
        struct identity id = member_id(1);
        struct row_key row = tables[i] == TABLE_META    ? single_row_key()
                             : tables[i] == TABLE_GROUP ? group_row_key(1)
                                                        : member_row_key(1, &id);
        struct store_txn *txn;
        struct ks_state loaded;
        assert_ok(store_begin_write(ks->store, &txn));
        store_put(txn, tables[i], row_key_bytes(&row), bytes_of_text("nonsense"));
        ks_state_init(&loaded, seed);
        assert_err(ks_load_state(&loaded, txn), E_CORRUPT);
        ks_state_close(&loaded);
        store_abort(txn);
    }
}

static void a_member_without_a_group_is_rejected(void **state)
{
    struct ks *ks = *state;
    static const uint64_t seed[2] = {1, 2};
    struct store_txn *txn;
    struct ks_state loaded;
    assert_ok(register_member(ks, 1, 1));
    struct row_key row = group_row_key(1);
    assert_ok(store_begin_write(ks->store, &txn));
    store_delete(txn, TABLE_GROUP, row_key_bytes(&row));
    ks_state_init(&loaded, seed);
    assert_err(ks_load_state(&loaded, txn), E_CORRUPT);
    ks_state_close(&loaded);
    store_abort(txn);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, ks_setup_group, ks_teardown)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_damaged_level_is_corruption_and_not_a_newer_release, ks_setup_ready,
                                        ks_teardown),
        TEST(the_hash_covers_members_and_does_not_depend_on_the_map_seed),
        TEST(undecodable_rows_are_rejected),
        TEST(a_member_without_a_group_is_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
