/* How a member handles genuine, duplicated, replayed and forged rekeys, and when it uses their keys.
 * ATD and DTD are the activation and deactivation time delays, which are 15 s and 30 s here.
 *
 * The world (../world.h) is a real member with simulated key servers, w->ks.
 * world_open(seed, servers) creates it, and world_run(w, ms) advances its time. world_registered(seed)
 * creates one whose member has already registered. The group's first TEK has SPI 0x1001 and lasts 3600
 * s. world_tek() takes an SPI and a lifetime in seconds. world_rekey() builds a rekey, and world_push()
 * sends it by unicast. */
#include "tests/unit/gm-agent/world.h"

static uint8_t push_buffer[ISAKMP_MESSAGE_MAX];

static void a_new_tek_is_accepted_at_once_and_used_after_atd(void **state)
{
    (void)state;
    uint64_t received = event_count(EV_GM_RECV_REKEY), updated = event_count(EV_SA_TEK_UPDATED);
    struct world *w = world_registered(1);
    struct tek next = world_tek(w, 0x1002, 3600);
    world_push(w, world_rekey(w, &next, push_buffer));
    world_run(w, 100);
    assert_int_equal(event_count(EV_GM_RECV_REKEY), received + 1);
    assert_int_equal(event_count(EV_SA_TEK_UPDATED), updated + 1);
    assert_true(world_accepts_spi(w, 0x1002));
    assert_int_equal(w->out_spi, 0x1001);
    world_run(w, 14800); /* Stop 100 ms before ATD ends. */
    assert_int_equal(w->out_spi, 0x1001);
    world_run(w, 200);
    assert_int_equal(w->out_spi, 0x1002);
    assert_true(world_accepts_spi(w, 0x1001)); /* The old TEK has not expired. */
    world_close(w);
}

static void an_expired_tek_is_accepted_for_dtd_after_the_switch(void **state)
{
    (void)state;
    struct world *w = world_open(2, 1);
    w->policy.teks[0].lifetime_s = 40;
    w->config.reregister_before_s = 5;
    world_start(w);
    world_run(w, 21000);
    struct tek next = world_tek(w, 0x1002, 3600);
    world_push(w, world_rekey(w, &next, push_buffer)); /* The switch is at 36 s, so DTD ends at 66 s. */
    world_run(w, 40000);
    assert_true(world_accepts_spi(w, 0x1001));
    assert_int_equal(w->out_spi, 0x1002);
    world_run(w, 6000);
    assert_false(world_accepts_spi(w, 0x1001));
    world_close(w);
}

/* A backend that outlives the agent must expire the keys on its own. */
static void the_data_path_receives_the_expiry_of_each_key(void **state)
{
    (void)state;
    struct datapath_state datapath;
    struct world *w = world_open(2, 1);
    w->policy.teks[0].lifetime_s = 40;
    w->config.reregister_before_s = 5;
    world_start(w);
    world_run(w, 21000);
    agent_datapath_state(&w->agent, &datapath);
    uint64_t end_ms = datapath.out_until_ms;
    assert_in_range(end_ms - w->now_ms, 19000, 20000); /* 21 s of the TEK's 40 s have passed. */
    assert_int_equal(datapath.in_until_ms[0], end_ms);
    struct tek next = world_tek(w, 0x1002, 3600);
    world_push(w, world_rekey(w, &next, push_buffer));
    world_run(w, 1000);
    agent_datapath_state(&w->agent, &datapath);
    assert_int_equal(datapath.in_count, 2);
    assert_int_equal(datapath.out_until_ms, end_ms); /* Sending is not extended. */
    /* DTD ends at 21 + 15 + 30 = 66 s, which is 26 s after the expiry. */
    assert_in_range(datapath.in_until_ms[0] - end_ms, 24000, 27000); /* Receiving is extended by DTD. */
    assert_in_range(datapath.in_until_ms[1] - w->now_ms, 3598000, 3600000);
    world_close(w);
}

