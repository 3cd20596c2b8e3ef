/* Retention and verification of the audit log. The fixture's apply() checks that the rows reload to the same
 * state. */
#include "tests/unit/cluster/apply/ks_fixture.h"

static const uint64_t day_ms = 86400000;

static void raise_level(struct ks *ks, uint32_t level)
{
    struct command c = {.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = level};
    assert_ok(apply(ks, &c));
}

/* Records count requests, each with its outcome. */
static void requests(struct ks *ks, unsigned count, enum audit_kind outcome, bool is_change)
{
    struct store_txn *txn = NULL;
    struct command c = {.type = ks->state.level < 3 ? CMD_AUDIT : CMD_AUDIT_CLASSIFIED,
                        .time_ms = ks->now_ms};
    struct audit_record *record = &c.u.audit_classified.audit.record;
    *record = (struct audit_record){.who = "provisioning", .what = "POST /v1/groups/G1/enrolments"};
    assert_ok(store_begin_write(ks->store, &txn));
    for (unsigned i = 0; i < 2 * count; i++) {
        bool asks = i % 2 == 0;
        record->kind = asks ? AUDIT_ASKED : outcome;
        record->about = asks ? 0 : ks->state.audit.last;
        c.u.audit_classified.is_change = !asks && is_change;
        assert_ok(ks_apply_command(&ks->state, &c, txn, &ks->result, NULL, NULL));
        assert_ok(ks->result.err);
    }
    assert_ok(store_commit(txn));
}

static void flood(struct ks *ks)
{
    requests(ks, AUDIT_MAX / 2 + 100, AUDIT_FAILED, false);
}

static struct audit_report verified(struct ks *ks)
{
    struct store_txn *txn = NULL;
    struct audit_report report;
    assert_ok(apply(ks, &(struct command){.type = CMD_STATE_MARK}));
    assert_ok(store_begin_read(ks->store, &txn));
    assert_ok(audit_chain_verify(txn, &report));
    store_abort(txn);
    assert_int_equal(report.broken_at, 0);
    return report;
}

static void only_changes_outlast_a_flood_and_only_until_they_expire(void **state)
{
    struct ks *ks = *state;
    requests(ks, 1, AUDIT_DONE, true); /* in the level 2 format */
    requests(ks, 1, AUDIT_FAILED, false);
    raise_level(ks, 3);
    requests(ks, 1, AUDIT_DONE, false); /* had no effect */
    ks->now_ms += 10 * day_ms;
    requests(ks, 1, AUDIT_FAILED, true); /* outcome unknown */
    assert_ok(apply(ks, &(struct command){.type = CMD_AUDIT, .u.audit.record.kind = AUDIT_ASKED}));
    ks->now_ms += 389 * day_ms;
    flood(ks);
    struct audit_report report = verified(ks);
    assert_int_equal(report.first, 1);
    assert_int_equal(report.count, AUDIT_MAX + 5);
    assert_int_equal(report.complete_from, report.last - AUDIT_MAX + 1);
    ks->now_ms += 2 * day_ms;
    requests(ks, 1, AUDIT_FAILED, false);
    report = verified(ks);
    assert_int_equal(report.first, 7);
    assert_int_equal(report.count, AUDIT_MAX + 3);
    assert_int_equal(report.archive.evicted, 0);
}

static void ten_thousand_enrolments_fit_until_the_size_limit_is_lowered(void **state)
{
    struct ks *ks = *state;
    raise_level(ks, 3);
    requests(ks, 10000, AUDIT_DONE, true);
    assert_int_equal(verified(ks).count, 20000);
    assert_ok(apply(ks, &(struct command){.type = CMD_AUDIT_RETENTION, .u.audit_retention = {400, 1}}));
    requests(ks, 50, AUDIT_DONE, true);
    struct audit_report report = verified(ks);
    assert_in_range(report.archive.bytes, (1 << 20) - AUDIT_ROW_MAX, 1 << 20);
    assert_int_equal(report.archive.evicted, report.first - 1);
}

static void a_full_level_2_log_continues_at_level_3(void **state)
{
    struct ks *ks = *state;
    requests(ks, AUDIT_MAX / 2 + 5, AUDIT_DONE, true);
    assert_int_equal(verified(ks).first, 11);
    raise_level(ks, 3);
    requests(ks, 5, AUDIT_FAILED, false);
    assert_int_equal(verified(ks).count, AUDIT_MAX + 10);
}

static bool is_detected(struct ks *ks, uint64_t number, bool deletes)
{
    struct store_txn *txn = NULL;
    struct audit_report report;
    struct row_key own = audit_row_key(number);
    struct bytes key = {own.data, own.len}, row;
    uint8_t copy[AUDIT_ROW_MAX];
    assert_ok(store_begin_write(ks->store, &txn));
    assert_ok(store_get(txn, TABLE_AUDIT, key, &row));
    memcpy(copy, row.data, row.len);
    copy[row.len - 1] ^= 1;
    if (deletes)
        store_delete(txn, TABLE_AUDIT, key);
    else
        store_put(txn, TABLE_AUDIT, key, (struct bytes){copy, row.len});
    assert_ok(audit_chain_verify(txn, &report));
    store_abort(txn);
    return report.broken_at != 0;
}

static void tampering_is_detected_on_both_sides_of_a_gap(void **state)
{
    struct ks *ks = *state;
    raise_level(ks, 3);
    requests(ks, 1, AUDIT_DONE, true);
    flood(ks);
    struct audit_report report = verified(ks);
    const uint64_t rows[] = {0, 1, 2, report.complete_from, report.last - 1, report.last};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_true(is_detected(ks, rows[i], true));
        assert_true(is_detected(ks, rows[i], false));
    }
}

static int setup(void **state)
{
    if (ks_setup_ready(state) != 0)
        return -1;
    raise_level(*state, 2);
    return 0;
}

int main(void)
{
#define READY(test) cmocka_unit_test_setup_teardown(test, setup, ks_teardown)
    const struct CMUnitTest tests[] = {
        READY(only_changes_outlast_a_flood_and_only_until_they_expire),
        READY(ten_thousand_enrolments_fit_until_the_size_limit_is_lowered),
        READY(a_full_level_2_log_continues_at_level_3),
        READY(tampering_is_detected_on_both_sides_of_a_gap),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
