/* tek_follow_test.c - the rules of tek_follow.h, for a group whose TEKs come from external key servers. */
#include "cluster/keys/key_download.h"
#include "cluster/keys/tek_follow.h"
#include "cluster/keys/tek_runway.h"
#include "cluster/keys/timing.h"
#include "tests/unit/cluster/keys/follow_fixture.h"

static void terms_must_be_consecutive(void **state)
{
    struct ks *ks = *state;
    assert_err(set_source(ks, LEADER_OWN, 1), E_STATE); /* It is the key source already. */
    assert_err(set_source(ks, LEADER_THERE, 2), E_STALE);
    assert_ok(set_source(ks, LEADER_THERE, 1));
    assert_true(tek_follow_is_on(group_of(ks, 1)));
    assert_err(set_source(ks, LEADER_OWN, 1), E_STALE);
    struct command c = {
        .type = CMD_GROUP_LEADER,
        .u.group_leader = {.group_id = 1, .epoch = ks->state.cluster.coop_epoch + 1, .term = 2}};
    assert_err(apply(ks, &c), E_STALE);
    assert_ok(set_source(ks, LEADER_OWN, 2));
    assert_false(tek_follow_is_on(group_of(ks, 1)));
}

static err_t hand_over(struct ks *ks, uint32_t term, enum key_leader leader)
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

/* The cluster then generates the keys, and looks for the upstream servers until an operator ends that. */
static void an_operator_can_end_the_search_for_lost_upstream_servers(void **state)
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
    assert_ok(set_source(ks, LEADER_OWN, 3));
    assert_int_equal(group_of(ks, 1)->upstream.why, LEADER_ASKED);
    assert_err(set_source(ks, LEADER_OWN, 4), E_STATE);
}

static void only_the_key_source_can_hand_over_its_role(void **state)
{
    struct ks *ks = *state;
    struct command peers = {
        .type = CMD_COOP_SET,
        .u.coop_set = {1, {.priority = 1, .peers = {{{addr_v4(10, 9, 0, 1)}, 1}}, .peer_count = 1}}};
    assert_err(hand_over(ks, 1, LEADER_OWN), E_STATE); /* It has no peer. */
    assert_ok(apply(ks, &peers));
    assert_ok(hand_over(ks, 2, LEADER_OWN));
    assert_false(tek_follow_is_on(group_of(ks, 1))); /* until a peer takes over */
    assert_ok(set_source(ks, LEADER_ANNOUNCED, 3));
    assert_err(hand_over(ks, 4, LEADER_OWN), E_STATE);
    assert_err(hand_over(ks, 4, LEADER_THERE), E_STATE);
}

/* U1 */
static void no_local_tek_is_committed(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due = {.group_id = 1, .kind = REKEY_TEK, .new_tek = NEW_TEK_PROMPT};
    struct rekey_draft *draft;
    assert_err(build_rekey(&ks->state, &due, &ks->wrap, &ks->rng, ks->now_ms, &draft), E_FOLLOWS);
    struct tek_record tek = upstream_tek(ks, FIRST_SPI, 3000);
    assert_ok(import_teks(ks, &tek, 1));
    assert_ok(build_rekey(&ks->state, &due, &ks->wrap, &ks->rng, ks->now_ms, &draft));
    struct command c;
    static const uint8_t sealed[] = "sealed";
    rekey_draft_command(draft, ks->now_ms, &c);
    c.u.keys_made.rekey.push = BYTES_OF(sealed);
    c.u.keys_made.rekey.tek.spi = FIRST_SPI + 1; /* a local TEK */
    assert_err(apply(ks, &c), E_FOLLOWS);
    c.u.keys_made.rekey.tek.spi = FIRST_SPI;
    c.u.keys_made.rekey.tek.key.data[0] ^= 1; /* a different key with the same SPI */
    assert_err(apply(ks, &c), E_FOLLOWS);
    c.u.keys_made.rekey.tek.key.data[0] ^= 1;
    assert_ok(apply(ks, &c));
    rekey_draft_free(draft);
    assert_int_equal(newest_spi(ks), FIRST_SPI);
}

/* U2 */
static void an_upstream_tek_is_distributed_once_committed(void **state)
{
    struct ks *ks = *state;
    struct group_policy policy;
    struct tek_record tek = upstream_tek(ks, FIRST_SPI, 3000);
    assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE,
                                 ks->now_ms, &policy));
    assert_int_equal(policy.tek_count, 1);
    group_policy_close(&policy);
    assert_ok(import_teks(ks, &tek, 1));
    commit_due_rekey(ks);
    assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE,
                                 ks->now_ms, &policy));
    assert_int_equal(policy.tek_count, 2);
    assert_int_equal(policy.teks[1].spi, FIRST_SPI);
    group_policy_close(&policy);
}

