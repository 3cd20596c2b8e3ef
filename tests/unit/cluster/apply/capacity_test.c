/* One member, or one key, that takes all it can: the others go on having what they need. */
#include "cluster/keys/sender_ids.h"
#include "cluster/state/ks_claim.h"
#include "tests/unit/cluster/keys/keys_fixture.h"

enum { OTHERS = 20, HOUR_MS = 3600000 };

/* Members 1 to OTHERS have a key each; all of 10.2.3.0/24 have one. */
static void set_psk(struct ks *ks, struct prefix peer)
{
    struct command c = {.type = CMD_PSK_SET, .u.psk_set.psk = {.peer = peer, .psk = {40, {1}}}};
    assert_ok(apply(ks, &c));
}

static int setup(void **state)
{
    if (keys_setup_gcm(state) != 0)
        return -1;
    for (uint8_t n = 0; n <= OTHERS; n++)
        set_psk(*state, (struct prefix){addr_v4(10, 2, 2, n), 32});
    set_psk(*state, (struct prefix){addr_v4(10, 2, 3, 0), 24});
    return 0;
}

static err_t come_with(struct ks *ks, uint8_t net, uint8_t n, uint16_t ids, bool gikev2)
{
    const struct group_record *r = &group_of(ks, 1)->record;
    struct addr addr = addr_v4(10, 2, net, n);
    struct command c = {.type = CMD_MEMBER_ADMITTED};
    c.u.member_admitted =
        (struct cmd_member_admitted){.registered = {.group_id = 1,
                                                    .identity = identity_from_addr(&addr),
                                                    .endpoint = {addr, 848},
                                                    .sid_request = ids,
                                                    .offered_generation = r->generation,
                                                    .offered_seq = r->seq},
                                     .proof = PROOF_PSK,
                                     .proof_tag = ks_claim_tag(&ks->state, PROOF_PSK, &addr),
                                     .protocol.gikev2 = gikev2};
    return apply(ks, &c);
}

static err_t come(struct ks *ks, uint8_t net, uint8_t n, uint16_t ids)
{
    return come_with(ks, net, n, ids, false);
}

static void all_join(struct ks *ks)
{
    for (uint8_t n = 1; n <= OTHERS; n++)
        assert_ok(come(ks, 2, n, 1));
}

/* Makes what is due until ms are over; returns how many new beginnings that were. All come to each, and the greedy one all the time. */
static unsigned pass(struct ks *ks, uint64_t ms, uint8_t greedy_net, unsigned greedy_members)
{
    unsigned begun = 0;
    for (uint64_t end_ms = ks->now_ms + ms; ks->now_ms < end_ms; ks->now_ms += 1000) {
        struct rekey_due due;
        struct command c;
        while (keys_due(ks, &due)) {
            assert_int_not_equal(due.old_teks, OLD_TEKS_DELETE_NOW);
            assert_ok(keys_make_as(ks, &due, &c));
            begun += due.kind == REKEY_RESET;
            if (due.kind == REKEY_RESET)
                all_join(ks);
            else if (group_of(ks, 1)->pushing)
                keys_pushed(ks);
        }
        for (unsigned i = 0; i < greedy_members; i++)
            (void)come(ks, greedy_net, (uint8_t)i, MEMBER_SID_MAX);
        if (ks->now_ms / 1000 % 60 == 0) /* each of the others three times in an hour */
            assert_ok(come(ks, 2, 1 + (uint8_t)(ks->now_ms / 60000 % OTHERS), 1));
    }
    return begun;
}

static void one_that_registers_all_the_time_leaves_the_others_theirs(void **state)
{
    struct ks *ks = *state;
    all_join(ks);
    unsigned had = 0;
    while (come(ks, 2, 0, 1) == E_OK)
        assert_true(++had < 256);
    assert_err(ks->result.err, E_AGAIN);
    assert_true(had > 100); /* a branch whose line flaps */
    all_join(ks);           /* once more, all of them */
    assert_err(come(ks, 2, 0, 1), E_AGAIN);
}

static void it_comes_back_with_the_next_beginning(void **state)
{
    struct ks *ks = *state;
    all_join(ks);
    while (come(ks, 2, 0, 1) == E_OK)
        continue;
    struct rekey_due due;
    ks->now_ms += HOUR_MS / 4;
    assert_true(keys_due(ks, &due));
    assert_int_equal(due.kind, REKEY_RESET);
    assert_int_not_equal(due.old_teks, OLD_TEKS_DELETE_NOW);
    struct command c;
    assert_ok(keys_make_as(ks, &due, &c));
    assert_ok(come(ks, 2, 0, 1));
    all_join(ks);
}

