/* The times that a rekey request announces. */
#include "tests/unit/server/member.h"
#include "tests/unit/server/rig_keys.h"

static void on_keys(void *context, err_t err, const struct core_keys *keys)
{
    assert_ok(err);
    *(struct core_keys *)context = *keys;
}

static struct core_keys request(struct rig *rig, enum key_request what)
{
    struct core_keys keys = {0};
    assert_ok(core_ask_keys(rig->core, "G1", &(struct core_key_request){.what = what}, on_keys, &keys));
    for (int i = 0; i < 10 && keys.seq == 0; i++)
        rig_pass(rig, 500);
    return keys;
}

static void check_deletion_time(bool queued)
{
    struct rig *rig = rig_ready();
    struct rig_member member;
    struct group_config config = rig->groups[0];
    config.ack = KEK_ACK_NONE;
    rig_set_g1(rig, &config);
    member_register(rig, &member, 13, 2);
    rig_pass(rig, 120000);
    uint32_t old = sent_on(rig);
    if (queued)
        request(rig, REQUEST_REKEY);
    struct core_keys keys = request(rig, REQUEST_REPLACE);
    assert_int_equal(keys.joined, queued);
    rig_pass(rig, keys.old_end_ms - rig_wall(rig) + 1000);
    assert_false(knows(rig, old));
    assert_int_equal(rig_g1(rig)->record.tek_count, 1);
    member_close(&member);
    rig_free(rig);
}

static void without_acknowledgements_old_keys_are_gone_at_the_announced_time(void **state)
{
    (void)state;
    check_deletion_time(false);
    check_deletion_time(true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(without_acknowledgements_old_keys_are_gone_at_the_announced_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