/* U3. The first upstream TEK replaces the local one promptly; later ones are activated like renewals. */
static void a_rekey_is_due_for_each_upstream_tek(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    uint32_t ours = newest_spi(ks);
    assert_false(is_rekey_due(ks, &due));
    struct tek_record teks[2] = {upstream_tek(ks, FIRST_SPI, 3000)};
    assert_ok(import_teks(ks, teks, 1));
    struct cmd_keys_made made = commit_due_rekey(ks);
    assert_int_equal(made.rekey.tek.spi, FIRST_SPI);
    assert_true(made.activate_ms < ks->now_ms + 30000);
    assert_false(is_rekey_due(ks, &due)); /* not before all members have switched */
    finish_acked_push(ks);
    check_deletion(ks, ours);
    ks->now_ms += 2500000;
    teks[1] = upstream_tek(ks, FIRST_SPI + 1, 3600);
    assert_ok(import_teks(ks, teks, 2));
    made = commit_due_rekey(ks);
    assert_int_equal(made.rekey.tek.spi, FIRST_SPI + 1);
    assert_int_equal(made.delete_count, 0);
    assert_in_range(tek_end_ms(&teks[0]) - made.activate_ms, 10000, 31000);
}

/* U4 */
static void no_local_tek_is_pregenerated_or_renewed(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    struct command c = {.type = CMD_RUNWAY_SET,
                        .u.runway_set = {.group_id = 1,
                                         .epoch = ks->state.cluster.coop_epoch,
                                         .generation = group_of(ks, 1)->record.generation,
                                         .policy_version = group_of(ks, 1)->record.policy_version,
                                         .count = 1}};
    c.u.runway_set.teks[0] = upstream_tek(ks, FIRST_SPI, 3600);
    assert_err(apply(ks, &c), E_FOLLOWS);
    assert_err(request_keys(ks, REQUEST_REKEY), E_FOLLOWS);
    ks->now_ms += 3599000; /* the expiry of the last TEK */
    assert_false(is_rekey_due(ks, &due));
    ks->now_ms += 10000;
    assert_false(is_rekey_due(ks, &due));
    assert_ok(set_source(ks, LEADER_OWN, 2));
    assert_true(commit_due_rekey(ks).rekey.has_tek);
}

/* Former runway keys are not distributed, even without a quorum (U5). */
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
    assert_ok(set_source(ks, LEADER_THERE, 1));
    assert_int_equal(group_of(ks, 1)->record.runway_count, 0);
    assert_err(tek_runway_refill(&ks->state, 1, &ks->wrap, &ks->rng, ks->now_ms, &c), E_STATE);
    struct group_policy policy;
    assert_err(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_ENTRIES,
                                  CONTACT_MINORITY, ks->now_ms + 3600000, &policy),
               E_EXPIRED);
}

static void a_kek_is_renewed_without_a_tek(void **state)
{
    struct ks *ks = *state;
    uint32_t ours = newest_spi(ks);
    struct tek_record tek = upstream_tek(ks, FIRST_SPI, 86000);
    assert_ok(import_teks(ks, &tek, 1));
    commit_due_rekey(ks);
    finish_acked_push(ks);
    check_deletion(ks, ours);
    ks->now_ms = timing_kek_renewal_ms(&group_of(ks, 1)->record);
    struct cmd_keys_made made = commit_due_rekey(ks);
    assert_true(made.rekey.has_kek);
    assert_false(made.rekey.has_tek);
}

static void an_evicted_member_gets_no_further_rekeys(void **state)
{
    struct ks *ks = *state;
    struct tek_record tek = upstream_tek(ks, FIRST_SPI, 3000);
    assert_ok(import_teks(ks, &tek, 1));
    commit_due_rekey(ks);
    finish_acked_push(ks);
    assert_ok(request_keys(ks, REQUEST_RESET));
    struct cmd_keys_made made = commit_due_rekey(ks);
    assert_true(made.is_reset);
    assert_false(made.rekey.has_tek);
    assert_int_equal(newest_spi(ks), FIRST_SPI);
    struct rekey_due due;
    assert_false(is_rekey_due(ks, &due));
}

static void a_lifetime_can_shrink_but_not_grow(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    uint32_t ours = newest_spi(ks);
    struct tek_record tek = upstream_tek(ks, FIRST_SPI, 3000);
    assert_ok(import_teks(ks, &tek, 1));
    commit_due_rekey(ks);
    finish_acked_push(ks);
    check_deletion(ks, ours);
    tek.lifetime_s = 3001;
    assert_err(import_teks(ks, &tek, 1), E_EXISTS);
    tek.lifetime_s = 2990; /* The upstream rekey was a retransmission. */
    assert_ok(import_teks(ks, &tek, 1));
    assert_int_equal(tek_end_ms(&group_of(ks, 1)->record.teks[0]), tek.created_ms + 2990000);
    assert_false(is_rekey_due(ks, &due));
}

