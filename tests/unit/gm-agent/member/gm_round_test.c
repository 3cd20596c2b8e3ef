/* Registration with servers that respond, are down, refuse or have the wrong key, and with packet loss.
 *
 * An attempt times out after 10 s. The back-off between rounds doubles from 2 s to 60 s.
 *
 * The world (../world.h) is a real member with simulated key servers, w->ks.
 * world_open(seed, servers) creates it, and world_run(w, ms) advances its time. world_registered(seed)
 * creates one whose member has already registered. A server's registered field counts the
 * registrations that it has served. The group's first TEK has SPI 0x1001 and lasts 3600 s. world_tek()
 * takes an SPI and a lifetime in seconds. The group's ACL has two selectors. Allocation number fault_at
 * fails in the member's step number fault_step. A round tries the servers in turn. */
#include "proto/group/rekey_bundle.h"
#include "tests/unit/gm-agent/world.h"

static void a_registration_installs_the_policy_and_keys(void **state)
{
    (void)state;
    uint64_t unicast = event_count(EV_GM_REKEY_TRANS_2_UNI);
    uint64_t complete = event_count(EV_GM_REGS_COMPL),
             installed = event_count(EV_GM_INSTALL_POLICIES_SUCCESS);
    struct world *w = world_open(1, 1);
    world_start(w);
    world_run(w, 1000);
    assert_true(w->agent.keys.registered);
    assert_int_equal(w->ks[0].registered, 1);
    assert_int_equal(w->agent.stats.attempts, 1);
    assert_true(w->has_out);
    assert_int_equal(w->out_spi, 0x1001);
    assert_int_equal(w->selector_count, 2);
    assert_int_equal(event_count(EV_GM_REGS_COMPL), complete + 1);
    assert_int_equal(event_count(EV_GM_REKEY_TRANS_2_UNI), unicast + 1);
    assert_int_equal(event_count(EV_GM_INSTALL_POLICIES_SUCCESS), installed + 1);
    world_close(w);
}

static void dead_servers_are_skipped(void **state)
{
    (void)state;
    uint64_t dead = event_count(EV_GM_KS_DEAD);
    struct world *w = world_open(2, 3);
    w->ks[0].dead = w->ks[1].dead = true;
    world_start(w);
    world_run(w, 2 * 10000 + 1000);
    assert_true(w->agent.keys.registered);
    assert_true(endpoint_equal(&w->agent.keys.registered_with, &w->ks[2].address));
    assert_int_equal(event_count(EV_GM_KS_DEAD), dead + 2);
    assert_int_equal(w->agent.stats.attempts, 3);
    world_close(w);
}

/* The member was enrolled when one host ran all servers, on ports 849, 848 and 850. It has since learned the first
 * count of the current servers. The first of those is on the same host, unless that host was given up. */
static struct world *world_after_move(size_t count, bool keeps_host)
{
    struct world *w = world_open(2, 3);
    struct server_list list = {.count = count};
    const struct addr host = keeps_host ? w->ks[0].address.addr : addr_v4(10, 9, 9, 9);
    for (size_t i = 0; i < 3; i++) {
        list.servers[i].gdoi = w->ks[i].address;
        w->agent.addresses.servers[i] = (struct endpoint){host, (const uint16_t[]){849, 848, 850}[i]};
    }
    w->config.learn_servers = true;
    learned_set_cluster(&w->agent.learned, &w->agent.addresses, &list);
    learned_extend_servers(&w->agent.learned, &w->agent.addresses);
    return w;
}

static void expect_registration(struct world *w, unsigned timeouts, size_t server)
{
    world_start(w);
    world_run(w, timeouts * 10000 + 1000);
    assert_true(w->agent.keys.registered);
    assert_true(endpoint_equal(&w->agent.keys.registered_with, &w->ks[server].address));
    assert_int_equal(w->agent.stats.attempts, timeouts + 1);
    world_close(w);
}

