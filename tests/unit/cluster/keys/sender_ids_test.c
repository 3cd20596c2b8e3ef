/* sender_ids_test.c - from level 2, sender IDs come from a ring, and none is reused while a former holder
 * may send with it. */
#include "cluster/keys/apply.h"
#include "cluster/keys/sender_ids.h"
#include "tests/unit/cluster/keys/keys_fixture.h"

static uint32_t allocate(struct ks *ks, uint16_t wanted)
{
    uint32_t first;
    assert_ok(sender_ids_allocate(ks_state_mutable_group(&ks->state, 1), wanted, &first));
    return first;
}

static void the_ids_of_a_member_are_consecutive_and_fresh(void **state)
{
    struct ks *ks = *state;
    assert_int_equal(allocate(ks, 3), 0);
    assert_int_equal(allocate(ks, 16), 3);
    assert_int_equal(allocate(ks, 1), 19);
}

static void nobody_gets_more_than_an_eighth(void **state)
{
    struct ks *ks = *state;
    struct ks_group *group = ks_state_mutable_group(&ks->state, 1);
    assert_int_equal(sender_ids_grant_count(group, 0), 1);
    assert_int_equal(sender_ids_grant_count(group, 7), 7);
    group->keys.sids.bits = 4;
    assert_int_equal(sender_ids_grant_count(group, 7), 2);
    group->keys.sids.bits = 0;
    assert_int_equal(sender_ids_grant_count(group, 7), 0); /* a TEK without sender IDs */
}

static void an_id_is_reused_only_after_the_window_has_passed_it(void **state)
{
    struct ks *ks = *state;
    struct ks_group *group = ks_state_mutable_group(&ks->state, 1);
    uint32_t first;
    for (unsigned i = 0; i < 25; i++)
        assert_int_equal(allocate(ks, 10), 10 * i);
    assert_err(sender_ids_allocate(group, 10, &first), E_FULL);
    assert_int_equal(allocate(ks, 6), 250);
    assert_err(sender_ids_allocate(group, 1, &first), E_FULL);
    group->keys.sids.first = 20;
    assert_int_equal(allocate(ks, 15), 0);
    assert_err(sender_ids_allocate(group, 6, &first), E_FULL);
    assert_int_equal(allocate(ks, 5), 15);
}

static void the_ids_of_a_member_do_not_wrap_around(void **state)
{
    struct ks *ks = *state;
    struct ks_group *group = ks_state_mutable_group(&ks->state, 1);
    group->keys.sids.first = group->keys.sids.at_reset = 200;
    group->keys.sids.next = 250;
    assert_int_equal(allocate(ks, 10), 0);
    assert_int_equal(group->keys.sids.next, 266);
}

static void level_1_records_no_request(void **state)
{
    struct ks *ks = *state;
    struct ks_apply a = {.state = &ks->state, .result = &ks->result};
    struct ks_group *group = ks_state_mutable_group(&ks->state, 1);
    apply_request_reset(&a, group, RESET_OPERATOR);
    assert_false(group->has_keys);
    assert_int_equal(group->keys.asked, 0);
}

static void a_request_is_recorded(void **state)
{
    struct ks *ks = *state;
    struct ks_apply a = {.state = &ks->state, .result = &ks->result};
    struct ks_group *group = ks_state_mutable_group(&ks->state, 1);
    apply_request_reset(&a, group, RESET_OPERATOR);
    assert_true(timeline_has_request(group, REQUEST_RESET));
    assert_false(timeline_has_request(group, REQUEST_REKEY));
    assert_int_equal(group->keys.asked, 1);
    assert_int_equal(group->keys.made, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_ids_of_a_member_are_consecutive_and_fresh, keys_setup_gcm,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(nobody_gets_more_than_an_eighth, keys_setup_gcm, ks_teardown),
        cmocka_unit_test_setup_teardown(an_id_is_reused_only_after_the_window_has_passed_it, keys_setup_gcm,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(the_ids_of_a_member_do_not_wrap_around, keys_setup_gcm, ks_teardown),
        cmocka_unit_test_setup_teardown(level_1_records_no_request, ks_setup_group, ks_teardown),
        cmocka_unit_test_setup_teardown(a_request_is_recorded, keys_setup_gcm, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
