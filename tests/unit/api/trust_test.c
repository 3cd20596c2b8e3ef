/* What the API and ksctl tell of trust anchors and of the server's own certificate. */
#include "cluster/access/anchor_facts.h"
#include "tests/lib/pki.h"
#include "tests/unit/api/ksctl_run.h"

static struct pki_cert company, ks1;
static uint8_t crl[PKI_CRL_MAX];
static struct x509_own *own;

static struct x509_own *hold_own(void *context)
{
    (void)context;
    return x509_own_hold(own);
}

static void put_anchor(struct store *store, const char *name, struct bytes list)
{
    static uint8_t row[ANCHOR_ROW_MAX];
    struct store_txn *txn;
    struct anchor_record anchor = {
        .set_by = {0xab}, .changed_ms = FIXTURE_NOW_MS, .cert = pki_der(&company), .crl = list};
    struct writer w = writer_over(row, sizeof(row));
    snprintf(anchor.name, sizeof(anchor.name), "%s", name);
    uint8_t marks[PKI_CRL_MAX];
    anchor_facts_derive(&anchor, marks);
    anchor_record_encode(&w, &anchor);
    assert_ok(store_begin_write(store, &txn));
    fixture_put(txn, TABLE_ANCHOR, anchor_row_key(name), &w);
    assert_ok(store_commit(txn));
}

static int setup(void **state)
{
    struct fixture *f = malloc(sizeof(*f));
    pki_make_ca(&company, NULL, "company");
    pki_make_end(&ks1, &company, "P-256", "IP:10.1.11.2");
    own = pki_own(&ks1, NULL);
    fixture_open(f);
    f->options.own = hold_own;
    fixture_serve(f);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    x509_own_free(own);
    pki_close(&company);
    pki_close(&ks1);
    return teardown_server(state);
}

static void anchors_and_the_own_certificate_are_told(void **state)
{
    struct fixture *f = *state;
    put_anchor(f->store, "company", pki_make_crl(&company, &ks1, 0, crl));
    struct answer a = get(f, "/v1/trust-anchors");
    assert_int_equal(a.status, 200);
    const json_t *anchor = json_array_get(json_object_get(a.json, "trust_anchors"), 0);
    assert_string_equal(json_string_value(json_object_get(anchor, "name")), "company");
    assert_string_equal(json_string_value(json_object_get(anchor, "subject")), "CN=company");
    assert_string_equal(json_string_value(json_object_get(anchor, "not_after")), "2028-01-15T08:00:00.000Z");
    assert_int_equal(strlen(json_string_value(json_object_get(anchor, "fingerprint"))), 64);
    const json_t *list = json_object_get(anchor, "crl");
    assert_int_equal(json_integer_value(json_object_get(list, "revoked")), 1);
    assert_string_equal(json_string_value(json_object_get(list, "next_update")), "2027-01-15T08:00:00.000Z");
    assert_at_text(&a, "own.subject", "CN=peer");
    assert_at_text(&a, "own.issuer", "CN=company");
    assert_null(strstr(a.raw, "PRIVATE"));
    assert_null(strstr(a.raw, "ETag")); /* the own certificate is in no row */
    answer_close(&a);
}

static void a_server_without_any_says_so(void **state)
{
    struct fixture *f = *state;
    struct x509_own *kept = own;
    own = NULL;
    struct answer a = get(f, "/v1/trust-anchors");
    assert_int_equal(a.status, 200);
    assert_int_equal(json_array_size(json_object_get(a.json, "trust_anchors")), 0);
    assert_at_null(&a, "own");
    answer_close(&a);
    struct run run = ksctl(f, "show crypto pki trustpoints");
    assert_int_equal(run.code, 0);
    assert_non_null(strstr(run.out, "No trust anchors"));
    assert_non_null(strstr(run.out, "no certificate for members"));
    run_close(&run);
    own = kept;
}

static void ksctl_has_the_words_of_routers(void **state)
{
    struct fixture *f = *state;
    put_anchor(f->store, "company", (struct bytes){0});
    struct run run = ksctl(f, "sh cry pki trust");
    assert_int_equal(run.code, 0);
    assert_non_null(strstr(run.out, "Trustpoint company:\n    Subject Name:\n    CN=company\n"));
    assert_non_null(strstr(run.out, "CRL: none"));
    assert_non_null(strstr(run.out, "This key server presents CN=peer, valid until 2028-01-15"));
    run_close(&run);
    run = ksctl(f, "show crypto pki certificates");
    assert_int_equal(run.code, 0);
    assert_non_null(strstr(run.out, "Certificate\n  Certificate Serial Number (hex): "));
    assert_non_null(strstr(run.out, "CA Certificate\n"));
    assert_non_null(strstr(run.out, "  Associated Trustpoints: company\n"));
    run_close(&run);
}

static void a_member_on_the_crl_of_an_unrelated_key_is_reported(void **state)
{
    struct fixture *f = *state;
    struct pki_cert old_key, branch;
    struct verify_key *key = NULL;
    struct x509_seen seen;
    struct store_txn *txn;
    pki_make_ca(&old_key, NULL, "company");
    pki_make_end(&branch, &old_key, "P-256", "IP:10.1.13.2");
    struct x509_trust *trust = pki_trust(&old_key);
    struct x509_claim claim = {.certs = {pki_der(&branch)}, .count = 1};
    assert_ok(x509_verify_seen(trust, &claim, PKI_NOW_S, &key, &seen));
    struct group_record *group = fixture_g1();
    struct member_record member = fixture_member(group->id, "10.1.13.2", 1);
    member.proof = PROOF_CERT;
    member.proof_mark = seen.mark;
    member.path = &seen.path;
    member.cert_until_s = seen.path.until_s;
    assert_ok(store_begin_write(f->store, &txn));
    put_member(txn, &member);
    assert_ok(store_commit(txn));
    for (int is_listed = 0; is_listed < 2; is_listed++) {
        put_anchor(f->store, "new", pki_make_crl(&company, is_listed ? &branch : &ks1, 0, crl));
        struct run run = ksctl(f, "status");
        assert_int_equal(strstr(run.out, "a CRL of trust anchor new lists 10.1.13.2") != NULL, is_listed);
        run_close(&run);
    }
    free(group);
    verify_key_free(key);
    x509_trust_free(trust);
    pki_close(&branch);
    pki_close(&old_key);
}

static void a_damaged_row_is_an_error_and_no_crash(void **state)
{
    struct fixture *f = *state;
    struct store_txn *txn;
    assert_ok(store_begin_write(f->store, &txn));
    store_put(txn, TABLE_ANCHOR, bytes_of_text("x"), bytes_of_text("\x01noise"));
    assert_ok(store_commit(txn));
    struct answer a = get(f, "/v1/trust-anchors");
    assert_int_equal(a.status, 500);
    answer_close(&a);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(anchors_and_the_own_certificate_are_told),
        TEST(a_server_without_any_says_so),
        TEST(ksctl_has_the_words_of_routers),
        TEST(a_member_on_the_crl_of_an_unrelated_key_is_reported),
        TEST(a_damaged_row_is_an_error_and_no_crash),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
