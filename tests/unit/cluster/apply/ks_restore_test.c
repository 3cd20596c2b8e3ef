/* A restore keeps the policy and the members, and reuses nothing that the old cluster may have issued.
 *
 * register_member(ks, g, n) registers member n, at 10.2.2.n, in the group with ID g (apply/ks_fixture.h).
 * push_done() ends a rekey that all but the listed members have acknowledged.
 * compare_with_rows() asserts that reloading the store reproduces the state. */
#include <sys/stat.h>

#include "cluster/access/bars.h"
#include "cluster/apply/ks_restore.h"
#include "cluster/keys/key_download.h"
#include "cluster/keys/key_material.h"
#include "cluster/keys/sender_ids.h"
#include "cluster/keys/tek_runway.h"
#include "cluster/state/ks_anchor.h"
#include "cluster/state/ks_signing.h"
#include "tests/unit/cluster/policy/policy_fixture.h"

static struct wrap_key new_data_key(void)
{
    struct wrap_key key = {.version = 3, .key.len = KEYWRAP_KEY_LEN};
    memset(key.key.data, 9, KEYWRAP_KEY_LEN);
    return key;
}

/* Like ks_setup_group(), but with a signing key that can be unwrapped. */
static int setup(void **state)
{
    if (ks_setup(state) != 0)
        return -1;
    struct ks *ks = *state;
    struct group_config config = test_config("blue", 3333);
    struct command c = {.type = CMD_CLUSTER_INIT, .u.cluster_init.cluster_id = {9, 9, 9}};
    if (apply(ks, &c) != E_OK || elect(ks, 1) != E_OK)
        return -1;
    c = (struct command){.type = CMD_SIGNING_KEY};
    if (ks_signing_seal(&ks->state, &ks->wrap, &ks->rng, SIGN_RSA, 2048, bytes_of_text("private"),
                        bytes_of_text("public"), &c.u.signing_key.key) != E_OK)
        return -1;
    return apply(ks, &c) == E_OK && set_group(ks, &config) == E_OK && rekey(ks, 1, REKEY_INITIAL) == E_OK
               ? 0
               : -1;
}

/* Converts the state, writes it to an empty store, and checks that it loads again. */
static void restore(struct ks *ks)
{
    struct wrap_key key = new_data_key();
    struct store_txn *txn;
    assert_ok(ks_restore(&ks->state, &ks->wrap, &key, &ks->rng));
    store_close(ks->store);
    assert_int_equal(test_remove_tree(ks->dir), 0);
    assert_int_equal(mkdir(ks->dir, 0700), 0);
    assert_ok(store_open(&ks->store, ks->dir, &(bool){false}));
    assert_ok(store_begin_write(ks->store, &txn));
    ks_restore_rows(&ks->state, txn);
    assert_ok(store_commit(txn));
    compare_with_rows(ks);
    ks->wrap = key;
}

static void set_psk(struct ks *ks, const char *text)
{
    struct prefix peer = {addr_v4(10, 2, 0, 0), 16};
    struct command c = {.type = CMD_PSK_SET};
    assert_ok(ks_psk_seal(&ks->state, &ks->wrap, &ks->rng, &peer, bytes_of_text(text), &c.u.psk_set.psk));
    assert_ok(apply(ks, &c));
}

/* Issues an enrolment token for 10.1.13.NUMBER, wrapped as a server would wrap it. */
static void set_token(struct ks *ks, uint8_t number, const char *key)
{
    struct command c = {.type = CMD_ENROL_SET};
    struct enrolment *token = &c.u.enrol_set.enrolment;
    struct secret plain = {0};
    uint8_t context[WRAP_CONTEXT_MAX];
    c.u.enrol_set.peer = (struct prefix){addr_v4(10, 1, 13, number), 32};
    *token = (struct enrolment){.is_set = true,
                                .group_id = ks->state.groups[0]->record.id,
                                .id = {number},
                                .expires_ms = ks->now_ms + 1000};
    assert_ok(secret_set(&plain, bytes_of_text(key)));
    assert_ok(keywrap_seal(&ks->wrap, &ks->rng,
                           ks_state_wrap_context(&ks->state, 0, WRAP_ENROL, BYTES_OF(token->id), context),
                           secret_view(&plain), &token->key));
    secret_close(&plain);
    assert_ok(apply(ks, &c));
}

