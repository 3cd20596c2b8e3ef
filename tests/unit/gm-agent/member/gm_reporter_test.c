/* A member's reports, and what it learns by their answers: a lost rekey is found out without another rekey. */
#include "tests/unit/gm-agent/world.h"

#include "base/version.h"

static uint8_t push_buffer[ISAKMP_MESSAGE_MAX];

/* The group has one more key, and this member does not hear of it. */
static void miss_a_rekey(struct world *w, uint32_t spi)
{
    w->policy.teks[w->policy.tek_count++] = world_tek(w, spi, 7200);
    w->seq++;
}

static void network(struct world *w, bool up)
{
    for (size_t i = 0; i < WORLD_SERVERS; i++)
        w->ks[i].dead = !up;
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_NETWORK});
}

static void a_registration_is_followed_by_a_report(void **state)
{
    (void)state;
    static const uint8_t version[] = {QUORATE_VERSION_OCTETS};
    struct world *w = world_registered(1);
    world_run(w, 1000);
    const struct member_report *r = &w->ks[0].report;
    assert_int_equal(w->ks[0].reports, 1);
    assert_int_equal(r->build.level, PEER_LEVEL);
    assert_memory_equal(r->build.version, version, sizeof(version));
    assert_int_equal(r->datapath, REPORT_DATAPATH_WORKS);
    assert_string_equal(r->backend, "user");
    assert_string_equal(r->why, "");
    assert_string_equal(r->failure, "");
    assert_memory_equal(r->kek_spi, w->policy.kek.spi, KEK_SPI_LEN);
    world_run(w, 3600000 / 2);
    assert_in_range(w->ks[0].reports, 5, 16);
    assert_int_equal(w->ks[0].exchanges, 1);
    assert_true(w->agent.reports.clock_known && w->agent.reports.ahead_s == 0);
    w->ks[0].ahead_s = -7200; /* the answer has the key server's time */
    world_run(w, 3600000 / 2);
    assert_int_equal(w->agent.reports.ahead_s, -7200);
    world_close(w);
}

static void a_data_path_that_fails_is_told_and_that_it_works_again(void **state)
{
    (void)state;
    struct world *w = world_registered(2);
    world_run(w, 20000);
    w->apply_err = E_IO;
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_SERVERS});
    world_run(w, 1000);
    assert_int_equal(w->ks[0].report.datapath, REPORT_DATAPATH_FAILED);
    assert_string_equal(w->ks[0].report.why, "test");
    assert_string_equal(w->ks[0].report.failure, "data path: test");
    unsigned reports = w->ks[0].reports;
    world_run(w, 60000); /* it is tried again and again, and told once */
    assert_int_equal(w->ks[0].reports, reports);
    w->apply_err = E_OK;
    world_run(w, 2 * AGENT_APPLY_RETRY_MS);
    assert_int_equal(w->ks[0].report.datapath, REPORT_DATAPATH_WORKS);
    assert_string_equal(w->ks[0].report.failure, "data path: test"); /* the latest there was */
    world_close(w);
}

static void a_failure_while_a_report_is_in_flight_is_reported_promptly(void **state)
{
    (void)state;
    struct world *w = world_registered(2);
    world_run(w, 20000);
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_REPORT});
    world_run(w, 1);
    assert_int_not_equal(w->agent.reports.awaited, 0);
    w->apply_err = E_IO;
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_SERVERS});
    world_run(w, GM_REPORT_GAP_MS + GM_REPORT_WAIT_MS);
    assert_int_equal(w->ks[0].report.datapath, REPORT_DATAPATH_FAILED);
    const unsigned reports = w->ks[0].reports;
    world_run(w, 4 * GM_REPORT_GAP_MS);
    assert_int_equal(w->ks[0].reports, reports);
    world_close(w);
}

static void a_rekey_that_was_lost_is_found_out_within_minutes(void **state)
{
    (void)state;
    struct world *w = world_registered(3);
    world_run(w, 5000);
    miss_a_rekey(w, 0x1002);
    world_run(w, REPORT_INTERVAL_MS * 3 / 2 + GM_REKEY_WAIT_MS + 5000);
    assert_int_equal(w->ks[0].registered, 2);
    assert_true(world_receives(w, 0x1001) && world_receives(w, 0x1002));
    assert_string_equal(w->agent.schedule.why, "the group's newest rekey is 1, ours 0");
    world_run(w, 3600000 / 2);
    assert_int_equal(w->ks[0].registered, 2);
    world_close(w);
}

