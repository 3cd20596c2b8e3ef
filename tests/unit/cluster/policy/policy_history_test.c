/* Random acts from two sides against a plain model: the state is what the last accepted act said, and every revision that is kept can be
 * told from its successors. */
#include "cluster/access/access.h"
#include "cluster/policy/policy_history.h"
#include "cluster/state/ks_anchor.h"
#include "cluster/state/ks_revision.h"
#include "tests/unit/cluster/policy/policy_fixture.h"
#include "tests/unit/storage/random_record.h"

enum { NAMES = 6, PEERS = 12, ANCHORS = 4, STEPS = 250, SEEDS = 2 };

/* A policy in small: numbers that 0 takes out. */
struct model {
    uint32_t groups[NAMES]; /* by identity: its setting */
    uint8_t labels[NAMES];  /* its name */
    uint32_t psks[PEERS];
    uint32_t anchors[ANCHORS];
    uint32_t signing; /* thousands of bits */
};

struct words {
    struct group_config groups[NAMES];
    struct policy_psk_spec psks[PEERS];
    char secrets[PEERS][16];
    struct anchor_record anchors[ANCHORS];
    uint8_t certs[ANCHORS][4];
    struct policy_spec wanted;
};

static void say_anchors(const struct model *model, struct words *out)
{
    for (uint32_t i = 0; i < ANCHORS; i++) {
        if (model->anchors[i] == 0)
            continue;
        size_t at = out->wanted.anchor_count++;
        memcpy(out->certs[at], &model->anchors[i], 4);
        out->anchors[at] = (struct anchor_record){.cert = BYTES_OF(out->certs[at])};
        snprintf(out->anchors[at].name, ANCHOR_NAME_MAX, "anchor-%u", i);
    }
}

static const struct policy_spec *say(const struct model *model, struct words *out)
{
    out->wanted = (struct policy_spec){true,
                                       true,
                                       true,
                                       true,
                                       out->groups,
                                       0,
                                       out->psks,
                                       0,
                                       out->anchors,
                                       0,
                                       {SIGN_RSA, (uint16_t)(model->signing * 1024)}};
    for (uint32_t i = 0; i < NAMES; i++) {
        char name[8] = {(char)('a' + model->labels[i]), '\0'};
        if (model->groups[i] == 0)
            continue;
        struct group_config *group = &out->groups[out->wanted.group_count++];
        *group = test_config(name, 100 + i);
        group->tek_lifetime_s = 3600 + model->groups[i];
        group->rule_count = model->groups[i] % 3;
        for (size_t j = 0; j < group->rule_count; j++)
            group->rules[j] =
                (struct member_rule){.is_prefix = true, .prefix = {addr_v4(10, 2, 2, (uint8_t)(j * 4)), 30}};
    }
    for (uint8_t i = 0; i < PEERS; i++) {
        if (model->psks[i] == 0)
            continue;
        size_t at = out->wanted.psk_count++;
        snprintf(out->secrets[at], sizeof(out->secrets[at]), "key-%u", model->psks[i] / 2);
        static const char *const names[] = {NULL, "one.example.net", "one.example.net two.example.net"};
        out->psks[at] = (struct policy_psk_spec){
            {addr_v4(10, 2, 2, i), 32}, bytes_of_text(out->secrets[at]), names[model->psks[i] % 3]};
    }
    say_anchors(model, out);
    return &out->wanted;
}

static void touch(struct draw *d, struct model *model)
{
    uint32_t value = draw_below(d, 3) == 0 ? 0 : 1 + draw_below(d, 9), at = draw_below(d, NAMES),
             other = draw_below(d, NAMES);
    switch (draw_below(d, 6)) {
    case 0: { /* two groups change names */
        uint8_t label = model->labels[at];
        model->labels[at] = model->labels[other];
        model->labels[other] = label;
        return;
    }
    case 1:
    case 2:
        model->groups[at] = value;
        return;
    case 3:
        model->psks[draw_below(d, PEERS)] = value;
        return;
    case 4:
        model->signing = 2 + draw_below(d, 3);
        return;
    default:
        model->anchors[draw_below(d, ANCHORS)] = value;
        return;
    }
}