static void former_ports_are_tried_last_and_a_dead_host_costs_one_timeout(void **state)
{
    (void)state;
    char text[AGENT_SERVERS_TEXT_MAX];
    expect_registration(world_after_move(3, true), 0, 0);
    expect_registration(world_after_move(0, true), 1, 0); /* Other ports of a silent host are still tried. */
    struct world *w = world_after_move(3, false);
    assert_non_null(strstr(agent_servers_text(&w->agent, text), "10.9.9.9:849, 10.9.9.9, 10.9.9.9:850"));
    expect_registration(w, 1, 0);
    w = world_after_move(3, true);
    w->ks[0].dead = true;
    expect_registration(w, 1, 1);
    w = world_after_move(3, true); /* The cluster was restored on a former port. */
    w->ks[0].address.port = 849;
    w->ks[1].dead = w->ks[2].dead = true;
    expect_registration(w, 3, 0);
}

static void a_server_that_defers_a_registration_gets_one_more_attempt_at_once(void **state)
{
    (void)state;
    for (unsigned deferrals = 1; deferrals <= 2; deferrals++) {
        struct world *w = world_open(2, 3);
        w->ks[0].deferrals = deferrals;
        w->ks[1].dead = true;
        world_start(w);
        world_run(w, deferrals == 1 ? 1000 : 11000);
        assert_int_equal(w->ks[deferrals == 1 ? 0 : 2].registered, 1);
        world_close(w);
    }
}

/* A registered member whose servers have all died. It has given up on the first and waits for the second. */
static struct world *world_trying_second_server(uint64_t seed)
{
    struct world *w = world_open(seed, 3);
    world_start(w);
    world_run(w, 30000);
    w->ks[0].dead = w->ks[1].dead = w->ks[2].dead = true;
    w->agent.schedule.next_round_ms = w->now_ms;
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_TIMER});
    world_run(w, 11000);
    assert_int_equal(w->agent.servers.current, 1);
    return w;
}

/* These servers speak only GDOI, so the G-IKEv2 hint is passed directly to the server selection. */
static void hint_from_first_server(struct world *w)
{
    w->agent.env.now_ms = w->now_ms;
    gm_servers_note_hint(&w->agent.servers, 0);
}

static void a_server_that_sends_a_liveness_hint_is_retried_in_the_same_round(void **state)
{
    (void)state;
    struct world *w = world_trying_second_server(2);
    w->ks[0].dead = false;
    gm_servers_note_hint(&w->agent.servers, 2); /* Another server's hint does not use up the retry. */
    hint_from_first_server(w);
    world_run(w, 10000);
    assert_int_equal(w->ks[0].registered, 2);
    world_close(w);
}

static void forged_liveness_hints_do_not_keep_a_round_from_reaching_a_live_server(void **state)
{
    (void)state;
    struct world *w = world_trying_second_server(2);
    w->ks[2].dead = false;
    /* Allow two timeouts: the second server's, and one retry of the first. */
    for (int second = 0; second < 21; second++) {
        hint_from_first_server(w);
        world_run(w, 1000);
    }
    assert_int_equal(w->ks[2].registered, 1);
    world_close(w);
}

static void report_hint_from(struct world *w, size_t server)
{
    world_event(w, &(struct agent_event){AGENT_EVENT_DATAGRAM, w->ks[server].address,
                                         .datagram = rekey_report_hint()});
}

/* An eviction waits 8 s for the member, which may still list servers that the cluster has lost. */
static void a_hint_from_another_server_shortens_the_wait_for_a_silent_one([[maybe_unused]] void **state)
{
    for (size_t sender = 0; sender < 3; sender++) {
        struct world *w = world_open(2, 3);
        w->ks[0].dead = true;
        w->ks[1].dead = sender != 1;
        world_start(w);
        world_run(w, 2000);
        report_hint_from(w, sender);
        world_run(w, 1900);
        assert_int_equal(w->agent.stats.attempts, 1);
        world_run(w, 1000);
        assert_int_equal(w->ks[sender].registered, sender != 0);
        assert_int_equal(w->agent.stats.attempts, sender != 0 ? 2 : 1);
        world_close(w);
    }
}

static void a_hint_does_not_shorten_the_wait_for_a_server_that_has_responded([[maybe_unused]] void **state)
{
    struct world *w = world_open(3, 2);
    w->ks[0].wrong_psk = true;
    world_start(w);
    world_run(w, 2000);
    report_hint_from(w, 1);
    world_run(w, 7000);
    assert_int_equal(w->agent.stats.attempts, 1);
    world_close(w);
}