/* Neither a report that reveals a missed rekey, nor one that needs a new IKE SA. */
static void reports_do_not_delay_the_registration_before_expiry(void **state)
{
    (void)state;
    for (int unreachable = 0; unreachable <= 1; unreachable++) {
        struct world *w = world_registered(14);
        world_run(w, agent_reregisters_in_ms(&w->agent, w->now_ms) - 500);
        miss_a_rekey(w, 0x1002);
        w->ks[0].dead = unreachable;
        if (unreachable)
            isakmp_sa_close(&w->agent.ike.gdoi_sa);
        world_event(w, &(struct agent_event){.kind = AGENT_EVENT_REPORT});
        world_run(w, 400);
        assert_true(unreachable ? registration_active(&w->agent.ike.gdoi_attempt)
                                : w->agent.schedule.required_ms != 0);
        assert_int_equal(w->agent.stats.attempts, 1);
        world_run(w, 200);
        assert_int_equal(w->agent.stats.attempts, 2);
        world_close(w);
    }
}

/* Two of three servers are lost, and the survivor's rekey shows a gap in the sequence numbers. */
static void the_sender_of_a_rekey_is_tried_after_the_first_failure(void **state)
{
    (void)state;
    struct world *w = world_open(15, 3);
    world_start(w);
    world_run(w, 10000);
    w->ks[0].dead = w->ks[1].dead = true;
    miss_a_rekey(w, 0x1002);
    struct tek next = world_tek(w, 0x1003, 7200);
    struct bytes push = world_rekey(w, &next, push_buffer);
    for (int i = 0; i < 3; i++) {
        world_send(w, &w->ks[2].address, &w->config.local, push);
        world_run(w, 1000);
    }
    world_run(w, 30000);
    assert_int_equal(w->ks[2].registered, 1);
    assert_int_equal(w->agent.stats.attempts, 3);
    assert_int_equal(w->agent.stats.repeated_since, 0);
    world_close(w);
}

/* The WAN does not carry the group, or something drops it. */
static void a_multicast_that_does_not_come_is_named(void **state)
{
    (void)state;
    struct world *w = world_open(13, 1);
    w->policy.rekey_dst = (struct endpoint){{AF_INET, {239, 1, 1, 1}}, 848};
    world_start(w);
    world_run(w, 5000);
    miss_a_rekey(w, 0x1002);
    world_run(w, REPORT_INTERVAL_MS * 3 / 2 + GM_REKEY_WAIT_MS + 5000);
    assert_string_equal(w->agent.schedule.why,
                        "the group's newest rekey is 1, ours 0: not received on 239.1.1.1");
    world_close(w);
}

/* 35 seconds without a network, one rekey in them. */
static void it_is_up_to_date_seconds_after_the_network_is_back(void **state)
{
    (void)state;
    for (uint64_t seed = 100; seed < 150; seed++) {
        struct world *w = world_open(seed, 3);
        world_start(w);
        world_run(w, 20000);
        network(w, false);
        world_run(w, 17000);
        miss_a_rekey(w, 0x1002);
        world_run(w, 18000);
        network(w, true);
        world_run(w, 9000);
        assert_true(world_receives(w, 0x1002) && world_receives(w, 0x1001));
        assert_int_equal(w->ks[0].registered, 2);
        assert_int_equal(w->agent.stats.registrations, 2);
        world_close(w);
    }
}

static void a_rekey_that_is_on_its_way_needs_no_registration(void **state)
{
    (void)state;
    struct world *w = world_registered(4);
    world_run(w, 10000);
    struct tek next = world_tek(w, 0x1002, 3600);
    struct bytes push =
        world_rekey(w, &next, push_buffer); /* committed, and this member is the last to be sent it */
    network(w, true);
    world_run(w, 1500);
    assert_true(w->agent.schedule.required_ms != 0);
    world_push(w, push);
    world_run(w, 60000);
    assert_int_equal(w->ks[0].registered, 1);
    assert_int_equal(w->out_spi, 0x1002);
    world_close(w);
}

/* It was started anew, and knows no phase-1 SA of before. To ask costs no sender id. */
static void a_key_server_that_forgot_the_sa_is_asked_under_a_new_one(void **state)
{
    (void)state;
    struct world *w = world_registered(5);
    world_run(w, 10000);
    unsigned reports = w->ks[0].reports;
    isakmp_sa_close(&w->ks[0].sa);
    world_run(w, REPORT_INTERVAL_MS * 3 / 2 + 20000);
    assert_int_equal(w->ks[0].exchanges, 2);
    assert_int_equal(w->ks[0].registered, 1);
    assert_int_equal(w->ks[0].reports, reports + 1);
    assert_int_equal(w->agent.stats.attempts, 1);
    miss_a_rekey(w, 0x1002);
    world_run(w, REPORT_INTERVAL_MS * 3 / 2 + 10000);
    assert_int_equal(w->ks[0].registered, 2);
    world_close(w);
}

