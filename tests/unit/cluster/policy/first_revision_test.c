/* The policy in a store of the first release becomes the first revision. tests/vectors/level1.store has two
 * groups with keys and members, a rekey in progress, pre-shared keys and a trust anchor. */
#include "cluster/policy/policy_history.h"
#include "tests/unit/cluster/policy/policy_fixture.h"

/* The expected ks_state_hash of that store after loading. */
static const uint8_t released_hash[32] = {0x80, 0x38, 0x30, 0xba, 0xfe, 0x1c, 0x7a, 0x36, 0x02, 0xfd, 0xc9,
                                          0x85, 0x39, 0xcf, 0x63, 0x24, 0xfc, 0x83, 0xe1, 0xaf, 0x13, 0xfd,
                                          0xd3, 0xda, 0x2d, 0x4e, 0x35, 0x79, 0x49, 0x30, 0x46, 0x71};

static struct bytes read_vector(const char *name, uint8_t buf[4096])
{
    char path[256];
    snprintf(path, sizeof(path), QUORATE_SOURCE_DIR "/tests/vectors/%s", name);
    FILE *file = fopen(path, "rb");
    assert_non_null(file);
    struct bytes content = {buf, fread(buf, 1, 4096, file)};
    fclose(file);
    assert_in_range(content.len, 1, 4095);
    return content;
}

static void assert_released_state(struct ks *ks)
{
    uint8_t hash[32];
    assert_ok(ks_state_hash(&ks->state, hash));
    assert_memory_equal(hash, released_hash, sizeof(hash));
    assert_int_equal(ks->state.level, 1);
    assert_int_equal(ks_revision_now(&ks->state), 0);
}

static void load_level1_store(struct ks *ks)
{
    uint8_t buf[4096];
    struct store_txn *txn;
    assert_ok(store_restore(ks->store, read_vector("level1.store", buf)));
    assert_ok(store_begin_read(ks->store, &txn));
    assert_ok(ks_load_state(&ks->state, txn));
    store_abort(txn);
    ks->now_ms = start_ms + 1000000;
}

static void the_policy_of_a_level_1_store_becomes_revision_1(void **state)
{
    struct ks *ks = *state;
    struct policy_maker maker = maker_of(ks);
    struct policy_spec none = {.has_groups = true, .has_psks = true, .has_anchors = true};
    struct policy *before, *past;
    struct policy_text *changes;
    struct store_txn *txn;
    load_level1_store(ks);
    assert_released_state(ks);
    struct command command = {.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = 2};
    assert_ok(apply(ks, &command));
    assert_ok(policy_make_current(&maker, &before));
    assert_int_equal(before->group_count, 2);
    assert_int_equal(before->psk_count, 2);
    assert_int_equal(change_policy_from(ks, &none, 1).revision, 2);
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
        cmocka_unit_test_setup_teardown(the_policy_of_a_level_1_store_becomes_revision_1, ks_setup,
                                        ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
