/* The notes of /v1/health about backups, expiring API credentials and replaced keys. */
#include "base/text/time_text.h"
#include "cluster/certs/certs.h"
#include "cluster/keys/old_credentials.h"
#include "storage/record_access.h"
#include "tests/unit/api/api_fixture.h"

#define DAY_MS INT64_C(86400000)

static void read_peers(void *context, struct api_cluster *out)
{
    (void)context;
    *out = (struct api_cluster){.status.level = CLUSTER_LEVEL};
}

static int setup(void **state)
{
    struct fixture *f = *state = malloc(sizeof(*f));
    fixture_open(f);
    f->health.has_quorum = true;
    f->options.peers = read_peers;
    fixture_serve(f);
    return 0;
}

/* Checks the number of notes with that code, and that the first contains the text. */
static void expect(struct fixture *f, const char *code, size_t count, const char *text)
{
    struct answer a = get(f, "/v1/health");
    const json_t *note;
    size_t i, found = 0;
    assert_int_equal(a.status, 200);
    json_array_foreach(json_object_get(a.json, "warnings"), i, note)
    {
        if (strcmp(json_string_value(json_object_get(note, "code")), code) == 0 && found++ == 0)
            assert_non_null(strstr(json_string_value(json_object_get(note, "text")), text));
    }
    assert_int_equal(found, count);
    answer_close(&a);
}

static void put(struct fixture *f, enum store_table table, struct row_key key, struct writer *w)
{
    struct store_txn *txn;
    assert_ok(store_begin_write(f->store, &txn));
    fixture_put(txn, table, key, w);
    assert_ok(store_commit(txn));
}

static void put_audit(struct fixture *f, uint64_t number, int age_days, enum audit_kind kind,
                      const char *what)
{
    uint8_t row[AUDIT_ROW_MAX];
    struct writer w = writer_over(row, sizeof(row));
    struct audit_record record = {
        .number = number, .time_ms = FIXTURE_NOW_MS - age_days * DAY_MS, .kind = kind};
    snprintf(record.what, sizeof(record.what), "%s", what);
    audit_record_encode(&w, &record);
    put(f, TABLE_AUDIT, audit_row_key(number), &w);
}

static void only_a_recent_successful_backup_ends_the_note(void **state)
{
    expect(*state, "no-backup", 1, "ksctl cluster backup");
    put_audit(*state, 1, 36, AUDIT_DONE, "POST /v1/cluster/backup");
    put_audit(*state, 3, 2, AUDIT_FAILED, "POST /v1/cluster/backup");
    put_audit(*state, 4, 1, AUDIT_REFUSED, "POST /v1/cluster/backup");
    put_audit(*state, 5, 0, AUDIT_DONE, "POST /v1/groups/G1/rekey");
    expect(*state, "no-backup", 1, "35 days");
    put_audit(*state, 2, 34, AUDIT_DONE, "POST /v1/cluster/backup");
    expect(*state, "no-backup", 0, "");
}

static void put_token(struct fixture *f, char name, int64_t lifetime_ms, int64_t left_ms)
{
    uint8_t row[ACCESS_ROW_MAX];
    struct writer w = writer_over(row, sizeof(row));
    const struct access_token token = {.name = {name},
                                       .role = ROLE_VIEWER,
                                       .hash = {(uint8_t)name},
                                       .created_ms = FIXTURE_NOW_MS + left_ms - lifetime_ms,
                                       .expires_ms = FIXTURE_NOW_MS + left_ms};
    access_record_encode(&w, &token);
    put(f, TABLE_ACCESS, node_row_key(token.hash), &w);
}

static void tokens_get_two_weeks_of_notice(void **state)
{
    put_token(*state, 'a', 90 * DAY_MS, 14 * DAY_MS + 1);
    put_token(*state, 'b', 90 * DAY_MS, -7 * DAY_MS);
    put_token(*state, 'c', DAY_MS, DAY_MS / 2);
    expect(*state, "token-expires", 0, "");
    put_token(*state, 'd', 90 * DAY_MS, 14 * DAY_MS);
    expect(*state, "token-expires", 1, "API token d expires at 2026-12-08T14:00:00Z");
    put_token(*state, 'e', 2 * DAY_MS, -6 * DAY_MS);
    expect(*state, "token-expires", 2, "API token e expired at");
    for (const char *name = "fghijk"; *name != '\0'; name++)
        put_token(*state, *name, 90 * DAY_MS, DAY_MS);
    expect(*state, "token-expires", 4, "ksctl token revoke e");
}

