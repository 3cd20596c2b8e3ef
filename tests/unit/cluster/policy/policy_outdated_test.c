/* A document must not restore access that was withdrawn after its author read the policy.
 *
 * A model is a policy as an array of numbers (flat_model.h). Each group has GROUP_VALUES of them, of which
 * the first says whether it exists. Keys, CAs and the signing key size start at PSKS, CAS and SIGNING. */
#include "cluster/policy/policy_outdated.h"
#include "cluster/policy/policy_readmit.h"
#include "cluster/state/ks_revision.h"
#include "proto/crypto/crl_index.h"
#include "tests/lib/pki.h"
#include "tests/unit/cluster/policy/flat_model.h"
#include "tests/unit/storage/random_record.h"

enum { STEPS = 160 };

static char why[POLICY_TEXT_MAX];

/* Whether 'to' grants access that the last revision lacks, but that existed at known_revision or later. */
static bool restores_withdrawn_access(const struct model *history, uint64_t known_revision, uint64_t last,
                                      const struct model *to)
{
    for (uint64_t revision = known_revision; revision < last; revision++) {
        struct model shared = history[last];
        for (unsigned at = 0; at < VALUES; at++)
            if (to->values[at] == history[revision].values[at])
                shared.values[at] = to->values[at];
        if (count_grants(&history[last], &shared) > 0)
            return true;
    }
    return false;
}

/* E_CONFIG if the document may reverse a withdrawal after the known revision. why has the findings. */
static err_t check_since(struct ks *ks, struct policy_history history, const struct policy *proposed,
                         uint64_t known_revision)
{
    struct policy_diff diff;
    struct policy_text *restored = NULL;
    err_t err = policy_outdated_check(&history, proposed, known_revision, why);
    if (err != E_OK)
        return err;
    if (history.count > history.newest - known_revision)
        history.count = history.newest - known_revision;
    assert_ok(policy_diff_init(&diff, history.current, proposed));
    assert_ok(policy_readmit_list(&history, ks->store, &diff, &restored));
    policy_text_join(restored, why, POLICY_TEXT_MAX);
    err = restored->count > 0 ? E_CONFIG : E_OK;
    free(restored);
    policy_diff_close(&diff);
    return err;
}

static err_t check_outdated(struct ks *ks, const struct model *current, const struct model *proposed,
                            uint64_t known_revision)
{
    struct policy_maker maker = maker_of(ks);
    struct policy *from = build_policy(ks, current), *to = build_policy(ks, proposed);
    const struct policy_history history = policy_history_of(&maker, from);
    err_t err = check_since(ks, history, to, known_revision);
    policy_free(from);
    policy_free(to);
    return err;
}

static void an_outdated_document_never_restores_withdrawn_access(void **state)
{
    struct ks *ks = *state;
    static struct model history[STEPS + 2];
    unsigned rejected = 0, accepted_grants = 0;
    struct draw draw;
    draw_init(&draw, 1);
    ks->skip_reload_check = true;
    for (unsigned step = 0; step < STEPS; step++) {
        uint64_t last = ks_revision_now(&ks->state), known_revision = 1 + draw_below(&draw, (unsigned)last);
        struct model next = history[last];
        for (unsigned i = 1 + draw_below(&draw, 3); i > 0; i--)
            edit_randomly(&draw, &next);
        /* The model's anchors are not certificates, so their CAs cannot be told apart. */
        memset(&next.values[CAS], 0, ANCHORS);
        bool is_outdated = restores_withdrawn_access(history, known_revision, last, &next);
        assert_err(check_outdated(ks, &history[last], &next, known_revision), is_outdated ? E_CONFIG : E_OK);
        rejected += is_outdated;
        accepted_grants += !is_outdated && count_grants(&history[last], &next) > 0;
        history[commit_and_free(ks, build_policy(ks, &next)).revision] = next;
    }
    assert_true(rejected > 10 && accepted_grants > 10);
}

static void expire_history(struct ks *ks, struct model *current)
{
    for (unsigned i = 0; i <= REVISION_KEPT; i++) {
        ks->skip_reload_check = i < REVISION_KEPT;
        ks->now_ms += REVISION_DAY_MS;
        current->values[TEK] ^= 1;
        assert_ok(commit_and_free(ks, build_policy(ks, current)).err);
    }
}

