/* record_test.c - limits and keys of rows. tests/unit/cluster/command/format_test.c has the round trips. */
#include "storage/record.h"

#include "storage/crc32c.h"
#include "tests/lib/test.h"
#include "tests/unit/storage/random_record.h"

static void a_member_without_quarantine_is_a_row_of_version_1(void **state)
{
    (void)state;
    struct draw d;
    draw_init(&d, 12);
    struct member_record in = draw_member(&d), out;
    uint8_t row[1024];
    struct writer w = writer_over(row, sizeof(row));
    in.proof = PROOF_UNKNOWN;
    in.quarantined_ms = 0;
    in.quarantine = NULL;
    member_record_encode(&w, &in);
    assert_int_equal(row[0], 1);
    assert_ok(member_record_decode(&out, writer_bytes(&w)));
    assert_int_equal(out.quarantined_ms, 0);
    assert_int_equal(out.first_sid, in.first_sid);
}

/* The state hash covers the row, so its format must not change. */
static void a_configured_key_is_a_row_of_version_1(void **state)
{
    (void)state;
    struct draw d;
    draw_init(&d, 11);
    struct psk_record in = {.peer = draw_prefix(&d), .psk = draw_wrapped(&d)}, out;
    uint8_t row[512];
    struct writer w = writer_over(row, sizeof(row));
    psk_record_encode(&w, &in);
    assert_int_equal(row[0], 1);
    assert_ok(psk_record_decode(&out, writer_bytes(&w)));
    assert_false(out.enrolment.is_set);
    assert_int_equal(out.psk.len, in.psk.len);
    assert_true(prefix_equal(&out.peer, &in.peer));
}

static void numbers_out_of_range_are_refused(void **state)
{
    (void)state;
    struct draw d;
    draw_init(&d, 8);
    static uint8_t row[RECORD_LEN_MAX];
    struct member_record m = draw_member(&d), out;
    m.sid_count = MEMBER_SID_MAX + 1;
    struct writer w = writer_over(row, sizeof(row));
    member_record_encode(&w, &m);
    assert_err(member_record_decode(&out, writer_bytes(&w)), E_RANGE);

    struct rekey_record r = draw_rekey(&d), r_out;
    r.kind = REKEY_RESET + 1;
    w = writer_over(row, sizeof(row));
    rekey_record_encode(&w, &r);
    assert_err(rekey_record_decode(&r_out, writer_bytes(&w)), E_RANGE);

    static struct group_record g, g_out;
    g = draw_group(&d);
    g.config.sid_bits = 17;
    w = writer_over(row, sizeof(row));
    group_record_encode(&w, &g);
    assert_err(group_record_decode(&g_out, writer_bytes(&w)), E_RANGE);
}

static void the_largest_anchor_fits_into_a_row_and_a_larger_one_is_refused(void **state)
{
    (void)state;
    static uint8_t der[ANCHOR_CRL_MAX + 1], row[ANCHOR_ROW_MAX];
    struct anchor_record in = {.cert = {der, ANCHOR_CERT_MAX}, .crl = {der, ANCHOR_CRL_MAX}}, out;
    memset(in.name, 'a', sizeof(in.name) - 1);
    struct writer w = writer_over(row, sizeof(row));
    anchor_record_encode(&w, &in);
    assert_ok(writer_end(&w));
    assert_ok(anchor_record_decode(&out, writer_bytes(&w)));
    assert_int_equal(out.crl.len, ANCHOR_CRL_MAX);
    in.crl.len++;
    w = writer_over(row, sizeof(row));
    anchor_record_encode(&w, &in);
    assert_err(writer_end(&w), E_LIMIT);
    in.crl.len = 0;
    in.cert.len++;
    w = writer_over(row, sizeof(row));
    anchor_record_encode(&w, &in);
    assert_err(writer_end(&w), E_LIMIT);
}

static void an_anchor_without_a_certificate_is_refused(void **state)
{
    (void)state;
    uint8_t row[512];
    struct anchor_record in = {.name = "ca"}, out;
    struct writer w = writer_over(row, sizeof(row));
    anchor_record_encode(&w, &in);
    assert_ok(writer_end(&w));
    assert_err(anchor_record_decode(&out, writer_bytes(&w)), E_RANGE);
}

