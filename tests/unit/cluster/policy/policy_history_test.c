/* Tests the policy history and rollbacks. In the first test, two authors make random changes, which are
 * checked against a model. The state is that of the last accepted change, and every revision in the history
 * can be rebuilt. */
#include "cluster/access/access.h"
#include "cluster/policy/policy_history.h"
#include "cluster/state/ks_anchor.h"
#include "cluster/state/ks_revision.h"
#include "tests/unit/cluster/policy/policy_fixture.h"
#include "tests/unit/storage/random_record.h"

enum { GROUPS = 6, PEERS = 12, ANCHORS = 4, STEPS = 250, SEEDS = 2 };

/* Each number stands for the value of an item, and 0 means that the item is absent. */
struct model {
    uint32_t groups[GROUPS]; /* indexed by identity */
    uint8_t group_names[GROUPS];
    uint32_t psks[PEERS];
    uint32_t anchors[ANCHORS];
    uint32_t signing; /* the RSA key length, in units of 1,024 bits */
};

/* A specification and everything that it points to. */
struct spec_buffer {
    struct group_config groups[GROUPS];
    struct policy_psk_spec psks[PEERS];
    char secrets[PEERS][16];
    struct anchor_record anchors[ANCHORS];
    uint8_t certs[ANCHORS][4];
    struct policy_spec spec;
};

static void add_anchors(const struct model *model, struct spec_buffer *out)
{
    for (uint32_t i = 0; i < ANCHORS; i++) {
        if (model->anchors[i] == 0)
            continue;
        size_t at = out->spec.anchor_count++;
        memcpy(out->certs[at], &model->anchors[i], 4);
        out->anchors[at] = (struct anchor_record){.cert = BYTES_OF(out->certs[at])};
        snprintf(out->anchors[at].name, ANCHOR_NAME_MAX, "anchor-%u", i);
    }
}

static const struct policy_spec *spec_of(const struct model *model, struct spec_buffer *out)
{
    out->spec = (struct policy_spec){.has_groups = true,
                                     .has_psks = true,
                                     .has_anchors = true,
                                     .has_signing = true,
                                     .groups = out->groups,
                                     .psks = out->psks,
                                     .anchors = out->anchors,
                                     .signing = {SIGN_RSA, (uint16_t)(model->signing * 1024)}};
    for (uint32_t i = 0; i < GROUPS; i++) {
        char name[8] = {(char)('a' + model->group_names[i]), '\0'};
        if (model->groups[i] == 0)
            continue;
        struct group_config *group = &out->groups[out->spec.group_count++];
        *group = test_config(name, 100 + i);
        group->tek_lifetime_s = 3600 + model->groups[i];
        group->rule_count = model->groups[i] % 3;
        for (size_t j = 0; j < group->rule_count; j++)
            group->rules[j] =
                (struct member_rule){.is_prefix = true, .prefix = {addr_v4(10, 2, 2, (uint8_t)(j * 4)), 30}};
    }
    for (uint8_t i = 0; i < (uint8_t)PEERS; i++) {
        if (model->psks[i] == 0)
            continue;
        size_t at = out->spec.psk_count++;
        snprintf(out->secrets[at], sizeof(out->secrets[at]), "key-%u", model->psks[i] / 2);
        static const char *const names[] = {NULL, "one.example.net", "one.example.net two.example.net"};
        out->psks[at] = (struct policy_psk_spec){
            {addr_v4(10, 2, 2, i), 32}, bytes_of_text(out->secrets[at]), names[model->psks[i] % 3]};
    }
    add_anchors(model, out);
    return &out->spec;
}

static void edit_randomly(struct draw *draw, struct model *model)
{
    uint32_t value = draw_below(draw, 3) == 0 ? 0 : 1 + draw_below(draw, 9), at = draw_below(draw, GROUPS),
             other = draw_below(draw, GROUPS);
    switch (draw_below(draw, 6)) {
    case 0: { /* Two groups swap their names. */
        uint8_t name = model->group_names[at];
        model->group_names[at] = model->group_names[other];
        model->group_names[other] = name;
        return;
    }
    case 1:
    case 2:
        model->groups[at] = value;
        return;
    case 3:
        model->psks[draw_below(draw, PEERS)] = value;
        return;
    case 4:
        model->signing = 2 + draw_below(draw, 3);
        return;
    default:
        model->anchors[draw_below(draw, ANCHORS)] = value;
        return;
    }
}

