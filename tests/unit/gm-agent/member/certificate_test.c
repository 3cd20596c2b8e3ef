/* A member that authenticates with a certificate: loading its files, and registering.
 *
 * The world (../world.h) is a real member with simulated key servers, w->ks.
 * world_open(seed, servers) creates it, and world_run(w, ms) advances its time. A server's registered
 * field counts the registrations that it has served. Allocation number fault_at fails in the member's step
 * number fault_step. */
#include <openssl/pem.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "gm-agent/member/handover.h"
#include "tests/lib/pki.h"
#include "tests/unit/gm-agent/world.h"

static struct pki_cert root, intermediate, member, server;
static char dir[] = "/tmp/gm-cert-XXXXXX";
static char config_path[64], cert_path[64], key_path[64], ca_path[64], crl_path[64];
static struct gm_config config;
static struct conf_error error;

static FILE *create(const char *path)
{
    FILE *f = fopen(path, "w");
    assert_non_null(f);
    return f;
}

static void write_certs(const char *path, const struct pki_cert *first, const struct pki_cert *second)
{
    FILE *f = create(path);
    fputs("Some words before it, as openssl x509 -text writes them.\n", f);
    assert_int_equal(PEM_write_X509(f, first->x509), 1);
    if (second != NULL)
        assert_int_equal(PEM_write_X509(f, second->x509), 1);
    assert_int_equal(fclose(f), 0);
    assert_int_equal(chmod(path, 0644), 0);
}

static void write_key(const struct pki_cert *owner, const char *passphrase, mode_t mode)
{
    FILE *f = create(key_path);
    assert_int_equal(PEM_write_PKCS8PrivateKey(f, owner->key, passphrase != NULL ? EVP_aes_256_cbc() : NULL,
                                               NULL, 0, NULL, (void *)(uintptr_t)passphrase),
                     1);
    assert_int_equal(fclose(f), 0);
    assert_int_equal(chmod(key_path, mode), 0);
}

static int write_valid_files(void **state)
{
    (void)state;
    heap_fault_after(-1);
    write_certs(ca_path, &root, NULL);
    write_certs(cert_path, &member, &intermediate);
    write_key(&member, NULL, 0600);
    return 0;
}

static err_t load(const char *extra_settings)
{
    FILE *f = create(config_path);
    fprintf(f,
            "group = { name = \"G1\"; identity = 3333; };\n"
            "servers = ( \"10.1.11.2\", { address = \"10.1.12.2\"; name = \"ks2.example.net\"; } );\n"
            "local = { address = \"10.1.20.2\"; };\n"
            "certificate = \"%s\"; private_key = \"%s\";\n"
            "datapath = { backend = \"none\"; };\n%s\n",
            cert_path, key_path, extra_settings);
    assert_int_equal(fclose(f), 0);
    assert_int_equal(chmod(config_path, 0600), 0);
    memset(&error, 0, sizeof(error));
    return gm_config_load(&config, config_path, &error);
}

static const char *anchors_setting(void)
{
    static char line[160];
    snprintf(line, sizeof(line), "trust_anchors = \"%s\";", ca_path);
    return line;
}

static void expect_load_error(const char *message)
{
    err_t err = load(anchors_setting());
    if (err != E_CONFIG || strstr(error.message, message) == NULL)
        fail_msg("wanted \"%s\", got E_%s: %s", message, err_name(err), error.message);
}

