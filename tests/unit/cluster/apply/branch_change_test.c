/* A branch's record decides which groups its router may join. A change of several branches applies completely
 * or not at all. The cluster is at level 3. */
#include "cluster/access/access.h"
#include "cluster/apply/ks_restore.h"
#include "cluster/state/ks_branch.h"
#include "cluster/state/ks_psk.h"
#include "tests/unit/cluster/apply/ks_fixture.h"

/* Group 1 admits every peer, and one key covers 10.2.2.0/24. */
static int setup(void **state)
{
    assert_int_equal(ks_setup_group(state), 0);
    struct ks *ks = *state;
    struct command shared = {.type = CMD_PSK_SET};
    assert_ok(ks_raise_level(ks, BRANCH_LEVEL));
    assert_ok(ks_psk_seal(&ks->state, &ks->wrap, &ks->rng, &(struct prefix){addr_v4(10, 2, 2, 0), 24},
                          bytes_of_text("shared"), &shared.u.psk_set.psk));
    assert_ok(apply(ks, &shared));
    return 0;
}

/* Returns an edit that is based on the branch's current version. Group 0 means no group. */
static struct branch_edit edit_of(const struct ks *ks, const char *name, enum branch_credential credential,
                                  uint32_t group)
{
    struct branch_edit edit = {
        .branch = {.credential = credential, .group_count = group != 0, .groups = {group}}};
    struct branch_record old;
    assert_true(branch_identity_parse(&edit.branch.identity, name));
    if (ks_branch_find(&ks->state, &edit.branch.identity, &old))
        edit.branch.modified_ms = old.modified_ms;
    return edit;
}

static err_t apply_edits(struct ks *ks, const struct branch_edit *edits, size_t count)
{
    uint8_t buffer[2 * BRANCH_EDIT_MAX];
    struct writer w = writer_over(buffer, sizeof(buffer));
    for (size_t i = 0; i < count; i++)
        branch_edit_encode(&w, &edits[i]);
    return apply(ks, &(struct command){.type = CMD_BRANCH_CHANGE, .u.branch_change.edits = writer_bytes(&w)});
}

static err_t put_branch(struct ks *ks, const char *name, enum branch_credential credential, uint32_t group)
{
    struct branch_edit edit = edit_of(ks, name, credential, group);
    return apply_edits(ks, &edit, 1);
}

static err_t remove_branch(struct ks *ks, const char *name)
{
    struct branch_edit edit = edit_of(ks, name, BRANCH_PSK, 0);
    edit.remove = true;
    return apply_edits(ks, &edit, 1);
}

/* Registers that identity from 10.2.2.1. */
static err_t admit(struct ks *ks, const char *name, enum member_proof proof)
{
    const struct group_record *group = &group_of(ks, 1)->record;
    struct addr from = addr_v4(10, 2, 2, 1);
    struct cmd_member_admitted c = {.registered = {.group_id = 1,
                                                   .endpoint = {from, 848},
                                                   .offered_generation = group->generation,
                                                   .offered_seq = group->seq},
                                    .proof = proof,
                                    .proof_tag = ks_claim_tag(&ks->state, proof, &from)};
    assert_true(branch_identity_parse(&c.registered.identity, name));
    return apply(ks, &(struct command){.type = CMD_MEMBER_ADMITTED, .u.member_admitted = c});
}

static void a_branch_needs_its_group_and_credential(void **state)
{
    struct ks *ks = *state;
    assert_ok(put_branch(ks, "10.2.2.1", BRANCH_PSK, 0));
    assert_err(admit(ks, "10.2.2.1", PROOF_PSK), E_BAD_ID);
    assert_ok(put_branch(ks, "10.2.2.1", BRANCH_ENROLMENT, 1));
    assert_err(admit(ks, "10.2.2.1", PROOF_PSK), E_BAD_ID); /* The shared key is not enough. */
    assert_ok(put_branch(ks, "10.2.2.1", BRANCH_PSK, 1));
    assert_err(admit(ks, "10.2.2.1", PROOF_CERT), E_BAD_ID);
    assert_ok(admit(ks, "10.2.2.1", PROOF_PSK));
    assert_ok(put_branch(ks, "10.2.2.9", BRANCH_PSK, 1));
    assert_err(admit(ks, "10.2.2.9", PROOF_PSK), E_NOT_AUTHORIZED);
    assert_ok(put_branch(ks, "10.2.2.1", BRANCH_PSK, 0));
    assert_int_equal(group_of(ks, 1)->members.count, 0);
}

