/* When the kernel ends an SA by itself: behind the key, whatever becomes of the wall clock and of the key's life. */
#include "gm-agent/datapath/xfrm/xfrm_lifetime.h"

#include <stdlib.h>

#include "tests/unit/gm-agent/datapath/xfrm/xfrm_fixture.h"

enum { MADE_S = 1700000000, LIFE_S = 600, DAY_S = 86400 };

static struct fixture f;
static struct xfrm_plan plan;
static struct xfrm_kernel kernel;
static struct xfrm_diff diff;

static void make(void)
{
    xfrm_plan_close(&plan);
    assert_ok(xfrm_plan_build(&plan, &f.site, with_rules(&f.state)));
}

/* The kernel's timer, as net/xfrm/xfrm_state.c has it: seconds left, in 64 bits that wrap. */
static int64_t kernel_left_s(size_t at)
{
    assert_int_not_equal(kernel.sas[at].lifetime_s, 0); /* it would never end */
    return (int64_t)(kernel.sas[at].lifetime_s + kernel.usage[at].made_s - kernel.now.wall_s);
}

/* The difference, as xfrm_sas.c does it. */
static void carry_out(void)
{
    xfrm_plan_diff(&diff, &plan, &kernel);
    assert_int_equal(diff.replace_sa_count + diff.drop_sa_count, 0);
    for (size_t i = 0; i < diff.lifetime_update_count; i++)
        kernel.sas[diff.lifetime_updates[i].sa].lifetime_s = diff.lifetime_updates[i].lifetime_s;
    for (size_t i = 0; i < diff.add_sa_count; i++) {
        size_t at = diff.add_sas[i];
        memcpy(&kernel.sas[at], &plan.sas[at], sizeof(kernel.sas[at]));
        kernel.sas[at].lifetime_s = xfrm_lifetime_s(plan.expire_ms[at], kernel.now.wall_s, &kernel.now);
        kernel.usage[at].made_s = kernel.now.wall_s;
    }
    kernel.sa_count = plan.sa_count;
    memcpy(kernel.policies, plan.policies, plan.policy_count * sizeof(*plan.policies));
    kernel.policy_count = plan.policy_count;
}

static void pass(uint64_t seconds)
{
    kernel.now.mono_ms += 1000 * seconds;
    kernel.now.wall_s += seconds;
}

static int setup(void **state)
{
    (void)state;
    fixture_init(&f);
    kernel.policies = calloc(XFRM_KERNEL_POLICY_MAX, sizeof(*kernel.policies));
    if (kernel.policies == NULL)
        return -1;
    kernel.now = (struct xfrm_now){5000, MADE_S};
    f.state.in_until_ms[0] = 5000 + 1000 * (LIFE_S + 30); /* it receives a little longer than it sends */
    f.state.out_until_ms = 5000 + 1000 * LIFE_S;
    make();
    carry_out();
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    xfrm_plan_close(&plan);
    free(kernel.policies);
    memset(&kernel, 0, sizeof(kernel));
    return 0;
}

static void an_sa_ends_a_minute_behind_its_key(void **state)
{
    (void)state;
    assert_int_equal(kernel.sa_count, 2);
    assert_int_equal(kernel_left_s(0), LIFE_S + 30 + XFRM_LIFETIME_GRACE_S);
    assert_int_equal(kernel_left_s(1), LIFE_S + XFRM_LIFETIME_GRACE_S);
}

static void the_same_end_is_left_alone_at_each_look(void **state)
{
    (void)state;
    for (int i = 0; i < LIFE_S; i += 7) {
        pass(7);
        kernel.now.mono_ms += i % 2 == 0 ? 900 : -900; /* two clocks in whole seconds */
        xfrm_plan_diff(&diff, &plan, &kernel);
        assert_true(xfrm_diff_empty(&diff));
    }
}

