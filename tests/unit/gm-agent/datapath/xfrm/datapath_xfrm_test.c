/* The XFRM back end on the real kernel, in a network namespace of this process: policies and rules are really
 * there, change at once and go away again. ESP itself is not needed for that; where the kernel has none, keys
 * are refused and protected traffic is dropped. Skipped without the privileges. */
#include <arpa/inet.h>

#include "base/ignore.h"
#include "gm-agent/datapath/xfrm/xfrm_stat.h"
#include "tests/unit/gm-agent/datapath/xfrm/xfrm_kernel.h"

static void without_keys_the_selectors_drop(void **state)
{
    (void)state;
    no_keys();
    open_it();
    apply_ok();
    assert_true(
        has("ip xfrm policy list dir out", "src 10.0.0.0/8 dst 10.0.0.0/8 dev wan \n\tdir out action block"));
    assert_true(has("ip xfrm policy list dir fwd", "level use"));
    assert_true(has("ip route show 100.127.0.1", "dev wan"));
    assert_true(has("ip neigh show dev wan", "100.127.0.1"));
}

/* nft(8) reads back what it could not have written. */
static void the_rules_are_as_meant(void **state)
{
    static const char *const rules[] = {
        "iifname \"wan\" iifname != \"-\" # quorate\" esp spi @spis ip daddr set 100.64.1.1 notrack accept",
        "ip daddr 100.127.0.1 ip protocol esp goto mapped",
        "@nh,96,64 set meta priority",
        "meta priority set ip saddr meta mark set ip daddr",
        "type route hook output priority -450",
        "tcp option maxseg size set",
    };
    (void)state;
    no_keys();
    open_it();
    apply_ok();
    run("nft list ruleset");
    for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++)
        if (strstr(output, rules[i]) == NULL)
            fail_msg("not found: %s\nin:\n%s", rules[i], output);
}

/* As a router does that saves its firewall: with a file that nft refuses it would start without one. */
static void saved_rules_can_be_loaded(void **state)
{
    (void)state;
    const char *why;
    f.state.sid_bits = 8;
    f.selectors[f.state.selector_count++] = fixture_selector("fd00::/16", "fd00::/16");
    f.selectors[f.state.selector_count++] = fixture_selector("0.0.0.0/0", "0.0.0.0/0");
    run("ip rule add iif lan ipproto udp dport 5000-5010 lookup 100; ip -6 rule add iif lan lookup 100");
    open_it();
    IGNORE(apply(&why)); /* the rules are installed even if the kernel has no ESP */
    assert_true(has("nft list table ip6 quorate_gdoi0", "goto decrypted"));
    run("nft list ruleset 2>&1 > /run/quorate-saved-$PPID; unshare -n nft -c -f /run/quorate-saved-$PPID "
        "2>&1 | "
        "grep -A3 -m4 Error; rm /run/quorate-saved-$PPID");
    assert_string_equal(output, "");
}

static void what_the_group_denies_passes_in_its_place(void **state)
{
    (void)state;
    f.selectors[1] = f.selectors[0];
    f.selectors[0].deny = true;
    f.selectors[0].protocol = IPPROTO_TCP;
    f.selectors[0].dst_port = 179;
    f.state.selector_count = 2;
    no_keys();
    open_it();
    apply_ok();
    assert_true(has("ip xfrm policy list dir out",
                    "src 10.0.0.0/8 dst 10.0.0.0/8 proto tcp dport 179 dev wan \n\tdir out priority"));
}

static size_t count_policies(const char *text)
{
    size_t count = 0;
    run("ip xfrm policy list dir out");
    for (const char *at = output; (at = strstr(at, text)) != NULL; at++)
        count++;
    return count;
}

static bool kernel_uses_second_list(void)
{
    struct xfrm_host host;
    struct xfrm_kernel kernel = {0};
    const char *why;
    bool second = false;
    assert_ok(xfrm_host_init(&host, &config, &why));
    assert_ok(xfrm_host_read_site(&host, snapshot(&config), &host.site, &why));
    assert_ok(xfrm_kernel_read(&kernel, &host));
    for (size_t i = 0; i < kernel.policy_count; i++)
        second = second || kernel.policies[i].second;
    xfrm_kernel_close(&kernel);
    xfrm_host_close(&host);
    return second;
}

