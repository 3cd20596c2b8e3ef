/* Rekeys that delete keys or change the policy, and the registrations that they cause or postpone.
 *
 * The world (../world.h) is a real member with simulated key servers, w->ks.
 * world_open(seed, servers) creates it, and world_run(w, ms) advances its time. world_registered(seed)
 * creates one whose member has already registered. A server's registered field counts the
 * registrations that it has served. The group's first TEK has SPI 0x1001 and lasts 3600 s. world_tek()
 * takes an SPI and a lifetime in seconds. The group's ACL has two selectors. The activation delay is 15 s.
 * world_rekey() builds a rekey, and world_push() sends it by unicast. An offer is the policy and keys that
 * a registration supplies. */
#include "tests/unit/gm-agent/world.h"

static uint8_t push_buffer[ISAKMP_MESSAGE_MAX];

static struct bytes build_deletion(struct world *w, bool teks, bool kek, uint8_t out[ISAKMP_MESSAGE_MAX])
{
    struct push_content content = {.seq = ++w->seq};
    if (teks)
        content.deletes[content.delete_count++] = (struct push_delete){.protocol = SAT_ESP, .all = true};
    if (kek)
        content.deletes[content.delete_count++] = (struct push_delete){.protocol = 0, .all = true};
    struct writer writer = writer_over(out, ISAKMP_MESSAGE_MAX);
    world_push_content(w, &w->policy.kek, &content, &writer);
    return writer_bytes(&writer);
}

/* Passes the content of a GSA_INBAND_REKEY to the member. Returns why it was refused, or NULL. */
static const char *deliver_in_band(struct world *w, struct push_received *message)
{
    w->agent.env.now_ms = w->now_ms;
    return gm_rekey_on_in_band(&w->agent, message, E_OK);
}

static void deleting_all_keys_causes_a_registration_with_jitter(void **state)
{
    (void)state;
    uint64_t first_ms = TIME_NEVER, last_ms = 0;
    for (uint64_t seed = 20; seed < 30; seed++) {
        struct world *w = world_registered(seed);
        world_push(w, build_deletion(w, true, true, push_buffer));
        world_run(w, 7); /* The rekey arrives after WORLD_LATENCY_MS, which is 5 ms. */
        assert_false(w->has_out);
        assert_int_equal(w->in_count, 0);
        assert_false(w->agent.keys.listen.active);
        assert_int_equal(w->ks[0].registered, 1);
        uint64_t start_ms = w->now_ms;
        world_run(w, GM_SPREAD_MS + 2000);
        assert_int_equal(w->acks.count, 1); /* A deletion of the KEK is acknowledged too (RFC 8263). */
        assert_int_equal(w->ks[0].registered, 2);
        assert_true(w->has_out);
        uint64_t wait_ms = w->agent.keys.registered_ms - start_ms;
        first_ms = wait_ms < first_ms ? wait_ms : first_ms;
        last_ms = wait_ms > last_ms ? wait_ms : last_ms;
        world_close(w);
    }
    assert_true(last_ms - first_ms > GM_SPREAD_MS / 4); /* The ten registrations are spread out. */
}

/* Other members receive the deletion a little later, and send with the key until then. */
static void a_tek_deleted_by_spi_is_briefly_accepted_but_not_used(void **state)
{
    (void)state;
    struct world *w = world_registered(31);
    struct tek next = world_tek(w, 0x1002, 3600), third = world_tek(w, 0x1003, 3600);
    world_push(w, world_rekey(w, &next, push_buffer));
    world_run(w, 100);
    assert_int_equal(w->out_spi, 0x1001); /* The new TEK is still pending. */
    struct push_content content = {.seq = ++w->seq, .delete_count = 1};
    content.deletes[0] = (struct push_delete){.protocol = SAT_ESP, .tek_spi = 0x1001};
    struct writer writer = writer_over(push_buffer, sizeof(push_buffer));
    world_push_content(w, &w->policy.kek, &content, &writer);
    world_push(w, writer_bytes(&writer));
    world_run(w, 100);
    assert_int_equal(w->out_spi, 0x1002); /* The only remaining TEK is activated immediately. */
    assert_true(world_accepts_spi(w, 0x1001));
    world_push(w, world_rekey(w, &third, push_buffer)); /* Another TEK does not extend the period. */
    world_run(w, TEK_DELETED_KEEP_S_MIN * 1000 - 500);
    assert_true(world_accepts_spi(w, 0x1001));
    world_run(w, 500);
    assert_false(world_accepts_spi(w, 0x1001));
    assert_int_equal(w->ks[0].registered, 1);
    world_close(w);
}

