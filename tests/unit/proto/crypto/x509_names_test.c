/* The recorded names of a certificate are exactly the identities as which it authenticates. */
#include "tests/lib/test.h"

#include <stdio.h>

#include "tests/lib/pki.h"

static struct pki_cert root;

static bool authenticates(const struct pki_cert *cert, const struct identity *id, struct x509_seen *seen)
{
    struct verify_key *key = NULL;
    struct x509_trust *trust = pki_trust(&root);
    struct x509_claim claim = {.certs = {pki_der(cert)}, .count = 1, .id = id, .router_certificates = true};
    err_t err = x509_verify_seen(trust, &claim, PKI_NOW_S, &key, seen);
    verify_key_free(key);
    x509_trust_free(trust);
    return err == E_OK;
}

static struct identity subject_of(const struct pki_cert *cert)
{
    struct identity id;
    struct id_payload payload = {.type = ID_DER_ASN1_DN};
    assert_true(X509_NAME_get0_der(X509_get_subject_name(cert->x509), &payload.data.data, &payload.data.len));
    assert_ok(identity_from_payload(&id, &payload));
    return id;
}

static void a_name_is_recorded_if_and_only_if_it_authenticates(void **state)
{
    (void)state;
    static const char *const entries[] = {"IP:10.1.13.2", "IP:2001:db8::1", "DNS:Shop.example.net",
                                          "email:Ops@example.net", "URI:https://shop.example.net"};
    struct identity ids[6] = {{ID_IPV4_ADDR, 4, {10, 1, 13, 2}},
                              {ID_IPV6_ADDR, 16, {0x20, 1, 0xd, 0xb8, [15] = 1}}};
    assert_ok(identity_from_text(&ids[2], ID_FQDN, "shop.EXAMPLE.net"));
    assert_ok(identity_from_text(&ids[3], ID_USER_FQDN, "ops@example.net"));
    assert_ok(identity_from_text(&ids[4], ID_FQDN, "router.example.net"));
    for (unsigned set = 0; set < 1u << ARRAY_LEN(entries); set++) {
        char names[256] = "";
        struct pki_cert cert;
        struct x509_seen seen, other;
        struct identity name;
        for (size_t i = 0, len = 0; i < ARRAY_LEN(entries); i++)
            if ((set >> i & 1) != 0)
                len += (size_t)snprintf(names + len, sizeof(names) - len, "%s%s", len > 0 ? "," : "",
                                        entries[i]);
        pki_make(&cert, &root,
                 &(struct pki_plan){
                     .subject = "router.example.net", .key = "P-256", .names = set != 0 ? names : NULL});
        ids[5] = subject_of(&cert);
        assert_true(authenticates(&cert, &ids[5], &seen));
        for (size_t i = 0; i < ARRAY_LEN(ids); i++)
            assert_int_equal(x509_names_has(&seen.path.names, &ids[i]),
                             authenticates(&cert, &ids[i], &other));
        for (size_t at = 0; x509_names_next(&seen.path.names, &at, &name);)
            assert_true(authenticates(&cert, &name, &other));
        pki_close(&cert);
    }
}

static void names_beyond_the_limit_are_reported(void **state)
{
    (void)state;
    char names[2048];
    size_t len = 0;
    for (int count = 1; count <= 41; count++) {
        struct pki_cert cert;
        struct x509_seen seen;
        len += (size_t)snprintf(names + len, sizeof(names) - len, "%sDNS:router-%04d.example.net",
                                len > 0 ? "," : "", count);
        pki_make_end(&cert, &root, "P-256", names);
        struct identity subject = subject_of(&cert);
        assert_true(authenticates(&cert, &subject, &seen));
        assert_int_equal(seen.path.names.overflow, count == 41);
        pki_close(&cert);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_name_is_recorded_if_and_only_if_it_authenticates),
        cmocka_unit_test(names_beyond_the_limit_are_reported),
    };
    pki_make_ca(&root, NULL, "Root");
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    pki_close(&root);
    return failed;
}
