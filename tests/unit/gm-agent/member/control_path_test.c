/* The control path of a member: learned servers, exemptions, stored state and retransmission timers.
 *
 * Exempt traffic bypasses encryption. The member is 10.1.20.2. The ports are 848 (GDOI), 4500 (NAT
 * traversal), 8481 (Raft), 8482 (joining), and 67 and 68 (DHCP).
 *
 * The world (../world.h) is a real member with simulated key servers, w->ks.
 * world_open(seed, servers) creates it, and world_run(w, ms) advances its time. A server's registered
 * field counts the registrations that it has served. The group's ACL has two selectors. */
#include "tests/lib/with_rules.h"
#include "tests/unit/gm-agent/world.h"

static uint8_t stored[LEARNED_LEN_MAX];

static struct endpoint endpoint_of(const char *text)
{
    struct endpoint endpoint;
    assert_ok(endpoint_parse(&endpoint, text, 0));
    return endpoint;
}

static bool is_exempt_on(const struct world *w, enum policy_path path, uint8_t protocol, const char *from,
                         const char *to)
{
    struct datapath_state state;
    const struct ip_packet packet = {.src = endpoint_of(from).addr,
                                     .dst = endpoint_of(to).addr,
                                     .protocol = protocol,
                                     .first_fragment = true,
                                     .has_ports = true,
                                     .src_port = endpoint_of(from).port,
                                     .dst_port = endpoint_of(to).port};
    agent_datapath_state(&w->agent, &state);
    return policy_interpret(with_rules(&state)->rules, &packet, path).action == POLICY_CLEAR;
}

static bool is_exempt(const struct world *w, uint8_t protocol, const char *from, const char *to)
{
    return is_exempt_on(w, POLICY_FORWARD_OUT, protocol, from, to);
}

/* The cluster has two servers and a witness. Only the first server is in the member's configuration. */
static struct world *with_cluster(void)
{
    struct world *w = world_open(1, 1);
    w->config.learn_servers = true;
    strcpy(w->config.server_hosts[0], "gdoi.example.net");
    w->cluster = (struct server_list){
        .servers = {{endpoint_of("10.1.11.2:848"), endpoint_of("10.1.11.2:8481"), ""},
                    {endpoint_of("10.1.12.2:848"), endpoint_of("10.1.12.2:8481"), "ks2.example.net"},
                    {.raft = endpoint_of("10.1.21.2:8481")}},
        .count = 3};
    world_start(w);
    world_run(w, 2000);
    return w;
}

static struct bytes stored_state(void)
{
    struct world *w = with_cluster();
    struct writer writer = writer_over(stored, sizeof(stored));
    learned_encode(&writer, &w->agent.learned, &w->agent.addresses);
    assert_ok(writer_end(&writer));
    world_close(w);
    return writer_bytes(&writer);
}

static void only_control_traffic_is_exempt(void **state)
{
    (void)state;
    struct world *w = with_cluster();
    assert_true(is_exempt(w, IPPROTO_UDP, "10.9.9.9:848", "10.1.12.2:848"));
    assert_true(is_exempt(w, IPPROTO_UDP, "10.1.12.2:848", "10.9.9.9:4000"));
    assert_true(is_exempt(w, IPPROTO_TCP, "10.1.11.2:4000", "10.1.21.2:8481"));
    assert_true(is_exempt(w, IPPROTO_TCP, "10.1.21.2:8481", "10.1.11.2:4000"));
    assert_true(is_exempt(w, IPPROTO_TCP, "10.9.9.9:4000", "10.1.11.2:8482"));
    assert_true(is_exempt(w, IPPROTO_UDP, "10.1.20.2:68", "10.9.9.9:67"));
    assert_true(is_exempt_on(w, POLICY_FORWARD_IN, IPPROTO_UDP, "10.9.9.9:61000", "10.1.12.2:4500"));
    assert_true(is_exempt_on(w, POLICY_RECEIVED, IPPROTO_UDP, "10.1.12.2:4500", "10.1.20.2:848"));
    assert_true(is_exempt_on(w, POLICY_FORWARD_IN, IPPROTO_UDP, "10.1.12.2:848", "10.9.9.9:848"));
    assert_false(is_exempt_on(w, POLICY_FORWARD_IN, IPPROTO_UDP, "10.1.12.2:848", "10.9.9.9:4000"));
    assert_false(is_exempt_on(w, POLICY_RECEIVED, IPPROTO_UDP, "10.1.12.2:848", "10.1.20.2:161"));
    assert_false(is_exempt(w, IPPROTO_UDP, "10.8.8.8:848", "10.9.9.9:848"));
    assert_false(is_exempt(w, IPPROTO_UDP, "10.9.9.9:848", "10.1.21.2:848"));
    assert_false(is_exempt(w, IPPROTO_UDP, "10.8.8.8:68", "10.9.9.9:67"));
    assert_false(is_exempt(w, IPPROTO_TCP, "10.9.9.9:4000", "10.1.11.2:8481"));
    assert_false(is_exempt(w, IPPROTO_TCP, "10.1.12.2:4000", "10.1.11.2:22"));
    world_close(w);
}

