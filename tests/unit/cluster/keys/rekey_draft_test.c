/* rekey_draft_test.c - what a member finds in a sealed rekey. */
#include "cluster/keys/key_download.h"
#include "cluster/state/ks_signing.h"
#include "proto/crypto/sign.h"
#include "tests/unit/cluster/keys/keys_fixture.h"

/* Uses a real signing key, so that a member can open what the primary seals. */
static int setup_signed(void **state)
{
    if (ks_setup(state) != 0)
        return -1;
    struct ks *ks = *state;
    uint8_t priv[SIGN_PRIVATE_MAX], pub[SIGN_PUBLIC_MAX];
    size_t priv_len, pub_len;
    struct command c = {.type = CMD_CLUSTER_INIT, .u.cluster_init.cluster_id = {8}};
    if (apply(ks, &c) != E_OK || elect(ks, 1) != E_OK || ks_raise_level(ks, CLUSTER_LEVEL) != E_OK)
        return -1;
    if (sign_key_make(SIGN_ECDSA_256, 0, priv, &priv_len, pub, &pub_len) != E_OK)
        return -1;
    c = (struct command){.type = CMD_SIGNING_KEY};
    if (ks_signing_seal(&ks->state, &ks->wrap, &ks->rng, SIGN_ECDSA_256, 256, (struct bytes){priv, priv_len},
                        (struct bytes){pub, pub_len}, &c.u.signing_key.key) != E_OK ||
        apply(ks, &c) != E_OK)
        return -1;
    struct group_config config = test_config("blue", 3333);
    assert_ok(set_group(ks, &config));
    commit_due_rekey(ks);
    return 0;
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

static struct rekey_draft *sealed(struct ks *ks, enum rekey_kind kind)
{
    struct rekey_due due = {
        .group_id = 1, .kind = kind, .new_tek = NEW_TEK_PROMPT, .new_kek = kind != REKEY_TEK};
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
    assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FOREIGN, CONTACT_WHOLE,
                                 ks->now_ms, &before));
    struct push_member member = {0};
    assert_ok(push_member_open(&member, &before.kek, 0, false));
    static const enum rekey_kind kinds[] = {REKEY_TEK, REKEY_KEK, REKEY_TEK};
    for (uint32_t i = 0; i < ARRAY_LEN(kinds); i++) {
        struct rekey_draft *draft = sealed(ks, kinds[i]);
        struct command c;
        rekey_draft_command(draft, ks->now_ms, &c);
        assert_ok(apply(ks, &c));
        static struct push_received got;
        static uint8_t plain[ISAKMP_MESSAGE_MAX];
        got = (struct push_received){0};
        assert_ok(push_member_open_message(&member, c.u.keys_made.rekey.push, plain, &got));
        assert_int_equal(got.seq, i + 1);
        assert_int_equal(got.policy.has_kek, kinds[i] == REKEY_KEK);
        /* A KEK packet has SIG_ALGORITHM_KEY even if members have that key (RFC 6407 5.6.2). */
        assert_int_equal(got.policy.kek.public_len, kinds[i] == REKEY_KEK ? before.kek.public_len : 0);
        assert_ok(push_member_accept(&member, &got));
        /* A registration now delivers the same keys as the rekey. */
        assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FOREIGN,
                                     CONTACT_WHOLE, ks->now_ms, &after));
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
    assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FOREIGN, CONTACT_WHOLE,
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
    assert_ok(key_download_build(&ks->state, group_of(ks, 1), &ks->wrap, NULL, PEER_FOREIGN, CONTACT_WHOLE,
                                 ks->now_ms, &policy));
    assert_ok(push_member_open(&member, &policy.kek, 0, false));
    group_policy_close(&policy);
    for (uint32_t i = 1; i < ARRAY_LEN(transports); i++) {
        ks->now_ms += 600000; /* The members switch to the newest TEK. */
        config.rekey_group = i == 1 ? group : (struct endpoint){0};
        assert_ok(set_group(ks, &config));
        struct rekey_due due;
        assert_true(is_rekey_due(ks, &due));
        assert_true(due.new_kek);
        struct endpoint announced =
            announced_destination(ks); /* A member that registers first receives the rekey. */
        assert_true(endpoint_equal(&announced, transports[i - 1]));
        struct rekey_draft *draft = sealed(ks, REKEY_POLICY);
        struct command c;
        rekey_draft_command(draft, ks->now_ms, &c);
        assert_ok(apply(ks, &c));
        static struct push_received got;
        static uint8_t plain[ISAKMP_MESSAGE_MAX];
        got = (struct push_received){0};
        assert_ok(push_member_open_message(&member, c.u.keys_made.rekey.push, plain, &got));
        assert_true(got.policy.has_kek);
        assert_true(endpoint_equal(&got.policy.rekey_dst, transports[i]));
        assert_ok(push_member_accept(&member, &got));
        push_received_close(&got);
        assert_int_equal(ks_group_push_kek(group_of(ks, 1))->group.addr.family, i == 1 ? 0 : AF_INET);
        announced = announced_destination(ks);
        assert_true(endpoint_equal(&announced, transports[i]));
        rekey_draft_free(draft);
        assert_ok(push_done(ks, 1, i, NULL, 0));
    }
    push_member_close(&member);
}

static void spis_are_usable_and_distinct(void **state)
{
    struct ks *ks = *state;
    for (int i = 0; i < 200; i++) {
        struct rekey_due due = {.group_id = 1, .kind = REKEY_KEK, .new_tek = NEW_TEK_PROMPT, .new_kek = true};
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
    struct rekey_due due = {.group_id = 1, .kind = REKEY_KEK, .new_tek = NEW_TEK_PROMPT, .new_kek = true};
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
        cmocka_unit_test_setup_teardown(a_member_opens_the_push_and_finds_the_keys_of_the_command,
                                        setup_signed, ks_teardown),
        cmocka_unit_test_setup_teardown(a_new_transport_comes_with_a_kek_sent_over_the_old_one, setup_signed,
                                        ks_teardown),
        cmocka_unit_test_setup_teardown(spis_are_usable_and_distinct, setup_signed, ks_teardown),
        cmocka_unit_test_setup_teardown(every_failed_allocation_of_a_draft_is_survived, setup_signed,
                                        ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
