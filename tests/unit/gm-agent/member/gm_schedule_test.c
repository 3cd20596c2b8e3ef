/* The delay, the back-off and the effect of a rekey, for every reason to register.
 *
 * The world (../world.h) is a real member with simulated key servers, w->ks.
 * world_open(seed, servers) creates it, and world_run(w, ms) advances its time. world_registered(seed)
 * creates one whose member has already registered. A server's registered field counts the
 * registrations that it has served. The group's first TEK has SPI 0x1001 and lasts 3600 s. world_tek()
 * takes an SPI and a lifetime in seconds. A round tries the servers in turn. */
#include <sys/param.h>

#include "tests/unit/gm-agent/world.h"

enum { DRAWS = 200, RESET_SPREAD_MS = 400 };

enum {
    CANCELLED = 1,     /* The next rekey cancels the registration. */
    CAPPED = 2,        /* The delay is limited to the period that the server allows for a group reset. */
    RENEWS = 4,        /* If a registration is already required, only one that starts later satisfies it. */
    ENDS_BACK_OFF = 8, /* If a registration is already required, its back-off ends. */
};

/* The delays come from gm_schedule.h. By the third request, GM_REPEAT_MS (10 s) has doubled once. After
 * failed rounds, the delay is between half and all of a back-off that doubles from 2 s. */
static const struct expectation {
    uint64_t earliest_ms, latest_ms; /* the delay of the first request */
    uint64_t third_ms;               /* the shortest delay of the third request in a row */
    unsigned flags;
} expected[] = {
    [GM_REASON_KEYS_EXPIRING] = {0, 0, 0, CANCELLED},
    [GM_REASON_ROUND_FAILED] = {1000, 2000, 4000, CANCELLED},
    [GM_REASON_ADDRESS] = {0, 0, 0, CANCELLED},
    [GM_REASON_CLEARED] = {0, 0, 0, CANCELLED},
    [GM_REASON_BEHIND] = {2000, 3000, 22000, CANCELLED},
    [GM_REASON_SERVER_REQUEST] = {0, 1000, 20000, 0},
    [GM_REASON_TIME_BEHIND] = {0, 30000, 20000, CAPPED},
    [GM_REASON_UNKNOWN_KEY] = {0, 5000, 20000, 0},
    [GM_REASON_REKEY_GAP] = {0, 5000, 20000, RENEWS},
    [GM_REASON_REKEY_CONFLICT] = {0, 5000, 20000, RENEWS},
    [GM_REASON_KEK_DELETED] = {0, 5000, 10000, CAPPED | RENEWS | ENDS_BACK_OFF},
    [GM_REASON_NO_TEK] = {0, 5000, 20000, CAPPED | ENDS_BACK_OFF},
    [GM_REASON_NO_SID] = {0, 5000, 20000, CAPPED},
    [GM_REASON_SIDS_LOW] = {0, 1000, 10000, 0},
    [GM_REASON_SIDS_EXHAUSTED] = {0, 1000, 20000, RENEWS},
    [GM_REASON_SUCCESSOR] = {0, 1000, 20000, RENEWS},
    [GM_REASON_SESSION_DELETED] = {0, 5000, 20000, CAPPED | RENEWS | ENDS_BACK_OFF},
    [GM_REASON_SESSION_FAILED] = {0, 1000, 20000, CAPPED | RENEWS | ENDS_BACK_OFF},
    [GM_REASON_NO_ANSWER] = {0, 0, 20000, RENEWS},
};
_Static_assert(sizeof(expected) / sizeof(expected[0]) == GM_REASON_COUNT, "every reason has a row");

static struct world *idle_member(void)
{
    struct world *w = world_registered(1);
    world_run(w, 10000);
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_TIMER});
    return w;
}

/* Requests a registration, and returns the time until the next round. */
static uint64_t request(struct gm_schedule *schedule, enum gm_reason reason)
{
    if (reason == GM_REASON_BEHIND)
        gm_schedule_await_rekey(schedule, 1, "test");
    else
        gm_schedule_request(schedule, reason, "test");
    return schedule->next_round_ms - schedule->env->now_ms;
}

/* Checks that the random delays fill the range, without changing the schedule. */
static void expect_delays(const struct gm_schedule *schedule, enum gm_reason reason, uint64_t from_ms,
                          uint64_t to_ms)
{
    uint64_t shortest_ms = TIME_NEVER, longest_ms = 0, margin_ms = (to_ms - from_ms) / 10;
    for (int i = 0; i < DRAWS; i++) {
        struct gm_schedule copy = *schedule;
        uint64_t delay_ms = request(&copy, reason);
        shortest_ms = MIN(shortest_ms, delay_ms);
        longest_ms = MAX(longest_ms, delay_ms);
    }
    assert_in_range(shortest_ms, from_ms, from_ms + margin_ms);
    assert_in_range(longest_ms, to_ms - margin_ms, to_ms);
}

