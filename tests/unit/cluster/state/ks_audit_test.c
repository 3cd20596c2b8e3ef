/* The hash chain, retention and verification of the audit log (storage/audit_chain.h).
 *
 * Records are numbered from 1, and a request normally has two: AUDIT_ASKED and its outcome. The newest
 * AUDIT_MAX records are always kept. From level 3, older ones are archived if their request may have changed
 * something, and are otherwise deleted. The archive keeps them for 400 days, within a size limit. */
#include "proto/crypto/prf.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

static err_t append_request(struct ks *ks, const char *what)
{
    struct command c = {.type = CMD_AUDIT,
                        .u.audit.record = {.kind = AUDIT_ASKED, .number = 77, .who = "ada"}};
    snprintf(c.u.audit.record.what, AUDIT_WHAT_MAX, "%s", what);
    return apply(ks, &c);
}

struct chain {
    uint64_t count, first;
    uint8_t hash[ACCESS_HASH_LEN];
    bool is_intact;
};

static bool follow_chain(void *context, struct bytes key, struct bytes value)
{
    struct chain *chain = context;
    struct audit_record r;
    (void)key;
    assert_ok(audit_record_decode(&r, value));
    if (chain->count++ == 0)
        chain->first = r.number;
    else
        chain->is_intact = chain->is_intact && memcmp(r.previous, chain->hash, ACCESS_HASH_LEN) == 0;
    assert_ok(hash_parts(HASH_SHA256, &value, 1, chain->hash));
    return true;
}

static struct chain chain_of(struct ks *ks)
{
    struct chain chain = {.is_intact = true};
    struct store_txn *txn;
    assert_ok(store_begin_read(ks->store, &txn));
    assert_ok(store_each(txn, TABLE_AUDIT, (struct bytes){0}, follow_chain, &chain));
    store_abort(txn);
    return chain;
}

static void each_record_has_the_hash_of_its_predecessor(void **state)
{
    struct ks *ks = *state;
    for (unsigned i = 1; i <= 3; i++) {
        assert_ok(append_request(ks, "POST /v1/groups/G1/rekey"));
        assert_int_equal(ks->result.revision, i);
    }
    struct chain chain = chain_of(ks);
    assert_int_equal(chain.count, 3);
    assert_true(chain.is_intact);
    assert_memory_equal(chain.hash, ks->state.audit.hash, ACCESS_HASH_LEN);
}

static void deleting_the_oldest_records_keeps_the_chain_intact(void **state)
{
    struct ks *ks = *state;
    struct store_txn *txn;
    assert_ok(store_begin_write(ks->store, &txn));
    struct command c = {.type = CMD_AUDIT, .time_ms = ks->now_ms, .u.audit.record.kind = AUDIT_REFUSED};
    for (unsigned i = 0; i < AUDIT_MAX + 5; i++)
        assert_ok(ks_apply_command(&ks->state, &c, txn, &ks->result, NULL, NULL));
    assert_ok(store_commit(txn));
    assert_ok(append_request(ks, "one more"));
    struct chain chain = chain_of(ks);
    assert_int_equal(chain.count, AUDIT_MAX);
    assert_int_equal(chain.first, 7); /* Six records were deleted. */
    assert_true(chain.is_intact);
}

static const uint64_t day_ms = 86400000;

/* Appends 'count' requests, each with its outcome. */
static void record_requests(struct ks *ks, unsigned count, enum audit_kind outcome, bool is_change)
{
    struct store_txn *txn = NULL;
    struct command c = {.type = ks->state.level < 3 ? CMD_AUDIT : CMD_AUDIT_CLASSIFIED,
                        .time_ms = ks->now_ms};
    struct audit_record *record = &c.u.audit_classified.audit.record;
    *record = (struct audit_record){.who = "provisioning", .what = "POST /v1/groups/G1/enrolments"};
    assert_ok(store_begin_write(ks->store, &txn));
    for (unsigned i = 0; i < 2 * count; i++) {
        bool is_request = i % 2 == 0;
        record->kind = is_request ? AUDIT_ASKED : outcome;
        record->about = is_request ? 0 : ks->state.audit.last;
        c.u.audit_classified.is_change = !is_request && is_change;
        assert_ok(ks_apply_command(&ks->state, &c, txn, &ks->result, NULL, NULL));
        assert_ok(ks->result.err);
    }
    assert_ok(store_commit(txn));
}