static void the_configured_files_are_loaded_as_credentials(void **state)
{
    (void)state;
    if (load(anchors_setting()) != E_OK)
        fail_msg("%s", error.message);
    assert_int_equal(config.psk.len, 0);
    assert_int_equal(x509_own_count(config.own), 2);
    assert_int_equal(x509_trust_count(config.trust), 1);
    assert_int_equal(config.server_names[0].type, 0);
    assert_int_equal(config.server_names[1].type, ID_FQDN);
    long long days = 0; /* The certificate expires 365 days after PKI_NOW_S. */
    assert_false(gm_config_cert_ends(&config, PKI_NOW_S, &days));
    assert_true(gm_config_cert_ends(&config, PKI_NOW_S + 363LL * PKI_DAY_S - 1, &days));
    assert_int_equal(days, 2);
    assert_true(gm_config_cert_ends(&config, PKI_NOW_S + 365LL * PKI_DAY_S + 1, &days));
    assert_int_equal(days, -1);
    gm_config_close(&config);
    assert_false(gm_config_cert_ends(&config, PKI_NOW_S, &days));
    char line[160];
    snprintf(line, sizeof(line), "%s psk = \"beside it\";", anchors_setting());
    assert_ok(load(line));
    assert_int_equal(config.psk.len, 9);
    gm_config_close(&config);
}

static void a_private_key_in_traditional_format_is_accepted(void **state)
{
    (void)state;
    FILE *f = create(key_path); /* It will hold EC PARAMETERS, followed by an EC PRIVATE KEY. */
    fputs("-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n", f);
    assert_int_equal(fclose(f), 0);
    BIO *bio = BIO_new_file(key_path, "a");
    assert_int_equal(PEM_write_bio_PrivateKey_traditional(bio, member.key, NULL, NULL, 0, NULL, NULL), 1);
    BIO_free(bio);
    assert_ok(load(anchors_setting()));
    gm_config_close(&config);
}

static void unusable_files_are_rejected_with_the_cause(void **state)
{
    (void)state;
    write_key(&server, NULL, 0600);
    expect_load_error("does not match the first certificate");
    write_key(&member, NULL, 0644);
    expect_load_error("0640");
    write_key(&member, "secret", 0600);
    expect_load_error("passphrase");
    write_certs(key_path, &member, NULL);
    assert_int_equal(chmod(key_path, 0600), 0);
    expect_load_error("expected a private key");
    write_key(&member, NULL, 0600);
    write_certs(cert_path, &intermediate, &member); /* The chain is in the wrong order. */
    expect_load_error("does not match the first certificate");
    unlink(cert_path);
    expect_load_error("No such file");
    fclose(create(cert_path));
    expect_load_error("invalid or damaged certificate");
    write_certs(cert_path, &member, NULL);
    write_certs(ca_path, &server, NULL);
    expect_load_error("not valid for this use");
    write_certs(ca_path, &root, NULL);
    assert_int_equal(chmod(ca_path, 0666), 0);
    expect_load_error("only by its owner");
}

static void crls_can_be_listed_with_the_trust_anchors(void **state)
{
    (void)state;
    uint8_t der[PKI_CRL_MAX];
    char line[160];
    struct bytes crl = pki_make_crl(&root, &intermediate, PKI_DAY_S, der);
    FILE *f = create(crl_path); /* as DER */
    assert_int_equal(fwrite(crl.data, 1, crl.len, f), crl.len);
    assert_int_equal(fclose(f), 0);
    snprintf(line, sizeof(line), "trust_anchors = [ \"%s\", \"%s\" ];", crl_path, ca_path);
    if (load(line) != E_OK)
        fail_msg("%s", error.message);
    struct verify_key *key = NULL;
    struct identity address = identity_from_addr(&(struct addr){AF_INET, {10, 1, 11, 2}});
    struct x509_claim claim = {
        .certs = {pki_der(&server), pki_der(&intermediate)}, .count = 2, .id = &address};
    assert_err(x509_verify(config.trust, &claim, PKI_NOW_S, &key), E_CERT_REVOKED);
    gm_config_close(&config);
    snprintf(line, sizeof(line), "trust_anchors = [ \"%s\" ];", crl_path);
    assert_err(load(line), E_CONFIG);
    assert_non_null(strstr(error.message, "CA certificate"));
}

