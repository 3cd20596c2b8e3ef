/* probe_algorithms_test.c - the probe's report and a member's refusal name each algorithm, and blame no correct key. */
#include "tests/lib/test.h"

#include "proto/wire/gdoi_kd.h"
#include "proto/wire/gdoi_sa.h"
#include "server/rest/probe_view.h"
#include "tests/lib/gdoi_fixture.h"

static struct gdoi_sa sa;
static struct gdoi_kd kd;
static const uint8_t key[64] = {1};

static int setup(void **state)
{
    static uint8_t sa_buffer[2048], kd_buffer[2048];
    static struct group_policy policy;
    struct writer s = writer_over(sa_buffer, sizeof(sa_buffer)),
                  k = writer_over(kd_buffer, sizeof(kd_buffer));
    (void)state;
    fixture_policy_gcm(&policy);
    policy.tek_count = 1;
    assert_ok(group_policy_encode_sa(&policy, NULL, &s));
    assert_ok(group_policy_encode_kd(&policy, policy.kek.spi, &k));
    assert_ok(gdoi_sa_inspect(&sa, writer_bytes(&s), NULL));
    assert_ok(gdoi_kd_inspect(&kd, writer_bytes(&k), NULL));
    sa.sat_count = 1;
    group_policy_close(&policy);
    return 0;
}

/* Expects name in the report's field, and in a member's refusal. The keys must add no finding. */
static void check(const char *field, const char *name, size_t findings, bool is_refused)
{
    static struct probe_result result;
    static const struct group_config local;
    uint8_t sa_buffer[2048], kd_buffer[2048];
    struct writer s = writer_over(sa_buffer, sizeof(sa_buffer)),
                  k = writer_over(kd_buffer, sizeof(kd_buffer));
    struct gdoi_notes probe = {.place.unsupported = &result.unsupported}, member = {0};
    gdoi_sa_encode(&s, &sa);
    gdoi_kd_encode(&k, &kd);
    memset(&result, 0, sizeof(result));
    assert_ok(group_policy_from_sa(&result.policy, writer_bytes(&s), true, &probe));
    gdoi_notes_locate(&probe, "SA", writer_bytes(&s));
    assert_int_equal(result.unsupported.count, findings);
    assert_ok(group_policy_add_kd(&result.policy, writer_bytes(&k), NULL, &probe));
    assert_int_equal(result.unsupported.count, findings);

    json_t *view = probe_view(&result, &local);
    const json_t *part = strcmp(field, "transform") == 0 ? json_array_get(json_object_get(view, "teks"), 0)
                                                         : json_object_get(view, "kek");
    assert_string_equal(json_string_value(json_object_get(part, field)), name);
    json_decref(view);
    group_policy_close(&result.policy);

    assert_int_equal(group_policy_from_sa(&result.policy, writer_bytes(&s), false, &member),
                     is_refused ? E_UNSUPPORTED : E_OK);
    assert_int_equal(strstr(member.reason, name) != NULL, is_refused);
    group_policy_close(&result.policy);
}

