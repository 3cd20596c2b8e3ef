/* Every phase with every event, first for the transition table alone and then for a whole member.
 *
 * The world (../world.h) is a real member with simulated key servers, w->ks.
 * world_open(seed, servers) creates it, and world_run(w, ms) advances its time. world_registered(seed)
 * creates one whose member has already registered. A server's registered field counts the
 * registrations that it has served. A round tries the servers in turn. */
#include "tests/unit/gm-agent/world.h"

enum { PHASES = GM_STOPPED - GM_IDLE + 1, SAME = 0 };

/* The columns of both tables are GM_IDLE, GM_REGISTERING, GM_CONNECTING, GM_NO_ADDRESS and GM_STOPPED. */
static const int transitions[GM_ON_STOP + 1][PHASES] = {
    [GM_ON_REGISTER] = {GM_REGISTERING, SAME, SAME, SAME, SAME},
    [GM_ON_CONNECT] = {GM_CONNECTING, SAME, SAME, SAME, SAME},
    [GM_ON_ROUND_END] = {SAME, GM_IDLE, GM_IDLE, SAME, SAME},
    [GM_ON_ADDRESS_LOST] = {GM_NO_ADDRESS, SAME, SAME, SAME, SAME},
    [GM_ON_ADDRESS_READY] = {SAME, SAME, SAME, GM_IDLE, SAME},
    [GM_ON_STOP] = {GM_STOPPED, SAME, SAME, GM_STOPPED, SAME},
};

/* A registration is due in each case, and the address that becomes ready is a new one. Events that are not
 * listed never change the phase. */
static const int member_transitions[AGENT_EVENT_STOP + 1][PHASES] = {
    [AGENT_EVENT_START] = {GM_REGISTERING, SAME, SAME, SAME, SAME},
    [AGENT_EVENT_TIMER] = {GM_REGISTERING, SAME, GM_REGISTERING, SAME, SAME},
    [AGENT_EVENT_ADDRESS_LOST] = {GM_NO_ADDRESS, GM_NO_ADDRESS, GM_NO_ADDRESS, SAME, SAME},
    [AGENT_EVENT_ADDRESS_READY] = {SAME, GM_IDLE, GM_IDLE, GM_IDLE, SAME},
    [AGENT_EVENT_CONTACT_CHECK] = {GM_CONNECTING, SAME, SAME, SAME, SAME},
    [AGENT_EVENT_CLEAR] = {SAME, GM_IDLE, GM_IDLE, SAME, SAME},
    [AGENT_EVENT_STOP] = {GM_STOPPED, GM_STOPPED, GM_STOPPED, GM_STOPPED, SAME},
};

static void the_table_allows_only_the_expected_transitions(void **state)
{
    (void)state;
    for (enum gm_phase_event event = 0; event <= GM_ON_STOP; event++)
        for (int before = GM_IDLE; before <= GM_STOPPED; before++) {
            enum gm_phase phase = (enum gm_phase)before;
            int expected = transitions[event][before - GM_IDLE];
            assert_int_equal(gm_phase_advance(&phase, event), expected != SAME);
            assert_int_equal(phase, expected != SAME ? expected : before);
        }
}

/* Returns a member that has registered once, and has entered the phase during an outage of its server. */
static struct world *member_in(int phase)
{
    static const enum agent_event_kind causes[PHASES] = {AGENT_EVENT_TIMER, AGENT_EVENT_NEEDS_SIDS,
                                                         AGENT_EVENT_REPORT, AGENT_EVENT_ADDRESS_LOST,
                                                         AGENT_EVENT_STOP};
    struct world *w = world_registered(1);
    world_run(w, 10000);
    w->ks[0].dead = true;
    world_event(w, &(struct agent_event){.kind = causes[phase - GM_IDLE]});
    world_run(w, 8000); /* A report gives up after 1 + 2 + 4 s, whereas a registration is still waiting. */
    w->ks[0].dead = false;
    assert_int_equal(w->agent.phase, phase);
    return w;
}

static void each_event_leads_to_the_expected_phase_and_loses_no_registration(void **state)
{
    (void)state;
    static const struct time_check no_packets;
    for (enum agent_event_kind kind = 0; kind <= AGENT_EVENT_STOP; kind++)
        for (int before = GM_IDLE; before <= GM_STOPPED; before++) {
            struct world *w = member_in(before);
            struct mm_job stale_job = {0};
            int expected = member_transitions[kind][before - GM_IDLE];
            if (before != GM_REGISTERING)
                gm_schedule_request(&w->agent.schedule, GM_REASON_KEYS_EXPIRING, NULL);
            world_event(w, &(struct agent_event){kind, .datagram = bytes_of_text("noise"), .job = &stale_job,
                                                 .why = "test", .time_check = &no_packets, .moved = true});
            assert_int_equal(w->agent.phase, expected != SAME ? expected : before);
            assert_int_equal(registration_active(&w->agent.ike.gdoi_attempt),
                             gm_phase_is_in_round(w->agent.phase));

            world_event(w, &(struct agent_event){.kind = AGENT_EVENT_ADDRESS_READY});
            world_run(w, 20000);
            assert_int_equal(w->ks[0].registered, w->agent.phase == GM_STOPPED ? 1 : 2);
            world_close(w);
        }
}

static void the_first_round_waits_until_a_server_name_is_resolved(void **state)
{
    (void)state;
    struct world *w = world_open(2, 1);
    w->agent.addresses.servers[0].addr = addr_v4(0, 0, 0, 0);
    world_start(w);
    world_run(w, 60000);
    assert_int_equal(w->sent_by_agent, 0);
    w->agent.addresses.servers[0] = w->ks[0].address;
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_ADDRESS_READY});
    world_run(w, 100);
    assert_true(w->agent.keys.registered);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_table_allows_only_the_expected_transitions),
        cmocka_unit_test(each_event_leads_to_the_expected_phase_and_loses_no_registration),
        cmocka_unit_test(the_first_round_waits_until_a_server_name_is_resolved),
    };
    world_trace();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
