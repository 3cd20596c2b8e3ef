/* Cluster time: a follower tracks the leader's clock, and the clock mark carries it across restarts.
 *
 * The clock mark is a file that records cluster, monotonic and wall time at one instant. The small number
 * after the clock in cluster_clock_follow() and cluster_clock_on_peer_time() identifies the sender. */
#include "cluster/node/clock_mark.h"
#include "cluster/node/cluster_clock.h"

#include <string.h>

#include "tests/lib/test.h"

static const uint64_t epoch_ms = 1800000000000;
enum { HOUR_MS = 3600 * 1000, HEARTBEAT_MS = 150 };

struct clock_pair {
    struct cluster_clock leader, follower;
    uint64_t mono_ms; /* the follower's monotonic clock, which differs from the leader's */
};

static uint64_t leader_mono(const struct clock_pair *clocks)
{
    return clocks->mono_ms + 77777; /* The offset is arbitrary. */
}

static struct clock_pair make_clocks(int64_t follower_offset_ms)
{
    struct clock_pair clocks = {.mono_ms = 5000};
    cluster_clock_open(&clocks.leader, epoch_ms, leader_mono(&clocks));
    cluster_clock_lead(&clocks.leader, leader_mono(&clocks));
    cluster_clock_open(&clocks.follower, epoch_ms + (uint64_t)follower_offset_ms, clocks.mono_ms);
    clocks.follower.trust = CLOCK_SET;
    return clocks;
}

static int64_t follower_ahead_ms(const struct clock_pair *clocks)
{
    return (int64_t)(cluster_clock_now(&clocks->follower, clocks->mono_ms) -
                     cluster_clock_now(&clocks->leader, leader_mono(clocks)));
}

/* Every fourth heartbeat takes 1 ms, and the rest take jitter_ms longer. The follower never steps back. */
static void send_heartbeats(struct clock_pair *clocks, uint64_t duration_ms, uint64_t jitter_ms)
{
    uint64_t end = clocks->mono_ms + duration_ms, last = 0;
    for (unsigned i = 0; clocks->mono_ms < end; i++) {
        uint64_t delay = i % 4 == 1 ? 1 : 1 + jitter_ms;
        uint64_t sent_ms = cluster_clock_now(&clocks->leader, leader_mono(clocks));
        for (uint64_t elapsed_ms = 0; elapsed_ms < HEARTBEAT_MS; elapsed_ms += 10) {
            uint64_t now = cluster_clock_now(&clocks->follower, clocks->mono_ms + elapsed_ms);
            assert_true(now >= last);
            last = now;
        }
        clocks->mono_ms += HEARTBEAT_MS;
        cluster_clock_follow(&clocks->follower, 1, sent_ms + HEARTBEAT_MS - delay, clocks->mono_ms,
                             CLOCK_SET);
    }
}

static void a_follower_that_is_far_behind_adopts_the_leaders_time_at_once(void **state)
{
    (void)state;
    static const int64_t offsets_ms[] = {0, -HOUR_MS, -24 * (int64_t)HOUR_MS};
    for (size_t i = 0; i < ARRAY_LEN(offsets_ms); i++) {
        struct clock_pair clocks = make_clocks(offsets_ms[i]);
        cluster_clock_follow(&clocks.follower, 1, cluster_clock_now(&clocks.leader, leader_mono(&clocks)),
                             clocks.mono_ms, CLOCK_SET);
        assert_true(follower_ahead_ms(&clocks) == 0);
    }
}

/* A former leader can be ahead. Its clock then runs slower until it agrees. */
static void a_follower_that_is_ahead_never_steps_back(void **state)
{
    (void)state;
    struct clock_pair clocks = make_clocks(30000);
    send_heartbeats(&clocks, 300000, 5); /* At a slew rate of 5%, 300 s correct half of the 30 s. */
    assert_true(follower_ahead_ms(&clocks) > 10000 && follower_ahead_ms(&clocks) < 20000);
    send_heartbeats(&clocks, 350000, 5);
    assert_true(follower_ahead_ms(&clocks) <= 0 && follower_ahead_ms(&clocks) >= -5);
}