static void host_bits_in_a_prefix_are_refused(void **state)
{
    (void)state;
    uint8_t row[64];
    struct psk_record in = {.peer = {addr_v4(10, 1, 0, 1), 16}}, out;
    struct writer w = writer_over(row, sizeof(row));
    psk_record_encode(&w, &in);
    assert_err(psk_record_decode(&out, writer_bytes(&w)), E_RANGE);
}

static void keys_sort_as_numbers_do(void **state)
{
    (void)state;
    for (uint32_t n = 0; n < 100000; n += 255) {
        struct row_key low = rekey_row_key(n, 7), high = rekey_row_key(n + 1, 0);
        assert_int_equal(low.len, 8);
        assert_true(memcmp(low.data, high.data, low.len) < 0);
    }
}

static void two_members_never_share_a_key(void **state)
{
    (void)state;
    struct identity a = {.type = ID_FQDN, .len = 2, .data = {'a', 'b'}};
    struct identity b = {.type = ID_FQDN, .len = 1, .data = {'a'}};
    struct row_key x = member_row_key(1, &a), y = member_row_key(1, &b), z = member_row_key(2, &a);
    assert_false(x.len == y.len && memcmp(x.data, y.data, x.len) == 0);
    assert_int_equal(x.len, z.len);
    assert_int_not_equal(memcmp(x.data, z.data, x.len), 0);
}

static void a_level_is_a_number_from_1_and_nothing_else(void **state)
{
    (void)state;
    uint8_t buf[5] = {0};
    uint32_t level;
    struct writer w = writer_over(buf, sizeof(buf));
    level_record_encode(&w, 7);
    assert_int_equal(w.len, 4);
    assert_ok(level_record_decode(&level, writer_bytes(&w)));
    assert_int_equal(level, 7);
    assert_err(level_record_decode(&level, (struct bytes){buf, 3}), E_TRUNCATED);
    assert_err(level_record_decode(&level, (struct bytes){buf, 5}), E_TRAILING);
    memset(buf, 0, sizeof(buf));
    assert_err(level_record_decode(&level, (struct bytes){buf, 4}), E_RANGE);
}

static void the_checksum_is_crc32c(void **state)
{
    (void)state;
    /* RFC 3720 B.4: 32 bytes of zeros, of ones, and counting up; and the usual check value. */
    uint8_t data[32] = {0};
    assert_int_equal(crc32c(0, BYTES_OF(data)), 0x8a9136aa);
    memset(data, 0xff, sizeof(data));
    assert_int_equal(crc32c(0, BYTES_OF(data)), 0x62a8ab43);
    for (uint8_t i = 0; i < 32; i++)
        data[i] = i;
    assert_int_equal(crc32c(0, BYTES_OF(data)), 0x46dd794e);
    assert_int_equal(crc32c(0, bytes_of_text("123456789")), 0xe3069283);
    uint32_t whole = crc32c(0, BYTES_OF(data));
    for (size_t cut = 0; cut <= sizeof(data); cut++)
        assert_int_equal(
            crc32c(crc32c(0, bytes_slice(BYTES_OF(data), 0, cut)), bytes_slice(BYTES_OF(data), cut, 32)),
            whole);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_member_without_quarantine_is_a_row_of_version_1),
        cmocka_unit_test(a_configured_key_is_a_row_of_version_1),
        cmocka_unit_test(the_largest_anchor_fits_into_a_row_and_a_larger_one_is_refused),
        cmocka_unit_test(an_anchor_without_a_certificate_is_refused),
        cmocka_unit_test(numbers_out_of_range_are_refused),
        cmocka_unit_test(host_bits_in_a_prefix_are_refused),
        cmocka_unit_test(keys_sort_as_numbers_do),
        cmocka_unit_test(two_members_never_share_a_key),
        cmocka_unit_test(a_level_is_a_number_from_1_and_nothing_else),
        cmocka_unit_test(the_checksum_is_crc32c),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
