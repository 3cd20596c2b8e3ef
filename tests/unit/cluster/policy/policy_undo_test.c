/* Undoing one revision, checked against a model in which a policy is a flat array of independent values. */
#include "cluster/policy/policy_history.h"
#include "cluster/policy/policy_undo.h"
#include "cluster/state/ks_revision.h"

#include "cluster/policy/policy_outdated.h"
#include "cluster/state/ks_branch.h"
#include "tests/lib/pki.h"
#include "tests/unit/cluster/policy/policy_fixture.h"
#include "tests/unit/storage/random_record.h"

enum { GROUPS = 2, LIST = 3, PEERS = 4, ANCHORS = 2, STEPS = 40, SEEDS = 6 };
/* The values of a group, and then of the policy. 0 means absent or default. */
enum { EXISTS, TEK, KEK, MEMBERS, ACL = MEMBERS + LIST, GROUP_VALUES = ACL + LIST };
enum { PSKS = GROUPS * GROUP_VALUES, CAS = PSKS + PEERS, SIGNING = CAS + ANCHORS, VALUES };

struct model {
    uint8_t values[VALUES];
};

static struct selector entry(unsigned port, bool deny)
{
    struct selector s = test_config("any", 1).selectors[0];
    s.protocol = 17;
    s.dst_port = (uint16_t)port;
    s.deny = deny;
    return s;
}

static struct member_rule rule(unsigned host)
{
    return (struct member_rule){.is_prefix = true, .prefix = {addr_v4(10, 2, 2, (uint8_t)host), 32}};
}

/* Permanent entries separate the optional ones, so that no two edits concern the same position. */
static void build_group(const uint8_t *values, unsigned number, struct group_config *group)
{
    *group = test_config(number == 0 ? "blue" : "red", 100 + number);
    group->tek_lifetime_s += values[TEK];
    group->kek_lifetime_s += values[KEK];
    group->selector_count = 0;
    group->rules[group->rule_count++] = rule(200);
    for (unsigned i = 0; i < LIST; i++) {
        if (values[MEMBERS + i] != 0)
            group->rules[group->rule_count++] = rule(i);
        if (values[ACL + i] != 0)
            group->selectors[group->selector_count++] = entry(1 + i, true);
        group->selectors[group->selector_count++] = entry(100 + i, false);
    }
}

static struct policy *build(struct ks *ks, const struct model *m)
{
    static struct group_config groups[GROUPS];
    struct policy_psk_spec psks[PEERS];
    struct anchor_record anchors[ANCHORS];
    struct policy_spec w = {true, true, true, true, .groups = groups, .psks = psks, .anchors = anchors};
    w.signing = (struct signing_kind){SIGN_RSA, (uint16_t)(2048 + 1024 * m->values[SIGNING])};
    for (size_t i = 0; i < GROUPS; i++)
        if (m->values[i * GROUP_VALUES] != 0)
            build_group(&m->values[i * GROUP_VALUES], (unsigned)i, &groups[w.group_count++]);
    for (unsigned i = 0; i < PEERS; i++)
        if (m->values[PSKS + i] != 0)
            psks[w.psk_count++] = (struct policy_psk_spec){rule(i).prefix, {&m->values[PSKS + i], 1}, NULL};
    for (unsigned i = 0; i < ANCHORS; i++)
        if (m->values[CAS + i] != 0)
            anchors[w.anchor_count++] =
                (struct anchor_record){.name = {(char)('a' + i)}, .cert = {&m->values[CAS + i], 1}};
    struct policy_maker maker = maker_of(ks);
    struct policy *policy;
    assert_ok(policy_make(&maker, &w, &policy));
    return policy;
}

/* Frees the policy. */
static struct policy_result commit(struct ks *ks, struct policy *policy)
{
    struct policy_port port = port_of(ks);
    struct policy_result answer = {.err = E_INTERNAL};
    assert_ok(policy_submit(&port, &(struct policy_submission){.policy = policy}, keep_answer, &answer));
    policy_free(policy);
    return answer;
}

static struct policy_text *describe_grants(const struct policy *from, const struct policy *to)
{
    struct policy_diff diff;
    struct policy_text *text;
    assert_ok(policy_diff_init(&diff, from, to));
    assert_ok(policy_text_grants(&diff, &text));
    policy_diff_close(&diff);
    return text;
}

static char why[POLICY_TEXT_MAX];

