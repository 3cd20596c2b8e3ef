/* config_trust_test.c - certificates in ksd.conf: what is taken, and that errors name line, file and reason.
 */
#include <openssl/pem.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "server/config/config.h"
#include "tests/lib/pki.h"
#include "tests/lib/test.h"

static char dir[64];
static struct pki_cert company, partner, ks1, other;

static void write_file(const char *name, struct bytes data, mode_t mode)
{
    char path[128];
    snprintf(path, sizeof(path), "%s/%s", dir, name);
    FILE *f = fopen(path, "w");
    assert_non_null(f);
    assert_int_equal(fwrite(data.data, 1, data.len, f), data.len);
    assert_int_equal(fclose(f), 0);
    assert_int_equal(chmod(path, mode), 0);
}

static void write_pem(const char *name, X509 *first, X509 *second)
{
    char path[128];
    snprintf(path, sizeof(path), "%s/%s", dir, name);
    FILE *f = fopen(path, "w");
    assert_non_null(f);
    assert_int_equal(PEM_write_X509(f, first), 1);
    if (second != NULL)
        assert_int_equal(PEM_write_X509(f, second), 1);
    assert_int_equal(fclose(f), 0);
}

static void write_key(const char *name, EVP_PKEY *key, mode_t mode)
{
    char path[128];
    snprintf(path, sizeof(path), "%s/%s", dir, name);
    FILE *f = fopen(path, "w");
    assert_non_null(f);
    assert_int_equal(PEM_write_PrivateKey(f, key, NULL, NULL, 0, NULL, NULL), 1);
    assert_int_equal(fclose(f), 0);
    assert_int_equal(chmod(path, mode), 0);
}

static int make_files(void **state)
{
    (void)state;
    static uint8_t crl[PKI_CRL_MAX];
    snprintf(dir, sizeof(dir), "/tmp/ksd-trust-XXXXXX");
    assert_non_null(mkdtemp(dir));
    pki_make_ca(&company, NULL, "company");
    pki_make_ca(&partner, NULL, "partner");
    pki_make_end(&ks1, &company, "RSA", "IP:10.1.11.2");
    pki_make_end(&other, &company, "P-256", "IP:10.1.12.2");
    write_pem("company-ca.pem", company.x509, NULL);
    write_pem("two.pem", company.x509, partner.x509);
    write_file("partner.der", pki_der(&partner), 0644);
    write_file("company.crl", pki_make_crl(&company, &other, PKI_DAY_S, crl), 0644);
    write_file("partner.crl", pki_make_crl(&partner, NULL, PKI_DAY_S, crl), 0644);
    write_pem("ks1.pem", ks1.x509, NULL);
    write_key("ks1.key", ks1.key, 0600);
    write_key("open.key", ks1.key, 0644);
    write_key("other.key", other.key, 0600);
    write_file("noise", bytes_of_text("no certificate at all\n"), 0600);
    return 0;
}

static int remove_files(void **state)
{
    (void)state;
    struct pki_cert *const all[] = {&company, &partner, &ks1, &other};
    for (size_t i = 0; i < ARRAY_LEN(all); i++)
        pki_close(all[i]);
    test_remove_tree(dir);
    return 0;
}

/* Every "@/" of the text is the directory of the files. */
static err_t read_text(const char *text, struct ksd_config **out, struct conf_error *error)
{
    char path[128], full[4096];
    size_t len = 0;
    for (const char *p = text; *p != '\0'; p++) {
        int n = snprintf(full + len, sizeof(full) - len, *p == '@' ? "%s" : "%.1s", *p == '@' ? dir : p);
        len += (size_t)n;
        assert_true(len < sizeof(full));
    }
    write_file("ksd.conf", (struct bytes){(const uint8_t *)full, len}, 0600);
    snprintf(path, sizeof(path), "%s/ksd.conf", dir);
    *error = (struct conf_error){0};
    return config_read(out, path, error);
}

#define NODE "node = { listen = \"10.1.11.2\"; };\n"

static void refuses(const char *text, const char *words)
{
    struct ksd_config *config = NULL;
    struct conf_error error;
    assert_err(read_text(text, &config, &error), E_CONFIG);
    assert_null(config);
    if (error.line != 2 || strstr(error.message, words) == NULL)
        fail_msg("line %u: %s -- wanted line 2 with \"%s\"", error.line, error.message, words);
}

