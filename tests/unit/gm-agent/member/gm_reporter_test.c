/* Status reports, and how their answers reveal lost rekeys and dead key servers.
 *
 * The world (../world.h) is a real member with simulated key servers, w->ks.
 * world_open(seed, servers) creates it, and world_run(w, ms) advances its time. world_registered(seed)
 * creates one whose member has already registered. A server's registered field counts the
 * registrations that it has served. The group's first TEK has SPI 0x1001 and lasts 3600 s. world_tek()
 * takes an SPI and a lifetime in seconds. world_rekey() builds a rekey, and world_push() sends it by
 * unicast. world_miss_rekey() adds a TEK on the servers only. A round tries the servers in turn. */
#include "proto/group/rekey_bundle.h"
#include "tests/unit/gm-agent/world.h"

#include "base/version.h"
#include "gm-agent/member/gm_reporter.h"

static uint8_t push_buffer[ISAKMP_MESSAGE_MAX];

static void set_network(struct world *w, bool up)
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
    const struct member_report *report = &w->ks[0].report;
    assert_int_equal(w->ks[0].reports, 1);
    assert_int_equal(report->build.level, PEER_LEVEL);
    assert_memory_equal(report->build.version, version, sizeof(version));
    assert_int_equal(report->datapath, REPORT_DATAPATH_WORKS);
    assert_string_equal(report->backend, "user");
    assert_string_equal(report->why, "");
    assert_string_equal(report->failure, "");
    assert_memory_equal(report->kek_spi, w->policy.kek.spi, KEK_SPI_LEN);
    world_run(w, 3600000 / 2);
    assert_in_range(w->ks[0].reports, 5, 16);
    assert_int_equal(w->ks[0].exchanges, 1);
    assert_true(w->agent.reports.clock_known && w->agent.reports.ahead_s == 0);
    w->ks[0].ahead_s = -7200; /* Answers carry the key server's time. */
    world_run(w, 3600000 / 2);
    assert_int_equal(w->agent.reports.ahead_s, -7200);
    world_close(w);
}

static void a_new_condition_is_reported_even_after_the_ike_sa_has_expired(void **state)
{
    (void)state;
    const struct held_condition condition = {.id = COND_ONE_WAY, .reason = "no replies"};
    struct world *w = world_registered(1);
    world_run(w, 20000);
    gm_ike_close_sa(&w->agent.ike);
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_HOST_CONDITION, .condition = &condition});
    world_run(w, 5000);
    assert_int_equal(w->ks[0].report.problem, REPORT_PROBLEM_NO_REPLIES);
    world_close(w);
}

static void every_stop_is_reported_with_the_state_of_the_data_path(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    world_run(w, 20000);
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_STOP});
    world_run(w, 1000);
    assert_int_equal(w->ks[0].report.problem, REPORT_PROBLEM_STOPPED);
    assert_int_equal(w->ks[0].report.datapath, REPORT_DATAPATH_WORKS);
    world_close(w);
}

static void a_data_path_failure_and_its_recovery_are_reported(void **state)
{
    (void)state;
    struct world *w = world_registered(2);
    world_run(w, 20000);
    w->apply_err = E_IO;
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_SERVERS}); /* Force a data path update. */
    world_run(w, 1000);
    assert_int_equal(w->ks[0].report.datapath, REPORT_DATAPATH_FAILED);
    assert_string_equal(w->ks[0].report.why, "test");
    assert_string_equal(w->ks[0].report.failure, "data path: test");
    unsigned reports = w->ks[0].reports;
    world_run(w, 60000); /* The member retries, but reports the failure only once. */
    assert_int_equal(w->ks[0].reports, reports);
    w->apply_err = E_OK;
    world_run(w, 2 * (uint64_t)AGENT_APPLY_RETRY_MS);
    assert_int_equal(w->ks[0].report.datapath, REPORT_DATAPATH_WORKS);
    assert_string_equal(w->ks[0].report.failure, "data path: test"); /* It remains the latest failure. */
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
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_SERVERS}); /* Force a data path update. */
    world_run(w, GM_REPORT_GAP_MS + GM_REPORT_WAIT_MS);
    assert_int_equal(w->ks[0].report.datapath, REPORT_DATAPATH_FAILED);
    const unsigned reports = w->ks[0].reports;
    world_run(w, 4 * (uint64_t)GM_REPORT_GAP_MS);
    assert_int_equal(w->ks[0].reports, reports);
    world_close(w);
}

