/* certificate_status and the trust store, compared with OpenSSL on CAs whose names and serial numbers
 * collide.
 *
 * The trust store verifies a certificate at registration. certificate_status rechecks it later without
 * parsing: it compares the certificate's mark and path (its CAs) with each anchor's facts (anchor_facts.h).
 * An anchor stores either one CRL in DER, or an index: a compact list of what its CRLs revoke. */
#include "tests/lib/test.h"

#include "cluster/access/anchor_facts.h"
#include "cluster/access/certificate.h"
#include "proto/crypto/crl_index.h"
#include "storage/levels.h"
#include "tests/lib/pki.h"
#include "tests/unit/storage/random_record.h"

/* Each root issues two leaf certificates and an intermediate CA, which issues two more. */
enum { ROOTS = 3, LEAVES = 4, ROUNDS = 60 };

/* A family is a root CA and all certificates below it. The first two families have the same names and serial
 * numbers. renewed is a second certificate for the root's key. seen is the result of verifying each leaf. */
struct family {
    struct pki_cert root, renewed, ca, leaves[LEAVES];
    struct x509_seen seen[LEAVES];
};
static struct family families[ROOTS];
static const struct identity address = {ID_IPV4_ADDR, 4, {10, 1, 13, 2}};

/* What the operator has configured for one family. */
struct trust_config {
    bool trusted;
    const struct pki_cert *anchor;
    struct bytes crls[2]; /* of the root and of the intermediate CA, or empty */
    uint8_t *ders[2];
    struct crl_index index;
    struct anchor_record record;
    uint8_t marks_buffer[PKI_CRL_MAX];
};

static void sign_as(struct pki_cert *cert, const struct pki_cert *issuer, long serial)
{
    assert_true(ASN1_INTEGER_set(X509_get_serialNumber(cert->x509), serial));
    assert_true(X509_sign(cert->x509, issuer->key, EVP_sha256()) > 0);
    pki_encode(cert);
}

static err_t verify(const struct x509_trust *trust, const struct pki_cert *leaf, const struct pki_cert *ca,
                    struct x509_seen *seen)
{
    struct verify_key *key = NULL;
    struct x509_claim claim = {.certs = {pki_der(leaf), pki_der(ca)}, .count = 2, .id = &address};
    err_t err = x509_verify_seen(trust, &claim, PKI_NOW_S, &key, seen);
    verify_key_free(key);
    return err;
}

static int make_families(void **state)
{
    (void)state;
    for (struct family *f = families; f < families + ROOTS; f++) {
        const char *name = f < families + 2 ? "Root" : "Other";
        pki_make_ca(&f->root, NULL, name);
        pki_make_ca(&f->renewed, NULL, name);
        assert_true(X509_set_pubkey(f->renewed.x509, f->root.key));
        sign_as(&f->renewed, &f->root, 99);
        pki_make_ca(&f->ca, &f->root, "Issuing");
        sign_as(&f->ca, &f->root, 3);
        struct x509_trust *trust = pki_trust(&f->root);
        for (int i = 0; i < LEAVES; i++) {
            const struct pki_cert *issuer = i < 2 ? &f->root : &f->ca;
            pki_make_end(&f->leaves[i], issuer, "P-256", "IP:10.1.13.2");
            sign_as(&f->leaves[i], issuer, 1 + i % 2);
            assert_ok(verify(trust, &f->leaves[i], &f->ca, &f->seen[i]));
        }
        x509_trust_free(trust);
    }
    return 0;
}

static int free_families(void **state)
{
    (void)state;
    for (struct family *f = families; f < families + ROOTS; f++) {
        pki_close(&f->root);
        pki_close(&f->renewed);
        pki_close(&f->ca);
        for (int i = 0; i < LEAVES; i++)
            pki_close(&f->leaves[i]);
    }
    return 0;
}

/* legacy_index: the CRL index was stored by an older release, which did not record the issuers of its
 * CRLs. */
static void store_anchor(struct trust_config *c, const struct family *f, bool as_der, bool legacy_index)
{
    char issuer[X509_TEXT_MAX];
    struct bytes certs[] = {pki_der(c->anchor), pki_der(&f->ca)};
    for (int i = 0; i < 2; i++)
        if (c->crls[i].len > 0)
            assert_ok(crl_index_add(&c->index, &(struct crl_issuers){certs, 2, 2}, c->crls[i], issuer));
    c->record.cert = certs[0];
    c->record.crl = as_der ? c->crls[0] : (struct bytes){c->index.data, c->index.len};
    if (!as_der && !legacy_index)
        memcpy(c->record.facts.crl_issuers, c->index.issuers, sizeof(c->index.issuers));
    anchor_facts_derive(&c->record, c->marks_buffer);
}

