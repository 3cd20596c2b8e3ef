/* Members that were let in by a certificate, and a list that comes later. */
#include "tests/lib/test.h"

#include "proto/crypto/crl_index.h"
#include "tests/lib/pki.h"

/* Its certificate is no longer shown by then. */
static void who_was_let_in_before_is_known_by_a_mark(void **state)
{
    (void)state;
    uint8_t der[PKI_CRL_MAX];
    struct pki_cert root, peer, friend;
    struct identity address = identity_from_addr(&(struct addr){AF_INET, {10, 1, 13, 2}});
    pki_make_ca(&root, NULL, "Root");
    pki_make_end(&peer, &root, "P-256", "IP:10.1.13.2");
    struct x509_trust *trust = pki_trust(&root);
    pki_make_end(&friend, &root, "P-256", "IP:10.1.13.2");
    struct x509_seen seen[2] = {0};
    const struct pki_cert *ends[] = {&peer, &friend};
    for (size_t i = 0; i < 2; i++) {
        struct verify_key *key;
        struct x509_claim claim = {.certs = {pki_der(ends[i])}, .count = 1, .id = &address};
        assert_ok(x509_verify_seen(trust, &claim, PKI_NOW_S, &key, &seen[i]));
        verify_key_free(key);
    }
    assert_true(seen[0].mark != 0 && seen[1].mark != 0 && seen[0].mark != seen[1].mark);
    struct crl_index index;
    assert_ok(crl_index_init(&index, pki_der(&root), pki_make_crl(&root, &peer, PKI_DAY_S, der)));
    for (size_t i = 0; i < 2; i++) {
        struct x509_serial serial = {seen[i].mark, seen[i].path.cas[0].id};
        assert_int_equal(crl_marks_revoke(index.crls[0].marks, index.issuers[0], serial), i == 0);
    }
    crl_index_close(&index);
    x509_trust_free(trust);
    pki_close(&friend);
    pki_close(&peer);
    pki_close(&root);
}

/* Certificates of before go on where the authority kept its key. */
static void a_renewed_authority_is_another_by_its_key_and_name(void **state)
{
    (void)state;
    struct pki_cert old, renewed, other;
    pki_make_ca(&old, NULL, "Root");
    pki_make_ca(&renewed, NULL, "Root");
    pki_make_ca(&other, NULL, "Other");
    assert_false(x509_other_authority(pki_der(&old), pki_der(&old)));
    assert_true(x509_other_authority(pki_der(&old), pki_der(&renewed)));
    assert_int_equal(X509_set_pubkey(renewed.x509, old.key), 1);
    pki_encode(&renewed);
    assert_false(x509_other_authority(pki_der(&old), pki_der(&renewed)));
    assert_int_equal(X509_set_pubkey(other.x509, old.key), 1);
    pki_encode(&other);
    assert_true(x509_other_authority(pki_der(&old), pki_der(&other)));
    assert_false(x509_other_authority(pki_der(&old), bytes_of_text("no certificate")));
    pki_close(&other);
    pki_close(&renewed);
    pki_close(&old);
}

static void an_agent_with_only_the_root_enforces_the_crl_of_a_renewed_key(void **state)
{
    (void)state;
    uint8_t der[PKI_CRL_MAX];
    char text[X509_TEXT_MAX];
    struct pki_cert root, old, renewed, server;
    pki_make_ca(&root, NULL, "Root");
    pki_make_ca(&old, &root, "Issuing");
    pki_make_ca(&renewed, &root, "Issuing");
    pki_make_end(&server, &old, "P-256", "IP:10.1.11.2");
    struct x509_trust *trust = pki_trust(&root);
    struct x509_own *own = pki_own(&server, &old);
    assert_ok(x509_trust_add_crl(trust, pki_make_crl(&renewed, &server, PKI_DAY_S, der)));
    assert_true(x509_trust_crl_is_ambiguous(trust, text));
    assert_err(x509_verify_own(trust, own, PKI_NOW_S, NULL, text), E_CERT_REVOKED);
    x509_own_free(own);
    x509_trust_free(trust);
    pki_close(&server);
    pki_close(&renewed);
    pki_close(&old);
    pki_close(&root);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(who_was_let_in_before_is_known_by_a_mark),
        cmocka_unit_test(a_renewed_authority_is_another_by_its_key_and_name),
        cmocka_unit_test(an_agent_with_only_the_root_enforces_the_crl_of_a_renewed_key),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