/* What is left is more than half, and less than it may take of that. */
static void also_if_it_asks_for_many_at_once(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    all_join(ks);
    for (uint8_t n = 0; n < 27; n++)
        assert_ok(come(ks, 3, n, 1));
    while (come(ks, 2, 0, MEMBER_SID_MAX) == E_OK)
        continue;
    assert_err(ks->result.err, E_AGAIN);
    ks->now_ms += HOUR_MS / 4;
    assert_true(keys_due(ks, &due));
    assert_int_equal(due.kind, REKEY_RESET);
}

static void new_beginnings_for_it_keep_their_distance(void **state)
{
    struct ks *ks = *state;
    all_join(ks);
    assert_true(pass(ks, HOUR_MS, 2, 1) <= 5);
}

/* 250 addresses of one key, each asking for as many ids as one may. */
static void one_key_for_many_does_not_fill_the_group(void **state)
{
    struct ks *ks = *state;
    for (uint8_t n = 1; n <= OTHERS / 2; n++)
        assert_ok(come(ks, 2, n, 1));
    unsigned in = 0;
    for (unsigned i = 0; i < 250; i++)
        in += come(ks, 3, (uint8_t)i, MEMBER_SID_MAX) == E_OK;
    assert_err(ks->result.err, E_LIMIT);
    assert_true(in > 30);
    assert_false(sender_ids_are_crowded(group_of(ks, 1)));
    for (uint8_t n = OTHERS / 2; n <= OTHERS; n++)
        assert_ok(come(ks, 2, n, 1)); /* who has no place yet */
}

static void the_last_quarter_of_places_is_for_who_has_none(void **state)
{
    struct ks *ks = *state;
    struct ks_group *group = ks_state_edit_group(&ks->state, 1);
    group->members.max = 40;
    assert_ok(come(ks, 2, 1, 1));
    unsigned in = 0;
    while (in < 40 && come(ks, 3, (uint8_t)in, 1) == E_OK)
        in++;
    assert_int_equal(in, 29);
    assert_err(ks->result.err, E_LIMIT);
    assert_ok(come(ks, 3, 5, 1)); /* it is in */
    for (uint8_t n = 2; n <= 11; n++)
        assert_ok(come(ks, 2, n, 1));
    assert_err(come(ks, 2, 12, 1), E_FULL);
}

/* One key for all branches: nobody is there to be hurt. */
static void a_group_of_one_key_fills_up(void **state)
{
    struct ks *ks = *state;
    ks_state_edit_group(&ks->state, 1)->members.max = 40;
    for (uint8_t n = 0; n < 40; n++)
        assert_ok(come(ks, 3, n, 1));
    assert_err(come(ks, 3, 40, 1), E_FULL);
}

static const struct ks_group *at_delivery_level(struct ks *ks)
{
    struct command c = {.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = DELIVERY_LEVEL};
    assert_ok(apply(ks, &c));
    return group_of(ks, 1);
}

static void a_reset_has_ids_for_all_members_at_every_size(void **state)
{
    struct ks *ks = *state;
    const struct ks_group *group = at_delivery_level(ks);
    for (unsigned size = 104; size <= sender_ids_capacity(group); size += 4) {
        while (group->members.count < size)
            assert_ok(come(ks, 3, (uint8_t)group->members.count, 1));
        assert_ok(keys_ask(ks, REQUEST_RESET));
        unsigned resets = 0;
        for (int second = 0; second < 150; second++, ks->now_ms += 1000) {
            struct rekey_due due;
            const struct tek_record *tek = timeline_at(group, ks->now_ms).sending;
            uint32_t sent_spi = tek->spi;
            if (!keys_due(ks, &due))
                continue;
            bool resets_now = keys_make(ks).is_reset;
            assert_int_equal(timeline_at(group, ks->now_ms).sending->spi, sent_spi);
            resets += resets_now;
            for (unsigned i = 0; i < size && resets_now; i++) {
                ks->quick = i + 1 < size; /* One comparison with the stored rows covers all members. */
                assert_ok(come(ks, 3, (uint8_t)i, 1));
            }
            if (group->pushing)
                keys_pushed(ks);
        }
        assert_int_equal(resets, 1);
        assert_int_equal(group->record.tek_count, 1);
        assert_int_equal(group->record.teks[0].sid_bits, 8);
    }
    assert_int_equal(group->members.count, 224);
    assert_err(come(ks, 3, 250, 1), E_FULL);
    assert_ok(come(ks, 3, 0, 1));
}

