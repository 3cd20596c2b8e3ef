/* One member or pre-shared key cannot use up the member slots or sender IDs that other members need. The
 * group has 256 sender IDs. A receiver is a G-IKEv2 member that requests none.
 *
 * Each registration consumes new IDs, and only a group reset frees the old ones. The tests act as the
 * primary, which commits each rekey when it is due. */
#include "cluster/keys/sender_ids.h"
#include "cluster/state/ks_claim.h"
#include "tests/unit/cluster/keys/keys_fixture.h"

/* A member's address is 10.2.NET.N. In the network OWN_KEYS, members 0 to OTHERS have a key each. Member 0 is
 * greedy: it registers as often as it can. The remaining ones are "the others". All addresses in the network
 * SHARED_KEY use one key. */
enum { OWN_KEYS = 2, SHARED_KEY = 3, OTHERS = 20, HOUR_MS = 3600000 };

static void set_psk(struct ks *ks, struct prefix peer)
{
    /* The wrapped key is a placeholder of 40 bytes. */
    struct command c = {.type = CMD_PSK_SET, .u.psk_set.psk = {.peer = peer, .psk = {40, {1}}}};
    assert_ok(apply(ks, &c));
}

static int setup(void **state)
{
    if (keys_setup_gcm(state) != 0)
        return -1;
    for (uint8_t n = 0; n <= (uint8_t)OTHERS; n++)
        set_psk(*state, (struct prefix){addr_v4(10, 2, OWN_KEYS, n), 32});
    set_psk(*state, (struct prefix){addr_v4(10, 2, SHARED_KEY, 0), 24});
    return 0;
}

/* Registers the member at 10.2.net.n, which requests 'ids' sender IDs. */
static err_t admit_with(struct ks *ks, uint8_t net, uint8_t n, uint16_t ids, bool gikev2)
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

static err_t admit(struct ks *ks, uint8_t net, uint8_t n, uint16_t ids)
{
    return admit_with(ks, net, n, ids, false);
}

static void admit_others(struct ks *ks)
{
    for (uint8_t n = 1; n <= (uint8_t)OTHERS; n++)
        assert_ok(admit(ks, OWN_KEYS, n, 1));
}

/* Carries out the rekey schedule for this long, and returns the number of group resets. The other members
 * register after each reset, and the greedy one every second. */
static unsigned count_resets(struct ks *ks, uint64_t ms)
{
    unsigned resets = 0;
    for (uint64_t end_ms = ks->now_ms + ms; ks->now_ms < end_ms; ks->now_ms += 1000) {
        struct rekey_due due;
        struct command c;
        while (is_rekey_due(ks, &due)) {
            assert_int_not_equal(due.old_teks, OLD_TEKS_DELETE_NOW);
            assert_ok(commit_rekey_as(ks, &due, &c));
            resets += due.kind == REKEY_RESET;
            if (due.kind == REKEY_RESET)
                admit_others(ks);
            else if (group_of(ks, 1)->pushing)
                finish_acked_push(ks);
        }
        (void)admit(ks, OWN_KEYS, 0, MEMBER_SID_MAX);
        if (ks->now_ms / 1000 % 60 == 0) /* Each of the others also registers three times an hour. */
            assert_ok(admit(ks, OWN_KEYS, 1 + (uint8_t)(ks->now_ms / 60000 % OTHERS), 1));
    }
    return resets;
}

static void constant_registration_leaves_ids_for_the_others(void **state)
{
    struct ks *ks = *state;
    admit_others(ks);
    unsigned granted = 0;
    while (admit(ks, OWN_KEYS, 0, 1) == E_OK)
        assert_true(++granted < 256);
    assert_err(ks->result.err, E_AGAIN);
    assert_int_equal(ks->result.refusal, CAPACITY_TOO_FREQUENT);
    assert_true(granted > 100); /* That is enough for a branch whose link flaps. */
    admit_others(ks);           /* All others can still register again. */
    assert_err(admit(ks, OWN_KEYS, 0, 1), E_AGAIN);
}