static void a_hint_does_not_lead_back_to_a_server_that_has_refused([[maybe_unused]] void **state)
{
    struct world *w = world_open(3, 2);
    w->ks[0].refuses = true;
    w->ks[1].dead = true;
    world_start(w);
    world_run(w, 2000);
    report_hint_from(w, 0);
    world_run(w, 7000);
    assert_int_equal(w->agent.stats.attempts, 2);
    world_close(w);
}

static void a_hint_ends_the_back_off_after_silence_but_not_after_a_refusal([[maybe_unused]] void **state)
{
    for (unsigned refuses = 0; refuses <= 1; refuses++) {
        struct world *w = world_open(2, 1);
        w->ks[0].refuses = refuses;
        w->ks[0].dead = !refuses;
        world_start(w);
        while (w->agent.schedule.failed_rounds < 6)
            world_run(w, 1000);
        w->ks[0].refuses = w->ks[0].dead = false;
        report_hint_from(w, 0);
        world_run(w, 3000);
        assert_int_equal(w->ks[0].registered, !refuses);
        world_close(w);
    }
}

static void a_wrong_pre_shared_key_is_logged_and_the_next_server_is_tried(void **state)
{
    (void)state;
    uint64_t failed = event_count(EV_GM_REGISTRATION_FAILED),
             mode_failures = event_count(EV_IKMP_MODE_FAILURE);
    struct world *w = world_open(3, 2);
    w->ks[0].wrong_psk = true;
    world_start(w);
    world_run(w, 12000);
    assert_int_equal(event_count(EV_GM_REGISTRATION_FAILED), failed + 1);
    assert_int_equal(event_count(EV_IKMP_MODE_FAILURE), mode_failures + 1);
    assert_true(w->agent.keys.registered);
    assert_true(endpoint_equal(&w->agent.keys.registered_with, &w->ks[1].address));
    world_close(w);
}

static void a_refusal_ends_the_attempt_immediately(void **state)
{
    (void)state;
    uint64_t failed = event_count(EV_GM_REGISTRATION_FAILED);
    struct world *w = world_open(4, 2);
    w->ks[0].refuses = true;
    world_start(w);
    world_run(w, 1000); /* This is much shorter than a timeout. */
    assert_int_equal(event_count(EV_GM_REGISTRATION_FAILED), failed + 1);
    assert_true(w->agent.keys.registered);
    world_close(w);
}

static void an_unprotected_refusal_only_shortens_the_timeout(void **state)
{
    (void)state;
    struct world *w = world_open(5, 2);
    w->ks[0].unprotected_refusal = true;
    world_start(w);
    world_run(w, REGISTRATION_HINT_MS - 100); /* A genuine response could still arrive. */
    assert_int_equal(w->agent.stats.failures, 0);
    world_run(w, 1000);
    assert_int_equal(w->agent.stats.failures, 1);
    assert_true(w->agent.keys.registered);
    world_close(w);
}

static void registration_survives_loss_duplication_and_reordering(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct world *w = world_open(seed * 100, 1);
        w->lose_per_mille = 250;
        w->duplicate_per_mille = 250;
        w->extra_latency_ms = 300;
        world_start(w);
        for (unsigned i = 0; i < 60 && !w->agent.keys.registered; i++)
            world_run(w, 10000);
        if (!w->agent.keys.registered)
            fail_msg("seed %llu: not registered in 10 minutes", (unsigned long long)seed);
        assert_int_equal(w->out_spi, 0x1001);
        world_close(w);
    }
}

/* The pause between two rounds is between half of the back-off delay and all of it. */
static void failed_rounds_back_off_with_jitter_up_to_a_limit(void **state)
{
    (void)state;
    struct world *w = world_open(6, 1);
    w->ks[0].dead = true;
    world_start(w);
    world_run(w, 3600000);
    /* At the limit, a round and its pause take 40 to 70 s. The first few pauses are shorter. */
    assert_in_range(w->agent.stats.attempts, 3600 / 71, 3600 / 40 + 8);
    uint64_t wait_ms = 2000;
    uint64_t starts_ms[64];
    size_t count = 0;
    for (unsigned i = 0; i < w->attempt_count && count < 64; i++)
        if (count == 0 || w->attempts_ms[i] - starts_ms[count - 1] >= 10000) /* Skip retransmissions. */
            starts_ms[count++] = w->attempts_ms[i];
    assert_true(count >= 10);
    for (size_t i = 1; i < count; i++) {
        uint64_t gap_ms = starts_ms[i] - starts_ms[i - 1] - 10000; /* Subtract the round's timeout. */
        assert_in_range(gap_ms, wait_ms / 2, wait_ms + 100);
        wait_ms = wait_ms * 2 > 60000 ? 60000 : wait_ms * 2;
    }
    world_close(w);
}

