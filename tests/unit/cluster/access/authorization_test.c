/* Random peers ask to join groups with random settings, and the decision is compared with a model.
 *
 * A peer has the address 10.2.2.1. It presents that address, another one, a host name or a subject with that
 * host name, and its certificate may list a second name. Each of the three may be a branch. */
#include "base/ignore.h"
#include "cluster/access/access.h"
#include "cluster/state/ks_branch.h"
#include "tests/lib/seeded.h"
#include "tests/unit/cluster/policy/policy_fixture.h"

enum { ROUNDS = 150, CLAIMS = 200 };
enum name { ADDRESS, HOST, SECOND_HOST, BRANCHES, OTHER_ADDRESS = BRANCHES, SUBJECT, NAMES };
enum list { LIST_EMPTY, LIST_BRANCHES_ONLY, LIST_ADDRESS, LIST_HOST, LIST_COUNT };

static struct identity names[NAMES] = {
    [HOST] = {.type = ID_FQDN, .len = 5, .data = "a.net"},
    [SECOND_HOST] = {.type = ID_FQDN, .len = 5, .data = "b.net"},
    [SUBJECT] = {.type = ID_DER_ASN1_DN,
                 .len = 18,
                 .data = "\x30\x10\x31\x0e\x30\x0c\x06\x03\x55\x04\x03\x0c\005a.net"}, /* CN=a.net */
};

static struct branch {
    bool exists, in_group, has_certificate;
} branches[BRANCHES];

struct request {
    enum name presented;
    enum list list;
    bool has_certificate, has_second_host, host_in_subject, router_only;
    struct member_protocol protocol;
};

static void draw_branch(struct ks *ks, enum name name)
{
    struct branch next = {seeded_below(3) == 0, seeded_below(4) != 0, seeded_below(2)};
    struct branch_edit edit = {
        .branch = {.identity = names[name],
                   .credential = next.has_certificate ? BRANCH_CERTIFICATE : BRANCH_PSK,
                   .group_count = next.in_group,
                   .groups = {1}},
        .remove = !next.exists};
    struct branch_record old = {0};
    uint8_t buffer[BRANCH_EDIT_MAX];
    struct writer w = writer_over(buffer, sizeof(buffer));
    if (!ks_branch_find(&ks->state, &names[name], &old) && edit.remove)
        return;
    edit.branch.modified_ms = old.modified_ms;
    branch_edit_encode(&w, &edit);
    assert_ok(
        apply(ks, &(struct command){.type = CMD_BRANCH_CHANGE, .u.branch_change.edits = writer_bytes(&w)}));
    /* It may not be barred. */
    IGNORE(
        apply(ks, &(struct command){.type = CMD_MEMBER_READMITTED, .u.member_readmitted = {1, names[name]}}));
    branches[name] = next;
}

static struct request draw_request(struct group_config *config)
{
    static const enum name presented[] = {ADDRESS, HOST, OTHER_ADDRESS, SUBJECT};
    struct request r = {.list = seeded_below(LIST_COUNT),
                        .has_certificate = seeded_below(3),
                        .protocol = {.gikev2 = seeded_below(2), .has_ppk = seeded_below(2)}};
    r.presented = presented[seeded_below(3 + r.has_certificate)];
    r.has_second_host = r.has_certificate && seeded_below(2);
    r.host_in_subject = r.has_certificate && seeded_below(2);
    r.router_only = r.has_certificate && seeded_below(4) == 0;
    config->protocol = seeded_below(2)   ? GROUP_PROTOCOL_BOTH
                       : seeded_below(2) ? GROUP_PROTOCOL_GDOI
                                         : GROUP_PROTOCOL_GIKEV2;
    config->require_ppk = seeded_below(4) == 0;
    config->router_certificates = seeded_below(2);
    config->branches_only = r.list == LIST_BRANCHES_ONLY;
    config->rule_count = r.list >= LIST_ADDRESS;
    config->rules[0] = r.list == LIST_HOST
                           ? (struct member_rule){.identity = names[HOST]}
                           : (struct member_rule){.is_prefix = true, .prefix = {addr_v4(10, 2, 2, 0), 24}};
    return r;
}

