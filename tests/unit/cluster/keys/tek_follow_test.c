/* A group whose traffic keys are made by key servers outside the cluster: the rules of tek_follow.h. */
#include "cluster/keys/key_download.h"
#include "cluster/keys/tek_follow.h"
#include "cluster/keys/tek_runway.h"
#include "cluster/keys/timing.h"
#include "tests/unit/cluster/keys/follow_fixture.h"

static void one_term_follows_another(void **state)
{
    struct ks *ks = *state;
    assert_err(lead(ks, LEADER_OWN, 1), E_STATE); /* it does already */
    assert_err(lead(ks, LEADER_THERE, 2), E_STALE);
    assert_ok(lead(ks, LEADER_THERE, 1));
    assert_true(tek_follow_is_on(group_of(ks, 1)));
    assert_err(lead(ks, LEADER_OWN, 1), E_STALE);
    struct command c = {
        .type = CMD_GROUP_LEADER,
        .u.group_leader = {.group_id = 1, .epoch = ks->state.cluster.coop_epoch + 1, .term = 2}};
    assert_err(apply(ks, &c), E_STALE);
    assert_ok(lead(ks, LEADER_OWN, 2));
    assert_false(tek_follow_is_on(group_of(ks, 1)));
}

static err_t give_away(struct ks *ks, uint32_t term, enum key_leader leader)
{
    struct command c = {.type = CMD_GROUP_LEADER,
                        .u.group_leader = {.group_id = 1,
                                           .epoch = ks->state.cluster.coop_epoch,
                                           .term = term,
                                           .leader = leader,
                                           .why = LEADER_GIVEN,
                                           .source = group_of(ks, 1)->upstream.source}};
    return apply(ks, &c);
}

/* The cluster makes the keys then, and looks whether they come back, until an operator ends that. */
static void who_lost_the_others_may_leave_them(void **state)
{
    struct ks *ks = *state;
    struct command lost = {.type = CMD_GROUP_LEADER,
                           .u.group_leader = {.group_id = 1,
                                              .epoch = ks->state.cluster.coop_epoch,
                                              .term = 2,
                                              .leader = LEADER_OWN,
                                              .why = LEADER_LOST}};
    assert_ok(apply(ks, &lost));
    lost.u.group_leader.term = 3;
    assert_err(apply(ks, &lost), E_STATE);
    assert_ok(lead(ks, LEADER_OWN, 3));
    assert_int_equal(group_of(ks, 1)->upstream.why, LEADER_ASKED);
    assert_err(lead(ks, LEADER_OWN, 4), E_STATE);
}

static void the_role_is_given_away_by_who_has_it(void **state)
{
    struct ks *ks = *state;
    struct command peers = {
        .type = CMD_COOP_SET,
        .u.coop_set = {1, {.priority = 1, .peers = {{{addr_v4(10, 9, 0, 1)}, 1}}, .peer_count = 1}}};
    assert_err(give_away(ks, 1, LEADER_OWN), E_STATE); /* to nobody */
    assert_ok(apply(ks, &peers));
    assert_ok(give_away(ks, 2, LEADER_OWN));
    assert_false(tek_follow_is_on(group_of(ks, 1))); /* until somebody takes it */
    assert_ok(lead(ks, LEADER_ANNOUNCED, 3));
    assert_err(give_away(ks, 4, LEADER_OWN), E_STATE);
    assert_err(give_away(ks, 4, LEADER_THERE), E_STATE);
}

