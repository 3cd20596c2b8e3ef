#include "server/core/attempts.h"

#include <string.h>

#include "proto/wire/vendor_id.h"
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

static void retransmissions_on_a_slow_link_are_no_failure_once_the_member_reports(void **state)
{
    (void)state;
    struct observation o;
    for (uint64_t round = 1; round <= 6; round++) {
        attempts_step(&table, &peer, ATTEMPT_AUTHENTICATED, round * 10);
        assert_false(is_reported(round * 10, &o));
        if (round <= 3) /* An IKE SA may be opened only for reports. */
            attempts_step(&table, &peer, ATTEMPT_REGISTERED, round * 10);
        attempts_step(&table, &peer, ATTEMPT_RETRANSMITTED, round * 10);
        attempts_step(&table, &peer, ATTEMPT_RETRANSMITTED, round * 10);
        attempts_step(&table, &peer, ATTEMPT_ANSWERED, round * 10);
    }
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

static void an_unanswered_policy_is_reported_until_it_is_answered(void **state)
{
    (void)state;
    struct observation o;
    attempts_offer(&table, &peer, "G1", minute_ms);
    assert_false(is_reported(minute_ms + 11000, &o));
    attempts_offer(&table, &peer, "G1", minute_ms + 12000);
    assert_true(is_reported(minute_ms + 20000, &o));
    assert_int_equal(o.kind, OBSERVED_POLICY_UNANSWERED);
    assert_true(strstr(o.text, "group G1") != NULL && strstr(o.text, "fragments") == NULL);
    attempts_step(&table, &peer, ATTEMPT_LARGE_REPLY, 2 * minute_ms);
    assert_true(is_reported(2 * minute_ms, &o) && strstr(o.text, "fragments") != NULL);
    attempts_step(&table, &peer, ATTEMPT_CONFIRMED, 2 * minute_ms);
    assert_false(is_reported(2 * minute_ms, &o));
}

/* Runs a member in a group with one-hour TEKs, and returns the report after each step. The steps are r (register),
 * k (rekey), and waits: s for 5 s, m for 2 min and w for 26 min. The reports are L (loop), U (unused rekeys) and a dot
 * (none). These timers are too long for router_symptoms.sh. */
static const char *reports(enum peer_level level, const char *steps)
{
    static struct ks_group group;
    static char out[64];
    struct member_record member = {
        .proof = PROOF_PSK, .peer_level = level, .endpoint.addr = peer, .first_ms = 1};
    struct observation o;
    uint64_t now_ms = minute_ms;
    clear(NULL);
    memset(out, 0, sizeof(out));
    group.record =
        (struct group_record){.config = {.name = "G1", .tek_lifetime_s = 3600}, .tek_count = GROUP_TEK_MAX};
    struct tek_record *teks = group.record.teks;
    teks[0] = (struct tek_record){.created_ms = now_ms, .lifetime_s = 3600};
    for (size_t i = 0; steps[i] != '\0'; i++) {
        now_ms += steps[i] == 's'   ? 5000
                  : steps[i] == 'm' ? 2 * minute_ms
                  : steps[i] == 'w' ? 26 * minute_ms
                                    : 1;
        if (steps[i] == 'k') {
            group.record.seq++;
            group.rekey.created_ms = now_ms;
            memmove(teks + 1, teks, (GROUP_TEK_MAX - 1) * sizeof(*teks));
            teks[0].created_ms = now_ms;
            attempts_rekeyed(&table, "G1", now_ms);
        }
        if (steps[i] == 'r') {
            const struct previous_registration previous = {member.last_ms, member.seq_base};
            member.last_ms = now_ms;
            member.seq_base = group.record.seq;
            attempts_repeat(&table, &group, &member, previous, now_ms, now_ms);
        }
        out[i] = ".LU"[is_reported(now_ms, &o) ? 1 + (o.kind == OBSERVED_REKEYS_UNUSED) : 0];
    }
    return out;
}

static void a_loop_is_reported_until_it_stops(void **state)
{
    (void)state;
    assert_string_equal(reports(PEER_FOREIGN, "rsrsrsrskrsmr"), "......LLLLL..");
    assert_string_equal(reports(PEER_FOREIGN, "rmrmrmrmmmm"), "......LLLL.");
    assert_string_equal(reports(PEER_FOREIGN, "rsrsrwrmrmr"), "..........."); /* two reboots, twice */
    assert_string_equal(reports(PEER_LEVEL, "rrrrrrrrrmrrrrrrrrrrsss"), "...................LLL.");
}

static void a_reboot_in_one_group_does_not_hide_a_loop_in_another(void **state)
{
    (void)state;
    static struct ks_group groups[] = {{.record.config.name = "G1"}, {.record.config.name = "G2"}};
    struct member_record member = {.proof = PROOF_PSK, .peer_level = PEER_FOREIGN, .endpoint.addr = peer};
    struct observation o;
    for (size_t i = 0; i < 4; i++) {
        member.last_ms = minute_ms + (5000 * i);
        attempts_repeat(&table, &groups[i > 0], &member,
                        (struct previous_registration){member.last_ms - 5000, 0}, member.last_ms,
                        member.last_ms);
    }
    assert_true(is_reported(member.last_ms, &o));
    assert_string_equal(o.text, "it has registered 4 times in 15 s, in group G2");
}

static void unused_rekeys_are_reported_until_one_is_used(void **state)
{
    (void)state;
    /* Neither another registration nor a rekey is a cure for a router that waits until its key expires. */
    assert_string_equal(reports(PEER_FOREIGN, "rkwrkwrwrkmmw"), "......UUUUUU.");
    /* A router that used to react at once shows its cure sooner. */
    assert_string_equal(reports(PEER_FOREIGN, "rksrksrwrksrwkm"), "......UUUUUUUU.");
    /* With two rekeys in between, only a registration near the expiry counts. */
    assert_string_equal(reports(PEER_FOREIGN, "rkkmrkkmr"), ".........");
    assert_string_equal(reports(PEER_FOREIGN, "rwwkkmmrwkkwmr"), ".............U");
    /* A router that has run for hours reboots twice, with a rekey in between. */
    assert_string_equal(reports(PEER_FOREIGN, "rwwkwwkrkmr"), "...........");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(an_unanswered_policy_is_reported_until_it_is_answered, clear),
        cmocka_unit_test(a_loop_is_reported_until_it_stops),
        cmocka_unit_test_setup(a_reboot_in_one_group_does_not_hide_a_loop_in_another, clear),
        cmocka_unit_test(unused_rekeys_are_reported_until_one_is_used),
        cmocka_unit_test_setup(two_failures_are_reported_for_ten_minutes, clear),
        cmocka_unit_test_setup(a_registration_ends_the_failure_unless_its_reply_is_lost, clear),
        cmocka_unit_test_setup(retransmissions_on_a_slow_link_are_no_failure_once_the_member_reports, clear),
        cmocka_unit_test_setup(other_addresses_do_not_displace_a_peer_that_keeps_failing, clear),
        cmocka_unit_test_setup(a_flood_of_unknown_peers_does_not_hide_a_later_failure, clear),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