static void a_refused_member_is_admitted_after_the_next_reset(void **state)
{
    struct ks *ks = *state;
    admit_others(ks);
    while (admit(ks, OWN_KEYS, 0, 1) == E_OK)
        continue;
    struct rekey_due due;
    ks->now_ms += HOUR_MS / 4;
    assert_true(is_rekey_due(ks, &due));
    assert_int_equal(due.kind, REKEY_RESET);
    assert_int_not_equal(due.old_teks, OLD_TEKS_DELETE_NOW);
    struct command c;
    assert_ok(commit_rekey_as(ks, &due, &c));
    assert_ok(admit(ks, OWN_KEYS, 0, 1));
    admit_others(ks);
}

/* More than half of the IDs are free, but the greedy member's request would take IDs that are reserved for
 * the other members. */
static void a_refused_request_for_many_ids_also_leads_to_a_reset(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due;
    admit_others(ks);
    /* Another 27 members, 47 in all, increase the number of reserved IDs. */
    for (uint8_t n = 0; n < 27; n++)
        assert_ok(admit(ks, SHARED_KEY, n, 1));
    while (admit(ks, OWN_KEYS, 0, MEMBER_SID_MAX) == E_OK)
        continue;
    assert_err(ks->result.err, E_AGAIN);
    assert_int_equal(ks->result.refusal, CAPACITY_TOO_FREQUENT);
    ks->now_ms += HOUR_MS / 4;
    assert_true(is_rekey_due(ks, &due));
    assert_int_equal(due.kind, REKEY_RESET);
}

static void a_greedy_member_causes_at_most_five_resets_an_hour(void **state)
{
    struct ks *ks = *state;
    admit_others(ks);
    assert_true(count_resets(ks, HOUR_MS) <= 5);
}

/* 250 addresses share one key, and each requests the maximum number of IDs. */
static void a_shared_key_cannot_use_up_the_sender_ids(void **state)
{
    struct ks *ks = *state;
    for (uint8_t n = 1; n <= (uint8_t)(OTHERS / 2); n++)
        assert_ok(admit(ks, OWN_KEYS, n, 1));
    unsigned admitted = 0;
    for (unsigned i = 0; i < 250; i++)
        admitted += admit(ks, SHARED_KEY, (uint8_t)i, MEMBER_SID_MAX) == E_OK;
    assert_err(ks->result.err, E_LIMIT);
    assert_int_equal(ks->result.refusal, CAPACITY_CREDENTIAL_IN_USE);
    /* The shared key is refused once members hold 96 IDs (three eighths). Requests for several IDs are
     * granted only up to 64, so the last 32 IDs go to one member each. */
    assert_true(admitted > 30);
    assert_false(sender_ids_are_crowded(group_of(ks, 1)));
    for (uint8_t n = OTHERS / 2; n <= (uint8_t)OTHERS; n++)
        assert_ok(admit(ks, OWN_KEYS, n, 1)); /* Members with their own keys are still admitted. */
}

static void the_last_quarter_of_the_slots_is_for_unused_credentials(void **state)
{
    struct ks *ks = *state;
    struct ks_group *group = ks_state_mutable_group(&ks->state, 1);
    group->members.max = 40;
    assert_ok(admit(ks, OWN_KEYS, 1, 1));
    unsigned admitted = 0;
    while (admitted < 40 && admit(ks, SHARED_KEY, (uint8_t)admitted, 1) == E_OK)
        admitted++;
    assert_int_equal(admitted, 29); /* With member 1, they fill 30 of the 40 slots. */
    assert_err(ks->result.err, E_LIMIT);
    assert_int_equal(ks->result.refusal, CAPACITY_CREDENTIAL_IN_USE);
    assert_ok(admit(ks, SHARED_KEY, 5, 1)); /* This member has a slot already. */
    /* Ten members with their own keys take the last ten slots. */
    for (uint8_t n = 2; n <= 11; n++)
        assert_ok(admit(ks, OWN_KEYS, n, 1));
    assert_err(admit(ks, OWN_KEYS, 12, 1), E_FULL);
    assert_int_equal(ks->result.refusal, CAPACITY_GROUP_FULL);
}

