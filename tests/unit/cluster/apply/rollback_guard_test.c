/* A cluster whose disks may have been rolled back must not assign any sender ID again that it may have
 * assigned in the period that its log does not cover. */
#include "cluster/apply/rollback_guard.h"
#include "cluster/keys/sender_ids.h"
#include "tests/unit/cluster/keys/keys_fixture.h"

/* rolled_back: the rollback is certain. unknown_s: the length of the period that the disk does not cover. */
static void suspect_rollback(struct ks *ks, bool rolled_back, uint32_t unknown_s)
{
    struct command c = {.type = CMD_ROLLBACK_SUSPECTED, .u.rollback_suspected = {rolled_back, unknown_s}};
    assert_ok(apply(ks, &c));
}

static void assert_immediate_reset_is_due(struct ks *ks)
{
    struct rekey_due due;
    uint32_t first;
    assert_err(sender_ids_allocate(ks_state_mutable_group(&ks->state, 1), 1, &first), E_STALE);
    assert_true(is_rekey_due(ks, &due));
    assert_int_equal(due.kind, REKEY_RESET);
    assert_true(due.old_teks == OLD_TEKS_DELETE_NOW && due.new_kek && due.new_tek != NEW_TEK_NONE);
}

static void a_certain_rollback_deletes_all_counter_mode_keys(void **state)
{
    struct ks *ks = *state;
    uint32_t seq = group_of(ks, 1)->record.seq, first;
    suspect_rollback(ks, true, 60);
    assert_true(group_of(ks, 1)->record.seq >= seq + ROLLBACK_SEQ_JUMP);
    assert_immediate_reset_is_due(ks);
    commit_due_rekey(ks);
    assert_int_equal(group_of(ks, 1)->record.tek_count, 1);
    assert_ok(sender_ids_allocate(ks_state_mutable_group(&ks->state, 1), 1, &first));
}

static void with_few_ids_a_reboot_switches_to_a_tek_that_needs_none(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    uint32_t first;
    ks->now_ms += 10000; /* The first TEK is active by then. */
    suspect_rollback(ks, false, 60);
    assert_err(sender_ids_allocate(ks_state_mutable_group(&ks->state, 1), 1, &first), E_STALE);
    assert_true(is_rekey_due(ks, &due));
    assert_int_equal(due.kind, REKEY_TEK);
    assert_true(due.bridge && due.old_teks == OLD_TEKS_DELETE_LATER);
}

static int setup_16_bits(void **state)
{
    return setup_with_suite(state, (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE}, 16);
}

static void with_many_ids_a_reboot_only_skips_some(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    uint32_t before, after, seq = group_of(ks, 1)->record.seq;
    assert_ok(sender_ids_allocate(ks_state_mutable_group(&ks->state, 1), 1, &before));
    suspect_rollback(ks, false, 60);
    assert_ok(sender_ids_allocate(ks_state_mutable_group(&ks->state, 1), 1, &after));
    /* The server skips the IDs that it could have assigned in those 60 seconds. */
    assert_int_equal(after, before + 1 + 60 * ROLLBACK_SIDS_PER_S);
    assert_int_equal(group_of(ks, 1)->record.seq, seq);
    assert_false(is_rekey_due(ks, &due));
}

static void a_server_that_restarts_after_a_long_outage_loads_the_same_state(void **state)
{
    struct ks *ks = *state;
    assert_ok(ks_raise_level(ks, HISTORY_LEVEL));
    ks->now_ms += 10000;
    assert_ok(request_keys(ks, REQUEST_REKEY));
    commit_due_rekey(ks);
    finish_acked_push(ks);
    suspect_rollback(ks, false, 3600);
    compare_with_rows(ks);
    /* A registration finds that no TEK uses the lost IDs any more. */
    ks->now_ms = ks_group_teks_end_ms(&group_of(ks, 1)->record);
    assert_ok(register_member(ks, 1, 1));
    compare_with_rows(ks);
}

/* Otherwise no rekey could deliver the bridge key after an outage that the TEK has survived. */
static void the_kek_outlives_every_counter_mode_tek(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    const struct ks_group *group = group_of(ks, 1);
    assert_ok(ks_raise_level(ks, HISTORY_LEVEL));
    for (uint64_t end_ms = kek_end_ms(&group->record.kek); ks->now_ms < end_ms;) {
        ks->now_ms = schedule_group(&ks->state, group, ks->now_ms, &due);
        commit_due_rekey(ks);
        finish_acked_push(ks);
        assert_true(ks_group_teks_end_ms(&group->record) < kek_end_ms(&group->record.kek));
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, keys_setup_gcm, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_certain_rollback_deletes_all_counter_mode_keys),
        TEST(a_server_that_restarts_after_a_long_outage_loads_the_same_state),
        TEST(the_kek_outlives_every_counter_mode_tek),
        TEST(with_few_ids_a_reboot_switches_to_a_tek_that_needs_none),
        cmocka_unit_test_setup_teardown(with_many_ids_a_reboot_only_skips_some, setup_16_bits, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
