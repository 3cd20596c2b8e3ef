/* level1_test.c - scheduling, building and sealing rekeys at cluster level 1. */
#include "cluster/keys/key_download.h"
#include "cluster/keys/schedule.h"
#include "cluster/keys/timing.h"
#include "cluster/state/ks_signing.h"

#include "proto/crypto/sign.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

enum { DUE_MAX = 8 };

struct plan {
    struct rekey_due due[DUE_MAX];
    size_t count;
    uint64_t next_ms;
};

static struct plan plan_at(const struct ks *ks, uint64_t now_ms)
{
    struct plan p;
    p.count = schedule_rekeys(&ks->state, now_ms, p.due, DUE_MAX, &p.next_ms);
    return p;
}

static void nothing_is_due_without_a_signing_key(void **state)
{
    struct ks *ks = *state;
    struct command c = {.type = CMD_CLUSTER_INIT};
    assert_ok(apply(ks, &c));
    struct group_config config = test_config("blue", 1);
    assert_ok(set_group(ks, &config));
    struct plan p = plan_at(ks, ks->now_ms);
    assert_int_equal(p.count, 0);
    assert_int_equal(p.next_ms, UINT64_MAX);
    assert_ok(set_signing_key(ks, 1));
    p = plan_at(ks, ks->now_ms);
    assert_int_equal(p.count, 1);
    assert_int_equal(p.due[0].kind, REKEY_INITIAL);
    assert_int_equal(p.due[0].group_id, 1);
}

/* The lead time is 90 s, two retransmissions of 10 s, and 5 s. */
static void a_tek_is_due_exactly_its_lead_time_before_expiry(void **state)
{
    struct ks *ks = *state;
    assert_int_equal(timing_tek_min_lead_s(&group_of(ks, 1)->record.config), 115);
    uint64_t due_ms = start_ms + (3600 - 115) * UINT64_C(1000);
    struct plan p = plan_at(ks, start_ms);
    assert_int_equal(p.count, 0);
    assert_int_equal(p.next_ms, due_ms);
    p = plan_at(ks, due_ms - 1);
    assert_int_equal(p.count, 0);
    assert_int_equal(p.next_ms, due_ms);
    p = plan_at(ks, due_ms);
    assert_int_equal(p.count, 1);
    assert_int_equal(p.due[0].kind, REKEY_TEK);
    assert_int_equal(p.next_ms, UINT64_MAX);
}

static void a_kek_is_due_its_lead_time_before_expiry(void **state)
{
    struct ks *ks = *state;
    const struct group_record *r = &group_of(ks, 1)->record;
    assert_int_equal(kek_end_ms(&r->kek) - timing_kek_renewal_ms(r), 225000);
    /* The TEK is kept fresh, so that only the KEK becomes due. */
    uint64_t due_ms = start_ms + (86400 - 225) * UINT64_C(1000);
    ks->now_ms = due_ms - 1000;
    assert_ok(rekey(ks, 1, REKEY_TEK));
    assert_ok(push_done(ks, 1, 1, NULL, 0));
    struct plan p = plan_at(ks, ks->now_ms);
    assert_int_equal(p.count, 0);
    assert_int_equal(p.next_ms, due_ms);
    p = plan_at(ks, due_ms);
    assert_int_equal(p.due[0].kind, REKEY_KEK);
}

static void the_lead_time_is_at_most_half_the_lifetime(void **state)
{
    (void)state;
    struct group_config config = test_config("short", 1);
    config.tek_lifetime_s = 30;
    assert_int_equal(timing_tek_min_lead_s(&config), 15);
    const struct group_record r = {.config = config, .kek.lifetime_s = 60};
    assert_int_equal(timing_kek_renewal_ms(&r), 30000);
}

static void a_group_that_is_pushing_is_left_out(void **state)
{
    struct ks *ks = *state;
    assert_ok(rekey(ks, 1, REKEY_TEK));
    struct plan p = plan_at(ks, start_ms + 90000 * UINT64_C(1000));
    assert_int_equal(p.count, 0);
    assert_int_equal(p.next_ms, UINT64_MAX);
}

static void an_expired_kek_is_followed_by_initial_keys(void **state)
{
    struct ks *ks = *state;
    struct plan p = plan_at(ks, start_ms + 86400 * UINT64_C(1000));
    assert_int_equal(p.count, 1);
    assert_int_equal(p.due[0].kind, REKEY_INITIAL);
}