static void assert_matches_model(struct ks *ks, const struct model *model, const struct policy *actual)
{
    static struct spec_buffer spec_buffer;
    struct policy_maker maker = maker_of(ks);
    struct policy *expected;
    struct policy_text *changes;
    assert_ok(policy_make(&maker, spec_of(model, &spec_buffer), &expected));
    assert_ok(policy_text_compare(actual, expected, POLICY_CHANGE_MAX, &changes));
    if (changes->count > 0)
        fail_msg("%zu differences: %s", changes->count, changes->lines[0]);
    free(changes);
    policy_free(expected);
}

static void assert_current_policy(struct ks *ks, const struct model *model)
{
    struct policy_maker maker = maker_of(ks);
    struct policy *current;
    assert_ok(policy_make_current(&maker, &current));
    assert_matches_model(ks, model, current);
    policy_free(current);
}

static void assert_history(struct ks *ks, const struct model *models)
{
    struct policy_maker maker = maker_of(ks);
    const struct ks_policy *policy = &ks->state.policy;
    struct store_txn *txn;
    struct policy *past;
    assert_ok(store_begin_read(ks->store, &txn));
    for (size_t i = 0; i < policy->revision_count; i++) {
        assert_ok(policy_history_read(&maker, txn, policy->revisions[i].number, &past));
        assert_matches_model(ks, &models[policy->revisions[i].number], past);
        policy_free(past);
    }
    assert_err(policy_history_read(&maker, txn, policy->revisions[0].number - 1, &past), E_NOT_FOUND);
    assert_err(policy_history_read(&maker, txn, policy->last + 1, &past), E_NOT_FOUND);
    store_abort(txn);
}

/* MEMBER_REGISTERED does not authorize the member, so its proposer must. */
static void register_if_authorized(struct ks *ks, const struct ks_group *group, uint8_t n)
{
    struct access_view view = access_view_of(&ks->state, group);
    struct identity identity = member_id(n);
    struct addr addr = addr_v4(10, 2, 2, n);
    if (access_decide(&view, &(struct ks_claim){.identity = &identity, .peer = &addr}, ACCESS_HOLD) ==
        DENIAL_NONE)
        assert_ok(register_member(ks, group->record.id, n));
}

/* Between changes, groups receive keys and members, and time passes. */
static void simulate_activity(struct ks *ks, struct draw *draw)
{
    for (size_t i = 0; i < ks->state.group_count; i++) {
        const struct group_record *record = &ks->state.groups[i]->record;
        bool has_keys =
            record->has_kek && record->kek.created_ms + record->kek.lifetime_s * 1000ull > ks->now_ms;
        if (!has_keys && draw_below(draw, 3) == 0 && !ks->state.groups[i]->pushing)
            assert_ok(commit_next_rekey(ks, record->id));
        else if (has_keys && draw_below(draw, 3) == 0)
            register_if_authorized(ks, ks->state.groups[i], (uint8_t)draw_below(draw, PEERS));
    }
    ks->now_ms += draw_below(draw, 20) == 0 ? 90000000 : draw_below(draw, 5000);
}

/* An author's copy of the policy, and the revision on which it is based. */
struct author {
    struct model model;
    uint64_t revision;
};

static void run_two_authors(struct ks *ks, uint64_t seed)
{
    static struct model models[STEPS + 2];
    static struct spec_buffer spec_buffer;
    struct author authors[2] = {{.revision = 1}, {.revision = 1}};
    struct draw draw;
    unsigned rejected = 0;
    draw_init(&draw, seed);
    memset(models, 0, sizeof(models));
    authors[0].model.signing = authors[1].model.signing = models[1].signing = 2;
    for (uint8_t i = 0; i < (uint8_t)GROUPS; i++)
        authors[0].model.group_names[i] = authors[1].model.group_names[i] = models[1].group_names[i] = i;
    for (int step = 0; step < STEPS; step++) {
        uint64_t current = ks_revision_now(&ks->state);
        struct author *author = &authors[draw_below(&draw, 2)];
        if (draw_below(&draw, 3) != 0) {
            author->model = models[current];
            author->revision = current;
        }
        for (uint32_t i = 1 + draw_below(&draw, 4); i > 0; i--)
            edit_randomly(&draw, &author->model);
        struct policy_result result =
            change_policy_from(ks, spec_of(&author->model, &spec_buffer), author->revision);
        rejected += result.err != E_OK;
        if (author->revision != current) {
            assert_err(result.err, E_STALE);
            assert_int_equal(result.revision, current);
        } else {
            assert_ok(result.err);
            assert_int_equal(result.revision, current + (result.changed ? 1 : 0));
            models[result.revision] = author->model;
            author->revision = result.revision;
        }
        assert_current_policy(ks, &models[ks_revision_now(&ks->state)]);
        simulate_activity(ks, &draw);
        if (step % 50 == 49)
            assert_history(ks, models);
    }
    assert_true(rejected > STEPS / 20);
    assert_true(ks->state.policy.revision_count < ks_revision_now(&ks->state)); /* Some have expired. */
}

