/* What the machine itself sends, and what stays inside: which rules and routes lead it. */
#include "gm-agent/datapath/kernel/local_source.h"
#include "tests/lib/with_rules.h"

#include <linux/rtnetlink.h>
#include <stdio.h>
#include <string.h>

#include "gm-agent/datapath/packet/ip_packet.h"
#include "tests/lib/test.h"

static struct route_rule rules[LOCAL_SOURCE_RULE_MAX];
static struct table_route routes[LOCAL_SOURCE_ROUTE_MAX];

static struct prefix prefix(const char *text)
{
    struct prefix out;
    assert_ok(prefix_parse(&out, text));
    return out;
}

static struct selector selector(const char *src, const char *dst, bool deny)
{
    return (struct selector){.src = prefix(src), .dst = prefix(dst), .deny = deny};
}

static struct topology topology;

static void add_link(const char *net, const char *own, enum link_role role)
{
    struct topology_address *address = &topology.addresses[topology.address_count++];
    *address = (struct topology_address){.network = prefix(net), .link = (uint32_t)topology.link_count};
    assert_ok(addr_parse(&address->local, own));
    topology.links[topology.link_count++] = (struct topology_link){.role = role, .up = true};
}

static const struct gm_datapath_config config = {
    .wan = "wan0", .tun = "gdoi0", .lan = {"lan0"}, .lan_count = 1};

static struct local_source branch(void)
{
    struct local_source way = {.config = &config, .family = AF_INET, .table = 100, .device = 7};
    topology.link_count = topology.address_count = 0;
    add_link("10.1.13.0/24", "10.1.13.2", LINK_WAN);
    add_link("10.2.13.0/24", "10.2.13.1", LINK_LAN);
    add_link("10.3.13.0/24", "10.3.13.1", LINK_STUB);
    return way;
}

/* The kernel's reading: the first rule, by priority, that has the packet and leads to something. */
static const struct route_rule *decides(size_t count, const char *iif, const char *src, const char *dst,
                                        bool inside)
{
    struct addr from, to;
    assert_ok(addr_parse(&from, src));
    assert_ok(addr_parse(&to, dst));
    const struct route_rule *best = NULL;
    uint32_t least = 0;
    for (;;) {
        best = NULL;
        for (size_t i = 0; i < count; i++) {
            const struct route_rule *rule = &rules[i];
            bool has = strcmp(rule->iif, iif) == 0 &&
                       (rule->src.bits == 0 || prefix_has(&rule->src, &from)) &&
                       (rule->dst.bits == 0 || prefix_has(&rule->dst, &to));
            if (has != rule->invert && rule->priority >= least &&
                (best == NULL || rule->priority < best->priority))
                best = rule;
        }
        if (best == NULL || best->action == ROUTE_RULE_LOOKUP ||
            (best->action == ROUTE_RULE_INSIDE && inside))
            return best;
        least = best->action == ROUTE_RULE_JUMP ? best->to : best->priority + 1;
    }
}

static void the_machine_s_packets_go_the_group_s_way(void **state)
{
    (void)state;
    struct local_source way = branch();
    struct selector s = selector("10.0.0.0/8", "10.0.0.0/8", false);
    struct datapath_state wanted = {.topology = &topology, .selectors = &s, .selector_count = 1};
    size_t count = local_source_rules(&way, with_rules(&wanted), rules);
    assert_int_equal(decides(count, "lo", "0.0.0.0", "10.9.0.1", false)->table, 100);
    assert_null(decides(count, "lo", "10.1.13.2", "10.9.0.1", false)); /* it is managed there */
    assert_null(decides(count, "lo", "0.0.0.0", "198.51.100.1", false));
    assert_null(decides(count, "lan0", "10.2.13.10", "10.9.0.1", false));
}