/* If all members share one key, there is no other credential to reserve slots for. */
static void a_sole_key_may_fill_the_group(void **state)
{
    struct ks *ks = *state;
    ks_state_mutable_group(&ks->state, 1)->members.max = 40;
    for (uint8_t n = 0; n < 40; n++)
        assert_ok(admit(ks, SHARED_KEY, n, 1));
    assert_err(admit(ks, SHARED_KEY, 40, 1), E_FULL);
}

static const struct ks_group *raise_to_delivery_level(struct ks *ks)
{
    assert_ok(ks_raise_level(ks, DELIVERY_LEVEL));
    return group_of(ks, 1);
}

static void a_reset_has_ids_for_all_members_at_every_size(void **state)
{
    struct ks *ks = *state;
    const struct ks_group *group = raise_to_delivery_level(ks);
    /* The sizes run from somewhat less than half of the 256 IDs up to the maximum. */
    for (unsigned size = 104; size <= sender_ids_capacity(group); size += 4) {
        while (group->members.count < size)
            assert_ok(admit(ks, SHARED_KEY, (uint8_t)group->members.count, 1));
        assert_ok(request_keys(ks, REQUEST_RESET));
        unsigned resets = 0;
        for (int second = 0; second < 150; second++, ks->now_ms += 1000) {
            struct rekey_due due;
            const struct tek_record *tek = timeline_at(group, ks->now_ms).sending;
            uint32_t sent_spi = tek->spi;
            if (!is_rekey_due(ks, &due))
                continue;
            bool resets_now = commit_due_rekey(ks).is_reset;
            assert_int_equal(timeline_at(group, ks->now_ms).sending->spi, sent_spi);
            resets += resets_now;
            for (unsigned i = 0; i < size && resets_now; i++) {
                ks->skip_reload_check = i + 1 < size; /* One check at the end covers all members. */
                assert_ok(admit(ks, SHARED_KEY, (uint8_t)i, 1));
            }
            if (group->pushing)
                finish_acked_push(ks);
        }
        assert_int_equal(resets, 1);
        assert_int_equal(group->record.tek_count, 1);
        assert_int_equal(group->record.teks[0].sid_bits, 8);
    }
    assert_int_equal(group->members.count, 224); /* Members may hold seven eighths of the IDs. */
    assert_err(admit(ks, SHARED_KEY, 250, 1), E_FULL);
    assert_int_equal(ks->result.refusal, CAPACITY_NO_FREE_IDS);
    assert_ok(admit(ks, SHARED_KEY, 0, 1));
}

/* Requests for several IDs may take a quarter of all IDs. Beyond that a Quorate member is given only one, but
 * admit() registers another vendor's member, which is refused instead. */
static void a_third_party_member_gets_all_requested_ids_or_none(void **state)
{
    struct ks *ks = *state;
    const struct ks_group *group = raise_to_delivery_level(ks);
    for (uint8_t n = 0; n < 4; n++)
        assert_ok(admit(ks, OWN_KEYS, n, 16));
    assert_err(admit(ks, OWN_KEYS, 4, 2), E_RANGE);
    assert_int_equal(ks->result.refusal, CAPACITY_TOO_MANY_IDS);
    assert_ok(admit(ks, OWN_KEYS, 4, 1));
    assert_ok(admit(ks, OWN_KEYS, 0, 16));
    assert_int_equal(group->ids_held, 65); /* Four members hold 16 each, and one holds 1. */
}

static const struct ks_group *enable_gikev2(struct ks *ks, uint32_t level)
{
    assert_ok(ks_raise_level(ks, level));
    ks->skip_reload_check = true; /* Skip the comparison with the store, which lacks the following edit. */
    ks_state_mutable_group(&ks->state, 1)->record.config.protocol = GROUP_PROTOCOL_BOTH;
    return group_of(ks, 1);
}