static void a_lost_rekey_is_detected_within_minutes(void **state)
{
    (void)state;
    struct world *w = world_registered(3);
    world_run(w, 5000);
    world_miss_rekey(w, 0x1002);
    /* The interval between reports is random, so allow half as much again. */
    world_run(w, REPORT_INTERVAL_MS * 3 / 2 + GM_REKEY_WAIT_MS + 5000);
    assert_int_equal(w->ks[0].registered, 2);
    assert_true(world_accepts_spi(w, 0x1001) && world_accepts_spi(w, 0x1002));
    assert_string_equal(w->agent.schedule.why, "the group's newest rekey is 1, ours 0");
    world_run(w, 3600000 / 2);
    assert_int_equal(w->ks[0].registered, 2);
    world_close(w);
}

/* This covers a report that reveals a missed rekey, and one that needs a new IKE SA. */
static void reports_do_not_delay_the_registration_before_expiry(void **state)
{
    (void)state;
    for (int unreachable = 0; unreachable <= 1; unreachable++) {
        struct world *w = world_registered(14);
        world_run(w, agent_reregisters_in_ms(&w->agent, w->now_ms) - 500);
        world_miss_rekey(w, 0x1002);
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
    world_miss_rekey(w, 0x1002);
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

/* The WAN does not route the multicast group, or a filter drops it. */
static void a_missed_multicast_rekey_names_its_group(void **state)
{
    (void)state;
    struct world *w = world_open(13, 1);
    w->policy.rekey_dst = (struct endpoint){{AF_INET, {239, 1, 1, 1}}, 848};
    world_start(w);
    world_run(w, 5000);
    world_miss_rekey(w, 0x1002);
    world_run(w, REPORT_INTERVAL_MS * 3 / 2 + GM_REKEY_WAIT_MS + 5000);
    assert_string_equal(w->agent.schedule.why,
                        "the group's newest rekey is 1, ours 0: not received on 239.1.1.1");
    world_close(w);
}

/* The member misses one rekey during an outage of 35 seconds. */
static void the_member_catches_up_seconds_after_an_outage(void **state)
{
    (void)state;
    for (uint64_t seed = 100; seed < 150; seed++) {
        struct world *w = world_open(seed, 3);
        world_start(w);
        world_run(w, 20000);
        set_network(w, false);
        world_run(w, 17000);
        world_miss_rekey(w, 0x1002);
        world_run(w, 18000);
        set_network(w, true);
        world_run(w, 9000);
        assert_true(world_accepts_spi(w, 0x1002) && world_accepts_spi(w, 0x1001));
        assert_int_equal(w->ks[0].registered, 2);
        assert_int_equal(w->agent.stats.registrations, 2);
        world_close(w);
    }
}

static void a_rekey_in_transit_needs_no_registration(void **state)
{
    (void)state;
    struct world *w = world_registered(4);
    world_run(w, 10000);
    struct tek next = world_tek(w, 0x1002, 3600);
    struct bytes push = world_rekey(w, &next, push_buffer); /* The member has yet to receive it. */
    set_network(w, true);
    world_run(w, 1500);
    assert_true(w->agent.schedule.required_ms != 0);
    world_push(w, push);
    world_run(w, 60000);
    assert_int_equal(w->ks[0].registered, 1);
    assert_int_equal(w->out_spi, 0x1002);
    world_close(w);
}

/* The server has restarted. Reconnecting does not use up a sender ID. */
static void the_member_reconnects_to_a_server_that_lost_the_ike_sa(void **state)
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
    world_miss_rekey(w, 0x1002);
    world_run(w, REPORT_INTERVAL_MS * 3 / 2 + 10000);
    assert_int_equal(w->ks[0].registered, 2);
    world_close(w);
}

static void reports_fail_over_to_another_server(void **state)
{
    (void)state;
    struct world *w = world_open(6, 2);
    world_start(w);
    world_run(w, 10000);
    w->ks[0].dead = true;
    world_miss_rekey(w, 0x1002);
    world_run(w, REPORT_INTERVAL_MS * 3 / 2 + 60000);
    assert_true(w->ks[1].reports >= 1);
    assert_int_equal(w->ks[1].registered, 1); /* Its answer revealed the missed rekey. */
    assert_true(world_accepts_spi(w, 0x1002));
    world_close(w);
}

/* An eviction repeats its hints every 1.5 s, and skips the member 6.5 s after the first one. */
static void hints_from_another_server_hurry_the_failover_of_a_report([[maybe_unused]] void **state)
{
    for (unsigned is_dead = 0; is_dead <= 1; is_dead++) {
        struct world *w = world_open(2, 3);
        world_start(w);
        world_run(w, 30000);
        w->ks[0].dead = is_dead;
        w->ks[1].dead = true;
        w->ks[2].address.addr = w->agent.addresses.servers[2].addr = w->ks[1].address.addr;
        w->ks[2].address.port = w->agent.addresses.servers[2].port = GDOI_PORT + 1;
        for (int hint = 0; hint < 2; hint++) {
            world_event(w, &(struct agent_event){AGENT_EVENT_DATAGRAM, w->ks[2].address,
                                                 .datagram = rekey_report_hint()});
            world_run(w, 1500);
        }
        assert_int_equal(w->ks[2].reports, is_dead);
        world_close(w);
    }
}

/* Once a report to the dead server has timed out, the registration skips that server. */
static void a_dead_server_costs_only_one_timeout(void **state)
{
    (void)state;
    for (uint64_t seed = 200; seed < 220; seed++) {
        struct world *w = world_open(seed, 3);
        world_start(w);
        world_run(w, 20000);
        w->ks[0].dead = true;
        world_miss_rekey(w, 0x1002);
        world_event(w, &(struct agent_event){.kind = AGENT_EVENT_UNKNOWN_SPI, .spi = 0x1002});
        /* The report gives up after 1 + 2 + 4 s. A second timeout, of 10 s, would not fit. */
        world_run(w, 13000);
        assert_true(world_accepts_spi(w, 0x1002));
        assert_int_equal(w->ks[1].registered, 1);
        w->ks[0].dead = false;
        world_run(w, 2 * (uint64_t)GM_SERVER_RECENT_MS);
        world_event(w, &(struct agent_event){.kind = AGENT_EVENT_CLEAR});
        world_run(w, 2000);
        assert_int_equal(w->ks[0].registered, 2); /* The member has returned to the first server. */
        world_close(w);
    }
}

static void reports_back_off_while_no_server_responds(void **state)
{
    (void)state;
    struct world *w = world_open(7, 2);
    w->policy.teks[0].lifetime_s = 86400;
    world_start(w);
    world_run(w, 10000);
    w->ks[0].dead = w->ks[1].dead = true;
    unsigned sent = w->sent_by_agent;
    world_run(w, 3600000);
    assert_in_range(w->sent_by_agent - sent, 50, 900); /* about one round per minute */
    assert_true(w->has_out);
    world_close(w);
}

/* Anybody can send a rekey or a packet under an unknown key. */
static void forged_unknown_keys_cause_only_occasional_reports(void **state)
{
    (void)state;
    struct world *w = world_registered(8);
    world_run(w, 100000);
    unsigned reports = w->ks[0].reports;
    struct tek next = world_tek(w, 0x1002, 3600);
    struct kek current_kek = w->policy.kek;
    w->policy.kek = world_kek(w, 86400);
    struct bytes push = world_rekey(w, &next, push_buffer);
    w->policy.kek = current_kek;
    w->seq--;
    for (unsigned i = 0; i < 600; i++) {
        world_push(w, push);
        world_event(w, &(struct agent_event){.kind = AGENT_EVENT_UNKNOWN_SPI, .spi = 0x6666});
        world_run(w, 1000);
    }
    /* One report per GM_UNKNOWN_KEY_REPORT_GAP_MS (30 s) makes about 20 in ten minutes. */
    assert_in_range(w->ks[0].reports, reports + 10, reports + 26);
    assert_int_equal(w->ks[0].registered, 1);
    assert_int_equal(w->ks[0].exchanges, 1);
    world_close(w);
}

static void a_genuine_unknown_key_is_fetched_within_seconds(void **state)
{
    (void)state;
    struct world *w = world_registered(9);
    world_run(w, 20000);
    world_miss_rekey(w, 0x1002);
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_UNKNOWN_SPI, .spi = 0x1002});
    world_run(w, GM_REPORT_WAIT_MS + 10);
    assert_int_equal(w->ks[0].report.lacks_spi, 0x1002);
    world_run(w, 4000);
    assert_true(world_accepts_spi(w, 0x1002));
    world_run(w, 60000);
    w->ks[0].requests_registration = true; /* No rekey is missing, but the server knows the next SPI. */
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_UNKNOWN_SPI, .spi = 0x1003});
    world_run(w, 2000);
    w->ks[0].requests_registration = false;
    world_run(w, 2 * (uint64_t)GM_REPEAT_MS);
    assert_int_equal(w->ks[0].registered, 3);
    world_close(w);
}