static void saved_copies_of_a_renewed_ca_get_notice(void **state)
{
    enum { FIRST = CERT_CA_DAYS, STEP = CERT_CA_DAYS - CERT_WEB_DAYS };
    static const struct {
        unsigned age_days, days, notes;
    } cases[] = {{0, FIRST, 0},
                 {FIRST - 15, FIRST + STEP, 0},
                 {FIRST - 14, FIRST + STEP, 1},
                 {FIRST + 7, FIRST + STEP, 0},
                 {FIRST + STEP - 1, FIRST + 2 * STEP, 1}};
    struct cert_key *key;
    assert_ok(cert_key_make(&key));
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct cert *cert;
        uint8_t row[2 * sizeof(struct ca_record)];
        struct writer w = writer_over(row, sizeof(row));
        assert_ok(cert_make_ca(key, (const uint8_t[CLUSTER_ID_LEN]){1}, &rng_system,
                               (FIXTURE_NOW_MS - cases[i].age_days * DAY_MS) / 1000, cases[i].days, &cert));
        struct ca_record ca = {.cert_len = (uint16_t)cert_der(cert).len, .key_len = 64};
        memcpy(ca.cert, cert_der(cert).data, ca.cert_len);
        cert_free(cert);
        ca_record_encode(&w, &ca);
        put(*state, TABLE_CA, single_row_key(), &w);
        expect(*state, "ca-copy-expires", cases[i].notes, "ksctl cluster authority");
    }
    cert_key_free(key);
}

static void a_replaced_key_is_reported_with_the_event_that_ends_it(void **state)
{
    uint8_t row[2048];
    char time[TIME_TEXT_MAX], expected[64];
    struct fixture *f = *state;
    struct member_record member = fixture_member(7, "10.1.13.2", 0x0a);
    member.proof = PROOF_PSK;
    member.key = (struct key_ref){.known = true, .replaced = true, .bits = 24};
    struct writer w = writer_over(row, sizeof(row));
    member_record_encode(&w, &member);
    put(f, TABLE_MEMBER, member_row_key(7, &member.identity), &w);

    struct psk_record key = {.peer = {member.endpoint.addr, 32}, .psk.len = 40};
    for (uint32_t level = OLD_CREDENTIALS_LEVEL - 1; level <= OLD_CREDENTIALS_LEVEL; level++) {
        w = writer_over(row, sizeof(row));
        level_record_encode(&w, level);
        put(f, TABLE_META, level_row_key(), &w);
        for (int is_enrolled = 0; is_enrolled <= 1; is_enrolled++) {
            key.enrolment.is_set = is_enrolled;
            w = writer_over(row, sizeof(row));
            psk_record_encode(&w, &key);
            put(f, TABLE_PSK, psk_row_key(&key.peer), &w);
            bool is_withdrawn = is_enrolled && level == OLD_CREDENTIALS_LEVEL;
            expect(f, "stale-credentials", 1, is_withdrawn ? "next group reset" : "next KEK renewal");
        }
    }

    w = writer_over(row, sizeof(row));
    keys_record_encode(&w, &(struct keys_record){.group_id = 7, .old_credentials_ms = FIXTURE_NOW_MS});
    put(f, TABLE_KEYS, group_row_key(7), &w);
    snprintf(expected, sizeof(expected), "next group reset (%s)",
             time_text(FIXTURE_NOW_MS + OLD_CREDENTIALS_GAP_MS, time));
    expect(f, "stale-credentials", 1, expected);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_a_recent_successful_backup_ends_the_note, setup,
                                        teardown_server),
        cmocka_unit_test_setup_teardown(tokens_get_two_weeks_of_notice, setup, teardown_server),
        cmocka_unit_test_setup_teardown(saved_copies_of_a_renewed_ca_get_notice, setup, teardown_server),
        cmocka_unit_test_setup_teardown(a_replaced_key_is_reported_with_the_event_that_ends_it, setup,
                                        teardown_server),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
