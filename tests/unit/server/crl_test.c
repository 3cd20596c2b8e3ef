/* crl_test.c - CRLs from the configuration file through the replicated state to registered members. */
#include <openssl/pem.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/http/http_server.h"
#include "base/ignore.h"
#include "base/text/hex.h"
#include "cluster/access/bars.h"
#include "cluster/join/fence.h"
#include "cluster/log/disk.h"
#include "cluster/policy/policy_crl_merge.h"
#include "cluster/policy/policy_fingerprint.h"
#include "cluster/state/ks_anchor.h"
#include "cluster/state/ks_claim.h"
#include "proto/crypto/crl_index.h"
#include "server/group/group.h"
#include "server/policy/crl_update.h"
#include "tests/lib/pki.h"
#include "tests/unit/server/member.h"

enum { ISSUING_CA_DAYS = 40 };

static struct pki_cert root, issuing, impostor, partner, server_cert, branch;
static struct rig *rig;
static struct ksd_config *file; /* owns the anchors of rig->config */
static struct conf_error error;
static char dir[64];

#define COMPANY(more) "{ name = \"company\"; file = \"ca.pem\"; " more " }"
#define BOTH_CRLS "crl_file = [ \"root.crl\", \"issuing.crl\" ];"

static void save(const char *name, struct bytes data)
{
    FILE *f = fopen(name, "w");
    assert_non_null(f);
    assert_int_equal(fwrite(data.data, 1, data.len, f), data.len);
    assert_int_equal(fclose(f), 0);
}

static void save_chain(const struct pki_cert *intermediate)
{
    FILE *f = fopen("ca.pem", "w");
    assert_non_null(f);
    assert_true(PEM_write_X509(f, root.x509) && PEM_write_X509(f, intermediate->x509));
    assert_int_equal(fclose(f), 0);
}

static void publish(const struct pki_cert *ca, struct pki_crl_plan plan)
{
    uint8_t *der;
    save(ca == &root ? "root.crl" : "issuing.crl", pki_issue_crl(ca, plan, &der));
    OPENSSL_free(der);
}

static err_t load_with(err_t (*reader)(struct ksd_config **, const char *, struct conf_error *),
                       const char *anchors)
{
    char text[1024];
    struct ksd_config *next;
    snprintf(text, sizeof(text),
             "node = { listen = \"10.1.11.2\"; data_dir = \"%s\"; }; trust_anchors = ( %s );", dir, anchors);
    save("ksd.conf", bytes_of_text(text));
    err_t err = reader(&next, "ksd.conf", &error);
    if (err != E_OK)
        return err;
    config_free(file);
    file = next;
    rig->config.anchors = file->anchors;
    rig->config.anchor_count = file->anchor_count;
    rig->config.has_anchors = true;
    events_mark();
    core_configure(rig->core, &rig->config);
    rig_pass(rig, 2000);
    return events_since(POLICY_REFUSED) + events_since(CONFIG_ERROR) == 0 ? E_OK : E_STALE;
}

/* E_CONFIG: the file was rejected. E_STALE: the cluster refused the change. */
static err_t load(const char *anchors)
{
    return load_with(config_read, anchors);
}

static bool branch_registers(void)
{
    struct rig_member m = {.at = {addr_v4(10, 1, 99, 5), GDOI_PORT}};
    struct x509_own *own = pki_own(&branch, &issuing);
    struct x509_trust *trust = pki_trust(&root);
    assert_ok(ike_policy_add(&m.policy, "aes256-sha256-ecp256"));
    m.policy.lifetime_s = 1200;
    struct mm_params params = {.policy = &m.policy,
                               .own = own,
                               .trust = trust,
                               .local_id = identity_from_addr(&m.at.addr),
                               .doi = DOI_GDOI,
                               .rng = &rig->rng};
    assert_ok(main_mode_initiator_init(&m.mm, &params));
    x509_own_free(own);
    x509_trust_free(trust);
    rig_wire_clear(rig);
    bool registered = member_phase1(rig, &m) == E_OK && member_pull(rig, &m, 3333) == E_OK;
    member_close(&m);
    return registered;
}