static void enrolment_is_exempt_at_the_address_that_branches_use(UNUSED void **state)
{
    static const char *const rafts[] = {"127.0.0.1:8483", "[::1]:8483", "172.16.0.1:8483"};
    struct world *w = with_cluster();
    w->cluster.servers[2].gdoi = endpoint_of("[2001:db8::21]:848");
    for (size_t i = 0; i < ARRAY_LEN(rafts); i++) {
        w->cluster.servers[1].raft = w->cluster.servers[2].raft = endpoint_of(rafts[i]);
        world_run(w, 2 * (uint64_t)REPORT_INTERVAL_MS);
        assert_true(is_exempt_on(w, POLICY_FORWARD_IN, IPPROTO_TCP, "10.9.9.9:4000", "10.1.12.2:8484"));
        assert_true(is_exempt(w, IPPROTO_TCP, "10.1.12.2:8484", "10.9.9.9:4000"));
        assert_true(is_exempt(w, IPPROTO_TCP, "[2001:db8::9]:4000", "[2001:db8::21]:8484"));
        assert_false(is_exempt(w, IPPROTO_TCP, "10.9.9.9:4000", "10.1.12.2:8483"));
        assert_false(is_exempt(w, IPPROTO_TCP, "10.9.9.9:4000", "127.0.0.1:8484"));
    }
    assert_true(is_exempt(w, IPPROTO_TCP, "10.9.9.9:4000", "172.16.0.1:8484"));
    world_close(w);
}

static void only_the_port_of_the_agent_can_enrol_at_an_unknown_server(UNUSED void **state)
{
    struct world *w = with_cluster();
    assert_true(is_exempt_on(w, POLICY_SENT, IPPROTO_TCP, "10.1.20.2:848", "10.7.7.7:8482"));
    assert_true(is_exempt_on(w, POLICY_RECEIVED, IPPROTO_TCP, "10.7.7.7:8482", "10.1.20.2:848"));
    assert_false(is_exempt_on(w, POLICY_SENT, IPPROTO_TCP, "10.1.20.2:4000", "10.7.7.7:8482"));
    assert_false(is_exempt(w, IPPROTO_TCP, "10.9.9.9:848", "10.7.7.7:8482"));
    assert_false(is_exempt_on(w, POLICY_FORWARD_IN, IPPROTO_TCP, "10.7.7.7:8482", "10.1.20.2:848"));
    world_close(w);
}

static void a_removed_server_is_forgotten(void **state)
{
    (void)state;
    struct world *w = with_cluster();
    assert_int_equal(w->agent.addresses.server_count, 2);
    assert_int_equal(gm_addresses_terms(&w->agent.addresses, &w->ks[1].address).server.type, ID_FQDN);
    w->cluster.count = 1;
    world_run(w, 2 * (uint64_t)REPORT_INTERVAL_MS);
    assert_int_equal(w->agent.addresses.server_count, 1);
    assert_false(is_exempt(w, IPPROTO_UDP, "10.9.9.9:848", "10.1.12.2:848"));
    assert_false(is_exempt(w, IPPROTO_TCP, "10.1.11.2:4000", "10.1.12.2:8481"));
    world_close(w);
}

static void a_server_without_a_quorum_cannot_shorten_the_list(void **state)
{
    (void)state;
    struct world *w = with_cluster();
    w->cluster.count = 1;
    w->ks[0].no_quorum = true;
    w->ks[1].dead = true;
    world_run(w, 2 * (uint64_t)REPORT_INTERVAL_MS);
    assert_int_equal(w->agent.addresses.server_count, 2);
    world_close(w);
}

static void a_second_cluster_does_not_displace_the_first(void **state)
{
    (void)state;
    struct world *w = with_cluster();
    w->cluster = (struct server_list){.servers = {{.gdoi = endpoint_of("10.2.0.1:848")}}, .count = 1};
    world_run(w, 4 * (uint64_t)REPORT_INTERVAL_MS);
    assert_true(is_exempt(w, IPPROTO_UDP, "10.9.9.9:848", "10.2.0.1:848"));
    assert_true(is_exempt(w, IPPROTO_TCP, "10.1.11.2:4000", "10.1.12.2:8481"));
    w->config.learn_servers = false;
    learned_extend_servers(&w->agent.learned, &w->agent.addresses);
    assert_int_equal(w->agent.addresses.server_count, 1);
    world_close(w);
}

static void only_servers_that_survive_a_restart_are_reported(void **state)
{
    (void)state;
    struct world *w = with_cluster();
    assert_int_equal(learned_server_tags(&w->agent.learned, &w->agent.addresses).count, 1);
    strcpy(w->config.state_file, "state");
    assert_int_equal(learned_server_tags(&w->agent.learned, &w->agent.addresses).count, 2);
    world_close(w);
}