/* U1 */
static void no_key_of_ours_is_committed(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due = {.group_id = 1, .kind = REKEY_TEK, .new_tek = NEW_TEK_PROMPT};
    struct rekey_draft *draft;
    assert_err(build_rekey(&ks->state, &due, &ks->wrap, &ks->rng, ks->now_ms, &draft), E_FOLLOWS);
    struct tek_record tek = theirs(ks, FIRST_SPI, 3000);
    assert_ok(take(ks, &tek, 1));
    assert_ok(build_rekey(&ks->state, &due, &ks->wrap, &ks->rng, ks->now_ms, &draft));
    struct command c;
    static const uint8_t sealed[] = "sealed";
    rekey_draft_command(draft, ks->now_ms, &c);
    c.u.keys_made.rekey.push = BYTES_OF(sealed);
    c.u.keys_made.rekey.tek.spi = FIRST_SPI + 1; /* drawn here */
    assert_err(apply(ks, &c), E_FOLLOWS);
    c.u.keys_made.rekey.tek.spi = FIRST_SPI;
    c.u.keys_made.rekey.tek.key.data[0] ^= 1; /* another key under its SPI */
    assert_err(apply(ks, &c), E_FOLLOWS);
    c.u.keys_made.rekey.tek.key.data[0] ^= 1;
    assert_ok(apply(ks, &c));
    rekey_draft_free(draft);
    assert_int_equal(newest_spi(ks), FIRST_SPI);
}

/* U2 */
static void a_key_of_theirs_is_told_once_it_is_committed(void **state)
{
    struct ks *ks = *state;
    struct group_policy policy;
    struct tek_record tek = theirs(ks, FIRST_SPI, 3000);
    assert_ok(key_download_standard(&ks->state, group_of(ks, 1), &ks->wrap, NULL, ks->now_ms, &policy));
    assert_int_equal(policy.tek_count, 1);
    group_policy_close(&policy);
    assert_ok(take(ks, &tek, 1));
    keys_make(ks);
    assert_ok(key_download_standard(&ks->state, group_of(ks, 1), &ks->wrap, NULL, ks->now_ms, &policy));
    assert_int_equal(policy.tek_count, 2);
    assert_int_equal(policy.teks[1].spi, FIRST_SPI);
    group_policy_close(&policy);
}

/* U3. The first of theirs takes the place of ours soon, the next ones that of their own late. */
static void a_rekey_is_due_for_each_of_theirs(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    uint32_t ours = newest_spi(ks);
    assert_false(keys_due(ks, &due));
    struct tek_record teks[2] = {theirs(ks, FIRST_SPI, 3000)};
    assert_ok(take(ks, teks, 1));
    struct cmd_keys_made made = keys_make(ks);
    assert_int_equal(made.rekey.tek.spi, FIRST_SPI);
    assert_true(made.use_ms < ks->now_ms + 30000);
    assert_false(keys_due(ks, &due)); /* not before all have it */
    keys_pushed(ks);
    deleted(ks, ours);
    ks->now_ms += 2500000;
    teks[1] = theirs(ks, FIRST_SPI + 1, 3600);
    assert_ok(take(ks, teks, 2));
    made = keys_make(ks);
    assert_int_equal(made.rekey.tek.spi, FIRST_SPI + 1);
    assert_int_equal(made.delete_count, 0);
    assert_in_range(tek_end_ms(&teks[0]) - made.use_ms, 10000, 31000);
}

/* U4 */
static void nothing_of_ours_is_made_ahead_or_renewed(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    struct command c = {.type = CMD_RUNWAY_SET,
                        .u.runway_set = {.group_id = 1,
                                         .epoch = ks->state.cluster.coop_epoch,
                                         .generation = group_of(ks, 1)->record.generation,
                                         .policy_version = group_of(ks, 1)->record.policy_version,
                                         .count = 1}};
    c.u.runway_set.teks[0] = theirs(ks, FIRST_SPI, 3600);
    assert_err(apply(ks, &c), E_FOLLOWS);
    assert_err(keys_ask(ks, WISH_REKEY), E_FOLLOWS);
    ks->now_ms += 3599000; /* the end of the last key */
    assert_false(keys_due(ks, &due));
    ks->now_ms += 10000;
    assert_false(keys_due(ks, &due));
    assert_ok(lead(ks, LEADER_OWN, 2));
    assert_true(keys_make(ks).rekey.has_tek);
}

