/* A group that has no room for one more member, or no sender id: it refuses, and says so. */
#include "server/core/context.h"
#include "tests/unit/server/fleet.h"

static struct ks_group *g1_of(struct rig *rig)
{
    return (struct ks_group *)(uintptr_t)rig_g1(rig);
}

static void a_full_group_refuses_the_next_and_says_so(void **state)
{
    (void)state;
    struct fleet f;
    struct rig_member late;
    fleet_open(&f);
    g1_of(f.rig)->members.max = MEMBERS;
    member_init(f.rig, &late, 13, 2, RIG_PSK);
    assert_ok(member_phase1(f.rig, &late));
    assert_int_not_equal(member_pull(f.rig, &late, 3333), E_OK);
    assert_int_equal(events_since(KS_GM_NO_ROOM), 1);
    assert_int_equal(rig_metric(f.rig, METRIC_PULL_REFUSED), 1);
    assert_ok(member_pull(f.rig, &f.m[0], 3333)); /* who is in may come again */
    assert_int_equal(events_since(KS_GM_NO_ROOM), 1);
    g1_of(f.rig)->members.max = MEMBERS + 1;
    assert_ok(member_pull(f.rig, &late, 3333));
    member_close(&late);
    fleet_close(&f);
}

static void a_group_out_of_sender_ids_refuses_and_says_so(void **state)
{
    (void)state;
    struct rig *rig = rig_new();
    struct rig_member m;
    rig->groups[0].suite = (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE};
    rig->groups[0].sid_bits = 8;
    core_ready(rig->core, true);
    rig_pass(rig, 1000);
    rig->primary = false; /* which would begin anew */
    rig_settle(rig);
    g1_of(rig)->keys.sids.next = 256;
    events_mark();
    member_init(rig, &m, 13, 2, RIG_PSK);
    assert_ok(member_phase1(rig, &m));
    assert_int_not_equal(member_pull(rig, &m, 3333), E_OK);
    assert_int_equal(events_since(KS_GM_NO_ROOM), 1);
    assert_int_equal(rig_g1(rig)->members.count, 0);
    member_close(&m);
    rig_free(rig);
}

static void a_group_near_its_sender_id_capacity_warns_once(void **state)
{
    (void)state;
    struct rig *rig = rig_new();
    rig->groups[0].suite = (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE};
    rig->groups[0].sid_bits = 8;
    core_ready(rig->core, true);
    rig_pass(rig, 1000);
    events_mark();
    for (uint32_t held = 179; held <= 181; held++) {
        g1_of(rig)->ids_held = held;
        rig_pass(rig, 2000);
        assert_int_equal(events_since(KS_SENDER_IDS_LOW), held >= 180);
    }
    rig_free(rig);
}

/* The member's next attempt may go to another server, so one failure must be enough. */
static void a_registration_that_fails_for_lost_sender_ids_is_reported_at_once(void **state)
{
    (void)state;
    struct rig *rig = rig_new();
    struct rig_member m;
    struct observation seen;
    rig->groups[0].suite = (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE};
    rig->groups[0].sid_bits = 8;
    core_ready(rig->core, true);
    rig_pass(rig, 1000);
    rig->primary = false; /* A primary would replace the IDs. */
    g1_of(rig)->keys.sids.lost = rig_g1(rig)->record.generation;
    member_init(rig, &m, 13, 2, RIG_PSK);
    assert_ok(member_phase1(rig, &m));
    assert_int_not_equal(member_pull(rig, &m, 3333), E_OK);
    assert_true(attempts_next(&rig->core->attempts, &(size_t){0}, rig->mono_ms, &seen));
    assert_int_equal(seen.kind, OBSERVED_NO_CAPACITY);
    member_close(&m);
    rig_free(rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_group_near_its_sender_id_capacity_warns_once),
        cmocka_unit_test(a_full_group_refuses_the_next_and_says_so),
        cmocka_unit_test(a_group_out_of_sender_ids_refuses_and_says_so),
        cmocka_unit_test(a_registration_that_fails_for_lost_sender_ids_is_reported_at_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