static void assert_evicted(void)
{
    assert_int_equal(rig_g1(rig)->members.count, 0);
    assert_int_not_equal(rig_g1(rig)->keys.requests[REQUEST_RESET], 0);
    assert_false(branch_registers());
}

static long committed_number(const char *issuer)
{
    struct crl_index index;
    const struct anchor_record *anchor = &rig->state.anchors[0]->record;
    long number = 0;
    assert_ok(crl_index_init(&index, anchor->cert, anchor->crl));
    for (const struct crl_summary *crl = index.crls; crl < index.crls + index.count; crl++)
        if (strstr(crl->issuer, issuer) != NULL)
            number = crl->number[CRL_NUMBER_LEN - 2] << 8 | crl->number[CRL_NUMBER_LEN - 1];
    crl_index_close(&index);
    return number;
}

static int setup(void **state)
{
    (void)state;
    snprintf(dir, sizeof(dir), "/tmp/ksd-crl-XXXXXX");
    assert_non_null(mkdtemp(dir));
    assert_int_equal(chdir(dir), 0);
    umask(077);
    pki_make_ca(&root, NULL, "root");
    pki_make_ca(&partner, NULL, "partner");
    pki_make_ca(&impostor, &partner, "issuing");
    pki_make(&issuing, &root,
             &(struct pki_plan){.subject = "issuing",
                                .key = "P-256",
                                .constraints = "critical,CA:TRUE",
                                .from_s = -PKI_DAY_S,
                                .until_s = (long)ISSUING_CA_DAYS * PKI_DAY_S});
    pki_make_end(&server_cert, &root, "P-256", "IP:10.1.11.2");
    pki_make_end(&branch, &issuing, "P-256", "IP:10.1.99.5");
    save_chain(&issuing);
    save("partner.der", pki_der(&partner));
    publish(&root, (struct pki_crl_plan){.number = 1});
    publish(&issuing, (struct pki_crl_plan){.number = 1});
    rig = rig_ready();
    rig->config.own = pki_own(&server_cert, NULL);
    assert_ok(load(COMPANY("")));
    assert_true(branch_registers());
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    struct pki_cert *const all[] = {&root, &issuing, &impostor, &partner, &server_cert, &branch};
    struct x509_own *own = rig->config.own;
    rig_free(rig);
    x509_own_free(own);
    config_free(file);
    file = NULL;
    for (size_t i = 0; i < ARRAY_LEN(all); i++)
        pki_close(all[i]);
    assert_int_equal(chdir("/"), 0);
    test_remove_tree(dir);
    return 0;
}

static void a_large_crl_of_an_intermediate_ca_evicts_only_who_is_listed(void **state)
{
    (void)state;
    publish(&issuing, (struct pki_crl_plan){.number = 2, .others = 4000});
    assert_ok(load(COMPANY(BOTH_CRLS)));
    assert_int_equal(rig_g1(rig)->members.count, 1);
    assert_true(branch_registers());
    publish(&issuing, (struct pki_crl_plan){.number = 3, .others = 99999, .revoked = &branch});
    assert_ok(load(COMPANY(BOTH_CRLS)));
    assert_evicted();
    assert_ok(load("")); /* The undo record holds the whole index. */
}

static void revoking_an_intermediate_ca_evicts_its_members(void **state)
{
    (void)state;
    publish(&root, (struct pki_crl_plan){.number = 2, .revoked = &issuing});
    assert_ok(load(COMPANY(BOTH_CRLS)));
    assert_evicted();
}

static void removing_an_anchor_evicts_its_members_and_renaming_it_does_not(void **state)
{
    (void)state;
    assert_ok(load("\"ca.pem\", \"partner.der\""));
    assert_int_equal(rig_g1(rig)->members.count, 1);
    assert_ok(load("\"partner.der\""));
    assert_evicted();
}

static const struct anchor_facts *company_facts(void)
{
    return &ks_anchor_find(&rig->state, "company")->facts;
}

/* Releases before 0.4.0 stored an anchor without its facts. */
static void convert_without_facts(void)
{
    struct anchor_record *anchor = &rig->state.anchors[0]->record;
    ks_state_set_level(&rig->state, CERT_BINDING_LEVEL - 1);
    anchor->facts = (struct anchor_facts){};
    anchor->relations = (struct anchor_relations){};
    rig_upgrade(rig, CLUSTER_LEVEL);
}

