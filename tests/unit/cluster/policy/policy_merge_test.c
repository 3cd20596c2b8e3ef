/* Documents: what differs in words, and two edits merged. */
#include "cluster/policy/policy_file.h"
#include "cluster/policy/policy_fingerprint.h"
#include "cluster/policy/policy_history.h"
#include "cluster/policy/policy_merge.h"
#include "cluster/policy/policy_verify.h"
#include "cluster/state/ks_revision.h"
#include "storage/crc32c.h"
#include "storage/group_setting.h"
#include "tests/unit/cluster/policy/policy_fixture.h"
#include "tests/unit/storage/random_record.h"

enum { RELEASED_SETTING_PARTS = 19 };

static struct policy *doc(struct ks *ks, const struct group_config *groups, size_t count)
{
    struct policy_maker maker = maker_of(ks);
    struct policy_spec wanted = {
        .has_groups = true, .groups = groups, .group_count = count, .has_psks = true, .has_anchors = true};
    struct policy *policy;
    assert_ok(policy_make(&maker, &wanted, &policy));
    return policy;
}

/* A setting that is in no row of the table would be lost in a merge. */
static void every_setting_of_a_group_has_a_row(void **state)
{
    (void)state;
    struct draw d;
    draw_init(&d, 5);
    for (int round = 0; round < 50; round++) {
        static struct group_config a, b;
        a = draw_config(&d);
        b = draw_config(&d);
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

static void a_difference_is_told_in_words(void **state)
{
    struct ks *ks = *state;
    struct group_config before[] = {test_config("blue", 1), test_config("red", 2)};
    struct group_config after[] = {test_config("azure", 1), test_config("green", 3)};
    after[0].tek_lifetime_s = 7200;
    after[0].suite = (struct esp_suite){ESP_AES_GCM_16, 256, 0};
    after[0].selectors[0].protocol = 6;
    after[0].rules[0] = (struct member_rule){.is_prefix = true, .prefix = {addr_v4(10, 2, 0, 0), 16}};
    after[0].rule_count = 1;
    struct policy *from = doc(ks, before, 2), *to = doc(ks, after, 2);
    struct policy_text *changes;
    static const char *const words[] = {
        "group red removed",
        "group azure: name azure, was blue",
        "group azure: tek.transform aes256-gcm16, was aes256-sha256",
        "group azure: tek.lifetime_s 7200, was 3600",
        "group blue: ACL entry 1 removed: permit ip 10.0.0.0/8 10.0.0.0/8",
        "group azure: ACL entry 1 added: permit tcp 10.0.0.0/8 10.0.0.0/8",
        "group azure: member list added; only listed peers may register",
        "group azure: member 10.2.0.0/16 added",
        "group green added, identity 3",
        "group green: ACL entry 1 added: permit ip 10.0.0.0/8 10.0.0.0/8",
    };
    assert_ok(policy_text_compare(from, to, POLICY_CHANGE_MAX, &changes));
    for (size_t i = 0; i < changes->count; i++)
        assert_string_equal(changes->lines[i], i < ARRAY_LEN(words) ? words[i] : "no more");
    assert_int_equal(changes->count, ARRAY_LEN(words));
    free(changes);
    policy_free(from);
    policy_free(to);
}

/* Nobody is shut out by it at once, and so it would look harmless. */
static void a_key_that_takes_the_place_of_another_is_told_as_such(void **state)
{
    struct ks *ks = *state;
    struct policy_maker maker = maker_of(ks);
    struct policy_psk_spec before[] = {{{addr_v4(10, 2, 0, 0), 16}, bytes_of_text("one"), NULL}},
                           after[] = {{{addr_v4(10, 2, 0, 0), 16}, bytes_of_text("two"), NULL},
                                      {{addr_v4(10, 2, 255, 0), 24}, bytes_of_text("three"), NULL},
                                      {{addr_v4(10, 3, 0, 0), 16}, bytes_of_text("four"), NULL}};
    struct policy_spec old = {.has_psks = true, .psks = before, .psk_count = 1},
                       new = {.has_psks = true, .psks = after, .psk_count = 3};
    struct policy *from, *to;
    struct policy_text *changes;
    static const char *const words[] = {
        "pre-shared key for 10.2.0.0/16 changed; those members need the new key to register",
        "pre-shared key for 10.2.255.0/24 added; those members must use it instead of the key for "
        "10.2.0.0/16",
        "pre-shared key for 10.3.0.0/16 added",
    };
    assert_ok(policy_make(&maker, &old, &from));
    assert_ok(policy_make(&maker, &new, &to));
    assert_ok(policy_text_compare(from, to, POLICY_CHANGE_MAX, &changes));
    assert_int_equal(changes->count, ARRAY_LEN(words));
    for (size_t i = 0; i < ARRAY_LEN(words); i++)
        assert_string_equal(changes->lines[i], words[i]);
    free(changes);
    policy_free(from);
    policy_free(to);
}

static void equal_keys_are_known_as_such_without_their_octets(void **state)
{
    struct ks *ks = *state;
    struct policy_maker maker = maker_of(ks);
    struct policy_psk_spec keys[] = {{{addr_v4(10, 2, 0, 0), 16}, bytes_of_text("same"), NULL},
                                     {{addr_v4(10, 3, 0, 0), 16}, bytes_of_text("same"), NULL}};
    struct policy_spec wanted = {.has_psks = true, .psks = keys, .psk_count = 2};
    struct policy *a, *b;
    uint8_t one[POLICY_MAC_LEN], two[POLICY_MAC_LEN];
    assert_ok(policy_make(&maker, &wanted, &a));
    assert_ok(policy_make(&maker, &wanted, &b));
    assert_memory_equal(a->psks[0].mac, b->psks[0].mac, POLICY_MAC_LEN);
    assert_memory_not_equal(a->psks[0].mac, a->psks[1].mac, POLICY_MAC_LEN); /* of another peer */
    assert_ok(policy_make_digest(&maker, a, one));
    assert_ok(policy_make_digest(&maker, b, two));
    assert_memory_equal(one, two, sizeof(one));
    b->has_groups = true;
    assert_ok(policy_make_digest(&maker, b, two));
    assert_memory_not_equal(one, two, sizeof(one));
    policy_free(a);
    policy_free(b);
    keys[1].peer = keys[0].peer;
    assert_err(policy_make(&maker, &wanted, &a), E_DUPLICATE);
}

/* ---- merging ---- */

/* The outcome for mine and theirs, both made of base; NULL: a conflict, its first words in 'why'. */
static struct policy *merged(struct ks *ks, const struct group_config *base, size_t base_count,
                             const struct group_config *mine, size_t mine_count,
                             const struct group_config *theirs, size_t theirs_count,
                             char why[POLICY_TEXT_MAX])
{
    struct policy *b = doc(ks, base, base_count), *m = doc(ks, mine, mine_count),
                  *t = doc(ks, theirs, theirs_count), *out;
    struct policy_text *conflicts;
    uint8_t *print;
    size_t len;
    assert_ok(policy_fingerprint(b, &print, &len));
    assert_ok(policy_merge((struct bytes){print, len}, m, t, &out, &conflicts));
    assert_int_equal(out == NULL, conflicts->count > 0);
    snprintf(why, POLICY_TEXT_MAX, "%s", conflicts->count > 0 ? conflicts->lines[0] : "");
    free(conflicts);
    free(print);
    policy_free(b);
    policy_free(m);
    policy_free(t);
    return out;
}

static void edits_of_different_settings_are_both_kept(void **state)
{
    char why[POLICY_TEXT_MAX];
    struct group_config base = test_config("blue", 1), mine = base, theirs = base;
    mine.tek_lifetime_s = 7200;
    strcpy(mine.name, "azure");
    theirs.kek_lifetime_s = 3600;
    theirs.selectors[0].protocol = 17;
    struct policy *out = merged(*state, &base, 1, &mine, 1, &theirs, 1, why);
    assert_non_null(out);
    assert_string_equal(out->groups[0].name, "azure");
    assert_int_equal(out->groups[0].tek_lifetime_s, 7200);
    assert_int_equal(out->groups[0].kek_lifetime_s, 3600);
    assert_int_equal(out->groups[0].selectors[0].protocol, 17);
    policy_free(out);
}

static void edits_of_one_setting_are_a_conflict_with_both_words(void **state)
{
    char why[POLICY_TEXT_MAX];
    struct group_config base = test_config("blue", 1), mine = base, theirs = base;
    mine.tek_lifetime_s = 7200;
    theirs.tek_lifetime_s = 1800;
    assert_null(merged(*state, &base, 1, &mine, 1, &theirs, 1, why));
    assert_string_equal(why, "group blue: tek.lifetime_s is 7200 locally but 1800 in the cluster");
    theirs.tek_lifetime_s = 7200; /* they agree */
    struct policy *out = merged(*state, &base, 1, &mine, 1, &theirs, 1, why);
    assert_non_null(out);
    policy_free(out);
}

static void edits_that_are_invalid_together_conflict(void **state)
{
    char why[POLICY_TEXT_MAX];
    struct group_config base = test_config("blue", 1), mine = base, theirs = base;
    mine.activation_s = 9;
    theirs.deactivation_s = 6;
    assert_null(merged(*state, &base, 1, &mine, 1, &theirs, 1, why));
    assert_non_null(strstr(why, "with both changes, rekey.deactivation_s"));
    mine = base;
    base.short_lifetimes = true;
    theirs = base;
    theirs.tek_lifetime_s = 20;
    assert_null(merged(*state, &base, 1, &mine, 1, &theirs, 1, why));
    assert_non_null(strstr(why, "tek.lifetime_s: expected at least 300"));
}

static void gcm_is_rejected_while_keys_are_shared(void **state)
{
    struct ks *ks = *state;
    char why[POLICY_TEXT_MAX];
    struct group_config config = test_config("blue", 1);
    assert_ok(set_group(ks, &config));
    config.suite = (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE};
    config.sid_bits = 16;
    struct policy *policy = doc(ks, &config, 1);
    struct upstream_record *shared = &ks->state.groups[0]->upstream;
    shared->coop.peer_count = 1;
    assert_err(policy_verify(&ks->state, policy, policy, why), E_CONFIG);
    assert_non_null(strstr(why, "coop requires an AES-CBC"));
    shared->coop.peer_count = 0;
    shared->leader = LEADER_THERE;
    assert_err(policy_verify(&ks->state, policy, policy, why), E_CONFIG);
    assert_non_null(strstr(why, "upstream requires an AES-CBC"));
    shared->leader = LEADER_OWN;
    assert_ok(policy_verify(&ks->state, policy, policy, why));
    ks->state.level = 2;
    policy->groups[0].mode = GROUP_MODE_PASSIVE;
    assert_err(policy_verify(&ks->state, policy, policy, why), E_CONFIG);
    assert_non_null(strstr(why, "mode requires cluster level 3"));
    policy_free(policy);
}

static void groups_that_come_and_go_are_merged(void **state)
{
    char why[POLICY_TEXT_MAX];
    struct group_config base[] = {test_config("blue", 1), test_config("red", 2)};
    struct group_config mine[] = {base[0], test_config("green", 3)},
                        theirs[] = {base[0], base[1], test_config("black", 4)};
    struct policy *out = merged(*state, base, 2, mine, 2, theirs, 3, why);
    assert_non_null(out);
    assert_int_equal(out->group_count, 3);
    assert_string_equal(out->groups[0].name, "blue");
    assert_string_equal(out->groups[1].name, "black");
    assert_string_equal(out->groups[2].name, "green");
    policy_free(out);
    theirs[1].tek_lifetime_s = 7200;
    assert_null(merged(*state, base, 2, mine, 2, theirs, 3, why));
    assert_string_equal(why, "group red: removed here, changed in the cluster");
}

static void allow(struct group_config *group, uint8_t third)
{
    group->rules[group->rule_count++] =
        (struct member_rule){.is_prefix = true, .prefix = {addr_v4(10, 2, third, 0), 24}};
}

static void members_of_both_sides_are_joined(void **state)
{
    char why[POLICY_TEXT_MAX];
    struct group_config base = test_config("blue", 1), mine, theirs;
    allow(&base, 1);
    allow(&base, 2);
    mine = theirs = base;
    mine.rule_count = 1; /* 2 goes */
    allow(&theirs, 3);
    struct policy *out = merged(*state, &base, 1, &mine, 1, &theirs, 1, why);
    assert_non_null(out);
    assert_int_equal(out->groups[0].rule_count, 2);
    assert_int_equal(out->groups[0].rules[0].prefix.addr.bytes[2], 1);
    assert_int_equal(out->groups[0].rules[1].prefix.addr.bytes[2], 3);
    policy_free(out);
}

/* An empty list lets in every peer: what nobody asked for. */
static void two_removals_do_not_open_a_group(void **state)
{
    char why[POLICY_TEXT_MAX];
    struct group_config base = test_config("blue", 1), mine, theirs;
    allow(&base, 1);
    allow(&base, 2);
    mine = theirs = base;
    mine.rule_count = 1;
    theirs.rules[0] = theirs.rules[1];
    theirs.rule_count = 1;
    assert_null(merged(*state, &base, 1, &mine, 1, &theirs, 1, why));
    assert_string_equal(why, "group blue: the merged member list would be empty");
    mine.rule_count = 0;
    assert_null(merged(*state, &base, 1, &mine, 1, &theirs, 1, why));
    assert_string_equal(why, "group blue: the member list was removed on one side and changed on the other");
}

static void two_good_edits_can_make_a_bad_policy(void **state)
{
    char why[POLICY_TEXT_MAX];
    struct group_config base = test_config("blue", 1), mine[] = {base, test_config("red", 2)},
                        theirs[] = {base, test_config("red", 3)};
    struct policy *out = merged(*state, &base, 1, mine, 2, theirs, 2, why);
    assert_non_null(out);
    assert_err(policy_verify_document(out, why), E_EXISTS);
    assert_string_equal(why, "duplicate group name red");
    policy_free(out);
}

static struct policy *keys(struct ks *ks, const char *one, const char *two)
{
    struct policy_maker maker = maker_of(ks);
    struct policy_psk_spec psks[] = {{{addr_v4(10, 2, 0, 0), 16}, bytes_of_text(one), NULL},
                                     {{addr_v4(10, 3, 0, 0), 16}, bytes_of_text(two), NULL}};
    struct policy_spec wanted = {
        .has_psks = true, .psks = one[0] != '\0' ? psks : psks + 1, .psk_count = one[0] != '\0' ? 2 : 1};
    struct policy *policy;
    assert_ok(policy_make(&maker, &wanted, &policy));
    return policy;
}

static void keys_are_merged_one_by_one(void **state)
{
    struct ks *ks = *state;
    struct policy *base = keys(ks, "a", "b"), *mine = keys(ks, "", "b"), *theirs = keys(ks, "a", "c"), *out;
    struct policy_text *conflicts;
    uint8_t *print;
    size_t len;
    theirs->has_groups = theirs->has_anchors = true;
    assert_ok(policy_fingerprint(base, &print, &len));
    assert_ok(policy_merge((struct bytes){print, len}, mine, theirs, &out, &conflicts));
    assert_non_null(out);
    assert_int_equal(out->psk_count, 1);
    assert_memory_equal(out->psks[0].mac, theirs->psks[1].mac, POLICY_MAC_LEN);
    free(conflicts);
    policy_free(out);
    policy_free(theirs);
    theirs = keys(ks, "d", "b");
    assert_ok(policy_merge((struct bytes){print, len}, mine, theirs, &out, &conflicts));
    assert_null(out);
    assert_string_equal(conflicts->lines[0],
                        "the pre-shared key for 10.2.0.0/16 was changed both locally and in the cluster");
    free(conflicts);
    free(print);
    policy_free(base);
    policy_free(mine);
    policy_free(theirs);
}

/* Prints lie in stores: another build must make the same one of the same file. */
static void no_print_changes_its_octets(void **state)
{
    struct group_config group = test_config("blue", 1);
    uint8_t *print;
    size_t len;
    allow(&group, 1);
    struct policy *policy = doc(*state, &group, 1);
    assert_ok(policy_fingerprint(policy, &print, &len));
    assert_int_equal(len, (RELEASED_SETTING_PARTS + 5) * POLICY_FINGERPRINT_LEN);
    assert_int_equal(crc32c(0, (struct bytes){print, len}), 0x6c1e5e58);
    free(print);
    policy_free(policy);
}

static void what_a_file_said_is_known_to_all(void **state)
{
    struct ks *ks = *state;
    struct policy_port port = port_of(ks);
    struct group_config blue = test_config("blue", 1);
    struct policy_maker maker = maker_of(ks);
    struct policy_spec wanted = {.has_groups = true, .groups = &blue, .group_count = 1};
    uint8_t digest[POLICY_MAC_LEN];
    struct policy *file;
    assert_null(ks_revision_file_of(&ks->state, this_node));
    assert_ok(policy_make(&maker, &wanted, &file));
    assert_ok(policy_make_digest(&maker, file, digest));
    struct policy_file record = {.revision = 7, .refused = true};
    memcpy(record.digest, digest, sizeof(digest));
    assert_ok(policy_file_commit(&port, &record, file, 0, keep_result, ks));
    const struct policy_file *noted = ks_revision_file_of(&ks->state, this_node);
    assert_non_null(noted);
    assert_int_equal(noted->revision, 7);
    assert_true(noted->refused);
    assert_int_equal(noted->loaded_ms, ks->now_ms);
    assert_memory_equal(noted->digest, digest, sizeof(digest));
    assert_int_equal(noted->fingerprints.len, (RELEASED_SETTING_PARTS + 4) * POLICY_FINGERPRINT_LEN);
    assert_ok(policy_file_commit(&port, &(struct policy_file){.revision = 8}, file, 0, keep_result, ks));
    assert_int_equal(ks->state.policy.file_count, 1);
    assert_false(ks_revision_file_of(&ks->state, this_node)->refused);
    policy_free(file);
}

static err_t take_nothing(void *context, const struct command *command, cluster_done_fn done,
                          void *done_context)
{
    (void)context;
    (void)command;
    (void)done;
    (void)done_context;
    return E_FULL;
}

/* All that is done with documents, as far as the log. */
static err_t use_documents(struct ks *ks, const struct policy_spec *wanted)
{
    struct policy_maker maker = maker_of(ks);
    struct policy_port port = port_of(ks);
    struct policy *mine = NULL, *now = NULL, *past = NULL, *both = NULL;
    struct policy_text *conflicts = NULL;
    struct policy_result answer = {.err = E_OK};
    uint8_t *print = NULL;
    size_t len = 0;
    struct store_txn *txn;
    port.propose = take_nothing;
    err_t err = policy_make(&maker, wanted, &mine);
    if (err == E_OK)
        err = policy_make_current(&maker, &now);
    if (err == E_OK)
        err = policy_fingerprint(now, &print, &len);
    if (err == E_OK)
        err = policy_merge((struct bytes){print, len}, mine, now, &both, &conflicts);
    if (err == E_OK)
        err = store_begin_read(ks->store, &txn);
    if (err == E_OK) {
        err = policy_history_read(&maker, txn, 1, &past);
        store_abort(txn);
    }
    struct policy_submission ask = {.author = "ada", .policy = mine};
    if (err == E_OK)
        err = policy_submit(&port, &ask, keep_answer, &answer);
    if (err == E_OK)
        err = answer.err;
    free(print);
    free(conflicts);
    policy_free(mine);
    policy_free(now);
    policy_free(past);
    policy_free(both);
    return err;
}

static void failed_allocations_are_told(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1), red = test_config("red", 2);
    struct policy_psk_spec psk = {{addr_v4(10, 2, 0, 0), 16}, bytes_of_text("secret"), NULL};
    struct policy_spec wanted = {.has_groups = true,
                                 .groups = &blue,
                                 .group_count = 1,
                                 .has_psks = true,
                                 .psks = &psk,
                                 .psk_count = 1};
    assert_ok(act(ks, &wanted).err);
    wanted.groups = &red;
    bool hit = true;
    long n = 0;
    for (; hit && n < 500; n++) {
        heap_fault_after(n);
        err_t err = use_documents(ks, &wanted);
        hit = heap_fault_hit();
        heap_fault_after(-1);
        assert_int_equal(err, hit ? E_NO_MEMORY : E_FULL);
    }
    assert_false(hit);
    assert_true(n > 30);
}

static void a_moved_acl_entry_is_the_only_one_reported(void **state)
{
    struct group_config before = test_config("blue", 1);
    before.selector_count = POLICY_SELECTOR_MAX;
    struct group_config after = before;
    struct selector entry = {
        .src = {addr_v4(10, 0, 0, 0), 8}, .dst = {addr_v4(10, 0, 0, 0), 8}, .protocol = 6};
    for (size_t i = 0; i < POLICY_SELECTOR_MAX; i++) {
        entry.dst_port++;
        before.selectors[i] = after.selectors[(i + 1) % POLICY_SELECTOR_MAX] = entry;
    }
    struct policy *from = doc(*state, &before, 1), *to = doc(*state, &after, 1);
    struct policy_text *changes;
    assert_ok(policy_text_compare(from, to, POLICY_CHANGE_MAX, &changes));
    assert_int_equal(changes->count, 2);
    assert_string_equal(changes->lines[0],
                        "group blue: ACL entry 1 added: permit tcp 10.0.0.0/8 10.0.0.0/8 port 256");
    assert_non_null(strstr(changes->lines[1], "entry 256 removed"));
    free(changes);
    policy_free(from);
    policy_free(to);
}

int main(void)
{
#define CASE(test) cmocka_unit_test_setup_teardown(test, policy_setup, ks_teardown)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_setting_of_a_group_has_a_row),
        CASE(a_difference_is_told_in_words),
        CASE(a_moved_acl_entry_is_the_only_one_reported),
        CASE(a_key_that_takes_the_place_of_another_is_told_as_such),
        CASE(equal_keys_are_known_as_such_without_their_octets),
        CASE(edits_of_different_settings_are_both_kept),
        CASE(edits_of_one_setting_are_a_conflict_with_both_words),
        CASE(groups_that_come_and_go_are_merged),
        CASE(edits_that_are_invalid_together_conflict),
        CASE(gcm_is_rejected_while_keys_are_shared),
        CASE(members_of_both_sides_are_joined),
        CASE(two_removals_do_not_open_a_group),
        CASE(two_good_edits_can_make_a_bad_policy),
        CASE(keys_are_merged_one_by_one),
        CASE(no_print_changes_its_octets),
        CASE(what_a_file_said_is_known_to_all),
        CASE(failed_allocations_are_told),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
