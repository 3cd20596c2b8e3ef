/* Multicast rekeys: joining and leaving the group, changing the transport, and delaying acknowledgements.
 *
 * The world (../world.h) is a real member with simulated key servers, w->ks.
 * world_open(seed, servers) creates it, and world_run(w, ms) advances its time. world_registered(seed)
 * creates one whose member has already registered. A server's registered field counts the
 * registrations that it has served. The group's first TEK has SPI 0x1001 and lasts 3600 s. world_tek()
 * takes an SPI and a lifetime in seconds. world_rekey() builds a rekey, and world_push() sends it by
 * unicast. A round tries the servers in turn. */
#include "tests/unit/gm-agent/world.h"

static uint8_t push_buffer[ISAKMP_MESSAGE_MAX];
static const struct endpoint group = {{AF_INET, {239, 1, 1, 1}}, 848};

static bool listens_to_group(const struct world *w)
{
    struct endpoint joined = agent_rekey_group(&w->agent);
    struct datapath_state state;
    agent_datapath_state(&w->agent, &state);
    assert_true(endpoint_equal(&joined, &state.rekey_group));
    return endpoint_equal(&joined, &group);
}

static struct world *registered_for_multicast(uint64_t seed)
{
    struct world *w = world_open(seed, 1);
    w->policy.rekey_dst = group;
    world_start(w);
    world_run(w, 1000);
    assert_true(w->agent.keys.registered);
    return w;
}

static void a_registration_supplies_the_multicast_group(void **state)
{
    (void)state;
    uint64_t logged = event_count(EV_GM_REKEY_TRANS_2_MULTI);
    struct world *w = registered_for_multicast(1);
    assert_true(listens_to_group(w));
    assert_int_equal(event_count(EV_GM_REKEY_TRANS_2_MULTI), logged + 1);
    world_close(w);
}

static void the_transport_changes_with_a_kek_and_without_a_registration(void **state)
{
    (void)state;
    uint64_t multi = event_count(EV_GM_REKEY_TRANS_2_MULTI), uni = event_count(EV_GM_REKEY_TRANS_2_UNI);
    struct world *w = world_registered(2);
    struct endpoint unicast = w->policy.rekey_dst;
    assert_int_equal(agent_rekey_group(&w->agent).addr.family, 0);
    w->policy.rekey_dst = group;
    world_push(w, world_rekey_kek(w, push_buffer)); /* The change itself arrives by unicast. */
    world_run(w, 100);
    assert_true(listens_to_group(w));
    struct tek next = world_tek(w, 0x1002, 3600);
    world_multicast(w, world_rekey(w, &next, push_buffer));
    world_run(w, 100);
    assert_true(world_accepts_spi(w, 0x1002));
    next = world_tek(w, 0x1003, 3600);
    world_push(w, world_rekey(w, &next, push_buffer)); /* Unicast rekeys are still accepted. */
    world_run(w, 100);
    assert_true(world_accepts_spi(w, 0x1003));
    assert_true(listens_to_group(w));
    w->policy.rekey_dst = unicast;
    world_multicast(w, world_rekey_kek(w, push_buffer)); /* The change back arrives by multicast. */
    world_run(w, 100);
    assert_int_equal(agent_rekey_group(&w->agent).addr.family, 0);
    assert_int_equal(event_count(EV_GM_REKEY_TRANS_2_MULTI), multi + 1);
    assert_int_equal(event_count(EV_GM_REKEY_TRANS_2_UNI), uni + 2); /* The registration logged one. */
    assert_int_equal(w->agent.stats.registrations, 1);
    assert_int_equal(w->agent.stats.rekeys, 4);
    world_close(w);
}

static void without_a_kek_there_is_no_group_to_listen_to(void **state)
{
    (void)state;
    struct world *w = registered_for_multicast(3);
    rekey_listen_drop(&w->agent.keys.listen); /* The KEK expires. */
    assert_int_equal(agent_rekey_group(&w->agent).addr.family, 0);
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_CLEAR});
    world_run(w, 5000);
    assert_true(listens_to_group(w));
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_STOP});
    assert_int_equal(agent_rekey_group(&w->agent).addr.family, 0);
    world_close(w);
}

static void acknowledgements_of_a_multicast_rekey_are_spread_out(void **state)
{
    (void)state;
    uint64_t earliest_ms = UINT64_MAX, latest_ms = 0;
    for (uint64_t seed = 10; seed < 30; seed++) {
        struct world *w = registered_for_multicast(seed);
        struct tek next = world_tek(w, 0x1002, 3600);
        uint64_t sent_ms = w->now_ms;
        world_multicast(w, world_rekey(w, &next, push_buffer));
        while (w->acks.count == 0 && w->now_ms < sent_ms + 2 * (uint64_t)GM_ACK_JITTER_MS)
            world_run(w, 10);
        uint64_t delay_ms = w->now_ms - sent_ms;
        assert_int_equal(w->acks.count, 1);
        earliest_ms = delay_ms < earliest_ms ? delay_ms : earliest_ms;
        latest_ms = delay_ms > latest_ms ? delay_ms : latest_ms;
        world_close(w);
    }
    assert_true(latest_ms <= GM_ACK_JITTER_MS + 100);
    assert_true(latest_ms - earliest_ms > GM_ACK_JITTER_MS / 2);
}

/* Multicast reaches a member at any address, so a rekey does not show that the server knows the new one. */
static void a_rekey_does_not_cancel_the_registration_from_a_new_address(void **state)
{
    (void)state;
    /* The rekey arrives before the first round, or during the back-off after that round has timed out. */
    static const uint64_t outages_ms[] = {0, 10500};
    for (size_t i = 0; i < ARRAY_LEN(outages_ms); i++) {
        struct world *w = registered_for_multicast(4);
        struct tek next = world_tek(w, 0x1002, 3600);
        w->config.local.addr = w->agent.addresses.local.addr = addr_v4(10, 1, 20, 3);
        world_event(w, &(struct agent_event){.kind = AGENT_EVENT_ADDRESS_READY, .moved = true});
        w->ks[0].dead = true;
        if (outages_ms[i] != 0)
            world_run(w, outages_ms[i]);
        w->ks[0].dead = false;
        assert_int_not_equal(w->agent.phase, GM_REGISTERING);
        assert_int_equal(w->agent.schedule.failed_rounds, i);
        world_multicast(w, world_rekey(w, &next, push_buffer));
        assert_true(world_accepts_spi(w, 0x1002));
        world_run(w, 60000);
        assert_int_equal(w->ks[0].registered, 2);

        /* Once the server has the address, a rekey cancels a retry as usual. */
        gm_schedule_request(&w->agent.schedule, GM_REASON_ROUND_FAILED, NULL);
        next = world_tek(w, 0x1003, 3600);
        world_multicast(w, world_rekey(w, &next, push_buffer));
        world_run(w, 60000);
        assert_int_equal(w->ks[0].registered, 2);
        world_close(w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_registration_supplies_the_multicast_group),
        cmocka_unit_test(the_transport_changes_with_a_kek_and_without_a_registration),
        cmocka_unit_test(without_a_kek_there_is_no_group_to_listen_to),
        cmocka_unit_test(acknowledgements_of_a_multicast_rekey_are_spread_out),
        cmocka_unit_test(a_rekey_does_not_cancel_the_registration_from_a_new_address),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