static void the_upgrade_describes_anchors_without_a_policy_change(void **state)
{
    static const char *const anchors[] = {COMPANY(""), COMPANY("crl_file = \"root.crl\";"),
                                          COMPANY(BOTH_CRLS)};
    for (size_t i = 0; i < ARRAY_LEN(anchors); i++) {
        setup(state);
        publish(&root, (struct pki_crl_plan){.number = 2, .others = 3});
        assert_ok(load(anchors[i]));
        uint64_t revision = rig->state.policy.last;
        convert_without_facts();
        assert_ok(load(anchors[i]));
        assert_int_equal(rig->state.policy.last, revision);
        assert_int_equal(company_facts()->ca_id, x509_ca_id_of(pki_der(&root)));
        assert_int_equal(company_facts()->der_marks.len, i == 1 ? 3 * sizeof(uint64_t) : 0);
        assert_int_equal(company_facts()->crl_issuers[1], i == 2 ? x509_ca_id_of(pki_der(&issuing)) : 0);
        assert_int_equal(events_since(KS_GM_CERT_REVOKED), 0);
        assert_int_equal(rig_g1(rig)->members.count, 1);
        teardown(state);
    }
}

static void a_certificate_that_was_revoked_before_the_upgrade_stays_revoked(void **state)
{
    setup(state);
    publish(&issuing, (struct pki_crl_plan){.number = 2, .revoked = &branch});
    assert_ok(load(COMPANY(BOTH_CRLS)));
    assert_evicted();
    rig->config.anchor_count = 0; /* The primary's own file does not identify the issuer. */
    convert_without_facts();
    rig_pass(rig, 2000);
    assert_int_not_equal(company_facts()->ca_id, 0);
    assert_int_equal(company_facts()->crl_issuers[1], 0);
    assert_false(branch_registers());
    teardown(state);
}

/* The CRL is committed at the older level, which ends before the primary has evicted the member. */
static void a_revocation_that_the_upgrade_interrupted_is_completed(void **state)
{
    setup(state);
    rig->primary = false;
    publish(&root, (struct pki_crl_plan){.number = 2, .revoked = &issuing});
    rig->propose_error = E_NO_QUORUM;
    IGNORE(load(COMPANY("crl_file = \"root.crl\";"))); /* This only reads the file. */
    struct anchor_record *anchor = &rig->config.anchors[0].record;
    rig->config.has_anchors = false;
    rig->config.anchor_count = 0;
    anchor->facts = (struct anchor_facts){};
    rig->state.policy.revision_count = 0;
    rig_apply_at(
        rig, CERT_BINDING_LEVEL - 1,
        &(struct command){.type = CMD_ANCHOR_SET, .time_ms = rig_wall(rig), .u.anchor_set.anchor = *anchor});
    assert_int_equal(rig_g1(rig)->members.count, 1);
    rig->propose_error = E_OK;
    rig->primary = true;
    rig_pass(rig, 2000);
    assert_evicted();
    assert_int_equal(events_since(KS_GM_CERT_REVOKED), 1);
    assert_int_equal(rig->applied[CMD_MEMBER_REVOKED], 0);
    teardown(state);
}

/* 0.4.0 stored and fingerprinted an anchor with its CRLs and without its intermediate CAs. */
static void an_unedited_file_does_not_conflict_with_a_base_of_level_4(void **state)
{
    (void)state;
    assert_ok(load(COMPANY(BOTH_CRLS)));
    struct anchor_record anchor = file->anchors[0].record;
    struct policy *local = policy_of_anchors(&anchor, 1), *merged;
    anchor.chain.len = 0;
    struct policy *cluster = policy_of_anchors(&anchor, 1);
    struct policy_text *conflicts;
    uint8_t *base;
    size_t len;
    assert_ok(policy_fingerprint(cluster, &base, &len));
    assert_ok(policy_crl_merge_edits((struct bytes){base, len}, local, cluster, &merged, &conflicts));
    assert_int_equal(conflicts->count, 0);
    assert_true(bytes_equal(merged->anchors[0].chain, pki_der(&issuing)));
    policy_free(merged);
    policy_free(cluster);
    policy_free(local);
    free(conflicts);
    free(base);
}

