/* anti_replay_test.c - the format of keys that live longer than a day. */
#include "cluster/keys/anti_replay.h"
#include "tests/lib/test.h"

enum { DAY_S = 86400 };

static struct ks_state cluster;
static struct ks_group group;

/* Gives the group a new key under these settings, and returns its format. */
static enum replay_format renew(uint32_t level, uint32_t window_ms, uint32_t lifetime_s)
{
    cluster.level = level;
    group.record.config.replay_window_ms = window_ms;
    group.record.config.tek_lifetime_s = lifetime_s;
    const struct tek_replay terms = anti_replay_plan(&cluster, &group, lifetime_s);
    assert_true(tek_replay_is_valid(&terms));
    group.record.teks[0] = (struct tek_record){.lifetime_s = lifetime_s, .replay = terms};
    group.record.tek_count = 1;
    assert_false(anti_replay_is_outdated(&cluster, &group, &group.record.teks[0]));
    return terms.format;
}

static void long_keys_use_the_sequence_format_if_their_slots_fit_the_window(void **state)
{
    (void)state;
    assert_int_equal(renew(LONG_SEQUENCE_LEVEL, 60000, DAY_S), REPLAY_IN_SEQUENCE);
    assert_int_equal(renew(LONG_SEQUENCE_LEVEL, 60000, 30 * DAY_S), REPLAY_IN_SEQUENCE);
    assert_int_equal(renew(LONG_SEQUENCE_LEVEL, 2000, 10 * DAY_S), REPLAY_IN_SEQUENCE);
    assert_int_equal(renew(LONG_SEQUENCE_LEVEL, 2000, 11 * DAY_S), REPLAY_IN_IV);
    assert_int_equal(renew(LONG_SEQUENCE_LEVEL, 5000, 11 * DAY_S), REPLAY_IN_SEQUENCE);
}

static void an_upgrade_does_not_change_the_format(void **state)
{
    (void)state;
    assert_int_equal(renew(LONG_SEQUENCE_LEVEL - 1, 60000, DAY_S), REPLAY_IN_SEQUENCE);
    assert_int_equal(renew(LONG_SEQUENCE_LEVEL - 1, 60000, 6 * DAY_S), REPLAY_IN_IV);
    assert_int_equal(renew(LONG_SEQUENCE_LEVEL, 60000, 6 * DAY_S), REPLAY_IN_IV);
    assert_int_equal(renew(LONG_SEQUENCE_LEVEL, 59000, 6 * DAY_S), REPLAY_IN_SEQUENCE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(long_keys_use_the_sequence_format_if_their_slots_fit_the_window),
        cmocka_unit_test(an_upgrade_does_not_change_the_format),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