static void the_state_and_the_history_match_the_accepted_changes(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        void *ks = NULL;
        if (policy_setup(&ks) != 0)
            abort();
        run_two_authors(ks, seed);
        ks_teardown(&ks);
    }
}

static void the_history_keeps_64_revisions_or_up_to_1024_of_the_last_day(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec spec = {.has_groups = true, .groups = &blue, .group_count = 1};
    ks->skip_reload_check = true;
    for (uint32_t i = 0; i < REVISION_MAX + 10; i++) {
        blue.tek_lifetime_s = 3600 + i;
        assert_ok(change_policy(ks, &spec).err);
    }
    assert_int_equal(ks->state.policy.revision_count, REVISION_MAX);
    ks->skip_reload_check = false;
    ks->now_ms += REVISION_DAY_MS;
    blue.tek_lifetime_s = 300;
    assert_ok(change_policy(ks, &spec).err);
    assert_int_equal(ks->state.policy.revision_count, REVISION_KEPT);
    /* The policy started at revision 1, and this test made REVISION_MAX + 11 changes. */
    assert_int_equal(ks_revision_now(&ks->state), REVISION_MAX + 12);
}

static struct policy_result roll_back_to(struct ks *ks, uint64_t revision)
{
    struct policy_port port = port_of(ks);
    struct policy_maker maker = maker_of(ks);
    struct policy_result result = {.err = E_INTERNAL};
    struct store_txn *txn;
    struct policy *past;
    assert_ok(store_begin_read(ks->store, &txn));
    assert_ok(policy_history_read(&maker, txn, revision, &past));
    store_abort(txn);
    struct policy_submission submission = {.origin = POLICY_BY_ROLLBACK, .author = "ada", .policy = past};
    assert_ok(policy_submit(&port, &submission, save_policy_result, &result));
    policy_free(past);
    return result;
}

static void a_rollback_never_restores_an_older_crl(void **state)
{
    struct ks *ks = *state;
    static const uint8_t cert[] = "cert", first[] = "nobody", second[] = "bob", third[] = "bob, eve";
    struct anchor_record anchor = {.name = "root", .cert = BYTES_OF(cert), .crl = BYTES_OF(first)};
    struct policy_spec spec = {.has_anchors = true, .anchors = &anchor, .anchor_count = 1},
                       none = {.has_anchors = true};
    uint64_t before = change_policy(ks, &spec).revision;
    anchor.crl = BYTES_OF(second);
    assert_ok(change_policy(ks, &spec).err);
    assert_false(roll_back_to(ks, before).changed);
    assert_ok(change_policy(ks, &none).err);
    assert_true(roll_back_to(ks, before).changed);
    assert_true(bytes_equal(ks_anchor_find(&ks->state, "root")->crl, BYTES_OF(second)));
    /* The same holds if the anchor was deleted and then added with a newer CRL. */
    assert_ok(change_policy(ks, &none).err);
    anchor.crl = BYTES_OF(third);
    assert_ok(change_policy(ks, &spec).err);
    assert_false(roll_back_to(ks, before).changed);
    assert_true(bytes_equal(ks_anchor_find(&ks->state, "root")->crl, BYTES_OF(third)));
}

static void a_full_list_of_anchors_can_be_rolled_back(void **state)
{
    struct ks *ks = *state;
    struct anchor_record anchors[ANCHOR_MAX];
    struct policy_spec spec = {.has_anchors = true, .anchors = anchors, .anchor_count = ANCHOR_MAX};
    for (size_t i = 0; i < ANCHOR_MAX; i++)
        anchors[i] = (struct anchor_record){.name = {(char)('a' + i)}, .cert = bytes_of_text("cert")};
    uint64_t before = change_policy(ks, &spec).revision;
    anchors[0].name[0] = 'z';
    assert_ok(change_policy(ks, &spec).err);
    assert_true(roll_back_to(ks, before).changed);
    assert_non_null(ks_anchor_find(&ks->state, "a"));
}