/* Turns the impostor into the issuing CA's new key. Its name has another ASN.1 string type. */
static void renew_issuing_key(void)
{
    X509_NAME *name = X509_NAME_new();
    assert_true(X509_NAME_add_entry_by_txt(name, "CN", V_ASN1_PRINTABLESTRING, (const uint8_t *)"issuing", -1,
                                           -1, 0) &&
                X509_set_subject_name(impostor.x509, name) &&
                X509_set_issuer_name(impostor.x509, X509_get_subject_name(root.x509)) &&
                X509_sign(impostor.x509, root.key, EVP_sha256()) > 0);
    X509_NAME_free(name);
    FILE *f = fopen("ca.pem", "a");
    assert_true(f != NULL && PEM_write_X509(f, impostor.x509));
    assert_int_equal(fclose(f), 0);
}

static void a_renewed_key_revokes_although_its_name_is_encoded_differently(void **state)
{
    (void)state;
    renew_issuing_key();
    publish(&impostor, (struct pki_crl_plan){.number = 2, .revoked = &branch});
    assert_ok(load(COMPANY(BOTH_CRLS)));
    assert_evicted();
}

static void the_crl_of_an_old_key_is_due_until_the_new_key_continues_it(void **state)
{
    (void)state;
    renew_issuing_key();
    publish(&issuing, (struct pki_crl_plan){.number = 2, .from_s = -30L * PKI_DAY_S, .others = 2});
    assert_int_equal(rename("issuing.crl", "old.crl"), 0);
    for (long shared = 0; shared < 2; shared++) {
        publish(&impostor, (struct pki_crl_plan){.number = 3 + shared, .others = shared});
        assert_ok(load(COMPANY("crl_file = [ \"old.crl\", \"issuing.crl\" ];")));
        assert_int_equal(core_crl_due_s(rig->core) > PKI_NOW_S, shared);
        assert_true(branch_registers());
    }
    publish(&impostor, (struct pki_crl_plan){.number = 5}); /* The shared entry has expired. */
    rig_pass(rig, 6000);
    assert_int_equal(committed_number("issuing"), 5);
    assert_true(core_crl_due_s(rig->core) > PKI_NOW_S);
}

static void a_second_root_key_must_be_configured_as_an_anchor(void **state)
{
    (void)state;
    uint8_t *der;
    pki_close(&impostor);
    pki_make_ca(&impostor, NULL, "root");
    struct bytes crl = pki_issue_crl(&impostor, (struct pki_crl_plan){.revoked = &issuing}, &der);
    FILE *f = fopen("new.pem", "w");
    assert_true(f != NULL && PEM_write_X509(f, impostor.x509) &&
                PEM_write(f, "X509 CRL", "", der, (long)crl.len));
    assert_int_equal(fclose(f), 0);
    OPENSSL_free(der);
    assert_err(load(COMPANY("crl_file = \"new.pem\";")), E_CONFIG); /* A download cannot introduce a key. */
    save_chain(&impostor);
    assert_err(load(COMPANY("")), E_CONFIG);
    assert_non_null(strstr(error.message, "list that key as a trust anchor too"));
    assert_ok(load(COMPANY("") ", \"new.pem\""));
    assert_evicted();
}

/* Each of these anchors trusts the issuing CA. Only the cluster has its CRL. */
static void a_revocation_survives_every_change_of_anchor(void **state)
{
    (void)state;
    static const char *const anchors[] = {COMPANY(""), "\"issuing.der\"", "\"old.pem\", \"root.der\""};
    char text[128];
    pki_close(&impostor);
    pki_make_ca(&impostor, NULL, "root"); /* the root's previous key */
    FILE *f = fopen("old.pem", "w");
    assert_true(f != NULL && PEM_write_X509(f, impostor.x509) && PEM_write_X509(f, root.x509) &&
                PEM_write_X509(f, issuing.x509));
    assert_int_equal(fclose(f), 0);
    save("root.der", pki_der(&root));
    save("issuing.der", pki_der(&issuing));
    publish(&issuing, (struct pki_crl_plan){.number = 2, .revoked = &branch});
    assert_ok(load(COMPANY(BOTH_CRLS)));
    for (const char *step = "1012120210"; *step != '\0'; step++) {
        snprintf(text, sizeof(text), "%s, \"partner.der\"", anchors[*step - '0']);
        assert_ok(load(text));
        assert_evicted();
        assert_int_equal(ks_anchor_find(&rig->state, "partner")->crl.len, 0);
    }
}

