/* A member is silent, and a rekey is repeated for it while the next key of other key servers waits (schedule_follow_is_urgent). */
#include "cluster/keys/schedule_follow.h"
#include "cluster/keys/timing.h"
#include "tests/unit/cluster/keys/follow_fixture.h"

static bool hurries(const struct ks *ks)
{
    return schedule_follow_is_urgent(&ks->state, ks->state.groups[0], ks->now_ms);
}

/* Members of both sides send on the first key; two more are to come. */
static void share(struct ks *ks, struct tek_record teks[3])
{
    uint32_t ours = newest_spi(ks);
    teks[0] = theirs(ks, FIRST_SPI, 86400);
    assert_ok(take(ks, teks, 1));
    keys_make(ks);
    keys_pushed(ks);
    deleted(ks, ours);
    ks->now_ms = timing_kek_renewal_ms(&group_of(ks, 1)->record) - 60000;
    teks[1] = theirs(ks, FIRST_SPI + 1, 88000);
    teks[2] = theirs(ks, FIRST_SPI + 2, 90000);
}

/* Somebody asked for the third there, before the turn of the second. */
static void replace(struct ks *ks, struct tek_record teks[3])
{
    struct command c = {.type = CMD_KEYS_TAKEN,
                        .u.keys_taken = {1, ks->state.cluster.coop_epoch, 1, .count = 3,
                                         .gone = {FIRST_SPI + 1}, .gone_count = 1}};
    teks[1].lifetime_s = 90;
    memcpy(c.u.keys_taken.teks, teks, 3 * sizeof(teks[0]));
    assert_ok(apply(ks, &c));
}

static void a_key_that_went_there_is_not_repeated(void **state)
{
    struct ks *ks = *state;
    struct tek_record teks[3];
    share(ks, teks);
    assert_ok(take(ks, teks, 2));
    assert_int_equal(keys_make(ks).rekey.tek.spi, FIRST_SPI + 1);
    assert_false(hurries(ks)); /* nothing waits */
    replace(ks, teks);
    assert_true(hurries(ks));
    keys_pushed(ks);
    struct cmd_keys_made made = keys_make(ks);
    assert_int_equal(made.rekey.tek.spi, FIRST_SPI + 2);
    assert_int_equal(made.delete_count, 1);
    assert_int_equal(made.deletes[0], FIRST_SPI + 1);
}

/* Who registers, as he missed it, would be told both, and send on it before others have it. */
static void a_key_that_lives_there_is(void **state)
{
    struct ks *ks = *state;
    struct tek_record teks[3];
    share(ks, teks);
    assert_ok(take(ks, teks, 2));
    keys_make(ks);
    assert_ok(take(ks, teks, 3));
    assert_false(hurries(ks));
}

/* Who missed that could read none of those behind it. */
static void so_is_what_comes_with_a_rekey_key(void **state)
{
    struct ks *ks = *state;
    struct tek_record teks[3];
    share(ks, teks);
    ks->now_ms += 60000;
    assert_ok(take(ks, teks, 2));
    struct cmd_keys_made made = keys_make(ks);
    assert_true(made.rekey.has_kek && made.rekey.has_tek);
    replace(ks, teks);
    assert_false(hurries(ks));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_key_that_went_there_is_not_repeated, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_key_that_lives_there_is, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(so_is_what_comes_with_a_rekey_key, follow_setup, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
