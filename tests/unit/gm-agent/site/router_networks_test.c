/* Generates ACLs, local deny entries and LANs in a small address space, and compares the verdict on each LAN with
 * the fate of every packet that its hosts can send. */
#include "gm-agent/site/router_networks.h"

#include <netinet/in.h>
#include <stdio.h>

#include "base/rng.h"
#include "gm-agent/datapath/packet/own_traffic.h"
#include "gm-agent/site/router_site.h"
#include "tests/lib/test.h"

enum { ROUNDS = 3000, HOST_BITS = 4, HOSTS = 1 << HOST_BITS, ACL_MAX = 5, DENY_MAX = 2 };

static struct rng rng;
static struct gm_datapath_config config;
static struct topology topology;
static struct lan_routes routes;
static struct local_networks networks;
static struct selector acl[ACL_MAX];
static struct router_check check = {&config, &topology, .acl = acl};

static unsigned draw(unsigned bound)
{
    uint8_t value = 0;
    assert_ok(rng_fill(&rng, &value, 1));
    return value % bound;
}

static struct prefix block(uint8_t family, unsigned host, unsigned bits)
{
    struct prefix prefix = {.addr = {family, {10}}};
    const size_t len = addr_len(&prefix.addr);
    prefix.addr.bytes[len - 1] = (uint8_t)(host >> (HOST_BITS - bits) << (HOST_BITS - bits));
    prefix.bits = (uint8_t)((8 * len) - HOST_BITS + bits);
    return prefix;
}

static struct prefix draw_prefix(uint8_t family)
{
    const unsigned host = draw(HOSTS);
    return block(family, host, draw(3));
}

static struct selector draw_entry(bool deny)
{
    const uint8_t family = draw(4) == 0 ? AF_INET6 : AF_INET;
    struct selector entry = {.src = draw_prefix(family), .deny = deny};
    entry.dst = draw_prefix(family);
    entry.protocol = draw(4) == 0 ? IPPROTO_UDP : 0;
    return entry;
}

static bool matches(const struct selector *entry, const struct addr *src, const struct addr *dst,
                    uint8_t protocol)
{
    return prefix_has(&entry->src, src) && prefix_has(&entry->dst, dst) &&
           (entry->protocol == 0 || entry->protocol == protocol);
}

static bool is_encrypted(const struct addr *src, const struct addr *dst, uint8_t protocol)
{
    for (size_t i = 0; i < config.deny_count; i++)
        if (matches(&config.deny[i], src, dst, protocol))
            return false;
    for (size_t i = 0; i < check.acl_count; i++)
        if (matches(&acl[i], src, dst, protocol))
            return !acl[i].deny;
    return false;
}

static bool sends_encrypted(const struct addr *src)
{
    for (unsigned host = 0; host < HOSTS; host++) {
        const struct addr dst = block(src->family, host, HOST_BITS).addr;
        if (prefix_has(&topology.addresses[0].network, &dst) && !topology.addresses[0].spans_sites)
            continue; /* The packet stays in the LAN. */
        if (is_encrypted(src, &dst, IPPROTO_UDP) || is_encrypted(src, &dst, IPPROTO_TCP))
            return true;
    }
    return false;
}

static void attach(enum link_role role, struct prefix network)
{
    topology.links[topology.link_count] = (struct topology_link){
        .name = "lan", .index = (uint32_t)topology.link_count + 1, .role = role, .running = true};
    topology.links[topology.link_count].holds_guests = role == LINK_STUB;
    topology.addresses[topology.address_count++] =
        (struct topology_address){network.addr, network, .link = (uint32_t)topology.link_count++};
}

static void generate(void)
{
    check.acl_count = 1 + draw(ACL_MAX);
    for (size_t i = 0; i < check.acl_count; i++)
        acl[i] = draw_entry(draw(3) == 0);
    config.deny_count = draw(DENY_MAX + 1);
    for (size_t i = 0; i < config.deny_count; i++)
        config.deny[i] = draw_entry(true);
    config.lan_count = 1;
    topology.link_count = topology.address_count = 0;
    attach(LINK_LAN, draw_prefix(AF_INET));
    topology.addresses[0].spans_sites = draw(2) == 0;
    attach(LINK_STUB, draw_prefix(AF_INET)); /* This one is only shown, and the next is omitted. */
    attach(LINK_WAN, draw_prefix(AF_INET));
    routes.count = 1;
    routes.networks[0] = draw_prefix(AF_INET6);
}