static err_t undo(struct ks *ks, uint64_t revision, struct policy **out)
{
    struct policy_maker maker = maker_of(ks);
    struct store_txn *txn;
    assert_ok(store_begin_read(ks->store, &txn));
    struct policy *now = NULL;
    assert_ok(policy_make_current(&maker, &now));
    const struct policy_history history = policy_history_of(&maker, now);
    err_t err = policy_undo_revision(&history, txn, revision, out, why);
    policy_free(now);
    store_abort(txn);
    return err;
}

static void edit(struct draw *d, struct model *m)
{
    unsigned at = draw_below(d, VALUES), field = at % GROUP_VALUES;
    if (at >= PSKS || (m->values[at - field] != 0 && (field == TEK || field == KEK)))
        m->values[at] = (uint8_t)((m->values[at] + 1 + draw_below(d, 2)) % 3);
    else if (m->values[at - field] == 0)
        m->values[at - field] = 1;
    else if (field == EXISTS)
        memset(&m->values[at], 0, GROUP_VALUES);
    else
        m->values[at] ^= 1;
}

static bool changed(const struct model *history, uint64_t revision, unsigned at)
{
    return history[revision - 1].values[at] != history[revision].values[at];
}

/* Adding or deleting a group changes all of its values. */
static bool touched(const struct model *history, uint64_t revision, unsigned at)
{
    return changed(history, revision, at) ||
           (at < PSKS && changed(history, revision, at - at % GROUP_VALUES));
}

static bool model_undo(const struct model *history, uint64_t revision, uint64_t last, struct model *out)
{
    *out = history[last];
    for (unsigned at = 0; at < VALUES; at++) {
        if (!touched(history, revision, at))
            continue;
        out->values[at] = history[revision - 1].values[at];
        for (uint64_t later = revision + 1; later <= last; later++)
            if (touched(history, later, at))
                return false;
    }
    return true;
}

static size_t model_restores(const struct model *from, const struct model *to)
{
    size_t count = 0;
    for (unsigned at = 0; at < SIGNING; at++) {
        unsigned field = at % GROUP_VALUES;
        bool admits = at >= PSKS || field == EXISTS ||
                      (field >= MEMBERS && field < ACL && from->values[at - field] != 0);
        count += admits && to->values[at] != 0 && to->values[at] != from->values[at];
    }
    return count;
}

/* Returns the result of the undo, or NULL after a conflict. */
static struct policy *checked_undo(struct ks *ks, const struct model *history, uint64_t revision,
                                   struct model *expected)
{
    uint64_t last = ks_revision_now(&ks->state);
    struct policy *result;
    struct policy_text *differences, *restores;
    bool possible = model_undo(history, revision, last, expected);
    if (undo(ks, revision, &result) != (possible ? E_OK : E_CONFIG))
        fail_msg("undoing %u at %u should %s: %s", (unsigned)revision, (unsigned)last,
                 possible ? "succeed" : "conflict", why);
    if (!possible)
        return NULL;
    struct policy *wanted = build(ks, expected), *now = build(ks, &history[last]);
    assert_ok(policy_text_compare(wanted, result, POLICY_CHANGE_MAX, &differences));
    if (differences->count > 0)
        fail_msg("undoing %u at %u: %s", (unsigned)revision, (unsigned)last, differences->lines[0]);
    restores = describe_grants(now, result);
    assert_int_equal(restores->listed, model_restores(&history[last], expected));
    free(differences);
    free(restores);
    policy_free(wanted);
    policy_free(now);
    return result;
}

static void an_undo_reverses_one_revision_or_reports_a_conflict(void **state)
{
    unsigned conflicts = 0, across_later = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct ks *ks = *state;
        struct model history[STEPS + 2] = {0}, next;
        struct draw d;
        print_message("seed %u\n", (unsigned)seed);
        draw_init(&d, seed);
        ks->quick = true;
        for (unsigned step = 0; step < STEPS; step++) {
            uint64_t last = ks_revision_now(&ks->state), back = draw_below(&d, 7);
            struct policy *policy = last >= back + 2 ? checked_undo(ks, history, last - back, &next) : NULL;
            conflicts += last >= back + 2 && policy == NULL;
            across_later += policy != NULL && back > 0;
            if (policy == NULL || draw_below(&d, 3) != 0) {
                policy_free(policy);
                next = history[last];
                for (unsigned i = 1 + draw_below(&d, 3); i > 0; i--)
                    edit(&d, &next);
                policy = build(ks, &next);
            }
            struct policy_result answer = commit(ks, policy);
            assert_ok(answer.err);
            history[answer.revision] = next;
        }
        ks_teardown(state);
        assert_int_equal(policy_setup(state), 0);
    }
    assert_true(conflicts > 20 && across_later > 20);
}