static void one_rekey_can_delete_and_replace_all_teks(void **state)
{
    (void)state;
    struct world *w = world_registered(32);
    struct group_policy policy = {0};
    policy.teks[policy.tek_count++] = world_tek(w, 0x1002, 3600);
    policy.selectors[policy.selector_count++] = world_selector("10.0.0.0/8", "10.0.0.0/8");
    struct push_content content = {.seq = ++w->seq, .policy = &policy, .delete_count = 1};
    content.deletes[0] = (struct push_delete){.protocol = SAT_ESP, .all = true};
    struct writer writer = writer_over(push_buffer, sizeof(push_buffer));
    world_push_content(w, &w->policy.kek, &content, &writer);
    world_push(w, writer_bytes(&writer));
    world_run(w, 100);
    assert_int_equal(w->in_count, 1);
    assert_int_equal(w->out_spi, 0x1002);
    assert_int_equal(w->selector_count, 1); /* The ACL has changed too. */
    assert_int_equal(w->ks[0].registered, 1);
    world_close(w);
}

static void an_unsupported_rekey_is_refused_entirely(void **state)
{
    (void)state;
    struct world *w = world_registered(33);
    struct group_policy policy = {0};
    uint64_t failures = event_count(EV_GDOI_REKEY_FAILURE);
    policy.teks[policy.tek_count++] = world_tek(w, 0x1002, 3600);
    /* The data path does not support IPv6 multicast. */
    policy.selectors[policy.selector_count++] = world_selector("2001:db8:1::/48", "ff05::/16");
    struct push_content content = {.seq = ++w->seq, .policy = &policy};
    struct writer writer = writer_over(push_buffer, sizeof(push_buffer));
    world_push_content(w, &w->policy.kek, &content, &writer);
    world_push(w, writer_bytes(&writer));
    world_run(w, 100);
    assert_int_equal(event_count(EV_GDOI_REKEY_FAILURE), failures + 1);
    assert_int_equal(w->out_spi, 0x1001);
    assert_int_equal(w->selector_count, 2);
    assert_int_equal(w->acks.count, 0);
    assert_int_equal(w->ks[0].refusals, 1); /* The member notifies the server. */
    assert_string_equal(w->ks[0].refusal, "IPv6 multicast selectors are not supported by this data path");
    world_push(w, writer_bytes(&writer)); /* The server retransmits the unacknowledged rekey. */
    world_run(w, 100);
    assert_int_equal(w->ks[0].refusals, 1);
    world_run(w, GM_REFUSAL_GAP_MS);
    world_push(w, writer_bytes(&writer));
    world_run(w, 100);
    assert_int_equal(w->ks[0].refusals, 2);
    world_close(w);
}

/* Delivers a rekey whose ACL has one entry. */
static void push_selector(struct world *w, uint32_t spi, const char *src, const char *dst)
{
    struct group_policy policy = {0};
    policy.teks[policy.tek_count++] = world_tek(w, spi, 3600);
    policy.selectors[policy.selector_count++] = world_selector(src, dst);
    struct push_content content = {.seq = ++w->seq, .policy = &policy};
    struct writer writer = writer_over(push_buffer, sizeof(push_buffer));
    world_push_content(w, &w->policy.kek, &content, &writer);
    world_push(w, writer_bytes(&writer));
    world_run(w, 100);
}

static void a_refused_ipv6_policy_blocks_ipv6(void **state)
{
    (void)state;
    for (unsigned kind = 0; kind < 3; kind++) { /* 0: fail-close; 1: fail-open; 2: receive-only */
        struct world *w = world_registered(35 + kind);
        w->config.datapath.fail_open = kind == 1;
        w->config.datapath.direction = kind == 2 ? DATAPATH_RECEIVE_ONLY : DATAPATH_BOTH;
        push_selector(w, 0x1002, "10.0.0.0/8", "255.255.255.255/32"); /* This ACL does not cover IPv6. */
        assert_false(w->ipv6_closed);
        push_selector(w, 0x1003, "2001:db8:1::/48", "ff05::/16");
        assert_int_equal(w->selector_count == 0, false);
        assert_false(w->closed);
        assert_int_equal(w->ipv6_closed, kind == 0); /* Fail-open and receive-only allow cleartext. */
        push_selector(w, 0x1004, "10.0.0.0/8", "10.0.0.0/8");
        assert_int_equal(w->selector_count, 1);
        assert_false(w->ipv6_closed);
        world_close(w);
    }
}

static void an_unsupported_offer_is_reported_to_its_server(void **state)
{
    (void)state;
    struct world *w = world_open(34, 1);
    w->policy.selectors[0] = world_selector("2001:db8:1::/48", "ff05::/16");
    world_start(w);
    world_run(w, 3600000);
    assert_false(w->agent.keys.registered);
    assert_true(w->closed && w->ipv6_closed);
    assert_int_equal(w->ks[0].refusals, w->ks[0].registered); /* Every offer is refused once. */
    /* The member retries every 5 to 10 minutes (GM_UNSUPPORTED_RETRY_MS). */
    assert_in_range(w->ks[0].refusals, 5, 14);
    w->policy.selectors[0] = world_selector("10.1.0.0/16", "10.2.0.0/16");
    world_run(w, GM_UNSUPPORTED_RETRY_MS);
    assert_true(w->agent.keys.registered);
    world_close(w);
}