static void a_tek_that_expires_during_atd_is_replaced_early(void **state)
{
    (void)state;
    struct world *w = world_open(3, 1);
    w->policy.teks[0].lifetime_s = 30;
    w->config.reregister_before_s = 1;
    world_start(w);
    world_run(w, 25000);
    struct tek next = world_tek(w, 0x1002, 3600);
    world_push(w, world_rekey(w, &next, push_buffer));
    world_run(w, 4500);
    assert_int_equal(w->out_spi, 0x1001);
    world_run(w, 1000); /* The old TEK expires about 5 s after the rekey. */
    assert_int_equal(w->out_spi, 0x1002);
    world_close(w);
}

static void of_several_offered_teks_the_second_longest_lived_is_used_first(void **state)
{
    (void)state;
    struct world *w = world_open(4, 1);
    w->policy.teks[w->policy.tek_count++] = world_tek(w, 0x1002, 7200);
    w->policy.teks[w->policy.tek_count++] = world_tek(w, 0x1003, 600);
    world_start(w);
    world_run(w, 1000);
    assert_int_equal(w->in_count, 3);
    assert_int_equal(w->out_spi, 0x1001);
    world_run(w, 15000);
    assert_int_equal(w->out_spi, 0x1002);
    world_close(w);
}

/* The server still lists the new TEK as pending. The members of another vendor's server may really lack it. */
static void registering_again_does_not_undo_a_switch(void **state)
{
    (void)state;
    for (int third_party = 0; third_party < 2; third_party++) {
        struct world *w = world_open(4, 1);
        w->ks[0].third_party = third_party;
        w->policy.teks[w->policy.tek_count++] = world_tek(w, 0x1002, 7200);
        world_start(w);
        world_run(w, 30000);
        assert_int_equal(w->out_spi, 0x1002);
        w->agent.schedule.next_round_ms = w->now_ms;
        world_event(w, &(struct agent_event){.kind = AGENT_EVENT_TIMER});
        world_run(w, 1000);
        assert_int_equal(w->ks[0].registered, 2);
        assert_int_equal(w->out_spi, third_party ? 0x1001 : 0x1002);
        world_close(w);
    }
}

static void an_installed_rekey_is_acknowledged(void **state)
{
    (void)state;
    struct world *w = world_registered(5);
    struct tek next = world_tek(w, 0x1002, 3600);
    world_push(w, world_rekey(w, &next, push_buffer));
    world_run(w, 100);
    assert_int_equal(w->acks.count, 1);
    assert_int_equal(w->acks.last_seq, 1);
    assert_int_equal(w->acks.bad, 0);
    assert_int_equal(w->agent.stats.acks, 1);
    world_close(w);
}

static void the_acknowledgement_waits_for_the_data_path(void **state)
{
    (void)state;
    uint64_t errors = event_count(EV_DATAPATH_ERROR);
    struct world *w = world_registered(6);
    struct tek next = world_tek(w, 0x1002, 3600);
    struct bytes push = world_rekey(w, &next, push_buffer);
    w->apply_err = E_IO;
    world_push(w, push);
    world_run(w, 1000);
    world_push(w, push); /* The server retransmits the rekey. */
    world_run(w, 1000);
    assert_int_equal(w->acks.count, 0);
    assert_int_equal(event_count(EV_DATAPATH_ERROR), errors + 1);
    w->apply_err = E_OK;
    world_run(w, AGENT_APPLY_RETRY_MS);
    assert_true(world_accepts_spi(w, 0x1002));
    assert_int_equal(w->acks.count, 1);
    world_close(w);
}

static void a_retransmission_is_acknowledged_and_changes_nothing(void **state)
{
    (void)state;
    struct world *w = world_registered(7);
    struct tek next = world_tek(w, 0x1002, 3600);
    struct bytes push = world_rekey(w, &next, push_buffer);
    uint64_t failures = event_count(EV_GDOI_REKEY_SEQ_FAILURE), received = event_count(EV_GM_RECV_REKEY);
    for (unsigned i = 0; i < 5; i++) {
        world_push(w, push);
        world_run(w, 100);
    }
    assert_int_equal(w->acks.count, 5);
    assert_int_equal(w->acks.bad, 0);
    assert_int_equal(w->agent.stats.rekeys, 1);
    assert_int_equal(w->agent.stats.repeated, 4);
    assert_int_equal(event_count(EV_GDOI_REKEY_SEQ_FAILURE), failures);
    assert_int_equal(event_count(EV_GM_RECV_REKEY), received + 1);
    world_close(w);
}

