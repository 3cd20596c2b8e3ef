/* When a member lacks something that no rekey will supply, it keeps using its keys and registers again, with
 * a random delay and a back-off. gm_schedule_test.c checks the rules one by one.
 *
 * The world (../world.h) is a real member with simulated key servers, w->ks.
 * world_open(seed, servers) creates it, and world_run(w, ms) advances its time. world_registered(seed)
 * creates one whose member has already registered. A server's registered field counts the
 * registrations that it has served. The group's first TEK has SPI 0x1001 and lasts 3600 s. world_tek()
 * takes an SPI and a lifetime in seconds. The activation delay is 15 s. world_rekey() builds a rekey, and
 * world_push() sends it by unicast. world_miss_rekey() adds a TEK on the servers only. A round tries the
 * servers in turn. An offer is the policy and keys that a registration supplies. */
#include "tests/unit/gm-agent/world.h"

static uint8_t push_buffer[ISAKMP_MESSAGE_MAX];

static struct bytes build_deletion(struct world *w, const struct kek *kek, bool all_teks)
{
    struct push_content content = {.seq = ++w->seq, .delete_count = 1};
    memcpy(content.deletes[0].kek_spi, kek->spi, KEK_SPI_LEN);
    if (all_teks)
        content.deletes[content.delete_count++] = (struct push_delete){.protocol = SAT_ESP, .all = true};
    struct writer writer = writer_over(push_buffer, sizeof(push_buffer));
    world_push_content(w, kek, &content, &writer);
    return writer_bytes(&writer);
}

static struct bytes build_kek_deletion(struct world *w)
{
    return build_deletion(w, &w->policy.kek, false);
}

static void a_gap_between_rekeys_causes_a_registration(void **state)
{
    (void)state;
    uint64_t logged = event_count(EV_GM_BEHIND);
    struct world *w = world_registered(1);
    world_miss_rekey(w, 0x1002);
    struct tek next = world_tek(w, 0x1003, 7200);
    world_push(w, world_rekey(w, &next, push_buffer));
    w->policy.teks[w->policy.tek_count++] = next;
    world_run(w, 10);
    assert_int_equal(w->acks.count, 1); /* The rekey after the gap is installed. */
    assert_int_equal(w->out_spi, 0x1001);
    assert_int_equal(event_count(EV_GM_BEHIND), logged + 1);
    assert_string_equal(w->agent.schedule.why, "rekey 2 arrived after 0: a rekey was missed");
    world_run(w, GM_SPREAD_MS + 1000);
    assert_int_equal(w->ks[0].registered, 2);
    assert_true(world_accepts_spi(w, 0x1001) && world_accepts_spi(w, 0x1002) && world_accepts_spi(w, 0x1003));
    world_run(w, 600000);
    assert_int_equal(w->ks[0].registered, 2);
    world_close(w);
}

/* This happens if the kernel's SAs are flushed repeatedly, because each new SA needs another sender ID. */
static void exhausted_sender_ids_cause_only_one_registration(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    w->agent.keys.sid_bits = 8;
    w->apply_err = E_FULL;
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_SERVERS}); /* Force a data path update. */
    assert_string_equal(w->agent.schedule.why, "sender IDs exhausted");
    world_run(w, 10000);
    assert_int_equal(w->ks[0].registered, 2);
    world_run(w, 60000); /* The new sender IDs did not help. */
    assert_int_equal(w->ks[0].registered, 2);
    w->apply_err = E_OK;
    world_run(w, 600000);
    assert_int_equal(w->ks[0].registered, 2);
    world_close(w);
}

static void registrations_that_restore_sender_ids_do_not_back_off(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    for (unsigned i = 2; i < 6; i++) {
        w->agent.keys.sid_bits = 8;
        w->exhausted_until = i; /* The data path lacks sender IDs until registration number i. */
        world_event(w, &(struct agent_event){.kind = AGENT_EVENT_SERVERS}); /* Force a data path update. */
        world_run(w, 2000);
        assert_int_equal(w->ks[0].registered, i);
    }
    world_close(w);
}

/* A partitioned server offers the deleted KEK again. */
static void a_kek_that_was_reinstalled_can_be_deleted_again(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    struct bytes deletion = build_kek_deletion(w);
    world_push(w, deletion);
    w->seq--;
    world_run(w, GM_SPREAD_MS + 1000);
    assert_int_equal(w->ks[0].registered, 2);
    w->seq++;
    world_push(w, deletion);
    world_run(w, GM_SPREAD_MS + 1000);
    assert_int_equal(w->ks[0].registered, 3);
    world_close(w);
}

