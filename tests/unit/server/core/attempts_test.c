#include "server/core/attempts.h"

#include <string.h>

#include "tests/lib/test.h"

static const uint64_t minute_ms = 60000;

static struct attempts table;
static const struct addr peer = {AF_INET, {10, 1, 13, 2}};

static int clear(void **state)
{
    (void)state;
    memset(&table, 0, sizeof(table));
    return 0;
}

static bool is_reported(uint64_t now_ms, struct observation *out)
{
    for (size_t at = 0; attempts_next(&table, &at, now_ms, out);)
        if (addr_equal(&out->address, &peer))
            return true;
    return false;
}

static void two_failures_are_reported_for_ten_minutes(void **state)
{
    (void)state;
    struct observation o;
    attempts_fail(&table, &peer, OBSERVED_PHASE1, minute_ms, "first");
    assert_false(is_reported(minute_ms, &o));
    attempts_fail(&table, &peer, OBSERVED_WRONG_KEY, 2 * minute_ms, "name\n%d", 2);
    assert_true(is_reported(3 * minute_ms, &o));
    assert_true(o.kind == OBSERVED_WRONG_KEY && o.first_s == 120 && o.age_ms == minute_ms);
    assert_string_equal(o.text, "name?2");
    assert_false(is_reported(12 * minute_ms, &o));
    attempts_fail(&table, &peer, OBSERVED_PHASE1, 13 * minute_ms, "late");
    assert_false(is_reported(13 * minute_ms, &o));
}

static void a_registration_ends_the_failure_unless_its_reply_is_lost(void **state)
{
    (void)state;
    struct observation o;
    attempts_fail(&table, &peer, OBSERVED_BARRED, 1, "barred");
    attempts_fail(&table, &peer, OBSERVED_BARRED, 2, "barred");
    for (uint64_t round = 1; round <= 3; round++) {
        attempts_step(&table, &peer, ATTEMPT_AUTHENTICATED, round * 10);
        attempts_step(&table, &peer, ATTEMPT_REGISTERED, round * 10);
        assert_false(is_reported(round * 10, &o));
        attempts_step(&table, &peer, ATTEMPT_RETRANSMITTED, round * 10);
        attempts_step(&table, &peer, ATTEMPT_RETRANSMITTED, round * 10);
    }
    assert_true(is_reported(40, &o));
    assert_int_equal(o.kind, OBSERVED_REPLY_LOST);
}

static void other_addresses_do_not_displace_a_peer_that_keeps_failing(void **state)
{
    (void)state;
    struct observation o;
    attempts_fail(&table, &peer, OBSERVED_WRONG_KEY, 1, "wrong");
    attempts_fail(&table, &peer, OBSERVED_WRONG_KEY, 2, "wrong");
    for (unsigned i = 0; i < 20 * ATTEMPT_MAX; i++) {
        struct addr other = addr_v4(10, 2, (uint8_t)(i >> 8), (uint8_t)i);
        attempts_step(&table, &other, ATTEMPT_AUTHENTICATED, 3);
        for (unsigned k = 0; k < i % 3; k++)
            attempts_fail(&table, &other, OBSERVED_UNKNOWN_PEER, 3, "unknown");
    }
    assert_true(is_reported(4, &o));
    assert_int_equal(o.kind, OBSERVED_WRONG_KEY);
}

static void a_flood_of_unknown_peers_does_not_hide_a_later_failure(void **state)
{
    (void)state;
    struct observation o;
    for (unsigned i = 0; i < 20 * ATTEMPT_MAX; i++) {
        struct addr other = addr_v4(10, 2, (uint8_t)(i >> 9), (uint8_t)(i >> 1));
        attempts_fail(&table, &other, OBSERVED_UNKNOWN_PEER, 1, "unknown");
    }
    attempts_fail(&table, &peer, OBSERVED_WRONG_KEY, 2, "wrong");
    attempts_fail(&table, &peer, OBSERVED_WRONG_KEY, 3, "wrong");
    assert_true(is_reported(4, &o));
}

static const struct group_config group = {.name = "G1", .tek_lifetime_s = 3600};

static void an_unanswered_policy_is_reported_until_it_is_answered(void **state)
{
    (void)state;
    struct observation o;
    attempts_offer(&table, &peer, &group, "this", minute_ms);
    assert_false(is_reported(minute_ms + 11000, &o));
    attempts_offer(&table, &peer, &group, "that", minute_ms + 12000);
    assert_true(is_reported(minute_ms + 20000, &o));
    assert_int_equal(o.kind, OBSERVED_POLICY_UNANSWERED);
    assert_true(strstr(o.text, "try that in group G1") != NULL && strstr(o.text, "fragments") == NULL);
    attempts_step(&table, &peer, ATTEMPT_LARGE_REPLY, 2 * minute_ms);
    assert_true(is_reported(2 * minute_ms, &o) && strstr(o.text, "fragments") != NULL);
    attempts_step(&table, &peer, ATTEMPT_CONFIRMED, 2 * minute_ms);
    assert_false(is_reported(2 * minute_ms, &o));
}

static void rekeys_are_unused_if_two_in_a_row_end_in_a_registration(void **state)
{
    (void)state;
    static const char first[] = "first", second[] = "second";
    static const struct {
        uint64_t minute;
        const char *advice;
        bool is_reported;
    } steps[] = {{1, first, false},   {100, first, false}, {155, first, true}, {156, second, false},
                 {200, second, true}, {201, NULL, false},  {202, NULL, false}, {203, second, false}};
    struct observation o;
    for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
        for (int retry = 0; retry < 2; retry++)
            attempts_refetch(&table, &peer, &group, (uint32_t)i, steps[i].advice,
                             steps[i].minute * minute_ms);
        assert_int_equal(is_reported((steps[i].minute + 59) * minute_ms, &o), steps[i].is_reported);
        assert_false(is_reported((steps[i].minute + 61) * minute_ms, &o));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(an_unanswered_policy_is_reported_until_it_is_answered, clear),
        cmocka_unit_test_setup(rekeys_are_unused_if_two_in_a_row_end_in_a_registration, clear),
        cmocka_unit_test_setup(two_failures_are_reported_for_ten_minutes, clear),
        cmocka_unit_test_setup(a_registration_ends_the_failure_unless_its_reply_is_lost, clear),
        cmocka_unit_test_setup(other_addresses_do_not_displace_a_peer_that_keeps_failing, clear),
        cmocka_unit_test_setup(a_flood_of_unknown_peers_does_not_hide_a_later_failure, clear),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
