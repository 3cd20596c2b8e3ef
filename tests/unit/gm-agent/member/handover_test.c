/* handover_test.c - a member is killed, and the next one restores its handover. ../world.h describes the fixture. */
#include "gm-agent/member/handover.h"

#include "proto/crypto/prf.h"
#include "tests/lib/seeded.h"
#include "tests/unit/gm-agent/world.h"

enum { ACTIVE = 0x1001, WAITING = 0x1002, THIRD = 0x1003 };
enum { ACTIVE_S = 3600, WAITING_S = 86400, SWITCH_S = 3500, SWITCH_MS = 1000 * SWITCH_S, ROUND_MS = 15000 };

static uint8_t stored[HANDOVER_LEN_MAX], datagram[ISAKMP_MESSAGE_MAX];

/* Returns a member that has an active and a waiting TEK, and whose server has just failed. */
static struct world *outage(bool gcm)
{
    struct world *w = world_open(1, 1);
    w->policy.teks[0] = (gcm ? world_gcm_tek : world_tek)(w, ACTIVE, ACTIVE_S);
    w->policy.teks[w->policy.tek_count++] = (gcm ? world_gcm_tek : world_tek)(w, WAITING, WAITING_S);
    w->policy.sid_bits = gcm ? 8 : 0;
    w->policy.activation_s = SWITCH_S;
    w->policy.deactivation_s = SWITCH_S + 20;
    if (!gcm)
        w->policy.time = (struct policy_time){SAT_ATTR_REPLAY_DEFAULT, 5000, 123456789};
    world_start(w);
    world_run(w, 1000);
    assert_int_equal(w->out_spi, ACTIVE);
    w->ks[0].dead = true;
    return w;
}

static struct bytes save(const struct world *w)
{
    struct writer out = writer_over(stored, sizeof(stored));
    handover_encode(&out, &w->agent, w->now_ms);
    assert_ok(writer_end(&out));
    return writer_bytes(&out);
}

static struct bytes crash(struct world *w)
{
    const struct bytes data = save(w);
    agent_close(&w->agent);
    agent_init(&w->agent, &w->config, &w->rng, datapath_user_check);
    return data;
}

static void restart(struct world *w, uint64_t down_ms)
{
    const struct bytes data = crash(w);
    w->now_ms += down_ms;
    assert_ok(handover_restore(&w->agent, data, w->now_ms));
    world_start(w);
}

static struct condition_list *conditions(const struct world *w)
{
    static struct condition_list list;
    list.count = 0;
    agent_conditions(&w->agent, w->now_ms, &list);
    return &list;
}

/* The visit functions either give each field a random value, or draw that value again and compare. */
static bool comparing;