/* The two sides of a split cluster may each have used the same sequence number. */
static void a_repeated_number_with_other_keys_is_not_acknowledged(void **state)
{
    (void)state;
    struct world *w = world_registered(2);
    struct tek first = world_tek(w, 0x1002, 3600), conflicting = world_tek(w, 0x1003, 3600);
    world_push(w, world_rekey(w, &first, push_buffer));
    world_run(w, 100);
    w->seq--;
    struct bytes other = world_rekey(w, &conflicting, push_buffer);
    w->policy.teks[w->policy.tek_count++] = conflicting;
    world_push(w, other);
    world_run(w, 100);
    assert_int_equal(w->acks.count, 1);
    assert_false(world_accepts_spi(w, 0x1003));
    world_run(w, GM_SPREAD_MS + 1000);
    assert_int_equal(w->ks[0].registered, 2);
    assert_true(world_accepts_spi(w, 0x1002) && world_accepts_spi(w, 0x1003));
    world_push(w, other); /* The member now has the keys of the retransmitted rekey. */
    world_run(w, 100);
    assert_int_equal(w->acks.count, 2);
    world_close(w);
}

/* A group reset starts this way, after a member is removed or the sender IDs run out. */
static void after_a_kek_deletion_the_member_keeps_sending_and_registers(void **state)
{
    (void)state;
    struct world *w = world_open(3, 1);
    w->policy.teks[0] = world_gcm_tek(w, 0x1001, 3600);
    w->policy.sid_bits = 8;
    world_start(w);
    world_run(w, 1000);
    uint32_t sid = w->sid;
    world_push(w, build_kek_deletion(w));
    world_run(w, 10);
    assert_int_equal(w->acks.count, 1);
    assert_false(w->agent.keys.listen.active);
    assert_int_equal(w->out_spi, 0x1001);
    assert_int_equal(w->sid, sid);
    assert_int_equal(w->ks[0].registered, 1);
    w->policy.kek = world_kek(w, 86400);
    w->policy.teks[w->policy.tek_count++] = world_gcm_tek(w, 0x1002, 7200);
    world_run(w, GM_SPREAD_MS + 1000);
    assert_int_equal(w->ks[0].registered, 2);
    assert_true(w->agent.keys.listen.active);
    assert_true(w->sid != sid);
    assert_int_equal(w->out_spi, 0x1001); /* The activation delay has not passed yet. */
    world_run(w, 15000);
    assert_int_equal(w->out_spi, 0x1002);
    world_close(w);
}

/* The installed keys stay in use until they expire. */
static void a_server_failure_during_a_group_reset_does_not_stop_traffic(void **state)
{
    (void)state;
    struct world *w = world_open(7, 1);
    w->policy.teks[0] = world_gcm_tek(w, 0x1001, 3600);
    w->policy.sid_bits = 8;
    world_start(w);
    world_run(w, 1000);
    uint32_t sid = w->sid;
    world_push(w, build_kek_deletion(w));
    world_run(w, 10);
    w->ks[0].dead = true;
    /* Stop shortly before the TEK expires. */
    for (unsigned i = 0; i < 3500; i++) {
        world_run(w, 1000);
        assert_true(w->has_out);
    }
    assert_int_equal(w->out_spi, 0x1001);
    assert_int_equal(w->sid, sid);
    world_close(w);
}

static void registrations_after_a_multicast_reset_are_spread_out(void **state)
{
    (void)state;
    uint64_t first_ms = TIME_NEVER, last_ms = 0;
    for (uint64_t seed = 10; seed < 30; seed++) {
        struct world *w = world_registered(seed);
        world_multicast(w, build_kek_deletion(w));
        w->policy.kek = world_kek(w, 86400);
        uint64_t start_ms = w->now_ms;
        world_run(w, GM_GROUP_SPREAD_MS + 1000);
        assert_int_equal(w->ks[0].registered, 2);
        uint64_t wait_ms = w->agent.keys.registered_ms - start_ms;
        first_ms = wait_ms < first_ms ? wait_ms : first_ms;
        last_ms = wait_ms > last_ms ? wait_ms : last_ms;
        world_close(w);
    }
    assert_true(last_ms - first_ms > GM_GROUP_SPREAD_MS / 2);
}

