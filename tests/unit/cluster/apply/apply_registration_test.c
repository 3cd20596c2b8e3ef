/* Registrations at level 1. An offer is the key generation and sequence number of GROUPKEY-PULL message 2.
 *
 * register_member(ks, g, n) registers member n, at 10.2.2.n, in the group with ID g (apply/ks_fixture.h).
 * push_done() ends a rekey that all but the listed members have acknowledged. */
#include "cluster/keys/key_download.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

static void a_first_registration_creates_the_member(void **state)
{
    struct ks *ks = *state;
    assert_ok(register_member(ks, 1, 7));
    assert_true(ks->result.created);
    const struct member_record *m = member_of(ks, 1, 7);
    assert_non_null(m);
    assert_ptr_equal(&ks->result.member->record, m);
    assert_int_equal(m->registrations, 1);
    assert_int_equal(m->first_ms, start_ms);
    assert_memory_equal(m->key_server, this_node, NODE_ID_LEN);
}

static void an_unknown_group_is_rejected(void **state)
{
    struct ks *ks = *state;
    assert_err(register_with_offer(ks, 9, 1, 1, 0, 0), E_UNKNOWN_GROUP);
    assert_null(ks->result.group);
}

static void a_group_without_keys_rejects_registrations(void **state)
{
    struct ks *ks = *state;
    struct group_config config = test_config("blue", 1);
    assert_ok(set_group(ks, &config));
    assert_err(register_with_offer(ks, 1, 1, 0, 0, 0), E_STATE);
}

static void an_offer_from_before_a_finished_rekey_is_stale(void **state)
{
    struct ks *ks = *state;
    uint32_t generation = group_of(ks, 1)->record.generation;
    assert_ok(rekey(ks, 1, REKEY_TEK));
    assert_ok(push_done(ks, 1, 1, NULL, 0));
    assert_err(register_with_offer(ks, 1, 1, generation, 0, 0), E_STALE);
    assert_null(member_of(ks, 1, 1));
}

static void a_rekey_in_progress_includes_members_with_an_older_offer(void **state)
{
    struct ks *ks = *state;
    uint32_t generation = group_of(ks, 1)->record.generation;
    assert_ok(rekey(ks, 1, REKEY_TEK));
    assert_ok(register_with_offer(ks, 1, 1, generation, 0, 0));     /* Its offer predates the rekey. */
    assert_ok(register_with_offer(ks, 1, 2, generation + 1, 1, 0)); /* Its offer includes the rekey. */
    assert_int_equal(member_of(ks, 1, 1)->seq_base, 0);
    assert_int_equal(member_of(ks, 1, 2)->seq_base, 1);
    struct identity silent = member_id(1);
    assert_ok(push_done(ks, 1, 1, &silent, 1));
    assert_int_equal(member_of(ks, 1, 1)->missed, 1);
    assert_int_equal(member_of(ks, 1, 2)->rekeys_sent, 0);
    assert_int_equal(group_of(ks, 1)->rekey.silent, 1);
    assert_int_equal(group_of(ks, 1)->rekey.acked, 0);
}

static void an_offer_two_generations_old_is_stale_even_during_a_push(void **state)
{
    struct ks *ks = *state;
    uint32_t generation = group_of(ks, 1)->record.generation;
    assert_ok(rekey(ks, 1, REKEY_TEK));
    assert_ok(push_done(ks, 1, 1, NULL, 0));
    assert_ok(rekey(ks, 1, REKEY_TEK));
    assert_err(register_with_offer(ks, 1, 1, generation, 0, 0), E_STALE);
}

static void an_offer_ahead_of_the_group_is_stale(void **state)
{
    struct ks *ks = *state;
    const struct group_record *r = &group_of(ks, 1)->record;
    assert_err(register_with_offer(ks, 1, 1, r->generation + 1, r->seq, 0), E_STALE);
    assert_err(register_with_offer(ks, 1, 1, r->generation, r->seq + 1, 0), E_STALE);
}

static void registering_again_keeps_the_counters_and_updates_the_address(void **state)
{
    struct ks *ks = *state;
    assert_ok(register_member(ks, 1, 1));
    assert_ok(rekey(ks, 1, REKEY_TEK));
    struct identity silent = member_id(1);
    assert_ok(push_done(ks, 1, 1, &silent, 1));
    assert_int_equal(member_of(ks, 1, 1)->missed_in_row, 1);
    ks->now_ms += 60000;
    struct command c = {.type = CMD_MEMBER_REGISTERED};
    const struct group_record *r = &group_of(ks, 1)->record;
    c.u.member_registered = (struct cmd_member_registered){
        .group_id = 1,
        .identity = member_id(1),
        .endpoint = {addr_v4(10, 7, 7, 7), 4848},
        .key_server = {4},
        .offered_generation = r->generation,
        .offered_seq = r->seq,
    };
    assert_ok(apply(ks, &c));
    assert_false(ks->result.created);
    const struct member_record *m = member_of(ks, 1, 1);
    assert_int_equal(m->registrations, 2);
    assert_int_equal(m->missed, 1);
    assert_int_equal(m->missed_in_row, 0);
    assert_int_equal(m->endpoint.port, 4848);
    assert_int_equal(m->key_server[0], 4);
    assert_int_equal(m->first_ms, start_ms);
    assert_int_equal(m->last_ms, start_ms + 60000);
    assert_int_equal(m->seq_base, 1);
}

static int setup_gcm(void **state)
{
    if (ks_setup_ready(state) != 0)
        return -1;
    struct ks *ks = *state;
    struct group_config config = test_config("gcm", 4444);
    config.suite = (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE};
    config.sid_bits = 8;
    return set_group(ks, &config) == E_OK && rekey(ks, 1, REKEY_INITIAL) == E_OK ? 0 : -1;
}

