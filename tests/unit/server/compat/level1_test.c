/* level1_test.c - how the server differs at cluster level 1, and the upgrade from it. */
#include "cluster/policy/policy_propose.h"
#include "cluster/state/ks_revision.h"
#include "tests/unit/server/fleet.h"

static void only_commands_of_level_1_are_proposed(void **state)
{
    (void)state;
    struct fleet f;
    fleet_open_at(&f, 1);
    rekey_now(&f);
    assert_int_equal(f.rig->applied[CMD_GROUP_SET], 1);
    assert_int_equal(f.rig->applied[CMD_MEMBER_REGISTERED], MEMBERS);
    assert_int_equal(f.rig->applied[CMD_REKEY], 2);
    fleet_close(&f);
}

static void a_manual_rekey_is_rejected_instead_of_queued(void **state)
{
    (void)state;
    struct fleet f;
    fleet_open_at(&f, 1);
    f.rig->primary = false;
    assert_err(core_rekey(f.rig->core, "G1", NULL, NULL), E_NOT_PRIMARY);
    f.rig->primary = true;
    f.rig->commit = RIG_HOLD;
    rekey_now(&f);
    assert_err(core_rekey(f.rig->core, "G1", NULL, NULL), E_AGAIN); /* It is being committed. */
    f.rig->commit = RIG_COMMIT;
    rig_settle(f.rig);
    assert_err(core_rekey(f.rig->core, "G1", NULL, NULL), E_AGAIN); /* It is being sent. */
    fleet_close(&f);
}

static void the_file_of_the_primary_is_applied_without_a_revision(void **state)
{
    (void)state;
    struct rig *rig = rig_ready_at(1);
    events_mark();
    rig->groups[0].tek_lifetime_s = 3600;
    rig_reload(rig);
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 3600);
    assert_int_equal(ks_revision_now(&rig->state), 0);
    assert_int_equal(events_since(POLICY_CHANGED) + events_since(COOP_CONFIG_MISMATCH), 0);
    rig_free(rig);
}

static void an_upgrade_during_a_rekey_loses_no_member(void **state)
{
    (void)state;
    struct fleet f;
    fleet_open_at(&f, 1);
    rekey_now(&f);
    rig_upgrade(f.rig, CLUSTER_LEVEL);
    for (size_t i = 0; i < MEMBERS; i++)
        assert_int_equal(member_take_pushes(f.rig, &f.m[i], true), 1);
    rig_await_activation(f.rig);
    rekey_now(&f);
    for (size_t i = 0; i < MEMBERS; i++)
        assert_int_equal(member_take_pushes(f.rig, &f.m[i], true), 1);
    assert_int_equal(f.rig->applied[CMD_KEYS_MADE], 1);
    assert_int_equal(rig_g1(f.rig)->rekey.acked, MEMBERS);
    fleet_close(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_commands_of_level_1_are_proposed),
        cmocka_unit_test(a_manual_rekey_is_rejected_instead_of_queued),
        cmocka_unit_test(the_file_of_the_primary_is_applied_without_a_revision),
        cmocka_unit_test(an_upgrade_during_a_rekey_loses_no_member),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
