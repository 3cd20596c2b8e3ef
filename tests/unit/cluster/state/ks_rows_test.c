/* Iterating over the rows of a real store, which the iterator reads in batches of KS_ROWS_BATCH. */
#include "cluster/state/ks_rows.h"

#include <stdlib.h>
#include <string.h>

#include "tests/lib/test.h"

/* Group n has the rekeys 1 to n, so the groups end at every position of a batch. */
enum { GROUPS = 2 * KS_ROWS_BATCH + 2 };

static char dir[32];
static struct store *store;
static struct store_txn *txn;

static void put(uint32_t group_id, uint32_t seq, struct bytes value)
{
    struct row_key key = rekey_row_key(group_id, seq);
    store_put(txn, TABLE_REKEY, row_key_bytes(&key), value);
}

static int setup(UNUSED void **state)
{
    bool rebuilt;
    uint8_t row[256];
    strcpy(dir, "/tmp/rows-test-XXXXXX");
    assert_non_null(mkdtemp(dir));
    assert_ok(store_open(&store, dir, &rebuilt));
    assert_ok(store_begin_write(store, &txn));
    for (uint32_t group_id = 1; group_id <= GROUPS; group_id++) {
        for (uint32_t seq = 1; seq <= group_id; seq++) {
            struct writer w = writer_over(row, sizeof(row));
            rekey_record_encode(&w,
                                &(struct rekey_record){.group_id = group_id, .seq = seq, .kind = REKEY_TEK});
            put(group_id, seq, writer_bytes(&w));
        }
    }
    return 0;
}

static int teardown(UNUSED void **state)
{
    store_abort(txn);
    store_close(store);
    test_remove_tree(dir);
    return 0;
}

static size_t count_rekeys(struct ks_rows rows)
{
    struct rekey_record rekey;
    size_t count = 0;
    while (ks_rows_next_rekey_record(&rows, &rekey))
        count++;
    assert_false(ks_rows_next(&rows));
    return count;
}

static void the_rows_of_a_group_after_a_key_are_read_once_each(UNUSED void **state)
{
    err_t err = E_OK;
    for (uint32_t group_id = 0; group_id <= GROUPS; group_id++) {
        assert_int_equal(count_rekeys(ks_rows_of_group(txn, TABLE_REKEY, group_id, NULL, &err)), group_id);
        for (uint32_t last = 0; last <= group_id; last++) {
            struct row_key after = rekey_row_key(group_id, last);
            struct ks_rows rows = ks_rows_of_group(txn, TABLE_REKEY, group_id, &after, &err);
            for (uint32_t seq = last + 1; seq <= group_id; seq++) {
                assert_true(ks_rows_next(&rows));
                assert_true(row_key_equal(rekey_row_key(group_id, seq), rows.key));
            }
            assert_int_equal(count_rekeys(rows), 0);
        }
    }
    assert_ok(err);
}

static void a_table_is_read_from_the_given_key_to_its_end(UNUSED void **state)
{
    err_t err = E_OK;
    assert_int_equal(count_rekeys(ks_rows_all(txn, TABLE_REKEY, &err)), GROUPS * (GROUPS + 1) / 2);
    assert_int_equal(count_rekeys(ks_rows_from(txn, TABLE_REKEY, rekey_row_key(GROUPS, 1), &err)), GROUPS);
    assert_int_equal(count_rekeys(ks_rows_all(txn, TABLE_MEMBER, &err)), 0);
    assert_ok(err);
}

static void a_damaged_row_is_reported_as_corrupt(UNUSED void **state)
{
    struct rekey_record rekey;
    err_t err = E_OK;
    put(5, 3, bytes_of_text("x"));
    assert_int_equal(count_rekeys(ks_rows_of_group(txn, TABLE_REKEY, 5, NULL, &err)), 2);
    assert_int_equal(err, E_CORRUPT);
    assert_int_equal(ks_rows_get_rekey_record(txn, TABLE_REKEY, rekey_row_key(5, 3), &rekey), E_CORRUPT);
    assert_int_equal(ks_rows_get_rekey_record(txn, TABLE_REKEY, rekey_row_key(5, 6), &rekey), E_NOT_FOUND);
}

static void an_error_of_the_caller_or_the_store_yields_no_rows(UNUSED void **state)
{
    err_t err = E_NO_CLUSTER;
    assert_int_equal(count_rekeys(ks_rows_all(NULL, TABLE_REKEY, &err)), 0);
    assert_int_equal(err, E_NO_CLUSTER);
    err = E_OK;
    store_fail(txn, E_NO_MEMORY);
    assert_int_equal(count_rekeys(ks_rows_all(txn, TABLE_REKEY, &err)), 0);
    assert_int_equal(err, E_NO_MEMORY);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_rows_of_a_group_after_a_key_are_read_once_each, setup, teardown),
        cmocka_unit_test_setup_teardown(a_table_is_read_from_the_given_key_to_its_end, setup, teardown),
        cmocka_unit_test_setup_teardown(a_damaged_row_is_reported_as_corrupt, setup, teardown),
        cmocka_unit_test_setup_teardown(an_error_of_the_caller_or_the_store_yields_no_rows, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
