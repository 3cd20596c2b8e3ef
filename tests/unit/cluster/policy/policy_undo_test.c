/* An undo reverses one revision and keeps the later ones, or reports a conflict.
 *
 * A model is a policy as an array of numbers (flat_model.h). Each group has GROUP_VALUES of them, of which
 * the first says whether it exists. Keys, CAs and the signing key size start at PSKS, CAS and SIGNING. */
#include "cluster/policy/policy_history.h"
#include "cluster/policy/policy_undo.h"
#include "cluster/state/ks_revision.h"
#include "tests/lib/pki.h"
#include "tests/unit/cluster/policy/flat_model.h"
#include "tests/unit/storage/random_record.h"

enum { STEPS = 40, SEEDS = 6 };

static char why[POLICY_TEXT_MAX];

static err_t undo(struct ks *ks, uint64_t revision, struct policy **out)
{
    struct policy_maker maker = maker_of(ks);
    struct store_txn *txn;
    assert_ok(store_begin_read(ks->store, &txn));
    struct policy *current = NULL;
    assert_ok(policy_make_current(&maker, &current));
    const struct policy_history history = policy_history_of(&maker, current);
    err_t err = policy_undo_revision(&history, txn, revision, out, why);
    policy_free(current);
    store_abort(txn);
    return err;
}

/* history[r] is the model of revision r. */
static bool value_changes(const struct model *history, uint64_t revision, unsigned at)
{
    return history[revision - 1].values[at] != history[revision].values[at];
}

/* Adding or deleting a group changes all of its values. */
static bool revision_affects(const struct model *history, uint64_t revision, unsigned at)
{
    return value_changes(history, revision, at) ||
           (at < PSKS && value_changes(history, revision, at - at % GROUP_VALUES));
}

/* Computes the expected result of an undo. Returns false if a later revision conflicts. */
static bool model_undo(const struct model *history, uint64_t revision, uint64_t last, struct model *out)
{
    *out = history[last];
    for (unsigned at = 0; at < VALUES; at++) {
        if (!revision_affects(history, revision, at))
            continue;
        out->values[at] = history[revision - 1].values[at];
        for (uint64_t later = revision + 1; later <= last; later++)
            if (revision_affects(history, later, at))
                return false;
    }
    return true;
}

/* Returns the result of the undo, or NULL after a conflict. */
static struct policy *checked_undo(struct ks *ks, const struct model *history, uint64_t revision,
                                   struct model *expected)
{
    uint64_t last = ks_revision_now(&ks->state);
    struct policy *result;
    struct policy_text *differences, *grants;
    bool possible = model_undo(history, revision, last, expected);
    if (undo(ks, revision, &result) != (possible ? E_OK : E_CONFIG))
        fail_msg("undoing %u at %u should %s: %s", (unsigned)revision, (unsigned)last,
                 possible ? "succeed" : "conflict", why);
    if (!possible)
        return NULL;
    struct policy *modelled = build_policy(ks, expected), *current = build_policy(ks, &history[last]);
    assert_ok(policy_text_compare(modelled, result, POLICY_CHANGE_MAX, &differences));
    if (differences->count > 0)
        fail_msg("undoing %u at %u: %s", (unsigned)revision, (unsigned)last, differences->lines[0]);
    grants = describe_grants(current, result);
    assert_int_equal(grants->listed, count_grants(&history[last], expected));
    free(differences);
    free(grants);
    policy_free(modelled);
    policy_free(current);
    return result;
}

/* Each step checks the undo of a recent revision, and then commits either that undo or random edits.
 * Revision 1 is the initial policy, which cannot be undone. */
static void an_undo_reverses_one_revision_or_reports_a_conflict(void **state)
{
    unsigned conflicts = 0, older_undos = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct ks *ks = *state;
        struct model history[STEPS + 2] = {0}, next;
        struct draw draw;
        print_message("seed %u\n", (unsigned)seed);
        draw_init(&draw, seed);
        ks->skip_reload_check = true;
        for (unsigned step = 0; step < STEPS; step++) {
            uint64_t last = ks_revision_now(&ks->state), age = draw_below(&draw, 7);
            struct policy *policy = last >= age + 2 ? checked_undo(ks, history, last - age, &next) : NULL;
            conflicts += last >= age + 2 && policy == NULL;
            older_undos += policy != NULL && age > 0;
            if (policy == NULL || draw_below(&draw, 3) != 0) {
                policy_free(policy);
                next = history[last];
                for (unsigned i = 1 + draw_below(&draw, 3); i > 0; i--)
                    edit_randomly(&draw, &next);
                policy = build_policy(ks, &next);
            }
            struct policy_result result = commit_and_free(ks, policy);
            assert_ok(result.err);
            history[result.revision] = next;
        }
        ks_teardown(state);
        assert_int_equal(policy_setup(state), 0);
    }
    /* These loose lower bounds show that the random histories reached both cases. */
    assert_true(conflicts > 20 && older_undos > 20);
}