/* Whether 'to' grants something that the last revision does not, but one from known_revision on did. */
static bool model_is_stale(const struct model *history, uint64_t known_revision, uint64_t last,
                           const struct model *to)
{
    for (uint64_t revision = known_revision; revision < last; revision++) {
        struct model shared = history[last];
        for (unsigned at = 0; at < VALUES; at++)
            if (to->values[at] == history[revision].values[at])
                shared.values[at] = to->values[at];
        if (model_restores(&history[last], &shared) > 0)
            return true;
    }
    return false;
}

static err_t check_stale(struct ks *ks, const struct model *now, const struct model *want,
                         uint64_t known_revision, uint64_t modified_ms)
{
    struct policy_maker maker = maker_of(ks);
    struct policy *from = build(ks, now), *to = build(ks, want);
    err_t err = policy_outdated_check(&maker, ks->store,
                                      &(struct policy_candidate){from, to, known_revision, modified_ms}, why);
    policy_free(from);
    policy_free(to);
    return err;
}

static void an_outdated_document_never_restores_withdrawn_access(void **state)
{
    struct ks *ks = *state;
    static struct model history[4 * STEPS + 2];
    unsigned stale = 0, granting = 0;
    struct draw d;
    draw_init(&d, 1);
    ks->quick = true;
    for (unsigned step = 0; step < 4 * STEPS; step++) {
        uint64_t last = ks_revision_now(&ks->state), known_revision = 1 + draw_below(&d, (unsigned)last);
        struct model next = history[last];
        for (unsigned i = 1 + draw_below(&d, 3); i > 0; i--)
            edit(&d, &next);
        /* The model's anchors are not certificates, so their CAs cannot be told apart. */
        memset(&next.values[CAS], 0, ANCHORS);
        bool is_stale = model_is_stale(history, known_revision, last, &next);
        assert_err(check_stale(ks, &history[last], &next, known_revision, 0), is_stale ? E_CONFIG : E_OK);
        stale += is_stale;
        granting += !is_stale && model_restores(&history[last], &next) > 0;
        history[commit(ks, build(ks, &next)).revision] = next;
    }
    assert_true(stale > 10 && granting > 10);
}

static void a_document_older_than_the_history_grants_nothing(void **state)
{
    struct ks *ks = *state;
    struct model now = {{[EXISTS] = 1}}, keyed = {{[EXISTS] = 1, [PSKS] = 1}}, tuned = {{1, [KEK] = 1}};
    uint64_t written_ms = ks->now_ms;
    ks->quick = true;
    assert_ok(commit(ks, build(ks, &keyed)).err);
    for (unsigned i = 0; i <= REVISION_KEPT; i++) {
        ks->now_ms += REVISION_DAY_MS;
        now.values[TEK] ^= 1;
        assert_ok(commit(ks, build(ks, &now)).err);
    }
    assert_err(check_stale(ks, &now, &keyed, 1, written_ms), E_CONFIG);
    assert_ok(check_stale(ks, &now, &keyed, 1, ks->now_ms));
    assert_ok(check_stale(ks, &now, &tuned, 1, written_ms));
}

static err_t check_crl(struct ks *ks, struct pki_cert *ca, const struct pki_cert *revoked, long number,
                       bool commits)
{
    uint8_t *der = NULL;
    struct anchor_record anchor = {.name = {(char)('a' + number)}, .cert = pki_der(ca), .crl_digest = {1}};
    if (number != 0)
        anchor.crl = pki_issue_crl(ca, (struct pki_crl_plan){.number = number, .revoked = revoked}, &der);
    struct policy want = {.has_anchors = true, .anchors = &anchor, .anchor_count = 1};
    err_t err = policy_outdated_check_crls(&ks->state, ks->store, &want, why);
    if (commits)
        assert_ok(
            act(ks, &(struct policy_spec){.has_anchors = true, .anchors = &anchor, .anchor_count = 1}).err);
    OPENSSL_free(der);
    return err;
}

