/* A local edit is merged with a concurrent change of the cluster's policy, or the conflict is described. */
#include "cluster/policy/policy_fingerprint.h"
#include "cluster/policy/policy_merge.h"
#include "cluster/policy/policy_verify.h"
#include "storage/group_setting.h"
#include "tests/unit/cluster/policy/policy_fixture.h"
#include "tests/unit/storage/random_record.h"

/* A setting that is missing from group_settings would be lost in a merge. */
static void the_settings_table_covers_every_field_of_a_group(void **state)
{
    (void)state;
    struct draw draw;
    draw_init(&draw, 5);
    for (int round = 0; round < 50; round++) {
        static struct group_config a, b;
        a = draw_config(&draw);
        b = draw_config(&draw);
        for (size_t i = 0; i < group_setting_count; i++) {
            setting_copy(&group_settings[i], &a, &b);
            assert_true(setting_equal(&group_settings[i], &a, &b));
        }
        memcpy(a.selectors, b.selectors, sizeof(a.selectors));
        a.selector_count = b.selector_count;
        memcpy(a.rules, b.rules, sizeof(a.rules));
        a.rule_count = b.rule_count;
        static uint8_t one[RECORD_LEN_MAX], other[RECORD_LEN_MAX];
        struct writer w = writer_over(one, sizeof(one)), v = writer_over(other, sizeof(other));
        group_config_encode(&w, &a);
        group_config_encode(&v, &b);
        assert_memory_equal(one, other, v.len);
        assert_true(group_config_equal(&a, &b));
    }
}

/* Merges two edits of the base. After a conflict it returns NULL, and why describes the first one. */
static struct policy *merge_groups(struct ks *ks, const struct group_config *base, size_t base_count,
                                   const struct group_config *local, size_t local_count,
                                   const struct group_config *cluster, size_t cluster_count,
                                   char why[POLICY_TEXT_MAX])
{
    struct policy *original = policy_with_groups(ks, base, base_count);
    struct policy *edited = policy_with_groups(ks, local, local_count);
    struct policy *current = policy_with_groups(ks, cluster, cluster_count), *out;
    struct policy_text *conflicts;
    uint8_t *fingerprint;
    size_t len;
    assert_ok(policy_fingerprint(original, &fingerprint, &len));
    assert_ok(policy_merge((struct bytes){fingerprint, len}, edited, current, &out, &conflicts));
    assert_int_equal(out == NULL, conflicts->count > 0);
    snprintf(why, POLICY_TEXT_MAX, "%s", conflicts->count > 0 ? conflicts->lines[0] : "");
    free(conflicts);
    free(fingerprint);
    policy_free(original);
    policy_free(edited);
    policy_free(current);
    return out;
}

static void edits_of_different_settings_are_both_kept(void **state)
{
    char why[POLICY_TEXT_MAX];
    struct group_config base = test_config("blue", 1), local = base, cluster = base;
    local.tek_lifetime_s = 7200;
    strcpy(local.name, "azure");
    cluster.kek_lifetime_s = 3600;
    cluster.selectors[0].protocol = 17;
    struct policy *out = merge_groups(*state, &base, 1, &local, 1, &cluster, 1, why);
    assert_non_null(out);
    assert_string_equal(out->groups[0].name, "azure");
    assert_int_equal(out->groups[0].tek_lifetime_s, 7200);
    assert_int_equal(out->groups[0].kek_lifetime_s, 3600);
    assert_int_equal(out->groups[0].selectors[0].protocol, 17);
    policy_free(out);
}

static void a_conflict_in_one_setting_shows_both_values(void **state)
{
    char why[POLICY_TEXT_MAX];
    struct group_config base = test_config("blue", 1), local = base, cluster = base;
    local.tek_lifetime_s = 7200;
    cluster.tek_lifetime_s = 1800;
    assert_null(merge_groups(*state, &base, 1, &local, 1, &cluster, 1, why));
    assert_string_equal(why, "group blue: tek.lifetime_s is 7200 locally but 1800 in the cluster");
    cluster.tek_lifetime_s = 7200; /* Both sides now agree. */
    struct policy *out = merge_groups(*state, &base, 1, &local, 1, &cluster, 1, why);
    assert_non_null(out);
    policy_free(out);
}

static void edits_that_are_invalid_together_conflict(void **state)
{
    char why[POLICY_TEXT_MAX];
    struct group_config base = test_config("blue", 1), local = base, cluster = base;
    local.activation_s = 9;
    cluster.deactivation_s = 6;
    assert_null(merge_groups(*state, &base, 1, &local, 1, &cluster, 1, why));
    assert_non_null(strstr(why, "with both changes, rekey.deactivation_s"));
    local = base;
    base.short_lifetimes = true;
    cluster = base;
    cluster.tek_lifetime_s = 20;
    assert_null(merge_groups(*state, &base, 1, &local, 1, &cluster, 1, why));
    assert_non_null(strstr(why, "tek.lifetime_s: expected at least 300"));
}