static void anchors_are_files_or_groups_with_a_list(void **state)
{
    (void)state;
    struct ksd_config *config = NULL;
    struct conf_error error;
    if (read_text(NODE "trust_anchors = ( \"@/company-ca.pem\",\n"
                       "{ name = \"friends\"; file = \"@/partner.der\"; crl_file = \"@/partner.crl\"; } );\n",
                  &config, &error) != E_OK)
        fail_msg("line %u: %s", error.line, error.message);
    assert_int_equal(config->anchor_count, 2);
    const struct anchor_record *first = &config->anchors[0].record, *second = &config->anchors[1].record;
    assert_string_equal(first->name, "company-ca");
    assert_true(bytes_equal(first->cert, pki_der(&company)));
    assert_int_equal(first->crl.len, 0);
    assert_string_equal(second->name, "friends");
    assert_true(bytes_equal(second->cert, pki_der(&partner)));
    assert_int_not_equal(second->crl.len, 0);
    assert_memory_not_equal(first->fingerprint, second->fingerprint, ANCHOR_DIGEST_LEN);
    assert_null(config->own);
    config_free(config);
}

static void an_anchor_that_is_none_is_refused_with_the_reason(void **state)
{
    (void)state;
    refuses(NODE "trust_anchors = ( \"@/ks1.pem\" );",
            "\"CN=peer\" is not a CA certificate");
    refuses(NODE "trust_anchors = ( \"@/absent\" );", "cannot open");
    refuses(NODE "trust_anchors = ( \"@/noise\" );", "expected one certificate, found 0");
    refuses(NODE "trust_anchors = ( \"@/two.pem\" );", "only its intermediate CAs may follow");
    refuses(NODE "trust_anchors = ( { name = \"a b\"; file = \"@/company-ca.pem\"; } );", "expected letters");
    refuses(NODE "trust_anchors = ( { file = \"@/company-ca.pem\"; crl_file = \"@/partner.crl\"; } );",
            "the CRL was not issued by this CA");
    refuses(NODE "trust_anchors = ( { file = \"@/company-ca.pem\"; crl_file = \"@/ks1.pem\"; } );",
            "expected a CRL");
    refuses(NODE "trust_anchors = ( \"@/company-ca.pem\", \"@/company-ca.pem\" );",
            "duplicate name \"company-ca\"");
    refuses(NODE "trust_anchors = ( \"@/company-ca.pem\", { name = \"b\"; file = \"@/company-ca.pem\"; } );",
            "are the same certificate");
}

/* PEM of that DER, as text to stand in a configuration. */
static void pem_of(const char *label, struct bytes der, char *out, size_t size)
{
    BIO *bio = BIO_new(BIO_s_mem());
    assert_non_null(bio);
    assert_true(PEM_write_bio(bio, label, "", der.data, (long)der.len) > 0);
    int len = BIO_read(bio, out, (int)size - 1);
    assert_true(len > 0);
    out[len] = '\0';
    BIO_free(bio);
}

/* As ksctl policy export writes it. */
static void an_anchor_may_stand_in_the_configuration_itself(void **state)
{
    (void)state;
    struct ksd_config *config = NULL;
    struct conf_error error;
    static uint8_t der[PKI_CRL_MAX];
    char pem[2048], good[2048], crl[2048], text[6000];
    pem_of("CERTIFICATE", pki_der(&company), pem, sizeof(pem));
    pem_of("X509 CRL", pki_make_crl(&company, &other, PKI_DAY_S, der), good, sizeof(good));
    pem_of("X509 CRL", pki_make_crl(&partner, NULL, PKI_DAY_S, der), crl, sizeof(crl));
    snprintf(text, sizeof(text),
             NODE "trust_anchors = ( { name = \"c\"; certificate = \"%s\"; crl = \"%s\"; } );", pem, good);
    if (read_text(text, &config, &error) != E_OK)
        fail_msg("line %u: %s", error.line, error.message);
    assert_int_equal(config->anchor_count, 1);
    assert_string_equal(config->anchors[0].record.name, "c");
    assert_true(bytes_equal(config->anchors[0].record.cert, pki_der(&company)));
    assert_int_not_equal(config->anchors[0].record.crl.len, 0);
    config_free(config);
    snprintf(text, sizeof(text),
             NODE "trust_anchors = ( { name = \"c\"; certificate = \"%s\"; crl = \"%s\"; } );", pem, crl);
    refuses(text, "\"c\": the CRL was not issued by this CA");
    refuses(NODE "trust_anchors = ( { certificate = \"x\"; } );", "\"name\" is missing");
    refuses(NODE "trust_anchors = ( { name = \"c\"; certificate = \"x\"; } );",
            "\"c\": expected one certificate, found 0");
    refuses(NODE "trust_anchors = ( { name = \"c\"; certificate = \"x\"; file = \"@/company-ca.pem\"; } );",
            "either a file name or inline PEM text");
}