static void only_an_unseen_withdrawal_outlasts_the_history(void **state)
{
    struct ks *ks = *state;
    struct model current = {{[EXISTS] = 1}}, with_key = {{[EXISTS] = 1, [PSKS] = 1}},
                 with_new_lifetime = {{1, [KEK] = 1}};
    assert_ok(apply(
        ks, &(struct command){.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = WITHDRAWAL_LEVEL}));
    expire_history(ks, &current);
    assert_ok(check_outdated(ks, &current, &with_key, 0));
    assert_ok(commit_and_free(ks, build_policy(ks, &with_key)).err);
    uint64_t withdrawal = commit_and_free(ks, build_policy(ks, &current)).revision;
    expire_history(ks, &current);
    assert_true(ks->state.policy.revisions[0].number > withdrawal);
    assert_err(check_outdated(ks, &current, &with_key, withdrawal - 1), E_CONFIG);
    assert_ok(check_outdated(ks, &current, &with_key, withdrawal));
    assert_ok(check_outdated(ks, &current, &with_new_lifetime, 0));
}

/* Merges the history into an anchor with this CRL number (0: no CRL), and returns the resulting number. */
static long merge_crl(struct ks *ks, struct pki_cert *ca, const struct pki_cert *revoked, long number,
                      bool commits)
{
    uint8_t *der = NULL;
    struct anchor_record anchor = {.name = {commits ? 'a' : 'b'}, .cert = pki_der(ca), .crl_digest = {1}};
    if (number != 0)
        anchor.crl = pki_issue_crl(ca, (struct pki_crl_plan){.number = number, .revoked = revoked}, &der);
    struct crl_index index;
    struct policy *proposed = policy_of_anchors(&anchor, 1);
    assert_ok(policy_outdated_merge_crls(&ks->state, ks->store, proposed, &(struct crl_notes){0}));
    assert_ok(crl_index_init(&index, anchor.cert, proposed->anchors[0].crl));
    long merged = index.crls[0].number[CRL_NUMBER_LEN - 1];
    crl_index_close(&index);
    policy_free(proposed);
    if (commits)
        assert_ok(change_policy(
                      ks, &(struct policy_spec){.has_anchors = true, .anchors = &anchor, .anchor_count = 1})
                      .err);
    OPENSSL_free(der);
    return merged;
}

static void a_deleted_anchor_returns_only_deliberately_and_with_its_last_crl(void **state)
{
    struct ks *ks = *state;
    struct policy_maker maker = maker_of(ks);
    struct pki_cert ca, router;
    struct policy *current;
    pki_make_ca(&ca, NULL, "root");
    pki_make_end(&router, &ca, "P-256", "DNS:a.example.net");
    assert_int_equal(merge_crl(ks, &ca, NULL, 1, true), 1);
    assert_int_equal(merge_crl(ks, &ca, &router, 2, true), 2);
    uint64_t removal = change_policy(ks, &(struct policy_spec){.has_anchors = true}).revision;
    for (long number = 0; number <= 3; number++)
        assert_int_equal(merge_crl(ks, &ca, number >= 2 ? &router : NULL, number, false),
                         number >= 2 ? number : 2);
    struct anchor_record anchor = {.name = "renamed", .cert = pki_der(&ca)};
    struct policy proposed = {.has_anchors = true, .anchors = &anchor, .anchor_count = 1};
    assert_ok(policy_make_current(&maker, &current));
    const struct policy_history history = policy_history_of(&maker, current);
    for (uint64_t known_revision = 1; known_revision <= removal; known_revision++)
        assert_err(check_since(ks, history, &proposed, known_revision),
                   known_revision < removal ? E_CONFIG : E_OK);
    policy_free(current);
    pki_close(&router);
    pki_close(&ca);
}

/* Builds a policy from words. "PREFIX=SECRET" and "PREFIX=SECRET,NAME" are keys, and any other word is an
 * entry of the only group's member list. */
static struct policy *parse_policy(struct ks *ks, const char *text)
{
    static struct group_config group;
    struct policy_psk_spec keys[4];
    struct policy_spec spec = {
        .has_groups = true, .groups = &group, .group_count = 1, .has_psks = true, .psks = keys};
    char copy[POLICY_TEXT_MAX], *rest = copy;
    snprintf(copy, sizeof(copy), "%s", text);
    group = test_config("blue", 1);
    for (char *word; (word = strsep(&rest, " ")) != NULL && *word != '\0';) {
        struct member_rule entry = {0};
        bool is_subject = x509_pattern_parse(&entry.dn, bytes_of_text(word));
        const char *first = strsep(&word, is_subject ? "" : "="), *secret = strsep(&word, ",");
        entry.is_prefix = prefix_parse(&entry.prefix, first) == E_OK;
        entry.identity.type = is_subject ? MEMBER_RULE_DN : ID_FQDN;
        entry.identity.len = (uint8_t)strlen(first);
        memcpy(entry.identity.data, first, entry.identity.len);
        if (secret != NULL)
            keys[spec.psk_count++] = (struct policy_psk_spec){entry.prefix, bytes_of_text(secret), word};
        else
            group.rules[group.rule_count++] = entry;
    }
    struct policy_maker maker = maker_of(ks);
    struct policy *policy;
    assert_ok(policy_make(&maker, &spec, &policy));
    return policy;
}