/* After a restart, the data path may report packets that arrived before the registration. */
static void an_spi_that_is_installed_is_not_reported_as_unknown(void **state)
{
    (void)state;
    struct world *w = world_registered(10);
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_UNKNOWN_SPI, .spi = w->policy.teks[0].spi});
    world_run(w, 20000);
    assert_true(w->ks[0].reports >= 1);
    assert_int_equal(w->ks[0].report.lacks_spi, 0);
    world_close(w);
}

/* The member has missed the rekey that replaced the KEK. */
static void a_rekey_under_an_unknown_kek_fetches_that_kek(void **state)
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
    assert_true(world_accepts_spi(w, 0x1001) && world_accepts_spi(w, 0x1002));
    world_close(w);
}

static void the_policy_of_a_lost_rekey_is_fetched(void **state)
{
    (void)state;
    struct world *w = world_registered(12);
    world_run(w, 5000);
    world_miss_rekey(w, 0x1002);
    w->policy.selectors[0].dst.bits = 24;
    w->policy.selectors[w->policy.selector_count++] =
        (struct selector){.src = {addr_v4(172, 16, 0, 0), 12}, .dst = {addr_v4(172, 16, 0, 0), 12}};
    world_run(w, REPORT_INTERVAL_MS * 3 / 2 + GM_REKEY_WAIT_MS + 5000);
    assert_int_equal(w->agent.keys.selector_count, w->policy.selector_count);
    assert_int_equal(w->agent.keys.selectors[0].dst.bits, 24);
    world_close(w);
}