static void a_network_is_protected_if_its_hosts_can_send_encrypted_packets(void **state)
{
    (void)state;
    unsigned seen[PROTECTION_COUNT] = {0};
    for (unsigned round = 0; round < ROUNDS; round++) {
        bool any = false;
        generate();
        router_networks_find(&check, &routes, &networks);
        assert_int_equal(networks.count,
                         prefix_equal(&topology.addresses[0].network, &topology.addresses[1].network) ? 2
                                                                                                      : 3);
        for (const struct local_network *n = networks.list; n < networks.list + networks.count; n++) {
            unsigned hosts = 0, senders = 0;
            for (unsigned host = 0; host < HOSTS; host++) {
                const struct addr src = block(n->prefix.addr.family, host, HOST_BITS).addr;
                hosts += prefix_has(&n->prefix, &src);
                senders += prefix_has(&n->prefix, &src) && sends_encrypted(&src);
            }
            const enum protection some = senders == hosts ? PROTECTS_ALL_HOSTS : PROTECTS_SOME_HOSTS;
            if (n->protection != (senders == 0 ? PROTECTS_NO_HOST : some))
                fail_msg("round %u: verdict %d, but %u of %u hosts", round, n->protection, senders, hosts);
            seen[n->protection]++;
            any = any || (senders != 0 && n < networks.list + 2);
        }
        assert_int_equal(router_networks_unprotected(&networks), !any);
    }
    for (size_t i = 0; i < PROTECTION_COUNT; i++)
        assert_true(seen[i] > ROUNDS / 10);
}

static void a_host_without_a_lan_is_judged_by_its_own_address(void **state)
{
    (void)state;
    config.lan_count = config.deny_count = routes.count = topology.link_count = topology.address_count = 0;
    attach(LINK_WAN, block(AF_INET, 0, 0));
    check.acl_count = 1;
    for (unsigned host = 0; host < 2; host++) {
        acl[0] = (struct selector){block(AF_INET, host, HOST_BITS), .dst = block(AF_INET, 0, 0)};
        router_networks_find(&check, &routes, &networks);
        assert_int_equal(router_networks_unprotected(&networks), host != 0);
    }
}

static struct prefix net(const char *text)
{
    struct prefix prefix;
    assert_ok(prefix_parse(&prefix, text));
    return prefix;
}

static void permit(const char *src, const char *dst)
{
    acl[check.acl_count++] = (struct selector){net(src), .dst = net(dst)};
}

static int clear_router(void **state)
{
    (void)state;
    check.acl_count = config.deny_count = routes.count = topology.link_count = topology.address_count = 0;
    config.lan_count = 1;
    return 0;
}

static const struct local_networks *found(void)
{
    router_networks_find(&check, &routes, &networks);
    return &networks;
}

static void multicast_counts_only_if_the_acl_has_nothing_else(void **state)
{
    (void)state;
    attach(LINK_LAN, net("192.168.14.0/24"));
    attach(LINK_LAN, net("fd00:14::/64"));
    permit("0.0.0.0/0", "239.0.0.0/8");
    permit("::/0", "ff3e::/16");
    assert_false(router_networks_unprotected(found()));
    permit("10.50.0.0/16", "10.50.0.0/16");
    assert_true(router_networks_unprotected(found()));
    permit("192.168.0.0/16", "0.0.0.0/0");
    assert_false(router_networks_unprotected(found()));
}

static void the_routers_addresses_count_only_if_the_acl_has_only_tunnels(void **state)
{
    (void)state;
    static const char *const sources[] = {"10.50.0.0/16", "192.168.14.0/32"};
    attach(LINK_LAN, net("192.168.14.0/24"));
    attach(LINK_STUB, net("10.50.0.2/32"));
    topology.links[1].loopback = true;
    for (size_t i = 0; i < ARRAY_LEN(sources); i++) {
        check.acl_count = 0;
        permit(sources[i], "0.0.0.0/0");
        assert_true(router_networks_unprotected(found()));
        acl[0].protocol = IPPROTO_GRE;
        assert_false(router_networks_unprotected(found()));
    }
}

static void one_protected_route_is_found_among_many(void **state)
{
    (void)state;
    attach(LINK_LAN, net("172.20.0.0/24"));
    permit("192.168.0.0/16", "192.168.0.0/16");
    for (size_t count = 1; count <= TOPOLOGY_LAN_ROUTE_MAX; count *= 2) {
        for (size_t i = 0; i < count; i++)
            routes.networks[i] = (struct prefix){addr_v4(10, (uint8_t)(i >> 8), (uint8_t)i, 0), 24};
        routes.count = count;
        routes.incomplete = count == TOPOLOGY_LAN_ROUTE_MAX;
        assert_true(router_networks_unprotected(found()));
        assert_int_equal(networks.incomplete, routes.incomplete);
        routes.networks[count - 1] = net("192.168.0.0/16"); /* A summary may include the other sites. */
        assert_false(router_networks_unprotected(found()));
    }
    routes.incomplete = false;
}