/* What the runway held is told to nobody, also without a quorum (U5). */
static void the_runway_is_empty(void **state)
{
    struct ks *ks = *state;
    struct group_config config = test_config("blue", 3333);
    config.runway = 2;
    assert_ok(set_group(ks, &config));
    struct command c;
    assert_ok(tek_runway_refill(&ks->state, 1, &ks->wrap, &ks->rng, ks->now_ms, &c));
    assert_ok(apply(ks, &c));
    assert_int_equal(group_of(ks, 1)->record.runway_count, 2);
    assert_ok(lead(ks, LEADER_THERE, 1));
    assert_int_equal(group_of(ks, 1)->record.runway_count, 0);
    assert_err(tek_runway_refill(&ks->state, 1, &ks->wrap, &ks->rng, ks->now_ms, &c), E_STATE);
    struct group_policy policy;
    assert_err(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_ENTRIES,
                                  CONTACT_MINORITY, ks->now_ms + 3600000, &policy),
               E_EXPIRED);
}

static void a_rekey_key_goes_out_alone(void **state)
{
    struct ks *ks = *state;
    uint32_t ours = newest_spi(ks);
    struct tek_record tek = theirs(ks, FIRST_SPI, 86000);
    assert_ok(take(ks, &tek, 1));
    keys_make(ks);
    keys_pushed(ks);
    deleted(ks, ours);
    ks->now_ms = timing_kek_renewal_ms(&group_of(ks, 1)->record);
    struct cmd_keys_made made = keys_make(ks);
    assert_true(made.rekey.has_kek);
    assert_false(made.rekey.has_tek);
}

static void somebody_who_is_put_out_gets_no_rekey_any_more(void **state)
{
    struct ks *ks = *state;
    struct tek_record tek = theirs(ks, FIRST_SPI, 3000);
    assert_ok(take(ks, &tek, 1));
    keys_make(ks);
    keys_pushed(ks);
    assert_ok(keys_ask(ks, WISH_BEGIN));
    struct cmd_keys_made made = keys_make(ks);
    assert_true(made.begins);
    assert_false(made.rekey.has_tek);
    assert_int_equal(newest_spi(ks), FIRST_SPI);
    struct rekey_due due;
    assert_false(keys_due(ks, &due));
}

static void a_key_ends_sooner_and_never_later(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    uint32_t ours = newest_spi(ks);
    struct tek_record tek = theirs(ks, FIRST_SPI, 3000);
    assert_ok(take(ks, &tek, 1));
    keys_make(ks);
    keys_pushed(ks);
    deleted(ks, ours);
    tek.lifetime_s = 3001;
    assert_err(take(ks, &tek, 1), E_EXISTS);
    tek.lifetime_s = 2990; /* the rekey had been repeated */
    assert_ok(take(ks, &tek, 1));
    assert_int_equal(tek_end_ms(&group_of(ks, 1)->record.teks[0]), tek.created_ms + 2990000);
    assert_false(keys_due(ks, &due));
}

/* Members there do not read it any more. Members here change soon, and then hear of the old one no more. */
static void what_was_deleted_there_goes_here_as_well(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    uint32_t ours = newest_spi(ks);
    struct tek_record teks[2] = {theirs(ks, FIRST_SPI, 3000)};
    assert_ok(take(ks, teks, 1));
    keys_make(ks);
    keys_pushed(ks);
    deleted(ks, ours);
    teks[0].lifetime_s = 150;
    teks[1] = theirs(ks, FIRST_SPI + 1, 3600);
    struct command c = {.type = CMD_KEYS_TAKEN,
                        .u.keys_taken = {1,
                                         ks->state.cluster.coop_epoch,
                                         1,
                                         {teks[0], teks[1]},
                                         .count = 2,
                                         .gone = {FIRST_SPI},
                                         .gone_count = 1}};
    assert_ok(apply(ks, &c));
    struct cmd_keys_made made = keys_make(ks);
    assert_int_equal(made.rekey.tek.spi, FIRST_SPI + 1);
    assert_int_equal(made.delete_count, 0);
    assert_true(made.use_ms <= ks->now_ms + 30000);
    assert_false(keys_due(ks, &due)); /* not before all have it */
    keys_pushed(ks);
    deleted(ks, FIRST_SPI);
    assert_false(keys_due(ks, &due));
    assert_int_equal(up(ks)->taken_count, 1);
}