static void retransmissions_of_a_request_are_limited(void **state)
{
    (void)state;
    struct world *w = world_open(7, 1);
    w->ks[0].dead = true;
    w->config.request_timeout_s = 120;
    world_start(w);
    world_run(w, 119000);
    assert_int_equal(w->sent_by_agent, 1 + REGISTRATION_RESEND_MAX);
    world_close(w);
}

static void a_server_that_recovers_is_found(void **state)
{
    (void)state;
    struct world *w = world_open(8, 2);
    w->ks[0].dead = w->ks[1].dead = true;
    world_start(w);
    world_run(w, 300000);
    assert_false(w->agent.keys.registered);
    w->ks[1].dead = false;
    world_run(w, 75000 + 20000);
    assert_true(w->agent.keys.registered);
    world_close(w);
}

static void the_member_registers_again_before_its_tek_expires(void **state)
{
    (void)state;
    uint64_t logged = event_count(EV_GM_RE_REGISTER);
    struct world *w = world_registered(9);
    uint64_t start_ms = w->now_ms;
    w->policy.teks[0] = world_tek(w, 0x1002, 3600); /* The next registration fetches this TEK. */
    world_run(w, 3600000 - 76000);
    assert_int_equal(w->ks[0].registered, 1); /* The member registers 60 to 75 s before expiry. */
    assert_int_equal(w->out_spi, 0x1001);
    world_run(w, 17000);
    assert_int_equal(event_count(EV_GM_RE_REGISTER), logged + 1);
    assert_int_equal(w->ks[0].registered, 2);
    assert_true(w->now_ms - start_ms < 3600000);
    assert_true(world_accepts_spi(w, 0x1001)); /* The old TEK has not expired. */
    assert_int_equal(w->out_spi, 0x1002);      /* The server offered only this TEK. */
    world_close(w);
}

static void expiring_keys_are_fetched_without_retrying_dead_servers(void **state)
{
    (void)state;
    struct world *w = world_open(9, 3);
    w->ks[0].dead = w->ks[1].dead = true;
    world_start(w);
    world_run(w, 21000);
    const uint32_t attempts = w->agent.stats.attempts;
    world_run(w, 3600000 - 59000);
    assert_int_equal(w->ks[2].registered, 2);
    assert_int_equal(w->agent.stats.attempts, attempts + 1);
    world_close(w);
}

static void a_short_lived_tek_is_refreshed_a_third_of_its_lifetime_early(void **state)
{
    (void)state;
    struct world *w = world_open(10, 1);
    w->policy.teks[0].lifetime_s = 30;
    world_start(w);
    world_run(w, 1000);
    world_run(w, 15500); /* The earliest time is 17.5 s: 30 s, minus 10 s, minus 2.5 s of jitter. */
    assert_int_equal(w->ks[0].registered, 1);
    world_run(w, 5000);
    assert_int_equal(w->ks[0].registered, 2);
    world_close(w);
}

static void without_servers_the_member_fails_closed_when_its_keys_expire(void **state)
{
    (void)state;
    struct world *w = world_registered(11);
    w->ks[0].dead = true;
    world_run(w, 3595000);
    assert_true(w->agent.stats.failures > 0);
    assert_true(w->has_out);
    world_run(w, 10000);
    assert_false(w->has_out);
    assert_int_equal(w->in_count, 0);
    assert_int_equal(w->selector_count, 2); /* The ACL stays installed. */
    world_close(w);
}

static void an_expiring_kek_causes_a_registration(void **state)
{
    (void)state;
    struct world *w = world_open(12, 1);
    w->policy.kek.lifetime_s = 600;
    world_start(w);
    world_run(w, 545000); /* The member registers at least 60 s before the key expires. */
    assert_int_equal(w->ks[0].registered, 2);
    world_close(w);
}

