/* long_offer_test.c - long phase 1 offers share a bounded amount of memory, and never replace an ordinary negotiation. */
#include "tests/unit/proto/ike/long_offer.h"

#include "server/gdoi/gdoi_internal.h"
#include "tests/unit/server/member.h"

enum { LONG_LEN = 7188, FITTING = LONG_OFFER_BYTES_MAX / LONG_LEN };

static struct rig *rig;
static struct rig_member member, other;

static int setup(void **state)
{
    (void)state;
    rig = rig_ready();
    rig->config.half_open_max = HALF_OPEN_DEFAULT;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    rig_pass(rig, HALF_OPEN_MS + 1000);
    assert_int_equal(rig->core->gdoi->table.long_offer_count, 0);
    assert_int_equal(rig->core->gdoi->table.long_offer_bytes, 0);
    member_close(&member);
    rig_free(rig);
    return 0;
}

/* Sends message 1 from 10.2.0.0 + host; a length of 0 selects an ordinary offer. Returns true if it is answered. */
static bool offer(struct rig_member *m, unsigned host, size_t len)
{
    static struct datagram message;
    member_close(m);
    member_init(rig, m, 13, 2, RIG_PSK);
    m->at.addr = addr_v4(10, 2, (uint8_t)(host >> 8), (uint8_t)host);
    if (len == 0) {
        assert_ok(member_mm(rig, m, MM_EVENT_START, NULL));
    } else {
        long_offer_start(&m->mm, len, &message);
        member_send(rig, m, datagram_view(&message));
    }
    assert_true(rig->core->gdoi->table.long_offer_bytes <= LONG_OFFER_BYTES_MAX);
    assert_true(core_half_open(rig->core) <= rig->config.half_open_max);
    return member_get(rig, m);
}

/* Returns how many were answered. */
static unsigned flood(unsigned first_host, unsigned host_step, unsigned count, size_t len)
{
    unsigned answered = 0;
    for (unsigned i = 0; i < count; i++)
        answered += offer(&other, first_host + i * host_step, len);
    member_close(&other);
    return answered;
}

static void finish_phase1(void)
{
    assert_ok(member_mm(rig, &member, MM_EVENT_DATAGRAM, NULL));
    while (!member.sa.established) {
        assert_true(member_get(rig, &member));
        assert_ok(member_mm(rig, &member, MM_EVENT_DATAGRAM, NULL));
    }
}

static void the_memory_is_released_when_phase1_ends(void **state)
{
    (void)state;
    assert_true(offer(&member, 1, LONG_SA_BODY_MAX));
    assert_int_equal(rig->core->gdoi->table.long_offer_bytes, LONG_SA_BODY_MAX);
    finish_phase1();
    assert_int_equal(rig->core->gdoi->table.long_offer_bytes, 0);
    assert_false(offer(&member, 1, LONG_SA_BODY_MAX + 1));
    assert_int_equal(core_half_open(rig->core), 0);
}

static void a_flood_from_many_addresses_stops_at_the_bound(void **state)
{
    (void)state;
    assert_int_equal(flood(10, 1, FITTING + 20, LONG_LEN), FITTING);
    assert_int_equal(rig_metric(rig, METRIC_HALF_OPEN_REFUSED), 20);
    assert_true(offer(&member, 1, 0));
    finish_phase1();
    rig_pass(rig, HALF_OPEN_YOUNG_MS);
    assert_true(offer(&member, 2, LONG_SA_BODY_MAX)); /* It replaces several that have not answered. */
    finish_phase1();
}

static void the_shortest_long_offers_fit_their_list(void **state)
{
    (void)state;
    assert_int_equal(flood(10, 1, 300, SA_BODY_MAX + 1), LONG_OFFER_BYTES_MAX / (SA_BODY_MAX + 1));
}

static void one_address_gets_half_of_the_memory(void **state)
{
    (void)state;
    assert_int_equal(flood(10, 0, FITTING + 20, LONG_LEN), FITTING + 20);
    assert_int_equal(core_half_open(rig->core), FITTING / 2);
    assert_true(offer(&member, 1, LONG_LEN));
    finish_phase1();
}

static void long_offers_never_replace_an_ordinary_one(void **state)
{
    (void)state;
    rig->config.half_open_max = 8;
    assert_true(offer(&member, 1, 0));
    assert_int_equal(flood(1, 0, 10, LONG_LEN), 10); /* from the member's own address */
    rig_pass(rig, HALF_OPEN_YOUNG_MS);
    assert_int_equal(flood(10, 1, 20, LONG_LEN), 7);
    assert_int_equal(flood(100, 1, 7, 0), 7); /* Ordinary offers replace the long ones at once. */
    rig_pass(rig, HALF_OPEN_YOUNG_MS);
    assert_int_equal(flood(200, 1, 5, LONG_LEN), 0);
    finish_phase1();
}

static void a_verified_long_offer_is_never_replaced(void **state)
{
    (void)state;
    rig->config.half_open_max = 4;
    assert_true(offer(&member, 1, LONG_LEN));
    assert_ok(member_mm(rig, &member, MM_EVENT_DATAGRAM, NULL));
    assert_true(member_get(rig, &member));
    rig_pass(rig, HALF_OPEN_YOUNG_MS);
    assert_int_equal(flood(10, 1, 10, LONG_LEN), 3);
    assert_int_equal(flood(100, 1, 10, 0), 3);
    finish_phase1();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_memory_is_released_when_phase1_ends, setup, teardown),
        cmocka_unit_test_setup_teardown(a_flood_from_many_addresses_stops_at_the_bound, setup, teardown),
        cmocka_unit_test_setup_teardown(the_shortest_long_offers_fit_their_list, setup, teardown),
        cmocka_unit_test_setup_teardown(one_address_gets_half_of_the_memory, setup, teardown),
        cmocka_unit_test_setup_teardown(long_offers_never_replace_an_ordinary_one, setup, teardown),
        cmocka_unit_test_setup_teardown(a_verified_long_offer_is_never_replaced, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