#define FIELD(field, value)                                                                                  \
    do {                                                                                                     \
        const __typeof__(field) drawn = (__typeof__(field))(value);                                          \
        seeded_check(!comparing || (field) == drawn, "%s was not restored", #field);                         \
        (field) = drawn;                                                                                     \
    } while (0)
#define ANY(field) FIELD(field, seeded_next())
#define FLAG(field) FIELD(field, seeded_below(2))
#define COUNT(field, max) FIELD(field, largest ? (max) : 1 + seeded_below(max))

static void visit_bytes(uint8_t *bytes, size_t len)
{
    for (size_t i = 0; i < len; i++)
        ANY(bytes[i]);
}

static void visit_address(struct addr *addr, bool six)
{
    FIELD(addr->family, six ? AF_INET6 : AF_INET);
    FIELD(addr->bytes[0], 1 + seeded_below(223)); /* not multicast */
    visit_bytes(addr->bytes + 1, addr_len(addr) - 1);
}

static void visit_secret(struct secret *secret, size_t len)
{
    FIELD(secret->len, len);
    visit_bytes(secret->data, len);
}

static void visit_tek(struct tek_entry *entry, bool must_send)
{
    struct tek *tek = &entry->tek;
    ANY(tek->spi);
    FIELD(tek->suite.transform, ESP_AES_CBC);
    FIELD(tek->suite.key_bits, seeded_below(2) ? 128 : 256);
    FIELD(tek->suite.auth, seeded_below(2) ? AUTH_HMAC_SHA256 : AUTH_HMAC_SHA512);
    ANY(tek->lifetime_s);
    visit_secret(&tek->key, esp_key_len(&tek->suite));
    visit_secret(&tek->integrity, esp_integrity_len(&tek->suite));
    FIELD(tek->replay.format, REPLAY_IN_SEQUENCE);
    FIELD(tek->replay.window_ms, 5000 + seeded_below(5000));
    FIELD(tek->replay.origin_us, seeded_next() >> 2);
    FIELD(tek->replay.slot_us, 500000 + seeded_below(500000));
    FIELD(tek->replay.slot_bits, REPLAY_SLOT_BITS_MIN + seeded_below(16));
    ANY(entry->installed_ms);
    ANY(entry->send_from_ms);
    ANY(entry->expires_ms);
    ANY(entry->keep_until_ms);
    ANY(entry->listed_seq);
    FIELD(entry->receive_only, !must_send && seeded_below(2));
    FLAG(entry->deleted);
    const enum tek_counter counter = seeded_below(TEK_COUNTER_INHERITED + 1);
    FIELD(entry->counter, comparing && counter == TEK_COUNTER_USED ? TEK_COUNTER_INHERITED : counter);
}

static void visit_rekey_sa(struct rekey_listen *listen, const struct kek *registered)
{
    struct kek *kek = &listen->member.kek;
    for (size_t i = 0; i < REKEY_OVER_MAX; i++)
        visit_bytes(listen->over[(listen->over_at + i) % REKEY_OVER_MAX], KEK_SPI_LEN);
    FLAG(listen->active);
    FIELD(listen->deleted, !listen->active);
    ANY(listen->installed_ms);
    ANY(listen->expires_ms);
    ANY(listen->member.last_seq);
    FLAG(listen->member.kek_is_new);
    visit_bytes(kek->spi, KEK_SPI_LEN);
    FIELD(kek->cipher, seeded_below(2) ? CIPHER_AES_CBC_128 : CIPHER_AES_CBC_256);
    visit_secret(&kek->iv_key, cipher_block_len(kek->cipher) + cipher_key_len(kek->cipher));
    ANY(kek->lifetime_s);
    FIELD(kek->sig_hash, seeded_below(2) ? HASH_SHA256 : HASH_SHA512);
    FLAG(kek->is_signer_dedicated);
    FIELD(kek->ack, seeded_below(LKH_ACK_SHA512 + 1));
    ANY(kek->gsa.key_len);
    ANY(kek->gsa.integrity);
    ANY(kek->gsa.wrap_len);
    ANY(kek->gsa.next_message_id);
    assert_int_equal(kek->sig_alg, registered->sig_alg);
    assert_int_equal(kek->public_len, registered->public_len);
    assert_memory_equal(kek->public_key, registered->public_key, kek->public_len);
}

static void visit_keys(struct gm_keys *keys, bool largest)
{
    visit_address(&keys->registered_with.addr, seeded_below(2));
    ANY(keys->registered_with.port);
    FLAG(keys->server_is_quorate);
    ANY(keys->seq);
    FIELD(keys->sid_bits, seeded_below(33));
    COUNT(keys->sid_count, POLICY_SID_MAX);
    for (size_t i = 0; i < keys->sid_count; i++)
        ANY(keys->sids[i]);
    COUNT(keys->selector_count, POLICY_SELECTOR_MAX);
    for (struct selector *entry = keys->selectors; entry < keys->selectors + keys->selector_count; entry++) {
        const bool six = largest || seeded_below(2);
        visit_address(&entry->src.addr, six);
        visit_address(&entry->dst.addr, six);
        FIELD(entry->src.bits, seeded_below(33));
        FIELD(entry->dst.bits, seeded_below(33));
        ANY(entry->protocol);
        ANY(entry->src_port);
        ANY(entry->dst_port);
        FLAG(entry->deny);
    }
    FIELD(keys->group_mode, seeded_below(GROUP_MODE_RECEIVE_ONLY + 1));
    FLAG(keys->ipv6_refused);
    ANY(keys->ignored_attribute);
    FIELD(keys->deleted_keep_ms, (uint32_t)seeded_next());
    FIELD(keys->transport, seeded_below(REKEY_TRANSPORT_MULTICAST + 1));
    visit_address(&keys->rekey_source, seeded_below(2));
    visit_address(&keys->rekey_group.addr, seeded_below(2));
    ANY(keys->rekey_group.port);
    COUNT(keys->teks.count, TEK_TABLE_MAX);
    for (size_t i = 0; i < keys->teks.count; i++)
        visit_tek(&keys->teks.entries[i], i == 0);
}

static void visit_agent(struct agent *agent, const struct kek *registered, bool largest)
{
    struct lineage *lineage = &agent->succession.current;
    struct key_times *times = &agent->time.key_times;
    visit_keys(&agent->keys, largest);
    visit_rekey_sa(&agent->keys.listen, registered);
    visit_bytes(lineage->id, LINEAGE_ID_LEN);
    ANY(lineage->since_ms);
    COUNT(lineage->predecessor_count, LINEAGE_DEPTH);
    for (size_t i = 0; i < lineage->predecessor_count; i++)
        visit_bytes(lineage->predecessors[i], LINEAGE_ID_LEN);
    COUNT(agent->paths.count, PATH_PEER_MAX);
    for (size_t i = 0; i < agent->paths.count; i++) {
        struct path_peer *peer = &agent->paths.neighbours[i].plan;
        visit_address(&peer->address.addr, largest || seeded_below(2));
        FIELD(peer->address.bits, seeded_below(33));
        ANY(peer->tick_s);
        FLAG(peer->short_only);
        FLAG(peer->is_limited);
        FLAG(peer->is_monitored);
        FLAG(peer->burst_has_sizes);
    }
    ANY(agent->time.clock.base_us);
    ANY(agent->time.clock.base_ms);
    ANY(agent->time.clock.ahead_us);
    FLAG(times->rebooted);
    COUNT(times->count, KEY_TIMES_MAX);
    for (size_t i = 0; i < times->count; i++) {
        ANY(times->keys[i].spi);
        ANY(times->keys[i].lead_us);
    }
}

static void every_field_survives_a_handover(void **state)
{
    (void)state;
    for (unsigned round = 0; round < 50; round++) {
        struct world *w = outage(false);
        w->agent.keys.listen.over_at = seeded_below(REKEY_OVER_MAX);
        const struct rng_seeded start = seeded_state;
        comparing = false;
        visit_agent(&w->agent, &w->policy.kek, round == 0);
        const struct bytes data = crash(w);
        w->agent.learned.acl_count = 1; /* With a state file, the server need not be a configured one. */
        assert_ok(handover_restore(&w->agent, data, w->now_ms));
        seeded_state = start;
        comparing = true;
        visit_agent(&w->agent, &w->policy.kek, round == 0);
        world_close(w);
    }
}

static void restarts_change_neither_keys_nor_times(void **state)
{
    (void)state;
    struct world *w = outage(false), *control = outage(false);
    const uint64_t stops_ms = agent_traffic_stops_ms(&w->agent, w->now_ms);
    for (unsigned i = 0; i < 100; i++) {
        const uint64_t down_ms = seeded_below(HANDOVER_FRESH_MS + 1), up_ms = seeded_below(80000);
        restart(w, down_ms);
        world_run(w, up_ms);
        world_run(control, down_ms + up_ms);
        seeded_check(w->out_spi == control->out_spi && w->in_count == control->in_count, "restart %u", i);
        assert_true(tek_table_has(&w->agent.keys.teks, &w->policy.teks[1]));
        assert_int_equal(w->selector_count, control->selector_count);
        assert_int_equal(w->time_window_ms, 5000);
        assert_int_equal(group_clock_us(&w->clock, w->now_ms), group_clock_us(&control->clock, w->now_ms));
        assert_int_equal(agent_traffic_stops_ms(&w->agent, w->now_ms), stops_ms);
        assert_int_equal(condition_state(conditions(w)), AGENT_DEGRADED);
        assert_null(condition_find(conditions(w), COND_KEYS_OUTDATED));
    }
    world_run(w, stops_ms - w->now_ms - 1);
    assert_int_equal(w->out_spi, WAITING);
    world_run(w, 1);
    assert_false(w->has_out);
    assert_int_equal(agent_traffic_stops_ms(&w->agent, w->now_ms), 0);
    assert_int_equal(condition_state(conditions(w)), AGENT_FAILED);
    world_close(w);
    world_close(control);
}

static void no_two_agents_get_the_same_key_and_sender_id(void **state)
{
    (void)state;
    struct world *w = outage(true);
    unsigned users[2][256] = {{0}}, run = 1, uses = 0;
    w->ks[0].registered = 0; /* The server even assigns the member's current ID again. */
    for (unsigned i = 0; i < 300; i++) {
        if (w->has_out && w->sid_count != 0) {
            unsigned *user = &users[w->out_spi - ACTIVE][w->sid];
            seeded_check(*user == 0 || *user == run, "step %u", i);
            uses += *user == 0;
            *user = run;
        }
        if (seeded_below(2) == 0) {
            restart(w, seeded_below(2 * (size_t)HANDOVER_FRESH_MS));
            run++;
        } else {
            w->ks[0].dead = seeded_below(4) != 0;
            world_run(w, seeded_below(100000));
        }
    }
    assert_true(uses > 5);
    world_close(w);
}

static void a_lost_counter_blocks_only_the_used_key(void **state)
{
    (void)state;
    struct world *w = outage(true);
    restart(w, 0);
    assert_int_equal(w->sid_count, 0);
    assert_int_equal(conditions(w)->items[0].id, COND_COUNTER_LOST);
    assert_int_equal(agent_traffic_stops_ms(&w->agent, w->now_ms), 0);
    world_run(w, SWITCH_MS);
    assert_int_equal(w->out_spi, WAITING);
    assert_int_equal(w->sid_count, 1);
    assert_int_equal(condition_state(conditions(w)), AGENT_DEGRADED);
    assert_non_null(condition_find(conditions(w), COND_RESTART_UNSAFE));
    world_close(w);
}

static void the_kernel_continues_a_counter_while_it_has_the_sa(void **state)
{
    (void)state;
    struct world *w = outage(true);
    w->config.datapath.backend = GM_BACKEND_XFRM;
    restart(w, 0);
    assert_int_equal(w->sid_count, 0);
    assert_int_equal(condition_state(conditions(w)), AGENT_DEGRADED);
    w->exhausted_until = 2;
    restart(w, 0);
    assert_int_equal(conditions(w)->items[0].id, COND_COUNTER_LOST);
    w->ks[0].dead = false;
    world_run(w, 60000);
    assert_int_equal(w->agent.stats.registrations, 1);
    assert_int_equal(condition_state(conditions(w)), AGENT_HEALTHY);
    world_close(w);
}

static void a_rekey_is_accepted_once_and_prompts_the_registration(void **state)
{
    (void)state;
    struct world *w = outage(false);
    restart(w, 0);
    world_run(w, 600000);
    while (agent_reregisters_in_ms(&w->agent, w->now_ms) < ROUND_MS)
        world_run(w, 1000);
    w->ks[0].dead = false;
    w->policy.teks[w->policy.tek_count++] = world_tek(w, THIRD, WAITING_S);
    const struct bytes rekey = world_rekey(w, &w->policy.teks[2], datagram);
    world_push(w, rekey);
    world_run(w, 2 * (uint64_t)WORLD_LATENCY_MS);
    assert_true(world_accepts_spi(w, THIRD));
    assert_int_equal(w->acks.count, 1);
    world_run(w, GM_SPREAD_MS + 500);
    assert_true(w->agent.keys.registered);
    w->ks[0].dead = true;
    restart(w, 0);
    world_push(w, rekey);
    world_run(w, 100);
    assert_int_equal(w->agent.stats.rekeys, 0);
    world_close(w);
}

static void old_keys_wait_for_a_failed_round(void **state)
{
    (void)state;
    struct world *w = outage(false);
    restart(w, HANDOVER_FRESH_MS + 1);
    restart(w, 0);
    assert_true(w->closed && !w->has_out && w->in_count == 0);
    assert_int_equal(agent_traffic_stops_ms(&w->agent, w->now_ms), 0);
    world_run(w, ROUND_MS);
    assert_int_equal(w->out_spi, ACTIVE);
    world_close(w);
}

static void a_hold_ends_although_no_round_can_start(void **state)
{
    (void)state;
    struct world *w = outage(false);
    restart(w, HANDOVER_FRESH_MS + 1);
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_ADDRESS_LOST});
    world_run(w, HANDOVER_HOLD_MS - 1);
    assert_false(w->has_out);
    world_run(w, 1);
    assert_true(w->has_out);
    world_close(w);
}