/* The operator runs "clear members G1", and then "clear members G1 now" before the member has registered. */
static void the_deletion_of_all_teks_is_accepted_under_a_deleted_kek(void **state)
{
    (void)state;
    for (uint64_t seed = 70; seed < 90; seed++) {
        struct world *w = world_registered(seed);
        struct kek old_kek = w->policy.kek;
        world_multicast(w, build_kek_deletion(w));
        w->policy.kek = world_kek(w, 86400);
        w->policy.teks[0] = world_tek(w, 0x1002, 3600);
        world_multicast(w, build_deletion(w, &old_kek, true));
        assert_false(w->has_out);
        world_run(w, GM_SPREAD_MS + 1000);
        assert_int_equal(w->ks[0].registered, 2);
        assert_int_equal(w->out_spi, 0x1002);
        world_run(w, GM_GROUP_SPREAD_MS);
        assert_int_equal(w->ks[0].registered, 2);
        world_close(w);
    }
}

/* The member is backing off after several lost rekeys. In a group reset it cannot wait, because its peers
 * will soon send with a new TEK. */
static void a_kek_deletion_ends_the_back_off(void **state)
{
    (void)state;
    for (uint64_t seed = 100; seed < 110; seed++) {
        struct world *w = world_registered(seed);
        for (unsigned i = 0; i < 4; i++) {
            struct tek next = world_tek(w, 0x2000 + i, 7200);
            w->seq++;
            world_push(w, world_rekey(w, &next, push_buffer));
            while (i < 3 && w->ks[0].registered < i + 2)
                world_run(w, 100);
            world_run(w, 100);
        }
        assert_true(w->agent.schedule.next_round_ms > w->now_ms + GM_SPREAD_MS);
        unsigned registered = w->ks[0].registered;
        world_push(w, build_kek_deletion(w));
        w->policy.kek = world_kek(w, 86400);
        world_run(w, GM_SPREAD_MS + 1000);
        assert_int_equal(w->ks[0].registered, registered + 1);
        world_close(w);
    }
}

/* A removed member also holds that KEK, so keys that are sent under it are not secret. */
static void new_keys_are_not_accepted_under_a_deleted_kek(void **state)
{
    (void)state;
    struct world *w = world_registered(90);
    struct tek next = world_tek(w, 0x1002, 7200);
    world_multicast(w, build_kek_deletion(w));
    world_multicast(w, world_rekey(w, &next, push_buffer));
    assert_false(world_accepts_spi(w, 0x1002));
    assert_true(w->has_out);
    assert_int_equal(w->agent.stats.unknown_kek, 1);
    world_close(w);
}

/* The server made the offer before it deleted the KEK, so the offer's sender IDs are obsolete too. */
static void an_offer_with_a_deleted_kek_is_not_installed(void **state)
{
    (void)state;
    struct world *w = world_registered(4);
    /* Run until the last message of the second registration is in transit, and delay that message. */
    world_run(w, w->agent.schedule.refresh_ms - w->now_ms);
    for (unsigned i = 0; i < 10000 && w->ks[0].registered < 2; i++)
        world_run(w, 1);
    for (size_t i = 0; i < WORLD_FLIGHT_MAX; i++)
        if (w->flights[i].used && endpoint_equal(&w->flights[i].to, &w->config.local))
            w->flights[i].due_ms += 300;
    world_push(w, build_kek_deletion(w));
    world_run(w, 100);
    assert_false(w->agent.keys.listen.active);
    w->policy.kek = world_kek(w, 86400);
    world_run(w, 250); /* The offer arrives. */
    assert_int_equal(w->agent.ike.gdoi_attempt.state, REGISTRATION_IDLE);
    assert_false(w->agent.keys.listen.active);
    world_run(w, 2 * GM_SPREAD_MS + GM_REPEAT_MS);
    assert_int_equal(w->ks[0].registered, 3);
    assert_memory_equal(w->agent.keys.listen.member.kek.spi, w->policy.kek.spi, KEK_SPI_LEN);
    world_close(w);
}

/* A GCM key arrives without a sender ID. The next rekey follows before or during the registration. */
static void a_rekey_does_not_cancel_a_required_registration(void **state)
{
    (void)state;
    for (uint64_t wait_ms = 0; wait_ms <= GM_SPREAD_MS; wait_ms += 250) {
        struct world *w = world_registered(40 + wait_ms);
        struct tek next = world_gcm_tek(w, 0x1002, 3600), third = world_gcm_tek(w, 0x1003, 3600);
        world_push(w, world_rekey(w, &next, push_buffer));
        w->policy.teks[w->policy.tek_count++] = next;
        w->policy.sid_bits = 8;
        world_run(w, 10 + wait_ms);
        world_push(w, world_rekey(w, &third, push_buffer));
        w->policy.teks[w->policy.tek_count++] = third;
        world_run(w, 2 * GM_SPREAD_MS + 2000);
        assert_int_equal(w->sid_count, 1);
        assert_in_range(w->ks[0].registered, 2, 3);
        world_run(w, 20000);
        assert_int_equal(w->out_spi, 0x1003);
        world_close(w);
    }
}

