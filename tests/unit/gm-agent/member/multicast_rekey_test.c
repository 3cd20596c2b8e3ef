/* Rekeys by multicast at the member: it learns the group with a KEK, hears both ways, moves back, and answers
 * late. */
#include "tests/unit/gm-agent/world.h"

static uint8_t push_buffer[ISAKMP_MESSAGE_MAX];
static const struct endpoint group = {{AF_INET, {239, 1, 1, 1}}, 848};

static void world_cast(struct world *w, struct bytes datagram)
{
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_DATAGRAM,
                                         .from = w->ks[0].address,
                                         .group = group.addr,
                                         .datagram = datagram});
}

static bool listens_to_group(const struct world *w)
{
    struct endpoint at = agent_rekey_group(&w->agent);
    struct datapath_state state;
    agent_datapath_state(&w->agent, &state);
    assert_true(endpoint_equal(&at, &state.rekey_group));
    return endpoint_equal(&at, &group);
}

static struct world *world_of_group(uint64_t seed)
{
    struct world *w = world_open(seed, 1);
    w->policy.rekey_dst = group;
    world_start(w);
    world_run(w, 1000);
    assert_true(w->agent.keys.registered);
    return w;
}

static void a_registration_tells_the_group(void **state)
{
    (void)state;
    uint64_t said = event_count(EV_GM_REKEY_TRANS_2_MULTI);
    struct world *w = world_of_group(1);
    assert_true(listens_to_group(w));
    assert_int_equal(event_count(EV_GM_REKEY_TRANS_2_MULTI), said + 1);
    world_close(w);
}

static void the_transport_changes_with_a_kek_and_without_a_registration(void **state)
{
    (void)state;
    uint64_t multi = event_count(EV_GM_REKEY_TRANS_2_MULTI), uni = event_count(EV_GM_REKEY_TRANS_2_UNI);
    struct world *w = world_registered(2);
    struct endpoint to_each = w->policy.rekey_dst;
    assert_int_equal(agent_rekey_group(&w->agent).addr.family, 0);
    w->policy.rekey_dst = group;
    world_push(w, world_rekey_kek(w, push_buffer)); /* the last one by unicast */
    world_run(w, 100);
    assert_true(listens_to_group(w));
    struct tek next = world_tek(w, 0x1002, 3600);
    world_cast(w, world_rekey(w, &next, push_buffer));
    world_run(w, 100);
    assert_true(world_receives(w, 0x1002));
    next = world_tek(w, 0x1003, 3600);
    world_push(w, world_rekey(w, &next, push_buffer)); /* to our own address: as good */
    world_run(w, 100);
    assert_true(world_receives(w, 0x1003));
    assert_true(listens_to_group(w));
    w->policy.rekey_dst = to_each;
    world_cast(w, world_rekey_kek(w, push_buffer)); /* the last one by multicast */
    world_run(w, 100);
    assert_int_equal(agent_rekey_group(&w->agent).addr.family, 0);
    assert_int_equal(event_count(EV_GM_REKEY_TRANS_2_MULTI), multi + 1);
    assert_int_equal(event_count(EV_GM_REKEY_TRANS_2_UNI), uni + 2); /* the first one by the registration */
    assert_int_equal(w->agent.stats.registrations, 1);
    assert_int_equal(w->agent.stats.rekeys, 4);
    world_close(w);
}

static void without_a_kek_there_is_no_group_to_listen_to(void **state)
{
    (void)state;
    struct world *w = world_of_group(3);
    rekey_listen_drop(&w->agent.keys.listen); /* as at its end */
    assert_int_equal(agent_rekey_group(&w->agent).addr.family, 0);
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_CLEAR});
    world_run(w, 5000);
    assert_true(listens_to_group(w));
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_STOP});
    assert_int_equal(agent_rekey_group(&w->agent).addr.family, 0);
    world_close(w);
}

static void a_multicast_is_answered_within_its_jitter_and_not_by_all_at_once(void **state)
{
    (void)state;
    uint64_t earliest_ms = UINT64_MAX, latest_ms = 0;
    for (uint64_t seed = 10; seed < 30; seed++) {
        struct world *w = world_of_group(seed);
        struct tek next = world_tek(w, 0x1002, 3600);
        uint64_t sent_ms = w->now_ms;
        world_cast(w, world_rekey(w, &next, push_buffer));
        while (w->acks.count == 0 && w->now_ms < sent_ms + 2 * GM_ACK_JITTER_MS)
            world_run(w, 10);
        uint64_t took_ms = w->now_ms - sent_ms;
        assert_int_equal(w->acks.count, 1);
        earliest_ms = took_ms < earliest_ms ? took_ms : earliest_ms;
        latest_ms = took_ms > latest_ms ? took_ms : latest_ms;
        world_close(w);
    }
    assert_true(latest_ms <= GM_ACK_JITTER_MS + 100);
    assert_true(latest_ms - earliest_ms > GM_ACK_JITTER_MS / 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_registration_tells_the_group),
        cmocka_unit_test(the_transport_changes_with_a_kek_and_without_a_registration),
        cmocka_unit_test(without_a_kek_there_is_no_group_to_listen_to),
        cmocka_unit_test(a_multicast_is_answered_within_its_jitter_and_not_by_all_at_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
