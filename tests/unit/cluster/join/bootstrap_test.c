/* The bootstrap rules that the simulator's faults do not reach. */
#include "cluster/join/bootstrap.h"

#include "tests/lib/test.h"

static err_t store(void *context, const uint8_t initiator[NODE_ID_LEN])
{
    (void)context;
    (void)initiator;
    return E_OK;
}

static struct bootstrap server(size_t self, uint8_t id)
{
    struct bootstrap b = {.list = {{{"ks1", 8481}, {"ks2", 8481}}, 2, self},
                          .secret = {6, "shared"},
                          .id = {id},
                          .store_pledge = store};
    assert_ok(bootstrap_init(&b));
    return b;
}

static enum bootstrap_action round_with(struct bootstrap *from, struct bootstrap *to)
{
    uint8_t query[BOOTSTRAP_MESSAGE_LEN], reply[BOOTSTRAP_MESSAGE_LEN];
    size_t peer = 1 - from->list.self;
    assert_ok(bootstrap_round_begin(from, &rng_system));
    assert_ok(bootstrap_query(from, peer, query));
    assert_ok(bootstrap_reply(to, BYTES_OF(query), reply));
    bootstrap_receive(from, peer, BYTES_OF(reply));
    return bootstrap_round_end(from, &peer);
}

static void a_pledge_is_requested_from_one_volume(void **state)
{
    (void)state;
    struct bootstrap a = server(0, 1), b = server(1, 2), successor = server(1, 3);
    assert_int_equal(round_with(&a, &b), BOOTSTRAP_REPEAT);
    assert_false(bootstrap_has_pledged(&b));
    assert_int_equal(round_with(&a, &successor), BOOTSTRAP_WAIT);
    assert_false(bootstrap_has_pledged(&successor));
    assert_int_equal(round_with(&a, &successor), BOOTSTRAP_CREATE);
}

static void a_wrong_record_or_copied_volume_is_reported(void **state)
{
    (void)state;
    struct bootstrap a = server(0, 1), wrong[] = {server(0, 2), server(1, 1)};
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
        assert_int_equal(round_with(&a, &wrong[i]), BOOTSTRAP_WAIT);
        assert_int_equal(a.peers[1].status, PEER_WRONG_SERVER);
    }
}

static void a_pledged_server_does_not_initiate(void **state)
{
    (void)state;
    struct bootstrap a = server(0, 1), b = server(1, 2);
    a.pledge[0] = 9;
    assert_int_equal(round_with(&a, &b), BOOTSTRAP_WAIT);
    assert_int_equal(a.peers[0].status, PEER_STALE_PLEDGE);
}

static void missing_secrets_do_not_match(void **state)
{
    (void)state;
    struct bootstrap a = server(0, 1), b = server(1, 2);
    a.secret.len = b.secret.len = 0;
    assert_int_equal(round_with(&a, &b), BOOTSTRAP_WAIT);
    assert_int_equal(a.peers[1].status, PEER_OTHER_SECRET);
}

static void reflected_and_old_messages_are_no_replies(void **state)
{
    (void)state;
    struct bootstrap a = server(0, 1), b = server(1, 2);
    uint8_t query[BOOTSTRAP_MESSAGE_LEN], reply[BOOTSTRAP_MESSAGE_LEN];
    assert_ok(bootstrap_round_begin(&a, &rng_system));
    assert_ok(bootstrap_query(&a, 1, query));
    bootstrap_receive(&a, 1, BYTES_OF(query));
    assert_int_equal(a.peers[1].status, PEER_BAD_REPLY);
    assert_ok(bootstrap_reply(&b, BYTES_OF(query), reply));
    assert_ok(bootstrap_round_begin(&a, &rng_system));
    bootstrap_receive(&a, 1, BYTES_OF(reply));
    assert_int_equal(a.peers[1].status, PEER_BAD_REPLY);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pledge_is_requested_from_one_volume),
        cmocka_unit_test(a_wrong_record_or_copied_volume_is_reported),
        cmocka_unit_test(a_pledged_server_does_not_initiate),
        cmocka_unit_test(missing_secrets_do_not_match),
        cmocka_unit_test(reflected_and_old_messages_are_no_replies),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