/* The kernel has room for both lists, tells them apart, and is left with one. */
static void a_changed_list_with_exceptions_takes_the_other_place(void **state)
{
    (void)state;
    f.selectors[1] = f.selectors[0];
    f.selectors[0].deny = true;
    f.selectors[0].protocol = IPPROTO_ICMP;
    f.state.selector_count = 2;
    no_keys();
    open_it();
    for (unsigned round = 0; round < 4; round++) {
        apply_ok();
        assert_int_equal(kernel_uses_second_list(), round % 2);
        assert_int_equal(count_policies("src "), 3);
        assert_int_equal(count_policies("proto icmp"), round % 2 == 0);
        apply_ok(); /* the same again changes nothing */
        assert_int_equal(kernel_uses_second_list(), round % 2);
        f.selectors[0].protocol = round % 2 == 0 ? IPPROTO_GRE : IPPROTO_ICMP;
    }
    dp->ops->close(dp);
    dp = NULL;
    assert_string_equal(run("ip xfrm policy"), "");
}

static void all_is_gone_after_the_end(void **state)
{
    (void)state;
    no_keys();
    open_it();
    apply_ok();
    dp->ops->close(dp);
    dp = NULL;
    assert_string_equal(
        run("ip xfrm policy; ip xfrm state; nft list ruleset; ip route show 100.127.0.1; ip neigh"), "");
}

static void if_asked_to_it_leaves_all_in_force(void **state)
{
    (void)state;
    no_keys();
    open_it();
    apply_ok();
    dp->keep = true;
    dp->ops->close(dp);
    dp = NULL;
    assert_true(has("ip xfrm policy list dir out", "action block"));
    assert_true(has("nft list ruleset", "counter name \"no_policy\" drop"));
    open_it(); /* without a policy of its own: what it took over goes with it */
    dp->ops->close(dp);
    dp = NULL;
    assert_string_equal(run("ip xfrm policy; nft list ruleset"), "");
}

/* The policies of a closed member drop packets by requiring an SA that cannot exist. */
static const char unused_spi[] = "spi 0x000000ff";

static void be_closed(void)
{
    no_keys();
    f.state.selector_count = 0;
    f.state.closed = true;
}

/* Takeovers need ESP, so tests/vm/guest/returns.sh and unlisted.sh test them. */
static void policies_without_keys_are_not_taken_over(void **state)
{
    (void)state;
    no_keys();
    open_it();
    apply_ok();
    dp->keep = true;
    dp->ops->close(dp);
    be_closed();
    f.selectors[0] = fixture_selector("172.16.0.0/12", "172.16.0.0/12");
    f.state.selector_count = 1;
    open_it();
    apply_ok();
    assert_false(dp->inherited);
    assert_true(has("ip xfrm policy", "dst 172.16.0.0/12 dev wan \n\tdir out"));
    assert_true(has("ip xfrm policy list dir out", unused_spi));
    assert_false(has("ip xfrm policy", "10.0.0.0/8"));
}

static void a_closed_member_exempts_dns_until_registration(void **state)
{
    (void)state;
    f.selectors[0] = fixture_selector("0.0.0.0/0", "0.0.0.0/0");
    f.state.needs_dns = true;
    no_keys();
    open_it();
    apply_ok();
    const size_t before = count_policies("src "), blocking = count_policies("action block");
    dp->keep = true;
    dp->ops->close(dp);
    be_closed();
    f.state.selectors = f.selectors;
    f.state.selector_count = 1;
    open_it();
    apply_ok();
    apply_ok();
    assert_true(has("ip xfrm policy", "src 100.64.1.1/32 dst 0.0.0.0/0 proto udp dport 53 dev wan"));
    assert_int_equal(count_policies(unused_spi), blocking);
    f.state.closed = false;
    f.state.selector_count = 1;
    apply_ok();
    assert_false(dp->inherited);
    assert_int_equal(count_policies("src "), before);
    assert_false(has("ip xfrm policy; ip rule", "dport 53"));
}

