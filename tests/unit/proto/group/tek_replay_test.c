/* tek_replay_test.c - the division of a key's sequence numbers into slots. */
#include "proto/group/tek_replay.h"
#include "tests/lib/test.h"

static uint32_t draw(uint64_t *seed, uint32_t low, uint32_t high)
{
    *seed = *seed * 6364136223846793005u + 1442695040888963407u;
    const uint32_t choice = (uint32_t)(*seed >> 61);
    return choice == 0 ? low : choice == 1 ? high : low + (uint32_t)(*seed >> 24) % (high - low + 1);
}

static void the_numbers_last_for_every_lifetime_and_window(void **state)
{
    (void)state;
    uint64_t seed = 1;
    for (int i = 0; i < 20000; i++) {
        const uint32_t window_ms = draw(&seed, REPLAY_SEQUENCE_WINDOW_MS_MIN, REPLAY_WINDOW_MS_MAX);
        const uint32_t lifetime_s = draw(&seed, 5, window_ms < 60000 ? 86400 : 30 * 86400);
        struct tek_replay terms = tek_replay_plan(REPLAY_IN_SEQUENCE, window_ms, lifetime_s), decoded;
        terms.origin_us = seed >> 20;
        const uint64_t end_us = terms.origin_us + 1000000 * (uint64_t)lifetime_s;
        assert_true(terms.slot_us <= 1000 * window_ms / 8);
        assert_int_equal(tek_replay_floor(&terms, 0), 0);
        assert_true(tek_replay_floor(&terms, end_us) < REPLAY_SEQUENCE_END);
        assert_int_equal(tek_replay_floor(&terms, UINT64_MAX), REPLAY_SEQUENCE_END);
        /* No more than 1% of the numbers are wasted, apart from the reserve and the last minute. */
        assert_true(tek_replay_share_pps(&terms) * 1.01 >= (double)REPLAY_SEQUENCE_END / (lifetime_s + 60));

        uint8_t data[TEK_REPLAY_LEN];
        struct writer w = writer_over(data, sizeof(data));
        tek_replay_write(&w, &terms);
        struct reader r = reader_over(writer_bytes(&w));
        tek_replay_read(&r, &decoded);
        assert_ok(reader_end(&r));
        assert_int_equal(decoded.window_ms, window_ms);
        assert_int_equal(tek_replay_floor(&decoded, end_us), tek_replay_floor(&terms, end_us));
    }
}

static void terms_that_no_data_path_could_follow_are_rejected(void **state)
{
    (void)state;
    static const struct {
        struct tek_replay terms;
        err_t err;
    } cases[] = {
        {{REPLAY_IN_SEQUENCE, 4000, 0, 400000, 19}, E_OK},
        {{REPLAY_IN_SEQUENCE, 4000, 0, 0, 19}, E_RANGE},
        {{REPLAY_IN_SEQUENCE, 4000, 0, 4000000, 19}, E_RANGE},
        {{REPLAY_IN_SEQUENCE, 100000, 0, 400000, 19}, E_RANGE},
        {{REPLAY_IN_SEQUENCE, 4000, 0, 400000, 11}, E_RANGE},
        {{REPLAY_IN_SEQUENCE, 4000, 0, 400000, 32}, E_RANGE},
        {{REPLAY_IN_SEQUENCE, 4000, UINT64_MAX, 400000, 19}, E_RANGE},
        {{REPLAY_IN_IV, 0, 0, 0, 0}, E_RANGE},
        {{REPLAY_OFF, 4000, 0, 0, 0}, E_RANGE},
        {{REPLAY_UNSPECIFIED, 0, 0, 0, 0}, E_RANGE},
        {{REPLAY_IN_SEQUENCE + 1, 4000, 0, 0, 0}, E_UNSUPPORTED},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        uint8_t data[TEK_REPLAY_LEN];
        struct writer w = writer_over(data, sizeof(data));
        struct tek_replay decoded;
        tek_replay_write(&w, &cases[i].terms);
        struct reader r = reader_over(writer_bytes(&w));
        tek_replay_read(&r, &decoded);
        assert_err(reader_end(&r), cases[i].err);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_numbers_last_for_every_lifetime_and_window),
        cmocka_unit_test(terms_that_no_data_path_could_follow_are_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