static void keys_that_were_deleted_during_a_stop_are_never_used(void **state)
{
    (void)state;
    struct world *w = outage(false);
    w->policy.teks[0] = world_tek(w, THIRD, WAITING_S);
    w->policy.tek_count = 1;
    w->seq++;
    w->ks[0].dead = false;
    restart(w, HANDOVER_FRESH_MS + 1);
    for (unsigned ms = 0; ms < 1000; ms++) {
        assert_false(world_accepts_spi(w, ACTIVE) || world_accepts_spi(w, WAITING));
        world_run(w, 1);
    }
    assert_int_equal(w->out_spi, THIRD);
    world_close(w);
}

static void a_denial_or_a_clear_leaves_no_handover(void **state)
{
    (void)state;
    enum { REFUSAL, UNKNOWN_CREDENTIAL, CLEAR, CAUSE_COUNT };
    for (unsigned cause = 0; cause < CAUSE_COUNT; cause++) {
        struct world *w = outage(false);
        w->ks[0].dead = cause == CLEAR;
        w->ks[0].refuses = cause == REFUSAL;
        w->ks[0].wrong_psk = cause == UNKNOWN_CREDENTIAL;
        restart(w, 0);
        if (cause == CLEAR)
            world_event(w, &(struct agent_event){.kind = AGENT_EVENT_CLEAR});
        world_run(w, ROUND_MS);
        assert_int_equal(save(w).len, 0);
        assert_int_equal(w->has_out, cause == UNKNOWN_CREDENTIAL); /* That failure is not authenticated. */
        world_close(w);
    }
}