/* Commits 'past' and then 'current', and checks a document whose author knew only 'past'. Frees all three. */
static err_t check_after_change(struct ks *ks, struct policy *past, struct policy *current,
                                struct policy *proposed)
{
    struct policy_maker maker = maker_of(ks);
    struct policy_result known = commit_and_free(ks, past);
    assert_ok(known.err);
    assert_true(commit_and_free(ks, current).changed);
    assert_ok(policy_make_current(&maker, &current));
    const struct policy_history history = policy_history_of(&maker, current);
    err_t err = check_since(ks, history, proposed, known.revision);
    policy_free(current);
    policy_free(proposed);
    return err;
}

static void a_grant_is_rejected_only_if_it_readmits_a_peer(void **state)
{
    static const struct {
        const char *past, *current, *proposed;
        const char *cause; /* a part of the error message; NULL: the document is accepted */
    } rows[] = {
        /* Prefixes, and a missing list, which admits everyone. */
        {"10.0.0.0/24", "10.9.0.1", "10.9.0.1 10.0.0.2", "member 10.0.0.2"},
        {"10.0.0.2", "10.9.0.1", "10.0.0.0/8", "member 10.0.0.0/8"},
        {"10.0.0.0/24", "10.9.0.1", "10.0.1.0/24 ::/0", NULL},
        {"10.0.0.0/24", "10.0.0.0/25 10.0.0.128/25", "10.0.0.0/8", NULL},
        {"10.0.0.0/24", "10.0.0.0/25 10.0.0.192/26", "10.0.0.0/8", "member 10.0.0.0/8"},
        {"10.0.0.2", "10.0.0.0/24", "10.0.0.0/24 10.0.0.2", NULL},
        {"", "10.9.0.1", "10.9.0.1 10.0.0.2", "member 10.0.0.2"},
        {"10.0.0.2", "10.9.0.1", "", "member list removed"},
        /* Names and subjects. */
        {"*.x.net", "a.x.net", "B.x.net", "member B.x.net"},
        {"*.a.x.net", "b.a.x.net", "*.x.net", "member *.x.net"},
        {"a.x.net", "A.x.net", "*.x.net", NULL},
        {"*.x.net", "a.x.net", "x.net *.y.net", NULL},
        {"dn:OU=a", "10.9.0.1", "dn:O=b", "member dn:O=b"},
        {"dn:OU=a,O=b", "dn:OU=a", "dn:O=b", NULL},
        /* A name and an address are the same peer only if a key connects them. */
        {"a.net 10.0.0.2=s,a.net", "b.net 10.0.0.2=s,a.net", "10.0.0.0/8 10.0.0.2=s,a.net", "10.0.0.0/8"},
        {"a.net 10.0.0.2=s,a.net", "b.net 10.0.0.2=s,a.net", "10.0.0.3 10.0.0.2=s,a.net", NULL},
        {"a.net 10.0.0.2=s,a.net", "a.net 10.0.0.2=s", "10.0.0.2 10.0.0.2=s", "member 10.0.0.2"},
        {"10.0.0.2 10.0.0.2=s", "a.net 10.0.0.2=s", "a.net 10.0.0.2=s,*.net", "name *.net"},
        /* Keys, of which the one with the longest prefix applies. */
        {"10.0.0.2=s", "", "9.0.0.1=s 10.0.0.0/8=s 11.0.0.1=s", "key for 10.0.0.0/8"},
        {"10.0.0.2=s", "", "10.0.0.0/8=s 10.0.0.2=t", NULL},
        {"10.0.0.2=s", "10.0.0.0/8=s", "10.0.0.2=s", NULL},
        {"10.0.0.0/8=s", "10.0.0.0/8=s 10.0.0.2=t", "10.0.0.0/8=s", "use by 10.0.0.2"},
        {"10.0.0.2=s,*.net", "10.0.0.2=s", "10.0.0.2=s,a.net", "name a.net"},
        {"10.0.0.2=s", "10.0.0.2=s,a.net", "10.0.0.2=s", "use by a.net under its address"},
        {"10.0.0.2=s,a.net", "10.0.0.2=s", "10.0.0.2=t,a.net", NULL},
    };
    struct ks *ks = *state;
    assert_ok(apply(ks, &(struct command){.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = 4}));
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        err_t err = check_after_change(ks, parse_policy(ks, rows[i].past), parse_policy(ks, rows[i].current),
                                       parse_policy(ks, rows[i].proposed));
        if (rows[i].cause != NULL ? err != E_CONFIG || strstr(why, rows[i].cause) == NULL : err != E_OK)
            fail_msg("row %zu: %s: %s", i, err_text(err), why);
    }
}

