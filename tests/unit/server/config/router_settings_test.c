/* Settings for installed routers, from the configuration text to their effect. */
#include "cluster/state/ks_group.h"
#include "tests/lib/test.h"

#include "server/config/config.h"
#include "tests/lib/pki.h"

static struct conf_error error;

/* Returns NULL on error. The result is valid until the next call. */
static const struct group_config *parse(const char *settings)
{
    static struct group_config group;
    char text[1024];
    struct ksd_config *config;
    snprintf(text, sizeof(text),
             "groups = ({ name = \"G\"; identity = 1; server_address = \"10.0.0.1\"; %s %s });", settings,
             strstr(settings, "policy") != NULL ? "" : "policy = ({});");
    struct config_text source = {.name = "test", .text = text, .len = strlen(text), .sign_alg = SIGN_RSA};
    if (config_policy_read(&config, &source, &error) != E_OK)
        return NULL;
    group = config->groups[0];
    config_free(config);
    return &group;
}

static void errors_name_the_cause(void **state)
{
    static const char *const rows[][2] = {
        {"tek = { transform = \"aes128-sha1\"; };", "tek.transform: SHA-1 requires legacy"},
        {"kek = { hash = \"sha1\"; };", "kek.hash: SHA-1 requires legacy"},
        {"legacy = true; tek = { transform = \"3des-sha1\"; };", "3DES is insecure"},
        {"legacy = true; tek = { transform = \"des-sha1\"; };", " DES is insecure"},
        {"legacy = true; tek = { transform = \"aes128-md5\"; };", "MD5 is insecure"},
        {"tek = { transform = \"typo\"; };", "typo"},
        {"profile = \"routers\"; tek = { transform = \"aes128-gcm16\"; sid_bits = 8; }; replay = { window_ms "
         "= 1; };",
         "private attribute"},
        {"policy = ({ protocol = \"tcp\"; dst_port = \"bpg\"; });", "port name"},
        {"policy = ({}, { action = \"deny\"; protocol = \"tcp\"; });", "never matches"},
        {"members = [ \"dn:\" ];", "subject attributes"},
        {"members = [ \"dn:OU=\" ];", "subject attributes"},
        {"members = [ \"dn:OU=a,\" ];", "subject attributes"},
        {"members = [ \"dn:OU=a*\" ];", "subject attributes"},
        {"members = [ \"dn:XX=a\" ];", "subject attributes"},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        if (parse(rows[i][0]) != NULL || strstr(error.message, rows[i][1]) == NULL)
            fail_msg("%s: %s", rows[i][0], error.message);
}

static void router_idioms_are_accepted(void **state)
{
    (void)state;
    const struct group_config *group =
        parse("profile = \"routers\"; policy = ({ action = \"deny\"; protocol = \"tcp\"; dst_port = \"BGP\"; "
              "}, {}, { action = \"deny\"; });");
    assert_true(group != NULL && group->ack == KEK_ACK_NONE && group->selector_count == 2 &&
                group->selectors[0].dst_port == 179);
    assert_int_equal(group_config_level(parse("members = [ \"dn:OU=a\" ];")), 3);
}

static bool admits(const char *settings, const struct pki_cert *ca, const struct pki_cert *cert, bool by_dn)
{
    struct identity id;
    struct id_payload name = {.type = by_dn ? ID_DER_ASN1_DN : ID_FQDN,
                              .data = bytes_of_text("r1.example.net")};
    if (by_dn)
        X509_NAME_get0_der(X509_get_subject_name(cert->x509), &name.data.data, &name.data.len);
    assert_ok(identity_from_payload(&id, &name));
    struct x509_trust *trust = pki_trust(ca);
    struct x509_seen seen;
    struct verify_key *key;
    struct x509_claim claim = {.certs = {pki_der(cert)}, .count = 1, .id = &id};
    bool strict = x509_verify(trust, &claim, PKI_NOW_S, &key) == E_OK;
    verify_key_free(key);
    claim.router_certificates = true; /* As if another group had the setting. */
    bool relaxed = x509_verify_seen(trust, &claim, PKI_NOW_S, &key, &seen) == E_OK;
    verify_key_free(key);
    x509_trust_free(trust);
    assert_int_equal(strict, relaxed && !seen.path.router_only);
    return relaxed && ks_group_list_allows(parse(settings), &id, &seen.path, &(struct addr){0}) == E_OK;
}

#define ON "router_certificates = true;"
#define LIST(rule) "members = [ \"" rule "\" ];"

static void router_certificates_need_the_setting(void **state)
{
    static const struct {
        const char *settings, *san, *usage;
        bool by_dn, admitted;
    } rows[] = {
        {"", NULL, NULL, false, false},
        {ON, NULL, NULL, false, true},
        {LIST("*.example.net"), NULL, NULL, true, false},
        {ON LIST("*.example.net"), NULL, NULL, true, true},
        {ON LIST("r2.example.net"), NULL, NULL, true, false},
        {ON, "DNS:other.org", NULL, false, false},
        {ON LIST("r1.example.net"), "DNS:other.org", NULL, true, false},
        {"", "DNS:r1.example.net", "serverAuth,clientAuth", false, false},
        {ON, "DNS:r1.example.net", "serverAuth,clientAuth", false, true},
        {ON, "DNS:r1.example.net", "serverAuth", false, false},
        {ON, "DNS:r1.example.net", "clientAuth", false, false},
        {LIST("dn: cn = R1.example.net "), "DNS:r1.example.net", NULL, false, true},
        {LIST("dn:CN=r1.example"), NULL, NULL, true, false},
        {LIST("dn:OU=r1.example.net"), NULL, NULL, true, false},
        {LIST("dn:CN=r1.example.net,O=Example"), NULL, NULL, true, false},
    };
    struct pki_cert ca, cert;
    (void)state;
    pki_make_ca(&ca, NULL, "Root");
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        pki_make(&cert, &ca,
                 &(struct pki_plan){.subject = "r1.example.net",
                                    .key = "P-256",
                                    .names = rows[i].san,
                                    .extended = rows[i].usage});
        if (admits(rows[i].settings, &ca, &cert, rows[i].by_dn) != rows[i].admitted)
            fail_msg("row %zu", i);
        pki_close(&cert);
    }
    pki_extend(ca.x509, ca.x509, NID_name_constraints, "permitted;DNS:example.net");
    assert_true(X509_sign(ca.x509, ca.key, EVP_sha256()) > 0);
    pki_encode(&ca);
    pki_make(&cert, &ca, &(struct pki_plan){.subject = "r1.example.net", .key = "P-256"});
    assert_false(admits(ON, &ca, &cert, false));
    pki_close(&cert);
    pki_close(&ca);
}

