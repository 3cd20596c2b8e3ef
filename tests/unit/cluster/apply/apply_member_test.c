/* What members told of themselves, as replicated state. The fixture compares state and rows behind each command. */
#include "tests/unit/cluster/apply/ks_fixture.h"

static err_t report(struct ks *ks, uint8_t n, const char *failure)
{
    struct command c = {.type = CMD_MEMBER_REPORT};
    c.u.member_report =
        (struct cmd_member_report){.group_id = 1,
                                   .identity = member_id(n),
                                   .status = {.build = {2, {1, 2, 3}}, .datapath = REPORT_DATAPATH_WORKS}};
    strcpy(c.u.member_report.status.failure, failure);
    return apply(ks, &c);
}

static const struct ks_member *member_at(struct ks *ks, uint8_t n)
{
    struct identity identity = member_id(n);
    return ks_group_member(group_of(ks, 1), &identity);
}

static err_t raise_level(struct ks *ks)
{
    struct command raise = {.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = 2};
    return apply(ks, &raise);
}

static void below_level_2_nothing_is_kept(void **state)
{
    struct ks *ks = *state;
    uint8_t before[32], after[32];
    assert_ok(join(ks, 1, 7));
    assert_ok(ks_state_hash(&ks->state, before));
    assert_err(report(ks, 7, ""), E_UNSUPPORTED);
    assert_ok(ks_state_hash(&ks->state, after));
    assert_memory_equal(before, after, sizeof(before));
}

static void a_report_stays_with_its_member(void **state)
{
    struct ks *ks = *state;
    assert_ok(join(ks, 1, 7));
    assert_ok(raise_level(ks));
    assert_err(report(ks, 8, ""), E_NOT_FOUND);
    ks->now_ms += 1000;
    assert_ok(report(ks, 7, "late"));
    assert_int_equal(member_at(ks, 7)->report->since_ms, ks->now_ms);
    ks->now_ms += 1000;
    assert_ok(join(ks, 1, 7));
    assert_string_equal(member_at(ks, 7)->report->failure, "late");
    assert_ok(report(ks, 7, "later"));
    assert_string_equal(member_at(ks, 7)->report->failure, "later");
    struct command gone = {.type = CMD_MEMBER_REMOVED, .u.member_removed = {1, member_id(7)}};
    assert_ok(apply(ks, &gone)); /* with its row, else the state would not load */
    assert_ok(join(ks, 1, 7));
    assert_null(member_at(ks, 7)->report);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(below_level_2_nothing_is_kept, ks_setup_group, ks_teardown),
        cmocka_unit_test_setup_teardown(a_report_stays_with_its_member, ks_setup_group, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