static void a_change_that_members_must_know_is_due_at_once(void **state)
{
    struct ks *ks = *state;
    struct group_config config = group_of(ks, 1)->record.config;
    config.selectors[0].protocol = 6;
    assert_ok(set_group(ks, &config));
    struct plan p = plan_at(ks, ks->now_ms);
    assert_int_equal(p.count, 1);
    assert_int_equal(p.due[0].kind, REKEY_POLICY);
    assert_false(p.due[0].level1.sid_reset);
    assert_ok(rekey(ks, 1, REKEY_POLICY));
    assert_ok(push_done(ks, 1, 1, NULL, 0));
    assert_int_equal(plan_at(ks, ks->now_ms).count, 0);
}

static void another_lifetime_waits_for_the_next_keys(void **state)
{
    struct ks *ks = *state;
    struct group_config config = group_of(ks, 1)->record.config;
    config.tek_lifetime_s = 7200;
    assert_ok(set_group(ks, &config));
    struct plan p = plan_at(ks, ks->now_ms);
    assert_int_equal(p.count, 0);
    assert_int_equal(p.next_ms,
                     start_ms + (3600 - 115) * UINT64_C(1000)); /* The TEK keeps its announced lifetime. */
}

static void sender_ids_are_renewed_when_seven_eighths_are_used(void **state)
{
    struct ks *ks = *state;
    struct group_config config = test_config("gcm", 4);
    config.suite = (struct esp_suite){ESP_AES_GCM_16, 128, AUTH_NONE};
    config.sid_bits = 8;
    assert_ok(set_group(ks, &config));
    uint32_t id = ks->result.group_id;
    assert_ok(rekey(ks, id, REKEY_INITIAL));
    struct group_record *r = &ks->state.groups[1]->record;
    r->next_sid = 223;
    uint64_t later = start_ms + 100000;
    assert_int_equal(plan_at(ks, later).count, 0);
    r->next_sid = 224;
    struct plan p = plan_at(ks, later);
    assert_int_equal(p.count, 1);
    assert_int_equal(p.due[0].kind, REKEY_TEK);
    assert_true(p.due[0].level1.sid_reset);
    /* Members that use up the IDs immediately must not cause continuous rekeys. */
    p = plan_at(ks, start_ms + 59999);
    assert_int_equal(p.count, 0);
    assert_int_equal(p.next_ms, start_ms + 60000);
}

static void a_new_sender_id_length_resets_the_ids(void **state)
{
    struct ks *ks = *state;
    struct group_config config = group_of(ks, 1)->record.config;
    config.suite = (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE};
    config.sid_bits = 8;
    assert_ok(set_group(ks, &config));
    struct plan p = plan_at(ks, ks->now_ms);
    assert_int_equal(p.due[0].kind, REKEY_POLICY);
    assert_true(p.due[0].level1.sid_reset);
}

static void rekeys_beyond_the_limit_are_due_at_the_next_call(void **state)
{
    struct ks *ks = *state;
    struct group_config config = test_config("red", 2);
    assert_ok(set_group(ks, &config));
    config = test_config("green", 3);
    assert_ok(set_group(ks, &config));
    struct rekey_due due;
    uint64_t next_ms;
    assert_int_equal(schedule_rekeys(&ks->state, ks->now_ms, &due, 1, &next_ms), 1);
    assert_int_equal(next_ms, ks->now_ms);
}

/* Uses a real signing key, so that a member can open what the primary seals. */
static int setup_signed(void **state)
{
    if (ks_setup(state) != 0)
        return -1;
    struct ks *ks = *state;
    uint8_t priv[SIGN_PRIVATE_MAX], pub[SIGN_PUBLIC_MAX];
    size_t priv_len, pub_len;
    struct command c = {.type = CMD_CLUSTER_INIT, .u.cluster_init.cluster_id = {8}};
    if (apply(ks, &c) != E_OK || elect(ks, 1) != E_OK)
        return -1;
    if (sign_key_make(SIGN_ECDSA_256, 0, priv, &priv_len, pub, &pub_len) != E_OK)
        return -1;
    c = (struct command){.type = CMD_SIGNING_KEY};
    if (ks_signing_seal(&ks->state, &ks->wrap, &ks->rng, SIGN_ECDSA_256, 256, (struct bytes){priv, priv_len},
                        (struct bytes){pub, pub_len}, &c.u.signing_key.key) != E_OK ||
        apply(ks, &c) != E_OK)
        return -1;
    struct group_config config = test_config("blue", 3333);
    return set_group(ks, &config) == E_OK && rekey(ks, 1, REKEY_INITIAL) == E_OK ? 0 : -1;
}

