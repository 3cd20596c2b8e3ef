/* The rules that hold for every command. */
#include "tests/unit/cluster/apply/ks_fixture.h"

static void an_unknown_command_changes_nothing(void **state)
{
    struct ks *ks = *state;
    struct command c = {.type = (enum command_type)200};
    uint64_t time_ms = ks->state.cluster.time_ms;
    ks->now_ms += 5000;
    assert_err(apply(ks, &c), E_UNSUPPORTED);
    assert_int_equal(ks->state.cluster.time_ms, time_ms);
}

static void the_cluster_is_initialized_first_and_only_once(void **state)
{
    struct ks *ks = *state;
    struct group_config config = test_config("blue", 1);
    assert_err(set_group(ks, &config), E_STATE);
    assert_int_equal(ks->state.group_count, 0);
    struct command c = {.type = CMD_CLUSTER_INIT, .u.cluster_init.cluster_id = {1}};
    assert_ok(apply(ks, &c));
    c.u.cluster_init.cluster_id[0] = 2;
    assert_err(apply(ks, &c), E_EXISTS);
    assert_int_equal(ks->state.cluster.cluster_id[0], 1);
}

static void cluster_time_never_decreases(void **state)
{
    struct ks *ks = *state;
    ks->now_ms = start_ms + 5000;
    assert_ok(elect(ks, 2));
    ks->now_ms = start_ms;
    assert_ok(elect(ks, 3));
    assert_int_equal(ks->state.cluster.time_ms, start_ms + 5000);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, ks_setup_ready, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(an_unknown_command_changes_nothing),
        cmocka_unit_test_setup_teardown(the_cluster_is_initialized_first_and_only_once, ks_setup,
                                        ks_teardown),
        TEST(cluster_time_never_decreases),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