static void other_peoples_entries_stay(void **state)
{
    (void)state;
    run("ip xfrm policy add src 1.0.0.0/8 dst 2.0.0.0/8 dir out action block priority 7; nft add table ip "
        "mine");
    no_keys();
    open_it();
    apply_ok();
    dp->ops->close(dp);
    dp = NULL;
    assert_true(has("ip xfrm policy", "1.0.0.0/8"));
    assert_true(has("nft list ruleset", "table ip mine"));
}

static void a_changed_policy_replaces_the_old_one(void **state)
{
    (void)state;
    no_keys();
    open_it();
    apply_ok();
    f.selectors[0] = fixture_selector("172.16.0.0/12", "172.16.0.0/12");
    apply_ok();
    assert_false(has("ip xfrm policy; nft list ruleset", "10.0.0.0/8"));
    assert_true(has("ip xfrm policy", "172.16.0.0/12"));
    assert_true(has("nft list ruleset", "172.16.0.0/12"));
}

/* As a killed agent leaves it: the next one finds it and changes nothing. */
static void a_restart_takes_over(void **state)
{
    static const char listing[] = "ip -o xfrm policy; nft -a list table ip quorate_gdoi0 | grep ^table";
    char before[OUTPUT_MAX];
    (void)state;
    no_keys();
    snprintf(config.rules_file, sizeof(config.rules_file), "/run/quorate-rules-%d", (int)getpid());
    open_it();
    apply_ok();
    memcpy(before, run(listing), sizeof(before));
    struct datapath *killed = dp;
    open_it();
    apply_ok();
    assert_string_equal(run(listing), before);
    struct datapath *second = dp;
    f.selectors[0] = fixture_selector("172.16.0.0/12", "172.16.0.0/12");
    open_it();
    apply_ok(); /* Other rules do not need another table either. */
    assert_non_null(strstr(run(listing), strstr(before, "table ip")));
    second->keep = true;
    second->ops->close(second);
    assert_true(has("nft list ruleset", "counter name \"no_policy\" drop"));
    killed->ops->close(killed); /* only for its memory; it takes all away, which the other one restores */
    apply_ok();
    assert_true(has("ip xfrm policy; nft list ruleset", "counter name \"no_policy\" drop"));
    assert_int_equal(unlink(config.rules_file), 0);
}

/* Either the kernel has ESP and takes the keys, or it has none and everything protected is dropped. */
static void keys_are_taken_or_traffic_is_dropped(void **state)
{
    const char *why;
    (void)state;
    open_it();
    err_t err = apply(&why);
    if (err == E_OK) {
        assert_true(has("ip xfrm state", "spi 0x00001000"));
        assert_true(has("ip xfrm policy list dir out", "spi 0x00001000"));
    } else {
        assert_err(err, E_UNSUPPORTED);
        assert_non_null(why);
        assert_true(has("ip xfrm policy list dir out", "action block"));
        assert_true(has("nft list ruleset", "counter name \"no_policy\" drop"));
    }
}

static void a_protected_packet_is_dropped_and_counted(void **state)
{
    (void)state;
    no_keys();
    run("ip addr add 10.1.0.1/24 dev lan; ip link set lan_far up; ip route add 10.2.0.0/16 via 100.64.1.254");
    open_it();
    apply_ok();
    assert_int_equal(dp->ops->counters(dp)[DP_NO_KEY].count, 0);
    assert_true(has("ping -c 1 -W 1 -I 10.1.0.1 10.2.0.1 2>&1", " 0 received"));
    assert_true(dp->ops->counters(dp)[DP_NO_KEY].count > 0);
}

static void esp_without_its_addresses_does_not_leave(void **state)
{
    const struct sockaddr_in anchor = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(0x647f0001)};
    (void)state;
    no_keys();
    open_it();
    apply_ok();
    int fd = socket(AF_INET, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_ESP);
    assert_true(fd >= 0);
    IGNORE(sendto(fd, "spi.seq.data", 12, 0, (const struct sockaddr *)&anchor,
                  sizeof(anchor))); /* the kernel may say that it was dropped */
    close(fd);
    assert_int_equal(dp->ops->counters(dp)[DP_SEND_ERROR].count, 1);
}