static void assert_same(struct ks *ks, const struct model *model, const struct policy *is)
{
    static struct words words;
    struct policy_maker maker = maker_of(ks);
    struct policy *should;
    struct policy_text *changes;
    assert_ok(policy_make(&maker, say(model, &words), &should));
    assert_ok(policy_text_compare(is, should, POLICY_CHANGE_MAX, &changes));
    if (changes->count > 0)
        fail_msg("%zu differences: %s", changes->count, changes->lines[0]);
    free(changes);
    policy_free(should);
}

static void assert_now(struct ks *ks, const struct model *model)
{
    struct policy_maker maker = maker_of(ks);
    struct policy *now;
    assert_ok(policy_make_current(&maker, &now));
    assert_same(ks, model, now);
    policy_free(now);
}

static void assert_past(struct ks *ks, const struct model *models)
{
    struct policy_maker maker = maker_of(ks);
    const struct ks_policy *policy = &ks->state.policy;
    struct store_txn *txn;
    struct policy *past;
    assert_ok(store_begin_read(ks->store, &txn));
    for (size_t i = 0; i < policy->revision_count; i++) {
        assert_ok(policy_history_read(&maker, txn, policy->revisions[i].number, &past));
        assert_same(ks, &models[policy->revisions[i].number], past);
        policy_free(past);
    }
    assert_err(policy_history_read(&maker, txn, policy->revisions[0].number - 1, &past), E_NOT_FOUND);
    assert_err(policy_history_read(&maker, txn, policy->last + 1, &past), E_NOT_FOUND);
    store_abort(txn);
}

/* What goes on meanwhile: groups get keys and members, and time passes. */
/* MEMBER_REGISTERED does not authorize the member, so its proposer must. */
static void join_if_authorized(struct ks *ks, const struct ks_group *group, uint8_t n)
{
    struct access_view view = access_view_of(&ks->state, group);
    struct identity identity = member_id(n);
    struct addr addr = addr_v4(10, 2, 2, n);
    if (access_decide(&view, &(struct ks_claim){.identity = &identity, .peer = &addr}, ACCESS_HOLD) ==
        DENIAL_NONE)
        assert_ok(join(ks, group->record.id, n));
}

static void live(struct ks *ks, struct draw *d)
{
    for (size_t i = 0; i < ks->state.group_count; i++) {
        const struct group_record *r = &ks->state.groups[i]->record;
        bool live = r->has_kek && r->kek.created_ms + r->kek.lifetime_s * 1000ull > ks->now_ms;
        if (!live && draw_below(d, 3) == 0 && !ks->state.groups[i]->pushing)
            assert_ok(new_keys(ks, r->id));
        else if (live && draw_below(d, 3) == 0)
            join_if_authorized(ks, ks->state.groups[i], (uint8_t)draw_below(d, PEERS));
    }
    ks->now_ms += draw_below(d, 20) == 0 ? 90000000 : draw_below(d, 5000);
}

struct side {
    struct model model;
    uint64_t revision;
};

static void random_acts_from_two_sides(struct ks *ks, uint64_t seed)
{
    static struct model models[STEPS + 2];
    static struct words words;
    struct side sides[2] = {{.revision = 1}, {.revision = 1}};
    struct draw d;
    unsigned refused = 0;
    draw_init(&d, seed);
    memset(models, 0, sizeof(models));
    sides[0].model.signing = sides[1].model.signing = models[1].signing = 2;
    for (uint8_t i = 0; i < NAMES; i++)
        sides[0].model.labels[i] = sides[1].model.labels[i] = models[1].labels[i] = i;
    for (int step = 0; step < STEPS; step++) {
        uint64_t now = ks_revision_now(&ks->state);
        struct side *side = &sides[draw_below(&d, 2)];
        if (draw_below(&d, 3) != 0) {
            side->model = models[now];
            side->revision = now;
        }
        for (uint32_t i = 1 + draw_below(&d, 4); i > 0; i--)
            touch(&d, &side->model);
        struct policy_result answer = act_for(ks, say(&side->model, &words), side->revision);
        refused += answer.err != E_OK;
        if (side->revision != now) {
            assert_err(answer.err, E_STALE);
            assert_int_equal(answer.revision, now);
        } else {
            assert_ok(answer.err);
            assert_int_equal(answer.revision, now + (answer.changed ? 1 : 0));
            models[answer.revision] = side->model;
            side->revision = answer.revision;
        }
        assert_now(ks, &models[ks_revision_now(&ks->state)]);
        live(ks, &d);
        if (step % 50 == 49)
            assert_past(ks, models);
    }
    assert_true(refused > STEPS / 20);
    assert_true(ks->state.policy.revision_count < ks_revision_now(&ks->state)); /* old ones have left */
}