static void a_rebuilt_rekey_with_the_same_keys_is_acknowledged(void **state)
{
    (void)state;
    struct world *w = world_registered(8);
    struct tek next = world_tek(w, 0x1002, 3600);
    world_push(w, world_rekey(w, &next, push_buffer));
    world_run(w, 100);
    w->seq--;
    next.lifetime_s -= 3; /* A new primary rebuilds the rekey with the same sequence number. */
    world_push(w, world_rekey(w, &next, push_buffer));
    world_run(w, 100);
    assert_int_equal(w->acks.count, 2);
    assert_int_equal(w->agent.stats.rekeys, 1);
    world_close(w);
}

static void a_rekey_whose_keys_came_by_registration_is_acknowledged(void **state)
{
    (void)state;
    struct world *w = world_open(38, 1);
    w->seq = 2;
    w->policy.teks[w->policy.tek_count++] = world_tek(w, 0x1002, 7200);
    struct bytes push = world_rekey(w, &w->policy.teks[1], push_buffer); /* Its sequence number is 3. */
    world_start(w);
    world_run(w, 1000);
    assert_int_equal(w->agent.keys.listen.member.last_seq, 3);
    unsigned applies = w->applies;
    for (unsigned i = 0; i < 2; i++) { /* The server retransmits it for another member. */
        world_push(w, push);
        world_run(w, 100);
    }
    assert_int_equal(w->acks.count, 2);
    assert_int_equal(w->acks.last_seq, 3);
    assert_int_equal(w->agent.stats.rekeys, 0);
    assert_int_equal(w->applies, applies);
    world_close(w);
}

static void an_older_sequence_number_is_a_replay(void **state)
{
    (void)state;
    struct world *w = world_registered(9);
    uint8_t old_buffer[ISAKMP_MESSAGE_MAX];
    struct tek older = world_tek(w, 0x1002, 3600), newer = world_tek(w, 0x1003, 3600);
    struct bytes first = world_rekey(w, &older, old_buffer);
    world_push(w, first);
    world_run(w, 100);
    world_push(w, world_rekey(w, &newer, push_buffer));
    world_run(w, 100);
    uint64_t failures = event_count(EV_GDOI_REKEY_SEQ_FAILURE);
    world_push(w, first);
    world_run(w, 100);
    assert_int_equal(event_count(EV_GDOI_REKEY_SEQ_FAILURE), failures + 1);
    assert_int_equal(w->agent.stats.replayed, 1);
    assert_int_equal(w->acks.count, 2);
    assert_int_equal(w->agent.keys.listen.member.last_seq, 2);
    world_close(w);
}

static void a_damaged_or_truncated_rekey_changes_nothing(void **state)
{
    (void)state;
    struct world *w = world_registered(10);
    struct tek next = world_tek(w, 0x1002, 3600);
    struct bytes push = world_rekey(w, &next, push_buffer);
    unsigned applies = w->applies;
    for (size_t at = 0; at < push.len; at++) {
        push_buffer[at] ^= 0x40;
        world_event(w, &(struct agent_event){
                           .kind = AGENT_EVENT_DATAGRAM, .from = w->ks[0].address, .datagram = push});
        push_buffer[at] ^= 0x40;
    }
    struct bytes truncated = push;
    for (truncated.len = 0; truncated.len < push.len; truncated.len++)
        world_event(w, &(struct agent_event){
                           .kind = AGENT_EVENT_DATAGRAM, .from = w->ks[0].address, .datagram = truncated});
    world_run(w, 100);
    assert_int_equal(w->applies, applies);
    assert_int_equal(w->agent.stats.rekeys, 0);
    assert_int_equal(w->acks.count, 0);
    assert_int_equal(w->agent.keys.listen.member.last_seq, 0);
    assert_true(w->agent.stats.refused > push.len / 2);
    world_push(w, push);
    world_run(w, 100);
    assert_int_equal(w->agent.stats.rekeys, 1);
    world_close(w);
}