/* A registration there says that it is gone, and before that is committed members here hear of its end: nobody is told it again. */
static void what_went_here_meanwhile_does_not_come_back(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    uint32_t ours = newest_spi(ks);
    struct tek_record teks[2] = {theirs(ks, FIRST_SPI, 3000), theirs(ks, FIRST_SPI + 1, 3600)};
    assert_ok(take(ks, teks, 1));
    keys_make(ks);
    keys_pushed(ks);
    deleted(ks, ours);
    struct command c = {.type = CMD_KEYS_TAKEN,
                        .u.keys_taken = {1,
                                         ks->state.cluster.coop_epoch,
                                         1,
                                         {teks[0], teks[1]},
                                         .count = 2,
                                         .gone = {FIRST_SPI},
                                         .gone_count = 1}};
    assert_ok(apply(ks, &c));
    keys_make(ks);
    keys_pushed(ks);
    deleted(ks, FIRST_SPI);
    assert_ok(apply(ks, &c));
    assert_int_equal(up(ks)->taken_count, 1);
    assert_false(keys_due(ks, &due));
}

/* When members there begin to send on it, if they said so. */
static void both_sides_change_together(void **state)
{
    struct ks *ks = *state;
    struct tek_record teks[2] = {theirs(ks, FIRST_SPI, 3000), theirs(ks, FIRST_SPI + 1, 3600)};
    assert_ok(take(ks, teks, 1));
    keys_make(ks);
    keys_pushed(ks);
    struct command c = {
        .type = CMD_KEYS_TAKEN,
        .u.keys_taken = {1, ks->state.cluster.coop_epoch, 1, {teks[0], teks[1]}, {0, ks->now_ms + 70000}, 2}};
    assert_ok(apply(ks, &c));
    assert_int_equal(keys_make(ks).use_ms, ks->now_ms + 70000);
}

static void what_collides_is_refused_whole(void **state)
{
    struct ks *ks = *state;
    struct group_config config = test_config("red", 4444);
    assert_ok(set_group(ks, &config));
    struct rekey_due due;
    struct command c;
    assert_true(keys_due(ks, &due));
    assert_int_equal(due.group_id, 2);
    assert_ok(keys_make_as(ks, &due, &c));
    struct tek_record teks[2] = {theirs(ks, FIRST_SPI, 3000), theirs(ks, c.u.keys_made.rekey.tek.spi, 3000)};
    assert_err(take(ks, teks, 2), E_EXISTS);
    assert_int_equal(up(ks)->taken_count, 0);
    teks[1] = teks[0];
    assert_err(take(ks, teks, 2), E_DUPLICATE);
    assert_ok(take(ks, teks, 1));
    teks[0] = theirs(ks, FIRST_SPI, 3000); /* another key under a known SPI */
    assert_err(take(ks, teks, 1), E_EXISTS);
    teks[0].spi = 255;
    assert_err(take(ks, teks, 1), E_RANGE);
    assert_int_equal(up(ks)->taken_count, 1);
}