static void assert_token_opens(struct ks *ks, const struct addr *member, const char *key)
{
    uint8_t context[WRAP_CONTEXT_MAX];
    struct secret plain = {0};
    const struct psk_record *row = ks_psk_enrolled(&ks->state, member);
    assert_non_null(row);
    assert_ok(keywrap_open(
        &ks->wrap, ks_state_wrap_context(&ks->state, 0, WRAP_ENROL, BYTES_OF(row->enrolment.id), context),
        &row->enrolment.key, &plain));
    assert_true(bytes_equal(secret_view(&plain), bytes_of_text(key)));
    secret_close(&plain);
}

static void enrolled_keys_are_kept_and_unused_tokens_expire(void **state)
{
    struct ks *ks = *state;
    struct addr used = addr_v4(10, 1, 13, 2), unused = addr_v4(10, 1, 13, 3);
    static const uint8_t mac[ENROL_MAC_LEN] = {7}, another[ENROL_MAC_LEN] = {8};
    struct psk_record sealed = {0};
    struct secret psk = {0};
    struct prefix peer = {used, 32};
    set_token(ks, 2, "the key of a token that is used");
    set_token(ks, 3, "the key of one that is not used");
    struct command c = {.type = CMD_ENROL_USED};
    c.u.enrol_used = (struct cmd_enrol_used){.peer = peer, .token_id = {2}, .request_mac = {7}};
    assert_ok(ks_psk_seal(&ks->state, &ks->wrap, &ks->rng, &peer, bytes_of_text("what it got"), &sealed));
    c.u.enrol_used.psk = sealed.psk;
    assert_ok(apply(ks, &c));
    restore(ks);
    assert_ok(ks_psk_open(&ks->state, &ks->wrap, ks_psk_for_peer(&ks->state, &used), &psk));
    assert_true(bytes_equal(secret_view(&psk), bytes_of_text("what it got")));
    secret_close(&psk);
    assert_token_opens(ks, &used, "the key of a token that is used");
    assert_token_opens(ks, &unused, "the key of one that is not used");
    const struct enrolment *token = &ks_psk_enrolled(&ks->state, &used)->enrolment;
    assert_err(ks_psk_check_token(token, mac, ks->now_ms), E_EXISTS);
    assert_err(ks_psk_check_token(token, another, ks->now_ms), E_REPLAY);
    token = &ks_psk_enrolled(&ks->state, &unused)->enrolment;
    assert_err(ks_psk_check_token(token, mac, ks->now_ms), E_EXPIRED);
}

static void secrets_unwrap_only_with_the_new_data_key(void **state)
{
    struct ks *ks = *state;
    struct wrap_key old = ks->wrap;
    struct addr peer = addr_v4(10, 2, 7, 7);
    struct secret psk = {0};
    uint8_t private_key[SIGN_PRIVATE_MAX];
    size_t len;
    set_psk(ks, "a pre-shared secret");
    struct kek kek_before = {0}, kek_after = {0};
    assert_ok(key_material_open_kek(&ks->state, group_of(ks, 1), &group_of(ks, 1)->record.kek, &ks->wrap,
                                    ks->now_ms, &kek_before));
    restore(ks);
    assert_ok(ks_psk_open(&ks->state, &ks->wrap, ks_psk_for_peer(&ks->state, &peer), &psk));
    assert_true(bytes_equal(secret_view(&psk), bytes_of_text("a pre-shared secret")));
    assert_err(ks_psk_open(&ks->state, &old, ks_psk_for_peer(&ks->state, &peer), &psk), E_BAD_KEY);
    assert_ok(ks_signing_open(&ks->state, &ks->wrap, 1, private_key, &len));
    assert_memory_equal(private_key, "private", len);
    assert_ok(key_material_open_kek(&ks->state, group_of(ks, 1), &group_of(ks, 1)->record.kek, &ks->wrap,
                                    ks->now_ms, &kek_after));
    assert_true(secret_equal(secret_view(&kek_before.iv_key), secret_view(&kek_after.iv_key)));
    secret_close(&kek_before.iv_key);
    secret_close(&kek_after.iv_key);
}

