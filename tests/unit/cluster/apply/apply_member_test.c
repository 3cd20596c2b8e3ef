/* The quarantine, status report and removal of a registered member. A member is quarantined when it reports
 * that it does not support the group's policy.
 *
 * register_member(ks, g, n) registers member n, at 10.2.2.n, in the group with ID g (apply/ks_fixture.h).
 * push_done() ends a rekey that all but the listed members have acknowledged.
 * compare_with_rows() asserts that reloading the store reproduces the state. */
#include "tests/unit/cluster/apply/ks_fixture.h"

static struct command quarantine_command(uint32_t group_id, uint8_t n, const char *reason)
{
    struct command c = {.type = CMD_MEMBER_QUARANTINED,
                        .u.member_quarantined = {.group_id = group_id, .identity = member_id(n)}};
    memcpy(c.u.member_quarantined.reason, reason, strlen(reason));
    return c;
}

static void a_quarantine_lasts_until_the_member_accepts_the_policy(void **state)
{
    struct ks *ks = *state;
    assert_ok(register_member(ks, 1, 1));
    assert_ok(register_member(ks, 1, 2));
    struct command c = quarantine_command(1, 1, "no AES-GCM");
    assert_ok(apply(ks, &c));
    assert_string_equal(member_of(ks, 1, 1)->quarantine, "no AES-GCM");
    assert_int_equal(member_of(ks, 1, 2)->quarantined_ms, 0);
    compare_with_rows(ks);
    assert_ok(register_member(ks, 1, 1));
    assert_int_equal(member_of(ks, 1, 1)->quarantined_ms, 0);
    compare_with_rows(ks);
    /* Acknowledging a rekey also ends the quarantine. */
    c = quarantine_command(1, 1, "no ESP");
    assert_ok(apply(ks, &c));
    c = quarantine_command(1, 2, "no ESP");
    assert_ok(apply(ks, &c));
    assert_ok(rekey(ks, 1, REKEY_TEK));
    struct identity silent[] = {member_id(2)};
    assert_ok(push_done(ks, 1, group_of(ks, 1)->record.seq, silent, 1));
    assert_int_equal(member_of(ks, 1, 1)->quarantined_ms, 0);
    assert_string_equal(member_of(ks, 1, 2)->quarantine, "no ESP");
    compare_with_rows(ks);
}

static void an_invalid_quarantine_changes_nothing(void **state)
{
    struct ks *ks = *state;
    assert_ok(register_member(ks, 1, 1));
    struct command c = quarantine_command(1, 2, "not a member");
    assert_err(apply(ks, &c), E_NOT_FOUND);
    c = quarantine_command(5, 1, "no such group");
    assert_err(apply(ks, &c), E_UNKNOWN_GROUP);
    c = quarantine_command(1, 1, "two\nlines");
    assert_err(apply(ks, &c), E_RANGE);
    assert_int_equal(member_of(ks, 1, 1)->quarantined_ms, 0);
}

/* A server stops if it cannot write a row, so no input from a member may exceed the row's size. */
static void the_longest_identity_and_reason_fit_in_a_row(void **state)
{
    struct ks *ks = *state;
    struct identity longest = {.type = ID_FQDN, .len = ID_DATA_MAX};
    memset(longest.data, 'm', longest.len);
    struct command c = {.type = CMD_MEMBER_REGISTERED,
                        .u.member_registered = {.group_id = 1,
                                                .identity = longest,
                                                .endpoint = {addr_v4(10, 2, 2, 1), 848},
                                                .offered_generation = group_of(ks, 1)->record.generation,
                                                .offered_seq = group_of(ks, 1)->record.seq}};
    assert_ok(apply(ks, &c));
    c = (struct command){.type = CMD_MEMBER_QUARANTINED,
                         .u.member_quarantined = {.group_id = 1, .identity = longest}};
    memset(c.u.member_quarantined.reason, 'r', QUARANTINE_REASON_MAX - 1);
    assert_ok(apply(ks, &c));
    assert_int_equal(strlen(ks_group_member(group_of(ks, 1), &longest)->record.quarantine),
                     QUARANTINE_REASON_MAX - 1);
    compare_with_rows(ks);
}

static void a_removed_member_is_reported_and_deleted(void **state)
{
    struct ks *ks = *state;
    assert_ok(register_member(ks, 1, 1));
    struct command c = {.type = CMD_MEMBER_REMOVED, .u.member_removed = {1, member_id(1)}};
    assert_ok(apply(ks, &c));
    assert_int_equal(ks->removed, 1);
    assert_null(member_of(ks, 1, 1));
    assert_err(apply(ks, &c), E_NOT_FOUND);
    c.u.member_removed.group_id = 5;
    assert_err(apply(ks, &c), E_UNKNOWN_GROUP);
}

static err_t report(struct ks *ks, uint8_t n, const char *failure)
{
    struct command c = {.type = CMD_MEMBER_REPORT};
    c.u.member_report =
        (struct cmd_member_report){.group_id = 1,
                                   .identity = member_id(n),
                                   .status = {.build = {2, {1, 2, 3}}, .datapath = REPORT_DATAPATH_WORKS}};
    snprintf(c.u.member_report.status.failure, REPORT_TEXT_MAX, "%s", failure);
    return apply(ks, &c);
}

static const struct ks_member *member_entry(struct ks *ks, uint8_t n)
{
    struct identity identity = member_id(n);
    return ks_group_member(group_of(ks, 1), &identity);
}

static void level_1_stores_no_report(void **state)
{
    struct ks *ks = *state;
    uint8_t before[32], after[32];
    assert_ok(register_member(ks, 1, 7));
    assert_ok(ks_state_hash(&ks->state, before));
    assert_err(report(ks, 7, ""), E_UNSUPPORTED);
    assert_ok(ks_state_hash(&ks->state, after));
    assert_memory_equal(before, after, sizeof(before));
}

static void a_report_survives_a_registration_but_not_a_removal(void **state)
{
    struct ks *ks = *state;
    assert_ok(register_member(ks, 1, 7));
    assert_ok(ks_raise_level(ks, REPORTS_LEVEL));
    assert_err(report(ks, 8, ""), E_NOT_FOUND);
    ks->now_ms += 1000;
    assert_ok(report(ks, 7, "late"));
    assert_int_equal(member_entry(ks, 7)->report->since_ms, ks->now_ms);
    ks->now_ms += 1000;
    assert_ok(register_member(ks, 1, 7));
    assert_string_equal(member_entry(ks, 7)->report->failure, "late");
    assert_ok(report(ks, 7, "later"));
    assert_string_equal(member_entry(ks, 7)->report->failure, "later");
    struct command removal = {.type = CMD_MEMBER_REMOVED, .u.member_removed = {1, member_id(7)}};
    assert_ok(apply(ks, &removal)); /* The fixture could not reload the state if the report remained. */
    assert_ok(register_member(ks, 1, 7));
    assert_null(member_entry(ks, 7)->report);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, ks_setup_group, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_quarantine_lasts_until_the_member_accepts_the_policy),
        TEST(an_invalid_quarantine_changes_nothing),
        TEST(the_longest_identity_and_reason_fit_in_a_row),
        TEST(a_removed_member_is_reported_and_deleted),
        TEST(level_1_stores_no_report),
        TEST(a_report_survives_a_registration_but_not_a_removal),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