/* Builds a group. Each letter of acl and members stands for one entry of that list. */
static void group_with_lists(struct group_config *group, const char *acl, const char *members)
{
    *group = test_config("blue", 1);
    for (group->selector_count = 0; *acl != '\0'; acl++)
        group->selectors[group->selector_count++] = acl_entry((unsigned)*acl, false);
    for (; *members != '\0'; members++)
        group->rules[group->rule_count++] = host_entry((unsigned)*members);
}

static void lists_are_reversed_only_where_the_result_is_unambiguous(void **state)
{
    /* Each row has an ACL or a member list in four versions: before the undone revision, after it, after a
     * later revision, and after the undo. NULL means that the undo conflicts. */
    static const struct {
        bool is_acl;
        const char *lists[4];
    } rows[] = {
        {true, {"a", "ax", "axy", "ay"}},
        {true, {"axb", "ab", "yab", "yaxb"}},
        {true, {"axb", "ab", "ayb", NULL}},
        {true, {"axbc", "abc", "bc", NULL}},
        {true, {"abcd", "bcad", "bcadx", "abcdx"}},
        {true, {"xa", "a", "ax", NULL}},
        {true, {"a", "ax", "x", NULL}},
        {false, {"a", "ab", "b", NULL}},
        {false, {"", "a", "ab", NULL}},
        {false, {"ab", "a", "", NULL}},
        {false, {"ab", "ac", "cd", "db"}},
    };
    static struct group_config group;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct policy_spec spec = {.has_groups = true, .groups = &group, .group_count = 1};
        struct policy *result;
        uint64_t last = 0;
        for (size_t j = 0; j < 4 && rows[i].lists[j] != NULL; j++) {
            group_with_lists(&group, rows[i].is_acl ? rows[i].lists[j] : "a",
                             rows[i].is_acl ? "" : rows[i].lists[j]);
            last = j < 3 ? change_policy(*state, &spec).revision : last;
        }
        assert_err(undo(*state, last - 1, &result), rows[i].lists[3] != NULL ? E_OK : E_CONFIG);
        assert_true(result == NULL || group_config_equal(&result->groups[0], &group));
        policy_free(result);
    }
}

static void a_restored_anchor_has_the_last_crl_of_its_renewed_ca(void **state)
{
    struct ks *ks = *state;
    struct pki_cert ca;
    uint8_t original[X509_CERT_MAX];
    pki_make(&ca, NULL, &(struct pki_plan){.subject = "root", .key = "P-256"});
    struct bytes first = {memcpy(original, ca.der, ca.len), ca.len};
    assert_true(ASN1_INTEGER_set(X509_get_serialNumber(ca.x509), 1) &&
                X509_sign(ca.x509, ca.key, EVP_sha256()));
    pki_encode(&ca);
    struct anchor_record anchor = {.name = "root", .cert = first, .crl = bytes_of_text("nobody")};
    struct policy_spec spec = {.has_anchors = true, .anchors = &anchor, .anchor_count = 1},
                       none = {.has_anchors = true};
    struct policy *result;
    assert_ok(change_policy(ks, &spec).err);
    uint64_t removal = change_policy(ks, &none).revision;
    anchor = (struct anchor_record){.name = "new", .cert = {ca.der, ca.len}, .crl = bytes_of_text("eve")};
    assert_ok(change_policy(ks, &spec).err);
    assert_ok(change_policy(ks, &none).err);
    assert_ok(undo(ks, removal, &result));
    assert_true(bytes_equal(result->anchors[0].crl, bytes_of_text("eve")));
    policy_free(result);
    pki_close(&ca);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        POLICY_TEST(an_undo_reverses_one_revision_or_reports_a_conflict),
        POLICY_TEST(lists_are_reversed_only_where_the_result_is_unambiguous),
        POLICY_TEST(a_restored_anchor_has_the_last_crl_of_its_renewed_ca),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