static void no_sender_id_is_assigned_before_a_group_reset(void **state)
{
    struct ks *ks = *state;
    uint32_t first;
    assert_ok(ks_raise_level(ks, KEYS_LEVEL));
    struct ks_group *group = ks_state_mutable_group(&ks->state, 1);
    group->keys.sids = (struct sid_window){.bits = 8, .next = 5};
    assert_ok(sender_ids_allocate(group, 1, &first));
    restore(ks);
    group = ks_state_mutable_group(&ks->state, 1);
    assert_err(sender_ids_allocate(group, 1, &first), E_STALE);
    assert_true(timeline_has_request(group, REQUEST_RESET_NOW));
}

/* Trust anchors contain no secrets, so they are copied unchanged. */
static void trust_anchors_are_kept(void **state)
{
    struct ks *ks = *state;
    struct command c = {.type = CMD_ANCHOR_SET};
    c.u.anchor_set.anchor = (struct anchor_record){
        .name = "company", .cert = bytes_of_text("certificate"), .crl = bytes_of_text("list")};
    assert_ok(apply(ks, &c));
    restore(ks);
    const struct anchor_record *anchor = ks_anchor_find(&ks->state, "company");
    assert_non_null(anchor);
    assert_true(ks_anchor_equal(anchor, &c.u.anchor_set.anchor));
}

static void members_and_policy_are_kept_but_key_servers_are_not(void **state)
{
    struct ks *ks = *state;
    uint8_t id[CLUSTER_ID_LEN], zero_id[NODE_ID_LEN] = {0};
    struct command c = {.type = CMD_NODE_SET,
                        .u.node_set.node = {.id = {5}, .role = NODE_VOTER, .priority = 1}};
    assert_ok(apply(ks, &c));
    assert_ok(register_member(ks, 1, 1));
    assert_ok(register_member(ks, 1, 2));
    struct group_config config = group_of(ks, 1)->record.config;
    memcpy(id, ks->state.cluster.cluster_id, sizeof(id));
    restore(ks);
    assert_true(group_config_equal(&group_of(ks, 1)->record.config, &config));
    assert_non_null(member_of(ks, 1, 1));
    assert_non_null(member_of(ks, 1, 2));
    assert_memory_not_equal(ks->state.cluster.cluster_id, id, sizeof(id));
    assert_memory_equal(ks->state.cluster.primary_id, zero_id, sizeof(zero_id));
    assert_true(ks->state.cluster.coop_epoch > RESTORE_EPOCH_JUMP);
    assert_int_equal(ks->state.node_count, 0);
    assert_int_equal(ks->state.ca.cert_len, 0);
}

/* The old cluster may have sent up to RESTORE_SEQ_JUMP rekeys after the backup. */
static void sequence_numbers_skip_those_used_after_the_backup(void **state)
{
    struct ks *ks = *state;
    struct command c;
    assert_ok(rekey(ks, 1, REKEY_TEK));
    assert_ok(push_done(ks, 1, 1, NULL, 0));
    restore(ks);
    assert_ok(elect(ks, ks->state.cluster.coop_epoch + 1));
    assert_ok(rekey_with_push(ks, 1, REKEY_KEK, false, &c));
    assert_int_equal(c.u.rekey.seq, 1 + RESTORE_SEQ_JUMP + 1);
    assert_true(c.u.rekey.generation > RESTORE_SEQ_JUMP);
}

/* The schedule renews a KEK that does not name the current signing key. */
static void every_group_is_due_for_a_new_kek(void **state)
{
    struct ks *ks = *state;
    struct command c;
    assert_int_equal(group_of(ks, 1)->record.kek.signing_version, ks->state.signing.version);
    restore(ks);
    assert_int_not_equal(group_of(ks, 1)->record.kek.signing_version, ks->state.signing.version);
    assert_ok(elect(ks, ks->state.cluster.coop_epoch + 1));
    assert_ok(rekey_with_push(ks, 1, REKEY_KEK, false, &c));
    assert_int_equal(group_of(ks, 1)->record.kek.signing_version, ks->state.signing.version);
}