static void a_refusal_for_lack_of_a_quorum_keeps_the_keys(void **state)
{
    (void)state;
    struct world *w = outage(true);
    w->config.datapath.backend = GM_BACKEND_XFRM;
    w->ks[0].dead = false;
    w->ks[0].refuses = w->ks[0].no_quorum = true;
    for (uint64_t i = 0; i < 3; i++) {
        restart(w, i * HANDOVER_FRESH_MS);
        world_run(w, ROUND_MS);
        assert_int_equal(w->out_spi, ACTIVE);
        assert_int_equal(conditions(w)->items[0].id, COND_NO_CONTACT);
    }
    world_close(w);
}

static void expect_ignored(struct world *w, struct bytes data, err_t expected)
{
    assert_int_equal(handover_restore(&w->agent, data, w->now_ms), expected);
    assert_true(w->agent.keys.teks.count == 0 && !w->agent.keys.listen.active &&
                w->agent.learned.acl_count == 0);
}

static void a_damaged_or_foreign_handover_is_ignored(void **state)
{
    (void)state;
    struct world *w = outage(false);
    const struct bytes data = crash(w), body = {data.data, data.len - HANDOVER_DIGEST_LEN};
    for (size_t i = 0; i < data.len; i++) {
        expect_ignored(w, bytes_slice(data, 0, i), E_CORRUPT);
        stored[i] ^= 1;
        expect_ignored(w, data, E_CORRUPT);
        stored[i] ^= 1;
    }
    uint8_t *const bound[] = {w->agent.learned.time.boot, w->config.group.data, w->config.psk.data,
                              &w->config.name.type, (uint8_t *)&w->agent.addresses.servers[0].port};
    for (size_t i = 0; i < ARRAY_LEN(bound); i++) {
        *bound[i] ^= 1;
        expect_ignored(w, data, E_STALE);
        *bound[i] ^= 1;
    }
    w->config.datapath.backend = GM_BACKEND_XFRM; /* It lacks anti-replay in the IV format. */
    expect_ignored(w, data, E_UNSUPPORTED);
    w->now_ms += 1000 * (uint64_t)WAITING_S;
    expect_ignored(w, data, E_STALE);
    stored[3]++;
    assert_ok(hash_parts(HASH_SHA256, &body, 1, stored + body.len));
    expect_ignored(w, data, E_BAD_VERSION);
    world_close(w);
}