/* This happens after a reboot with a wrong wall clock. Stepping back is safe, as members see no guess. */
static void a_guessed_time_is_replaced_even_by_an_earlier_one(void **state)
{
    (void)state;
    static const int64_t offsets_ms[] = {HOUR_MS, 700, -700, -HOUR_MS};
    for (size_t i = 0; i < ARRAY_LEN(offsets_ms); i++) {
        struct clock_pair clocks = make_clocks(offsets_ms[i]);
        clocks.follower.trust = CLOCK_GUESS;
        cluster_clock_follow(&clocks.follower, 1, cluster_clock_now(&clocks.leader, leader_mono(&clocks)),
                             clocks.mono_ms, CLOCK_SET);
        assert_true(follower_ahead_ms(&clocks) == 0);
        assert_int_equal(clocks.follower.trust, CLOCK_SET);
        send_heartbeats(&clocks, 3000, 5);
        assert_true(follower_ahead_ms(&clocks) >= -5 && follower_ahead_ms(&clocks) <= 0);
    }
}

/* A clock that kept running is trusted more than a guess, and one that a leader has set is trusted most. */
static void a_clock_inherits_the_trust_of_its_source(void **state)
{
    (void)state;
    struct cluster_clock clock;
    cluster_clock_open(&clock, epoch_ms, 100);
    assert_int_equal(clock.trust, CLOCK_GUESS);
    cluster_clock_follow(&clock, 7, epoch_ms - 3000, 100, CLOCK_KEPT);
    assert_int_equal(clock.trust, CLOCK_KEPT);
    assert_int_equal(cluster_clock_now(&clock, 100), epoch_ms - 3000);
    /* A restarted process may already be serving keys with this clock, so it moves only forward. */
    cluster_clock_follow(&clock, 8, epoch_ms - 2500, 100, CLOCK_SET);
    assert_int_equal(clock.trust, CLOCK_SET);
    assert_int_equal(cluster_clock_now(&clock, 100), epoch_ms - 2500);
    clock.trust = CLOCK_KEPT;
    cluster_clock_follow(&clock, 9, epoch_ms - 2900, 100, CLOCK_SET);
    assert_int_equal(cluster_clock_now(&clock, 100), epoch_ms - 2500);
    cluster_clock_open(&clock, epoch_ms, 100);
    cluster_clock_lead(&clock, 200);
    assert_int_equal(clock.trust, CLOCK_SET);
    assert_int_equal(cluster_clock_now(&clock, 200), epoch_ms + 100);
}

/* Two clocks that kept running can differ, because the servers ran separately or a heartbeat was delayed. */
static void without_a_leader_the_later_of_two_equally_trusted_clocks_wins(void **state)
{
    (void)state;
    struct cluster_clock clock;
    cluster_clock_open(&clock, epoch_ms + HOUR_MS, 100);
    cluster_clock_on_peer_time(&clock, 7, epoch_ms - 1000, 100, CLOCK_GUESS, false);
    assert_int_equal(cluster_clock_now(&clock, 100), epoch_ms + HOUR_MS); /* Another guess is ignored. */
    cluster_clock_on_peer_time(&clock, 7, epoch_ms - 1000, 100, CLOCK_KEPT, false);
    assert_int_equal(cluster_clock_now(&clock, 100), epoch_ms - 1000);
    assert_int_equal(clock.trust, CLOCK_KEPT);
    cluster_clock_on_peer_time(&clock, 8, epoch_ms + 5000, 100, CLOCK_KEPT, false);
    assert_int_equal(cluster_clock_now(&clock, 100), epoch_ms + 5000);
    cluster_clock_on_peer_time(&clock, 7, epoch_ms - 900, 100, CLOCK_KEPT, false); /* It is earlier. */
    assert_int_equal(cluster_clock_now(&clock, 100), epoch_ms + 5000);
    /* This server now leads, but has not set its clock yet. */
    cluster_clock_on_peer_time(&clock, 8, epoch_ms + 5300, 100, CLOCK_KEPT, true);
    assert_int_equal(cluster_clock_now(&clock, 100), epoch_ms + 5300);
    cluster_clock_lead(&clock, 100);
    cluster_clock_on_peer_time(&clock, 9, epoch_ms + 9000, 100, CLOCK_KEPT, false); /* It is less trusted. */
    cluster_clock_on_peer_time(&clock, 9, epoch_ms + 7000, 100, CLOCK_SET, true);   /* There is a leader. */
    assert_int_equal(cluster_clock_now(&clock, 100), epoch_ms + 5300);
    cluster_clock_on_peer_time(&clock, 9, epoch_ms + 9000, 100, CLOCK_SET, false);
    assert_int_equal(cluster_clock_now(&clock, 100), epoch_ms + 9000);
    /* The leader was paused, and this follower was not. */
    cluster_clock_on_peer_time(&clock, 9, epoch_ms + 9000 + CLOCK_STEP_MS, 100, CLOCK_SET, true);
    assert_int_equal(cluster_clock_now(&clock, 100), epoch_ms + 9000 + CLOCK_STEP_MS);
}