static void another_key_server_answers_for_one_that_is_dead(void **state)
{
    (void)state;
    struct world *w = world_open(6, 2);
    world_start(w);
    world_run(w, 10000);
    w->ks[0].dead = true;
    miss_a_rekey(w, 0x1002);
    world_run(w, REPORT_INTERVAL_MS * 3 / 2 + 60000);
    assert_true(w->ks[1].reports >= 1);
    assert_int_equal(w->ks[1].registered, 1); /* and found it behind */
    assert_true(world_receives(w, 0x1002));
    world_close(w);
}

/* The key server made a rekey that this member missed, and died. That it is dead is found out once, not for each thing that is asked. */
static void a_dead_key_server_is_waited_for_once(void **state)
{
    (void)state;
    for (uint64_t seed = 200; seed < 220; seed++) {
        struct world *w = world_open(seed, 3);
        world_start(w);
        world_run(w, 20000);
        w->ks[0].dead = true;
        miss_a_rekey(w, 0x1002);
        world_event(w, &(struct agent_event){.kind = AGENT_EVENT_UNKNOWN_SPI, .spi = 0x1002});
        world_run(w, 13000);
        assert_true(world_receives(w, 0x1002));
        assert_int_equal(w->ks[1].registered, 1);
        w->ks[0].dead = false;
        world_run(w, 2 * GM_SERVER_RECENT_MS);
        world_event(w, &(struct agent_event){.kind = AGENT_EVENT_CLEAR});
        world_run(w, 2000);
        assert_int_equal(w->ks[0].registered, 2); /* the first of the list again */
        world_close(w);
    }
}

static void without_any_key_server_it_asks_ever_less_often(void **state)
{
    (void)state;
    struct world *w = world_open(7, 2);
    w->policy.teks[0].lifetime_s = 86400;
    world_start(w);
    world_run(w, 10000);
    w->ks[0].dead = w->ks[1].dead = true;
    unsigned sent = w->sent_by_agent;
    world_run(w, 3600000);
    assert_in_range(w->sent_by_agent - sent, 50,
                    900); /* a round of two servers in a minute, repeats counted */
    assert_true(w->has_out);
    world_close(w);
}

/* Anybody can send such things. */
static void forged_hints_cost_a_question_now_and_then(void **state)
{
    (void)state;
    struct world *w = world_registered(8);
    world_run(w, 100000);
    unsigned reports = w->ks[0].reports;
    struct tek next = world_tek(w, 0x1002, 3600);
    struct kek true_kek = w->policy.kek;
    w->policy.kek = world_kek(w, 86400);
    struct bytes push = world_rekey(w, &next, push_buffer);
    w->policy.kek = true_kek;
    w->seq--;
    for (unsigned i = 0; i < 600; i++) {
        world_push(w, push);
        world_event(w, &(struct agent_event){.kind = AGENT_EVENT_UNKNOWN_SPI, .spi = 0x6666});
        world_run(w, 1000);
    }
    assert_in_range(w->ks[0].reports, reports + 10, reports + 26);
    assert_int_equal(w->ks[0].registered, 1);
    assert_int_equal(w->ks[0].exchanges, 1);
    world_close(w);
}

static void a_hint_that_is_true_brings_the_key_within_seconds(void **state)
{
    (void)state;
    struct world *w = world_registered(9);
    world_run(w, 20000);
    miss_a_rekey(w, 0x1002);
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_UNKNOWN_SPI, .spi = 0x1002});
    world_run(w, GM_REPORT_WAIT_MS + 10);
    assert_int_equal(w->ks[0].report.lacks_spi, 0x1002);
    world_run(w, 4000);
    assert_true(world_receives(w, 0x1002));
    world_run(w, 60000);
    w->ks[0].wants_again = true; /* whatever the numbers say: it knows that key */
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_UNKNOWN_SPI, .spi = 0x1003});
    world_run(w, 2000);
    w->ks[0].wants_again = false;
    world_run(w, 2 * GM_REPEAT_MS);
    assert_int_equal(w->ks[0].registered, 3);
    world_close(w);
}

