/* How the router sends its path probes and echo requests. The interface indexes are positions plus one. */
#include "gm-agent/site/router_probe.h"

#include "tests/lib/test.h"

enum { WAN = 1, OTHER_WAN, LAN, TUN, MTU = 1400, SENT = -1 };

static struct topology topology;
static struct policy_list rules;
static struct selector acl;

static int setup(void **state)
{
    (void)state;
    topology = (struct topology){
        .link_count = 3,
        .address_count = 2,
        .uplink_table_count = 1,
        .links = {{.index = WAN, .role = LINK_WAN, .up = true, .running = true},
                  {.index = OTHER_WAN, .role = LINK_WAN, .up = true, .running = true},
                  {.index = LAN, .role = LINK_LAN, .up = true, .running = true}},
        .addresses = {{addr_v4(10, 1, 13, 2), {addr_v4(10, 1, 13, 0), 24}, .link = WAN - 1},
                      {addr_v4(192, 168, 13, 1), {addr_v4(192, 168, 13, 0), 24}, .link = LAN - 1}}};
    acl = (struct selector){{addr_v4(192, 168, 0, 0), 16}, .dst = {addr_v4(192, 168, 0, 0), 16}};
    rules.entries[0] = (struct policy_entry){acl, POLICY_PROTECT, POLICY_OF_GROUP, .paths = POLICY_ANY_PATH};
    rules.count = 1;
    return 0;
}

static struct probe_path usual_path(void)
{
    return (struct probe_path){&topology,
                               &rules,
                               addr_v4(192, 168, 13, 1),
                               .own.index = WAN,
                               .hosts.index = WAN,
                               .plaintext_mtu = MTU,
                               .tun_index = TUN};
}

/* Returns SENT or the outcome. */
static int prepare(const struct probe_path *path, struct probe *probe)
{
    uint8_t buffer[PROBE_LEN_MAX];
    struct ip_packet packet;
    enum path_sending result = SENDING_UNABLE;
    probe->peer = addr_v4(192, 168, 14, 1);
    if (!router_probe_prepare(path, probe, buffer, &packet, &result))
        return (int)result;
    assert_int_equal(packet.whole.len, probe->len);
    return SENT;
}

static void a_probe_is_sent_only_on_the_protected_path_of_the_hosts(void **state)
{
    (void)state;
    static const struct {
        uint32_t own, hosts, tables, mtu;
        int expected;
    } rows[] = {
        {WAN, WAN, 1, MTU, SENT},
        {TUN, 0, 1, MTU, SENT},
        {WAN, OTHER_WAN, 1, MTU, SENT}, /* a multipath route */
        {WAN, OTHER_WAN, 2, MTU, SENDING_UNABLE},
        {0, WAN, 1, MTU, SENDING_UNABLE},
        {WAN, WAN, 1, 0, SENDING_UNABLE},
        {0, 0, 1, MTU, SENDING_YES},
        {LAN, LAN, 1, MTU, SENDING_NO_UPLINK},
    };
    struct probe_path path = usual_path();
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        path.own.index = rows[i].own;
        path.hosts.index = rows[i].hosts;
        path.plaintext_mtu = rows[i].mtu;
        topology.uplink_table_count = rows[i].tables;
        assert_int_equal(prepare(&path, &(struct probe){.len = PROBE_LEN_MIN}), rows[i].expected);
    }
    path = usual_path();
    path.source = addr_v4(10, 1, 13, 2);
    assert_int_equal(prepare(&path, &(struct probe){.len = PROBE_LEN_MIN}), SENDING_UNPROTECTED);
}

static void the_first_matching_entry_decides_in_receive_only_mode(void **)
{
    const struct probe_path path = usual_path();
    const struct policy_entry permit = {acl, POLICY_PROTECT, POLICY_OF_GROUP, .paths = 0};
    const struct policy_entry deny = {acl, POLICY_CLEAR, POLICY_OF_GROUP, .paths = POLICY_ANY_PATH};
    rules.count = 2;
    rules.entries[0] = permit;
    rules.entries[1] = deny;
    assert_int_equal(prepare(&path, &(struct probe){}), SENT);
    rules.entries[0] = deny;
    rules.entries[1] = permit;
    assert_int_equal(prepare(&path, &(struct probe){}), SENDING_UNPROTECTED);
}

static void a_full_size_probe_has_the_lowest_known_mtu(void **state)
{
    (void)state;
    struct probe_path path = usual_path();
    uint32_t *const limits[] = {&path.plaintext_mtu, &path.known_mtu, &path.own.mtu, &path.hosts.mtu};
    for (uint32_t i = 0; i < ARRAY_LEN(limits); i++) {
        struct probe full = {.is_full_size = true}, small = {.len = PROBE_LEN_MIN};
        *limits[i] = MTU - (10 * i);
        assert_int_equal(prepare(&path, &full), SENT);
        assert_int_equal(full.len, *limits[i]);
        assert_int_equal(prepare(&path, &small), SENT);
        assert_int_equal(small.len, PROBE_LEN_MIN);
    }
}

static void the_hosts_route_is_that_of_the_other_half_of_the_lan(void **state)
{
    (void)state;
    struct route_query query;
    const struct addr peer = addr_v4(192, 168, 14, 1), host = addr_v4(192, 168, 13, 129);
    struct site_address source = {.addr = addr_v4(192, 168, 13, 1), .bits = 24};
    assert_true(router_probe_host_query(&topology, &source, &peer, &query));
    assert_true(addr_equal(&query.src, &host) && addr_equal(&query.dst, &peer));
    assert_int_equal(query.iif, LAN);
    source.bits = 32;
    assert_false(router_probe_host_query(&topology, &source, &peer, &query));
}

static void an_echo_request_comes_from_the_lan_even_if_it_is_not_protected(void **state)
{
    (void)state;
    static const struct gm_datapath_config config;
    const struct router_check check = {&config, &topology, &acl, .acl_count = 1};
    const struct addr targets[] = {addr_v4(172, 16, 0, 1), addr_v4(192, 168, 14, 10)};
    for (size_t i = 0; i < ARRAY_LEN(targets); i++) {
        bool is_protected = i == 0;
        assert_ptr_equal(router_probe_echo_source(&check, &targets[i], &is_protected),
                         &topology.addresses[1].local);
        assert_int_equal(is_protected, i == 1);
    }
    topology.address_count = 1;
    assert_null(router_probe_echo_source(&check, &targets[1], &(bool){false}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_probe_is_sent_only_on_the_protected_path_of_the_hosts, setup),
        cmocka_unit_test_setup(the_first_matching_entry_decides_in_receive_only_mode, setup),
        cmocka_unit_test_setup(a_full_size_probe_has_the_lowest_known_mtu, setup),
        cmocka_unit_test_setup(the_hosts_route_is_that_of_the_other_half_of_the_lan, setup),
        cmocka_unit_test_setup(an_echo_request_comes_from_the_lan_even_if_it_is_not_protected, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