static void delayed_heartbeats_do_not_affect_the_clock(void **state)
{
    (void)state;
    struct clock_pair clocks = make_clocks(0);
    send_heartbeats(&clocks, 60000, 400);
    assert_true(follower_ahead_ms(&clocks) >= -20 && follower_ahead_ms(&clocks) <= 0);
    send_heartbeats(&clocks, 60000, 0);
    assert_true(follower_ahead_ms(&clocks) >= -2 && follower_ahead_ms(&clocks) <= 0);
}

static void a_small_offset_is_corrected_gradually_without_a_step_back(void **state)
{
    (void)state;
    struct clock_pair clocks = make_clocks(0);
    send_heartbeats(&clocks, 3000, 0);
    clocks.follower.base_ms += 500; /* The follower has drifted ahead. */
    send_heartbeats(&clocks, 5000, 0);
    assert_true(follower_ahead_ms(&clocks) > 0); /* At a slew rate of 5%, 5 s correct only 250 ms. */
    send_heartbeats(&clocks, 15000, 0);
    assert_true(follower_ahead_ms(&clocks) >= -2 && follower_ahead_ms(&clocks) <= 0);
}

static void a_clock_far_behind_steps_forward(void **state)
{
    (void)state;
    struct clock_pair clocks = make_clocks(0);
    send_heartbeats(&clocks, 3000, 0);
    clocks.follower.base_ms -= HOUR_MS;
    send_heartbeats(&clocks, 2000, 0);
    assert_true(follower_ahead_ms(&clocks) >= -2 && follower_ahead_ms(&clocks) <= 0);
}

/* The new leader's wall clock is an hour behind, and must have no effect. */
static void a_new_leader_continues_from_the_previous_leaders_time(void **state)
{
    (void)state;
    struct clock_pair clocks = make_clocks(-HOUR_MS);
    send_heartbeats(&clocks, 10000, 5);
    uint64_t before_ms = cluster_clock_now(&clocks.leader, leader_mono(&clocks));
    cluster_clock_lead(&clocks.follower, clocks.mono_ms);
    uint64_t after_ms = cluster_clock_now(&clocks.follower, clocks.mono_ms);
    assert_true(after_ms <= before_ms && after_ms + 10 >= before_ms);
    assert_int_equal(cluster_clock_now(&clocks.follower, clocks.mono_ms + 60000), after_ms + 60000);
    /* The previous leader follows the new one without a step. */
    uint64_t old_ms = cluster_clock_now(&clocks.leader, leader_mono(&clocks));
    cluster_clock_follow(&clocks.leader, 2, after_ms, leader_mono(&clocks), CLOCK_SET);
    assert_true(cluster_clock_now(&clocks.leader, leader_mono(&clocks)) == old_ms);
}

static void the_clock_is_never_before_a_committed_time(void **state)
{
    (void)state;
    struct cluster_clock clock;
    cluster_clock_open(&clock, epoch_ms, 100);
    cluster_clock_floor(&clock, epoch_ms - 5, 200);
    assert_int_equal(cluster_clock_now(&clock, 200), epoch_ms + 100);
    cluster_clock_floor(&clock, epoch_ms + 9000, 300);
    assert_int_equal(cluster_clock_now(&clock, 300), epoch_ms + 9000);
    assert_int_equal(cluster_clock_now(&clock, 1300), epoch_ms + 10000);
}

static struct clock_mark mark_of(uint64_t cluster_ms, uint64_t mono_ms, uint64_t wall_ms, uint8_t boot)
{
    struct clock_mark mark = {.cluster_ms = cluster_ms, .mono_ms = mono_ms, .wall_ms = wall_ms};
    memset(mark.boot, boot, sizeof(mark.boot));
    return mark;
}

static void a_restart_without_a_reboot_ignores_steps_of_the_wall_clock(void **state)
{
    (void)state;
    struct clock_mark mark = mark_of(epoch_ms, 1000, epoch_ms + 5, 'a');
    static const int64_t steps[] = {0, HOUR_MS, -HOUR_MS};
    for (size_t i = 0; i < ARRAY_LEN(steps); i++) {
        struct clock_mark now = mark_of(0, 61000, epoch_ms + 60005 + (uint64_t)steps[i], 'a');
        assert_int_equal(clock_mark_resume_ms(0, &mark, &now), epoch_ms + 60000);
        assert_true(clock_mark_is_same_boot(&mark, &now));
    }
}