static void added_and_removed_groups_are_merged(void **state)
{
    char why[POLICY_TEXT_MAX];
    struct group_config base[] = {test_config("blue", 1), test_config("red", 2)};
    struct group_config local[] = {base[0], test_config("green", 3)},
                        cluster[] = {base[0], base[1], test_config("black", 4)};
    struct policy *out = merge_groups(*state, base, 2, local, 2, cluster, 3, why);
    assert_non_null(out);
    assert_int_equal(out->group_count, 3);
    assert_string_equal(out->groups[0].name, "blue");
    assert_string_equal(out->groups[1].name, "black");
    assert_string_equal(out->groups[2].name, "green");
    policy_free(out);
    cluster[1].tek_lifetime_s = 7200;
    assert_null(merge_groups(*state, base, 2, local, 2, cluster, 3, why));
    assert_string_equal(why, "group red: removed here, changed in the cluster");
}

static void member_edits_of_both_sides_are_combined(void **state)
{
    char why[POLICY_TEXT_MAX];
    struct group_config base = test_config("blue", 1), local, cluster;
    add_member_subnet(&base, 1);
    add_member_subnet(&base, 2);
    local = cluster = base;
    local.rule_count = 1; /* This removes the second entry. */
    add_member_subnet(&cluster, 3);
    struct policy *out = merge_groups(*state, &base, 1, &local, 1, &cluster, 1, why);
    assert_non_null(out);
    assert_int_equal(out->groups[0].rule_count, 2);
    assert_int_equal(out->groups[0].rules[0].prefix.addr.bytes[2], 1);
    assert_int_equal(out->groups[0].rules[1].prefix.addr.bytes[2], 3);
    policy_free(out);
}

/* An empty list admits every peer, which neither side intended. */
static void a_merge_that_would_empty_the_member_list_conflicts(void **state)
{
    char why[POLICY_TEXT_MAX];
    struct group_config base = test_config("blue", 1), local, cluster;
    add_member_subnet(&base, 1);
    add_member_subnet(&base, 2);
    local = cluster = base;
    local.rule_count = 1;
    cluster.rules[0] = cluster.rules[1];
    cluster.rule_count = 1;
    assert_null(merge_groups(*state, &base, 1, &local, 1, &cluster, 1, why));
    assert_string_equal(why, "group blue: the merged member list would be empty");
    local.rule_count = 0;
    assert_null(merge_groups(*state, &base, 1, &local, 1, &cluster, 1, why));
    assert_string_equal(why, "group blue: the member list was removed on one side and changed on the other");
}

static void two_valid_edits_can_give_an_invalid_policy(void **state)
{
    char why[POLICY_TEXT_MAX];
    struct group_config base = test_config("blue", 1), local[] = {base, test_config("red", 2)},
                        cluster[] = {base, test_config("red", 3)};
    struct policy *out = merge_groups(*state, &base, 1, local, 2, cluster, 2, why);
    assert_non_null(out);
    assert_err(policy_verify_document(out, why), E_EXISTS);
    assert_string_equal(why, "duplicate group name red");
    policy_free(out);
}

/* Builds a policy with these secrets for 10.2.0.0/16 and 10.3.0.0/16. An empty first secret omits that
 * key. */
static struct policy *policy_with_keys(struct ks *ks, const char *one, const char *two)
{
    struct policy_maker maker = maker_of(ks);
    struct policy_psk_spec psks[] = {{{addr_v4(10, 2, 0, 0), 16}, bytes_of_text(one), NULL},
                                     {{addr_v4(10, 3, 0, 0), 16}, bytes_of_text(two), NULL}};
    struct policy_spec spec = {
        .has_psks = true, .psks = one[0] != '\0' ? psks : psks + 1, .psk_count = one[0] != '\0' ? 2 : 1};
    struct policy *policy;
    assert_ok(policy_make(&maker, &spec, &policy));
    return policy;
}

static void keys_are_merged_one_by_one(void **state)
{
    struct ks *ks = *state;
    struct policy *base = policy_with_keys(ks, "a", "b"), *local = policy_with_keys(ks, "", "b"),
                  *cluster = policy_with_keys(ks, "a", "c"), *out;
    struct policy_text *conflicts;
    uint8_t *fingerprint;
    size_t len;
    cluster->has_groups = cluster->has_anchors = true;
    assert_ok(policy_fingerprint(base, &fingerprint, &len));
    assert_ok(policy_merge((struct bytes){fingerprint, len}, local, cluster, &out, &conflicts));
    assert_non_null(out);
    assert_int_equal(out->psk_count, 1);
    assert_memory_equal(out->psks[0].mac, cluster->psks[1].mac, POLICY_MAC_LEN);
    free(conflicts);
    policy_free(out);
    policy_free(cluster);
    cluster = policy_with_keys(ks, "d", "b");
    assert_ok(policy_merge((struct bytes){fingerprint, len}, local, cluster, &out, &conflicts));
    assert_null(out);
    assert_string_equal(conflicts->lines[0],
                        "the pre-shared key for 10.2.0.0/16 was changed both locally and in the cluster");
    free(conflicts);
    free(fingerprint);
    policy_free(base);
    policy_free(local);
    policy_free(cluster);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        POLICY_TEST(the_settings_table_covers_every_field_of_a_group),
        POLICY_TEST(edits_of_different_settings_are_both_kept),
        POLICY_TEST(a_conflict_in_one_setting_shows_both_values),
        POLICY_TEST(edits_that_are_invalid_together_conflict),
        POLICY_TEST(added_and_removed_groups_are_merged),
        POLICY_TEST(member_edits_of_both_sides_are_combined),
        POLICY_TEST(a_merge_that_would_empty_the_member_list_conflicts),
        POLICY_TEST(two_valid_edits_can_give_an_invalid_policy),
        POLICY_TEST(keys_are_merged_one_by_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
