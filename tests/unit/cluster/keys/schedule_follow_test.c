/* schedule_follow_test.c - a rekey is being retransmitted to a silent member while an upstream TEK waits. */
#include "cluster/keys/schedule_follow.h"
#include "cluster/keys/timing.h"
#include "tests/unit/cluster/keys/follow_fixture.h"

static bool is_urgent(const struct ks *ks)
{
    return schedule_follow_is_urgent(&ks->state, ks->state.groups[0], ks->now_ms);
}

/* Members on both sides send with the first TEK. Two more are prepared. */
static void share_first_tek(struct ks *ks, struct tek_record teks[3])
{
    uint32_t ours = newest_spi(ks);
    teks[0] = upstream_tek(ks, FIRST_SPI, 86400);
    assert_ok(import_teks(ks, teks, 1));
    commit_due_rekey(ks);
    finish_acked_push(ks);
    check_deletion(ks, ours);
    ks->now_ms = timing_kek_renewal_ms(&group_of(ks, 1)->record) - 60000;
    teks[1] = upstream_tek(ks, FIRST_SPI + 1, 88000);
    teks[2] = upstream_tek(ks, FIRST_SPI + 2, 90000);
}

/* Upstream replaces the second TEK with the third before activating it. */
static void replace_second_tek(struct ks *ks, struct tek_record teks[3])
{
    struct command c = {.type = CMD_KEYS_TAKEN,
                        .u.keys_taken = {1, ks->state.cluster.coop_epoch, 1, .count = 3,
                                         .gone = {FIRST_SPI + 1}, .gone_count = 1}};
    teks[1].lifetime_s = 90;
    memcpy(c.u.keys_taken.teks, teks, 3 * sizeof(teks[0]));
    assert_ok(apply(ks, &c));
}

static void a_withdrawn_tek_is_not_retransmitted(void **state)
{
    struct ks *ks = *state;
    struct tek_record teks[3];
    share_first_tek(ks, teks);
    assert_ok(import_teks(ks, teks, 2));
    assert_int_equal(commit_due_rekey(ks).rekey.tek.spi, FIRST_SPI + 1);
    assert_false(is_urgent(ks)); /* No TEK is waiting. */
    replace_second_tek(ks, teks);
    assert_true(is_urgent(ks));
    finish_acked_push(ks);
    struct cmd_keys_made made = commit_due_rekey(ks);
    assert_int_equal(made.rekey.tek.spi, FIRST_SPI + 2);
    assert_int_equal(made.delete_count, 1);
    assert_int_equal(made.deletes[0], FIRST_SPI + 1);
}

/* A member that missed it would register, receive both TEKs and send with this one before the others have
 * it. */
static void a_live_upstream_tek_is_retransmitted(void **state)
{
    struct ks *ks = *state;
    struct tek_record teks[3];
    share_first_tek(ks, teks);
    assert_ok(import_teks(ks, teks, 2));
    commit_due_rekey(ks);
    assert_ok(import_teks(ks, teks, 3));
    assert_false(is_urgent(ks));
}

/* A member that missed the KEK could read no later rekey. */
static void a_rekey_with_a_kek_is_retransmitted(void **state)
{
    struct ks *ks = *state;
    struct tek_record teks[3];
    share_first_tek(ks, teks);
    ks->now_ms += 60000;
    assert_ok(import_teks(ks, teks, 2));
    struct cmd_keys_made made = commit_due_rekey(ks);
    assert_true(made.rekey.has_kek && made.rekey.has_tek);
    replace_second_tek(ks, teks);
    assert_false(is_urgent(ks));
}

/* A member that registered would receive both waiting TEKs, and send with the first before the others have it. */
static void during_a_reset_a_second_waiting_tek_is_held_back_unless_upstream_needs_it(void **state)
{
    struct ks *ks = *state;
    struct tek_record teks[3];
    struct rekey_due due;
    share_first_tek(ks, teks);
    assert_ok(import_teks(ks, teks, 2));
    commit_due_rekey(ks);
    finish_acked_push(ks);
    assert_ok(request_keys(ks, REQUEST_RESET));
    assert_true(commit_due_rekey(ks).is_reset);
    assert_ok(import_teks(ks, teks, 3));
    upstream_of(ks)->taken_use_ms[2] = ks->now_ms + 3600000;
    assert_false(is_rekey_due(ks, &due));
    upstream_of(ks)->taken_use_ms[2] = ks->now_ms + 30000;
    assert_int_equal(commit_due_rekey(ks).rekey.tek.spi, FIRST_SPI + 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_withdrawn_tek_is_not_retransmitted, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_live_upstream_tek_is_retransmitted, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_rekey_with_a_kek_is_retransmitted, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(
            during_a_reset_a_second_waiting_tek_is_held_back_unless_upstream_needs_it, follow_setup,
            ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