static void an_unsupported_offer_is_refused_and_the_keys_are_kept(void **state)
{
    (void)state;
    uint64_t failed = event_count(EV_GM_REGISTRATION_FAILED);
    struct world *w = world_registered(13);
    /* The data path does not support IPv6 multicast. */
    w->policy.selectors[1] = world_selector("2001:db8:1::/48", "ff05::/16");
    w->policy.teks[0] = world_tek(w, 0x1002, 3600);
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_TIMER});
    world_run(w, 3545000);
    assert_int_equal(event_count(EV_GM_REGISTRATION_FAILED), failed + 1);
    assert_int_equal(w->out_spi, 0x1001);
    assert_false(world_accepts_spi(w, 0x1002));
    uint32_t attempts = w->agent.stats.attempts;
    world_run(w, 290000); /* The back-off is much longer than usual. */
    assert_int_equal(w->agent.stats.attempts, attempts);
    world_close(w);
}

static void stopping_deletes_the_isakmp_sa(void **state)
{
    (void)state;
    struct world *w = world_registered(14);
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_STOP});
    world_run(w, 100);
    assert_int_equal(w->ks[0].deletes, 1);
    assert_int_equal(w->effects.wake_at_ms, TIME_NEVER);
    world_close(w);
}

static void repeated_clear_commands_cause_one_registration(void **state)
{
    (void)state;
    uint64_t cleared = event_count(EV_GM_CLEAR_REGISTER);
    struct world *w = world_registered(15);
    for (unsigned i = 0; i < 100; i++)
        world_event(w, &(struct agent_event){.kind = AGENT_EVENT_CLEAR});
    assert_false(w->has_out);
    assert_int_equal(event_count(EV_GM_CLEAR_REGISTER), cleared + 100);
    world_run(w, 3000);
    assert_int_equal(w->ks[0].registered, 2);
    assert_true(w->has_out);
    world_close(w);
}

static void dpd_is_answered_after_the_registration(void **state)
{
    (void)state;
    struct world *w = world_registered(16);
    uint8_t buffer[512];
    struct writer request = writer_over(buffer, sizeof(buffer));
    /* The message ID and sequence number are arbitrary. */
    assert_ok(informational_dpd(&w->ks[0].sa, 4711, false, 99, &request));
    unsigned sent = w->sent_by_agent;
    world_send(w, &w->ks[0].address, &w->config.local, writer_bytes(&request));
    world_run(w, 100);
    assert_int_equal(w->sent_by_agent, sent + 1);
    world_close(w);
}

static void random_datagrams_are_counted_and_change_nothing(void **state)
{
    (void)state;
    struct world *w = world_registered(17);
    uint8_t noise[600];
    for (unsigned i = 0; i < 2000; i++) {
        size_t len = (size_t)world_random(w, sizeof(noise));
        assert_ok(rng_fill(&w->net_rng, noise, len));
        if (len > 28 && i % 2 == 0) { /* Set a valid ISAKMP version, exchange type and length. */
            noise[17] = 0x10;
            noise[18] = (uint8_t[]){EXCHANGE_MAIN, EXCHANGE_INFORMATIONAL, EXCHANGE_PULL, EXCHANGE_PUSH,
                                    EXCHANGE_PUSH_ACK}[i % 5];
            noise[24] = noise[25] = 0;
            noise[26] = (uint8_t)(len >> 8);
            noise[27] = (uint8_t)len;
            if (i % 4 == 0)
                memcpy(noise, w->agent.ike.gdoi_sa.cookie_i, COOKIE_LEN),
                    memcpy(noise + 8, w->agent.ike.gdoi_sa.cookie_r, COOKIE_LEN);
            if (i % 6 == 0)
                memcpy(noise, w->policy.kek.spi, KEK_SPI_LEN);
        }
        world_event(w, &(struct agent_event){
                           .kind = AGENT_EVENT_DATAGRAM, .from = w->ks[1].address, .datagram = {noise, len}});
    }
    assert_true(w->agent.stats.strays > 500);
    assert_int_equal(w->out_spi, 0x1001);
    assert_true(w->agent.keys.registered);
    world_close(w);
}