static struct sign_key *open_signing(const struct ks *ks)
{
    uint8_t pkcs8[SIGN_PRIVATE_MAX];
    size_t len;
    struct sign_key *key;
    assert_ok(ks_signing_open(&ks->state, &ks->wrap, ks->state.signing.version, pkcs8, &len));
    assert_ok(sign_key_open((struct bytes){pkcs8, len}, &key));
    return key;
}

static struct rekey_draft *sealed(struct ks *ks, enum rekey_kind kind, bool sid_reset)
{
    struct rekey_due due = {.group_id = 1, .kind = kind, .level1.sid_reset = sid_reset};
    struct rekey_draft *draft;
    assert_ok(build_rekey(&ks->state, &due, &ks->wrap, &ks->rng, ks->now_ms, &draft));
    struct sign_key *key = open_signing(ks);
    rekey_draft_seal(draft, key);
    sign_key_free(key);
    assert_ok(draft->err);
    return draft;
}

static void a_member_opens_the_push_and_finds_the_keys_of_the_command(void **state)
{
    struct ks *ks = *state;
    struct group_policy before, after;
    assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE,
                                 ks->now_ms, &before));
    struct push_member member = {0};
    assert_ok(push_member_open(&member, &before.kek, 0, false));
    static const enum rekey_kind kinds[] = {REKEY_TEK, REKEY_KEK, REKEY_TEK};
    for (uint32_t i = 0; i < ARRAY_LEN(kinds); i++) {
        struct rekey_draft *draft = sealed(ks, kinds[i], false);
        struct command c;
        rekey_draft_command(draft, ks->now_ms, &c);
        assert_ok(apply(ks, &c));
        static struct push_received got;
        static uint8_t plain[ISAKMP_MESSAGE_MAX];
        got = (struct push_received){0};
        assert_ok(push_member_open_message(&member, c.u.rekey.push, plain, &got));
        assert_int_equal(got.seq, i + 1);
        assert_int_equal(got.policy.has_kek, kinds[i] == REKEY_KEK);
        /* A KEK packet has SIG_ALGORITHM_KEY even if members have that key (RFC 6407 5.6.2). */
        assert_int_equal(got.policy.kek.public_len, kinds[i] == REKEY_KEK ? before.kek.public_len : 0);
        assert_ok(push_member_accept(&member, &got));
        /* A registration now delivers the same keys as the rekey. */
        assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE,
                                     ks->now_ms, &after));
        const struct tek *newest = &after.teks[after.tek_count - 1];
        assert_int_equal(got.policy.teks[0].spi, newest->spi);
        assert_true(secret_equal(secret_view(&got.policy.teks[0].key), secret_view(&newest->key)));
        assert_true(
            secret_equal(secret_view(&got.policy.teks[0].integrity), secret_view(&newest->integrity)));
        assert_true(secret_equal(secret_view(&member.kek.iv_key), secret_view(&after.kek.iv_key)));
        push_received_close(&got);
        group_policy_close(&after);
        rekey_draft_free(draft);
        assert_ok(push_done(ks, 1, i + 1, NULL, 0));
    }
    push_member_close(&member);
    group_policy_close(&before);
}

static struct endpoint announced_destination(struct ks *ks)
{
    struct group_policy policy;
    assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE,
                                 ks->now_ms, &policy));
    struct endpoint announced = policy.rekey_dst;
    group_policy_close(&policy);
    return announced;
}

static void a_new_transport_comes_with_a_kek_sent_over_the_old_one(void **state)
{
    struct ks *ks = *state;
    const struct endpoint to_each = {{.family = AF_INET}, 848}, group = {addr_v4(239, 1, 1, 1), 848};
    const struct endpoint *const transports[] = {&to_each, &group, &to_each};
    struct group_config config = group_of(ks, 1)->record.config;
    struct group_policy policy;
    struct push_member member = {0};
    assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE,
                                 ks->now_ms, &policy));
    assert_ok(push_member_open(&member, &policy.kek, 0, false));
    group_policy_close(&policy);
    for (uint32_t i = 1; i < ARRAY_LEN(transports); i++) {
        config.rekey_group = i == 1 ? group : (struct endpoint){0};
        assert_ok(set_group(ks, &config));
        assert_int_equal(plan_at(ks, ks->now_ms).due[0].kind, REKEY_POLICY);
        struct endpoint announced =
            announced_destination(ks); /* A member that registers first receives the rekey. */
        assert_true(endpoint_equal(&announced, transports[i - 1]));
        struct rekey_draft *draft = sealed(ks, REKEY_POLICY, false);
        struct command c;
        rekey_draft_command(draft, ks->now_ms, &c);
        assert_ok(apply(ks, &c));
        static struct push_received got;
        static uint8_t plain[ISAKMP_MESSAGE_MAX];
        got = (struct push_received){0};
        assert_ok(push_member_open_message(&member, c.u.rekey.push, plain, &got));
        assert_true(got.policy.has_kek);
        assert_true(endpoint_equal(&got.policy.rekey_dst, transports[i]));
        assert_ok(push_member_accept(&member, &got));
        push_received_close(&got);
        assert_int_equal(ks_group_push_kek(group_of(ks, 1))->group.addr.family, i == 1 ? 0 : AF_INET);
        announced = announced_destination(ks);
        assert_true(endpoint_equal(&announced, transports[i]));
        rekey_draft_free(draft);
        assert_ok(push_done(ks, 1, i, NULL, 0));
        assert_int_equal(plan_at(ks, ks->now_ms).count, 0);
    }
    push_member_close(&member);
}