static void a_rekey_that_another_member_signed_is_refused(void **state)
{
    (void)state;
    struct world *w = world_registered(11);
    struct sign_key *server_key = w->sign_key;
    uint8_t private_key[SIGN_PRIVATE_MAX], public_key[SIGN_PUBLIC_MAX];
    size_t private_len = 0, public_len = 0;
    uint64_t failures = event_count(EV_GDOI_REKEY_FAILURE);
    assert_ok(sign_key_make(SIGN_ECDSA_256, 0, private_key, &private_len, public_key, &public_len));
    assert_ok(sign_key_open((struct bytes){private_key, private_len}, &w->sign_key));
    struct tek next = world_tek(w, 0x6666, 3600);
    world_push(w, world_rekey(w, &next, push_buffer)); /* The forger has the KEK, as every member does. */
    world_run(w, 100);
    assert_int_equal(event_count(EV_GDOI_REKEY_FAILURE), failures + 1);
    assert_false(world_accepts_spi(w, 0x6666));
    sign_key_free(w->sign_key);
    w->sign_key = server_key;
    world_close(w);
}

static void logging_of_refused_rekeys_is_rate_limited(void **state)
{
    (void)state;
    struct world *w = world_registered(12);
    uint64_t failures = event_count(EV_GDOI_REKEY_FAILURE);
    struct tek next = world_tek(w, 0x1002, 3600);
    struct bytes push = world_rekey(w, &next, push_buffer);
    push_buffer[push.len - 1] ^= 1;
    for (unsigned i = 0; i < 1000; i++)
        world_event(w, &(struct agent_event){
                           .kind = AGENT_EVENT_DATAGRAM, .from = w->ks[1].address, .datagram = push});
    assert_int_equal(event_count(EV_GDOI_REKEY_FAILURE), failures + GM_REFUSAL_LOG_MAX);
    assert_int_equal(w->agent.stats.refused, 1000);
    world_close(w);
}

static void a_new_kek_is_delivered_and_acknowledged_under_the_old_one(void **state)
{
    (void)state;
    uint64_t updated = event_count(EV_SA_KEK_UPDATED);
    struct world *w = world_registered(13);
    struct bytes push = world_rekey_kek(w, push_buffer);
    world_push(w, push);
    world_run(w, 100);
    assert_int_equal(event_count(EV_SA_KEK_UPDATED), updated + 1);
    assert_int_equal(w->acks.count, 1);
    world_push(w, push); /* The server retransmits, as if the acknowledgement was lost. */
    world_run(w, 100);
    assert_int_equal(w->acks.count, 2);
    assert_int_equal(w->acks.bad, 0);
    struct tek next = world_tek(w, 0x1002, 3600);
    uint8_t buffer[ISAKMP_MESSAGE_MAX];
    world_push(w, world_rekey(w, &next, buffer)); /* This rekey uses the new KEK. */
    world_run(w, 100);
    assert_true(world_accepts_spi(w, 0x1002));
    assert_int_equal(w->acks.count, 3);
    world_close(w);
}

static void rekeys_under_an_unknown_kek_are_counted(void **state)
{
    (void)state;
    struct world *w = world_registered(14);
    struct tek next = world_tek(w, 0x1002, 3600);
    w->policy.kek = world_kek(w, 86400); /* The member misses the new KEK. */
    for (unsigned i = 0; i < 3; i++) {
        world_push(w, world_rekey(w, &next, push_buffer));
        world_run(w, 100);
    }
    assert_int_equal(w->agent.stats.unknown_kek, 3);
    assert_int_equal(w->acks.count, 0);
    world_close(w);
}