static void ike_legacy_alone_admits_legacy_proposals(void **state)
{
    static const struct {
        uint16_t cipher, bits, hash, group;
        const char *refusal;
    } rows[] = {
        {IKE_ENC_AES, 256, IKE_HASH_SHA1, 14, "aes256-sha1-modp2048 with pre-shared key; set ike.legacy"},
        {IKE_ENC_AES, 192, IKE_HASH_SHA256, 5, "set ike.legacy"},
        {IKE_ENC_3DES, 0, IKE_HASH_SHA1, 2, "set ike.legacy"},
        {IKE_ENC_DES, 0, IKE_HASH_SHA1, 2, "DES is insecure"},
        {IKE_ENC_AES, 128, IKE_HASH_MD5, 2, "MD5 is insecure"},
        {IKE_ENC_AES, 128, IKE_HASH_SHA1, 1, "DH group 1 is insecure"},
        {IKE_ENC_AES, 128, IKE_HASH_SHA1, 24, "group24"},
    };
    const struct ike_auths auths = {{IKE_AUTH_PSK}, 1};
    struct ike_policy policy, old = {.legacy = true};
    struct ike_suite suite;
    struct ike_transform chosen;
    struct ike_offer offer = {.count = 1};
    char why[IKE_REFUSAL_MAX];
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        offer.transforms[0] = (struct ike_transform){.encryption = rows[i].cipher,
                                                     .key_bits = rows[i].bits,
                                                     .hash = rows[i].hash,
                                                     .group = rows[i].group,
                                                     .auth = IKE_AUTH_PSK};
        ike_policy_default(&policy);
        assert_err(ike_policy_choose(&policy, &auths, &offer, &suite, &chosen), E_NO_PROPOSAL);
        ike_policy_refusal(&policy, &auths, &offer, why);
        assert_non_null(strstr(why, rows[i].refusal));
        policy.legacy = true;
        assert_int_equal(ike_policy_choose(&policy, &auths, &offer, &suite, &chosen) == E_OK,
                         strstr(why, "ike.legacy") != NULL);
    }
    ike_policy_offer(&policy, &auths, DOI_GDOI, &offer);
    assert_ok(ike_policy_add(&old, "aes128-sha1-modp1024"));
    assert_ok(ike_policy_choose(&old, &auths, &offer, &suite, &chosen));
    assert_ok(ike_policy_choose(&policy, &auths, &offer, &suite, &chosen));
    assert_false(ike_suite_is_weak(&suite));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(errors_name_the_cause),
        cmocka_unit_test(router_idioms_are_accepted),
        cmocka_unit_test(router_certificates_need_the_setting),
        cmocka_unit_test(ike_legacy_alone_admits_legacy_proposals),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