/* RFC 9838 5, note 1 */
static void a_gikev2_receiver_consumes_no_sender_id(void **state)
{
    struct ks *ks = *state;
    const struct ks_group *group = enable_gikev2(ks, CLUSTER_LEVEL);
    static const uint16_t requests[] = {0, 2, 0, 0, 1};
    uint64_t next = 0;
    for (size_t i = 0; i < ARRAY_LEN(requests); i++) {
        assert_ok(admit_with(ks, OWN_KEYS, 1, requests[i], true));
        assert_int_equal(ks->result.member->record.sid_count, requests[i]);
        assert_int_equal(ks->result.member->record.first_sid, requests[i] != 0 ? next : 0);
        assert_int_equal(group->ids_held, requests[i]);
        next += requests[i];
        assert_int_equal(group->keys.sids.next, next);
    }
    /* The field counts the registrations that requested IDs. */
    assert_int_equal(ks->result.member->record.draws, 2);
    assert_ok(admit(ks, OWN_KEYS, 2, 0)); /* A GDOI member gets one without asking. */
    assert_int_equal(ks->result.member->record.sid_count, 1);
}

static void level_3_still_allocates_an_id_to_a_receiver(void **state)
{
    struct ks *ks = *state;
    const struct ks_group *group = enable_gikev2(ks, RECEIVERS_LEVEL - 1);
    assert_ok(admit_with(ks, OWN_KEYS, 1, 0, true));
    assert_int_equal(ks->result.member->record.sid_count, 1);
    assert_int_equal(group->keys.sids.next, 1);
}

static void a_receiver_cannot_take_the_ids_that_a_reset_reserves(void **state)
{
    struct ks *ks = *state;
    const struct ks_group *group = enable_gikev2(ks, CLUSTER_LEVEL);
    admit_others(ks);
    assert_ok(admit_with(ks, OWN_KEYS, 0, 0, true));
    assert_ok(request_keys(ks, REQUEST_RESET));
    assert_true(commit_due_rekey(ks).is_reset);
    /* Leave exactly one of the 256 IDs for each of the others. */
    ks_state_mutable_group(&ks->state, 1)->keys.sids.next = group->keys.sids.first + 256 - OTHERS;
    assert_err(admit_with(ks, OWN_KEYS, 0, 1, true), E_AGAIN);
    assert_err(admit(ks, SHARED_KEY, 0, 1), E_AGAIN); /* A new member cannot have them either. */
    assert_int_equal(ks->result.refusal, CAPACITY_IDS_RESERVED);
    admit_others(ks);
    assert_ok(admit_with(ks, OWN_KEYS, 0, 0, true)); /* No ID is left, and a receiver needs none. */
}

static void a_second_credential_ends_the_exemption_of_a_sole_key(void **state)
{
    struct ks *ks = *state;
    ks_state_mutable_group(&ks->state, 1)->members.max = 40;
    /* A sole key may exceed the 30 slots (three quarters) that are open to shared keys. */
    for (uint8_t n = 0; n < 35; n++)
        assert_ok(admit(ks, SHARED_KEY, n, 1));
    assert_ok(admit(ks, OWN_KEYS, 1, 1));
    assert_err(admit(ks, SHARED_KEY, 35, 1), E_LIMIT);
    assert_err(admit(ks, SHARED_KEY, 36, 1), E_LIMIT);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(constant_registration_leaves_ids_for_the_others),
        TEST(a_refused_member_is_admitted_after_the_next_reset),
        TEST(a_refused_request_for_many_ids_also_leads_to_a_reset),
        TEST(a_greedy_member_causes_at_most_five_resets_an_hour),
        TEST(a_shared_key_cannot_use_up_the_sender_ids),
        TEST(the_last_quarter_of_the_slots_is_for_unused_credentials),
        TEST(a_sole_key_may_fill_the_group),
        TEST(a_reset_has_ids_for_all_members_at_every_size),
        TEST(a_third_party_member_gets_all_requested_ids_or_none),
        TEST(a_gikev2_receiver_consumes_no_sender_id),
        TEST(level_3_still_allocates_an_id_to_a_receiver),
        TEST(a_receiver_cannot_take_the_ids_that_a_reset_reserves),
        TEST(a_second_credential_ends_the_exemption_of_a_sole_key),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