static void a_deleted_anchor_returns_only_knowingly_and_with_its_last_crl(void **state)
{
    struct ks *ks = *state;
    struct policy_maker maker = maker_of(ks);
    struct pki_cert ca, router;
    struct policy *now;
    pki_make_ca(&ca, NULL, "root");
    pki_make_end(&router, &ca, "P-256", "DNS:a.example.net");
    assert_ok(check_crl(ks, &ca, NULL, 1, true));
    assert_ok(check_crl(ks, &ca, &router, 2, true));
    uint64_t removal = act(ks, &(struct policy_spec){.has_anchors = true}).revision;
    for (long number = 0; number <= 3; number++)
        assert_err(check_crl(ks, &ca, number >= 2 ? &router : NULL, number, false),
                   number >= 2 ? E_OK : E_CONFIG);
    struct anchor_record anchor = {.name = "renamed", .cert = pki_der(&ca)};
    struct policy want = {.has_anchors = true, .anchors = &anchor, .anchor_count = 1};
    assert_ok(policy_make_current(&maker, &now));
    for (uint64_t known_revision = 1; known_revision <= removal; known_revision++)
        assert_err(policy_outdated_check(&maker, ks->store,
                                         &(struct policy_candidate){now, &want, known_revision, 0}, why),
                   known_revision < removal ? E_CONFIG : E_OK);
    policy_free(now);
    pki_close(&router);
    pki_close(&ca);
}

/* Each letter is one entry. */
static void lists_of(struct group_config *group, const char *acl, const char *members)
{
    *group = test_config("blue", 1);
    for (group->selector_count = 0; *acl != '\0'; acl++)
        group->selectors[group->selector_count++] = entry((unsigned)*acl, false);
    for (; *members != '\0'; members++)
        group->rules[group->rule_count++] = rule((unsigned)*members);
}

static void lists_are_reversed_only_where_the_result_is_unambiguous(void **state)
{
    /* Before the revision, after it, after a later one, and the result; NULL is a conflict. */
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
        struct policy_spec wanted = {.has_groups = true, .groups = &group, .group_count = 1};
        struct policy *result;
        uint64_t last = 0;
        for (size_t j = 0; j < 4 && rows[i].lists[j] != NULL; j++) {
            lists_of(&group, rows[i].is_acl ? rows[i].lists[j] : "a", rows[i].is_acl ? "" : rows[i].lists[j]);
            last = j < 3 ? act(*state, &wanted).revision : last;
        }
        assert_err(undo(*state, last - 1, &result), rows[i].lists[3] != NULL ? E_OK : E_CONFIG);
        assert_true(result == NULL || group_config_equal(&result->groups[0], &group));
        policy_free(result);
    }
}

static void every_kind_of_restored_access_is_named(void **state)
{
    static struct group_config from[2], to[2];
    static const char *const expected[] = {
        "pre-shared key for 10.2.0.0/16: name b.example.net",
        "pre-shared key for 10.2.0.0/16: use by c.example.net under its address",
        "pre-shared key for 10.2.0.0/16: use by 10.2.2.1/32",
        "group blue: every authenticated peer (member list removed)",
        "group blue: router certificates (router_certificates on)",
        "group red: peers that are not branches (branches_only off)",
        "group red: members without a PPK (require_ppk off)",
        "group red: GDOI members (protocol)",
    };
    struct policy_psk keys[] = {{{addr_v4(10, 2, 0, 0), 16}, .names = "a.example.net c.example.net"},
                                {.peer = rule(1).prefix}};
    struct policy_psk wider = {keys[0].peer, .names = "a.example.net b.example.net"};
    struct policy_text *restores;
    (void)state;
    from[0] = to[0] = test_config("blue", 1);
    from[1] = to[1] = test_config("red", 2);
    from[0].rules[from[0].rule_count++] = rule(1);
    to[0].router_certificates = from[1].branches_only = from[1].require_ppk = true;
    from[1].protocol = GROUP_PROTOCOL_GIKEV2;
    restores =
        describe_grants(&(struct policy){.groups = from, .group_count = 2, .psks = keys, .psk_count = 2},
                        &(struct policy){.has_groups = true,
                                         .has_psks = true,
                                         .groups = to,
                                         .group_count = 2,
                                         .psks = &wider,
                                         .psk_count = 1});
    assert_int_equal(restores->listed, ARRAY_LEN(expected));
    for (size_t i = 0; i < ARRAY_LEN(expected); i++)
        assert_string_equal(restores->lines[i], expected[i]);
    free(restores);
}