/* Upstream members can no longer read it, so local members switch promptly and then delete it. */
static void a_tek_deleted_upstream_is_deleted_locally(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    uint32_t ours = newest_spi(ks);
    struct tek_record teks[2] = {upstream_tek(ks, FIRST_SPI, 3000)};
    assert_ok(import_teks(ks, teks, 1));
    commit_due_rekey(ks);
    finish_acked_push(ks);
    check_deletion(ks, ours);
    teks[0].lifetime_s = 150;
    teks[1] = upstream_tek(ks, FIRST_SPI + 1, 3600);
    struct command c = {.type = CMD_KEYS_TAKEN,
                        .u.keys_taken = {1,
                                         ks->state.cluster.coop_epoch,
                                         1,
                                         {teks[0], teks[1]},
                                         .count = 2,
                                         .gone = {FIRST_SPI},
                                         .gone_count = 1}};
    assert_ok(apply(ks, &c));
    struct cmd_keys_made made = commit_due_rekey(ks);
    assert_int_equal(made.rekey.tek.spi, FIRST_SPI + 1);
    assert_int_equal(made.delete_count, 0);
    assert_true(made.activate_ms <= ks->now_ms + 30000);
    assert_false(is_rekey_due(ks, &due)); /* not before all members have switched */
    finish_acked_push(ks);
    check_deletion(ks, FIRST_SPI);
    assert_false(is_rekey_due(ks, &due));
    assert_int_equal(upstream_of(ks)->taken_count, 1);
}

/* The TEK is deleted locally before the import that withdraws it is committed. It is not distributed
 * again. */
static void a_tek_deleted_locally_is_not_imported_again(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    uint32_t ours = newest_spi(ks);
    struct tek_record teks[2] = {upstream_tek(ks, FIRST_SPI, 3000), upstream_tek(ks, FIRST_SPI + 1, 3600)};
    assert_ok(import_teks(ks, teks, 1));
    commit_due_rekey(ks);
    finish_acked_push(ks);
    check_deletion(ks, ours);
    struct command c = {.type = CMD_KEYS_TAKEN,
                        .u.keys_taken = {1,
                                         ks->state.cluster.coop_epoch,
                                         1,
                                         {teks[0], teks[1]},
                                         .count = 2,
                                         .gone = {FIRST_SPI},
                                         .gone_count = 1}};
    assert_ok(apply(ks, &c));
    commit_due_rekey(ks);
    finish_acked_push(ks);
    check_deletion(ks, FIRST_SPI);
    assert_ok(apply(ks, &c));
    assert_int_equal(upstream_of(ks)->taken_count, 1);
    assert_false(is_rekey_due(ks, &due));
}

/* Local members use the upstream activation time, if it is known. */
static void both_sides_switch_together(void **state)
{
    struct ks *ks = *state;
    struct tek_record teks[2] = {upstream_tek(ks, FIRST_SPI, 3000), upstream_tek(ks, FIRST_SPI + 1, 3600)};
    assert_ok(import_teks(ks, teks, 1));
    commit_due_rekey(ks);
    finish_acked_push(ks);
    struct command c = {
        .type = CMD_KEYS_TAKEN,
        .u.keys_taken = {
            1, ks->state.cluster.coop_epoch, 1, {teks[0], teks[1]}, {0, ks->now_ms + 70000}, .count = 2}};
    assert_ok(apply(ks, &c));
    assert_int_equal(commit_due_rekey(ks).activate_ms, ks->now_ms + 70000);
}

static void an_import_with_a_collision_is_rejected_entirely(void **state)
{
    struct ks *ks = *state;
    struct group_config config = test_config("red", 4444);
    assert_ok(set_group(ks, &config));
    struct rekey_due due;
    struct command c;
    assert_true(is_rekey_due(ks, &due));
    assert_int_equal(due.group_id, 2);
    assert_ok(commit_rekey_as(ks, &due, &c));
    struct tek_record teks[2] = {upstream_tek(ks, FIRST_SPI, 3000),
                                 upstream_tek(ks, c.u.keys_made.rekey.tek.spi, 3000)};
    assert_err(import_teks(ks, teks, 2), E_EXISTS);
    assert_int_equal(upstream_of(ks)->taken_count, 0);
    teks[1] = teks[0];
    assert_err(import_teks(ks, teks, 2), E_DUPLICATE);
    assert_ok(import_teks(ks, teks, 1));
    teks[0] = upstream_tek(ks, FIRST_SPI, 3000); /* a different key with a known SPI */
    assert_err(import_teks(ks, teks, 1), E_EXISTS);
    teks[0].spi = 255;
    assert_err(import_teks(ks, teks, 1), E_RANGE);
    assert_int_equal(upstream_of(ks)->taken_count, 1);
}

