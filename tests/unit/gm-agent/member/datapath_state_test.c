/* The state that the member gives its data path, apart from keys: fail-close, fail-open and pseudotime.
 *
 * Pseudotime is the group's clock for time-based anti-replay.
 *
 * The world (../world.h) is a real member with simulated key servers, w->ks.
 * world_open(seed, servers) creates it, and world_run(w, ms) advances its time. The group's first TEK has
 * SPI 0x1001 and lasts 3600 s. world_tek() takes an SPI and a lifetime in seconds. The group's ACL has two
 * selectors. world_rekey() builds a rekey, and world_push() sends it by unicast. */
#include "tests/unit/gm-agent/world.h"

static void before_the_first_registration_nothing_is_forwarded(void **state)
{
    (void)state;
    struct world *w = world_open(1, 1);
    w->ks[0].dead = true;
    world_start(w);
    assert_int_equal(w->applies, 1); /* The member does not wait for a server. */
    assert_true(w->closed);
    assert_int_equal(w->selector_count, 0);
    world_run(w, 60000);
    assert_true(w->closed);
    w->ks[0].dead = false;
    world_run(w, 70000); /* Allow for the longest back-off (60 s) and a timeout (10 s). */
    assert_true(w->agent.keys.registered);
    assert_false(w->closed);
    assert_int_equal(w->selector_count, 2);
    world_close(w);
}

static void fail_open_forwards_until_the_first_policy(void **state)
{
    (void)state;
    struct world *w = world_open(2, 1);
    w->config.datapath.fail_open = true;
    w->ks[0].dead = true;
    world_start(w);
    assert_false(w->closed);
    assert_int_equal(w->selector_count, 0);
    world_close(w);
}

/* Returns a member that has registered, and whose keys have expired while its server was down. */
static struct world *with_expired_keys(uint64_t seed, bool fail_open, bool revert)
{
    struct world *w = world_open(seed, 1);
    w->config.datapath.fail_open = fail_open;
    w->config.datapath.revert = revert;
    world_start(w);
    world_run(w, 1000);
    assert_int_equal(w->selector_count, 2);
    w->ks[0].dead = true;
    world_run(w, 3700000);
    assert_int_equal(w->in_count, 0);
    return w;
}

static void the_policy_outlasts_the_keys(void **state)
{
    (void)state;
    for (unsigned fail_open = 0; fail_open < 2; fail_open++) {
        struct world *w = with_expired_keys(3, fail_open != 0, false);
        assert_int_equal(w->selector_count, 2);
        assert_false(w->has_out);
        assert_false(w->closed);
        world_close(w);
    }
}

static void revert_restores_the_initial_state_when_the_keys_expire(void **state)
{
    (void)state;
    for (unsigned fail_open = 0; fail_open < 2; fail_open++) {
        struct world *w = with_expired_keys(4, fail_open != 0, true);
        /* A closed member follows the stored ACL. */
        assert_int_equal(w->selector_count, fail_open != 0 ? 0 : 2);
        assert_false(w->has_out);
        assert_int_equal(w->closed, fail_open == 0);
        w->ks[0].dead = false;
        world_run(w, 70000);
        assert_int_equal(w->selector_count, 2);
        assert_false(w->closed);
        world_close(w);
    }
}

static void a_registration_sets_the_pseudotime(void **state)
{
    (void)state;
    struct world *w = world_open(5, 1);
    /* The replay window is 4 s, and the pseudotime is 77 s. */
    w->policy.time = (struct policy_time){SAT_ATTR_REPLAY_DEFAULT, 4000, 77000000};
    world_start(w);
    world_run(w, 1000);
    assert_int_equal(w->time_window_ms, 4000);
    uint64_t pseudotime_us = group_clock_us(&w->clock, w->now_ms);
    assert_in_range(pseudotime_us, 77000000, 78000000);
    world_close(w);
}

static void a_pseudotime_in_another_attribute_is_ignored(void **state)
{
    (void)state;
    struct world *w = world_open(6, 1);
    w->policy.time = (struct policy_time){SAT_ATTR_PRIVATE_MIN, 4000, 77000000};
    world_start(w);
    world_run(w, 1000);
    assert_true(w->agent.keys.registered);
    assert_int_equal(w->time_window_ms, 0);
    assert_false(w->clock.set);
    w->config.datapath.backend = GM_BACKEND_USER;
    assert_int_equal(agent_reportable_condition(&w->agent).id, COND_REPLAY_IGNORED);
    world_close(w);
}

static void rekeys_move_the_time_forward_and_never_back(void **state)
{
    (void)state;
    uint64_t warnings = event_count(EV_PSEUDO_TIME_LARGE);
    struct world *w = world_open(7, 1);
    uint8_t datagram[ISAKMP_MESSAGE_MAX];
    w->policy.time = (struct policy_time){SAT_ATTR_REPLAY_DEFAULT, 4000, 77000000};
    world_start(w);
    world_run(w, 1000);
    uint64_t before_us = group_clock_us(&w->clock, w->now_ms);
    w->policy.time.pseudotime_us = 1000000; /* The rekey was delayed by over a minute. */
    struct tek tek = world_tek(w, 0x1002, 3600);
    world_push(w, world_rekey(w, &tek, datagram));
    world_run(w, 1000);
    assert_int_equal(w->agent.stats.rekeys, 1);
    assert_int_equal(group_clock_us(&w->clock, w->now_ms), before_us + 1000000);
    assert_int_equal(event_count(EV_PSEUDO_TIME_LARGE), warnings);
    w->policy.time.pseudotime_us = 99000000;
    tek = world_tek(w, 0x1003, 3600);
    world_push(w, world_rekey(w, &tek, datagram));
    world_run(w, 1000);
    assert_in_range(group_clock_us(&w->clock, w->now_ms), 99900000, 100000000);
    assert_int_equal(event_count(EV_PSEUDO_TIME_LARGE), warnings + 1);
    world_close(w);
}

/* A pass of the data path takes time, and the member learns its result afterwards. */
static void a_key_change_that_falls_due_during_a_pass_is_not_missed(void **state)
{
    (void)state;
    uint8_t datagram[ISAKMP_MESSAGE_MAX];
    struct world *w = world_registered(9);
    const struct tek tek = world_tek(w, 0x1002, 3600);
    world_push(w, world_rekey(w, &tek, datagram));
    world_run(w, (1000 * (uint64_t)w->policy.activation_s) - 500);
    assert_int_equal(w->out_spi, 0x1001);
    w->now_ms += 1000;
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_APPLIED});
    world_run(w, 100);
    assert_int_equal(w->out_spi, 0x1002);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(before_the_first_registration_nothing_is_forwarded),
        cmocka_unit_test(fail_open_forwards_until_the_first_policy),
        cmocka_unit_test(the_policy_outlasts_the_keys),
        cmocka_unit_test(revert_restores_the_initial_state_when_the_keys_expire),
        cmocka_unit_test(a_registration_sets_the_pseudotime),
        cmocka_unit_test(a_pseudotime_in_another_attribute_is_ignored),
        cmocka_unit_test(rekeys_move_the_time_forward_and_never_back),
        cmocka_unit_test(a_key_change_that_falls_due_during_a_pass_is_not_missed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
