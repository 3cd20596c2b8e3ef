/* A member that lacks something no rekey will bring: it goes on with what it has, says so, and registers
 * again, spread and not for ever. */
#include "tests/unit/gm-agent/world.h"

static uint8_t push_buffer[ISAKMP_MESSAGE_MAX];

static struct bytes delete_by(struct world *w, const struct kek *kek, bool all_teks)
{
    struct push_content content = {.seq = ++w->seq, .delete_count = 1};
    memcpy(content.deletes[0].kek_spi, kek->spi, KEK_SPI_LEN);
    if (all_teks)
        content.deletes[content.delete_count++] = (struct push_delete){.protocol = SAT_ESP, .all = true};
    struct writer writer = writer_over(push_buffer, sizeof(push_buffer));
    world_push_content(w, kek, &content, &writer);
    return writer_bytes(&writer);
}

static struct bytes delete_kek(struct world *w)
{
    return delete_by(w, &w->policy.kek, false);
}

/* The group has one more key, and this member does not hear of it. */
static void miss_a_rekey(struct world *w, uint32_t spi)
{
    w->policy.teks[w->policy.tek_count++] = world_tek(w, spi, 7200);
    w->seq++;
}

static void a_gap_between_two_rekeys_makes_it_register(void **state)
{
    (void)state;
    uint64_t behind = event_count(EV_GM_BEHIND);
    struct world *w = world_registered(1);
    miss_a_rekey(w, 0x1002);
    struct tek next = world_tek(w, 0x1003, 7200);
    world_push(w, world_rekey(w, &next, push_buffer));
    w->policy.teks[w->policy.tek_count++] = next;
    world_run(w, 10);
    assert_int_equal(w->acks.count, 1); /* that one is installed */
    assert_int_equal(w->out_spi, 0x1001);
    assert_int_equal(event_count(EV_GM_BEHIND), behind + 1);
    assert_string_equal(w->agent.schedule.why, "rekey 2 arrived after 0: a rekey was missed");
    world_run(w, GM_SPREAD_MS + 1000);
    assert_int_equal(w->ks[0].registered, 2);
    assert_true(world_receives(w, 0x1001) && world_receives(w, 0x1002) && world_receives(w, 0x1003));
    world_run(w, 600000);
    assert_int_equal(w->ks[0].registered, 2);
    world_close(w);
}

/* As when somebody flushed the kernel's SAs: each made anew takes another id. */
static void without_a_sender_id_that_is_left_it_registers_once(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    w->agent.keys.sid_bits = 8;
    w->apply_err = E_FULL;
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_SERVERS});
    assert_string_equal(w->agent.schedule.why, "sender IDs exhausted");
    world_run(w, 10000);
    assert_int_equal(w->ks[0].registered, 2);
    world_run(w, 60000); /* new ones did not help */
    assert_int_equal(w->ks[0].registered, 2);
    w->apply_err = E_OK;
    world_run(w, 600000);
    assert_int_equal(w->ks[0].registered, 2);
    world_close(w);
}

static void sender_ids_that_helped_are_asked_for_again_at_once(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    for (unsigned i = 2; i < 6; i++) {
        w->agent.keys.sid_bits = 8;
        w->full_until = i;
        world_event(w, &(struct agent_event){.kind = AGENT_EVENT_SERVERS});
        world_run(w, 2000);
        assert_int_equal(w->ks[0].registered, i);
    }
    world_close(w);
}

/* A server that was cut off tells it once more. */
static void a_rekey_key_that_is_told_after_its_end_ends_again(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    struct bytes end = delete_kek(w);
    world_push(w, end);
    w->seq--;
    world_run(w, GM_SPREAD_MS + 1000);
    assert_int_equal(w->ks[0].registered, 2);
    w->seq++;
    world_push(w, end);
    world_run(w, GM_SPREAD_MS + 1000);
    assert_int_equal(w->ks[0].registered, 3);
    world_close(w);
}

/* A cluster that was two for a while may have made two rekeys with one number. */
static void the_last_number_with_other_keys_is_not_acknowledged(void **state)
{
    (void)state;
    struct world *w = world_registered(2);
    struct tek ours = world_tek(w, 0x1002, 3600), theirs = world_tek(w, 0x1003, 3600);
    world_push(w, world_rekey(w, &ours, push_buffer));
    world_run(w, 100);
    w->seq--;
    struct bytes other = world_rekey(w, &theirs, push_buffer);
    w->policy.teks[w->policy.tek_count++] = theirs;
    world_push(w, other);
    world_run(w, 100);
    assert_int_equal(w->acks.count, 1);
    assert_false(world_receives(w, 0x1003));
    world_run(w, GM_SPREAD_MS + 1000);
    assert_int_equal(w->ks[0].registered, 2);
    assert_true(world_receives(w, 0x1002) && world_receives(w, 0x1003));
    world_push(w, other); /* the server repeats it: now all of it is here */
    world_run(w, 100);
    assert_int_equal(w->acks.count, 2);
    world_close(w);
}