static void without_reports_unknown_keys_cause_one_registration_in_ten_minutes(void **state)
{
    (void)state;
    struct world *w = world_open(10, 1);
    w->ks[0].third_party = true;
    world_start(w);
    for (unsigned i = 0; i < 1800; i++) {
        world_event(w, &(struct agent_event){.kind = AGENT_EVENT_UNKNOWN_SPI});
        world_run(w, 1000);
        if (i == 50) /* This is within GM_UNKNOWN_KEY_GRACE_MS of the registration. */
            assert_int_equal(w->ks[0].registered, 1);
    }
    assert_in_range(w->ks[0].registered, 3, 4);
    assert_int_equal(w->ks[0].reports, 0);
    world_close(w);
}

static enum clear_risk check_contact(struct world *w)
{
    const uint64_t since_ms = w->now_ms;
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_CONTACT_CHECK});
    world_run(w, 500);
    return agent_clear_risk(&w->agent, since_ms);
}

static void clearing_is_safe_only_if_a_server_with_a_quorum_accepts_the_member_now(void **state)
{
    (void)state;
    struct world *w = world_open(1, 1);
    assert_int_equal(agent_clear_risk(&w->agent, w->now_ms), CLEAR_SAFE); /* There are no keys to lose. */
    world_start(w);
    world_run(w, 3000);
    assert_int_equal(check_contact(w), CLEAR_SAFE);
    assert_int_equal(check_contact(w), CLEAR_SAFE);
    bool *const faults[] = {&w->ks[0].wrong_psk, &w->ks[0].dead};
    for (size_t i = 0; i < ARRAY_LEN(faults); i++) { /* A failed check leaves no lasting alarm. */
        struct condition_list conditions = {0};
        *faults[i] = true;
        assert_int_equal(check_contact(w), CLEAR_NO_ANSWER);
        world_run(w, 10500);
        *faults[i] = false;
        world_run(w, 30000);
        agent_conditions(&w->agent, w->now_ms, &conditions);
        assert_int_equal(conditions.count, 0);
        assert_int_equal(check_contact(w), CLEAR_SAFE);
    }
    assert_int_equal(w->agent.stats.registrations, 1);
    w->ks[0].no_quorum = true;
    assert_int_equal(check_contact(w), CLEAR_NO_QUORUM);
    w->ks[0].dead = true;
    for (int i = 0; i < 100; i++) {
        assert_int_not_equal(check_contact(w), CLEAR_SAFE);
        world_run(w, 10000);
    }
    world_close(w);

    w = world_open(1, 1);
    w->ks[0].third_party = true;
    world_start(w);
    world_run(w, 3000);
    assert_int_equal(check_contact(w), CLEAR_UNVERIFIABLE);
    world_close(w);
}