/* Each of two LANs is up or down, and has no protected network, a connected one, or one behind a router. */
static void a_lan_is_down_if_no_protected_network_is_reachable(void **state)
{
    for (unsigned set = 0; set < 6 * 6; set++) {
        bool exists = false, reachable = false;
        clear_router(state);
        permit("192.168.0.0/16", "192.168.0.0/16");
        for (unsigned i = 0, kind = set % 6; i < 2; i++, kind = set / 6) {
            attach(LINK_LAN, net(kind / 2 == 1 ? "192.168.14.0/24" : "172.20.0.0/24"));
            topology.links[i].running = kind % 2 != 0;
            routes.networks[routes.count] = net("192.168.15.0/24");
            routes.indexes[routes.count] = topology.links[i].index;
            routes.count += kind / 2 == 2;
            exists = exists || kind >= 2;
            reachable = reachable || (kind >= 2 && topology.links[i].running);
        }
        assert_string_equal(found()->down_lan, exists && !reachable ? "lan" : "");
        assert_string_equal(networks.empty_lan, "");
    }
}

static void a_lan_without_an_address_needs_another_way_to_its_hosts(void **state)
{
    (void)state;
    permit("192.168.0.0/16", "192.168.0.0/16");
    attach(LINK_STUB, net("172.17.0.0/16"));
    attach(LINK_LAN, net("192.168.14.0/24"));
    topology.address_count--;
    assert_string_equal(found()->empty_lan, "lan");
    routes = (struct lan_routes){1, {net("192.168.14.0/24")}, .indexes = {2}}; /* unnumbered */
    assert_string_equal(found()->empty_lan, "");
    routes.count = 0;
    topology.addresses[0].network = net("192.168.14.0/24"); /* a port of an unlisted bridge */
    assert_string_equal(found()->empty_lan, "");
    topology.address_count = 0;
    routes.has_macvlan = true; /* a VRRP standby */
    assert_string_equal(found()->empty_lan, "");
}

static struct site described(void)
{
    struct site site = {0};
    router_site_describe(&check, found(), &site);
    return site;
}

static void assert_probes_from(const char *address, unsigned bits)
{
    char text[ADDR_TEXT_MAX];
    const struct site site = described();
    assert_string_equal(addr_format(&site.addresses[0].addr, text), address);
    assert_int_equal(site.addresses[0].bits, bits);
}

static void probes_use_a_stable_address_on_the_largest_protected_lan(void **state)
{
    (void)state;
    permit("192.168.0.0/16", "192.168.0.0/16");
    attach(LINK_WAN, net("192.168.0.0/22"));
    config.lan_count = 0;
    assert_probes_from("192.168.0.0", 32);
    config.lan_count = 1;
    attach(LINK_LAN, net("10.0.0.0/8"));
    assert_probes_from("none", 0);
    attach(LINK_LAN, net("192.168.8.0/30"));
    attach(LINK_LAN, net("192.168.15.0/24"));
    attach(LINK_LAN, net("192.168.14.0/24"));
    attach(LINK_LAN, net("192.168.14.0/24"));
    topology.addresses[4].secondary = true;
    topology.addresses[5].local = addr_v4(192, 168, 14, 2);
    assert_probes_from("192.168.14.2", 24);
    topology.addresses[5].spans_sites = true;
    assert_probes_from("192.168.14.2", 32);
    topology.links[5].running = false;
    assert_probes_from("192.168.15.0", 24);
}

static struct topology_address *attach_loopback(const char *name, const char *address)
{
    attach(LINK_STUB, net(address));
    struct topology_link *link = &topology.links[topology.link_count - 1];
    link->loopback = true;
    snprintf(link->name, sizeof(link->name), "%s", name);
    return &topology.addresses[topology.address_count - 1];
}

/* Checks the source of the router's own traffic for the first entry of the ACL too. */
static void assert_site_address(const char *address, unsigned bits)
{
    char text[ADDR_TEXT_MAX];
    static struct policy_list rules;
    rules.count = 0;
    for (size_t i = 0; i < check.acl_count; i++)
        policy_list_add(&rules, &(struct policy_entry){acl[i], POLICY_PROTECT, POLICY_OF_GROUP,
                                                       .paths = POLICY_ANY_PATH});
    assert_probes_from(address, bits);
    assert_string_equal(addr_format(own_traffic_source(&rules, 0, &topology), text), address);
}

