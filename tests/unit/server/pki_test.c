/* pki_test.c - random PKIs (pki_model.h), from ksd.conf to registrations, previews and evictions. An agent's
 * trust store gets the same files, and OpenSSL's extended CRL verification checks the model itself.
 * PKI_SEEDS sets the number of seeds, and prints each model. */
#include <openssl/pem.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/access/access.h"
#include "cluster/access/certificate.h"
#include "cluster/keys/holders.h"
#include "cluster/policy/policy_preview.h"
#include "server/group/group.h"
#include "server/policy/policy_load.h"
#include "tests/lib/pki.h"
#include "tests/unit/server/member.h"
#include "tests/unit/server/pki_model.h"

/* With sanitizers, a seed takes over a second, mostly in OpenSSL's certificate decoder. */
enum { SEEDS = QUORATE_SANITIZED ? 15 : 60, TEXT_MAX = 32 };

static struct pki_cert keys[CA_KEYS + 1], server_ca, server_cert;
static struct x509_trust *server_trust;
static char dir[] = "/tmp/ksd-pki-XXXXXX";
static struct {
    unsigned by_other_key, namesakes, by_configured_ca, former, by_openssl;
} covered;

struct run {
    unsigned seed;
    struct draw draw;
    struct model model;
    X509 *certs[CERTS];
    struct bytes ders[CERTS];
    X509_CRL *crls[CA_KEYS];
    struct rig *rig;
    struct ksd_config *file;
    struct x509_seen seen[CERTS]; /* as recorded at the registration */
    unsigned replaced;            /* the former holders */
};

