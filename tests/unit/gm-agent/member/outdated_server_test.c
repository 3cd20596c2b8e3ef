/* The member's first server is cut off from the others and serves old keys.
 *
 * The world (../world.h) is a real member with simulated key servers, w->ks.
 * world_open(seed, servers) creates it, and world_run(w, ms) advances its time. A server's registered
 * field counts the registrations that it has served. The group's first TEK has SPI 0x1001 and lasts 3600
 * s. world_tek() takes an SPI and a lifetime in seconds. world_rekey() builds a rekey, and world_push()
 * sends it by unicast. A server with an old_policy serves it instead of the group's. */
#include "gm-agent/member/handover.h"
#include "tests/unit/gm-agent/world.h"

enum { OLD_SPI = 0x1001, NEW_SPI = 0x1002, ROUND_MS = GM_SPREAD_MS + 1000, TIMEOUTS_MS = 25000 };

static uint8_t push_buffer[ISAKMP_MESSAGE_MAX];
static struct group_policy old_policy;

static void cut_off(struct world *w, size_t server)
{
    old_policy = w->policy;
    w->ks[server].old_policy = &old_policy;
    w->ks[server].old_seq = w->seq;
}

static struct world *partitioned(uint64_t seed, bool third_party)
{
    struct world *w = world_open(seed, WORLD_SERVERS);
    for (size_t i = 0; i < WORLD_SERVERS; i++)
        w->ks[i].third_party = third_party;
    w->seq = 5;
    world_start(w);
    world_run(w, 2000);
    assert_int_equal(w->ks[0].registered, 1);
    cut_off(w, 0);
    return w;
}

/* The last server replaces all keys. If notify is set, the member receives its KEK deletion notice. */
static void reset_group(struct world *w, bool notify)
{
    struct push_content content = {.seq = ++w->seq, .delete_count = 1};
    struct writer writer = writer_over(push_buffer, sizeof(push_buffer));
    memcpy(content.deletes[0].kek_spi, w->policy.kek.spi, KEK_SPI_LEN);
    world_push_content(w, &w->policy.kek, &content, &writer);
    if (notify)
        world_send(w, &w->ks[2].address, &w->config.local, writer_bytes(&writer));
    w->policy.kek = world_kek(w, 86400);
    w->policy.teks[0] = world_tek(w, NEW_SPI, 3600);
}

static bool has_kek(const struct world *w, const struct group_policy *policy)
{
    return w->agent.keys.listen.active &&
           memcmp(w->agent.keys.listen.member.kek.spi, policy->kek.spi, KEK_SPI_LEN) == 0;
}

static void register_again(struct world *w)
{
    w->agent.schedule.refresh_ms = w->now_ms;
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_TIMER});
    world_run(w, 2000);
}

static void a_deleted_kek_is_not_reinstalled(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 4; seed++) {
        struct world *w = partitioned(seed, seed % 2 != 0);
        reset_group(w, true);
        for (unsigned ms = 0; ms < ROUND_MS; ms += WORLD_LATENCY_MS) {
            world_run(w, WORLD_LATENCY_MS);
            assert_false(has_kek(w, &old_policy));
        }
        assert_true(has_kek(w, &w->policy) && world_accepts_spi(w, NEW_SPI));
        assert_int_equal(w->ks[1].exchanges, 0); /* The sender of the notice is tried earlier. */
        world_close(w);
    }
}

/* The final notice of a group reset deletes all keys, and its number is one above the group's. */
static void a_final_notice_does_not_make_current_servers_outdated(void **state)
{
    (void)state;
    for (int is_cut_off = 0; is_cut_off < 2; is_cut_off++) {
        struct world *w = partitioned(5, false);
        struct writer writer = writer_over(push_buffer, sizeof(push_buffer));
        struct push_content notice = {.deletes = {{.protocol = SAT_ESP, .all = true}}, .delete_count = 2};
        w->ks[0].old_policy = is_cut_off ? &old_policy : NULL;
        w->ks[1].dead = true;
        reset_group(w, false);
        notice.seq = w->seq + 1;
        memcpy(notice.deletes[1].kek_spi, old_policy.kek.spi, KEK_SPI_LEN);
        world_push_content(w, &old_policy.kek, &notice, &writer);
        world_send(w, &w->ks[2].address, &w->config.local, writer_bytes(&writer));
        world_run(w, ROUND_MS);
        assert_int_equal(w->agent.stats.failures, is_cut_off);
        assert_int_equal(w->out_spi, NEW_SPI);
        assert_string_equal(w->agent.schedule.why, "the key server deleted the KEK");
        world_close(w);
    }
}