/* The first server presents and trusts the given certificates. The second is always set up correctly. */
static struct world *open_world(const struct pki_cert *presented, const struct pki_cert *trusted)
{
    struct world *w = world_open(7, 2);
    secret_close(&w->config.psk);
    w->config.own = pki_own(&member, &intermediate);
    w->config.trust = pki_trust(&root);
    for (size_t i = 0; i < 2; i++) {
        w->ks[i].own = pki_own(i == 0 ? presented : &server, &intermediate);
        w->ks[i].trust = pki_trust(i == 0 ? trusted : &root);
    }
    /* The second server uses the certificate for the first one's address, so the member expects that name. */
    w->agent.addresses.server_names[1] = identity_from_addr(&(struct addr){AF_INET, {10, 1, 11, 2}});
    return w;
}

static void close_world(struct world *w)
{
    for (size_t i = 0; i < 2; i++) {
        x509_own_free(w->ks[i].own);
        x509_trust_free(w->ks[i].trust);
    }
    struct x509_own *own = w->config.own;
    struct x509_trust *trust = w->config.trust;
    world_close(w);
    x509_own_free(own);
    x509_trust_free(trust);
}

static void a_member_registers_with_a_certificate(void **state)
{
    (void)state;
    struct world *w = open_world(&server, &root);
    world_start(w);
    world_run(w, 1000);
    assert_true(w->agent.keys.registered);
    assert_int_equal(w->ks[0].registered, 1);
    assert_int_equal(w->agent.ike.gdoi_sa.suite.auth, IKE_AUTH_ECDSA_256);
    close_world(w);
}

static void an_unset_clock_is_replaced_by_the_last_server_time(void **state)
{
    (void)state;
    struct world *w = open_world(&server, &root);
    w->clock_unset = true;
    world_start(w);
    world_run(w, 30000);
    assert_false(w->agent.keys.registered);
    assert_int_equal(agent_reportable_condition(&w->agent).id, COND_SERVER_DISTRUSTED);
    w->clock_unset = false;
    world_run(w, 60000);
    assert_true(w->agent.keys.registered);
    w->clock_unset = true;
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_CLEAR});
    world_run(w, 2000);
    assert_true(w->agent.keys.registered);
    w->agent.learned.server_time_s = UINT32_MAX; /* A wrong server clock must not override a good one. */
    assert_int_equal(learned_time_s(&w->agent.learned, &w->config, WORLD_NOW_S), WORLD_NOW_S);
    close_world(w);
}

/* Another member responds in place of the key server, with its own valid certificate. */
static void a_member_that_poses_as_the_server_is_rejected(void **state)
{
    (void)state;
    struct world *w = open_world(&member, &root);
    world_start(w);
    world_run(w, 9000); /* The attempt lasts until its timeout of 10 s. */
    assert_false(w->agent.keys.registered);
    assert_int_equal(w->agent.ike.gdoi_attempt.last_error, E_CERT_ID);
    world_run(w, 3000);
    assert_int_equal(w->ks[0].registered, 0);
    assert_true(endpoint_equal(&w->agent.keys.registered_with, &w->ks[1].address));
    close_world(w);
}

/* A certificate that the member rejects, such as an expired one, makes the servers unavailable. */
static void only_the_servers_distrust_erases_the_handover(void **state)
{
    (void)state;
    static uint8_t stored[HANDOVER_LEN_MAX];
    struct pki_cert other;
    pki_make_ca(&other, NULL, "Other");
    for (int servers_distrust = 0; servers_distrust < 2; servers_distrust++) {
        struct world *w = open_world(&server, &root);
        struct writer handover = writer_over(stored, sizeof(stored));
        world_start(w);
        world_run(w, 1000);
        for (size_t i = 0; i < 2; i++) {
            struct x509_trust **trust = servers_distrust ? &w->ks[i].trust : &w->config.trust;
            x509_trust_free(*trust);
            *trust = pki_trust(&other);
        }
        handover_encode(&handover, &w->agent, w->now_ms);
        agent_close(&w->agent);
        agent_init(&w->agent, &w->config, &w->rng, datapath_user_check);
        assert_ok(handover_restore(&w->agent, writer_bytes(&handover), w->now_ms));
        world_start(w);
        world_run(w, 25000);
        assert_true(w->has_out && w->agent.schedule.failed_rounds != 0);
        handover = writer_over(stored, sizeof(stored));
        handover_encode(&handover, &w->agent, w->now_ms);
        assert_int_equal(handover.len == 0, servers_distrust);
        close_world(w);
    }
    pki_close(&other);
}