static void a_key_with_another_end_changes_the_sa_in_place(void **state)
{
    (void)state;
    static const uint64_t ends_s[] = {120, 5000, 7};
    pass(100);
    for (size_t i = 0; i < sizeof(ends_s) / sizeof(ends_s[0]); i++) {
        f.state.out_until_ms = kernel.now.mono_ms + 1000 * ends_s[i];
        make();
        carry_out();
        assert_int_equal(diff.lifetime_update_count, 1);
        assert_int_equal(diff.add_sa_count + diff.put_policy_count + diff.drop_policy_count, 0);
        assert_int_equal(kernel_left_s(1), ends_s[i] + XFRM_LIFETIME_GRACE_S);
        xfrm_plan_diff(&diff, &plan, &kernel);
        assert_true(xfrm_diff_empty(&diff));
    }
}

/* An agent from before ends were told has left them. */
static void one_without_an_end_gets_one(void **state)
{
    (void)state;
    kernel.sas[0].lifetime_s = kernel.sas[1].lifetime_s = 0;
    carry_out();
    assert_int_equal(diff.lifetime_update_count, 2);
    assert_int_equal(kernel_left_s(1), LIFE_S + XFRM_LIFETIME_GRACE_S);
}

static void a_clock_that_was_set_changes_no_end(void **state)
{
    (void)state;
    static const int64_t steps_s[] = {3600, -7200, 400 * DAY_S, -500 * DAY_S};
    for (size_t i = 0; i < sizeof(steps_s) / sizeof(steps_s[0]); i++) {
        pass(10);
        kernel.now.wall_s += (uint64_t)steps_s[i];
        carry_out();
        assert_int_equal(diff.lifetime_update_count, 2);
        assert_in_range(kernel_left_s(1), LIFE_S - 40 + XFRM_LIFETIME_GRACE_S,
                        LIFE_S + XFRM_LIFETIME_GRACE_S);
    }
}

/* As a machine finds them that slept: they do not come back, and one that is still there goes. */
static void a_key_that_has_ended_is_not_put_in_again(void **state)
{
    (void)state;
    assert_false(xfrm_plan_has_expired_sa(&plan, &kernel.now));
    pass(LIFE_S + XFRM_LIFETIME_GRACE_S);
    assert_true(xfrm_plan_has_expired_sa(&plan, &kernel.now));
    xfrm_plan_diff(&diff, &plan, &kernel);
    assert_int_equal(diff.drop_sa_count, 1);
    assert_int_equal(diff.drop_sas[0], 1); /* the one that sends */
    kernel.sa_count = 0;
    xfrm_plan_diff(&diff, &plan, &kernel);
    assert_int_equal(diff.add_sa_count, 1);
    assert_int_equal(diff.add_sas[0], 0);
    assert_int_equal(diff.put_policy_count + diff.drop_policy_count, 0); /* which go on dropping */
}

static void no_end_is_no_limit(void **state)
{
    (void)state;
    const struct xfrm_now now = {1, 1};
    assert_int_equal(xfrm_lifetime_expire_ms(0), 0);
    assert_int_equal(xfrm_lifetime_s(0, 1, &now), 0);
    assert_false(xfrm_lifetime_is_expired(0, &now));
    assert_int_not_equal(xfrm_lifetime_s(1, 1, &now), 0); /* 0 would be for ever */
    assert_false(xfrm_lifetime_differs(0, 0));
    assert_true(xfrm_lifetime_differs(0, 1));
    assert_false(xfrm_lifetime_differs(100, 100 + XFRM_LIFETIME_TOLERANCE_S));
    assert_true(xfrm_lifetime_differs(100, 101 + XFRM_LIFETIME_TOLERANCE_S));
    assert_true(xfrm_lifetime_differs(101 + XFRM_LIFETIME_TOLERANCE_S, 100));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_sa_ends_a_minute_behind_its_key),
        TEST(the_same_end_is_left_alone_at_each_look),
        TEST(a_key_with_another_end_changes_the_sa_in_place),
        TEST(one_without_an_end_gets_one),
        TEST(a_clock_that_was_set_changes_no_end),
        TEST(a_key_that_has_ended_is_not_put_in_again),
        cmocka_unit_test(no_end_is_no_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
