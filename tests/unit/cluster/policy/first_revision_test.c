/* The policy in a store of the first release becomes the first revision. tests/vectors/level1.store has two groups with
 * keys and members, a rekey in progress, pre-shared keys and a trust anchor. */
#include "cluster/policy/policy_history.h"
#include "tests/unit/cluster/policy/policy_fixture.h"

static const uint8_t hash_then[32] = {0x80, 0x38, 0x30, 0xba, 0xfe, 0x1c, 0x7a, 0x36, 0x02, 0xfd, 0xc9,
                                      0x85, 0x39, 0xcf, 0x63, 0x24, 0xfc, 0x83, 0xe1, 0xaf, 0x13, 0xfd,
                                      0xd3, 0xda, 0x2d, 0x4e, 0x35, 0x79, 0x49, 0x30, 0x46, 0x71};

static struct bytes vector(const char *name, uint8_t buf[4096])
{
    char path[256];
    snprintf(path, sizeof(path), QUORATE_SOURCE_DIR "/tests/vectors/%s", name);
    FILE *file = fopen(path, "rb");
    assert_non_null(file);
    struct bytes all = {buf, fread(buf, 1, 4096, file)};
    fclose(file);
    assert_in_range(all.len, 1, 4095);
    return all;
}

static void assert_then(struct ks *ks)
{
    uint8_t hash[32];
    assert_ok(ks_state_hash(&ks->state, hash));
    assert_memory_equal(hash, hash_then, sizeof(hash));
    assert_int_equal(ks->state.level, 1);
    assert_int_equal(ks_revision_now(&ks->state), 0);
}

static void open_store(struct ks *ks)
{
    uint8_t buf[4096];
    struct store_txn *txn;
    assert_ok(store_restore(ks->store, vector("level1.store", buf)));
    assert_ok(store_begin_read(ks->store, &txn));
    assert_ok(ks_load_state(&ks->state, txn));
    store_abort(txn);
    ks->now_ms = start_ms + 1000000;
}

static void its_policy_is_the_first_revision(void **state)
{
    struct ks *ks = *state;
    struct policy_maker maker = maker_of(ks);
    struct policy_spec none = {.has_groups = true, .has_psks = true, .has_anchors = true};
    struct policy *before, *past;
    struct policy_text *changes;
    struct store_txn *txn;
    open_store(ks);
    assert_then(ks);
    struct command c = {.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = 2};
    assert_ok(apply(ks, &c));
    assert_ok(policy_make_current(&maker, &before));
    assert_int_equal(before->group_count, 2);
    assert_int_equal(before->psk_count, 2);
    assert_int_equal(act_for(ks, &none, 1).revision, 2);
    assert_ok(store_begin_read(ks->store, &txn));
    assert_ok(policy_history_read(&maker, txn, 1, &past));
    store_abort(txn);
    assert_ok(policy_text_compare(before, past, POLICY_CHANGE_MAX, &changes));
    assert_int_equal(changes->count, 0);
    free(changes);
    policy_free(before);
    policy_free(past);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(its_policy_is_the_first_revision, ks_setup, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