static void a_server_that_distrusts_the_member_is_skipped(void **state)
{
    (void)state;
    struct pki_cert other;
    pki_make_ca(&other, NULL, "Other");
    struct world *w = open_world(&server, &other);
    world_start(w);
    world_run(w, 500);
    assert_int_equal(w->agent.ike.gdoi_attempt.hint, NOTIFY_INVALID_CERT_AUTHORITY);
    world_run(w, 3000);
    assert_true(w->agent.keys.registered);
    assert_int_equal(w->ks[0].registered, 0);
    close_world(w);
    pki_close(&other);
}

static void every_allocation_of_a_registration_may_fail(void **state)
{
    (void)state;
    for (unsigned step = 0; step < 12; step++) {
        for (long allocation = 0;; allocation++) {
            struct world *w = open_world(&server, &root);
            w->fault = true;
            w->fault_step = step;
            w->fault_at = allocation;
            world_start(w);
            for (unsigned i = 0; i < 60 && !w->agent.keys.registered; i++)
                world_run(w, 1000);
            assert_true(w->agent.keys.registered);
            bool hit = w->fault_hit;
            close_world(w);
            if (!hit)
                break;
        }
    }
}

static int create_pki(void **state)
{
    (void)state;
    assert_non_null(mkdtemp(dir));
    snprintf(config_path, sizeof(config_path), "%s/gm-agent.conf", dir);
    snprintf(cert_path, sizeof(cert_path), "%s/cert.pem", dir);
    snprintf(key_path, sizeof(key_path), "%s/key.pem", dir);
    snprintf(ca_path, sizeof(ca_path), "%s/ca.pem", dir);
    snprintf(crl_path, sizeof(crl_path), "%s/ca.crl", dir);
    pki_make_ca(&root, NULL, "Root");
    pki_make_ca(&intermediate, &root, "Devices");
    pki_make_end(&member, &intermediate, "P-256", "IP:10.1.20.2");
    pki_make_end(&server, &intermediate, "P-256", "IP:10.1.11.2,DNS:ks1.example.net");
    return 0;
}

static int remove_pki(void **state)
{
    (void)state;
    pki_close(&server);
    pki_close(&member);
    pki_close(&intermediate);
    pki_close(&root);
    return test_remove_tree(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(the_configured_files_are_loaded_as_credentials, write_valid_files),
        cmocka_unit_test_setup(a_private_key_in_traditional_format_is_accepted, write_valid_files),
        cmocka_unit_test_setup(unusable_files_are_rejected_with_the_cause, write_valid_files),
        cmocka_unit_test_setup(crls_can_be_listed_with_the_trust_anchors, write_valid_files),
        cmocka_unit_test_setup(a_member_registers_with_a_certificate, write_valid_files),
        cmocka_unit_test_setup(an_unset_clock_is_replaced_by_the_last_server_time, write_valid_files),
        cmocka_unit_test_setup(a_member_that_poses_as_the_server_is_rejected, write_valid_files),
        cmocka_unit_test_setup(only_the_servers_distrust_erases_the_handover, write_valid_files),
        cmocka_unit_test_setup(a_server_that_distrusts_the_member_is_skipped, write_valid_files),
        cmocka_unit_test_setup(every_allocation_of_a_registration_may_fail, write_valid_files),
    };
    return cmocka_run_group_tests(tests, create_pki, remove_pki);
}
