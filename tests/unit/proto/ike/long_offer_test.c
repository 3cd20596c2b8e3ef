/* long_offer_test.c - the main mode responder accepts long lists of proposals. */
#include "tests/unit/proto/ike/long_offer.h"

#include "tests/unit/proto/ike/signed_exchange.h"

static struct exchange ex;

static void complete(size_t len)
{
    static struct datagram messages[8];
    struct mm_effects out;
    exchange_start(&ex);
    long_offer_start(&ex.i, len, &messages[1]);
    assert_int_equal(main_mode_long_offer_len(datagram_view(&messages[1])), len);
    for (int n = 1; n <= 6; n++)
        assert_ok(
            exchange_feed(n % 2 == 1 ? &ex.r : &ex.i, datagram_view(&messages[n]), &messages[n + 1], &out));
    assert_true(messages[2].len < 200);
    assert_int_equal(ex.i.state, MM_ESTABLISHED);
    assert_true(exchange_agrees(&ex.i, &ex.r));
    exchange_close(&ex);
}

static void a_long_offer_is_authenticated_with_a_key_or_a_certificate(void **state)
{
    (void)state;
    static const size_t lengths[] = {SA_BODY_MAX + 1, 7188, LONG_SA_BODY_MAX};
    struct exchange_pki pki;
    exchange_pki_open(&pki, "P-256");
    for (size_t i = 0; i < ARRAY_LEN(lengths); i++) {
        exchange_defaults(&ex, "aes256-sha256-ecp256", 1);
        complete(lengths[i]);
        exchange_signed(&ex, &pki, "aes256-sha256-ecp256", 1);
        complete(lengths[i]);
    }
    exchange_pki_close(&pki);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_long_offer_is_authenticated_with_a_key_or_a_certificate),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