static void a_sender_id_reset_makes_members_register_again(void **state)
{
    struct ks *ks = *state;
    struct group_policy before;
    assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE,
                                 ks->now_ms, &before));
    struct push_member member = {0};
    assert_ok(push_member_open(&member, &before.kek, 0, false));
    struct rekey_draft *draft = sealed(ks, REKEY_TEK, true);
    static struct push_received got;
    static uint8_t plain[ISAKMP_MESSAGE_MAX];
    assert_ok(push_member_open_message(&member, (struct bytes){draft->push, draft->push_len}, plain, &got));
    assert_false(got.has_policy);
    assert_int_equal(got.delete_count, 1);
    assert_true(got.deletes[0].all);
    push_received_close(&got);
    rekey_draft_free(draft);
    push_member_close(&member);
    group_policy_close(&before);
}

static void spis_are_usable_and_distinct(void **state)
{
    struct ks *ks = *state;
    for (int i = 0; i < 200; i++) {
        struct rekey_due due = {.group_id = 1, .kind = REKEY_KEK};
        struct rekey_draft *draft;
        assert_ok(build_rekey(&ks->state, &due, &ks->wrap, &ks->rng, ks->now_ms, &draft));
        assert_true(draft->command.tek.spi >= 256); /* RFC 4303 2.1 */
        assert_int_not_equal(draft->command.tek.spi, group_of(ks, 1)->record.teks[0].spi);
        assert_false(cookie_is_zero(draft->command.kek.spi));
        rekey_draft_free(draft);
    }
}

static void every_failed_allocation_of_a_draft_is_survived(void **state)
{
    struct ks *ks = *state;
    struct rekey_due due = {.group_id = 1, .kind = REKEY_KEK};
    heap_fault_after(0);
    struct rekey_draft *draft;
    err_t err = build_rekey(&ks->state, &due, &ks->wrap, &ks->rng, ks->now_ms, &draft);
    assert_true(heap_fault_hit());
    heap_fault_after(-1);
    assert_err(err, E_NO_MEMORY);
    assert_null(draft);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(nothing_is_due_without_a_signing_key, ks_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(a_tek_is_due_exactly_its_lead_time_before_expiry, ks_setup_group,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_kek_is_due_its_lead_time_before_expiry, ks_setup_group,
                                        ks_teardown),
        cmocka_unit_test(the_lead_time_is_at_most_half_the_lifetime),
        cmocka_unit_test_setup_teardown(a_group_that_is_pushing_is_left_out, ks_setup_group, ks_teardown),
        cmocka_unit_test_setup_teardown(an_expired_kek_is_followed_by_initial_keys, ks_setup_group,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_change_that_members_must_know_is_due_at_once, ks_setup_group,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(another_lifetime_waits_for_the_next_keys, ks_setup_group,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(sender_ids_are_renewed_when_seven_eighths_are_used, ks_setup_group,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_new_sender_id_length_resets_the_ids, ks_setup_group, ks_teardown),
        cmocka_unit_test_setup_teardown(rekeys_beyond_the_limit_are_due_at_the_next_call, ks_setup_group,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_member_opens_the_push_and_finds_the_keys_of_the_command,
                                        setup_signed, ks_teardown),
        cmocka_unit_test_setup_teardown(a_new_transport_comes_with_a_kek_sent_over_the_old_one, setup_signed,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(a_sender_id_reset_makes_members_register_again, setup_signed,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(spis_are_usable_and_distinct, ks_setup_group, ks_teardown),
        cmocka_unit_test_setup_teardown(every_failed_allocation_of_a_draft_is_survived, ks_setup_group,
                                        ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
