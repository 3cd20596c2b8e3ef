/* certificate_test.c - members that prove themselves with certificates, through the core: both ends in one
 * process, with trust anchors that came through the cluster. */
#include "cluster/state/ks_anchor.h"
#include "tests/lib/pki.h"
#include "tests/unit/server/member.h"

/* Made once: keys take their time. */
static struct pki_cert company, foreign, server_end, branch, stranger, expired, named, elsewhere;

static int make_all(void **state)
{
    (void)state;
    pki_make_ca(&company, NULL, "company");
    pki_make_ca(&foreign, NULL, "foreign");
    pki_make_end(&server_end, &company, "P-256", "IP:10.1.11.2");
    pki_make_end(&branch, &company, "P-256", "IP:10.1.99.5");
    pki_make_end(&stranger, &foreign, "P-256", "IP:10.1.99.5");
    pki_make_end(&named, &company, "P-256", "DNS:branch7.example.net");
    pki_make_end(&elsewhere, &company, "P-256", "IP:10.1.99.6");
    pki_make(&expired, &company,
             &(struct pki_plan){.subject = "peer",
                                .key = "P-256",
                                .names = "IP:10.1.99.5",
                                .usage = "critical,digitalSignature",
                                .from_s = -10 * PKI_DAY_S,
                                .until_s = -PKI_DAY_S});
    return 0;
}

static int free_all(void **state)
{
    (void)state;
    struct pki_cert *const all[] = {&company,  &foreign, &server_end, &branch,
                                    &stranger, &expired, &named,      &elsewhere};
    for (size_t i = 0; i < ARRAY_LEN(all); i++)
        pki_close(all[i]);
    return 0;
}

/* The box with a certificate of its own, and the company as anchor. */
struct box {
    struct rig *rig;
    struct config_anchor anchors[1];
    uint8_t crl[PKI_CRL_MAX];
};

static void give_anchor(struct box *box, struct bytes crl)
{
    struct anchor_record *record = &box->anchors[0].record;
    const struct bytes cert = pki_der(&company);
    *record = (struct anchor_record){.name = "company", .cert = cert, .crl = crl};
    assert_ok(hash_parts(HASH_SHA256, &cert, 1, record->fingerprint));
    assert_ok(hash_parts(HASH_SHA256, &crl, 1, record->crl_digest));
    box->rig->config.anchors = box->anchors;
    box->rig->config.anchor_count = 1;
    core_configure(box->rig->core, &box->rig->config);
    rig_settle(box->rig);
    assert_non_null(ks_anchor_find(&box->rig->state, "company"));
}

static int open_box(void **state)
{
    struct box *box = calloc(1, sizeof(*box));
    box->rig = rig_ready();
    box->rig->config.own = pki_own(&server_end, NULL);
    give_anchor(box, (struct bytes){0});
    rig_wire_clear(box->rig);
    events_mark();
    *state = box;
    return 0;
}

static int close_box(void **state)
{
    struct box *box = *state;
    struct x509_own *own = box->rig->config.own;
    rig_free(box->rig);
    x509_own_free(own);
    free(box);
    return 0;
}

/* Only a certificate, which the member shows from 10.1.99.d. */
static void member_with(struct rig *rig, struct rig_member *m, uint8_t d, const struct pki_cert *cert)
{
    struct x509_own *own = pki_own(cert, NULL);
    struct x509_trust *trust = pki_trust(&company);
    memset(m, 0, sizeof(*m));
    m->at = (struct endpoint){addr_v4(10, 1, 99, d), GDOI_PORT};
    assert_ok(ike_policy_add(&m->policy, "aes256-sha256-ecp256"));
    m->policy.lifetime_s = 1200;
    struct mm_params params = {.policy = &m->policy,
                               .own = own,
                               .trust = trust,
                               .local_id = identity_from_addr(&m->at.addr),
                               .doi = DOI_GDOI,
                               .rng = &rig->rng};
    assert_ok(main_mode_initiator_init(&m->mm, &params));
    x509_own_free(own);
    x509_trust_free(trust);
}