/* The signing key was rotated just before the backup, so members still verify with the previous key. */
static void the_previous_signing_key_is_kept_while_a_kek_needs_it(void **state)
{
    struct ks *ks = *state;
    struct command c = {.type = CMD_SIGNING_KEY};
    uint8_t private_key[SIGN_PRIVATE_MAX];
    size_t len;
    assert_ok(ks_signing_seal(&ks->state, &ks->wrap, &ks->rng, SIGN_RSA, 2048, bytes_of_text("another"),
                              bytes_of_text("public 2"), &c.u.signing_key.key));
    assert_ok(apply(ks, &c));
    assert_int_equal(ks->state.previous_signing.version, 1);
    restore(ks);
    assert_int_equal(group_of(ks, 1)->record.kek.signing_version, 1);
    assert_ok(ks_signing_open(&ks->state, &ks->wrap, 1, private_key, &len));
    assert_memory_equal(private_key, "private", len);
    assert_ok(ks_signing_open(&ks->state, &ks->wrap, 2, private_key, &len));
    assert_memory_equal(private_key, "another", len);
}

static void an_unfinished_rekey_is_not_resumed(void **state)
{
    struct ks *ks = *state;
    assert_ok(rekey(ks, 1, REKEY_TEK));
    assert_true(group_of(ks, 1)->pushing);
    restore(ks);
    assert_false(group_of(ks, 1)->pushing);
    assert_null(group_of(ks, 1)->push);
}

/* Servers without quorum may have distributed these TEKs after the backup. */
static void the_runway_is_discarded(void **state)
{
    struct ks *ks = *state;
    struct group_config config = test_config("blue", 3333);
    struct command c;
    config.runway = 2;
    assert_ok(set_group(ks, &config));
    assert_ok(tek_runway_refill(&ks->state, 1, &ks->wrap, &ks->rng, ks->now_ms, &c));
    assert_ok(apply(ks, &c));
    uint32_t runway_spi = group_of(ks, 1)->record.runway[0].spi;
    restore(ks);
    assert_int_equal(group_of(ks, 1)->record.runway_count, 0);
    assert_ok(elect(ks, ks->state.cluster.coop_epoch + 1));
    assert_ok(rekey_with_push(ks, 1, REKEY_KEK, false, &c));
    assert_int_not_equal(c.u.rekey.tek.spi, runway_spi);
}

/* The IDs that were assigned after the backup are unknown, so new IDs must not be used with an older TEK. */
static void sender_ids_start_again_with_a_new_key(void **state)
{
    struct ks *ks = *state;
    struct group_config config = test_config("counter", 4444);
    config.suite = (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE};
    config.sid_bits = 8;
    assert_ok(set_group(ks, &config));
    assert_ok(rekey(ks, 2, REKEY_INITIAL));
    const struct group_record *r = &group_of(ks, 2)->record;
    assert_ok(register_with_offer(ks, 2, 1, r->generation, r->seq, 1));
    restore(ks);
    assert_ok(ks_raise_level(ks, SERVICE_LEVEL));
    assert_int_equal(group_of(ks, 2)->record.tek_count, 0);
}

static uint32_t generate_spi(struct ks *ks)
{
    struct tek_record record;
    struct tek plain;
    assert_ok(key_material_new_tek(&ks->state, group_of(ks, 1), false, &ks->wrap, &ks->rng, &record, &plain));
    secret_close(&plain.key);
    secret_close(&plain.integrity);
    return record.spi;
}

/* The last four bits of every SPI depend on the cluster ID, and each restore changes them. */
static void no_spi_of_the_old_cluster_is_reused(void **state)
{
    struct ks *ks = *state;
    uint32_t before = generate_spi(ks) & 0xf;
    for (int i = 0; i < 50; i++)
        assert_int_equal(generate_spi(ks) & 0xf, before);
    for (int again = 0; again < 40; again++) {
        uint32_t suffix = key_material_spi_suffix(ks->state.cluster.cluster_id);
        restore(ks);
        assert_int_not_equal(key_material_spi_suffix(ks->state.cluster.cluster_id), suffix);
        assert_int_equal(generate_spi(ks) & 0xf, key_material_spi_suffix(ks->state.cluster.cluster_id));
    }
}

