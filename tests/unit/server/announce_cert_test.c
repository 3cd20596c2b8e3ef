/* announce_cert_test.c - two clusters prove themselves to each other with certificates, and have no pre-shared key. */
#include "cluster/state/ks_anchor.h"
#include "cluster/state/ks_psk.h"
#include "tests/lib/pki.h"
#include "tests/unit/server/announce_pair.h"

static struct pki_cert company, foreign;

struct end {
    struct config_anchor anchor;
    struct pki_cert cert;
    struct x509_own *own;
};

/* The file names the company as authority; a certificate is shown for that address. */
static void prove(struct rig *rig, struct end *end, const struct pki_cert *authority, const char *address)
{
    const struct bytes cert = pki_der(&company), none = {0};
    struct anchor_record *record = &end->anchor.record;
    pki_make_end(&end->cert, authority, "P-256", address);
    end->own = pki_own(&end->cert, NULL);
    *record = (struct anchor_record){.name = "company", .cert = cert};
    assert_ok(hash_parts(HASH_SHA256, &cert, 1, record->fingerprint));
    assert_ok(hash_parts(HASH_SHA256, &none, 1, record->crl_digest));
    rig->config.own = end->own;
    rig->config.anchors = &end->anchor;
    rig->config.anchor_count = 1;
    rig->config.has_anchors = true;
    rig->config.psk_count = 0;
    core_configure(rig->core, &rig->config);
    rig_settle(rig);
    assert_non_null(ks_anchor_find(&rig->state, "company"));
    const struct addr here = HERE, there = THERE;
    assert_null(ks_psk_for_peer(&rig->state, &here));
    assert_null(ks_psk_for_peer(&rig->state, &there));
    rig_wire_clear(rig);
}

static struct pair *open_with_certificates(struct end ends[2], const struct pki_cert *authority_there,
                                           const char *there)
{
    struct pair *p = pair_open();
    prove(p->here, &ends[0], &company, "IP:10.1.14.7");
    prove(p->there, &ends[1], authority_there, there);
    pass(p, 100000);
    return p;
}

static void close_all(struct pair *p, struct end ends[2])
{
    pair_close(p);
    for (int i = 0; i < 2; i++) {
        x509_own_free(ends[i].own);
        pki_close(&ends[i].cert);
    }
}

static void certificates_will_do(void **state)
{
    (void)state;
    static struct end ends[2];
    struct api_announced seen[API_ANNOUNCED_MAX];
    struct pair *p = open_with_certificates(ends, &company, "IP:10.2.0.9");
    assert_int_equal(core_announced(p->here->core, seen), 1);
    assert_true(seen[0].ike && seen[0].status == COOP_ALIVE && seen[0].makes_keys);
    assert_true(knows(p->here, sent_on(p->there)) && knows(p->there, sent_on(p->here)));
    close_all(p, ends);
}

static void another_address_or_authority_will_not(void **state)
{
    (void)state;
    static struct end ends[2];
    struct api_announced seen[API_ANNOUNCED_MAX];
    for (int i = 0; i < 2; i++) {
        struct pair *p = open_with_certificates(ends, i == 0 ? &foreign : &company,
                                                i == 0 ? "IP:10.2.0.9" : "IP:10.2.0.8");
        assert_int_equal(core_announced(p->here->core, seen), 1);
        assert_true(!seen[0].heard && !seen[0].ike && !seen[0].makes_keys);
        close_all(p, ends);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(certificates_will_do),
        cmocka_unit_test(another_address_or_authority_will_not),
    };
    pki_make_ca(&company, NULL, "company");
    pki_make_ca(&foreign, NULL, "foreign");
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    pki_close(&company);
    pki_close(&foreign);
    return failed;
}