static void a_server_s_own_certificate_comes_with_its_key(void **state)
{
    (void)state;
    struct ksd_config *config = NULL;
    struct conf_error error;
    if (read_text(NODE "ike = { certificate = \"@/ks1.pem\"; private_key = \"@/ks1.key\"; };", &config,
                  &error) != E_OK)
        fail_msg("line %u: %s", error.line, error.message);
    assert_non_null(config->own);
    assert_true(bytes_equal(x509_own_cert(config->own, 0), pki_der(&ks1)));
    config_free(config);
    refuses(NODE "ike = { certificate = \"@/ks1.pem\"; };", "expected certificate and private_key together");
    refuses(NODE "ike = { private_key = \"@/ks1.key\"; };", "expected certificate and private_key together");
    refuses(NODE "ike = { certificate = \"@/ks1.pem\"; private_key = \"@/open.key\"; };",
            "expected mode 0600");
    refuses(NODE "ike = { certificate = \"@/ks1.pem\"; private_key = \"@/other.key\"; };",
            "the private key does not match the certificate");
    refuses(NODE "ike = { certificate = \"@/ks1.pem\"; private_key = \"@/noise\"; };",
            "expected one private key");
}

/* As node.key: LoadCredential=ike.key:... of the unit. */
static void the_key_may_be_a_credential_of_systemd(void **state)
{
    (void)state;
    struct ksd_config *config = NULL;
    struct conf_error error;
    write_key("ike.key", ks1.key, 0600);
    setenv("CREDENTIALS_DIRECTORY", dir, 1);
    assert_ok(read_text(NODE "ike = { certificate = \"@/ks1.pem\"; };", &config, &error));
    assert_non_null(config->own);
    config_free(config);
    assert_ok(read_text(NODE, &config, &error)); /* without a certificate it is of no use */
    assert_null(config->own);
    config_free(config);
    unsetenv("CREDENTIALS_DIRECTORY");
}

static void write_two(const char *name, struct bytes cert, struct bytes crl)
{
    char first[2048], second[2048], text[4096];
    pem_of("CERTIFICATE", cert, first, sizeof(first));
    pem_of("X509 CRL", crl, second, sizeof(second));
    snprintf(text, sizeof(text), "%s%s", first, second);
    write_file(name, bytes_of_text(text), 0644);
}

/* As authorities often deliver it: it was passed over, and who is revoked was let in. */
static void the_list_in_an_authority_s_file_counts(void **state)
{
    (void)state;
    struct ksd_config *config = NULL;
    struct conf_error error;
    static uint8_t der[PKI_CRL_MAX];
    struct bytes crl = pki_make_crl(&company, &other, PKI_DAY_S, der);
    write_two("both.pem", pki_der(&company), crl);
    assert_ok(read_text(NODE "trust_anchors = ( \"@/both.pem\" );", &config, &error));
    assert_true(bytes_equal(config->anchors[0].record.crl, crl));
    assert_int_equal(config->notes.count, 0);
    config_free(config);
    write_two("stranger.pem", pki_der(&company), pki_make_crl(&partner, NULL, PKI_DAY_S, der));
    assert_ok(read_text(NODE "trust_anchors = ( \"@/stranger.pem\" );", &config, &error));
    assert_int_equal(config->anchors[0].record.crl.len, 0);
    assert_int_equal(config->notes.count, 1);
    assert_non_null(strstr(config->notes.note[0].message, "by a different CA and is ignored"));
    config_free(config);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(anchors_are_files_or_groups_with_a_list),
        cmocka_unit_test(an_anchor_that_is_none_is_refused_with_the_reason),
        cmocka_unit_test(an_anchor_may_stand_in_the_configuration_itself),
        cmocka_unit_test(the_list_in_an_authority_s_file_counts),
        cmocka_unit_test(a_server_s_own_certificate_comes_with_its_key),
        cmocka_unit_test(the_key_may_be_a_credential_of_systemd),
    };
    return cmocka_run_group_tests(tests, make_files, remove_files);
}