static void a_group_without_keys_starts_with_the_upstream_teks(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    assert_int_equal(raise_to_keys_level(ks), 0);
    struct group_config config = test_config("blue", 3333);
    assert_ok(set_group(ks, &config));
    assert_ok(set_source(ks, LEADER_THERE, 1));
    assert_false(is_rekey_due(ks, &due));
    struct tek_record teks[2] = {upstream_tek(ks, FIRST_SPI + 1, 4000), upstream_tek(ks, FIRST_SPI, 500)};
    assert_ok(import_teks(ks, teks, 2));
    struct cmd_keys_made made = commit_due_rekey(ks);
    assert_int_equal(made.rekey.kind, REKEY_INITIAL);
    assert_int_equal(made.rekey.tek.spi, FIRST_SPI); /* the active upstream TEK */
    made = commit_due_rekey(ks);
    assert_int_equal(made.rekey.tek.spi, FIRST_SPI + 1);
}

/* A member that receives two pending TEKs sends with the first at once, which members that have yet to
 * register lack. */
static void a_second_tek_waits_during_a_group_reset(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    assert_ok(set_source(ks, LEADER_OWN, 2));
    ks->now_ms += 100000;
    assert_ok(request_keys(ks, REQUEST_RESET));
    assert_true(commit_due_rekey(ks).is_reset);
    uint64_t reset_activate_ms = group_of(ks, 1)->keys.reset_activate_ms;
    assert_true(reset_activate_ms > ks->now_ms + 50000);
    assert_ok(set_source(ks, LEADER_THERE, 3));
    struct tek_record teks[2] = {upstream_tek(ks, FIRST_SPI, 1000), upstream_tek(ks, FIRST_SPI + 1, 3000)};
    assert_ok(import_teks(ks, teks, 2));
    struct cmd_keys_made made = commit_due_rekey(ks);
    assert_int_equal(made.rekey.tek.spi, FIRST_SPI);
    assert_in_range(made.activate_ms, reset_activate_ms, reset_activate_ms + 1000);
    finish_acked_push(ks);
    assert_false(is_rekey_due(ks, &due));
    ks->now_ms = made.activate_ms;
    made = commit_due_rekey(ks);
    assert_int_equal(made.rekey.tek.spi, FIRST_SPI + 1);
    assert_in_range(made.activate_ms, ks->now_ms + 15000, ks->now_ms + 1000000);
}

/* Upstream members may be about to send with it. */
static void a_second_tek_does_not_wait_once_both_sides_share_a_tek(void **state)
{
    struct ks *ks = *state;
    uint32_t ours = newest_spi(ks);
    struct tek_record teks[3] = {upstream_tek(ks, FIRST_SPI, 1000)};
    assert_ok(import_teks(ks, teks, 1));
    commit_due_rekey(ks);
    finish_acked_push(ks);
    check_deletion(ks, ours);
    assert_ok(request_keys(ks, REQUEST_RESET));
    assert_true(commit_due_rekey(ks).is_reset);
    teks[1] = upstream_tek(ks, FIRST_SPI + 1, 2000);
    teks[2] = upstream_tek(ks, FIRST_SPI + 2, 3000);
    assert_ok(import_teks(ks, teks, 3));
    for (uint32_t i = 1; i < 3; i++) {
        assert_int_equal(commit_due_rekey(ks).rekey.tek.spi, FIRST_SPI + i);
        finish_acked_push(ks);
    }
}

static void counter_modes_do_not_follow(void **state)
{
    assert_err(set_source(*state, LEADER_THERE, 1), E_UNSUPPORTED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(terms_must_be_consecutive, keys_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(only_the_key_source_can_hand_over_its_role, keys_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(an_operator_can_end_the_search_for_lost_upstream_servers,
                                        follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(no_local_tek_is_committed, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(an_upstream_tek_is_distributed_once_committed, follow_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_rekey_is_due_for_each_upstream_tek, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(no_local_tek_is_pregenerated_or_renewed, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(the_runway_is_empty, keys_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_kek_is_renewed_without_a_tek, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(an_evicted_member_gets_no_further_rekeys, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_lifetime_can_shrink_but_not_grow, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_tek_deleted_upstream_is_deleted_locally, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_tek_deleted_locally_is_not_imported_again, follow_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(both_sides_switch_together, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(an_import_with_a_collision_is_rejected_entirely, follow_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_group_without_keys_starts_with_the_upstream_teks, ks_setup_ready,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_second_tek_waits_during_a_group_reset, follow_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_second_tek_does_not_wait_once_both_sides_share_a_tek, follow_setup,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(counter_modes_do_not_follow, keys_setup_gcm, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