static void a_server_reports_that_its_own_certificate_is_revoked(void **state)
{
    (void)state;
    assert_int_equal(certificate_conditions(rig->core, NULL), 0);
    publish(&root, (struct pki_crl_plan){.number = 2, .revoked = &server_cert});
    assert_ok(load(COMPANY(BOTH_CRLS)));
    assert_int_equal(certificate_conditions(rig->core, NULL), CONDITION_BIT(CERTIFICATE_REJECTED));
}

/* An older bar does not record the CA's key, so it covers both. */
static void a_bar_spares_the_same_serial_number_of_another_ca_with_that_name(void **state)
{
    for (uint32_t level = CERT_BINDING_LEVEL - 1; level <= CERT_BINDING_LEVEL; level++) {
        setup(state);
        struct addr elsewhere = addr_v4(10, 1, 99, 6), barred = addr_v4(10, 1, 99, 5);
        struct identity other = identity_from_addr(&elsewhere);
        struct command bar = {.type = CMD_MEMBER_BARRED,
                              .time_ms = rig_wall(rig),
                              .u.member_barred = {rig_g1(rig)->record.id, identity_from_addr(&barred), ""}};
        struct x509_path path = {.until_s = PKI_NOW_S, .cas = {{.id = x509_ca_id_of(pki_der(&issuing))}}};
        struct ks_claim claim = {.identity = &other, .peer = &elsewhere, .proof = PROOF_CERT, .cert = &path};
        claim.mark = ks_group_member(rig_g1(rig), &bar.u.member_barred.identity)->record.proof_mark;
        rig_apply_at(rig, level, &bar);
        assert_true(bars_match(&rig->state, rig_g1(rig), &claim));
        path.cas[0].id = x509_ca_id_of(pki_der(&impostor));
        assert_int_equal(bars_match(&rig->state, rig_g1(rig), &claim), level < CERT_BINDING_LEVEL);
        teardown(state);
    }
}

static void a_certificate_with_too_many_names_is_refused(void **state)
{
    (void)state;
    char names[2048] = "IP:10.1.99.5";
    struct identity address = identity_from_addr(&(struct addr){AF_INET, {10, 1, 99, 5}});
    assert_true(x509_names_has(&ks_group_member(rig_g1(rig), &address)->record.path->names, &address));
    for (int i = 0; i < 41; i++)
        snprintf(names + strlen(names), sizeof(names) - strlen(names), ",DNS:router-%04d.example.net", i);
    pki_close(&branch);
    pki_make_end(&branch, &issuing, "P-256", names);
    assert_false(branch_registers());
    assert_int_equal(events_since(KS_GM_CERT_NAMES), 1);
}

static err_t probe_nothing(UNUSED void *context, UNUSED size_t probe, UNUSED const struct host_port *target,
                           UNUSED struct bytes notice)
{
    return E_IO;
}

static void a_restored_cluster_commits_its_crl_files_before_it_serves(UNUSED void **state)
{
    assert_ok(load(COMPANY(BOTH_CRLS)));
    struct fence_record record = {.since_ms = rig->state.cluster.time_ms + 1};
    struct store_txn *txn;
    bool rebuilt;
    record.backup_ms = record.since_ms;
    rig_kill_core(rig);
    assert_ok(disk_make_dir("store"));
    assert_ok(store_open(&rig->store, "store", &rebuilt));
    assert_ok(
        fence_notice_make(&record, (uint8_t[CLUSTER_ID_LEN]){9}, rig->state.cluster.cluster_id, NULL, NULL));
    assert_ok(store_begin_write(rig->store, &txn));
    fence_record_push(txn, &record, &rig->wrap, &rig->wrap, &rig->rng);
    assert_ok(store_commit(txn));
    publish(&issuing, (struct pki_crl_plan){.number = 2, .revoked = &branch});
    rig_open_core(rig);
    rig->core->ports.probe = probe_nothing;
    core_ready(rig->core, true);
    for (int step = 0; step < 100 && !group_is_serving(rig->core); step++) {
        rig->mono_ms += 100;
        rig_commit_all(rig, false);
        rig_run_jobs(rig);
        core_tick(rig->core);
    }
    assert_true(group_is_serving(rig->core));
    assert_int_equal(committed_number("issuing"), 2);
    store_close(rig->store);
    rig->store = NULL;
    rig->core->ports.store = NULL;
    assert_false(branch_registers());
}

