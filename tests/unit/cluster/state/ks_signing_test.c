/* Rotating the signing key. The previous key is kept until every KEK that depends on it has been replaced. */
#include "cluster/keys/key_download.h"
#include "cluster/state/ks_signing.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

static void a_signing_key_needs_the_next_version(void **state)
{
    struct ks *ks = *state;
    assert_err(set_signing_key(ks, 1), E_STALE);
    assert_err(set_signing_key(ks, 3), E_STALE);
    assert_ok(set_signing_key(ks, 2));
}

/* Sets a signing key whose public key is one byte: its version. */
static err_t rotate(struct ks *ks, uint32_t version)
{
    struct command c = {.type = CMD_SIGNING_KEY};
    assert_ok(ks_signing_seal(&ks->state, &ks->wrap, &ks->rng, SIGN_RSA, 2048, bytes_of_text("private"),
                              (struct bytes){(const uint8_t[]){(uint8_t)version}, 1}, &c.u.signing_key.key));
    c.u.signing_key.key.version = version;
    return apply(ks, &c);
}

static err_t renew_kek(struct ks *ks, uint32_t id)
{
    err_t err = rekey(ks, id, REKEY_KEK);
    return err != E_OK ? err : push_done(ks, id, group_of(ks, id)->record.seq, NULL, 0);
}

/* Returns the version of the public key that a registration receives. */
static uint8_t downloaded_version(struct ks *ks, uint32_t id)
{
    struct group_policy policy;
    assert_ok(key_download_build(&ks->state, group_of(ks, id), &ks->wrap, NULL, PEER_FIRST, CONTACT_WHOLE,
                                 ks->now_ms, &policy));
    assert_true(policy.kek.public_len > 0);
    uint8_t version = policy.kek.public_key[0];
    group_policy_close(&policy);
    return version;
}

static bool can_unwrap(struct ks *ks, uint32_t version)
{
    uint8_t pkcs8[SIGN_PRIVATE_MAX];
    size_t len;
    err_t err = ks_signing_open(&ks->state, &ks->wrap, version, pkcs8, &len);
    assert_true(err == E_OK || err == E_STATE);
    if (err == E_OK)
        assert_memory_equal(pkcs8, "private", len);
    return err == E_OK;
}

/* Creates groups 1 and 2 with signing key 2. Unlike the fixture's key, that one can be unwrapped. */
static int setup_two_groups(void **state)
{
    if (ks_setup_group(state) != 0)
        return -1;
    struct ks *ks = *state;
    struct group_config config = test_config("red", 4444);
    if (rotate(ks, 2) != E_OK || renew_kek(ks, 1) != E_OK)
        return -1;
    return set_group(ks, &config) == E_OK && rekey(ks, 2, REKEY_INITIAL) == E_OK ? 0 : -1;
}

static void the_previous_key_stays_until_every_kek_is_renewed(void **state)
{
    struct ks *ks = *state;
    assert_int_equal(ks->state.previous_signing.version, 0);
    assert_ok(rotate(ks, 3));
    assert_int_equal(ks->state.previous_signing.version, 2);
    assert_true(can_unwrap(ks, 2) && can_unwrap(ks, 3));
    assert_ok(renew_kek(ks, 1));
    assert_true(can_unwrap(ks, 2));
    assert_ok(renew_kek(ks, 2));
    assert_int_equal(ks->state.previous_signing.version, 0);
    assert_false(can_unwrap(ks, 2));
    assert_true(can_unwrap(ks, 3));
}

static void a_new_member_receives_the_key_that_signs_its_next_rekey(void **state)
{
    struct ks *ks = *state;
    assert_ok(rotate(ks, 3));
    assert_int_equal(downloaded_version(ks, 1), 2);
    assert_ok(renew_kek(ks, 1));
    assert_int_equal(downloaded_version(ks, 1), 3);
    assert_int_equal(downloaded_version(ks, 2), 2);
}

static void a_second_rotation_waits_for_the_first(void **state)
{
    struct ks *ks = *state;
    assert_ok(rotate(ks, 3));
    assert_err(rotate(ks, 4), E_STATE);
    assert_ok(renew_kek(ks, 1));
    assert_err(rotate(ks, 4), E_STATE);
    assert_int_equal(ks->state.signing.version, 3);
    assert_ok(renew_kek(ks, 2));
    assert_ok(rotate(ks, 4));
}

static void a_deleted_group_no_longer_needs_the_previous_key(void **state)
{
    struct ks *ks = *state;
    struct command c = {.type = CMD_GROUP_DELETE, .u.group_delete.name = "red"};
    assert_ok(rotate(ks, 3));
    assert_ok(renew_kek(ks, 1));
    assert_ok(apply(ks, &c));
    assert_int_equal(ks->state.previous_signing.version, 0);
}

static void a_kek_generated_before_a_rotation_is_stale(void **state)
{
    struct ks *ks = *state;
    struct command c;
    level1_command(ks, 1, REKEY_KEK, false, false, &c);
    assert_ok(rotate(ks, 3));
    assert_err(apply(ks, &c), E_STALE);
    assert_int_equal(group_of(ks, 1)->record.kek.signing_version, 2);
}

static void loading_rejects_a_previous_key_of_the_wrong_version(void **state)
{
    struct ks *ks = *state;
    static const uint64_t seed[2] = {1, 2};
    struct store_txn *txn;
    struct ks_state loaded;
    struct row_key row = previous_row_key();
    uint8_t buf[sizeof(struct signing_record) + 64];
    struct writer w = writer_over(buf, sizeof(buf));
    struct signing_record unrelated = {.version = 7, .alg = SIGN_RSA, .bits = 2048};
    signing_record_encode(&w, &unrelated);
    assert_ok(store_begin_write(ks->store, &txn));
    store_put(txn, TABLE_SIGNING, row_key_bytes(&row), writer_bytes(&w));
    ks_state_init(&loaded, seed);
    assert_err(ks_load_state(&loaded, txn), E_CORRUPT);
    ks_state_close(&loaded);
    store_abort(txn);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_two_groups, ks_teardown)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_signing_key_needs_the_next_version, ks_setup_ready, ks_teardown),
        TEST(the_previous_key_stays_until_every_kek_is_renewed),
        TEST(a_new_member_receives_the_key_that_signs_its_next_rekey),
        TEST(a_second_rotation_waits_for_the_first),
        TEST(a_deleted_group_no_longer_needs_the_previous_key),
        TEST(a_kek_generated_before_a_rotation_is_stale),
        TEST(loading_rejects_a_previous_key_of_the_wrong_version),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