static void a_restart_needs_neither_dns_nor_the_configured_server(void **state)
{
    (void)state;
    struct datapath_state closed;
    struct world *w = world_open(2, 1);
    w->config.learn_servers = true;
    strcpy(w->config.server_hosts[0], "GDOI.example.net");
    w->agent.addresses.servers[0].addr = addr_v4(0, 0, 0, 0);
    w->config.datapath.fail_close_allow[w->config.datapath.fail_close_allow_count++] =
        world_selector("10.8.0.0/16", "10.9.0.0/16");
    assert_ok(learned_decode(&w->agent.learned, &w->agent.addresses, stored_state()));
    assert_true(endpoint_equal(&w->agent.addresses.servers[0], &w->ks[0].address));
    w->ks[0].dead = true;
    world_start(w);
    agent_datapath_state(&w->agent, &closed);
    assert_true(closed.closed);
    assert_int_equal(closed.selector_count, 2);
    assert_true(selector_equal(&closed.selectors[1], &w->policy.selectors[1]));
    assert_true(is_exempt(w, IPPROTO_TCP, "10.1.11.2:4000", "10.1.12.2:8481"));
    assert_true(is_exempt(w, IPPROTO_TCP, "10.8.8.8:4000", "10.9.9.9:22"));
    world_run(w, 15000);
    assert_int_equal(w->ks[1].registered, 1);
    assert_true(is_exempt(w, IPPROTO_TCP, "10.1.11.2:4000", "10.1.12.2:8481"));
    assert_false(is_exempt(w, IPPROTO_TCP, "10.8.8.8:4000", "10.9.9.9:22"));
    world_close(w);
}

static void damaged_or_unrelated_state_is_not_used(void **state)
{
    (void)state;
    struct bytes data = stored_state();
    struct world *w = world_open(2, 1);
    struct learned *learned = &w->agent.learned;
    for (size_t i = 0; i < data.len; i++) {
        assert_int_equal(learned_decode(learned, &w->agent.addresses, bytes_slice(data, 0, i)), E_CORRUPT);
        stored[i] ^= 1;
        assert_int_equal(learned_decode(learned, &w->agent.addresses, data), E_CORRUPT);
        stored[i] ^= 1;
    }
    w->agent.addresses.servers[0] = endpoint_of("10.2.0.1:848");
    assert_int_equal(learned_decode(learned, &w->agent.addresses, data), E_STALE);
    w->agent.addresses.servers[0] = endpoint_of("10.1.12.2:848");
    assert_ok(learned_decode(learned, &w->agent.addresses, data));
    w->config.group = identity_from_number(4444);
    assert_int_equal(learned_decode(learned, &w->agent.addresses, data), E_STALE);
    assert_int_equal(learned->acl_count + learned->clusters[0].count, 0);
    learned_decode_stale_acl(learned, &w->agent.addresses, bytes_slice(data, 0, data.len - 1));
    assert_int_equal(learned->acl_count, 0);
    learned_decode_stale_acl(learned, &w->agent.addresses, data);
    assert_int_not_equal(learned->acl_count, 0);
    assert_int_equal(learned->clusters[0].count, 0);
    world_close(w);
}

static void a_slow_link_repeats_only_the_first_message(void **state)
{
    (void)state;
    enum { MESSAGES_NEEDED = 6 }; /* three for main mode, two for GROUPKEY-PULL, one report */
    for (uint64_t rtt_ms = 0; rtt_ms <= 1200; rtt_ms += 600) {
        struct world *w = world_open(3, 1);
        w->delay_ms = rtt_ms / 2;
        world_start(w);
        world_run(w, 30000);
        assert_int_equal(w->sent_by_agent, MESSAGES_NEEDED + rtt_ms / 600); /* 0, 1 or 2 retransmissions */
        w->sent_by_agent = 0;
        world_event(w, &(struct agent_event){.kind = AGENT_EVENT_CLEAR});
        world_run(w, 30000);
        assert_int_equal(w->ks[0].registered, 2);
        assert_int_equal(w->sent_by_agent, MESSAGES_NEEDED + 1); /* The old SA is also deleted. */
        w->delay_ms = 0;
        world_event(w, &(struct agent_event){.kind = AGENT_EVENT_CLEAR});
        world_run(w, 30000);
        assert_int_equal(w->agent.ike.rto_ms, w->config.retransmit_ms);
        world_close(w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_control_traffic_is_exempt),
        cmocka_unit_test(enrolment_is_exempt_at_the_address_that_branches_use),
        cmocka_unit_test(only_the_port_of_the_agent_can_enrol_at_an_unknown_server),
        cmocka_unit_test(a_removed_server_is_forgotten),
        cmocka_unit_test(a_server_without_a_quorum_cannot_shorten_the_list),
        cmocka_unit_test(a_second_cluster_does_not_displace_the_first),
        cmocka_unit_test(only_servers_that_survive_a_restart_are_reported),
        cmocka_unit_test(a_restart_needs_neither_dns_nor_the_configured_server),
        cmocka_unit_test(damaged_or_unrelated_state_is_not_used),
        cmocka_unit_test(a_slow_link_repeats_only_the_first_message),
    };
    world_trace();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