static void a_group_without_keys_begins_with_theirs(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    assert_int_equal(keys_raise(ks), 0);
    struct group_config config = test_config("blue", 3333);
    assert_ok(set_group(ks, &config));
    assert_ok(lead(ks, LEADER_THERE, 1));
    assert_false(keys_due(ks, &due));
    struct tek_record teks[2] = {theirs(ks, FIRST_SPI + 1, 4000), theirs(ks, FIRST_SPI, 500)};
    assert_ok(take(ks, teks, 2));
    struct cmd_keys_made made = keys_make(ks);
    assert_int_equal(made.rekey.kind, REKEY_INITIAL);
    assert_int_equal(made.rekey.tek.spi, FIRST_SPI); /* in use there */
    made = keys_make(ks);
    assert_int_equal(made.rekey.tek.spi, FIRST_SPI + 1);
}

/* Whoever is told two that wait sends on the first at once: not while others are still to come, who have neither. */
static void a_second_key_waits_while_members_are_called(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    assert_ok(lead(ks, LEADER_OWN, 2));
    ks->now_ms += 100000;
    assert_ok(keys_ask(ks, WISH_BEGIN));
    assert_true(keys_make(ks).begins);
    uint64_t begun_ms = group_of(ks, 1)->keys.begun_ms;
    assert_true(begun_ms > ks->now_ms + 50000);
    assert_ok(lead(ks, LEADER_THERE, 3));
    struct tek_record teks[2] = {theirs(ks, FIRST_SPI, 1000), theirs(ks, FIRST_SPI + 1, 3000)};
    assert_ok(take(ks, teks, 2));
    struct cmd_keys_made made = keys_make(ks);
    assert_int_equal(made.rekey.tek.spi, FIRST_SPI);
    assert_in_range(made.use_ms, begun_ms, begun_ms + 1000);
    keys_pushed(ks);
    assert_false(keys_due(ks, &due));
    ks->now_ms = made.use_ms;
    made = keys_make(ks);
    assert_int_equal(made.rekey.tek.spi, FIRST_SPI + 1);
    assert_in_range(made.use_ms, ks->now_ms + 15000, ks->now_ms + 1000000);
}

/* Members there may send on it in a moment. */
static void a_second_key_waits_for_nobody_once_members_share_keys(void **state)
{
    struct ks *ks = *state;
    uint32_t ours = newest_spi(ks);
    struct tek_record teks[3] = {theirs(ks, FIRST_SPI, 1000)};
    assert_ok(take(ks, teks, 1));
    keys_make(ks);
    keys_pushed(ks);
    deleted(ks, ours);
    assert_ok(keys_ask(ks, WISH_BEGIN));
    assert_true(keys_make(ks).begins);
    teks[1] = theirs(ks, FIRST_SPI + 1, 2000);
    teks[2] = theirs(ks, FIRST_SPI + 2, 3000);
    assert_ok(take(ks, teks, 3));
    for (uint32_t i = 1; i < 3; i++) {
        assert_int_equal(keys_make(ks).rekey.tek.spi, FIRST_SPI + i);
        keys_pushed(ks);
    }
}

static void counter_modes_do_not_follow(void **state)
{
    assert_err(lead(*state, LEADER_THERE, 1), E_UNSUPPORTED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(one_term_follows_another, keys_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(the_role_is_given_away_by_who_has_it, keys_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(who_lost_the_others_may_leave_them, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(no_key_of_ours_is_committed, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_key_of_theirs_is_told_once_it_is_committed, follow_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_rekey_is_due_for_each_of_theirs, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(nothing_of_ours_is_made_ahead_or_renewed, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(the_runway_is_empty, keys_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_rekey_key_goes_out_alone, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(somebody_who_is_put_out_gets_no_rekey_any_more, follow_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_key_ends_sooner_and_never_later, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(what_was_deleted_there_goes_here_as_well, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(what_went_here_meanwhile_does_not_come_back, follow_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(both_sides_change_together, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(what_collides_is_refused_whole, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_group_without_keys_begins_with_theirs, ks_setup_ready, ks_teardown),
        cmocka_unit_test_setup_teardown(a_second_key_waits_while_members_are_called, follow_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_second_key_waits_for_nobody_once_members_share_keys, follow_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(counter_modes_do_not_follow, keys_setup_gcm, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