/* Two CAs each have a crl_file and a file in the timer's directory. The model is the highest number that any
 * file held while there was a quorum. */
static void the_newest_crl_wins_in_any_order_of_files_reloads_and_outages(void **state)
{
    (void)state;
    static const char *const paths[] = {"root.crl", "issuing.crl", "crl/a.crl", "crl/b.crl"};
    long in_file[] = {1, 1, 1, 1}, newest[] = {1, 1}; /* 0: the file is damaged */
    unsigned seed = 58;
    assert_int_equal(mkdir("crl", 0700), 0);
    snprintf(rig->config.timer_dir, sizeof(rig->config.timer_dir), "%s", dir);
    assert_ok(load(COMPANY(BOTH_CRLS)));
    for (long step = 0; step < 120; step++) {
        size_t at = (size_t)rand_r(&seed) % ARRAY_LEN(paths);
        bool has_quorum = rand_r(&seed) % 4 != 0, is_damaged = false, is_newer = false;
        uint64_t revision = rig->state.policy.last;
        uint8_t *der;
        in_file[at] = rand_r(&seed) % 6 == 0 ? 0 : 1 + step / 2 + rand_r(&seed) % 10;
        struct bytes crl =
            pki_issue_crl(at % 2 == 0 ? &root : &issuing, (struct pki_crl_plan){.number = in_file[at]}, &der);
        save("next", in_file[at] != 0 ? crl : bytes_slice(crl, 0, (size_t)rand_r(&seed) % crl.len));
        assert_int_equal(rename("next", paths[at]), 0);
        OPENSSL_free(der);
        core_ready(rig->core, has_quorum && rig->core->ready);
        rig_pass(rig, 2000); /* The server reads the file before its quorum returns. */
        core_ready(rig->core, has_quorum);
        if (rand_r(&seed) % 3 == 0)
            assert_err(load(COMPANY(BOTH_CRLS)), in_file[0] != 0 && in_file[1] != 0 ? E_OK : E_CONFIG);
        rig_pass(rig, 6000);
        for (size_t i = 0; i < ARRAY_LEN(paths); i++) {
            is_damaged |= in_file[i] == 0;
            if (has_quorum && in_file[i] > newest[i % 2]) {
                newest[i % 2] = in_file[i];
                is_newer = true;
            }
        }
        assert_int_equal(committed_number("root"), newest[0]);
        assert_int_equal(committed_number("issuing"), newest[1]);
        assert_int_equal(rig->state.policy.last != revision, is_newer);
        assert_int_equal(crl_update_rejection(rig->core) != NULL, is_damaged);
        assert_int_equal(core_policy_differs(rig->core) + events_since(POLICY_REFUSED), 0);
    }
}

static void a_crl_is_committed_although_the_rest_of_the_file_is_refused(void **state)
{
    (void)state;
    publish(&issuing, (struct pki_crl_plan){.number = 2, .revoked = &branch});
    assert_err(load(COMPANY(BOTH_CRLS) ", { file = \"partner.der\"; keep_crl = true; }"), E_STALE);
    assert_int_equal(rig->state.anchor_count, 1);
    assert_evicted();
}