static void refused_with(struct box *box, const struct pki_cert *cert)
{
    struct rig_member m;
    uint64_t bad = events_since(IKMP_INVAL_CERT);
    member_with(box->rig, &m, 5, cert);
    assert_int_not_equal(member_phase1(box->rig, &m), E_OK);
    assert_false(m.sa.established);
    assert_int_equal(events_since(IKMP_INVAL_CERT), bad + 1);
    member_close(&m);
    rig_wire_clear(box->rig);
}

static void a_member_registers_with_a_certificate_and_no_pre_shared_key(void **state)
{
    struct box *box = *state;
    struct rig_member m;
    member_with(box->rig, &m, 5, &branch);
    assert_ok(member_phase1(box->rig, &m));
    assert_int_equal(m.sa.suite.auth, IKE_AUTH_ECDSA_256);
    assert_ok(member_pull(box->rig, &m, 3333));
    struct identity identity = identity_from_addr(&m.at.addr);
    assert_non_null(ks_group_member(rig_g1(box->rig), &identity));
    assert_int_equal(events_since(IKMP_SA_UP), 1);
    member_close(&m);
}

static void one_with_a_pre_shared_key_goes_on_beside_it(void **state)
{
    struct box *box = *state;
    struct rig_member m;
    member_register(box->rig, &m, 13, 2);
    assert_int_equal(m.sa.suite.auth, IKE_AUTH_PSK);
    member_close(&m);
}

static void bad_certificates_are_refused_and_each_is_told_once(void **state)
{
    struct box *box = *state;
    refused_with(box, &stranger);
    refused_with(box, &expired);
}

static void a_revoked_one_is_refused_as_soon_as_the_list_is_committed(void **state)
{
    struct box *box = *state;
    struct rig_member m;
    struct rig_member keyed;
    member_register(box->rig, &keyed, 13, 2);
    member_with(box->rig, &m, 5, &branch);
    assert_ok(member_phase1(box->rig, &m));
    assert_int_equal(core_sa_count(box->rig->core), 2);
    give_anchor(box, pki_make_crl(&company, &branch, PKI_DAY_S, box->crl));
    assert_int_equal(events_since(ANCHOR_CHANGED), 1);
    /* What it proved before counts no more; a pre-shared key does. */
    assert_int_equal(core_sa_count(box->rig->core), 1);
    assert_int_not_equal(member_pull(box->rig, &m, 3333), E_OK);
    assert_ok(member_pull(box->rig, &keyed, 3333));
    member_close(&keyed);
    member_close(&m);
    refused_with(box, &branch);
    member_with(box->rig, &m, 6, &elsewhere);
    assert_ok(member_phase1(box->rig, &m));
    member_close(&m);
}

/* A slow member shows over its previous SA that it is reachable, or the eviction would skip it. */
static void a_crl_leaves_the_other_sas_briefly_but_not_for_registering(void **state)
{
    struct box *box = *state;
    struct rig_member m;
    member_with(box->rig, &m, 6, &elsewhere);
    assert_ok(member_phase1(box->rig, &m));
    give_anchor(box, pki_make_crl(&company, &branch, PKI_DAY_S, box->crl));
    rig_pass(box->rig, 25000);
    assert_int_equal(core_sa_count(box->rig->core), 1);
    assert_int_not_equal(member_pull(box->rig, &m, 3333), E_OK);
    rig_pass(box->rig, 10000);
    assert_int_equal(core_sa_count(box->rig->core), 0);
    member_close(&m);
}

/* The lifetimes agreed on say nothing of it. */
static void a_phase_1_sa_ends_with_the_certificate_behind_it(void **state)
{
    struct box *box = *state;
    struct rig_member m;
    struct pki_cert soon;
    long now_s = (long)(rig_wall(box->rig) / 1000) - PKI_NOW_S;
    pki_make(&soon, &company,
             &(struct pki_plan){.subject = "peer",
                                .key = "P-256",
                                .names = "IP:10.1.99.5",
                                .usage = "critical,digitalSignature",
                                .from_s = now_s - PKI_DAY_S,
                                .until_s = now_s + 600});
    member_with(box->rig, &m, 5, &soon);
    assert_ok(member_phase1(box->rig, &m));
    assert_ok(member_pull(box->rig, &m, 3333));
    rig_pass(box->rig, 500000);
    assert_ok(member_pull(box->rig, &m, 3333));
    rig_pass(box->rig, 110000);
    assert_int_not_equal(member_pull(box->rig, &m, 3333), E_OK);
    member_close(&m);
    rig_wire_clear(box->rig); /* The expiry has reset the group. */
    refused_with(box, &soon);
    pki_close(&soon);
}

