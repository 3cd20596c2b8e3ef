#include "cluster/link/raft_transport_hub.h"
#include "tests/lib/test.h"

static struct hub hub;

/* Slot 0 dials peer 0, which was last seen at 192.0.2.2. */
static int setup(void **state)
{
    (void)state;
    hub.peers[0] = (struct hub_peer){
        .used = true, .peer = {.host = "ks2", .port = 8481}, .lookup.address = addr_v4(192, 0, 2, 2)};
    return 0;
}

static unsigned dialed(void)
{
    return hub_lookup_endpoint(&hub, 0).addr.bytes[3];
}

static void every_address_is_tried_however_dns_rotates(void **state)
{
    for (unsigned step = 0; step < 3; step++) {
        setup(state);
        for (unsigned attempt = 0; attempt < 6; attempt++) {
            struct host_addresses found = {.count = 3};
            for (unsigned i = 0; i < 3; i++)
                found.list[i] = addr_v4(192, 0, 2, (uint8_t)(1 + (i + attempt * step) % 3));
            hub.peers[0].failures = attempt;
            assert_true(hub_lookup_begin(&hub, 0));
            hub_lookup_end(&hub, hub.peers[0].peer.id, &found, false);
            assert_int_equal(dialed(), 1 + (1 + attempt) % 3);
        }
    }
}

static void a_failed_lookup_keeps_the_last_address(void **state)
{
    (void)state;
    assert_true(hub_lookup_begin(&hub, 0));
    hub_lookup_end(&hub, hub.peers[0].peer.id, &(struct host_addresses){.error = "no such name"}, false);
    assert_int_equal(dialed(), 2);
}

static void a_late_answer_serves_the_next_attempt(void **state)
{
    (void)state;
    struct host_addresses found = {.list = {addr_v4(192, 0, 2, 7)}, .count = 1};
    assert_true(hub_lookup_begin(&hub, 0));
    assert_false(hub_lookup_begin(&hub, 0));
    hub_lookup_end(&hub, hub.peers[0].peer.id, &found, true);
    assert_false(hub_lookup_begin(&hub, 0));
    assert_int_equal(dialed(), 7);
    assert_true(hub_lookup_begin(&hub, 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_address_is_tried_however_dns_rotates),
        cmocka_unit_test_setup(a_failed_lookup_keeps_the_last_address, setup),
        cmocka_unit_test_setup(a_late_answer_serves_the_next_attempt, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
