/* For 10,000 generated pairs of policies, this build produces the same bytes and texts as release 0.4.0.
 * Commands, undo commands, digests and fingerprints are stored, so their checksums must never change. The
 * other checksums may change when a message is reworded. All were recorded by running this test with that
 * release. Without QUORATE_LONG=1, the test generates only 1,000 pairs. */
#include "cluster/policy/policy_commands.h"
#include "cluster/policy/policy_fingerprint.h"
#include "cluster/policy/policy_merge.h"
#include "cluster/policy/policy_undo.h"
#include "cluster/state/ks_revision.h"
#include "cluster/state/ks_staging.h"
#include "storage/crc32c.h"
#include "tests/unit/cluster/policy/policy_generator.h"

enum { PAIRS = 10000, QUICK_PAIRS = 1000, RECENT = 4, RELEASED_LEVEL = 4 };
enum output { COMMANDS, UNDO_COMMANDS, FINGERPRINTS, CHANGES, GRANTS, MERGES, ROLLBACKS, UNDOS, OUTPUTS };

static const struct {
    const char *name;
    uint32_t checksums[2]; /* for QUICK_PAIRS and for PAIRS */
} released[OUTPUTS] = {
    [COMMANDS] = {"commands", {0xe4e8b958, 0xae851294}},
    [UNDO_COMMANDS] = {"undo commands", {0x63a9acca, 0xd5bb4770}},
    [FINGERPRINTS] = {"fingerprints and digests", {0x24507122, 0xad8e26f9}},
    [CHANGES] = {"descriptions of changes", {0xb052ce28, 0x65c60792}},
    [GRANTS] = {"descriptions of restored access", {0x0b7f047c, 0x9dbdcc5b}},
    [MERGES] = {"merge results and conflicts", {0x52693fc1, 0x941a5345}},
    [ROLLBACKS] = {"rollback results", {0x04356f6a, 0x062ca0a0}},
    [UNDOS] = {"undo results and conflicts", {0x7b9cc519, 0x0462df86}},
};

struct run {
    struct ks *ks;
    struct policy_maker maker;
    struct generator generator;
    uint32_t checksums[OUTPUTS];
};

/* Adds the bytes to the checksum of that output. */
static void record(struct run *run, enum output output, struct bytes bytes)
{
    run->checksums[output] = crc32c(crc32c(run->checksums[output], bytes), bytes_of_text("\n"));
}

static void record_and_free_text(struct run *run, enum output output, struct policy_text *text)
{
    assert_int_equal(text->listed, text->count);
    for (size_t i = 0; i < text->listed; i++)
        record(run, output, bytes_of_text(text->lines[i]));
    record(run, output, bytes_of_text("end"));
    free(text);
}

/* The digest ignores the order of the groups, so their names are recorded too. */
static void record_and_free_policy(struct run *run, enum output output, struct policy *policy)
{
    uint8_t digest[POLICY_MAC_LEN] = {0};
    if (policy != NULL)
        assert_ok(policy_make_digest(&run->maker, policy, digest));
    record(run, output, BYTES_OF(digest));
    for (size_t i = 0; policy != NULL && i < policy->group_count; i++)
        record(run, output, bytes_of_text(policy->groups[i].name));
    policy_free(policy);
}

/* Merges an edit of the base with the current policy, sometimes without the base's fingerprint. */
static void record_merge(struct run *run, const struct sketch *base, const struct policy *current,
                         bool with_anchors)
{
    struct sketch edited = generator_edit(&run->generator, *base, with_anchors);
    struct policy *original = generator_build(&run->generator, &run->maker, base, POLICY_SECTION_COUNT);
    struct policy *local = generator_build(&run->generator, &run->maker, &edited, pick(&run->generator, 24));
    struct policy *merged;
    struct policy_text *conflicts;
    uint8_t *fingerprint;
    size_t len;
    assert_ok(policy_fingerprint(original, &fingerprint, &len));
    record(run, FINGERPRINTS, (struct bytes){fingerprint, len});
    len = pick(&run->generator, 16) == 0 ? 0 : len;
    assert_ok(policy_merge((struct bytes){fingerprint, len}, local, current, &merged, &conflicts));
    record_and_free_policy(run, MERGES, merged);
    record_and_free_text(run, MERGES, conflicts);
    local->named_revision = pick(&run->generator, 2);
    record_and_free_policy(run, FINGERPRINTS, local);
    policy_free(original);
    free(fingerprint);
}

/* Records the undo commands of the newest revision, and the results of a rollback to a recent revision and of
 * its undo. */