static void the_only_reachable_server_is_still_used(void **state)
{
    (void)state;
    struct world *w = partitioned(10, false);
    w->ks[1].dead = w->ks[2].dead = true;
    reset_group(w, true);
    world_run(w, ROUND_MS + TIMEOUTS_MS); /* Each dead server costs a timeout of 10 s. */
    assert_true(has_kek(w, &old_policy));
    assert_int_equal(w->out_spi, OLD_SPI);
    uint32_t registrations = w->agent.stats.registrations;
    register_again(w); /* The member does not wait for the dead servers again. */
    assert_int_equal(w->agent.stats.registrations, registrations + 1);
    world_close(w);
}

/* The member missed the notice, so only the sequence number shows that the first KEK is old. */
static void a_later_registration_does_not_return_to_old_keys(void **state)
{
    (void)state;
    struct world *w = partitioned(20, false);
    reset_group(w, false);
    w->ks[0].dead = true;
    register_again(w);
    world_run(w, 2 * (uint64_t)GM_SERVER_RECENT_MS);
    assert_false(world_accepts_spi(w, OLD_SPI));
    w->ks[0].dead = false;
    w->agent.schedule.next_round_ms = w->now_ms; /* For expiring keys, it would ask that server last. */
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_TIMER});
    world_run(w, 2000);
    assert_int_equal(w->ks[0].registered, 2);
    assert_true(has_kek(w, &w->policy));
    assert_false(world_accepts_spi(w, OLD_SPI));
    world_close(w);
}

static void a_server_that_lacks_a_rekey_is_skipped(void **state)
{
    (void)state;
    for (int third_party = 0; third_party < 2; third_party++) {
        struct world *w = partitioned(30, third_party);
        w->policy.teks[w->policy.tek_count++] = world_tek(w, NEW_SPI, 7200);
        world_push(w, world_rekey(w, &w->policy.teks[1], push_buffer));
        world_run(w, 100);
        cut_off(w, 1);
        w->ks[1].old_seq--;
        register_again(w);
        /* The sequence numbers of other implementations are not compared. */
        assert_true(endpoint_equal(&w->agent.keys.registered_with, &w->ks[third_party ? 0 : 2].address));
        world_close(w);
    }
}

static void a_restarted_member_finds_the_server_with_quorum(void **state)
{
    (void)state;
    struct world *w = world_open(40, WORLD_SERVERS);
    cut_off(w, 0);
    cut_off(w, 1);
    w->ks[0].no_quorum = w->ks[1].no_quorum = true;
    reset_group(w, false);
    world_start(w);
    world_run(w, 10000);
    assert_true(has_kek(w, &w->policy));
    assert_int_equal(w->ks[0].registered + w->ks[1].registered, 1);
    world_close(w);
}

static void the_search_for_a_quorum_is_repeated_without_registering(void **state)
{
    (void)state;
    struct world *w = world_open(50, WORLD_SERVERS);
    cut_off(w, 0);
    w->ks[0].no_quorum = w->ks[1].dead = w->ks[2].dead = true;
    w->config.report_interval_s = 30;
    reset_group(w, false);
    world_start(w);
    world_run(w, 600000);
    assert_int_equal(w->ks[0].exchanges, 1);
    assert_int_equal(w->out_spi, OLD_SPI);
    w->ks[2].dead = false;
    world_run(w, 120000);
    assert_true(has_kek(w, &w->policy));
    world_close(w);
}

/* A server without quorum omits an expired KEK. No rekey can then announce the keys that follow, and their TEK
 * becomes active after a minute. */
static void a_member_without_a_kek_fetches_the_next_keys_in_time(void **state)
{
    (void)state;
    struct world *w = partitioned(55, false);
    old_policy.has_kek = false;
    w->ks[0].no_quorum = w->ks[1].dead = w->ks[2].dead = true;
    register_again(w);
    world_run(w, 600000);
    assert_false(w->agent.keys.listen.active);
    reset_group(w, false);
    w->ks[0].old_policy = NULL;
    w->ks[0].no_quorum = false;
    world_run(w, 60000);
    assert_true(has_kek(w, &w->policy) && world_accepts_spi(w, NEW_SPI));
    world_close(w);
}