static void a_rekey_to_counter_mode_causes_a_registration_for_a_sender_id(void **state)
{
    (void)state;
    struct world *w = world_registered(37);
    assert_int_equal(w->sid_count, 0);
    struct tek next = world_gcm_tek(w, 0x2002, 3600);
    struct bytes push = world_rekey(w, &next, push_buffer);
    w->policy.teks[w->policy.tek_count++] = next;
    w->policy.sid_bits = 8;
    world_push(w, push);
    world_run(w, 100);
    assert_int_equal(w->acks.count, 1);
    assert_int_equal(w->out_spi, 0x1001);
    world_run(w, GM_SPREAD_MS + 1000); /* This is shorter than the activation delay. */
    assert_int_equal(w->ks[0].registered, 2);
    assert_int_equal(w->sid_count, 1);
    assert_int_equal(w->out_spi, 0x1001);
    world_run(w, 15000);
    assert_int_equal(w->out_spi, 0x2002);
    world_close(w);
}

static err_t require_sender_ids(const struct group_policy *policy, const char **why)
{
    for (size_t i = 0; i < policy->tek_count; i++)
        if (tek_is_counter_mode(&policy->teks[i]) && policy->sid_bits == 0) {
            *why = "no sender ids";
            return E_UNSUPPORTED;
        }
    return E_OK;
}

/* The xfrm backend requires a sender ID length, which no rekey carries. */
static void the_sender_ids_of_a_registration_apply_to_later_keys(void **state)
{
    (void)state;
    struct world *w = world_registered(38);
    struct tek next = world_gcm_tek(w, 0x2002, 3600), third = world_gcm_tek(w, 0x2003, 3600);
    struct bytes push = world_rekey(w, &next, push_buffer);
    w->policy.teks[w->policy.tek_count++] = next;
    w->policy.sid_bits = 8;
    world_push(w, push);
    world_run(w, GM_SPREAD_MS + 1000);
    assert_int_equal(w->ks[0].registered, 2);
    assert_int_equal(w->sid_count, 1);
    unsigned acks = w->acks.count;
    uint64_t failures = event_count(EV_GDOI_REKEY_FAILURE);
    w->agent.keys.check = require_sender_ids;
    world_push(w, world_rekey(w, &third, push_buffer));
    world_run(w, 100);
    assert_int_equal(event_count(EV_GDOI_REKEY_FAILURE), failures);
    assert_int_equal(w->acks.count, acks + 1);
    struct push_received message = {.has_policy = true, .policy.tek_count = 1};
    message.policy.teks[0] = world_gcm_tek(w, 0x2004, 3600);
    assert_null(deliver_in_band(w, &message));
    assert_true(tek_table_has(&w->agent.keys.teks, &message.policy.teks[0]));
    world_close(w);
}

/* RFC 9838 2.4.3 */
static void an_in_band_delete_with_spi_0_ends_the_rekey_sa_and_the_member_registers(void **state)
{
    (void)state;
    struct world *w = world_registered(39);
    assert_null(deliver_in_band(w, &(struct push_received){.deletes = {{.all = true}}, .delete_count = 1}));
    assert_false(w->agent.keys.listen.active);
    assert_int_not_equal(w->agent.schedule.required_ms, 0);
    assert_non_null(tek_table_out(&w->agent.keys.teks));
    world_close(w);
}

static void a_timely_rekey_postpones_the_registration(void **state)
{
    (void)state;
    struct world *w = world_registered(34);
    world_run(w, 3400000); /* The member would register 60 to 75 s before its TEK expires. */
    struct tek next = world_tek(w, 0x1002, 3600);
    world_push(w, world_rekey(w, &next, push_buffer));
    world_run(w, 3500000);
    assert_int_equal(w->ks[0].registered, 1);
    assert_int_equal(w->out_spi, 0x1002);
    assert_int_equal(w->in_count, 1);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(deleting_all_keys_causes_a_registration_with_jitter),
        cmocka_unit_test(a_tek_deleted_by_spi_is_briefly_accepted_but_not_used),
        cmocka_unit_test(one_rekey_can_delete_and_replace_all_teks),
        cmocka_unit_test(an_unsupported_rekey_is_refused_entirely),
        cmocka_unit_test(a_refused_ipv6_policy_blocks_ipv6),
        cmocka_unit_test(an_unsupported_offer_is_reported_to_its_server),
        cmocka_unit_test(a_rekey_to_counter_mode_causes_a_registration_for_a_sender_id),
        cmocka_unit_test(the_sender_ids_of_a_registration_apply_to_later_keys),
        cmocka_unit_test(an_in_band_delete_with_spi_0_ends_the_rekey_sa_and_the_member_registers),
        cmocka_unit_test(a_timely_rekey_postpones_the_registration),
    };
    world_trace();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
