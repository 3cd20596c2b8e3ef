/* The fingerprint of a server's file is a stored format. */
#include "cluster/policy/policy_file.h"
#include "cluster/policy/policy_fingerprint.h"
#include "cluster/state/ks_revision.h"
#include "storage/crc32c.h"
#include "tests/unit/cluster/policy/policy_fixture.h"

/* The entries for the settings of a test_config group. A fingerprint has four more, for the group itself, its
 * ACL, its member list and the signing key type, and then one for each member entry. */
enum { RELEASED_SETTING_ENTRIES = 19 };

/* Fingerprints are stored, so every build must compute the same one for the same file. */
static void a_fingerprint_keeps_its_released_bytes(void **state)
{
    struct group_config group = test_config("blue", 1);
    uint8_t *fingerprint;
    size_t len;
    add_member_subnet(&group, 1);
    struct policy *policy = policy_with_groups(*state, &group, 1);
    assert_ok(policy_fingerprint(policy, &fingerprint, &len));
    assert_int_equal(len, (RELEASED_SETTING_ENTRIES + 5) * POLICY_FINGERPRINT_LEN);
    assert_int_equal(crc32c(0, (struct bytes){fingerprint, len}), 0x6c1e5e58);
    free(fingerprint);
    policy_free(policy);
}

static void the_fingerprint_of_a_file_is_replicated(void **state)
{
    struct ks *ks = *state;
    struct policy_port port = port_of(ks);
    struct group_config blue = test_config("blue", 1);
    struct policy_maker maker = maker_of(ks);
    struct policy_spec spec = {.has_groups = true, .groups = &blue, .group_count = 1};
    uint8_t digest[POLICY_MAC_LEN];
    struct policy *file;
    assert_null(ks_revision_file_of(&ks->state, this_node));
    assert_ok(policy_make(&maker, &spec, &file));
    assert_ok(policy_make_digest(&maker, file, digest));
    struct policy_file record = {.revision = 7, .refused = true};
    memcpy(record.digest, digest, sizeof(digest));
    assert_ok(policy_file_commit(&port, &record, file, save_apply_result, ks));
    const struct policy_file *stored = ks_revision_file_of(&ks->state, this_node);
    assert_non_null(stored);
    assert_int_equal(stored->revision, 7);
    assert_true(stored->refused);
    assert_int_equal(stored->loaded_ms, ks->now_ms);
    assert_memory_equal(stored->digest, digest, sizeof(digest));
    assert_int_equal(stored->fingerprints.len, (RELEASED_SETTING_ENTRIES + 4) * POLICY_FINGERPRINT_LEN);
    assert_ok(policy_file_commit(&port, &(struct policy_file){.revision = 8}, file, save_apply_result, ks));
    assert_int_equal(ks->state.policy.file_count, 1);
    assert_false(ks_revision_file_of(&ks->state, this_node)->refused);
    policy_free(file);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        POLICY_TEST(a_fingerprint_keeps_its_released_bytes),
        POLICY_TEST(the_fingerprint_of_a_file_is_replicated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
