/* Detecting path MTU black holes from echo replies and timeouts.
 *
 * A black hole is a path that drops large packets without reporting its MTU. */
#include "gm-agent/member/echo_probe.h"

#include <string.h>

#include "base/event.h"
#include "base/rng.h"
#include "tests/lib/test.h"

/* The path drops packets that are longer than actual_mtu. The router knows only known_mtu. */
static uint32_t actual_mtu, known_mtu;
static unsigned loss_percent;
static struct echo_probe probe;
static uint64_t now_ms;
static unsigned sent;

static uint32_t get_known_mtu(void *context, size_t target)
{
    (void)context;
    (void)target;
    return known_mtu;
}

static void start_probe(uint32_t mtu)
{
    struct gm_datapath_config config = {.probe = {addr_v4(192, 168, 14, 10)}, .probe_count = 1};
    actual_mtu = mtu;
    known_mtu = 1400;
    loss_percent = 0;
    now_ms = 1000;
    echo_probe_init(&probe, &config, now_ms);
    probe.get_known_mtu = get_known_mtu;
}

static void run(uint64_t ms)
{
    static uint32_t random = 7;
    size_t target;
    uint32_t len;
    uint16_t seq;
    for (uint64_t end = now_ms + ms; now_ms < end; now_ms += 10)
        while (echo_probe_next(&probe, now_ms, &target, &len, &seq)) {
            assert_int_equal(target, 0);
            sent++;
            random = random * 1664525u + 1013904223u; /* This is a linear congruential generator. */
            if (len <= actual_mtu && (random >> 8) % 100 >= loss_percent)
                echo_probe_answer(&probe, target, seq, len, now_ms);
        }
}

static void a_working_path_needs_two_packets_per_round(void **state)
{
    (void)state;
    start_probe(1500);
    sent = 0;
    run(ECHO_PROBE_ROUND_MS - 1000);
    assert_int_equal(probe.targets[0].verdict, ECHO_CLEAR);
    assert_int_equal(sent, 2); /* One packet is short, and the other has the full size. */
    assert_int_equal(probe.targets[0].known_mtu, 1400);
}

static void a_black_hole_is_measured_and_logged_once(void **state)
{
    (void)state;
    for (uint32_t mtu = 100; mtu < 1400; mtu += 97) {
        start_probe(mtu);
        uint64_t before = event_count(EV_PATH_BLACK_HOLE);
        run(3 * (uint64_t)ECHO_PROBE_ROUND_MS);
        assert_int_equal(probe.targets[0].verdict, ECHO_BLACK_HOLE);
        assert_in_range(probe.targets[0].measured_mtu, mtu - ECHO_PROBE_STEP, mtu);
        assert_int_equal(event_count(EV_PATH_BLACK_HOLE), before + 1);
    }
    uint64_t gone = event_count(EV_PATH_BLACK_HOLE_GONE);
    actual_mtu = 1500;
    run(3 * (uint64_t)ECHO_PROBE_ROUND_MS);
    assert_int_equal(probe.targets[0].verdict, ECHO_CLEAR);
    assert_int_equal(event_count(EV_PATH_BLACK_HOLE_GONE), gone + 1);
}

static void a_silent_host_is_not_a_black_hole(void **state)
{
    (void)state;
    start_probe(0);
    uint64_t before = event_count(EV_PATH_BLACK_HOLE);
    sent = 0;
    run(2 * (uint64_t)ECHO_PROBE_ROUND_MS);
    assert_int_equal(probe.targets[0].verdict, ECHO_SILENT);
    assert_in_range(sent, ECHO_PROBE_TRIES, 2 * ECHO_PROBE_TRIES);
    /* A host that fails during a probe does not indicate a black hole either. */
    start_probe(1300);
    run(ECHO_PROBE_STAGGER_MS + 100);
    actual_mtu = 0;
    run(ECHO_PROBE_ROUND_MS / 2);
    assert_int_equal(probe.targets[0].verdict, ECHO_SILENT);
    assert_int_equal(event_count(EV_PATH_BLACK_HOLE), before);
}

static void an_mtu_that_routers_report_is_not_a_black_hole(void **state)
{
    (void)state;
    start_probe(1200);
    run(ECHO_PROBE_STAGGER_MS + 6 * (uint64_t)ECHO_PROBE_WAIT_MS); /* The full-size packet has timed out. */
    known_mtu = 1196;
    run(ECHO_PROBE_ROUND_MS / 2);
    assert_int_equal(probe.targets[0].verdict, ECHO_CLEAR);
    assert_int_equal(probe.targets[0].known_mtu, 1196);
}

static void random_loss_is_not_a_black_hole(void **state)
{
    (void)state;
    start_probe(1500);
    loss_percent = 5;
    uint64_t before = event_count(EV_PATH_BLACK_HOLE);
    run(100 * (uint64_t)ECHO_PROBE_ROUND_MS);
    assert_int_equal(event_count(EV_PATH_BLACK_HOLE), before);
    assert_int_equal(probe.targets[0].verdict, ECHO_CLEAR);
}

static void unrelated_replies_are_ignored(void **state)
{
    size_t target;
    uint32_t len;
    uint16_t seq;
    (void)state;
    start_probe(0);
    now_ms += ECHO_PROBE_STAGGER_MS;
    assert_true(echo_probe_next(&probe, now_ms, &target, &len, &seq));
    echo_probe_answer(&probe, 0, (uint16_t)(seq + 1), len, now_ms);
    echo_probe_answer(&probe, 0, seq, len + 1, now_ms);
    echo_probe_answer(&probe, 1, seq, len, now_ms);
    echo_probe_answer(&probe, GM_PROBE_MAX, seq, len, now_ms);
    assert_false(echo_probe_next(&probe, now_ms, &target, &len, &seq));
    assert_int_equal(probe.targets[0].phase, PROBE_SHORT);
    echo_probe_answer(&probe, 0, seq, len, now_ms);
    assert_int_equal(probe.targets[0].phase, PROBE_FULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_working_path_needs_two_packets_per_round),
        cmocka_unit_test(a_black_hole_is_measured_and_logged_once),
        cmocka_unit_test(a_silent_host_is_not_a_black_hole),
        cmocka_unit_test(an_mtu_that_routers_report_is_not_a_black_hole),
        cmocka_unit_test(random_loss_is_not_a_black_hole),
        cmocka_unit_test(unrelated_replies_are_ignored),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