static void traffic_transforms_are_named(void **state)
{
    enum support { YES, LEGACY, NO };
    static const struct {
        const char *name;
        uint16_t protocol, transform, key_bits, auth, key_len, integrity_len;
        enum support support;
    } rows[] = {
        {"aes256-sha256", SAT_ESP, 12, 256, 5, 32, 32, YES},
        {"aes192-sha1", SAT_ESP, 12, 0, 2, 24, 20, YES},
        {"aes128-gcm8", SAT_ESP, 18, 128, 0, 20, 0, YES},
        {"aes192-gcm12", SAT_ESP, 19, 192, 0, 28, 0, YES},
        {"aes256-gcm16", SAT_ESP, 20, 256, 0, 36, 0, YES},
        {"3des-sha1", SAT_ESP, 3, 0, 2, 24, 20, LEGACY},
        {"3des-sha256", SAT_ESP, 3, 0, 5, 24, 32, LEGACY},
        {"3des-sha384", SAT_ESP, 3, 0, 6, 24, 48, LEGACY},
        {"3des-sha512", SAT_ESP, 3, 0, 7, 24, 64, LEGACY},
        {"3des-md5", SAT_ESP, 3, 0, 1, 24, 16, NO},
        {"3des-aes-xcbc", SAT_ESP, 3, 0, 9, 24, 16, NO},
        {"des-iv64", SAT_ESP, 1, 0, 0, 8, 0, NO},
        {"des-des-mac", SAT_ESP, 2, 0, 3, 8, 8, NO},
        {"rc5-kpdk", SAT_ESP, 4, 0, 4, 16, 16, NO},
        {"idea-ripemd160", SAT_ESP, 5, 0, 8, 16, 20, NO},
        {"cast128-sha1", SAT_ESP, 6, 128, 2, 16, 20, NO},
        {"blowfish448-sha1", SAT_ESP, 7, 448, 2, 56, 20, NO},
        {"3idea", SAT_ESP, 8, 0, 0, 48, 0, NO},
        {"des-iv32", SAT_ESP, 9, 0, 0, 8, 0, NO},
        {"rc4-rsa", SAT_ESP, 10, 0, 10, 16, 0, NO},
        {"null-sha256", SAT_ESP, 11, 0, 5, 0, 32, NO},
        {"null-aes256-gmac", SAT_ESP, 11, 0, 13, 0, 36, NO},
        {"aes128", SAT_ESP, 12, 128, 0, 16, 0, NO},
        {"aes128-ctr-sha256", SAT_ESP, 13, 128, 5, 20, 32, NO},
        {"aes128-ccm8", SAT_ESP, 14, 128, 0, 19, 0, NO},
        {"aes192-ccm12", SAT_ESP, 15, 192, 0, 27, 0, NO},
        {"aes256-ccm16", SAT_ESP, 16, 256, 0, 35, 0, NO},
        {"seed-sha1", SAT_ESP, 21, 0, 2, 16, 20, NO},
        {"camellia256-sha256", SAT_ESP, 22, 256, 5, 32, 32, NO},
        {"aes128-gmac", SAT_ESP, 23, 128, 0, 20, 0, NO},
        {"unknown(17)-unknown(65535)", SAT_ESP, 17, 0, 65535, 16, 16, NO},
        {"ah-md5", SAT_AH, 2, 0, 1, 0, 16, NO},
        {"ah-sha1", SAT_AH, 3, 0, 2, 0, 20, NO},
        {"ah-sha256", SAT_AH, 5, 0, 5, 0, 32, NO},
        {"ah-aes-xcbc", SAT_AH, 9, 0, 9, 0, 16, NO},
        {"ah-aes256-gmac", SAT_AH, 13, 0, 13, 0, 36, NO},
        {"ah-unknown(14)", SAT_AH, 14, 0, 0, 0, 16, NO},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        sa.sats[0].protocol = (uint8_t)rows[i].protocol;
        sa.sats[0].transform = (uint8_t)rows[i].transform;
        sa.sats[0].key_bits = rows[i].key_bits;
        sa.sats[0].auth = rows[i].auth;
        kd.teks[0].key = (struct bytes){key, rows[i].key_len};
        kd.teks[0].integrity = (struct bytes){key, rows[i].integrity_len};
        check("transform", rows[i].name, rows[i].support == NO, rows[i].support != YES);
    }
}

static void rekey_algorithms_are_named(void **state)
{
    static const struct {
        const char *field, *name;
        uint16_t cipher, iv_and_key_len, signature, hash;
        bool is_refused;
    } rows[] = {
        {"cipher", "des", 1, 16, 1, 3, true},          {"cipher", "3des", 2, 32, 1, 3, false},
        {"cipher", "aes128", 3, 32, 1, 3, false},      {"cipher", "unknown(4)", 4, 32, 1, 3, true},
        {"signature", "dss", 3, 32, 2, 2, true},       {"signature", "ecdss", 3, 32, 3, 2, true},
        {"signature", "ecdsa384", 3, 32, 5, 0, false}, {"signature", "ecdsa521", 3, 32, 6, 5, true},
        {"hash", "sha512", 3, 32, 6, 0, true},         {"hash", "md5", 3, 32, 1, 1, true},
        {"hash", "sha1", 3, 32, 1, 2, false},          {"hash", "unknown(6)", 3, 32, 1, 6, true},
    };
    (void)state;
    sa.sak.key_bits = 0;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        sa.sak.algorithm = rows[i].cipher;
        sa.sak.sig_algorithm = rows[i].signature;
        sa.sak.sig_hash = rows[i].hash;
        kd.kek.iv_and_key = (struct bytes){key, rows[i].iv_and_key_len};
        check(rows[i].field, rows[i].name, rows[i].is_refused, rows[i].is_refused);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(traffic_transforms_are_named, setup),
        cmocka_unit_test_setup(rekey_algorithms_are_named, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