static void a_group_s_list_wants_what_the_certificate_proves(void **state)
{
    struct box *box = *state;
    struct group_config *group = &box->rig->groups[0];
    struct rig_member m;
    assert_ok(prefix_parse(&group->rules[0].prefix, "10.1.99.0/24"));
    group->rules[0].is_prefix = true;
    group->rule_count = 1;
    core_configure(box->rig->core, &box->rig->config);
    rig_settle(box->rig);
    member_with(box->rig, &m, 5, &branch);
    assert_ok(member_phase1(box->rig, &m));
    assert_ok(member_pull(box->rig, &m, 3333));
    member_close(&m);
    /* from an address of the list, but that is not what this one proves */
    member_with(box->rig, &m, 7, &named);
    assert_ok(member_phase1(box->rig, &m));
    assert_int_not_equal(member_pull(box->rig, &m, 3333), E_OK);
    assert_int_equal(events_since(UNAUTHORIZED_IDENTITY), 1);
    assert_ok(identity_from_text(&group->rules[1].identity, ID_FQDN, "branch7.example.net"));
    group->rule_count = 2;
    core_configure(box->rig->core, &box->rig->config);
    rig_settle(box->rig);
    rig_wire_clear(box->rig);
    assert_ok(member_pull(box->rig, &m, 3333));
    member_close(&m);
}

static void a_busy_pool_loses_no_member(void **state)
{
    struct box *box = *state;
    struct rig_member m;
    member_with(box->rig, &m, 5, &branch);
    assert_ok(member_mm(box->rig, &m, MM_EVENT_START, NULL));
    for (int message = 2; message <= 4; message += 2) {
        assert_true(member_get(box->rig, &m));
        box->rig->pool_full = message == 4; /* then message 5 goes out */
        assert_ok(member_mm(box->rig, &m, MM_EVENT_DATAGRAM, NULL));
    }
    assert_false(member_get(box->rig, &m));
    assert_int_equal(rig_metric(box->rig, METRIC_JOBS_REFUSED), 1);
    box->rig->pool_full = false;
    box->rig->hold_jobs = true;
    member_repeat(box->rig, &m);
    member_repeat(box->rig, &m); /* is being worked on */
    assert_int_equal(box->rig->job_count, 1);
    box->rig->hold_jobs = false;
    rig_settle(box->rig);
    assert_true(member_get(box->rig, &m));
    assert_ok(member_mm(box->rig, &m, MM_EVENT_DATAGRAM, NULL));
    assert_true(m.sa.established);
    member_repeat(box->rig, &m); /* message 6 got lost, as far as we know: the same again */
    assert_int_equal(rig_waiting(box->rig, &m.at), 1);
    member_close(&m);
}

static void without_a_certificate_of_its_own_the_server_takes_pre_shared_keys_only(void **state)
{
    struct box *box = *state;
    struct rig_member m;
    struct x509_own *own = box->rig->config.own;
    box->rig->config.own = NULL;
    member_with(box->rig, &m, 5, &branch);
    assert_int_not_equal(member_phase1(box->rig, &m), E_OK);
    assert_int_equal(events_since(KS_UNAUTHORIZED), 1);
    assert_int_equal(core_half_open(box->rig->core), 0);
    member_close(&m);
    box->rig->config.own = own;
}

static void a_peer_with_neither_is_told_apart_from_a_bad_proposal(void **state)
{
    struct box *box = *state;
    struct rig_member m;
    member_init(box->rig, &m, 99, 5, RIG_PSK);
    assert_int_not_equal(member_phase1(box->rig, &m), E_OK);
    assert_int_equal(rig_metric(box->rig, METRIC_PHASE1_UNAUTHORIZED), 1);
    assert_int_equal(core_half_open(box->rig->core), 0);
    member_close(&m);
}

