/* A rekey can overtake a registration: message 4 of GROUPKEY-PULL is built before the rekey, but arrives
 * after it. The member must keep the rekey's keys.
 *
 * The world (../world.h) is a real member with simulated key servers, w->ks.
 * world_open(seed, servers) creates it, and world_run(w, ms) advances its time. world_registered(seed)
 * creates one whose member has already registered. A server's registered field counts the
 * registrations that it has served. world_tek() takes an SPI and a lifetime in seconds. world_rekey()
 * builds a rekey, and world_push() sends it by unicast. An offer is the policy and keys that a
 * registration supplies. */
#include "tests/unit/gm-agent/world.h"

#include "tests/lib/test.h"

static uint8_t push_buffer[ISAKMP_MESSAGE_MAX];

/* Runs until message 4 of the second registration is in transit, and delays it. */
static void delay_message_4(struct world *w)
{
    world_run(w, w->agent.schedule.refresh_ms - w->now_ms);
    for (unsigned i = 0; i < 10000 && w->ks[0].registered < 2; i++)
        world_run(w, 1);
    assert_int_equal(w->ks[0].registered, 2);
    for (size_t i = 0; i < WORLD_FLIGHT_MAX; i++)
        if (w->flights[i].used && endpoint_equal(&w->flights[i].to, &w->config.local))
            w->flights[i].due_ms += 300;
}

/* Builds a rekey with a new TEK, and optionally a new KEK. */
static struct bytes build_rekey(struct world *w, bool new_kek, uint32_t spi)
{
    struct group_policy policy = {.has_kek = new_kek,
                                  .rekey_dst = w->policy.rekey_dst,
                                  .rekey_src = w->policy.rekey_src,
                                  .has_delays = w->policy.has_delays,
                                  .activation_s = w->policy.activation_s,
                                  .deactivation_s = w->policy.deactivation_s};
    struct kek old = w->policy.kek;
    if (new_kek)
        policy.kek = w->policy.kek = world_kek(w, 86400);
    policy.teks[policy.tek_count++] = world_tek(w, spi, 3600);
    memcpy(policy.selectors, w->policy.selectors, sizeof(policy.selectors));
    policy.selector_count = w->policy.selector_count;
    struct push_content content = {.seq = ++w->seq, .policy = &policy};
    struct writer writer = writer_over(push_buffer, sizeof(push_buffer));
    world_push_content(w, &old, &content, &writer);
    return writer_bytes(&writer);
}

static void check_overtaking_rekey(uint64_t seed, bool new_kek)
{
    struct world *w = world_registered(seed);
    uint8_t buffer[ISAKMP_MESSAGE_MAX];
    delay_message_4(w);
    world_push(w, build_rekey(w, new_kek, 0x2001));
    world_run(w, 100); /* The rekey is installed. */
    assert_true(world_accepts_spi(w, 0x2001));
    world_run(w, 1000); /* Message 4 arrives. */
    assert_int_equal(w->agent.ike.gdoi_attempt.state, REGISTRATION_IDLE);
    assert_int_equal(w->agent.keys.listen.member.last_seq, w->seq);
    assert_true(world_accepts_spi(w, 0x2001));
    struct tek next = world_tek(w, 0x2002, 3600);
    world_push(w, world_rekey(w, &next, buffer)); /* The member can decrypt the next rekey. */
    world_run(w, 100);
    assert_true(world_accepts_spi(w, 0x2002));
    world_run(w, 60000); /* The newest TEK is activated. */
    assert_true(w->has_out);
    assert_int_equal(w->out_spi, 0x2002);
    world_close(w);
}

static void an_overtaken_offer_does_not_undo_a_new_kek(void **state)
{
    (void)state;
    check_overtaking_rekey(51, true);
}

static void an_overtaken_offer_does_not_undo_a_new_tek(void **state)
{
    (void)state;
    check_overtaking_rekey(52, false);
}

/* The server has lost its state. Its lower sequence number does not mean that the offer was overtaken. */
static void a_server_that_restarts_its_numbering_is_accepted(void **state)
{
    (void)state;
    struct world *w = world_registered(53);
    world_push(w, build_rekey(w, false, 0x2001));
    world_run(w, 100);
    w->policy.kek = world_kek(w, 86400);
    w->seq = 0;
    world_run(w, w->agent.schedule.refresh_ms - w->now_ms);
    world_run(w, 10000);
    assert_int_equal(w->ks[0].registered, 2);
    assert_memory_equal(w->agent.keys.listen.member.kek.spi, w->policy.kek.spi, KEK_SPI_LEN);
    assert_int_equal(w->agent.keys.listen.member.last_seq, 0);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_overtaken_offer_does_not_undo_a_new_kek),
        cmocka_unit_test(an_overtaken_offer_does_not_undo_a_new_tek),
        cmocka_unit_test(a_server_that_restarts_its_numbering_is_accepted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