static void a_rollback_keeps_the_keys_of_an_existing_group(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec spec = {.has_groups = true, .groups = &blue, .group_count = 1};
    uint64_t before = change_policy(ks, &spec).revision;
    assert_ok(commit_next_rekey(ks, 1));
    blue.tek_lifetime_s = 7200;
    assert_ok(change_policy(ks, &spec).err);
    assert_ok(commit_next_rekey(ks, 1));
    uint32_t generation = group_of(ks, 1)->record.generation;
    struct policy_result result = roll_back_to(ks, before);
    assert_ok(result.err);
    assert_int_equal(result.revision, before + 2);
    assert_int_equal(group_of(ks, 1)->record.config.tek_lifetime_s, 3600);
    assert_int_equal(group_of(ks, 1)->record.generation, generation);
}

/* ---- A snapshot in the middle of a change ---- */

static void copy_by_snapshot(struct ks *from, struct ks *to)
{
    uint8_t *dump;
    size_t len;
    struct store_txn *txn;
    assert_ok(store_begin_read(from->store, &txn));
    assert_ok(store_dump(txn, &dump, &len));
    store_abort(txn);
    assert_ok(store_restore(to->store, (struct bytes){dump, len}));
    free(dump);
    ks_state_close(&to->state);
    ks_state_init(&to->state, (const uint64_t[]){3, 4});
    assert_ok(store_begin_read(to->store, &txn));
    assert_ok(ks_load_state(&to->state, txn));
    store_abort(txn);
    to->now_ms = from->now_ms;
}

static void a_change_that_is_staged_in_a_snapshot_commits_identically(void **state)
{
    struct ks *original = *state, *copy;
    static uint8_t blob[POLICY_BLOB_MAX];
    uint8_t original_hash[32], copy_hash[32];
    assert_int_equal(policy_setup((void **)&copy), 0);
    struct group_config blue = test_config("blue", 1);
    struct policy_spec spec = {.has_groups = true, .groups = &blue, .group_count = 1},
                       none = {.has_groups = true};
    add_shared_key(original);
    assert_ok(change_policy(original, &spec).err);
    assert_ok(commit_next_rekey(original, 1));
    assert_ok(register_member(original, 1, 4));
    assert_ok(change_policy(original, &none).err); /* The removed group keeps its keys and members. */
    struct command part = {.type = CMD_POLICY_PART},
                   set_blue = {.type = CMD_GROUP_SET, .u.group_set.config = &blue};
    struct writer w = writer_over(blob, sizeof(blob));
    assert_ok(command_encode(&w, &set_blue, CLUSTER_LEVEL));
    part.u.policy_part = (struct cmd_policy_part){.change_id = {5}, .blob = writer_bytes(&w)};
    assert_ok(apply(original, &part));
    /* NOLINTNEXTLINE(clang-analyzer-core.CallAndMessage): a failed setup ends the test. */
    copy_by_snapshot(original, copy);
    struct command commit = {.type = CMD_POLICY_COMMIT,
                             .u.policy_commit = {.change_id = {5},
                                                 .part_count = 1,
                                                 .part_digest = ks_staging_digest(0, writer_bytes(&w)),
                                                 .revision = ks_revision_now(&original->state),
                                                 .author = "ada"}};
    assert_ok(apply(original, &commit));
    assert_ok(apply(copy, &commit));
    assert_non_null(member_of(copy, 1, 4));
    assert_ok(ks_state_hash(&original->state, original_hash));
    assert_ok(ks_state_hash(&copy->state, copy_hash));
    assert_memory_equal(original_hash, copy_hash, sizeof(original_hash));
    ks_teardown((void **)&copy);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_state_and_the_history_match_the_accepted_changes),
        POLICY_TEST(the_history_keeps_64_revisions_or_up_to_1024_of_the_last_day),
        POLICY_TEST(a_rollback_never_restores_an_older_crl),
        POLICY_TEST(a_full_list_of_anchors_can_be_rolled_back),
        POLICY_TEST(a_rollback_keeps_the_keys_of_an_existing_group),
        POLICY_TEST(a_change_that_is_staged_in_a_snapshot_commits_identically),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