static void new_cleartext_causes_a_report_at_a_limited_rate(void **state)
{
    (void)state;
    static struct agent agent;
    struct cleartext_watch watch = {0};
    assert_false(
        gm_reporter_suspects_new_server(&agent, &watch, 1, 0)); /* There is no server list to update. */
    agent.learned.clusters[0].count = 1;
    assert_true(gm_reporter_suspects_new_server(&agent, &watch, 1, 0));
    assert_false(gm_reporter_suspects_new_server(&agent, &watch, 2, GM_UNKNOWN_KEY_REPORT_GAP_MS - 1));
    assert_false(gm_reporter_suspects_new_server(&agent, &watch, 1, GM_UNKNOWN_KEY_REPORT_GAP_MS));
    assert_true(gm_reporter_suspects_new_server(&agent, &watch, 2, GM_UNKNOWN_KEY_REPORT_GAP_MS));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_registration_is_followed_by_a_report),
        cmocka_unit_test(a_new_condition_is_reported_even_after_the_ike_sa_has_expired),
        cmocka_unit_test(every_stop_is_reported_with_the_state_of_the_data_path),
        cmocka_unit_test(a_data_path_failure_and_its_recovery_are_reported),
        cmocka_unit_test(a_failure_while_a_report_is_in_flight_is_reported_promptly),
        cmocka_unit_test(a_lost_rekey_is_detected_within_minutes),
        cmocka_unit_test(reports_do_not_delay_the_registration_before_expiry),
        cmocka_unit_test(the_sender_of_a_rekey_is_tried_after_the_first_failure),
        cmocka_unit_test(a_missed_multicast_rekey_names_its_group),
        cmocka_unit_test(the_member_catches_up_seconds_after_an_outage),
        cmocka_unit_test(a_rekey_in_transit_needs_no_registration),
        cmocka_unit_test(the_member_reconnects_to_a_server_that_lost_the_ike_sa),
        cmocka_unit_test(reports_fail_over_to_another_server),
        cmocka_unit_test(hints_from_another_server_hurry_the_failover_of_a_report),
        cmocka_unit_test(a_dead_server_costs_only_one_timeout),
        cmocka_unit_test(reports_back_off_while_no_server_responds),
        cmocka_unit_test(forged_unknown_keys_cause_only_occasional_reports),
        cmocka_unit_test(an_spi_that_is_installed_is_not_reported_as_unknown),
        cmocka_unit_test(a_genuine_unknown_key_is_fetched_within_seconds),
        cmocka_unit_test(a_rekey_under_an_unknown_kek_fetches_that_kek),
        cmocka_unit_test(the_policy_of_a_lost_rekey_is_fetched),
        cmocka_unit_test(without_reports_unknown_keys_cause_one_registration_in_ten_minutes),
        cmocka_unit_test(clearing_is_safe_only_if_a_server_with_a_quorum_accepts_the_member_now),
        cmocka_unit_test(new_cleartext_causes_a_report_at_a_limited_rate),
    };
    world_trace();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