/* As behind a restart: what others sent before it had registered is told behind that. */
static void a_key_that_came_meanwhile_is_not_asked_for(void **state)
{
    (void)state;
    struct world *w = world_registered(10);
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_UNKNOWN_SPI, .spi = w->policy.teks[0].spi});
    world_run(w, 20000);
    assert_true(w->ks[0].reports >= 1);
    assert_int_equal(w->ks[0].report.lacks_spi, 0);
    world_close(w);
}

/* The key came by a push that this member did not get; the next one comes under it. */
static void a_rekey_under_a_key_that_is_not_here_brings_that_key(void **state)
{
    (void)state;
    struct world *w = world_registered(11);
    world_run(w, 20000);
    w->policy.kek = world_kek(w, 86400);
    w->seq++;
    struct tek next = world_tek(w, 0x1002, 7200);
    world_push(w, world_rekey(w, &next, push_buffer));
    w->policy.teks[w->policy.tek_count++] = next;
    world_run(w, 10000);
    assert_int_equal(w->ks[0].registered, 2);
    assert_memory_equal(w->agent.keys.listen.member.kek.spi, w->policy.kek.spi, KEK_SPI_LEN);
    assert_true(world_receives(w, 0x1001) && world_receives(w, 0x1002));
    world_close(w);
}

static void a_policy_that_came_with_a_lost_rekey_is_found_out_too(void **state)
{
    (void)state;
    struct world *w = world_registered(12);
    world_run(w, 5000);
    miss_a_rekey(w, 0x1002);
    w->policy.selectors[0].dst.bits = 24;
    w->policy.selectors[w->policy.selector_count++] =
        (struct selector){.src = {addr_v4(172, 16, 0, 0), 12}, .dst = {addr_v4(172, 16, 0, 0), 12}};
    world_run(w, REPORT_INTERVAL_MS * 3 / 2 + GM_REKEY_WAIT_MS + 5000);
    assert_int_equal(w->agent.keys.selector_count, w->policy.selector_count);
    assert_int_equal(w->agent.keys.selectors[0].dst.bits, 24);
    world_close(w);
}

static void one_that_knows_no_questions_gets_a_registration_in_ten_minutes(void **state)
{
    (void)state;
    struct world *w = world_open(10, 1);
    w->ks[0].foreign = true;
    world_start(w);
    for (unsigned i = 0; i < 1800; i++) {
        world_event(w, &(struct agent_event){.kind = AGENT_EVENT_UNKNOWN_SPI});
        world_run(w, 1000);
        if (i == 50) /* others still get what was before the registration */
            assert_int_equal(w->ks[0].registered, 1);
    }
    assert_in_range(w->ks[0].registered, 3, 4);
    assert_int_equal(w->ks[0].reports, 0);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_registration_is_followed_by_a_report),
        cmocka_unit_test(a_data_path_that_fails_is_told_and_that_it_works_again),
        cmocka_unit_test(a_failure_while_a_report_is_in_flight_is_reported_promptly),
        cmocka_unit_test(a_rekey_that_was_lost_is_found_out_within_minutes),
        cmocka_unit_test(reports_do_not_delay_the_registration_before_expiry),
        cmocka_unit_test(the_sender_of_a_rekey_is_tried_after_the_first_failure),
        cmocka_unit_test(a_multicast_that_does_not_come_is_named),
        cmocka_unit_test(it_is_up_to_date_seconds_after_the_network_is_back),
        cmocka_unit_test(a_rekey_that_is_on_its_way_needs_no_registration),
        cmocka_unit_test(a_key_server_that_forgot_the_sa_is_asked_under_a_new_one),
        cmocka_unit_test(another_key_server_answers_for_one_that_is_dead),
        cmocka_unit_test(a_dead_key_server_is_waited_for_once),
        cmocka_unit_test(without_any_key_server_it_asks_ever_less_often),
        cmocka_unit_test(forged_hints_cost_a_question_now_and_then),
        cmocka_unit_test(a_key_that_came_meanwhile_is_not_asked_for),
        cmocka_unit_test(a_hint_that_is_true_brings_the_key_within_seconds),
        cmocka_unit_test(a_rekey_under_a_key_that_is_not_here_brings_that_key),
        cmocka_unit_test(a_policy_that_came_with_a_lost_rekey_is_found_out_too),
        cmocka_unit_test(one_that_knows_no_questions_gets_a_registration_in_ten_minutes),
    };
    world_trace();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