/* The overtaken offer was not installed, so it does not count towards the back-off. */
static void an_overtaken_registration_is_repeated_promptly(void **state)
{
    (void)state;
    for (uint64_t wait_ms = 0; wait_ms < 100; wait_ms++) {
        struct world *w = world_registered(80 + wait_ms);
        struct tek missed = world_tek(w, 0x1002, 7200), third = world_tek(w, 0x1003, 7200),
                   fourth = world_tek(w, 0x1004, 7200);
        w->policy.teks[w->policy.tek_count++] = missed;
        w->seq += 1;
        world_push(w, world_rekey(w, &third, push_buffer));
        w->policy.teks[w->policy.tek_count++] = third;
        for (unsigned i = 0; i <= GM_SPREAD_MS && !registration_active(&w->agent.ike.gdoi_attempt); i++)
            world_run(w, 1);
        assert_true(registration_active(&w->agent.ike.gdoi_attempt));
        world_run(w, wait_ms);
        /* This rekey arrives without delay, so that it can overtake the offer. */
        world_enqueue(w, &w->ks[0].address, &w->config.local, world_rekey(w, &fourth, push_buffer),
                      w->now_ms);
        w->policy.teks[w->policy.tek_count++] = fourth;
        world_run(w, 2 * GM_SPREAD_MS + 2000);
        if (!world_accepts_spi(w, 0x1002))
            fail_msg("not after a rekey at %llu ms", (unsigned long long)wait_ms);
        world_close(w);
    }
}

/* Every rekey follows a gap, as on a lossy network or with a server that numbers its rekeys differently. */
static void repeated_gaps_cause_ever_fewer_registrations(void **state)
{
    (void)state;
    struct world *w = world_registered(5);
    for (unsigned i = 0; i < 60; i++) {
        struct tek next = world_tek(w, 0x2000 + i, 7200);
        w->seq += 2;
        world_push(w, world_rekey(w, &next, push_buffer));
        world_run(w, 60000);
    }
    /* The back-off doubles from 10 s to 10 minutes, so most of the 60 gaps share a registration. */
    assert_in_range(w->ks[0].registered, 5, 15); /* in an hour */
    assert_true(w->has_out);
    world_close(w);
}

static void numbers_that_restart_under_a_new_kek_are_no_gap(void **state)
{
    (void)state;
    struct world *w = world_registered(6);
    struct tek next = world_tek(w, 0x1002, 7200);
    w->seq = 8;
    w->agent.keys.listen.member.last_seq = 8;
    world_push(w, world_rekey_kek(w, push_buffer));
    world_run(w, 100);
    w->seq = 0; /* RFC 6407 5.7 */
    world_push(w, world_rekey(w, &next, push_buffer));
    world_run(w, GM_SPREAD_MS + 1000);
    assert_true(world_accepts_spi(w, 0x1002));
    assert_int_equal(w->acks.count, 2);
    assert_int_equal(w->ks[0].registered, 1);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_gap_between_rekeys_causes_a_registration),
        cmocka_unit_test(exhausted_sender_ids_cause_only_one_registration),
        cmocka_unit_test(registrations_that_restore_sender_ids_do_not_back_off),
        cmocka_unit_test(a_kek_that_was_reinstalled_can_be_deleted_again),
        cmocka_unit_test(a_repeated_number_with_other_keys_is_not_acknowledged),
        cmocka_unit_test(after_a_kek_deletion_the_member_keeps_sending_and_registers),
        cmocka_unit_test(a_server_failure_during_a_group_reset_does_not_stop_traffic),
        cmocka_unit_test(registrations_after_a_multicast_reset_are_spread_out),
        cmocka_unit_test(the_deletion_of_all_teks_is_accepted_under_a_deleted_kek),
        cmocka_unit_test(a_kek_deletion_ends_the_back_off),
        cmocka_unit_test(new_keys_are_not_accepted_under_a_deleted_kek),
        cmocka_unit_test(an_offer_with_a_deleted_kek_is_not_installed),
        cmocka_unit_test(a_rekey_does_not_cancel_a_required_registration),
        cmocka_unit_test(an_overtaken_registration_is_repeated_promptly),
        cmocka_unit_test(repeated_gaps_cause_ever_fewer_registrations),
        cmocka_unit_test(numbers_that_restart_under_a_new_kek_are_no_gap),
    };
    world_trace();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