/* That is how a key server begins anew: somebody was put out, or sender ids ran out. */
static void without_its_rekey_key_it_goes_on_and_registers(void **state)
{
    (void)state;
    struct world *w = world_open(3, 1);
    w->policy.teks[0] = world_gcm_tek(w, 0x1001, 3600);
    w->policy.sid_bits = 8;
    world_start(w);
    world_run(w, 1000);
    uint32_t sid = w->sid;
    world_push(w, delete_kek(w));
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
    assert_int_equal(w->out_spi, 0x1001); /* the new one when its delay has ended */
    world_run(w, 15000);
    assert_int_equal(w->out_spi, 0x1002);
    world_close(w);
}

/* In the middle of a new beginning: what it has holds to its end. */
static void a_key_server_that_dies_behind_that_silences_nobody(void **state)
{
    (void)state;
    struct world *w = world_open(7, 1);
    w->policy.teks[0] = world_gcm_tek(w, 0x1001, 3600);
    w->policy.sid_bits = 8;
    world_start(w);
    world_run(w, 1000);
    uint32_t sid = w->sid;
    world_push(w, delete_kek(w));
    world_run(w, 10);
    w->ks[0].dead = true;
    for (unsigned i = 0; i < 3500; i++) {
        world_run(w, 1000);
        assert_true(w->has_out);
    }
    assert_int_equal(w->out_spi, 0x1001);
    assert_int_equal(w->sid, sid);
    world_close(w);
}

static void push_to_group(struct world *w, struct bytes push)
{
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_DATAGRAM,
                                         .from = w->ks[0].address,
                                         .group = {AF_INET, {239, 1, 1, 1}},
                                         .datagram = push});
}

static void those_that_hear_it_by_multicast_spread_themselves(void **state)
{
    (void)state;
    uint64_t first_ms = TIME_NEVER, last_ms = 0;
    for (uint64_t seed = 10; seed < 30; seed++) {
        struct world *w = world_registered(seed);
        push_to_group(w, delete_kek(w));
        w->policy.kek = world_kek(w, 86400);
        uint64_t begun_ms = w->now_ms;
        world_run(w, GM_GROUP_SPREAD_MS + 1000);
        assert_int_equal(w->ks[0].registered, 2);
        uint64_t wait_ms = w->agent.keys.registered_ms - begun_ms;
        first_ms = wait_ms < first_ms ? wait_ms : first_ms;
        last_ms = wait_ms > last_ms ? wait_ms : last_ms;
        world_close(w);
    }
    assert_true(last_ms - first_ms > GM_GROUP_SPREAD_MS / 2);
}

/* "clear members G1", and "clear members G1 now" before its turn to register has come. */
static void one_that_was_called_hears_that_all_keys_are_gone(void **state)
{
    (void)state;
    for (uint64_t seed = 70; seed < 90; seed++) {
        struct world *w = world_registered(seed);
        struct kek before = w->policy.kek;
        push_to_group(w, delete_kek(w));
        w->policy.kek = world_kek(w, 86400);
        w->policy.teks[0] = world_tek(w, 0x1002, 3600);
        push_to_group(w, delete_by(w, &before, true));
        assert_false(w->has_out);
        world_run(w, GM_SPREAD_MS + 1000);
        assert_int_equal(w->ks[0].registered, 2);
        assert_int_equal(w->out_spi, 0x1002);
        world_run(w, GM_GROUP_SPREAD_MS);
        assert_int_equal(w->ks[0].registered, 2);
        world_close(w);
    }
}

/* It has registered in vain a few times, for the network loses rekeys, and waits; then the rekey key goes: all others come for another one
 * now, and soon send on a key that comes with it. */
static void the_end_of_the_rekey_key_ends_its_rest(void **state)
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
        world_push(w, delete_kek(w));
        w->policy.kek = world_kek(w, 86400);
        world_run(w, GM_SPREAD_MS + 1000);
        assert_int_equal(w->ks[0].registered, registered + 1);
        world_close(w);
    }
}

/* Whoever was put out has that key, and what was sent under it is no news. */
static void nothing_else_counts_under_a_deleted_rekey_key(void **state)
{
    (void)state;
    struct world *w = world_registered(90);
    struct tek next = world_tek(w, 0x1002, 7200);
    push_to_group(w, delete_kek(w));
    push_to_group(w, world_rekey(w, &next, push_buffer));
    assert_false(world_receives(w, 0x1002));
    assert_true(w->has_out);
    assert_int_equal(w->agent.stats.unknown_kek, 1);
    world_close(w);
}