static void the_wrong_data_key_restores_nothing(void **state)
{
    struct ks *ks = *state;
    struct wrap_key wrong = new_data_key(), key = new_data_key();
    wrong.version = ks->wrap.version;
    assert_err(ks_restore(&ks->state, &wrong, &key, &ks->rng), E_CORRUPT);
}

static void a_restore_fails_when_the_sequence_numbers_are_used_up(void **state)
{
    struct ks *ks = *state;
    struct wrap_key key = ks->wrap;
    err_t err = E_OK;
    int count = 0;
    while ((err = ks_restore(&ks->state, &key, &key, &ks->rng)) == E_OK && count < 1000)
        count++;
    assert_err(err, E_LIMIT);
    /* 32 bits hold 256 jumps of RESTORE_SEQ_JUMP (2^24). A restore needs room for more than two. */
    assert_int_equal(count, 254);
}

/* The revisions contain secrets that are wrapped for the old cluster. Bars and removed groups are kept. */
static void revisions_restart_after_the_last_number(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = ks->state.groups[0]->record.config, red = test_config("red", 4444);
    struct policy_spec both = {
        .has_groups = true, .groups = (struct group_config[]){blue, red}, .group_count = 2};
    struct policy_spec red_only = {.has_groups = true, .groups = &red, .group_count = 1};
    struct identity barred = member_id(4);
    struct command c = {.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = 2};
    assert_ok(apply(ks, &c));
    c = (struct command){.type = CMD_MEMBER_BARRED, .u.member_barred = {.group_id = 1, .identity = barred}};
    assert_ok(apply(ks, &c));
    assert_ok(change_policy(ks, &red_only).err);
    uint32_t seq = ks->state.policy.removed[0]->record.seq;
    restore(ks);
    assert_int_equal(ks_revision_now(&ks->state), 3);
    struct policy_result result = change_policy(ks, &both);
    assert_ok(result.err);
    assert_int_equal(result.revision, 4);
    assert_true(bars_has_identity(&ks->state, 1, &barred));
    assert_int_equal(group_of(ks, 1)->record.seq, seq + RESTORE_SEQ_JUMP);
    struct kek kek = {0};
    assert_ok(key_material_open_kek(&ks->state, group_of(ks, 1), &group_of(ks, 1)->record.kek, &ks->wrap,
                                    ks->now_ms, &kek));
    secret_close(&kek.iv_key);
}

/* Files from before the restore may name any revision of the old cluster, including later ones. */
static void the_last_withdrawal_is_kept_and_no_revision_is_reused(void **state)
{
    struct ks *ks = *state;
    assert_ok(apply(
        ks, &(struct command){.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = WITHDRAWAL_LEVEL}));
    struct policy_result deletion = change_policy(ks, &(struct policy_spec){.has_groups = true});
    assert_ok(deletion.err);
    restore(ks);
    assert_int_equal(ks->state.policy.expired_withdrawal, deletion.revision);
    assert_true(ks_revision_now(&ks->state) > deletion.revision + RESTORE_REVISION_JUMP);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(enrolled_keys_are_kept_and_unused_tokens_expire),
        TEST(secrets_unwrap_only_with_the_new_data_key),
        TEST(no_sender_id_is_assigned_before_a_group_reset),
        TEST(trust_anchors_are_kept),
        TEST(members_and_policy_are_kept_but_key_servers_are_not),
        TEST(sequence_numbers_skip_those_used_after_the_backup),
        TEST(every_group_is_due_for_a_new_kek),
        TEST(the_previous_signing_key_is_kept_while_a_kek_needs_it),
        TEST(an_unfinished_rekey_is_not_resumed),
        TEST(the_runway_is_discarded),
        TEST(sender_ids_start_again_with_a_new_key),
        TEST(no_spi_of_the_old_cluster_is_reused),
        TEST(the_wrong_data_key_restores_nothing),
        TEST(a_restore_fails_when_the_sequence_numbers_are_used_up),
        TEST(the_last_withdrawal_is_kept_and_no_revision_is_reused),
        TEST(revisions_restart_after_the_last_number),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