static bool is_authorized(const struct request *r, const struct group_config *config)
{
    enum group_protocol protocol = r->protocol.gikev2 ? GROUP_PROTOCOL_GIKEV2 : GROUP_PROTOCOL_GDOI;
    if ((config->protocol != GROUP_PROTOCOL_BOTH && config->protocol != protocol) ||
        config->require_ppk > r->protocol.has_ppk || r->router_only > config->router_certificates ||
        r->presented == OTHER_ADDRESS)
        return false;
    bool by_subject = r->presented == SUBJECT && r->host_in_subject;
    bool name_counts = !by_subject || config->router_certificates;
    const bool proves[BRANCHES] = {[ADDRESS] = r->presented == ADDRESS ||
                                               (!r->has_certificate && !branches[HOST].exists),
                                   [HOST] = r->presented == HOST || by_subject,
                                   [SECOND_HOST] = r->has_second_host};
    bool is_branch = false, is_listed = false;
    for (size_t i = 0; i < BRANCHES; i++) {
        if (!proves[i] || !branches[i].exists)
            continue;
        is_branch = true;
        is_listed |= branches[i].in_group && branches[i].has_certificate == r->has_certificate;
    }
    if (is_branch)
        return is_listed && name_counts;
    if (r->list == LIST_ADDRESS)
        return r->presented == ADDRESS || !r->has_certificate;
    return r->list == LIST_EMPTY || (r->list == LIST_HOST && proves[HOST] && name_counts);
}

static enum denial decide(const struct ks *ks, const struct request *r, const struct group_config *config)
{
    static const struct anchor_record anchor;
    const struct addr peer = addr_v4(10, 2, 2, 1);
    struct access_view view = access_view_of(&ks->state, group_of(ks, 1));
    struct x509_path path = {.host_in_subject = r->host_in_subject, .router_only = r->router_only};
    struct ks_claim claim = {.identity = &names[r->presented],
                             .peer = &peer,
                             .proof = r->has_certificate ? PROOF_CERT : PROOF_PSK,
                             .cert = r->has_certificate ? &path : NULL,
                             .protocol = r->protocol};
    if (r->has_second_host)
        x509_names_add(&path.names, &names[SECOND_HOST]);
    view.config = config;
    view.anchors[view.anchor_count++] = &anchor;
    return access_decide(&view, &claim, ACCESS_HOLD);
}

static void the_decision_matches_the_model(void **state)
{
    struct ks *ks = *state;
    struct group_config config = group_of(ks, 1)->record.config, other = config;
    const struct policy_psk_spec key = {{addr_v4(10, 2, 0, 0), 16}, bytes_of_text("secret"), "a.net"};
    seeded_setup(state);
    ks->skip_reload_check = true;
    names[ADDRESS] = member_id(1);
    names[OTHER_ADDRESS] = member_id(2);
    assert_ok(ks_raise_level(ks, CLUSTER_LEVEL));
    assert_ok(change_policy(ks, &(struct policy_spec){.has_psks = true, .psks = &key, .psk_count = 1}).err);
    for (unsigned round = 0; round < ROUNDS; round++) {
        draw_branch(ks, seeded_below(BRANCHES));
        for (unsigned i = 0; i < CLAIMS; i++) {
            struct request r = draw_request(&config);
            enum denial denial = decide(ks, &r, &config);
            seeded_check((denial == DENIAL_NONE) == is_authorized(&r, &config),
                         "round %u, claim %u, denial %d", round, i, denial);
            assert_int_not_equal(denial, r.protocol.gikev2 ? DENIAL_GDOI : DENIAL_GIKEV2);
            /* A change of the settings that excludes the peer must count as a withdrawal. */
            draw_request(&other);
            if (denial == DENIAL_NONE && decide(ks, &r, &other) != DENIAL_NONE)
                assert_true(access_may_narrow(&config, &other));
            assert_false(access_may_narrow(&config, &config));
        }
    }
}

/* The router has no key yet, and its protocol is unknown. */
static void an_enrolment_needs_only_authorization(void **state)
{
    struct ks *ks = *state;
    const struct identity identity = member_id(1);
    const struct addr peer = addr_v4(10, 2, 2, 1);
    const struct ks_claim claim = {.identity = &identity, .peer = &peer, .proof = PROOF_PSK};
    struct access_view view = access_view_of(&ks->state, group_of(ks, 1));
    struct group_config config = *view.config;
    view.config = &config;
    seeded_setup(state);
    for (unsigned i = 0; i < CLAIMS; i++) {
        enum list list = draw_request(&config).list;
        assert_int_equal(access_decide(&view, &claim, ACCESS_ENROL) == DENIAL_NONE,
                         list == LIST_EMPTY || list == LIST_ADDRESS);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_decision_matches_the_model, keys_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(an_enrolment_needs_only_authorization, keys_setup, ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