static void a_single_stranger_does_not_fill_the_table(void **state)
{
    struct box *box = *state;
    struct rig_member m;
    for (int i = 0; i < 2 * HALF_OPEN_UNKEYED_MAX; i++) {
        member_with(box->rig, &m, 5, &stranger);
        assert_ok(member_mm(box->rig, &m, MM_EVENT_START, NULL));
        assert_true(member_get(box->rig, &m));
        assert_ok(member_mm(box->rig, &m, MM_EVENT_DATAGRAM, NULL)); /* and leaves it there */
        member_close(&m);
        rig_wire_clear(box->rig);
        rig_pass(box->rig, 100);
    }
    assert_int_equal(rig_metric(box->rig, METRIC_HALF_OPEN_REFUSED), HALF_OPEN_UNKEYED_MAX);
    member_with(box->rig, &m, 6, &elsewhere);
    assert_ok(member_phase1(box->rig, &m));
    member_close(&m);
}

static void without_a_quorum_committed_anchors_go_on_to_count(void **state)
{
    struct box *box = *state;
    struct rig_member m;
    box->rig->contact = CONTACT_MINORITY;
    box->rig->primary = false;
    core_ready(box->rig->core, false);
    rig_pass(box->rig, 10000);
    member_with(box->rig, &m, 5, &branch);
    assert_ok(member_phase1(box->rig, &m));
    assert_ok(member_pull(box->rig, &m, 3333));
    member_close(&m);
}

static void what_expires_is_told_in_time(void **state)
{
    struct box *box = *state;
    struct pki_cert soon;
    struct x509_own *long_lived = box->rig->config.own;
    pki_make(&soon, &company,
             &(struct pki_plan){.subject = "soon",
                                .key = "P-256",
                                .names = "IP:10.1.11.2",
                                .usage = "critical,digitalSignature",
                                .from_s = -PKI_DAY_S,
                                .until_s = 31 * PKI_DAY_S});
    box->rig->config.own = pki_own(&soon, NULL);
    core_configure(box->rig->core, &box->rig->config);
    x509_own_free(long_lived);
    rig_pass(box->rig, 2000);
    assert_int_equal(events_since(TRUST_EXPIRES), 0);
    assert_int_equal(core_trust_expires_s(box->rig->core), PKI_NOW_S + 31 * PKI_DAY_S);
    rig_pass(box->rig, (uint64_t)2 * PKI_DAY_S * 1000);
    assert_in_range(events_since(TRUST_EXPIRES), 1, 2); /* once a day, from 30 days before */
    /* Skips the timers of four weeks, which take 20 s to run. */
    box->rig->mono_ms += (uint64_t)28 * PKI_DAY_S * 1000;
    rig_pass(box->rig, (uint64_t)2 * PKI_DAY_S * 1000);
    assert_int_not_equal(events_since(TRUST_EXPIRED), 0);
    pki_close(&soon);
}

static void an_anchor_that_leaves_the_configuration_is_believed_no_more(void **state)
{
    struct box *box = *state;
    struct rig_member m;
    box->rig->config.anchor_count = 0;
    core_configure(box->rig->core, &box->rig->config);
    rig_settle(box->rig);
    assert_int_equal(events_since(ANCHOR_REMOVED), 1);
    member_with(box->rig, &m, 5, &branch);
    assert_int_not_equal(member_phase1(box->rig, &m), E_OK);
    assert_int_equal(events_since(KS_UNAUTHORIZED), 1);
    member_close(&m);
}

/* The n-th allocation inside the core fails, for every n, from the first look at the anchors to the SA: the
 * member may have to repeat or to begin anew, and gets there. */
