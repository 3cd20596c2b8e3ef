/* A document must not restore access that was withdrawn after its author read the policy. */
#include "cluster/policy/policy_outdated.h"
#include "cluster/state/ks_revision.h"
#include "tests/lib/pki.h"
#include "tests/unit/cluster/policy/flat_model.h"
#include "tests/unit/storage/random_record.h"

enum { STEPS = 160 };

static char why[POLICY_TEXT_MAX];

/* Whether 'to' grants something that the last revision does not, but one from known_revision on did. */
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

static err_t check_outdated(struct ks *ks, const struct model *current, const struct model *proposed,
                            uint64_t known_revision, uint64_t modified_ms)
{
    struct policy_maker maker = maker_of(ks);
    struct policy *from = build_policy(ks, current), *to = build_policy(ks, proposed);
    err_t err = policy_outdated_check(&maker, ks->store,
                                      &(struct policy_candidate){from, to, known_revision, modified_ms}, why);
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
    ks->quick = true;
    for (unsigned step = 0; step < STEPS; step++) {
        uint64_t last = ks_revision_now(&ks->state), known_revision = 1 + draw_below(&draw, (unsigned)last);
        struct model next = history[last];
        for (unsigned i = 1 + draw_below(&draw, 3); i > 0; i--)
            edit_randomly(&draw, &next);
        /* The model's anchors are not certificates, so their CAs cannot be told apart. */
        memset(&next.values[CAS], 0, ANCHORS);
        bool is_outdated = restores_withdrawn_access(history, known_revision, last, &next);
        assert_err(check_outdated(ks, &history[last], &next, known_revision, 0),
                   is_outdated ? E_CONFIG : E_OK);
        rejected += is_outdated;
        accepted_grants += !is_outdated && count_grants(&history[last], &next) > 0;
        history[commit_and_free(ks, build_policy(ks, &next)).revision] = next;
    }
    assert_true(rejected > 10 && accepted_grants > 10);
}

static void a_document_older_than_the_history_grants_nothing(void **state)
{
    struct ks *ks = *state;
    struct model current = {{[EXISTS] = 1}}, with_key = {{[EXISTS] = 1, [PSKS] = 1}},
                 with_new_lifetime = {{1, [KEK] = 1}};
    uint64_t written_ms = ks->now_ms;
    ks->quick = true;
    assert_ok(commit_and_free(ks, build_policy(ks, &with_key)).err);
    for (unsigned i = 0; i <= REVISION_KEPT; i++) {
        ks->now_ms += REVISION_DAY_MS;
        current.values[TEK] ^= 1;
        assert_ok(commit_and_free(ks, build_policy(ks, &current)).err);
    }
    assert_err(check_outdated(ks, &current, &with_key, 1, written_ms), E_CONFIG);
    assert_ok(check_outdated(ks, &current, &with_key, 1, ks->now_ms));
    assert_ok(check_outdated(ks, &current, &with_new_lifetime, 1, written_ms));
}

/* Checks an anchor with this CRL number (0: no CRL) against the history, and optionally commits it. */
static err_t check_crl(struct ks *ks, struct pki_cert *ca, const struct pki_cert *revoked, long number,
                       bool commits)
{
    uint8_t *der = NULL;
    struct anchor_record anchor = {.name = {(char)('a' + number)}, .cert = pki_der(ca), .crl_digest = {1}};
    if (number != 0)
        anchor.crl = pki_issue_crl(ca, (struct pki_crl_plan){.number = number, .revoked = revoked}, &der);
    struct policy proposed = {.has_anchors = true, .anchors = &anchor, .anchor_count = 1};
    err_t err = policy_outdated_check_crls(&ks->state, ks->store, &proposed, why);
    if (commits)
        assert_ok(change_policy(
                      ks, &(struct policy_spec){.has_anchors = true, .anchors = &anchor, .anchor_count = 1})
                      .err);
    OPENSSL_free(der);
    return err;
}

static void a_deleted_anchor_returns_only_deliberately_and_with_its_last_crl(void **state)
{
    struct ks *ks = *state;
    struct policy_maker maker = maker_of(ks);
    struct pki_cert ca, router;
    struct policy *current;
    pki_make_ca(&ca, NULL, "root");
    pki_make_end(&router, &ca, "P-256", "DNS:a.example.net");
    assert_ok(check_crl(ks, &ca, NULL, 1, true));
    assert_ok(check_crl(ks, &ca, &router, 2, true));
    uint64_t removal = change_policy(ks, &(struct policy_spec){.has_anchors = true}).revision;
    for (long number = 0; number <= 3; number++)
        assert_err(check_crl(ks, &ca, number >= 2 ? &router : NULL, number, false),
                   number >= 2 ? E_OK : E_CONFIG);
    struct anchor_record anchor = {.name = "renamed", .cert = pki_der(&ca)};
    struct policy proposed = {.has_anchors = true, .anchors = &anchor, .anchor_count = 1};
    assert_ok(policy_make_current(&maker, &current));
    for (uint64_t known_revision = 1; known_revision <= removal; known_revision++)
        assert_err(policy_outdated_check(&maker, ks->store,
                                         &(struct policy_candidate){current, &proposed, known_revision, 0},
                                         why),
                   known_revision < removal ? E_CONFIG : E_OK);
    policy_free(current);
    pki_close(&router);
    pki_close(&ca);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        POLICY_TEST(an_outdated_document_never_restores_withdrawn_access),
        POLICY_TEST(a_document_older_than_the_history_grants_nothing),
        POLICY_TEST(a_deleted_anchor_returns_only_deliberately_and_with_its_last_crl),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