static void branches_only_rejects_other_peers(void **state)
{
    struct ks *ks = *state;
    struct group_config config = group_of(ks, 1)->record.config;
    config.branches_only = true;
    assert_ok(set_group(ks, &config));
    assert_err(admit(ks, "10.2.2.1", PROOF_PSK), E_BAD_ID);
    assert_ok(put_branch(ks, "10.2.2.1", BRANCH_PSK, 1));
    assert_ok(admit(ks, "10.2.2.1", PROOF_PSK));
    assert_ok(remove_branch(ks, "10.2.2.1"));
    assert_int_equal(group_of(ks, 1)->members.count + ks->state.barred.count, 0);
}

static void a_removed_branch_is_barred_until_it_is_added_again(void **state)
{
    struct ks *ks = *state;
    assert_ok(put_branch(ks, "shop.example.net", BRANCH_CERTIFICATE, 1));
    assert_ok(admit(ks, "SHOP.example.net", PROOF_CERT));
    assert_ok(remove_branch(ks, "shop.example.net"));
    assert_int_equal(group_of(ks, 1)->members.count, 0);
    assert_err(admit(ks, "SHOP.example.net", PROOF_CERT), E_BARRED);
    struct identity name = edit_of(ks, "SHOP.example.net", BRANCH_CERTIFICATE, 1).branch.identity;
    struct ks_claim claim = {.identity = &name, .peer = &(struct addr){0}, .proof = PROOF_CERT, .mark = 7};
    struct access_view view = access_view_of(&ks->state, group_of(ks, 1));
    assert_int_equal(access_decide(&view, &claim, ACCESS_REGISTER), DENIAL_BARRED);
    assert_ok(put_branch(ks, "Shop.example.net", BRANCH_CERTIFICATE, 1));
    assert_int_equal(ks->state.barred.count, 0);
}

static void removal_replaces_keys_that_an_offline_branch_may_hold(void **state)
{
    struct ks *ks = *state;
    assert_ok(put_branch(ks, "10.2.2.1", BRANCH_ENROLMENT, 1));
    assert_ok(put_branch(ks, "10.2.2.2", BRANCH_PSK, 1));
    struct keys_record before;
    memcpy(&before, &group_of(ks, 1)->keys, sizeof(before));
    assert_ok(remove_branch(ks, "10.2.2.1")); /* It has never enrolled, so it holds no keys. */
    assert_memory_equal(&before, &group_of(ks, 1)->keys, sizeof(before));
    assert_ok(remove_branch(ks, "10.2.2.2"));
    assert_memory_not_equal(&before, &group_of(ks, 1)->keys, sizeof(before));
}

static void adding_a_branch_does_not_disconnect_its_member(void **state)
{
    struct ks *ks = *state;
    assert_ok(admit(ks, "10.2.2.1", PROOF_PSK));
    assert_err(put_branch(ks, "10.2.2.1", BRANCH_ENROLMENT, 1), E_STALE);
    assert_ok(put_branch(ks, "10.2.2.1", BRANCH_PSK, 1));
    assert_int_equal(group_of(ks, 1)->members.count, 1);
}

static void one_stale_edit_rejects_the_change(void **state)
{
    struct ks *ks = *state;
    struct branch_edit edits[] = {edit_of(ks, "10.2.2.1", BRANCH_PSK, 1),
                                  edit_of(ks, "10.2.2.2", BRANCH_PSK, 1)};
    assert_ok(apply_edits(ks, &edits[1], 1));
    assert_err(apply_edits(ks, edits, 2), E_STALE);
    edits[1] = edits[0];
    assert_err(apply_edits(ks, edits, 2), E_RANGE);
    assert_err(put_branch(ks, "10.2.2.3", BRANCH_PSK, 9), E_STALE);
    assert_int_equal(ks->state.branches.count, 1);
}

static void a_restore_keeps_branches(void **state)
{
    struct ks *ks = *state;
    struct store_txn *txn;
    struct branch_edit edit = edit_of(ks, "10.2.2.1", BRANCH_PSK, 1);
    struct row_key key = branch_row_key(&edit.branch.identity);
    struct bytes row;
    assert_ok(apply_edits(ks, &edit, 1));
    assert_ok(store_begin_write(ks->store, &txn));
    ks_write_delete(&(struct ks_apply){.txn = txn}, TABLE_BRANCH, key);
    ks_restore_rows(&ks->state, txn);
    assert_ok(store_get(txn, TABLE_BRANCH, row_key_bytes(&key), &row));
    store_abort(txn);
}