static void a_crl_is_never_rolled_back(void **state)
{
    (void)state;
    static const struct pki_crl_plan older[] = {
        {.number = 255, .from_s = 60}, /* The number decides, */
        {.from_s = -60},               /* then the date, */
        {.number = 256},               /* then the entries. */
    };
    publish(&issuing, (struct pki_crl_plan){.number = 256, .revoked = &branch});
    assert_ok(load(COMPANY(BOTH_CRLS)));
    for (size_t i = 0; i < ARRAY_LEN(older); i++) {
        publish(&issuing, older[i]);
        assert_ok(load(COMPANY(BOTH_CRLS)));
        assert_evicted();
        assert_int_equal(crl_update_rejection(rig->core) != NULL, older[i].from_s > 0);
    }
    assert_ok(load("{ name = \"renamed\"; file = \"ca.pem\"; " BOTH_CRLS " }"));
    assert_ok(load(COMPANY("crl_file = \"root.crl\";")));
    assert_ok(load(COMPANY("")));
    assert_ok(load(COMPANY("keep_crl = true;")));
    assert_evicted();
    publish(&issuing, (struct pki_crl_plan){.number = 257}); /* The CA releases a hold. */
    assert_ok(load(COMPANY(BOTH_CRLS)));
    assert_true(branch_registers());
}

static void crl_replaces_permits_one_rollback(void **state)
{
    (void)state;
    char id[ANCHOR_CRL_ID_MAX], anchors[256];
    publish(&issuing, (struct pki_crl_plan){.number = 9});
    assert_ok(load(COMPANY(BOTH_CRLS)));
    hex_text(id, ks_anchor_find(&rig->state, "company")->crl_digest, sizeof(id) / 2);
    snprintf(anchors, sizeof(anchors), COMPANY(BOTH_CRLS "crl_replaces = \"%s\";"), id);
    publish(&issuing, (struct pki_crl_plan){.number = 2});
    assert_ok(load(anchors));
    publish(&issuing, (struct pki_crl_plan){.number = 1});
    assert_ok(load(anchors));
    assert_int_equal(committed_number("issuing"), 2);
}

static void assert_rejected(const char *reason)
{
    assert_err(load(COMPANY(BOTH_CRLS)), E_CONFIG);
    if (strstr(error.message, reason) == NULL)
        fail_msg("expected \"%s\" in: %s", reason, error.message);
}

static void an_unusable_crl_is_rejected_with_the_reason(void **state)
{
    (void)state;
    publish(&issuing, (struct pki_crl_plan){.number = 2, .delta = true});
    assert_rejected("delta");
    publish(&impostor, (struct pki_crl_plan){.number = 2});
    assert_rejected("signature is invalid");
    save_chain(&impostor);
    assert_rejected("only its intermediate CAs may follow");
    save("ca.pem", pki_der(&root));
    assert_rejected("append its certificate");
}

static void a_server_starts_with_the_committed_crl_if_its_file_is_unusable(void **state)
{
    (void)state;
    save("issuing.crl", bytes_of_text("<html>404</html>"));
    assert_err(load_with(config_read_at_start, COMPANY(BOTH_CRLS)), E_CONFIG); /* first start */
    save("node.id", bytes_of_text("x"));
    assert_err(load_with(config_read_at_start, COMPANY(BOTH_CRLS)), E_STALE); /* no CRL to keep */
    publish(&issuing, (struct pki_crl_plan){.number = 2, .revoked = &branch});
    assert_ok(load(COMPANY(BOTH_CRLS)));
    assert_int_equal(unlink("issuing.crl"), 0);
    assert_rejected("cannot open");
    assert_ok(load_with(config_read_at_start, COMPANY(BOTH_CRLS)));
    assert_evicted();
}

static void the_expiry_of_intermediate_cas_members_and_crls_is_reported(void **state)
{
    (void)state;
    struct api_members members;
    const uint64_t expiry_s = PKI_NOW_S + (uint64_t)ISSUING_CA_DAYS * PKI_DAY_S;
    const long due_s = (long)(rig->state.cluster.time_ms / 1000) + 60;
    publish(&issuing, (struct pki_crl_plan){.number = 2, .from_s = due_s - PKI_NOW_S - 7L * PKI_DAY_S});
    assert_ok(load(COMPANY(BOTH_CRLS)));
    core_count_members(rig->core, &members);
    assert_int_equal(members.groups[0].cert_expires_s, expiry_s);
    assert_int_equal(core_trust_expires_s(rig->core), expiry_s);
    assert_int_equal(core_crl_due_s(rig->core), due_s);
    assert_int_equal(events_since(CRL_OVERDUE) + events_since(KS_GM_CERT_EXPIRES), 0);

    pki_close(&branch);
    pki_make(&branch, &issuing,
             &(struct pki_plan){.subject = "soon",
                                .key = "P-256",
                                .names = "IP:10.1.99.5",
                                .from_s = -PKI_DAY_S,
                                .until_s = PKI_DAY_S});
    assert_true(branch_registers());
    rig_pass(rig, 70000);
    assert_int_equal(events_since(CRL_OVERDUE), 1);
    assert_int_equal(events_since(KS_GM_CERT_EXPIRES), 1);
    rig_pass(rig, 900000); /* Health allows for the interval of the CRL timer. */
    assert_null(core_crl_overdue(rig->core));
    rig_pass(rig, 900000);
    assert_non_null(core_crl_overdue(rig->core));
}