static void a_third_party_member_gets_all_requested_ids_or_none(void **state)
{
    struct ks *ks = *state;
    const struct ks_group *group = at_delivery_level(ks);
    for (uint8_t n = 0; n < 4; n++)
        assert_ok(come(ks, 2, n, 16));
    assert_err(come(ks, 2, 4, 2), E_RANGE);
    assert_ok(come(ks, 2, 4, 1));
    assert_ok(come(ks, 2, 0, 16));
    assert_int_equal(group->ids_held, 65);
}

static const struct ks_group *with_gikev2(struct ks *ks, uint32_t level)
{
    struct command c = {.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = level};
    assert_ok(apply(ks, &c));
    ks->quick = true; /* The stored row does not have the following edit. */
    ks_state_edit_group(&ks->state, 1)->record.config.protocol = GROUP_PROTOCOL_BOTH;
    return group_of(ks, 1);
}

/* RFC 9838 5, note 1 */
static void a_gikev2_receiver_consumes_no_sender_id(void **state)
{
    struct ks *ks = *state;
    const struct ks_group *group = with_gikev2(ks, CLUSTER_LEVEL);
    static const uint16_t requests[] = {0, 2, 0, 0, 1};
    uint64_t next = 0;
    for (size_t i = 0; i < ARRAY_LEN(requests); i++) {
        assert_ok(come_with(ks, 2, 1, requests[i], true));
        assert_int_equal(ks->result.member->record.sid_count, requests[i]);
        assert_int_equal(ks->result.member->record.first_sid, requests[i] != 0 ? next : 0);
        assert_int_equal(group->ids_held, requests[i]);
        next += requests[i];
        assert_int_equal(group->keys.sids.next, next);
    }
    assert_int_equal(ks->result.member->record.draws, 2);
    assert_ok(come(ks, 2, 2, 0)); /* A GDOI member gets one without asking. */
    assert_int_equal(ks->result.member->record.sid_count, 1);
}

static void level_3_allocates_an_id_to_a_receiver_as_its_release_does(void **state)
{
    struct ks *ks = *state;
    const struct ks_group *group = with_gikev2(ks, GIKEV2_LEVEL);
    assert_ok(come_with(ks, 2, 1, 0, true));
    assert_int_equal(ks->result.member->record.sid_count, 1);
    assert_int_equal(group->keys.sids.next, 1);
}

static void a_receiver_that_starts_to_send_leaves_the_ids_that_a_reset_owes(void **state)
{
    struct ks *ks = *state;
    const struct ks_group *group = with_gikev2(ks, CLUSTER_LEVEL);
    all_join(ks);
    assert_ok(come_with(ks, 2, 0, 0, true));
    assert_ok(keys_ask(ks, REQUEST_RESET));
    assert_true(keys_make(ks).is_reset);
    ks_state_edit_group(&ks->state, 1)->keys.sids.next = group->keys.sids.first + 256 - OTHERS;
    assert_err(come_with(ks, 2, 0, 1, true), E_AGAIN);
    all_join(ks);
    assert_ok(come_with(ks, 2, 0, 0, true)); /* No ID is left, and it needs none. */
}

static void a_second_credential_ends_the_exemption_of_a_sole_key(void **state)
{
    struct ks *ks = *state;
    ks_state_edit_group(&ks->state, 1)->members.max = 40;
    for (uint8_t n = 0; n < 35; n++)
        assert_ok(come(ks, 3, n, 1));
    assert_ok(come(ks, 2, 1, 1));
    assert_err(come(ks, 3, 35, 1), E_LIMIT);
    assert_err(come(ks, 3, 36, 1), E_LIMIT);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_reset_has_ids_for_all_members_at_every_size),
        TEST(a_third_party_member_gets_all_requested_ids_or_none),
        TEST(a_gikev2_receiver_consumes_no_sender_id),
        TEST(level_3_allocates_an_id_to_a_receiver_as_its_release_does),
        TEST(a_receiver_that_starts_to_send_leaves_the_ids_that_a_reset_owes),
        TEST(one_that_registers_all_the_time_leaves_the_others_theirs),
        TEST(it_comes_back_with_the_next_beginning),
        TEST(also_if_it_asks_for_many_at_once),
        TEST(new_beginnings_for_it_keep_their_distance),
        TEST(one_key_for_many_does_not_fill_the_group),
        TEST(the_last_quarter_of_places_is_for_who_has_none),
        TEST(a_group_of_one_key_fills_up),
        TEST(a_second_credential_ends_the_exemption_of_a_sole_key),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