static void the_state_is_what_the_last_accepted_act_said(void **state)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        random_acts_from_two_sides(*state, seed);
        ks_teardown(state);
        assert_int_equal(policy_setup(state), 0);
    }
}

static void the_last_64_revisions_stay_and_1024_of_a_day(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec wanted = {.has_groups = true, .groups = &blue, .group_count = 1};
    ks->quick = true;
    for (uint32_t i = 0; i < REVISION_MAX + 10; i++) {
        blue.tek_lifetime_s = 3600 + i;
        assert_ok(act(ks, &wanted).err);
    }
    assert_int_equal(ks->state.policy.revision_count, REVISION_MAX);
    ks->quick = false;
    ks->now_ms += REVISION_DAY_MS;
    blue.tek_lifetime_s = 300;
    assert_ok(act(ks, &wanted).err);
    assert_int_equal(ks->state.policy.revision_count, REVISION_KEPT);
    assert_int_equal(ks_revision_now(&ks->state), REVISION_MAX + 12);
}

static struct policy_result bring_back(struct ks *ks, uint64_t revision)
{
    struct policy_port port = port_of(ks);
    struct policy_maker maker = maker_of(ks);
    struct policy_result answer = {.err = E_INTERNAL};
    struct store_txn *txn;
    struct policy *past;
    assert_ok(store_begin_read(ks->store, &txn));
    assert_ok(policy_history_read(&maker, txn, revision, &past));
    store_abort(txn);
    struct policy_submission ask = {.origin = POLICY_BY_ROLLBACK, .author = "ada", .policy = past};
    assert_ok(policy_submit(&port, &ask, keep_answer, &answer));
    policy_free(past);
    return answer;
}

static void a_rollback_brings_no_older_revocation_list(void **state)
{
    struct ks *ks = *state;
    static const uint8_t cert[] = "cert", first[] = "nobody", second[] = "bob", third[] = "bob, eve";
    struct anchor_record anchor = {.name = "root", .cert = BYTES_OF(cert), .crl = BYTES_OF(first)};
    struct policy_spec wanted = {.has_anchors = true, .anchors = &anchor, .anchor_count = 1},
                       none = {.has_anchors = true};
    uint64_t before = act(ks, &wanted).revision;
    anchor.crl = BYTES_OF(second);
    assert_ok(act(ks, &wanted).err);
    assert_false(bring_back(ks, before).changed);
    assert_ok(act(ks, &none).err);
    assert_true(bring_back(ks, before).changed);
    assert_true(bytes_equal(ks_anchor_find(&ks->state, "root")->crl, BYTES_OF(second)));
    /* Nor where it went with its old list, and came back with a new one. */
    assert_ok(act(ks, &none).err);
    anchor.crl = BYTES_OF(third);
    assert_ok(act(ks, &wanted).err);
    assert_false(bring_back(ks, before).changed);
    assert_true(bytes_equal(ks_anchor_find(&ks->state, "root")->crl, BYTES_OF(third)));
}