static void draw_trust_config(struct draw *d, const struct family *f, bool legacy_index,
                              struct trust_config *c)
{
    const struct pki_cert *by_root[] = {NULL, &f->leaves[0], &f->leaves[1], &f->ca};
    const struct pki_cert *by_ca[] = {NULL, &f->leaves[2], &f->leaves[3]};
    *c = (struct trust_config){.trusted = draw_below(d, 4) != 0,
                               .anchor = draw_below(d, 2) ? &f->root : &f->renewed};
    if (!c->trusted)
        return;
    struct pki_crl_plan plan = {.others = draw_below(d, 9), .revoked = by_root[draw_below(d, 4)]};
    if (draw_below(d, 4) != 0)
        c->crls[0] = pki_issue_crl(&f->root, plan, &c->ders[0]);
    plan.revoked = by_ca[draw_below(d, 3)];
    if (draw_below(d, 2) != 0)
        c->crls[1] = pki_issue_crl(&f->ca, plan, &c->ders[1]);
    store_anchor(c, f, c->crls[1].len == 0 && draw_below(d, 2) == 0, legacy_index);
}

static int allow_missing_crl(int good, X509_STORE_CTX *context)
{
    return good || X509_STORE_CTX_get_error(context) == X509_V_ERR_UNABLE_TO_GET_CRL;
}

/* OpenSSL sees only the certificate's own family, so it cannot confuse two CAs. */
static enum denial openssl_status(const struct family *f, const struct trust_config *c, X509 *leaf)
{
    X509_STORE *store = X509_STORE_new();
    X509_STORE_CTX *context = X509_STORE_CTX_new();
    STACK_OF(X509) *presented = sk_X509_new_null();
    assert_true(sk_X509_push(presented, f->ca.x509) > 0);
    assert_true(!c->trusted || X509_STORE_add_cert(store, c->anchor->x509));
    for (int i = 0; i < 2; i++) {
        const uint8_t *at = c->crls[i].data;
        X509_CRL *crl = at != NULL ? d2i_X509_CRL(NULL, &at, (long)c->crls[i].len) : NULL;
        assert_true(crl == NULL || X509_STORE_add_crl(store, crl));
        X509_CRL_free(crl);
    }
    assert_true(X509_STORE_CTX_init(context, store, leaf, presented));
    X509_STORE_CTX_set_flags(context, X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL);
    X509_STORE_CTX_set_time(context, 0, PKI_NOW_S);
    X509_STORE_CTX_set_verify_cb(context, allow_missing_crl);
    enum denial status = DENIAL_NONE;
    if (X509_verify_cert(context) != 1)
        status = X509_STORE_CTX_get_error(context) == X509_V_ERR_CERT_REVOKED ? DENIAL_CERTIFICATE_REVOKED
                                                                              : DENIAL_CERTIFICATE_UNTRUSTED;
    X509_STORE_CTX_free(context);
    X509_STORE_free(store);
    sk_X509_free(presented);
    return status;
}

/* gm-agent loads DER CRLs, and key servers mostly load indexes. */
static struct x509_trust *open_trust(const struct trust_config *configs, bool as_der)
{
    struct x509_trust *trust = NULL;
    assert_ok(x509_trust_open(&trust));
    for (const struct trust_config *c = configs; c < configs + ROOTS; c++)
        if (c->trusted)
            assert_ok(x509_trust_add(trust, pki_der(c->anchor)));
    for (const struct trust_config *c = configs; c < configs + ROOTS; c++) {
        if (!as_der)
            assert_ok(x509_trust_add_index(trust, c->record.facts.ca_id, &c->index));
        for (int i = 0; i < 2 && as_der; i++)
            if (c->crls[i].len > 0)
                assert_ok(x509_trust_add_crl(trust, c->crls[i]));
    }
    return trust;
}