static struct policy *policy_with_full_list(struct ks *ks, bool has_names, uint8_t network)
{
    static struct group_config group;
    char name[16];
    group = test_config("blue", 1);
    for (unsigned i = 0; i < GROUP_RULE_MAX; i++) {
        struct member_rule *entry = &group.rules[group.rule_count++];
        entry->is_prefix = !has_names;
        entry->prefix = (struct prefix){addr_v4(network, (uint8_t)(i >> 8), (uint8_t)i, 0), 24};
        snprintf(name, sizeof(name), "n%u.net", i);
        assert_ok(identity_from_text(&entry->identity, ID_FQDN, name));
    }
    return policy_with_groups(ks, &group, 1);
}

/* Any name may overlap any prefix, so comparing a full list of names with a full list of prefixes exceeds
 * COMPARISON_MAX in policy_readmit.c. */
static void full_lists_are_checked_or_rejected_as_too_large(void **state)
{
    struct ks *ks = *state;
    assert_ok(check_after_change(ks, policy_with_full_list(ks, false, 10),
                                 policy_with_full_list(ks, false, 11), policy_with_full_list(ks, false, 12)));
    assert_err(check_after_change(ks, policy_with_full_list(ks, true, 0),
                                  policy_with_full_list(ks, false, 11), policy_with_full_list(ks, false, 12)),
               E_CONFIG);
    assert_non_null(strstr(why, "too large"));
}

/* Each site has a named key and a member entry for that name. */
static struct policy *policy_with_named_sites(struct ks *ks, unsigned count, const char *secret)
{
    static struct group_config group;
    static struct policy_psk_spec keys[GROUP_RULE_MAX];
    static char names[GROUP_RULE_MAX][16];
    const struct policy_spec spec = {.has_groups = true,
                                     .groups = &group,
                                     .group_count = 1,
                                     .has_psks = true,
                                     .psks = keys,
                                     .psk_count = count};
    const struct policy_maker maker = maker_of(ks);
    struct policy *policy;
    group = test_config("blue", 1);
    for (unsigned i = 0; i < count; i++) {
        snprintf(names[i], sizeof(names[i]), "n%u.net", i);
        assert_ok(identity_from_text(&group.rules[group.rule_count++].identity, ID_FQDN, names[i]));
        keys[i] = (struct policy_psk_spec){
            {addr_v4(10, 0, (uint8_t)(i >> 8), (uint8_t)i), 32}, bytes_of_text(secret), names[i]};
    }
    assert_ok(policy_make(&maker, &spec, &policy));
    return policy;
}

static void new_sites_are_accepted_after_all_keys_were_rotated(void **state)
{
    struct ks *ks = *state;
    assert_ok(check_after_change(ks, policy_with_named_sites(ks, 900, "old"),
                                 policy_with_named_sites(ks, 900, "new"),
                                 policy_with_named_sites(ks, 1000, "new")));
}

static void crl_updates_do_not_displace_the_history(void **state)
{
    struct ks *ks = *state;
    struct pki_cert ca;
    pki_make_ca(&ca, NULL, "root");
    struct command raise = {.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = CRL_HISTORY_LEVEL};
    assert_ok(apply(ks, &raise));
    for (long number = 1; number <= REVISION_KEPT + 2; number++) {
        ks->now_ms += REVISION_DAY_MS;
        assert_int_equal(merge_crl(ks, &ca, NULL, number, true), number);
    }
    assert_true(ks_revision_now(&ks->state) > REVISION_KEPT);
    assert_int_equal(ks->state.policy.revisions[0].number, 1);
    pki_close(&ca);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        POLICY_TEST(a_grant_is_rejected_only_if_it_readmits_a_peer),
        POLICY_TEST(full_lists_are_checked_or_rejected_as_too_large),
        POLICY_TEST(new_sites_are_accepted_after_all_keys_were_rotated),
        POLICY_TEST(an_outdated_document_never_restores_withdrawn_access),
        POLICY_TEST(only_an_unseen_withdrawal_outlasts_the_history),
        POLICY_TEST(crl_updates_do_not_displace_the_history),
        POLICY_TEST(a_deleted_anchor_returns_only_deliberately_and_with_its_last_crl),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
