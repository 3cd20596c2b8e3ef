/* What this machine itself sends to the group, where the configuration leaves it to the routes: who lacks one is told. */
#include <sched.h>
#include <stdlib.h>

#include "gm-agent/site/router.h"

#include "tests/unit/gm-agent/snapshot.h"

static const char *target(const char *range, const char *lan)
{
    static char text[ADDR_TEXT_MAX];
    static struct topology topology = {.address_count = 1};
    struct prefix prefix;
    struct addr out;
    assert_ok(prefix_parse(&prefix, range));
    assert_ok(prefix_parse(&topology.addresses[0].network, lan));
    return router_own_target(&prefix, &topology, &out) ? addr_format(&out, text) : "none";
}

/* Only there the range's route decides. */
static void an_address_behind_other_routers_is_asked_about(void **state)
{
    (void)state;
    assert_string_equal(target("192.168.0.0/16", "192.168.13.0/24"), "192.168.0.0");
    assert_string_equal(target("192.168.0.0/16", "192.168.0.0/24"), "192.168.255.255");
    assert_string_equal(target("10.9.0.0/20", "10.9.0.0/24"), "10.9.15.255");
    assert_string_equal(target("192.168.13.0/24", "192.168.0.0/16"), "none");
}

static struct router_report look(void)
{
    static const struct gm_config config = {
        .datapath = {.wan = "wan0", .tun = "gdoi0", .lan = {"lan0"}, .lan_count = 1, .own_by_routes = true}};
    struct selector entry = {0};
    struct router_report report = {0};
    assert_ok(prefix_parse(&entry.src, "192.168.0.0/16"));
    assert_ok(prefix_parse(&entry.dst, "192.168.0.0/16"));
    router_look_own(
        &(struct router_check){&config.datapath, snapshot(&config.datapath), &entry, 1, .out = &report});
    return report;
}

static void ip(const char *commands)
{
    if (system(commands) != 0)
        fail_msg("failed: %s", commands);
}

static void a_range_without_its_route_is_named(void **state)
{
    (void)state;
    if (unshare(CLONE_NEWNET) != 0 || system("ip link set lo down") != 0)
        skip(); /* no privileges */
    ip("ip link add wan0 type veth peer name there && ip link add lan0 type veth peer name host &&"
       "ip addr add 10.1.13.2/24 dev wan0 && ip addr add 192.168.13.1/24 dev lan0 &&"
       "for d in wan0 there lan0 host; do ip link set dev $d up; done && ip route add default via 10.1.13.1");
    const struct router_report without = look();
    assert_int_equal(without.count, 1);
    assert_string_equal(without.lines[0],
                        "locally originated traffic to 192.168.0.0/16 leaves from 10.1.13.2, in "
                        "cleartext: ip route replace 192.168.0.0/16 via GATEWAY src 192.168.13.1");
    ip("ip route add 192.168.0.0/16 via 10.1.13.1 src 192.168.13.1");
    assert_int_equal(look().count, 0);
    ip("ip addr del 192.168.13.1/24 dev lan0 && ip addr add 192.168.13.1/24 dev lan0"); /* takes the route along */
    assert_int_equal(look().count, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_address_behind_other_routers_is_asked_about),
        cmocka_unit_test(a_range_without_its_route_is_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