static void compare_with_openssl(const struct trust_config *configs, bool legacy_index, bool as_der,
                                 unsigned *outcomes)
{
    static const err_t errors[] = {[DENIAL_NONE] = E_OK,
                                   [DENIAL_CERTIFICATE_REVOKED] = E_CERT_REVOKED,
                                   [DENIAL_CERTIFICATE_UNTRUSTED] = E_CERT_UNKNOWN_CA};
    const struct anchor_record *anchors[ROOTS];
    struct x509_trust *trust = open_trust(configs, as_der);
    struct x509_seen again;
    size_t count = 0;
    for (int i = 0; i < ROOTS; i++)
        if (configs[i].trusted)
            anchors[count++] = &configs[i].record;
    for (int n = 0; n < ROOTS * LEAVES; n++) {
        const struct family *f = &families[n / LEAVES];
        const struct x509_seen *seen = &f->seen[n % LEAVES];
        enum denial want = openssl_status(f, &configs[n / LEAVES], f->leaves[n % LEAVES].x509);
        enum denial got = certificate_status(anchors, count, seen->mark, &seen->path, CLUSTER_LEVEL);
        outcomes[want]++;
        assert_int_equal(verify(trust, &f->leaves[n % LEAVES], &f->ca, &again), errors[want]);
        /* A legacy index does not identify the key of an intermediate CA, so its CRL applies by name. */
        if (!legacy_index || n % LEAVES < 2 || got != DENIAL_CERTIFICATE_REVOKED)
            assert_int_equal(got, want);
        /* A member that registered at level 2 has only a mark. */
        if (want == DENIAL_CERTIFICATE_REVOKED && n % LEAVES < 2)
            assert_int_equal(certificate_status(anchors, count, seen->mark, NULL, CLUSTER_LEVEL),
                             DENIAL_CERTIFICATE_REVOKED);
    }
    x509_trust_free(trust);
}

static void every_decision_agrees_with_openssl(void **state)
{
    (void)state;
    static struct trust_config configs[ROOTS];
    unsigned outcomes[DENIAL_CERTIFICATE_UNTRUSTED + 1] = {0};
    struct draw d;
    draw_init(&d, 37);
    for (int round = 0; round < ROUNDS; round++) {
        bool legacy_index = round % 3 == 0;
        for (int i = 0; i < ROOTS; i++)
            draw_trust_config(&d, &families[i], legacy_index, &configs[i]);
        compare_with_openssl(configs, legacy_index, round % 2 == 0, outcomes);
        for (int i = 0; i < ROOTS; i++) {
            crl_index_close(&configs[i].index);
            OPENSSL_free(configs[i].ders[0]);
            OPENSSL_free(configs[i].ders[1]);
        }
    }
    assert_true(outcomes[DENIAL_NONE] >= ROUNDS);
    assert_true(outcomes[DENIAL_CERTIFICATE_REVOKED] >= ROUNDS);
    assert_true(outcomes[DENIAL_CERTIFICATE_UNTRUSTED] >= ROUNDS);
}

static void an_anchor_without_facts_evicts_nobody(void **state)
{
    (void)state;
    const struct x509_seen *seen = &families[0].seen[0];
    struct anchor_record other = {.cert = pki_der(&families[2].root)};
    const struct anchor_record *anchors[] = {&other};
    assert_int_equal(certificate_status(anchors, 1, seen->mark, &seen->path, CLUSTER_LEVEL), DENIAL_NONE);
    anchor_facts_derive(&other, NULL);
    assert_int_equal(certificate_status(anchors, 1, seen->mark, &seen->path, CLUSTER_LEVEL),
                     DENIAL_CERTIFICATE_UNTRUSTED);
}

static void a_member_that_presents_an_anchor_depends_on_that_anchor(void **state)
{
    (void)state;
    struct pki_cert own;
    struct x509_seen seen;
    pki_make(&own, NULL,
             &(struct pki_plan){
                 .subject = "own", .key = "P-256", .names = "IP:10.1.13.2", .constraints = "CA:TRUE"});
    struct x509_trust *trust = pki_trust(&own);
    assert_ok(verify(trust, &own, &families[0].ca, &seen));
    struct anchor_record other = {.cert = pki_der(&families[0].root)}, pinned = {.cert = pki_der(&own)};
    const struct anchor_record *anchors[] = {&other, &pinned};
    anchor_facts_derive(&other, NULL);
    anchor_facts_derive(&pinned, NULL);
    assert_int_equal(certificate_status(anchors, 2, seen.mark, &seen.path, CLUSTER_LEVEL), DENIAL_NONE);
    assert_int_equal(certificate_status(anchors, 1, seen.mark, &seen.path, CLUSTER_LEVEL),
                     DENIAL_CERTIFICATE_UNTRUSTED);
    x509_trust_free(trust);
    pki_close(&own);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_decision_agrees_with_openssl),
        cmocka_unit_test(an_anchor_without_facts_evicts_nobody),
        cmocka_unit_test(a_member_that_presents_an_anchor_depends_on_that_anchor),
    };
    return cmocka_run_group_tests(tests, make_families, free_families);
}