static void a_loopback_is_used_only_without_a_lan_that_has_hosts(void **state)
{
    (void)state;
    permit("10.0.0.0/8", "10.0.0.0/8");
    attach(LINK_LAN, net("10.9.0.0/30"));
    assert_site_address("10.9.0.0", 30);
    attach_loopback("dummy0", "10.53.0.53/32");
    assert_site_address("10.53.0.53", 32);
    attach_loopback("lo", "10.255.0.1/32");
    assert_site_address("10.255.0.1", 32);
    struct topology_address *agents = attach_loopback("dummy1", "10.254.0.1/32");
    agents->is_agents_loopback = true;
    assert_site_address("10.254.0.1", 32);
    attach(LINK_LAN, net("192.168.1.0/24")); /* outside the ACL */
    assert_site_address("10.254.0.1", 32);
    attach(LINK_LAN, net("10.1.0.0/24"));
    assert_site_address("10.1.0.0", 24);

    struct topology_address *written = &topology.addresses[topology.address_count - 1];
    written->is_configured = true;
    attach(LINK_LAN, net("10.2.0.0/16"));
    assert_site_address("10.1.0.0", 24);
    topology.links[written->link].running = false;
    assert_site_address("10.2.0.0", 16);

    agents->is_configured = true;
    assert_site_address("10.254.0.1", 32);
    config.site_address[0] = (struct site_address){agents->local, 30};
    assert_site_address("10.254.0.1", 30);
}

static void a_loopback_is_used_only_if_the_acl_lets_it_reach_the_other_sites(void **state)
{
    (void)state;
    attach(LINK_LAN, net("192.168.1.0/30"));
    attach_loopback("lo", "10.255.0.1/32");
    acl[0] = (struct selector){net("192.168.0.0/16"), .dst = net("192.168.0.0/16")};
    acl[1] = (struct selector){net("10.255.0.0/16"), .dst = net("10.99.0.0/24")};
    check.acl_count = 2;
    assert_site_address("192.168.1.0", 30);
    acl[1].dst = acl[0].dst;
    assert_site_address("10.255.0.1", 32);
    config.deny[0] = (struct selector){net("10.255.0.1/32"), net("10.255.0.2/32"), .deny = true};
    config.deny_count = 1;
    assert_probes_from("192.168.1.0", 30);
    config.deny_count = 0;
}

static void a_full_report_keeps_connected_and_cleartext_networks_in_any_order(void **state)
{
    (void)state;
    enum { ROUTES = 100 };
    struct site sites[2];
    struct site_network network;
    permit("10.0.0.0/8", "10.0.0.0/8");
    attach(LINK_LAN, net("10.200.0.0/24"));
    routes.count = ROUTES;
    for (size_t reversed = 0; reversed < 2; reversed++) {
        for (int i = 0; i < ROUTES; i++)
            routes.networks[reversed ? ROUTES - 1 - i : i] =
                (struct prefix){addr_v4(i == 0 ? 172 : 10, 16, (uint8_t)i, 0), 24};
        sites[reversed] = described();
    }
    assert_true(site_equal(&sites[0], &sites[1]));
    assert_int_equal(sites[0].omitted, 1 + ROUTES - 48);
    assert_true(site_find_network(&sites[0], &topology.addresses[0].local, &network));
    assert_int_equal(network.protection, SITE_ENCRYPTED);
    assert_true(site_find_network(&sites[0], &routes.networks[ROUTES - 1].addr, &network));
    assert_int_equal(network.protection, SITE_CLEARTEXT);
}

int main(void)
{
    static struct rng_seeded seeded;
    rng = rng_seeded_init(&seeded, 1);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_network_is_protected_if_its_hosts_can_send_encrypted_packets),
        cmocka_unit_test(a_host_without_a_lan_is_judged_by_its_own_address),
        cmocka_unit_test_setup(multicast_counts_only_if_the_acl_has_nothing_else, clear_router),
        cmocka_unit_test_setup(the_routers_addresses_count_only_if_the_acl_has_only_tunnels, clear_router),
        cmocka_unit_test_setup(one_protected_route_is_found_among_many, clear_router),
        cmocka_unit_test_setup(a_lan_is_down_if_no_protected_network_is_reachable, clear_router),
        cmocka_unit_test_setup(a_lan_without_an_address_needs_another_way_to_its_hosts, clear_router),
        cmocka_unit_test_setup(probes_use_a_stable_address_on_the_largest_protected_lan, clear_router),
        cmocka_unit_test_setup(a_loopback_is_used_only_without_a_lan_that_has_hosts, clear_router),
        cmocka_unit_test_setup(a_loopback_is_used_only_if_the_acl_lets_it_reach_the_other_sites,
                               clear_router),
        cmocka_unit_test_setup(a_full_report_keeps_connected_and_cleartext_networks_in_any_order,
                               clear_router),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