#define EXPECT(run, member, condition)                                                                       \
    do {                                                                                                     \
        if (!(condition))                                                                                    \
            fail_msg("seed %u, certificate %d: %s", (run)->seed, member, #condition);                        \
    } while (0)

/* ---- Real certificates and files ---- */

/* Two certificates share an address, so the second makes the first a former holder. */
static struct addr address_of(int member)
{
    return addr_v4(10, 1, 99, (uint8_t)(1 + member / 2));
}

static void make_certificate(struct run *r, int n)
{
    const struct model_cert *c = &r->model.certs[n];
    char names[TEXT_MAX];
    uint8_t *der = NULL;
    X509 *cert = r->certs[n] = X509_new(), *issuer = keys[c->signer].x509;
    assert_true(X509_set_version(cert, 2) && ASN1_INTEGER_set(X509_get_serialNumber(cert), c->serial) &&
                X509_set_subject_name(cert, X509_get_subject_name(keys[c->key].x509)) &&
                X509_set_issuer_name(cert, X509_get_subject_name(issuer)) &&
                X509_set_pubkey(cert, keys[c->key].key) &&
                ASN1_TIME_set(X509_getm_notBefore(cert), PKI_NOW_S - 9 * PKI_DAY_S) &&
                ASN1_TIME_set(X509_getm_notAfter(cert), PKI_NOW_S + (c->is_expired ? -2 : 99) * PKI_DAY_S));
    snprintf(names, sizeof(names), "IP:10.1.99.%d", 1 + n / 2);
    pki_extend(cert, issuer, NID_subject_alt_name, c->key == MEMBER_KEY ? names : NULL);
    pki_extend(cert, issuer, NID_basic_constraints, c->key != MEMBER_KEY ? "critical,CA:TRUE" : NULL);
    pki_extend(cert, issuer, NID_subject_key_identifier, r->model.has_key_ids ? "hash" : NULL);
    pki_extend(cert, issuer, NID_authority_key_identifier, r->model.has_key_ids ? "keyid:always" : NULL);
    assert_true(X509_sign(cert, keys[c->signer].key, EVP_sha256()) > 0);
    r->ders[n].len = (size_t)i2d_X509(cert, &der);
    r->ders[n].data = der;
}

static void make_crl(struct run *r, int key)
{
    X509_CRL *crl = X509_CRL_new();
    ASN1_INTEGER *number = ASN1_INTEGER_new();
    ASN1_TIME *time = ASN1_TIME_set(NULL, PKI_NOW_S - 2 * PKI_DAY_S);
    AUTHORITY_KEYID id = {X509_get_ext_d2i(keys[key].x509, NID_subject_key_identifier, NULL, NULL), NULL,
                          NULL};
    assert_true(X509_CRL_set_version(crl, 1) && X509_CRL_set1_lastUpdate(crl, time) &&
                X509_CRL_set_issuer_name(crl, X509_get_subject_name(keys[key].x509)));
    assert_true(key % 2 == 1 || X509_CRL_set1_nextUpdate(crl, time)); /* An old key's CRL is overdue. */
    assert_true(!r->model.has_key_ids || X509_CRL_add1_ext_i2d(crl, NID_authority_key_identifier, &id, 0, 0));
    EACH (serial, r->model.serials[key]) {
        X509_REVOKED *entry = X509_REVOKED_new();
        assert_true(ASN1_INTEGER_set(number, serial) && X509_REVOKED_set_serialNumber(entry, number) &&
                    X509_REVOKED_set_revocationDate(entry, time) && X509_CRL_add0_revoked(crl, entry));
    }
    assert_true(X509_CRL_sign(crl, keys[key].key, EVP_sha256()) > 0);
    r->crls[key] = X509_CRL_dup(crl); /* OpenSSL reads the extensions only when it decodes a CRL. */
    X509_CRL_free(crl);
    ASN1_OCTET_STRING_free(id.keyid);
    ASN1_INTEGER_free(number);
    ASN1_TIME_free(time);
}

static int take_any(struct run *r, unsigned *set)
{
    int n = draw_from(&r->draw, *set);
    *set &= ~ONE(n);
    return n;
}

static void write_files(struct run *r, int anchor)
{
    char name[TEXT_MAX];
    snprintf(name, sizeof(name), "%d.pem", anchor);
    FILE *f = fopen(name, "w");
    assert_true(f != NULL && PEM_write_X509(f, r->certs[anchor]));
    for (unsigned left = r->model.certs[anchor].file & ~ONE(anchor); left != 0;)
        assert_true(PEM_write_X509(f, r->certs[take_any(r, &left)]));
    snprintf(name, sizeof(name), "%d.crl", anchor);
    f = freopen(name, "w", f);
    for (unsigned left = r->model.certs[anchor].crls; left != 0;)
        assert_true(PEM_write_X509_CRL(f, r->crls[take_any(r, &left)]));
    assert_int_equal(fclose(f), 0);
}

static struct ksd_config *read_config(struct run *r, bool has_crls)
{
    struct ksd_config *config = NULL;
    struct conf_error error;
    FILE *f = fopen("ksd.conf", "w");
    assert_non_null(f);
    fprintf(f, "node = { listen = \"10.1.11.2\"; data_dir = \"%s\"; }; trust_anchors = (", dir);
    for (unsigned left = r->model.anchors; left != 0;) {
        int n = take_any(r, &left);
        fprintf(f, "{ file = \"%d.pem\";", n);
        if (has_crls && r->model.certs[n].crls != 0)
            fprintf(f, "crl_file = \"%d.crl\";", n);
        fputs(left != 0 ? "}," : "});", f);
    }
    assert_int_equal(fclose(f), 0);
    if (config_read(&config, "ksd.conf", &error) != E_OK)
        fail_msg("seed %u: %s", r->seed, error.message);
    return config;
}

static struct x509_own *own_of(struct run *r, int member)
{
    struct x509_own *own = NULL;
    struct bytes chain[X509_CHAIN_MAX] = {r->ders[member]};
    size_t count = 1;
    for (unsigned left = r->model.certs[member].sends; left != 0;)
        chain[count++] = r->ders[take_any(r, &left)];
    assert_ok(
        x509_own_open(chain, count, (struct bytes){keys[MEMBER_KEY].pkcs8, keys[MEMBER_KEY].key_len}, &own));
    return own;
}

/* ---- Validation ---- */

static void check_trust(struct run *r, const struct x509_trust *trust, const struct model_view *view)
{
    EACH (n, r->model.members) {
        const struct model_cert *c = &r->model.certs[n];
        char reason[X509_REASON_MAX], missing[TEXT_MAX];
        struct x509_own *own = own_of(r, n);
        err_t err = x509_verify_own(trust, own, PKI_NOW_S, NULL, reason), expected = model_verdict(view, n);
        if (err != expected)
            fail_msg("seed %u, certificate %d: %s; expected: %s", r->seed, n, reason, err_text(expected));
        snprintf(missing, sizeof(missing), "CA CN=Tier %d", tier_of(c->signer));
        if ((keys_of(&r->model, view->known | c->sends) & ONE(c->signer)) == 0)
            EXPECT(r, n, strstr(reason, missing) != NULL);
        x509_own_free(own);
    }
}

/* An agent trusts every certificate in its files. */
static void check_agent(struct run *r, struct model_view view)
{
    struct x509_trust *trust = NULL;
    unsigned crls = 0;
    assert_ok(x509_trust_open(&trust));
    for (unsigned files = r->model.anchors; files != 0;) {
        int anchor = take_any(r, &files);
        for (unsigned left = r->model.certs[anchor].file; left != 0;)
            assert_ok(x509_trust_add_from(trust, r->ders[take_any(r, &left)], (size_t)anchor + 1));
        crls |= r->model.certs[anchor].crls;
    }
    EACH (key, crls) {
        uint8_t *der = NULL;
        size_t len = (size_t)i2d_X509_CRL(r->crls[key], &der);
        assert_ok(x509_trust_add_crl(trust, (struct bytes){der, len}));
        OPENSSL_free(der);
    }
    view.anchors = view.known;
    check_trust(r, trust, &view);
    x509_trust_free(trust);
}

static int allow_missing_or_overdue_crl(int good, X509_STORE_CTX *context)
{
    int error = X509_STORE_CTX_get_error(context);
    return good || error == X509_V_ERR_UNABLE_TO_GET_CRL || error == X509_V_ERR_CRL_HAS_EXPIRED;
}

/* Whether OpenSSL finds the certificate itself on that CRL, if it trusts all roots that are anchors. */
static bool openssl_revokes(const struct run *r, const struct model_view *view, int cert, X509_CRL *crl)
{
    X509_STORE *store = X509_STORE_new();
    X509_STORE_CTX *context = X509_STORE_CTX_new();
    STACK_OF(X509) *others = sk_X509_new_null();
    EACH (n, view->known) {
        if (r->model.certs[n].key == r->model.certs[n].signer && (view->anchors & ONE(n)) != 0)
            assert_true(X509_STORE_add_cert(store, r->certs[n]));
        else if (!r->model.certs[n].is_expired)
            assert_true(sk_X509_push(others, r->certs[n]) > 0);
    }
    assert_true(X509_STORE_add_crl(store, crl) &&
                X509_STORE_CTX_init(context, store, r->certs[cert], others));
    X509_STORE_CTX_set_flags(context, X509_V_FLAG_CRL_CHECK | X509_V_FLAG_EXTENDED_CRL_SUPPORT);
    X509_STORE_CTX_set_time(context, 0, PKI_NOW_S);
    X509_STORE_CTX_set_verify_cb(context, allow_missing_or_overdue_crl);
    bool revokes =
        X509_verify_cert(context) != 1 && X509_STORE_CTX_get_error(context) == X509_V_ERR_CERT_REVOKED;
    X509_STORE_CTX_free(context);
    X509_STORE_free(store);
    sk_X509_free(others);
    ERR_clear_error();
    return revokes;
}

/* The model revokes whatever OpenSSL does. They must agree where RFC 5280 decides alone: under a single
 * anchor with one key, and without expired certificates. */
static void check_model(const struct run *r, const struct model_view *view, int cert)
{
    const struct model *m = &r->model;
    int signer = m->certs[cert].signer;
    unsigned pki = model_pki(view, signer), crls = 0, tops = 0;
    bool is_plain = true, revokes = false;
    if (!m->has_key_ids)
        return; /* OpenSSL would take the first CA of that name for the issuer. */
    EACH (n, view->known) {
        const struct model_cert *c = &m->certs[n];
        crls |= c->crls;
        if ((pki & ONE(c->key)) == 0)
            continue;
        tops += tier_of(c->key) == 0;
        is_plain &= !c->is_expired && (c->file == 0 || tier_of(c->key) == 0);
    }
    EACH (key, crls) {
        revokes |= tier_of(key) == tier_of(signer) && openssl_revokes(r, view, cert, r->crls[key]);
    }
    if (revokes || (is_plain && tops == 1))
        EXPECT(r, cert, revokes == model_is_listed(view, cert, pki));
    covered.by_openssl += revokes && !model_is_listed(view, cert, 0);
}

/* ---- The key server ---- */

static void reload(struct run *r, struct ksd_config *file)
{
    config_free(r->file);
    r->file = file;
    r->rig->config.anchors = file->anchors;
    r->rig->config.anchor_count = file->anchor_count;
    r->rig->config.has_anchors = true;
    core_configure(r->rig->core, &r->rig->config);
    rig_pass(r->rig, 2000);
}

static bool registers(struct run *r, int member)
{
    struct rig_member m = {.at = {address_of(member), GDOI_PORT}};
    assert_ok(ike_policy_add(&m.policy, "aes256-sha256-ecp256"));
    m.policy.lifetime_s = 1200;
    struct mm_params params = {.policy = &m.policy,
                               .own = own_of(r, member),
                               .trust = server_trust,
                               .local_id = identity_from_addr(&m.at.addr),
                               .doi = DOI_GDOI,
                               .rng = &r->rig->rng};
    assert_ok(main_mode_initiator_init(&m.mm, &params));
    x509_own_free(params.own);
    rig_wire_clear(r->rig);
    bool registered = member_phase1(r->rig, &m) == E_OK && member_pull(r->rig, &m, 3333) == E_OK;
    member_close(&m);
    if (registered) {
        const struct member_record *record = &ks_group_member(rig_g1(r->rig), &params.local_id)->record;
        r->seen[member].mark = record->proof_mark;
        memcpy(&r->seen[member].path, record->path, x509_path_size(record->path));
        r->replaced |= member % 2 == 1 && r->seen[member - 1].mark != 0 ? ONE(member - 1) : 0;
    }
    return registered;
}

static unsigned holder_set(const struct run *r, uint64_t mark, const struct x509_path *path)
{
    EACH (n, r->model.members) {
        if (r->seen[n].mark == mark && r->seen[n].path.cas[0].id == path->cas[0].id)
            return ONE(n);
    }
    return 0;
}

static unsigned holders_of(const struct run *r)
{
    const struct ks_member *member;
    const struct ks_holder *former;
    unsigned holders = 0;
    for (size_t at = 0; (member = map_next(&rig_g1(r->rig)->members, &at)) != NULL;)
        holders |= holder_set(r, member->record.proof_mark, member->record.path);
    for (size_t at = 0; (former = map_next(&rig_g1(r->rig)->former, &at)) != NULL;)
        holders |= holder_set(r, former->record.proof_mark, former->record.path);
    /* A reset forgets all former holders, so only the access decision shows which of them had caused it. */
    const struct access_view view = access_view_of(&r->rig->state, rig_g1(r->rig));
    EACH (n, rig_g1(r->rig)->keys.requests[REQUEST_RESET] != 0 ? r->replaced : 0) {
        if (certificate_status(view.anchors, view.anchor_count, r->seen[n].mark, &r->seen[n].path,
                               view.state->level) == DENIAL_NONE)
            holders |= ONE(n);
    }
    return holders;
}

static void count_eviction(void *context, const struct policy_eviction *eviction)
{
    ++*(int *)context;
    covered.former += eviction->is_former;
}

static void preview_and_load_crls(struct run *r)
{
    struct ksd_config *file = read_config(r, true);
    struct policy *policy = NULL;
    char why[POLICY_TEXT_MAX];
    int previewed = 0;
    unsigned before = holders_of(r);
    assert_ok(policy_load_config(r->rig->core, file, SIZE_MAX, &policy, why));
    policy_preview(&r->rig->state, policy, rig_wall(r->rig), count_eviction, &previewed);
    policy_free(policy);
    reload(r, file);
    EXPECT(r, -1, previewed == __builtin_popcount(before & ~holders_of(r)));
}

static void check_server(struct run *r, const struct model_view *final)
{
    const struct model_view bare = {&r->model, final->anchors, final->anchors, false};
    struct model_view first = {&r->model, final->anchors, final->known, false};
    unsigned admitted = 0;
    r->rig = rig_ready();
    r->rig->config.own = pki_own(&server_cert, NULL);
    reload(r, read_config(r, false));
    EACH (n, r->model.members) {
        bool is_valid = model_verdict(&first, n) == E_OK;
        EXPECT(r, n, registers(r, n) == is_valid);
        admitted |= is_valid ? ONE(n) : 0;
        covered.by_configured_ca += is_valid && model_verdict(&bare, n) != E_OK;
    }
    EXPECT(r, -1, holders_of(r) == admitted);
    preview_and_load_crls(r);
    first.has_crls = true;
    /* A holder is judged by the path with which it registered, which may be any of the valid ones. */
    EACH (n, admitted) {
        bool holds = (holders_of(r) & ONE(n)) != 0;
        EXPECT(r, n, !holds || model_verdict(final, n) == E_OK);
        EXPECT(r, n, holds || ((model_outcomes(final, n) | model_outcomes(&first, n)) & PATH_REVOKED) != 0);
        if (model_is_listed(final, n, ~0U) && !model_is_listed(final, n, 0))
            ++*(holds ? &covered.namesakes : &covered.by_other_key);
    }
    EXPECT(r, -1, (rig_g1(r->rig)->keys.requests[REQUEST_RESET] != 0) == (holders_of(r) != admitted));
    check_trust(r, trust_find(r->rig->core), final);
    struct x509_own *own = r->rig->config.own;
    rig_free(r->rig);
    x509_own_free(own);
    config_free(r->file);
}

static void print_model(const struct model *m)
{
    for (const struct model_cert *c = m->certs; c < m->certs + m->count; c++)
        print_message(
            "%td: key %d, signer %d, serial %d, expired %d, sends %#x, file %#x, CRLs %#x, lists %#x\n",
            c - m->certs, c->key, c->signer, c->serial, c->is_expired, c->sends, c->file, c->crls,
            c->key != MEMBER_KEY ? m->serials[c->key] : 0);
}

static void run_seed(unsigned seed)
{
    struct run r = {.seed = seed};
    draw_init(&r.draw, seed);
    model_draw(&r.draw, &r.model);
    if (getenv("PKI_SEEDS") != NULL)
        print_model(&r.model);
    struct model_view view = {&r.model, r.model.anchors, .has_crls = true};
    for (int n = 0; n < r.model.count; n++)
        make_certificate(&r, n);
    for (int key = 0; key < CA_KEYS; key++)
        make_crl(&r, key);
    EACH (n, r.model.anchors) {
        write_files(&r, n);
        view.known |= r.model.certs[n].file;
    }
    for (int n = 0; n < r.model.count; n++)
        if (r.model.certs[n].key == MEMBER_KEY || tier_of(r.model.certs[n].key) > 0)
            check_model(&r, &view, n);
    check_agent(&r, view);
    check_server(&r, &view);
    for (int n = 0; n < r.model.count; n++) {
        X509_free(r.certs[n]);
        OPENSSL_free((void *)(uintptr_t)r.ders[n].data);
    }
    for (int key = 0; key < CA_KEYS; key++)
        X509_CRL_free(r.crls[key]);
}

static void servers_and_agents_agree_with_the_model(void **state)
{
    (void)state;
    const char *seeds = getenv("PKI_SEEDS");
    for (unsigned seed = 1; seed <= (seeds != NULL ? strtoul(seeds, NULL, 10) : SEEDS); seed++)
        run_seed(seed);
    assert_true(covered.by_other_key > 0 && covered.namesakes > 0 && covered.by_configured_ca > 0);
    assert_true(covered.former > 0 && covered.by_openssl > 0);
}

static int setup(void **state)
{
    (void)state;
    char name[TEXT_MAX];
    assert_true(mkdtemp(dir) != NULL && chdir(dir) == 0);
    umask(077);
    for (int key = 0; key <= CA_KEYS; key++) {
        snprintf(name, sizeof(name), "Tier %d", tier_of(key));
        pki_make_ca(&keys[key], NULL, key == MEMBER_KEY ? "member" : name);
        pki_extend(keys[key].x509, keys[key].x509, NID_subject_key_identifier, "hash");
    }
    pki_make_ca(&server_ca, NULL, "servers");
    pki_make_end(&server_cert, &server_ca, "P-256", "IP:10.1.11.2");
    server_trust = pki_trust(&server_ca);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    for (int key = 0; key <= CA_KEYS; key++)
        pki_close(&keys[key]);
    pki_close(&server_ca);
    pki_close(&server_cert);
    x509_trust_free(server_trust);
    assert_int_equal(chdir("/"), 0);
    test_remove_tree(dir);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(servers_and_agents_agree_with_the_model)};
    return cmocka_run_group_tests(tests, setup, teardown);
}