static void each_reason_has_its_delay(void **state)
{
    (void)state;
    for (enum gm_reason reason = 0; reason < GM_REASON_COUNT; reason++) {
        const struct expectation *e = &expected[reason];
        struct world *w = idle_member();
        expect_delays(&w->agent.schedule, reason, e->earliest_ms, e->latest_ms);
        w->agent.keys.reset_spread_ms = RESET_SPREAD_MS;
        expect_delays(&w->agent.schedule, reason, e->earliest_ms,
                      e->flags & CAPPED ? RESET_SPREAD_MS : e->latest_ms);
        world_close(w);
    }
}

static void each_reason_has_its_back_off(void **state)
{
    (void)state;
    for (enum gm_reason reason = 0; reason < GM_REASON_COUNT; reason++) {
        const struct expectation *e = &expected[reason];
        struct world *w = idle_member();
        bool fails = reason == GM_REASON_ROUND_FAILED;
        for (int i = 0; i < 2; i++) {
            request(&w->agent.schedule, reason);
            if (!fails)
                gm_schedule_on_registered(&w->agent.schedule, w->now_ms);
        }
        uint64_t spread_ms = fails ? e->third_ms : e->latest_ms - e->earliest_ms;
        expect_delays(&w->agent.schedule, reason, e->third_ms, e->third_ms + spread_ms);
        world_close(w);
    }
}

static void a_rekey_cancels_only_the_expected_reasons(void **state)
{
    (void)state;
    static uint8_t buffer[ISAKMP_MESSAGE_MAX];
    for (enum gm_reason reason = 0; reason < GM_REASON_COUNT; reason++) {
        struct world *w = idle_member();
        struct tek next = world_tek(w, 0x1002, 3600);
        request(&w->agent.schedule, reason);
        world_multicast(w, world_rekey(w, &next, buffer));
        world_run(w, 60000);
        assert_int_equal(w->ks[0].registered, expected[reason].flags & CANCELLED ? 1 : 2);
        world_close(w);
    }
}

static void a_second_reason_may_renew_or_hasten_a_required_registration(void **state)
{
    (void)state;
    for (enum gm_reason reason = GM_REASON_BEHIND; reason < GM_REASON_COUNT; reason++) {
        struct world *w = idle_member();
        struct gm_schedule *schedule = &w->agent.schedule;
        request(schedule, GM_REASON_BEHIND);
        gm_schedule_on_registered(schedule, w->now_ms);
        uint64_t back_off_ms = request(schedule, GM_REASON_BEHIND);
        assert_int_equal(request(schedule, reason) < back_off_ms,
                         (expected[reason].flags & ENDS_BACK_OFF) != 0);
        assert_int_equal(schedule->awaited_seq == 0, (expected[reason].flags & RENEWS) != 0);
        world_close(w);
    }
}

static void no_reason_starts_a_round_right_after_another(void **state)
{
    (void)state;
    for (enum gm_reason reason = 0; reason < GM_REASON_COUNT; reason++) {
        struct world *w = idle_member();
        gm_schedule_on_round_due(&w->agent.schedule, true);
        assert_in_range(request(&w->agent.schedule, reason), GM_ROUND_GAP_MS, GM_GROUP_SPREAD_MS);
        world_close(w);
    }
}

static void a_registration_that_began_before_the_need_causes_no_back_off(void **state)
{
    (void)state;
    struct world *w = idle_member();
    struct gm_schedule *schedule = &w->agent.schedule;
    const uint64_t now_ms = schedule->env->now_ms;
    gm_schedule_request(schedule, GM_REASON_REKEY_GAP, "a rekey was missed");
    gm_schedule_on_registered(schedule, now_ms - 1);
    assert_in_range(schedule->next_round_ms - now_ms, 0, GM_SPREAD_MS);
    world_close(w);
}

/* The restored cluster deletes the old keys after a minute. */
static void group_resets_do_not_delay_the_registration_after_a_restore([[maybe_unused]] void **state)
{
    struct world *w = idle_member();
    for (int i = 0; i < 8; i++) {
        request(&w->agent.schedule, GM_REASON_KEK_DELETED);
        gm_schedule_on_registered(&w->agent.schedule, w->now_ms);
    }
    assert_in_range(request(&w->agent.schedule, GM_REASON_SUCCESSOR), 0, 30000);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_reason_has_its_delay),
        cmocka_unit_test(each_reason_has_its_back_off),
        cmocka_unit_test(a_rekey_cancels_only_the_expected_reasons),
        cmocka_unit_test(a_second_reason_may_renew_or_hasten_a_required_registration),
        cmocka_unit_test(a_registration_that_began_before_the_need_causes_no_back_off),
        cmocka_unit_test(group_resets_do_not_delay_the_registration_after_a_restore),
        cmocka_unit_test(no_reason_starts_a_round_right_after_another),
    };
    world_trace();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