static void a_missing_device_is_named(void **state)
{
    const char *why = NULL;
    (void)state;
    memcpy(config.wan, "nope", 5);
    assert_err(datapath_open(&config, config.backend, snapshot(&config), &dp, &why), E_NOT_FOUND);
    assert_non_null(strstr(why, "WAN"));
    assert_null(dp);
}

static void counter_mode_without_short_sender_ids_and_ipv6_multicast_are_refused(void **state)
{
    static struct group_policy policy;
    const char *why = NULL;
    (void)state;
    open_it();
    policy.tek_count = 1;
    policy.teks[0].suite = (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE};
    policy.selector_count = 1;
    policy.selectors[0] = fixture_selector("10.0.0.0/8", "10.0.0.0/8");
    assert_err(dp->ops->check(&policy, &why), E_UNSUPPORTED);
    assert_non_null(strstr(why, "AES-GCM"));
    policy.sid_bits = 16;
    assert_err(dp->ops->check(&policy, &why), E_UNSUPPORTED); /* would take too long to draw */
    policy.sid_bits = 12;
    assert_ok(dp->ops->check(&policy, &why));
    policy.teks[0].suite = (struct esp_suite){ESP_AES_CBC, 256, AUTH_HMAC_SHA256};
    assert_ok(dp->ops->check(&policy, &why));
    policy.selectors[0] = fixture_selector("2001:db8::/32", "2001:db8::/32");
    assert_ok(dp->ops->check(&policy, &why));
    policy.selectors[0] = fixture_selector("2001:db8::/32", "ff3e::/16");
    assert_err(dp->ops->check(&policy, &why), E_UNSUPPORTED);
}

static void what_the_kernel_can_do_is_tried_and_leaves_nothing(void **state)
{
    struct datapath_ability abilities[DATAPATH_ABILITY_MAX];
    (void)state;
    open_it();
    size_t count = datapath_abilities(dp, abilities);
    assert_int_equal(count, 23);
    for (size_t i = 0; i < count; i++)
        if (strcmp(abilities[i].name, "nftables") == 0)
            assert_ok(abilities[i].err);
    assert_string_equal(
        run("ip xfrm state; ip xfrm policy; nft list ruleset; ip -o link show gdoi0t 2>/dev/null"), "");
}

static void xfrm_stat_is_summed_by_meaning(void **state)
{
    struct xfrm_stat stat;
    (void)state;
    xfrm_stat_parse(
        &stat,
        "XfrmInError                 \t1\nXfrmInNoPols            \t3\nXfrmInTmplMismatch      \t4\n"
        "XfrmOutPolBlock         \t5\nXfrmOutNoStates 6\nXfrmOutStateSeqError    \t7\nXfrmOutErrorX 9");
    assert_int_equal(stat.in_no_policy, 7);
    assert_int_equal(stat.out_blocked, 11);
    assert_int_equal(stat.out_error, 7);
    xfrm_stat_parse(&stat, "");
    assert_int_equal(stat.in_no_policy, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(without_keys_the_selectors_drop),
        TEST(the_rules_are_as_meant),
        TEST(saved_rules_can_be_loaded),
        TEST(what_the_group_denies_passes_in_its_place),
        TEST(a_changed_list_with_exceptions_takes_the_other_place),
        TEST(all_is_gone_after_the_end),
        TEST(if_asked_to_it_leaves_all_in_force),
        TEST(policies_without_keys_are_not_taken_over),
        TEST(a_closed_member_exempts_dns_until_registration),
        TEST(other_peoples_entries_stay),
        TEST(a_changed_policy_replaces_the_old_one),
        TEST(a_restart_takes_over),
        TEST(keys_are_taken_or_traffic_is_dropped),
        TEST(a_protected_packet_is_dropped_and_counted),
        TEST(esp_without_its_addresses_does_not_leave),
        TEST(a_missing_device_is_named),
        TEST(what_the_kernel_can_do_is_tried_and_leaves_nothing),
        TEST(counter_mode_without_short_sender_ids_and_ipv6_multicast_are_refused),
        cmocka_unit_test(xfrm_stat_is_summed_by_meaning),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