static bool committed_crl_has_deltas(void)
{
    struct crl_index index;
    const struct anchor_record *anchor = &rig->state.anchors[0]->record;
    bool has_deltas = false;
    assert_ok(crl_index_init(&index, anchor->cert, anchor->crl));
    for (size_t i = 0; i < index.count; i++)
        has_deltas |= index.crls[i].has_deltas;
    crl_index_close(&index);
    return has_deltas;
}

/* Without the pointer, a CRL has the index that an older release makes of it. */
static void a_stored_crl_gains_its_pointer_to_deltas_and_keeps_it(void **state)
{
    (void)state;
    for (int step = 0; step < 3; step++) {
        publish(&issuing, (struct pki_crl_plan){.number = 1, .has_deltas = step == 1});
        assert_ok(load(COMPANY(BOTH_CRLS)));
        assert_int_equal(committed_crl_has_deltas(), step > 0);
    }
    publish(&issuing, (struct pki_crl_plan){.number = 2});
    assert_ok(load(COMPANY(BOTH_CRLS)));
    assert_false(committed_crl_has_deltas());
}

static void the_expiry_of_a_ca_in_the_server_chain_is_reported(void **state)
{
    (void)state;
    x509_own_free(rig->config.own);
    rig->config.own = pki_own(&branch, &issuing);
    assert_ok(load(COMPANY("")));
    assert_int_equal(core_trust_expires_s(rig->core), PKI_NOW_S + ISSUING_CA_DAYS * PKI_DAY_S);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_large_crl_of_an_intermediate_ca_evicts_only_who_is_listed),
        TEST(revoking_an_intermediate_ca_evicts_its_members),
        TEST(removing_an_anchor_evicts_its_members_and_renaming_it_does_not),
        cmocka_unit_test(the_upgrade_describes_anchors_without_a_policy_change),
        cmocka_unit_test(a_certificate_that_was_revoked_before_the_upgrade_stays_revoked),
        cmocka_unit_test(a_revocation_that_the_upgrade_interrupted_is_completed),
        TEST(an_unedited_file_does_not_conflict_with_a_base_of_level_4),
        TEST(a_renewed_key_revokes_although_its_name_is_encoded_differently),
        TEST(the_crl_of_an_old_key_is_due_until_the_new_key_continues_it),
        TEST(a_second_root_key_must_be_configured_as_an_anchor),
        TEST(a_revocation_survives_every_change_of_anchor),
        TEST(a_server_reports_that_its_own_certificate_is_revoked),
        cmocka_unit_test(a_bar_spares_the_same_serial_number_of_another_ca_with_that_name),
        TEST(a_certificate_with_too_many_names_is_refused),
        TEST(a_restored_cluster_commits_its_crl_files_before_it_serves),
        TEST(the_newest_crl_wins_in_any_order_of_files_reloads_and_outages),
        TEST(a_crl_is_committed_although_the_rest_of_the_file_is_refused),
        TEST(a_crl_is_never_rolled_back),
        TEST(crl_replaces_permits_one_rollback),
        TEST(an_unusable_crl_is_rejected_with_the_reason),
        TEST(a_server_starts_with_the_committed_crl_if_its_file_is_unusable),
        TEST(the_expiry_of_intermediate_cas_members_and_crls_is_reported),
        TEST(a_stored_crl_gains_its_pointer_to_deltas_and_keeps_it),
        TEST(the_expiry_of_a_ca_in_the_server_chain_is_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