static void one_reinstalled_server_does_not_erase_the_handover(void **state)
{
    (void)state;
    for (size_t rejecting = 1; rejecting <= 2; rejecting++) {
        struct world *w = world_open(1, 3);
        world_start(w);
        world_run(w, 1000);
        for (size_t i = 0; i < 3; i++) {
            w->ks[i].wrong_psk = i < rejecting;
            w->ks[i].dead = i >= rejecting;
        }
        restart(w, 0);
        world_run(w, 3 * (uint64_t)ROUND_MS);
        assert_int_equal(save(w).len == 0, rejecting == 2);
        assert_int_equal(condition_find(conditions(w), COND_RESTART_UNSAFE) != NULL, rejecting == 2);
        world_close(w);
    }
}

static void the_largest_handover_fits(void **state)
{
    (void)state;
    struct world *w = outage(false);
    struct gm_keys *keys = &w->agent.keys;
    keys->teks.entries[0].tek.key.len = keys->teks.entries[0].tek.integrity.len = SECRET_LEN_MAX;
    for (keys->teks.count = 1; keys->teks.count < TEK_TABLE_MAX;)
        keys->teks.entries[keys->teks.count++] = keys->teks.entries[0];
    for (keys->selector_count = 0; keys->selector_count < POLICY_SELECTOR_MAX;)
        keys->selectors[keys->selector_count++] = world_selector("2001:db8::1/128", "2001:db8::2/128");
    keys->sid_count = POLICY_SID_MAX;
    keys->listen.member.kek.public_len = SIGN_PUBLIC_MAX;
    w->agent.succession.current.predecessor_count = LINEAGE_DEPTH;
    w->agent.time.key_times.count = KEY_TIMES_MAX;
    assert_int_not_equal(save(w).len, 0);
    world_close(w);
}