static err_t register_requesting_ids(struct ks *ks, uint8_t n, uint16_t sids)
{
    const struct group_record *r = &group_of(ks, 1)->record;
    return register_with_offer(ks, 1, n, r->generation, r->seq, sids);
}

/* RFC 6054 4: no sender ID is assigned twice, even to a member that registers again. */
static void sender_ids_are_never_assigned_twice(void **state)
{
    struct ks *ks = *state;
    bool assigned[256] = {false};
    /* 32 registrations of 8 IDs each use all 256 IDs. There are 20 members, so 12 register twice. */
    for (uint8_t n = 0; n < 32; n++) {
        assert_ok(register_requesting_ids(ks, n % 20, 8));
        const struct member_record *m = &ks->result.member->record;
        assert_int_equal(m->sid_count, 8);
        for (uint32_t i = 0; i < m->sid_count; i++) {
            assert_true(m->first_sid + i < 256);
            assert_false(assigned[m->first_sid + i]);
            assigned[m->first_sid + i] = true;
        }
    }
    assert_err(register_requesting_ids(ks, 99, 1), E_FULL);
    assert_null(member_of(ks, 1, 99));
    assert_err(register_requesting_ids(ks, 99, 0), E_FULL);
}

/* RFC 6407 3.5: in a counter mode, every member gets one ID, and more on request. */
static void a_member_that_asks_for_no_sender_id_gets_one(void **state)
{
    struct ks *ks = *state;
    assert_ok(register_requesting_ids(ks, 1, 0));
    assert_int_equal(member_of(ks, 1, 1)->sid_count, 1);
    assert_ok(register_requesting_ids(ks, 2, 0));
    assert_int_not_equal(member_of(ks, 1, 2)->first_sid, member_of(ks, 1, 1)->first_sid);
}

static void a_request_for_too_many_sender_ids_allocates_none(void **state)
{
    struct ks *ks = *state;
    assert_err(register_requesting_ids(ks, 1, MEMBER_SID_MAX + 1), E_LIMIT);
    assert_int_equal(group_of(ks, 1)->record.next_sid, 0);
}

static void a_group_without_counter_mode_gives_no_sender_ids(void **state)
{
    struct ks *ks = *state;
    const struct group_record *r = &group_of(ks, 1)->record;
    assert_ok(register_with_offer(ks, 1, 1, r->generation, r->seq, 4));
    assert_int_equal(member_of(ks, 1, 1)->sid_count, 0);
}

static void sender_ids_wait_for_the_rekey_that_changes_their_length(void **state)
{
    struct ks *ks = *state;
    struct group_config config = group_of(ks, 1)->record.config;
    config.sid_bits = 12;
    assert_ok(set_group(ks, &config));
    assert_err(register_requesting_ids(ks, 1, 1), E_STALE);
    struct command c;
    assert_ok(rekey_with_push(ks, 1, REKEY_POLICY, true, &c));
    assert_ok(register_requesting_ids(ks, 1, 1));
    assert_int_equal(member_of(ks, 1, 1)->first_sid, 0);
}

static void a_reset_starts_sender_ids_again_under_a_new_key_only(void **state)
{
    struct ks *ks = *state;
    assert_ok(register_requesting_ids(ks, 1, 4));
    struct command c;
    assert_ok(rekey_with_push(ks, 1, REKEY_TEK, true, &c));
    const struct ks_group *group = group_of(ks, 1);
    assert_int_equal(group->record.sid_epoch, 1);
    assert_int_equal(group->record.next_sid, 0);
    assert_ok(register_requesting_ids(ks, 2, 4));
    assert_int_equal(ks->result.member->record.first_sid, 0);
    /* Member 1 still uses the old TEK with sender ID 0, so member 2 must not receive that TEK. */
    const struct ks_member *second = ks->result.member;
    assert_ok(ks_raise_level(ks, SERVICE_LEVEL));
    struct group_policy policy;
    assert_ok(key_download_build(&ks->state, group, &ks->wrap, second, PEER_FIRST, CONTACT_WHOLE, ks->now_ms,
                                 &policy));
    assert_int_equal(policy.tek_count, 1);
    assert_int_equal(policy.teks[0].spi, c.u.rekey.tek.spi);
    assert_int_equal(policy.sid_count, 4);
    assert_int_equal(policy.sids[3], 3);
    assert_int_equal(policy.sid_bits, 8);
    group_policy_close(&policy);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, ks_setup_group, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_first_registration_creates_the_member),
        TEST(an_unknown_group_is_rejected),
        cmocka_unit_test_setup_teardown(a_group_without_keys_rejects_registrations, ks_setup_ready,
                                        ks_teardown),
        TEST(an_offer_from_before_a_finished_rekey_is_stale),
        TEST(a_rekey_in_progress_includes_members_with_an_older_offer),
        TEST(an_offer_two_generations_old_is_stale_even_during_a_push),
        TEST(an_offer_ahead_of_the_group_is_stale),
        TEST(registering_again_keeps_the_counters_and_updates_the_address),
        cmocka_unit_test_setup_teardown(sender_ids_are_never_assigned_twice, setup_gcm, ks_teardown),
        cmocka_unit_test_setup_teardown(a_member_that_asks_for_no_sender_id_gets_one, setup_gcm, ks_teardown),
        cmocka_unit_test_setup_teardown(a_request_for_too_many_sender_ids_allocates_none, setup_gcm,
                                        ks_teardown),
        TEST(a_group_without_counter_mode_gives_no_sender_ids),
        cmocka_unit_test_setup_teardown(sender_ids_wait_for_the_rekey_that_changes_their_length, setup_gcm,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_reset_starts_sender_ids_again_under_a_new_key_only, setup_gcm,
                                        ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