static void reinstalling_the_kek_does_not_lower_the_sequence_number(void **state)
{
    (void)state;
    struct world *w = world_registered(35);
    struct tek next = world_tek(w, 0x1002, 3600);
    struct bytes push = world_rekey(w, &next, push_buffer);
    world_push(w, push);
    world_run(w, 100);
    w->seq = 0; /* The server is outdated. */
    assert_ok(rekey_listen_open(&w->agent.keys.listen, &w->policy.kek, 0, false, w->now_ms));
    assert_int_equal(w->agent.keys.listen.member.last_seq, 1);
    world_close(w);
}

static void a_newer_rekey_does_not_discard_a_delayed_acknowledgement(void **state)
{
    (void)state;
    struct world *w = world_registered(36);
    w->config.ack_jitter_ms = 5000;
    struct tek older = world_tek(w, 0x1002, 3600), newer = world_tek(w, 0x1003, 3600);
    uint64_t start_ms = w->now_ms;
    world_push(w, world_rekey(w, &older, push_buffer));
    world_run(w, 20);
    assert_int_equal(w->acks.count, 0);
    world_push(w, world_rekey(w, &newer, push_buffer));
    world_run(w, 20);
    assert_int_equal(w->acks.count, 1);
    world_run(w, 5100);
    assert_int_equal(w->acks.count, 2);
    assert_true(w->acks.last_ms - start_ms <= 5000 + 100);
    world_close(w);
}

static void every_rekey_is_installed_despite_a_lossy_network(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct world *w = world_registered(1000 + seed);
        w->lose_per_mille = 200;
        w->duplicate_per_mille = 200;
        w->extra_latency_ms = 400;
        for (uint32_t i = 0; i < 30; i++) {
            struct tek next = world_tek(w, 0x2000 + i, 3600);
            struct bytes push = world_rekey(w, &next, push_buffer);
            unsigned before = w->acks.count;
            for (unsigned tries = 0; tries < 40 && (w->acks.count == before || w->acks.last_seq != w->seq);
                 tries++) {
                world_push(w, push);
                world_run(w, 500);
            }
            assert_int_equal(w->acks.last_seq, w->seq);
            assert_true(world_accepts_spi(w, 0x2000 + i));
            assert_true(w->has_out);
            world_run(w, 20000);
            assert_int_equal(w->out_spi, 0x2000 + i);
        }
        assert_int_equal(w->agent.stats.rekeys, 30);
        assert_int_equal(w->acks.bad, 0);
        assert_true(w->agent.keys.teks.count <= TEK_TABLE_MAX);
        world_close(w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_tek_is_accepted_at_once_and_used_after_atd),
        cmocka_unit_test(an_expired_tek_is_accepted_for_dtd_after_the_switch),
        cmocka_unit_test(the_data_path_receives_the_expiry_of_each_key),
        cmocka_unit_test(a_tek_that_expires_during_atd_is_replaced_early),
        cmocka_unit_test(of_several_offered_teks_the_second_longest_lived_is_used_first),
        cmocka_unit_test(registering_again_does_not_undo_a_switch),
        cmocka_unit_test(an_installed_rekey_is_acknowledged),
        cmocka_unit_test(the_acknowledgement_waits_for_the_data_path),
        cmocka_unit_test(a_retransmission_is_acknowledged_and_changes_nothing),
        cmocka_unit_test(a_rebuilt_rekey_with_the_same_keys_is_acknowledged),
        cmocka_unit_test(a_rekey_whose_keys_came_by_registration_is_acknowledged),
        cmocka_unit_test(an_older_sequence_number_is_a_replay),
        cmocka_unit_test(a_damaged_or_truncated_rekey_changes_nothing),
        cmocka_unit_test(a_rekey_that_another_member_signed_is_refused),
        cmocka_unit_test(logging_of_refused_rekeys_is_rate_limited),
        cmocka_unit_test(a_new_kek_is_delivered_and_acknowledged_under_the_old_one),
        cmocka_unit_test(rekeys_under_an_unknown_kek_are_counted),
        cmocka_unit_test(reinstalling_the_kek_does_not_lower_the_sequence_number),
        cmocka_unit_test(a_newer_rekey_does_not_discard_a_delayed_acknowledgement),
        cmocka_unit_test(every_rekey_is_installed_despite_a_lossy_network),
    };
    world_trace();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