/* The answer was made before the key server deleted the KEK that it tells: with it come the old sender ids.
 */
static void an_answer_with_a_deleted_rekey_key_is_not_taken(void **state)
{
    (void)state;
    struct world *w = world_registered(4);
    world_run(w, w->agent.schedule.refresh_ms - w->now_ms);
    for (unsigned i = 0; i < 10000 && w->ks[0].registered < 2; i++)
        world_run(w, 1);
    for (size_t i = 0; i < WORLD_FLIGHT_MAX; i++)
        if (w->flights[i].used && endpoint_equal(&w->flights[i].to, &w->config.local))
            w->flights[i].due_ms += 300;
    world_push(w, delete_kek(w));
    world_run(w, 100);
    assert_false(w->agent.keys.listen.active);
    w->policy.kek = world_kek(w, 86400);
    world_run(w, 250); /* now the answer is here */
    assert_int_equal(w->agent.ike.gdoi_attempt.state, REGISTRATION_IDLE);
    assert_false(w->agent.keys.listen.active);
    world_run(w, 2 * GM_SPREAD_MS + GM_REPEAT_MS);
    assert_int_equal(w->ks[0].registered, 3);
    assert_memory_equal(w->agent.keys.listen.member.kek.spi, w->policy.kek.spi, KEK_SPI_LEN);
    world_close(w);
}

/* A GCM key has come and no sender id; before the registration begins, or while it runs, there is the next
 * rekey. */
static void a_rekey_does_not_cancel_what_is_owed(void **state)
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

/* Nothing of the answer was taken, so what is owed does not rest behind it. */
static void an_answer_that_a_rekey_overtook_is_followed_at_once(void **state)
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
        world_put(w, &w->ks[0].address, &w->config.local, world_rekey(w, &fourth, push_buffer),
                  w->now_ms); /* faster than the answer */
        w->policy.teks[w->policy.tek_count++] = fourth;
        world_run(w, 2 * GM_SPREAD_MS + 2000);
        if (!world_receives(w, 0x1002))
            fail_msg("not after a rekey at %llu ms", (unsigned long long)wait_ms);
        world_close(w);
    }
}

/* Each rekey has a gap before it, whatever it does: a network that loses half of them, or a server that
 * counts otherwise. */
static void it_does_not_register_for_ever(void **state)
{
    (void)state;
    struct world *w = world_registered(5);
    for (unsigned i = 0; i < 60; i++) {
        struct tek next = world_tek(w, 0x2000 + i, 7200);
        w->seq += 2;
        world_push(w, world_rekey(w, &next, push_buffer));
        world_run(w, 60000);
    }
    assert_in_range(w->ks[0].registered, 5, 15); /* in an hour */
    assert_true(w->has_out);
    world_close(w);
}

static void numbers_that_begin_anew_under_a_new_kek_are_no_gap(void **state)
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
    assert_true(world_receives(w, 0x1002));
    assert_int_equal(w->acks.count, 2);
    assert_int_equal(w->ks[0].registered, 1);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_gap_between_two_rekeys_makes_it_register),
        cmocka_unit_test(without_a_sender_id_that_is_left_it_registers_once),
        cmocka_unit_test(sender_ids_that_helped_are_asked_for_again_at_once),
        cmocka_unit_test(a_rekey_key_that_is_told_after_its_end_ends_again),
        cmocka_unit_test(the_last_number_with_other_keys_is_not_acknowledged),
        cmocka_unit_test(without_its_rekey_key_it_goes_on_and_registers),
        cmocka_unit_test(a_key_server_that_dies_behind_that_silences_nobody),
        cmocka_unit_test(those_that_hear_it_by_multicast_spread_themselves),
        cmocka_unit_test(one_that_was_called_hears_that_all_keys_are_gone),
        cmocka_unit_test(the_end_of_the_rekey_key_ends_its_rest),
        cmocka_unit_test(nothing_else_counts_under_a_deleted_rekey_key),
        cmocka_unit_test(an_answer_with_a_deleted_rekey_key_is_not_taken),
        cmocka_unit_test(a_rekey_does_not_cancel_what_is_owed),
        cmocka_unit_test(an_answer_that_a_rekey_overtook_is_followed_at_once),
        cmocka_unit_test(it_does_not_register_for_ever),
        cmocka_unit_test(numbers_that_begin_anew_under_a_new_kek_are_no_gap),
    };
    world_trace();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
