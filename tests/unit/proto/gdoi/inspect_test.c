/* inspect_test.c - the probe decodes past whatever a member refuses, and reports exactly those messages. */
#include "tests/lib/test.h"

#include "tests/lib/gdoi_fixture.h"
#include "tests/lib/gdoi_inspect.h"

static uint8_t sa_buffer[2048], kd_buffer[2048];
static struct bytes sa_body, kd_body;
static struct group_policy policy;
static struct unsupported_list list;

static int setup(void **state)
{
    (void)state;
    struct writer sa = writer_over(sa_buffer, sizeof(sa_buffer)),
                  kd = writer_over(kd_buffer, sizeof(kd_buffer));
    fixture_policy_gcm(&policy);
    assert_ok(group_policy_encode_sa(&policy, NULL, &sa));
    assert_ok(group_policy_encode_kd(&policy, policy.kek.spi, &kd));
    sa_body = writer_bytes(&sa);
    kd_body = writer_bytes(&kd);
    return 0;
}

static err_t decode(struct unsupported_list *unsupported)
{
    struct gdoi_notes notes = {.place.unsupported = unsupported};
    unsupported_rewind(unsupported, 0);
    group_policy_close(&policy);
    err_t err = group_policy_from_sa(&policy, sa_body, true, &notes);
    return err == E_OK ? group_policy_add_kd(&policy, kd_body, NULL, &notes) : err;
}

/* Only a length, or an SA payload without its chain, may stop the probe. */
static void check_every_flip(uint8_t *buffer, size_t len)
{
    size_t reported = 0;
    for (size_t bit = 0; bit < 8 * len; bit++) {
        buffer[bit / 8] ^= (uint8_t)(1u << bit % 8);
        err_t member_err = decode(NULL), probe_err = decode(&list);
        bool is_layout = probe_err == E_TRUNCATED || probe_err == E_TRAILING || probe_err == E_BAD_LENGTH ||
                         (buffer == sa_buffer && bit / 8 == 8);
        if (!inspect_agrees(member_err, probe_err, &list) || (probe_err != E_OK && !is_layout))
            fail_msg("octet %zu, bit %zu: the member has '%s', the probe '%s' and %zu items", bit / 8,
                     bit % 8, err_text(member_err), err_text(probe_err), list.count);
        reported += member_err != E_OK && probe_err == E_OK;
        buffer[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    assert_true(reported > 100);
}

static void a_supported_policy_has_no_items(void **state)
{
    (void)state;
    assert_ok(decode(&list));
    assert_int_equal(list.count, 0);
}

static void every_changed_value_in_the_sa_is_accepted_or_reported(void **state)
{
    (void)state;
    check_every_flip(sa_buffer, sa_body.len);
}

static void every_changed_value_in_the_key_download_is_accepted_or_reported(void **state)
{
    (void)state;
    check_every_flip(kd_buffer, kd_body.len);
}

static void all_problems_are_listed_once_each(void **state)
{
    (void)state;
    static struct gdoi_sa sa;
    static uint8_t changed[sizeof(sa_buffer)];
    struct writer w = writer_over(changed, sizeof(changed));
    assert_ok(gdoi_sa_decode(&sa, sa_body));
    sa.sak.algorithm = 9;
    sa.sak.sig_hash = SIG_HASH_MD5;
    sa.sak.management = 1;
    for (size_t i = 0; i < sa.sat_count; i++) {
        sa.sats[i].esn = true;
        sa.sats[i].direction = DIRECTION_SENDER_ONLY;
    }
    gdoi_sa_encode(&w, &sa);
    sa_body = writer_bytes(&w);
    assert_err(decode(NULL), E_UNSUPPORTED);
    assert_ok(decode(&list));
    assert_int_equal(list.count, 5);
    assert_int_equal(policy.tek_count, 2);
    assert_int_equal(policy.selector_count, 2);
    assert_int_equal(policy.kek.cipher, CIPHER_NONE); /* although its key has the length of AES-256 */
}

static void ignored_items_cannot_hide_a_refusal(void **state)
{
    (void)state;
    struct wire_place place = {.payload = PAYLOAD_SAT, .field = "attribute", .unsupported = &list};
    list.count = 0;
    for (; place.attribute < (uint16_t)(2 * UNSUPPORTED_MAX); place.attribute++)
        unsupported_ignore(&place, "unknown attribute");
    assert_false(inspect_has_refusal(&list));
    for (; place.attribute < (uint16_t)(4 * UNSUPPORTED_MAX); place.attribute++)
        assert_ok(unsupported_skip(&place, E_RANGE, NULL));
    assert_true(inspect_has_refusal(&list));
    assert_int_equal(list.count, UNSUPPORTED_MAX);
}

/* The first attribute of the KEK packet follows the KD header, the packet header and the SPI. */
static void the_key_download_reveals_nothing_that_could_be_a_key(void **state)
{
    (void)state;
    enum { CLASS_AT = 4 + 5 + KEK_SPI_LEN };
    kd_buffer[CLASS_AT + 1] = 200;
    assert_ok(decode(&list));
    assert_true(list.items[0].place.is_attribute);
    kd_buffer[CLASS_AT] = 1;
    assert_ok(decode(&list));
    assert_false(list.items[0].place.is_attribute);
    kd_body.len--;
    assert_err(decode(&list), E_TRUNCATED);
    assert_int_equal(list.count, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_supported_policy_has_no_items, setup),
        cmocka_unit_test_setup(every_changed_value_in_the_sa_is_accepted_or_reported, setup),
        cmocka_unit_test_setup(every_changed_value_in_the_key_download_is_accepted_or_reported, setup),
        cmocka_unit_test_setup(all_problems_are_listed_once_each, setup),
        cmocka_unit_test_setup(ignored_items_cannot_hide_a_refusal, setup),
        cmocka_unit_test_setup(the_key_download_reveals_nothing_that_could_be_a_key, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