static void counter_mode_keys_come_with_a_sender_id(void **state)
{
    (void)state;
    struct world *w = world_open(18, 1);
    w->policy.teks[0] = world_gcm_tek(w, 0x2001, 3600);
    w->policy.sid_bits = 8;
    world_start(w);
    world_run(w, 1000);
    assert_true(w->agent.keys.registered);
    assert_int_equal(w->sid_count, 1);
    uint32_t first = w->sid;
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_CLEAR});
    world_run(w, 3000);
    assert_int_equal(w->sid_count, 1);
    assert_int_not_equal(w->sid, first); /* Each registration supplies a new one. */
    world_close(w);
}

static void an_allocation_failure_only_causes_a_retry(void **state)
{
    (void)state;
    unsigned hits = 0;
    for (unsigned step = 0; step < 14; step++) {
        for (long allocation = 0;; allocation++) {
            uint8_t buffer[ISAKMP_MESSAGE_MAX];
            struct world *w = world_open(100 + step, 1);
            w->fault = true;
            w->fault_step = step;
            w->fault_at = allocation;
            world_start(w);
            world_run(w, 30000);
            assert_true(w->agent.keys.registered);
            struct tek next = world_tek(w, 0x1002, 3600);
            struct bytes push = world_rekey(w, &next, buffer);
            for (unsigned i = 0; i < 3; i++) { /* A key server retransmits its rekeys. */
                world_push(w, push);
                world_run(w, 500);
            }
            assert_true(world_accepts_spi(w, 0x1002));
            bool hit = w->fault_hit;
            world_close(w);
            hits += hit;
            if (!hit)
                break;
        }
    }
    assert_true(hits > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_registration_installs_the_policy_and_keys),
        cmocka_unit_test(dead_servers_are_skipped),
        cmocka_unit_test(former_ports_are_tried_last_and_a_dead_host_costs_one_timeout),
        cmocka_unit_test(a_server_that_defers_a_registration_gets_one_more_attempt_at_once),
        cmocka_unit_test(a_server_that_sends_a_liveness_hint_is_retried_in_the_same_round),
        cmocka_unit_test(forged_liveness_hints_do_not_keep_a_round_from_reaching_a_live_server),
        cmocka_unit_test(a_hint_from_another_server_shortens_the_wait_for_a_silent_one),
        cmocka_unit_test(a_hint_does_not_shorten_the_wait_for_a_server_that_has_responded),
        cmocka_unit_test(a_hint_does_not_lead_back_to_a_server_that_has_refused),
        cmocka_unit_test(a_hint_ends_the_back_off_after_silence_but_not_after_a_refusal),
        cmocka_unit_test(a_wrong_pre_shared_key_is_logged_and_the_next_server_is_tried),
        cmocka_unit_test(a_refusal_ends_the_attempt_immediately),
        cmocka_unit_test(an_unprotected_refusal_only_shortens_the_timeout),
        cmocka_unit_test(registration_survives_loss_duplication_and_reordering),
        cmocka_unit_test(failed_rounds_back_off_with_jitter_up_to_a_limit),
        cmocka_unit_test(retransmissions_of_a_request_are_limited),
        cmocka_unit_test(a_server_that_recovers_is_found),
        cmocka_unit_test(the_member_registers_again_before_its_tek_expires),
        cmocka_unit_test(expiring_keys_are_fetched_without_retrying_dead_servers),
        cmocka_unit_test(a_short_lived_tek_is_refreshed_a_third_of_its_lifetime_early),
        cmocka_unit_test(without_servers_the_member_fails_closed_when_its_keys_expire),
        cmocka_unit_test(an_expiring_kek_causes_a_registration),
        cmocka_unit_test(an_unsupported_offer_is_refused_and_the_keys_are_kept),
        cmocka_unit_test(stopping_deletes_the_isakmp_sa),
        cmocka_unit_test(repeated_clear_commands_cause_one_registration),
        cmocka_unit_test(dpd_is_answered_after_the_registration),
        cmocka_unit_test(random_datagrams_are_counted_and_change_nothing),
        cmocka_unit_test(counter_mode_keys_come_with_a_sender_id),
        cmocka_unit_test(an_allocation_failure_only_causes_a_retry),
    };
    world_trace();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