static void record_history(struct run *run, const struct policy *current)
{
    const struct policy_history history = policy_history_of(&run->maker, current);
    uint64_t revision = history.newest - pick(&run->generator, RECENT);
    struct row_key key = revision_row_key(history.newest);
    struct revision_record newest;
    struct store_txn *txn;
    struct bytes row;
    struct policy *result;
    char why[POLICY_TEXT_MAX];
    assert_ok(store_begin_read(run->ks->store, &txn));
    assert_ok(store_get(txn, TABLE_REVISION, row_key_bytes(&key), &row));
    assert_ok(revision_record_decode(&newest, row));
    record(run, UNDO_COMMANDS, newest.undo);
    assert_ok(policy_history_at(&history, txn, revision, &result));
    record_and_free_policy(run, ROLLBACKS, result);
    err_t err = policy_undo_revision(&history, txn, revision, &result, why);
    assert_err(err, result != NULL ? E_OK : E_CONFIG);
    record(run, UNDOS, bytes_of_text(why));
    record_and_free_policy(run, UNDOS, result);
    store_abort(txn);
}

/* Returns false if the cluster rejects the commands, as it does when two groups have the same name. */
static bool commit_commands(struct run *run, const struct policy_commands *commands, uint32_t id)
{
    struct command part = {.type = CMD_POLICY_PART}, last = {.type = CMD_POLICY_COMMIT};
    struct cmd_policy_commit *commit = &last.u.policy_commit;
    *commit = (struct cmd_policy_commit){.revision = ks_revision_now(&run->ks->state), .author = "test"};
    memcpy(commit->change_id, &id, sizeof(id));
    memcpy(part.u.policy_part.change_id, &id, sizeof(id));
    for (size_t i = 0; i < commands->count; i++) {
        record(run, COMMANDS, commands->blobs[i]);
        part.u.policy_part.index = commit->part_count++;
        part.u.policy_part.blob = commands->blobs[i];
        commit->part_digest = ks_staging_digest(commit->part_digest, commands->blobs[i]);
        assert_ok(apply(run->ks, &part));
    }
    err_t err = commands->count > 0 ? apply(run->ks, &last) : E_OK;
    if (err != E_EXISTS)
        assert_ok(err);
    return err == E_OK;
}

/* Records the change to 'next', sometimes with one section absent. Returns false if the cluster rejects
 * it. */
static bool record_change(struct run *run, const struct policy *current, const struct sketch *next,
                          uint32_t id)
{
    struct policy *proposed = generator_build(&run->generator, &run->maker, next, pick(&run->generator, 40));
    struct policy_diff diff;
    struct policy_commands commands;
    struct policy_text *text;
    assert_ok(policy_diff_init(&diff, current, proposed));
    assert_ok(policy_text_changes(&diff, SIZE_MAX, &text));
    record_and_free_text(run, CHANGES, text);
    assert_ok(policy_text_grants(&diff, &text));
    record_and_free_text(run, GRANTS, text);
    assert_ok(policy_commands_encode(&diff, (struct policy_audit){0}, RELEASED_LEVEL, this_node, &commands));
    bool is_committed = commit_commands(run, &commands, id);
    policy_commands_close(&commands);
    policy_diff_close(&diff);
    policy_free(proposed);
    return is_committed;
}

static void generated_changes_give_the_released_results(void **state)
{
    struct ks *ks = *state;
    struct run run = {.ks = ks, .maker = {&ks->state, &ks->wrap, &ks->rng}};
    struct sketch recent[RECENT] = {0}; /* the committed policies, newest first */
    struct command raise = {.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = RELEASED_LEVEL};
    assert_ok(apply(ks, &raise));
    ks->skip_reload_check = true;
    generator_init(&run.generator);
    const char *is_long = getenv("QUORATE_LONG");
    uint32_t pairs = is_long != NULL && strcmp(is_long, "1") == 0 ? PAIRS : QUICK_PAIRS;
    for (uint32_t pair = 1; pair <= pairs; pair++) {
        bool with_anchors = pair > pairs - pairs / 8;
        struct sketch next = generator_edit(&run.generator, recent[0], with_anchors);
        struct policy *current;
        assert_ok(policy_make_current(&run.maker, &current));
        record_merge(&run, &recent[pick(&run.generator, RECENT)], current, with_anchors);
        if (ks_revision_now(&ks->state) > RECENT)
            record_history(&run, current);
        if (record_change(&run, current, &next, pair)) {
            memmove(recent + 1, recent, sizeof(recent) - sizeof(recent[0]));
            recent[0] = next;
        }
        policy_free(current);
        ks->now_ms += REVISION_DAY_MS / REVISION_KEPT;
    }
    assert_true(ks_revision_now(&ks->state) > pairs / 2);
    for (size_t i = 0; i < OUTPUTS; i++)
        if (run.checksums[i] != released[i].checksums[pairs == PAIRS])
            fail_msg("the %s have the checksum 0x%08x", released[i].name, run.checksums[i]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(generated_changes_give_the_released_results, ks_setup_ready,
                                        ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