static void every_allocation_failure_is_survived(void **state)
{
    (void)state;
    bool hit = true;
    for (long n = 0; hit; n++) {
        void *one = NULL;
        struct rig_member m;
        open_box(&one);
        struct box *box = one;
        give_anchor(box, pki_make_crl(&company, NULL, PKI_DAY_S, box->crl));
        member_with(box->rig, &m, 5, &branch);
        box->rig->fault = n;
        assert_ok(member_mm(box->rig, &m, MM_EVENT_START, NULL));
        for (int tries = 1; !m.sa.established; tries++) {
            assert_true(tries < 60);
            if (tries % 15 == 0) {
                member_close(&m);
                member_with(box->rig, &m, 5, &branch);
                rig_wire_clear(box->rig);
                assert_ok(member_mm(box->rig, &m, MM_EVENT_START, NULL));
            } else if (!member_get(box->rig, &m)) {
                rig_pass(box->rig, 1100);
                member_repeat(box->rig, &m);
            } else {
                err_t err = member_mm(box->rig, &m, MM_EVENT_DATAGRAM, NULL);
                (void)err; /* a clear notify is not for the machine */
            }
        }
        hit = box->rig->fault_hit;
        assert_true(hit ? n < 1000 : n > 5);
        member_close(&m);
        close_box(&one);
    }
}

/* Returns the conditions of a server whose certificate is valid between those days, counted from today. */
static condition_set conditions_with_validity(struct rig *rig, int from_days, int until_days)
{
    struct pki_cert cert;
    struct x509_own *before = rig->config.own;
    pki_make(&cert, &company,
             &(struct pki_plan){.subject = "server",
                                .key = "P-256",
                                .names = "IP:10.1.11.2",
                                .from_s = (long)from_days * PKI_DAY_S,
                                .until_s = (long)until_days * PKI_DAY_S});
    rig->config.own = pki_own(&cert, NULL);
    rig_reload(rig);
    x509_own_free(before);
    pki_close(&cert);
    return core_conditions(rig->core);
}

static void the_server_reports_when_its_own_certificate_cannot_be_used(void **state)
{
    struct rig *rig = ((struct box *)*state)->rig;
    assert_int_equal(conditions_with_validity(rig, -300, 31), 0);
    assert_int_equal(conditions_with_validity(rig, -300, 29), CONDITION_BIT(CERTIFICATE_EXPIRES));
    assert_int_equal(conditions_with_validity(rig, -5, 2), 0); /* A short lifetime is no reason to warn. */
    assert_int_equal(conditions_with_validity(rig, -300, -1), CONDITION_BIT(CERTIFICATE_INVALID));
    assert_int_equal(conditions_with_validity(rig, 1, 300), CONDITION_BIT(CERTIFICATE_INVALID));
    assert_true(readiness_of(core_conditions(rig->core)).ready); /* for members with pre-shared keys */
    x509_own_free(rig->config.own);
    rig->config.own = NULL;
    rig_reload(rig);
    assert_int_equal(core_conditions(rig->core), CONDITION_BIT(NO_CERTIFICATE));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, open_box, close_box)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_server_reports_when_its_own_certificate_cannot_be_used, open_box,
                                        close_box),
        TEST(a_member_registers_with_a_certificate_and_no_pre_shared_key),
        TEST(one_with_a_pre_shared_key_goes_on_beside_it),
        TEST(bad_certificates_are_refused_and_each_is_told_once),
        TEST(a_revoked_one_is_refused_as_soon_as_the_list_is_committed),
        TEST(a_crl_leaves_the_other_sas_briefly_but_not_for_registering),
        TEST(a_phase_1_sa_ends_with_the_certificate_behind_it),
        TEST(a_group_s_list_wants_what_the_certificate_proves),
        TEST(a_busy_pool_loses_no_member),
        TEST(without_a_certificate_of_its_own_the_server_takes_pre_shared_keys_only),
        TEST(a_peer_with_neither_is_told_apart_from_a_bad_proposal),
        TEST(a_single_stranger_does_not_fill_the_table),
        TEST(without_a_quorum_committed_anchors_go_on_to_count),
        TEST(what_expires_is_told_in_time),
        TEST(an_anchor_that_leaves_the_configuration_is_believed_no_more),
        cmocka_unit_test(every_allocation_failure_is_survived),
    };
    return cmocka_run_group_tests(tests, make_all, free_all);
}