static void inside_routes_come_first(void **state)
{
    (void)state;
    struct local_source way = branch();
    struct selector s = selector("10.0.0.0/8", "10.0.0.0/8", false);
    struct datapath_state wanted = {.topology = &topology, .selectors = &s, .selector_count = 1};
    size_t count = local_source_rules(&way, with_rules(&wanted), rules);
    static const char *const senders[][2] = {{"lo", "0.0.0.0"}};
    for (size_t i = 0; i < ARRAY_LEN(senders); i++) {
        const struct route_rule *rule = decides(count, senders[i][0], senders[i][1], "10.99.0.1", true);
        assert_non_null(rule);
        assert_int_equal(rule->action, ROUTE_RULE_INSIDE);
        assert_int_equal(rule->table, RT_TABLE_MAIN);
    }
}

static void the_stored_acl_applies_unless_receive_only(void **state)
{
    (void)state;
    struct local_source way = branch();
    struct selector s = selector("0.0.0.0/0", "0.0.0.0/0", false);
    struct datapath_state wanted = {
        .topology = &topology, .selectors = &s, .selector_count = 1, .closed = true};
    size_t count = local_source_rules(&way, with_rules(&wanted), rules);
    assert_int_equal(decides(count, "lo", "0.0.0.0", "10.9.0.1", false)->table, 100);
    wanted.direction = DATAPATH_RECEIVE_ONLY;
    assert_null(
        decides(local_source_rules(&way, with_rules(&wanted), rules), "lo", "0.0.0.0", "10.9.0.1", true));
}

/* Each rule of it, whichever, would slow down all packets (local_source.h). */
static void where_routes_name_the_source_there_is_no_rule(void **state)
{
    (void)state;
    struct local_source way = branch();
    struct gm_datapath_config by_routes = config;
    struct selector s = selector("10.0.0.0/8", "10.0.0.0/8", false);
    struct datapath_state wanted = {.topology = &topology, .selectors = &s, .selector_count = 1};
    assert_int_equal(local_source_rules(&way, with_rules(&wanted), rules), 2);
    way.config = &by_routes;
    by_routes.own_by_routes = true;
    assert_int_equal(local_source_rules(&way, with_rules(&wanted), rules), 0);
    assert_int_equal(local_source_routes(&way, with_rules(&wanted), routes), 0);
}

static const struct table_route *route_to(size_t count, const char *text)
{
    struct addr to;
    const struct table_route *best = NULL;
    assert_ok(addr_parse(&to, text));
    for (size_t i = 0; i < count; i++)
        if ((routes[i].dst.bits == 0 || prefix_has(&routes[i].dst, &to)) &&
            (best == NULL || routes[i].dst.bits > best->dst.bits))
            best = &routes[i];
    return best;
}

static void what_has_no_source_gets_that_of_a_lan(void **state)
{
    (void)state;
    struct local_source way = branch();
    struct selector s = selector("10.0.0.0/8", "10.0.0.0/8", false);
    struct datapath_state wanted = {.topology = &topology, .selectors = &s, .selector_count = 1};
    struct addr lan;
    assert_ok(addr_parse(&lan, "10.2.13.1"));
    size_t count = local_source_routes(&way, with_rules(&wanted), routes);
    assert_true(route_to(count, "10.9.0.1")->type == RTN_UNICAST);
    assert_true(addr_equal(&route_to(count, "10.9.0.1")->source, &lan));
    assert_false(route_to(count, "10.1.13.1")->type == RTN_UNICAST); /* the provider's router */
    assert_false(route_to(count, "10.3.13.9")->type == RTN_UNICAST);
    assert_null(route_to(count, "198.51.100.1"));
    /* No LAN lies in the policy: the kernel chooses as ever. */
    s.src = prefix("10.77.0.0/16");
    assert_null(
        decides(local_source_rules(&way, with_rules(&wanted), rules), "lo", "0.0.0.0", "10.9.0.1", true));
}