static void a_rollback_leaves_the_keys_of_a_living_group(void **state)
{
    struct ks *ks = *state;
    struct group_config blue = test_config("blue", 1);
    struct policy_spec wanted = {.has_groups = true, .groups = &blue, .group_count = 1};
    uint64_t before = act(ks, &wanted).revision;
    assert_ok(new_keys(ks, 1));
    blue.tek_lifetime_s = 7200;
    assert_ok(act(ks, &wanted).err);
    assert_ok(new_keys(ks, 1));
    uint32_t generation = group_of(ks, 1)->record.generation;
    struct policy_result answer = bring_back(ks, before);
    assert_ok(answer.err);
    assert_int_equal(answer.revision, before + 2);
    assert_int_equal(group_of(ks, 1)->record.config.tek_lifetime_s, 3600);
    assert_int_equal(group_of(ks, 1)->record.generation, generation);
}

/* ---- a snapshot in the middle of an act ---- */

struct stream {
    uint8_t *data;
    size_t len;
};

static err_t collect(void *context, struct bytes chunk)
{
    struct stream *stream = context;
    stream->data = realloc(stream->data, stream->len + chunk.len);
    memcpy(stream->data + stream->len, chunk.data, chunk.len);
    stream->len += chunk.len;
    return E_OK;
}

static void copy_by_snapshot(struct ks *from, struct ks *to)
{
    struct stream stream = {0};
    struct store_txn *txn;
    assert_ok(store_begin_read(from->store, &txn));
    assert_ok(store_dump(txn, collect, &stream));
    store_abort(txn);
    assert_ok(store_restore(to->store, (struct bytes){stream.data, stream.len}));
    free(stream.data);
    ks_state_close(&to->state);
    ks_state_init(&to->state, (const uint64_t[]){3, 4});
    assert_ok(store_begin_read(to->store, &txn));
    assert_ok(ks_load_state(&to->state, txn));
    store_abort(txn);
    to->now_ms = from->now_ms;
}

static void an_act_that_was_under_way_in_a_snapshot_comes_true_alike(void **state)
{
    struct ks *a = *state, *b;
    static uint8_t blob[POLICY_BLOB_MAX];
    uint8_t ours[32], theirs[32];
    assert_int_equal(policy_setup((void **)&b), 0);
    struct group_config blue = test_config("blue", 1);
    struct policy_spec wanted = {.has_groups = true, .groups = &blue, .group_count = 1},
                       none = {.has_groups = true};
    key_all(a);
    assert_ok(act(a, &wanted).err);
    assert_ok(new_keys(a, 1));
    assert_ok(join(a, 1, 4));
    assert_ok(act(a, &none).err); /* it rests */
    struct command part = {.type = CMD_POLICY_PART},
                   sub = {.type = CMD_GROUP_SET, .u.group_set.config = &blue};
    struct writer w = writer_over(blob, sizeof(blob));
    assert_ok(command_encode(&w, &sub, CLUSTER_LEVEL));
    part.u.policy_part = (struct cmd_policy_part){.change_id = {5}, .blob = writer_bytes(&w)};
    assert_ok(apply(a, &part));
    copy_by_snapshot(a, b);
    struct command all = {.type = CMD_POLICY_COMMIT,
                          .u.policy_commit = {.change_id = {5},
                                              .part_count = 1,
                                              .part_digest = ks_parts_digest(0, writer_bytes(&w)),
                                              .revision = ks_revision_now(&a->state),
                                              .author = "ada"}};
    assert_ok(apply(a, &all));
    assert_ok(apply(b, &all));
    assert_non_null(member_of(b, 1, 4));
    assert_ok(ks_state_hash(&a->state, ours));
    assert_ok(ks_state_hash(&b->state, theirs));
    assert_memory_equal(ours, theirs, sizeof(ours));
    ks_teardown((void **)&b);
}

int main(void)
{
#define CASE(test) cmocka_unit_test_setup_teardown(test, policy_setup, ks_teardown)
    const struct CMUnitTest tests[] = {
        CASE(the_state_is_what_the_last_accepted_act_said),
        CASE(the_last_64_revisions_stay_and_1024_of_a_day),
        CASE(a_rollback_brings_no_older_revocation_list),
        CASE(a_rollback_leaves_the_keys_of_a_living_group),
        CASE(an_act_that_was_under_way_in_a_snapshot_comes_true_alike),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