/* A registration during a group reset gives both keys the same activation time. */
static void a_waiting_key_does_not_take_over_from_a_newer_one(void **state)
{
    (void)state;
    struct world *w = outage(false);
    struct tek_table *teks = &w->agent.keys.teks;
    w->policy.teks[w->policy.tek_count++] = world_tek(w, THIRD, WAITING_S + 1);
    w->policy.activation_s = 60;
    tek_table_register(teks, &w->policy, w->now_ms);
    tek_table_activate(teks, THIRD, w->now_ms + 1000);
    tek_table_advance(teks, w->now_ms + 60000);
    assert_int_equal(teks->out_spi, THIRD);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(every_field_survives_a_handover, seeded_setup),
        cmocka_unit_test_setup(restarts_change_neither_keys_nor_times, seeded_setup),
        cmocka_unit_test_setup(no_two_agents_get_the_same_key_and_sender_id, seeded_setup),
        cmocka_unit_test(a_lost_counter_blocks_only_the_used_key),
        cmocka_unit_test(the_kernel_continues_a_counter_while_it_has_the_sa),
        cmocka_unit_test(a_rekey_is_accepted_once_and_prompts_the_registration),
        cmocka_unit_test(old_keys_wait_for_a_failed_round),
        cmocka_unit_test(a_hold_ends_although_no_round_can_start),
        cmocka_unit_test(keys_that_were_deleted_during_a_stop_are_never_used),
        cmocka_unit_test(a_denial_or_a_clear_leaves_no_handover),
        cmocka_unit_test(a_refusal_for_lack_of_a_quorum_keeps_the_keys),
        cmocka_unit_test(a_damaged_or_foreign_handover_is_ignored),
        cmocka_unit_test(one_reinstalled_server_does_not_erase_the_handover),
        cmocka_unit_test(the_largest_handover_fits),
        cmocka_unit_test(a_waiting_key_does_not_take_over_from_a_newer_one),
    };
    world_trace();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