static void long_lists_of_changes_are_complete(void **state)
{
    static struct policy_psk keys[POLICY_CHANGE_MAX + 1];
    struct policy none = {.psks = keys}, all = {.has_psks = true, .psks = keys, .psk_count = ARRAY_LEN(keys)};
    struct policy_text *changes, *restores;
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(keys); i++)
        keys[i].peer = (struct prefix){addr_v4(10, 3, (uint8_t)(i >> 8), (uint8_t)i), 32};
    assert_ok(policy_text_compare(&none, &all, SIZE_MAX, &changes));
    restores = describe_grants(&none, &all);
    assert_string_equal(changes->lines[POLICY_CHANGE_MAX], "pre-shared key for 10.3.4.0/32 added");
    assert_string_equal(restores->lines[POLICY_CHANGE_MAX], "deleted pre-shared key for 10.3.4.0/32");
    free(changes);
    free(restores);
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
    struct policy_spec wanted = {.has_anchors = true, .anchors = &anchor, .anchor_count = 1},
                       none = {.has_anchors = true};
    struct policy *result;
    assert_ok(act(ks, &wanted).err);
    uint64_t removal = act(ks, &none).revision;
    anchor = (struct anchor_record){.name = "new", .cert = {ca.der, ca.len}, .crl = bytes_of_text("eve")};
    assert_ok(act(ks, &wanted).err);
    assert_ok(act(ks, &none).err);
    assert_ok(undo(ks, removal, &result));
    assert_true(bytes_equal(result->anchors[0].crl, bytes_of_text("eve")));
    policy_free(result);
    pki_close(&ca);
}

static struct branch_edit racing;

/* Commits a branch after the proposer's checks and before the policy change. */
static err_t propose_after_branch(void *context, const struct command *command, cluster_done_fn done,
                                  void *done_context)
{
    uint8_t buffer[BRANCH_EDIT_MAX];
    struct writer w = writer_over(buffer, sizeof(buffer));
    branch_edit_encode(&w, &racing);
    struct command add = {.type = CMD_BRANCH_CHANGE, .u.branch_change.edits = writer_bytes(&w)};
    if (command->type == CMD_POLICY_COMMIT)
        assert_ok(apply(context, &add));
    return port_propose(context, command, done, done_context);
}

static void assert_branch_wins(struct ks *ks, const struct model *model, unsigned host, bool enrols)
{
    struct policy_port port = port_of(ks);
    struct policy_result answer;
    struct policy *policy = build(ks, model);
    struct prefix peer = rule(host).prefix;
    struct psk_record own = {0};
    if (!enrols)
        assert_ok(ks_psk_seal(&ks->state, &ks->wrap, &ks->rng, &peer, bytes_of_text("own"), &own));
    racing = (struct branch_edit){.psk = own.psk,
                                  .branch = {.identity = identity_from_addr(&peer.addr),
                                             .credential = enrols ? BRANCH_ENROLMENT : BRANCH_PSK,
                                             .group_count = 1,
                                             .groups = {1}}};
    port.propose = propose_after_branch;
    assert_ok(policy_submit(&port, &(struct policy_submission){.policy = policy}, keep_answer, &answer));
    assert_err(answer.err, E_STALE);
    assert_err(commit(ks, policy).err, E_CONFIG);
    const struct psk_record *key = ks_branch_key(&ks->state, &racing.branch);
    assert_true(key == NULL ? enrols
                            : key->of_branch && memcmp(key->psk.data, own.psk.data, own.psk.len) == 0);
}

static void a_policy_change_never_overrides_a_concurrent_branch(void **state)
{
    struct ks *ks = *state;
    assert_ok(apply(ks, &(struct command){.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = 4}));
    assert_ok(commit(ks, build(ks, &(struct model){{[EXISTS] = 1}})).err);
    assert_branch_wins(ks, &(struct model){{0}}, 0, false);
    assert_branch_wins(ks, &(struct model){{[EXISTS] = 1, [PSKS + 1] = 1}}, 1, false);
    assert_branch_wins(ks, &(struct model){{[EXISTS] = 1, [PSKS + 2] = 1}}, 2, true);
}

int main(void)
{
#define CASE(test) cmocka_unit_test_setup_teardown(test, policy_setup, ks_teardown)
    const struct CMUnitTest tests[] = {
        CASE(an_undo_reverses_one_revision_or_reports_a_conflict),
        CASE(an_outdated_document_never_restores_withdrawn_access),
        CASE(a_document_older_than_the_history_grants_nothing),
        CASE(a_deleted_anchor_returns_only_knowingly_and_with_its_last_crl),
        CASE(lists_are_reversed_only_where_the_result_is_unambiguous),
        CASE(a_restored_anchor_has_the_last_crl_of_its_renewed_ca),
        CASE(a_policy_change_never_overrides_a_concurrent_branch),
        cmocka_unit_test(every_kind_of_restored_access_is_named),
        cmocka_unit_test(long_lists_of_changes_are_complete),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