static void what_is_denied_first_goes_as_ever(void **state)
{
    (void)state;
    struct local_source way = branch();
    struct selector s[4] = {
        selector("10.0.0.0/8", "10.1.11.0/24", true), selector("10.0.0.0/8", "10.4.0.0/16", false),
        selector("10.0.0.0/8", "10.4.4.0/24", true), selector("10.0.0.0/8", "10.0.0.0/8", false)};
    struct selector local = selector("0.0.0.0/0", "10.5.0.0/16", false);
    struct datapath_state wanted = {
        .topology = &topology, .selectors = s, .selector_count = 4, .denies = &local, .deny_count = 1};
    size_t count = local_source_routes(&way, with_rules(&wanted), routes);
    assert_false(route_to(count, "10.1.11.2")->type == RTN_UNICAST);
    assert_true(route_to(count, "10.4.4.1")->type == RTN_UNICAST); /* a permit came before */
    assert_false(route_to(count, "10.5.0.1")->type == RTN_UNICAST);
    assert_true(route_to(count, "10.6.0.1")->type == RTN_UNICAST);
}

static void a_deny_entry_for_another_lan_does_not_apply(void **state)
{
    (void)state;
    struct local_source way = branch();
    struct selector s[] = {selector("10.3.13.0/24", "10.0.0.0/8", true),
                           selector("10.0.0.0/8", "10.0.0.0/8", false)};
    struct datapath_state wanted = {.topology = &topology, .selectors = s, .selector_count = 2};
    topology.links[2].running = topology.links[2].holds_guests = true;
    for (size_t guest = 1; guest <= 2; guest++) {
        s[0].src = topology.addresses[guest].network;
        size_t count = local_source_routes(&way, with_rules(&wanted), routes);
        assert_true(addr_equal(&route_to(count, "10.9.0.1")->source, &topology.addresses[3 - guest].local));
    }
}

static void the_largest_policy_fits(void **state)
{
    (void)state;
    static struct selector s[POLICY_SELECTOR_MAX];
    struct local_source way = branch();
    for (size_t i = 0; i < POLICY_SELECTOR_MAX; i++) {
        s[i] = selector("0.0.0.0/0", "0.0.0.0/0", false);
        s[i].dst = (struct prefix){.addr = addr_v4(10, (uint8_t)i, 0, 0), .bits = 16};
    }
    struct datapath_state wanted = {
        .topology = &topology, .selectors = s, .selector_count = POLICY_SELECTOR_MAX};
    assert_int_equal(local_source_rules(&way, with_rules(&wanted), rules), 2);
    s[0].protocol = IPPROTO_TCP;
    size_t count = local_source_rules(&way, with_rules(&wanted), rules);
    assert_true(count < LOCAL_SOURCE_RULE_MAX);
    char last[32];
    snprintf(last, sizeof(last), "10.%d.0.1", POLICY_SELECTOR_MAX - 1);
    assert_int_equal(decides(count, "lo", "0.0.0.0", last, false)->table, 100);
}

static void key_server_traffic_keeps_its_source(void **state)
{
    (void)state;
    struct local_source way = branch();
    struct selector s = selector("0.0.0.0/0", "0.0.0.0/0", false),
                    server = selector("0.0.0.0/0", "10.9.0.2", false);
    const struct policy_entry exempt = {server, POLICY_CLEAR, POLICY_OF_KEY_SERVER, .paths = POLICY_ANY_PATH};
    struct datapath_state wanted = {
        .topology = &topology, .selectors = &s, .selector_count = 1, .control = &exempt, .control_count = 1};
    size_t count = local_source_rules(&way, with_rules(&wanted), rules);
    assert_null(decides(count, "lo", "0.0.0.0", "10.9.0.2", false));
    assert_non_null(decides(count, "lo", "0.0.0.0", "10.9.0.3", false));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_machine_s_packets_go_the_group_s_way),
        cmocka_unit_test(inside_routes_come_first),
        cmocka_unit_test(the_stored_acl_applies_unless_receive_only),
        cmocka_unit_test(where_routes_name_the_source_there_is_no_rule),
        cmocka_unit_test(what_has_no_source_gets_that_of_a_lan),
        cmocka_unit_test(what_is_denied_first_goes_as_ever),
        cmocka_unit_test(a_deny_entry_for_another_lan_does_not_apply),
        cmocka_unit_test(the_largest_policy_fits),
        cmocka_unit_test(key_server_traffic_keeps_its_source),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