/* Fills the log with failed requests, so that every earlier record is archived or deleted. */
static void flood(struct ks *ks)
{
    record_requests(ks, AUDIT_MAX / 2 + 100, AUDIT_FAILED, false);
}

static struct audit_report verify_log(struct ks *ks)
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
    record_requests(ks, 1, AUDIT_DONE, true); /* in the level 2 format */
    record_requests(ks, 1, AUDIT_FAILED, false);
    assert_ok(ks_raise_level(ks, AUDIT_ARCHIVE_LEVEL));
    record_requests(ks, 1, AUDIT_DONE, false); /* This request had no effect. */
    ks->now_ms += 10 * day_ms;
    record_requests(ks, 1, AUDIT_FAILED, true); /* This one may have had an effect. */
    /* Record 9 is a request without an outcome, so it may have had an effect too. */
    assert_ok(apply(ks, &(struct command){.type = CMD_AUDIT, .u.audit.record.kind = AUDIT_ASKED}));
    ks->now_ms += 389 * day_ms;
    flood(ks);
    struct audit_report report = verify_log(ks);
    assert_int_equal(report.first, 1);
    assert_int_equal(report.count, AUDIT_MAX + 5); /* Records 1, 2, 7, 8 and 9 are archived. */
    assert_int_equal(report.complete_from, report.last - AUDIT_MAX + 1);
    ks->now_ms += 2 * day_ms;
    record_requests(ks, 1, AUDIT_FAILED, false);
    report = verify_log(ks);
    assert_int_equal(report.first, 7); /* Records 1 and 2 are now 401 days old. */
    assert_int_equal(report.count, AUDIT_MAX + 3);
    assert_int_equal(report.archive.evicted, 0);
}

static void ten_thousand_enrolments_fit_until_the_size_limit_is_lowered(void **state)
{
    struct ks *ks = *state;
    assert_ok(ks_raise_level(ks, AUDIT_ARCHIVE_LEVEL));
    record_requests(ks, 10000, AUDIT_DONE, true);
    assert_int_equal(verify_log(ks).count, 20000); /* Each request and each outcome is a record. */
    /* Lowers the size limit to 1 MiB. */
    assert_ok(apply(ks, &(struct command){.type = CMD_AUDIT_RETENTION, .u.audit_retention = {400, 1}}));
    record_requests(ks, 50, AUDIT_DONE, true);
    struct audit_report report = verify_log(ks);
    assert_in_range(report.archive.bytes, (1 << 20) - AUDIT_ROW_MAX, 1 << 20);
    assert_int_equal(report.archive.evicted, report.first - 1);
}

static void a_full_level_2_log_continues_at_level_3(void **state)
{
    struct ks *ks = *state;
    record_requests(ks, AUDIT_MAX / 2 + 5, AUDIT_DONE, true);
    /* Each request adds two records, so the log overflowed by ten and dropped records 1 to 10. */
    assert_int_equal(verify_log(ks).first, 11);
    assert_ok(ks_raise_level(ks, AUDIT_ARCHIVE_LEVEL));
    record_requests(ks, 5, AUDIT_FAILED, false);
    assert_int_equal(verify_log(ks).count, AUDIT_MAX + 10);
}

static bool tampering_is_detected(struct ks *ks, uint64_t number, bool deletes)
{
    struct store_txn *txn = NULL;
    struct audit_report report;
    struct row_key row_key = audit_row_key(number);
    struct bytes key = {row_key.data, row_key.len}, row;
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
    assert_ok(ks_raise_level(ks, AUDIT_ARCHIVE_LEVEL));
    record_requests(ks, 1, AUDIT_DONE, true);
    flood(ks);
    struct audit_report report = verify_log(ks);
    /* Row 0 describes the archive, which holds records 1 and 2. The gap ends at complete_from. */
    const uint64_t rows[] = {0, 1, 2, report.complete_from, report.last - 1, report.last};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_true(tampering_is_detected(ks, rows[i], true));
        assert_true(tampering_is_detected(ks, rows[i], false));
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, ks_setup_level_2, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(each_record_has_the_hash_of_its_predecessor),
        TEST(deleting_the_oldest_records_keeps_the_chain_intact),
        TEST(only_changes_outlast_a_flood_and_only_until_they_expire),
        TEST(ten_thousand_enrolments_fit_until_the_size_limit_is_lowered),
        TEST(a_full_level_2_log_continues_at_level_3),
        TEST(tampering_is_detected_on_both_sides_of_a_gap),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
