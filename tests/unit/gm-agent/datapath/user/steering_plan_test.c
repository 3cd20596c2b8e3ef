/* Policy rules of a policy: which, how many, in which tables. */
#include <stdio.h>
#include <string.h>

#include "gm-agent/datapath/policy_build.h"
#include "gm-agent/datapath/user/steering_plan.h"
#include "tests/lib/test.h"

static struct route_rule rules[STEERING_RULE_MAX];
static struct gm_datapath_config config = {.wan = "wan0", .tun = "gdoi0"};
static struct topology topology;

static size_t plan(const struct selector *acl, size_t count)
{
    static struct policy_list list;
    const struct datapath_state state = {.selectors = acl, .selector_count = count};
    const struct steering_input input = {.config = &config, .topology = &topology, .rules = &list};
    policy_build(&list, &state, &config);
    assert_ok(steering_plan_rules(&input, acl->src.addr.family, &(struct rule_list){0}, rules, &count));
    return count;
}

static struct selector selector(const char *src, const char *dst, uint8_t protocol, uint16_t port)
{
    struct selector s = {.protocol = protocol, .dst_port = port};
    assert_ok(prefix_parse(&s.src, src));
    assert_ok(prefix_parse(&s.dst, dst));
    return s;
}

static void multicast_is_left_to_multicast_routes(void **state)
{
    (void)state;
    const struct selector entry = selector("10.0.0.0/8", "239.0.0.0/8", 0, 0);
    assert_int_equal(plan(&entry, 1), 0);
}

static void each_lan_adds_one_rule_to_the_largest_policy(void **state)
{
    (void)state;
    static struct selector acl[POLICY_SELECTOR_MAX];
    for (size_t i = 0; i < ARRAY_LEN(acl); i++) {
        acl[i] = selector("0.0.0.0/0", "10.0.0.0/16", 0, 0);
        acl[i].dst.addr.bytes[1] = (uint8_t)i;
    }
    size_t without = plan(acl, ARRAY_LEN(acl));
    for (; config.lan_count < GM_LAN_MAX; config.lan_count++)
        snprintf(config.lan[config.lan_count], GM_DEVICE_MAX, "vlan%u", (unsigned)config.lan_count);
    assert_int_equal(plan(acl, ARRAY_LEN(acl)), without + GM_LAN_MAX);
}

static bool follows_lan_default(void)
{
    const struct selector entry = selector("0.0.0.0/0", "0.0.0.0/0", 0, 0);
    bool follows = false;
    for (size_t i = 0, count = plan(&entry, 1); i < count; i++)
        follows = follows || (rules[i].action == ROUTE_RULE_INSIDE && rules[i].follows_default);
    return follows;
}

static void a_default_route_through_a_lan_is_followed_only_while_no_uplink_has_a_route(void **state)
{
    (void)state;
    topology.link_count = 1;
    topology.links[0] = (struct topology_link){.name = "wan0", .role = LINK_WAN, .running = true};
    assert_false(follows_lan_default());
    topology.lan_has_default[0] = true;
    assert_true(follows_lan_default());
    topology.links[0].has_route[0] = true;
    assert_false(follows_lan_default());
    topology.links[0].running = false;
    assert_true(follows_lan_default());
    memset(&topology, 0, sizeof(topology));
}

static void tables_are_the_same_after_a_restart_and_others_for_another_device(void **state)
{
    (void)state;
    assert_int_equal(steer_first_table("gdoi0"), steer_first_table("gdoi0"));
    assert_int_not_equal(steer_first_table("gdoi0"), steer_first_table("gdoi1"));
    assert_int_equal(steer_first_table("gdoi0") & 3, 0);
    assert_true(steer_first_table("gdoi0") > 255); /* not one of the kernel's own */
}

static void policies_that_the_back_end_cannot_do_are_named(void **state)
{
    (void)state;
    const char *why = NULL;
    static struct group_policy p;
    p.selectors[p.selector_count++] = selector("10.1.0.0/16", "10.2.0.0/16", 0, 0);
    p.teks[p.tek_count++].suite = (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE};
    assert_ok(datapath_user_check(&p, &why));
    p.teks[0].suite = (struct esp_suite){ESP_3DES, 0, AUTH_HMAC_SHA1};
    assert_err(datapath_user_check(&p, &why), E_UNSUPPORTED);
    assert_non_null(strstr(why, "transform"));
    p.tek_count = 0;
    p.selectors[p.selector_count++] = selector("2001:db8:1::/48", "2001:db8:2::/48", 0, 0);
    assert_ok(datapath_user_check(&p, &why));
    p.selectors[1] = selector("2001:db8:1::/48", "ff05::/16", 0, 0);
    assert_err(datapath_user_check(&p, &why), E_UNSUPPORTED);
    assert_non_null(strstr(why, "IPv6 multicast"));
    p.selectors[1] = selector("10.1.0.0/16", "239.0.0.0/8", 0, 0);
    assert_ok(datapath_user_check(&p, &why));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(multicast_is_left_to_multicast_routes),
        cmocka_unit_test(each_lan_adds_one_rule_to_the_largest_policy),
        cmocka_unit_test(a_default_route_through_a_lan_is_followed_only_while_no_uplink_has_a_route),
        cmocka_unit_test(tables_are_the_same_after_a_restart_and_others_for_another_device),
        cmocka_unit_test(policies_that_the_back_end_cannot_do_are_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