static void level_2_has_no_branches(void **state)
{
    assert_ok(ks_raise_level(*state, 2));
    assert_err(put_branch(*state, "10.2.2.1", BRANCH_ENROLMENT, 1), E_UNSUPPORTED);
}

static void the_digest_covers_branches_keys_and_members(void **state)
{
    struct ks *ks = *state;
    uint8_t digests[4][32];
    struct command key = {.type = CMD_PSK_SET};
    assert_ok(ks_psk_seal(&ks->state, &ks->wrap, &ks->rng, &(struct prefix){addr_v4(10, 2, 2, 0), 24},
                          bytes_of_text("another"), &key.u.psk_set.psk));
    assert_ok(put_branch(ks, "10.2.2.2", BRANCH_PSK, 0));
    assert_ok(admit(ks, "10.2.2.1", PROOF_PSK));
    assert_ok(ks_state_digest(&ks->state, digests[0]));
    assert_ok(put_branch(ks, "10.2.2.2", BRANCH_PSK, 1));
    assert_ok(ks_state_digest(&ks->state, digests[1]));
    assert_ok(admit(ks, "10.2.2.1", PROOF_PSK));
    assert_ok(ks_state_digest(&ks->state, digests[2]));
    assert_ok(apply(ks, &key));
    assert_ok(ks_state_digest(&ks->state, digests[3]));
    for (size_t i = 1; i < ARRAY_LEN(digests); i++)
        assert_memory_not_equal(digests[i - 1], digests[i], sizeof(digests[i]));
}

static void a_change_of_several_names_evicts_only_those_that_lose_access(void **state)
{
    struct ks *ks = *state;
    assert_ok(put_branch(ks, "a.example.net", BRANCH_CERTIFICATE, 1));
    assert_ok(admit(ks, "A.example.net", PROOF_CERT));
    assert_ok(admit(ks, "10.2.2.1", PROOF_PSK));
    struct branch_edit edits[] = {edit_of(ks, "a.example.net", BRANCH_CERTIFICATE, 0),
                                  edit_of(ks, "b.example.net", BRANCH_CERTIFICATE, 1)};
    assert_ok(apply_edits(ks, edits, ARRAY_LEN(edits)));
    assert_int_equal(ks->removed, 1);
    assert_int_equal(ks->last_removed.type, ID_FQDN);
}

static void branches_sort_like_their_row_keys(void **state)
{
    static const char *const sorted[] = {"10.0.0.65",     "10.0.0.97", "200.0.0.1", "a.example",
                                         "A.example.net", "B.example", "c.example", "2001:db8::1"};
    struct identity a, b;
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(sorted); i++) {
        for (size_t j = 0; j < i; j++) {
            assert_true(branch_identity_parse(&a, sorted[j]) && branch_identity_parse(&b, sorted[i]));
            struct row_key x = branch_row_key(&a), y = branch_row_key(&b);
            int by_bytes = memcmp(x.data, y.data, x.len < y.len ? x.len : y.len);
            assert_true(by_bytes < 0 || (by_bytes == 0 && x.len < y.len));
            assert_true(branch_order(&a, &b) < 0 && branch_order(&b, &a) > 0);
        }
    }
    assert_true(branch_identity_parse(&a, "A.Example") && branch_identity_parse(&b, "a.example"));
    assert_int_equal(branch_order(&a, &b), 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_branch_needs_its_group_and_credential),
        TEST(branches_only_rejects_other_peers),
        TEST(a_removed_branch_is_barred_until_it_is_added_again),
        TEST(removal_replaces_keys_that_an_offline_branch_may_hold),
        TEST(adding_a_branch_does_not_disconnect_its_member),
        TEST(one_stale_edit_rejects_the_change),
        TEST(a_restore_keeps_branches),
        cmocka_unit_test_setup_teardown(level_2_has_no_branches, ks_setup_group, ks_teardown),
        TEST(the_digest_covers_branches_keys_and_members),
        TEST(a_change_of_several_names_evicts_only_those_that_lose_access),
        cmocka_unit_test(branches_sort_like_their_row_keys),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