static void a_restored_cluster_is_accepted(void **state)
{
    (void)state;
    /* Try one sequence number below the member's 5, and one above it. */
    for (uint32_t seq = 1; seq < 12; seq += 10) {
        struct world *w = partitioned(60, false);
        w->ks[0].old_policy = NULL;
        reset_group(w, false);
        w->seq = seq;
        register_again(w);
        assert_true(has_kek(w, &w->policy));
        assert_int_equal(agent_last_seq(&w->agent), seq);
        world_close(w);
    }
}

static void a_restored_primary_that_asks_for_a_registration_gets_it_at_once(void **state)
{
    (void)state;
    struct world *w = partitioned(70, false);
    w->ks[0].old_policy = NULL;
    w->ks[0].requests_registration = w->ks[1].dead = w->ks[2].dead = true;
    reset_group(w, false);
    w->seq = 1;
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_REPORT});
    world_run(w, GM_REPORT_GAP_MS + 2000);
    assert_true(has_kek(w, &w->policy));
    world_close(w);
}

static void a_restart_returns_to_old_keys_only_if_a_primary_asks(void **state)
{
    (void)state;
    static uint8_t stored[HANDOVER_LEN_MAX];
    for (int is_primary = 0; is_primary < 2; is_primary++) {
        struct world *w = partitioned(80, false);
        struct writer handover = writer_over(stored, sizeof(stored));
        reset_group(w, true);
        world_run(w, 2 * (uint64_t)GM_SERVER_RECENT_MS);
        w->ks[1].dead = w->ks[2].dead = true;
        w->ks[0].requests_registration = is_primary;
        handover_encode(&handover, &w->agent, w->now_ms);
        agent_close(&w->agent);
        agent_init(&w->agent, &w->config, &w->rng, datapath_user_check);
        assert_ok(handover_restore(&w->agent, writer_bytes(&handover), w->now_ms));
        world_start(w);
        world_run(w, 3 * (uint64_t)TIMEOUTS_MS);
        assert_int_equal(w->out_spi, is_primary ? OLD_SPI : NEW_SPI);
        assert_int_equal(world_accepts_spi(w, OLD_SPI), is_primary);
        world_close(w);
    }
}

/* An outdated server records a registration, so only the member knows that it failed. */
static void rejected_offers_are_reported_while_the_round_waits_for_a_dead_server(void **state)
{
    (void)state;
    for (unsigned outdated = 1; outdated <= 2; outdated++) {
        struct world *w = partitioned(11, false);
        cut_off(w, 1);
        struct tek next = world_tek(w, NEW_SPI, 3600);
        world_push(w, world_rekey(w, &next, push_buffer));
        world_run(w, 2000);
        w->ks[1].dead = outdated == 1;
        w->ks[2].dead = true;
        register_again(w);
        assert_int_equal(w->agent.stats.registrations, 1);
        assert_int_equal(agent_reportable_condition(&w->agent).id, COND_KEYS_OUTDATED);
        assert_string_equal(w->ks[0].report.why, ""); /* One server may merely lag. */
        assert_int_equal(strstr(w->ks[1].report.why, "out of date") != NULL, outdated == 2);
        world_run(w, TIMEOUTS_MS);
        assert_int_equal(w->agent.stats.registrations, 2);
        assert_string_equal(w->ks[outdated - 1].report.why, "");
        world_close(w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_deleted_kek_is_not_reinstalled),
        cmocka_unit_test(a_final_notice_does_not_make_current_servers_outdated),
        cmocka_unit_test(the_only_reachable_server_is_still_used),
        cmocka_unit_test(a_later_registration_does_not_return_to_old_keys),
        cmocka_unit_test(a_server_that_lacks_a_rekey_is_skipped),
        cmocka_unit_test(a_restarted_member_finds_the_server_with_quorum),
        cmocka_unit_test(the_search_for_a_quorum_is_repeated_without_registering),
        cmocka_unit_test(a_member_without_a_kek_fetches_the_next_keys_in_time),
        cmocka_unit_test(a_restored_cluster_is_accepted),
        cmocka_unit_test(a_restored_primary_that_asks_for_a_registration_gets_it_at_once),
        cmocka_unit_test(a_restart_returns_to_old_keys_only_if_a_primary_asks),
        cmocka_unit_test(rejected_offers_are_reported_while_the_round_waits_for_a_dead_server),
    };
    world_trace();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