static void after_a_reboot_the_wall_clock_gives_the_downtime(void **state)
{
    (void)state;
    struct clock_mark mark = mark_of(epoch_ms, 900000, epoch_ms + HOUR_MS, 'a');
    struct clock_mark now = mark_of(0, 2000, epoch_ms + HOUR_MS + 60000, 'b');
    assert_int_equal(clock_mark_resume_ms(0, &mark, &now), epoch_ms + 60000);
    assert_false(clock_mark_is_same_boot(&mark, &now));
    now.wall_ms = epoch_ms; /* The wall clock was set back during the downtime. */
    assert_int_equal(clock_mark_resume_ms(0, &mark, &now), epoch_ms);
    assert_int_equal(clock_mark_resume_ms(epoch_ms + 7, &mark, &now), epoch_ms + 7);
    now.wall_ms = epoch_ms + (uint64_t)5000 * 86400 * 1000; /* This downtime is implausible. */
    assert_int_equal(clock_mark_resume_ms(0, &mark, &now), epoch_ms);
}

static void a_new_cluster_begins_with_the_wall_clock(void **state)
{
    (void)state;
    struct clock_mark now = mark_of(0, 2000, epoch_ms, 'b');
    assert_int_equal(clock_mark_resume_ms(0, NULL, &now), epoch_ms);
    assert_int_equal(clock_mark_resume_ms(epoch_ms + 1, NULL, &now), epoch_ms + 1);
}

static void a_clock_mark_survives_encoding_and_detects_that_it_is_outdated(void **state)
{
    (void)state;
    uint8_t buf[CLOCK_MARK_LEN + 1] = {0};
    struct clock_mark mark = mark_of(epoch_ms, 1000, epoch_ms + 5, 'a'), out;
    struct writer w = writer_over(buf, CLOCK_MARK_LEN);
    clock_mark_encode(&w, &mark);
    assert_ok(writer_end(&w));
    assert_ok(clock_mark_decode(&out, writer_bytes(&w)));
    assert_memory_equal(&out, &mark, sizeof(mark));
    assert_err(clock_mark_decode(&out, (struct bytes){buf, CLOCK_MARK_LEN + 1}), E_TRAILING);
    for (size_t len = 0; len < CLOCK_MARK_LEN; len++)
        assert_int_not_equal(clock_mark_decode(&out, (struct bytes){buf, len}), E_OK);
    buf[0]++;
    assert_err(clock_mark_decode(&out, writer_bytes(&w)), E_BAD_VERSION);
    struct clock_mark later = mark_of(epoch_ms + 500, 1500, epoch_ms + 505, 'a');
    assert_false(clock_mark_is_outdated(&mark, &later));
    later.wall_ms += HOUR_MS;
    assert_true(clock_mark_is_outdated(&mark, &later));
    assert_true(clock_mark_is_outdated(&(struct clock_mark){0}, &mark));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_follower_that_is_far_behind_adopts_the_leaders_time_at_once),
        cmocka_unit_test(a_follower_that_is_ahead_never_steps_back),
        cmocka_unit_test(a_guessed_time_is_replaced_even_by_an_earlier_one),
        cmocka_unit_test(a_clock_inherits_the_trust_of_its_source),
        cmocka_unit_test(without_a_leader_the_later_of_two_equally_trusted_clocks_wins),
        cmocka_unit_test(delayed_heartbeats_do_not_affect_the_clock),
        cmocka_unit_test(a_small_offset_is_corrected_gradually_without_a_step_back),
        cmocka_unit_test(a_clock_far_behind_steps_forward),
        cmocka_unit_test(a_new_leader_continues_from_the_previous_leaders_time),
        cmocka_unit_test(the_clock_is_never_before_a_committed_time),
        cmocka_unit_test(a_restart_without_a_reboot_ignores_steps_of_the_wall_clock),
        cmocka_unit_test(after_a_reboot_the_wall_clock_gives_the_downtime),
        cmocka_unit_test(a_new_cluster_begins_with_the_wall_clock),
        cmocka_unit_test(a_clock_mark_survives_encoding_and_detects_that_it_is_outdated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
