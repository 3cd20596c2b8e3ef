/* The reconciler on the real kernel: after any owned object is disturbed, the kernel's own listing must return
 * to what it was. Skipped without the privileges. */
#include "gm-agent/reconcile/reconciler.h"

#include "gm-agent/cli/boot_close.h"
#include "gm-agent/reconcile/forwarding.h"
#include "gm-agent/reconcile/reconcile_pace.h"
#include "tests/unit/gm-agent/netns.h"

#define GUARD "ip quorate_gdoi0_guard"
#define XFRM "ip quorate_gdoi0"

enum { LISTING_MAX = 1 << 20, QUIET_MS = 60 };

static struct gm_datapath_config config;
static struct reconciler *reconciler;
static struct selector acl;
static struct tek tek;
static struct datapath_state wanted;
static struct reconcile_outcome outcome;
static unsigned closes;

static void on_close(void *context)
{
    (void)context;
    closes++;
}

static uint64_t now_ms(void)
{
    return clock_mono_ms(&clock_system);
}

/* Runs one pass when it is due. Returns false if none is due within wait_ms. */
static bool step(uint64_t wait_ms)
{
    const uint64_t end_ms = now_ms() + wait_ms;
    while (now_ms() < reconciler_due_ms(reconciler)) {
        int fds[HOST_MONITOR_FD_MAX];
        struct pollfd polls[HOST_MONITOR_FD_MAX];
        const size_t count = reconciler_fds(reconciler, fds);
        for (size_t i = 0; i < count; i++)
            polls[i] = (struct pollfd){.fd = fds[i], .events = POLLIN};
        if (poll(polls, count, 5) > 0)
            reconciler_notified(reconciler);
        else if (now_ms() >= end_ms)
            return false;
    }
    outcome = reconciler_apply(reconciler, &wanted);
    return true;
}

/* Passes must cease: one that changes something causes another. */
static void settle(void)
{
    for (unsigned i = 0; reconciler_due_ms(reconciler) < now_ms() + RECONCILE_PERIOD_MS * 3 / 4; i++) {
        assert_true(i < 8);
        assert_true(step(DEADLINE_MS));
    }
}

static void start(enum gm_backend backend)
{
    const char *why;
    if (!can_do())
        skip();
    assert_int_equal(unshare(CLONE_NEWNET), 0);
    run("sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.default.addr_gen_mode=1 && ip link set lo up");
    run("ip link add wan0 up type veth peer name far0 && ip link add lan0 up type veth peer name far1");
    run("ip link set far0 up && ip link set far1 up && ip address add 192.168.13.1/24 dev lan0");
    run("ip address add 10.1.13.2/24 dev wan0 && ip route add default via 10.1.13.1");
    config = (struct gm_datapath_config){.backend = backend, .tun = "gdoi0", .wan = "wan0", .lan = {"lan0"}};
    config.lan_count = config.threads = 1;
    config.anchor = addr_v4(100, 127, 0, 1);
    assert_ok(prefix_parse(&acl.src, "192.168.0.0/16"));
    acl.dst = acl.src;
    wanted = (struct datapath_state){.selectors = &acl, .selector_count = 1};
    closes = 0;
    assert_ok(reconciler_open(&config, GM_HISTORY_NONE, on_close, NULL, &reconciler, &why));
    outcome = reconciler_apply(reconciler, &wanted);
    settle();
    assert_ok(outcome.err);
}

static int stop(void **state)
{
    (void)state;
    bool changed;
    if (reconciler == NULL)
        return 0;
    reconciler_free(reconciler);
    reconciler = NULL;
    if (forwarding_revert(&config, &changed) == E_OK) /* as "gm-agent open --revert-forwarding" does */
        assert_ok(datapath_sweep(&config, config.backend));
    return 0;
}

/* Sorted, and without the numbers that differ when an object is recreated. */
static void list_kernel(char out[LISTING_MAX])
{
    FILE *pipe =
        popen("{ nft -s list ruleset | sed 's/, */\\n/g; s/elements = {\\| }$//g'; ip -o xfrm policy;"
              "  ip rule; ip route show table all; ip neigh show nud permanent; ip -o link;"
              "  sysctl net.ipv4.conf.gdoi0.rp_filter 2>&1; } |"
              "sed -E 's/^[[:space:]]*([0-9]+:)?//; s/goto [0-9]+|state [A-Z]+|qdisc [a-z_]+//g' | sort",
              "r");
    assert_non_null(pipe);
    out[fread(out, 1, LISTING_MAX - 1, pipe)] = '\0';
    assert_int_equal(pclose(pipe), 0);
}

static void assert_repairs(const char *const *commands, size_t count)
{
    static char before[LISTING_MAX], after[LISTING_MAX];
    list_kernel(before);
    for (size_t i = 0; i < count; i++) {
        run("%s", commands[i]);
        const uint64_t end_ms = now_ms() + DEADLINE_MS;
        do {
            if (now_ms() > end_ms)
                fail_msg("not repaired: %s", commands[i]);
            step(QUIET_MS);
            list_kernel(after);
        } while (strcmp(before, after) != 0);
    }
    settle();
    assert_ok(outcome.err);
}

static void the_guard_is_compared_by_content(void **state)
{
    static const char *const commands[] = {
        "nft flush ruleset",
        "nft add table " GUARD " '{ flags dormant; }'",
        "nft chain " GUARD " after_nat '{ policy drop; }'",
        "nft insert rule " GUARD " egress accept",
        "nft flush chain " GUARD " egress",
        "nft add chain " GUARD " extra '{ type filter hook forward priority 0; policy drop; }'",
        "nft add element " GUARD " inside '{ wan0 }'",
        "nft delete element " GUARD " inside '{ lan0 }'",
        "nft delete table ip6 quorate_gdoi0_guard",
        ("saved=$(nft list ruleset | sed s/192.168/172.16/g) && nft flush ruleset && "
         "echo \"$saved\" | nft -f -"),
    };
    (void)state;
    start(GM_BACKEND_XFRM);
    assert_repairs(commands, ARRAY_LEN(commands));
}

static void the_xfrm_backend_is_compared_by_content(void **state)
{
    static const char *const commands[] = {
        "ip xfrm policy flush",
        "ip xfrm policy deleteall dir out",
        "nft flush chain " XFRM " stash",
        "nft add table " XFRM " '{ flags dormant; }'",
        "ip route del 100.127.0.1",
        "ip route replace 100.127.0.1 dev lan0",
        "ip link set wan0 down && ip link set wan0 up && ip route add default via 10.1.13.1",
    };
    (void)state;
    start(GM_BACKEND_XFRM);
    assert_repairs(commands, ARRAY_LEN(commands));
}

static void the_user_backend_is_compared_by_content(void **state)
{
    static const char *const commands[] = {
        "ip link del gdoi0",
        "ip link set gdoi0 down && ip link set gdoi0 name other",
        "ip link set gdoi0 down",
        "ip link set gdoi0 mtu 1300",
        "sysctl -qw net.ipv4.conf.gdoi0.rp_filter=1",
        "ip link set lan0 group default",
        "ip route flush table all proto 84",
        "ip rule flush protocol 84",
    };
    (void)state;
    start(GM_BACKEND_USER);
    assert_repairs(commands, ARRAY_LEN(commands));
}

static void lost_notifications_still_cause_a_repair(void **state)
{
    int fds[HOST_MONITOR_FD_MAX];
    const int small = 1;
    static const char *const commands[] = {
        "for i in $(seq 100); do echo add table ip t$i\\; delete table ip t$i; done | nft -f - &&"
        "nft flush chain " GUARD " egress"};
    (void)state;
    start(GM_BACKEND_XFRM);
    for (size_t i = 0, count = reconciler_fds(reconciler, fds); i < count; i++)
        assert_int_equal(setsockopt(fds[i], SOL_SOCKET, SO_RCVBUF, &small, sizeof(small)), 0);
    assert_repairs(commands, 1);
}

static void sender_ids_end_with_their_backend(void **state)
{
    static const uint32_t sids[] = {1, 2};
    (void)state;
    start(GM_BACKEND_USER);
    tek = make_tek(0x1002, ESP_AES_GCM_16);
    wanted.in[wanted.in_count++] = wanted.out = &tek;
    wanted.sid_bits = 8;
    wanted.sids = &sids[0];
    wanted.sid_count = 1;
    assert_ok(reconciler_apply(reconciler, &wanted).err);
    run("ip link del gdoi0");
    outcome = reconciler_apply(reconciler, &wanted);
    assert_true(outcome.sids_lost && outcome.err == E_FULL && closes == 1);
    wanted.sid_count = 0;
    outcome = reconciler_apply(reconciler, &wanted);
    assert_true(!outcome.sids_lost && outcome.err == E_FULL);
    wanted.sids = &sids[1];
    wanted.sid_count = 1;
    assert_ok(reconciler_apply(reconciler, &wanted).err);
}

static void forwarding_returns_when_every_instance_is_closed(void **state)
{
    (void)state;
    start(GM_BACKEND_XFRM);
    assert_null(outcome.obstacle);
    assert_ok(forwarding_disable("a.conf"));
    assert_ok(forwarding_disable("b.conf"));
    assert_true(step(DEADLINE_MS));
    assert_non_null(strstr(outcome.obstacle, "gm-agent close"));
    assert_false(forwarding_restore("a.conf"));
    assert_true(forwarding_restore("/etc/b.conf"));
    assert_null(reconciler_apply(reconciler, &wanted).obstacle);
    run("test $(sysctl -n net.ipv6.conf.all.forwarding) = 0 && sysctl -qw net.ipv4.ip_forward=0");
    assert_false(forwarding_restore("a.conf"));
    assert_non_null(strstr(reconciler_apply(reconciler, &wanted).obstacle, "is not forwarded"));
}

/* The names of the forwarding settings that are 1. */
static void list_forwarding(char out[LISTING_MAX])
{
    FILE *pipe = popen("grep -l 1 /proc/sys/net/ipv[46]/conf/*/*forwarding", "r");
    assert_non_null(pipe);
    out[fread(out, 1, LISTING_MAX - 1, pipe)] = '\0';
    pclose(pipe);
}

static void forwarding_is_disabled_and_restored_per_interface(void **state)
{
    static const char *const setups[] = {
        "sysctl -qw net.ipv4.conf.far0.forwarding=0",
        "sysctl -qw net.ipv4.ip_forward=0 net.ipv4.conf.lan0.forwarding=1 net.ipv4.conf.default.forwarding=1 "
        "&& "
        "sysctl -qew net.ipv6.conf.lan0.force_forwarding=1 net.ipv6.conf.wan0.forwarding=1",
    };
    char before[LISTING_MAX], after[LISTING_MAX];
    start(GM_BACKEND_XFRM);
    for (size_t i = 0; i < ARRAY_LEN(setups); i++) {
        run("%s", setups[i]);
        list_forwarding(before);
        assert_ok(forwarding_disable("a.conf"));
        assert_ok(forwarding_disable("a.conf"));
        list_forwarding(after);
        assert_string_equal(after, "");
        assert_true(forwarding_restore("a.conf"));
        list_forwarding(after);
        assert_string_equal(after, before);
    }
    stop(state);
}

static const char everywhere[] = "all default far0 far1 gdoi0 gdoi0g lan0 lo wan0";

static void assert_forwarding(const char *ipv4_interfaces, int ipv6, int accept_ra)
{
    run("cd /proc/sys/net/ipv4/conf && test \"$(grep -l 1 */forwarding | cut -d/ -f1 | xargs)\" = '%s'",
        ipv4_interfaces);
    run("test $(sysctl -n net.ipv6.conf.all.forwarding) = %d", ipv6);
    run("test $(sysctl -n net.ipv6.conf.wan0.accept_ra) = %d", accept_ra);
}

static void forwarding_is_enabled_for_protected_families_and_reverted(void **state)
{
    struct selector both[2];
    bool changed = false;
    start(GM_BACKEND_USER);
    run("sysctl -qw net.ipv4.ip_forward=0 net.ipv6.conf.all.forwarding=0 net.ipv6.conf.wan0.accept_ra=1");
    run("ip address add 2001:db8:13::1/64 dev lan0 nodad");
    config.enable_forwarding = true;
    wanted = (struct datapath_state){.closed = true};
    assert_ok(reconciler_apply(reconciler, &wanted).err);
    assert_int_equal(reconciler_phase(reconciler), RECONCILE_CLOSED);
    assert_forwarding("", 0, 1);
    config.fail_close_allow[config.fail_close_allow_count++] = acl;
    assert_ok(reconciler_apply(reconciler, &wanted).err);
    assert_forwarding(everywhere, 0, 1);
    config.fail_close_allow_count = 0;
    assert_ok(forwarding_revert(&config, &changed));

    wanted = (struct datapath_state){.selectors = &acl, .selector_count = 1};
    assert_ok(forwarding_disable("unguarded.conf"));
    assert_non_null(reconciler_apply(reconciler, &wanted).obstacle);
    assert_forwarding("", 0, 1);
    assert_false(forwarding_restore("unguarded.conf"));
    assert_null(reconciler_apply(reconciler, &wanted).obstacle);
    assert_forwarding(everywhere, 0, 1);

    both[0] = both[1] = acl;
    assert_ok(prefix_parse(&both[1].src, "2001:db8::/32"));
    both[1].dst = both[1].src;
    wanted = (struct datapath_state){.selectors = both, .selector_count = 2};
    assert_true(step(DEADLINE_MS));
    settle();
    assert_ok(outcome.err);
    assert_forwarding(everywhere, 1, 2);

    run("ip link add late0 type veth peer name late1 && sysctl -qw net.ipv6.conf.late0.accept_ra=1");
    assert_ok(reconciler_apply(reconciler, &wanted).err);
    run("test $(sysctl -n net.ipv6.conf.late0.accept_ra) = 2");

    assert_ok(forwarding_revert(&config, &changed));
    assert_true(changed);
    assert_forwarding("", 0, 1);
    run("test $(sysctl -n net.ipv6.conf.late0.accept_ra) = 1 && ip link delete late0");
    wanted.topology = reconciler_snapshot(reconciler);
    assert_non_null(forwarding_reconcile(&wanted, &config, false));
    assert_forwarding("", 0, 1);
    assert_ok(reconciler_apply(reconciler, &wanted).err);
    assert_forwarding(everywhere, 1, 2);

    assert_ok(forwarding_disable("a.conf"));
    assert_ok(forwarding_revert(&config, &changed));
    assert_false(forwarding_restore("a.conf"));
    assert_forwarding("", 0, 1);
    assert_ok(reconciler_apply(reconciler, &wanted).err);
    assert_forwarding(everywhere, 1, 2);

    config.enable_forwarding = false; /* As after a restart with an edited file. */
    stop(state);
    assert_forwarding("", 0, 1);
    run("sysctl -qw net.ipv4.conf.lan0.forwarding=1");
    assert_ok(forwarding_revert(&config, &changed));
    assert_false(changed);
    assert_forwarding("lan0", 0, 1);
}

/* The operator has enabled far0, and version 0.4.0 has enabled and recorded lan0. */
static void reverting_keeps_only_the_operators_settings(void **state)
{
    start(GM_BACKEND_USER);
    const uint32_t index = if_nametoindex("lan0");
    const uint8_t *record = (const uint8_t *)&index;
    run("sysctl -qw net.ipv4.ip_forward=0 net.ipv4.conf.all.accept_redirects=0");
    run("sysctl -qw net.ipv4.conf.far0.forwarding=1 net.ipv4.conf.lan0.forwarding=1");
    run("ip route add throw %u.%u.%u.%u table 0x46ffff16 proto 84", record[0], record[1], record[2],
        record[3]);
    config.enable_forwarding = true;
    assert_ok(reconciler_apply(reconciler, &wanted).err);
    assert_forwarding(everywhere, 0, 1);
    run("ip link add vlan20 type veth && test $(sysctl -n net.ipv4.conf.vlan20.forwarding) = 1");
    stop(state);
    assert_forwarding("far0", 0, 1);
    run("test $(sysctl -n net.ipv4.conf.all.accept_redirects) = 0 && ! ip route show table all | grep throw");
}

static void forwarding_does_not_wait_for_the_backend(void **state)
{
    start(GM_BACKEND_USER);
    run("sysctl -qw net.ipv4.ip_forward=0 && ip link del wan0 && ip link del gdoi0");
    config.enable_forwarding = true;
    assert_err(reconciler_apply(reconciler, &wanted).err, E_NOT_FOUND);
    run("test $(sysctl -n net.ipv4.ip_forward) = 1");
    stop(state);
}

static void a_switch_that_another_program_turned_on_stays_on(void **state)
{
    start(GM_BACKEND_USER);
    config.enable_forwarding = true;
    assert_ok(reconciler_apply(reconciler, &wanted).err);
    stop(state);
    assert_forwarding("all default far0 far1 lan0 lo wan0", 0, 1);
}

static void the_guard_stays_while_another_instance_needs_forwarding(void **state)
{
    static struct gm_datapath_config second;
    struct reconciler *other;
    const char *why;
    start(GM_BACKEND_USER);
    run("sysctl -qw net.ipv4.ip_forward=0");
    second = config;
    memcpy(second.tun, "gdoi1", sizeof("gdoi1"));
    config.enable_forwarding = true;
    assert_ok(reconciler_apply(reconciler, &wanted).err);
    assert_ok(reconciler_open(&second, GM_HISTORY_NONE, on_close, NULL, &other, &why));
    assert_ok(reconciler_apply(other, &wanted).err);
    stop(state);
    run("test $(sysctl -n net.ipv4.ip_forward) = 1 && nft list tables | grep -q quorate_gdoi0_guard");
    reconciler_free(other);
    assert_ok(forwarding_revert(&second, &(bool){false}));
    assert_forwarding("", 0, 1);
}

static void settings_that_stop_protected_traffic_are_repaired_or_reported(void **state)
{
    start(GM_BACKEND_USER);
    run("sysctl -qw net.ipv4.conf.gdoi0.forwarding=0");
    assert_null(reconciler_apply(reconciler, &wanted).obstacle);
    run("test $(sysctl -n net.ipv4.conf.gdoi0.forwarding) = 1 && sysctl -qw net.ipv4.ip_forward=0");
    assert_non_null(reconciler_apply(reconciler, &wanted).obstacle);
    run("test $(sysctl -n net.ipv4.conf.gdoi0.forwarding) = 0");
    stop(state);
    start(GM_BACKEND_XFRM);
    run("sysctl -qw net.ipv4.conf.wan0.disable_xfrm=1");
    assert_non_null(strstr(reconciler_apply(reconciler, &wanted).obstacle, "disable_xfrm"));
    run("sysctl -qw net.ipv4.conf.wan0.disable_xfrm=0 net.ipv4.conf.wan0.forwarding=0");
    assert_non_null(strstr(reconciler_apply(reconciler, &wanted).obstacle, "forwarding is 0 on an uplink"));
    stop(state);
}

static void close_trusts_no_saved_ruleset(void **state)
{
    static const char is_open[] = "nft list set " GUARD " open | grep -q elements";
    struct datapath_state closed = {.closed = true, .backend = GM_BACKEND_XFRM};
    start(GM_BACKEND_XFRM);
    reconciler_stop(reconciler);
    reconciler_free(reconciler);
    reconciler = NULL;
    assert_ok(boot_close(&config, &closed, true, false));
    run("%s", is_open);
    assert_ok(boot_close(&config, &closed, false, false)); /* Rules are left, but no keys. */
    run("! %s", is_open);
    start(GM_BACKEND_USER);
    closed.backend = GM_BACKEND_USER;
    assert_ok(boot_close(&config, &closed, false, false));
    run("%s", is_open);
    stop(state);
}

static void only_an_orderly_exit_without_fail_close_removes_the_guard(void **state)
{
    static const struct {
        enum gm_backend backend;
        bool fail_open, stops, keeps_guard;
    } cases[] = {
        {GM_BACKEND_USER, .fail_open = true, .keeps_guard = true},
        {GM_BACKEND_USER, .stops = true, .keeps_guard = true},
        {GM_BACKEND_USER, .fail_open = true, .stops = true},
        {GM_BACKEND_XFRM, .fail_open = true, .stops = true, .keeps_guard = true},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        start(cases[i].backend);
        assert_int_equal(reconciler_phase(reconciler), RECONCILE_ACTIVE);
        config.fail_open = cases[i].fail_open;
        if (cases[i].stops)
            reconciler_stop(reconciler);
        reconciler_free(reconciler);
        reconciler = NULL;
        run("tables=$(nft list tables) && test $(echo \"$tables\" | grep -cx 'table " GUARD "') = %d",
            cases[i].keeps_guard);
    }
}

/* Each failed pass causes notifications, as when a device is created and deleted again. */
static void failures_and_route_churn_are_throttled(void **state)
{
    struct reconcile_pace failing = {0}, churning = {0};
    unsigned passes = 0, reads = 0;
    (void)state;
    for (uint64_t at_ms = 1000; at_ms < 61000; at_ms++) {
        if (at_ms >= failing.due_ms) {
            passes++;
            reconcile_pace_read(&failing, false, at_ms, at_ms);
            reconcile_pace_passed(&failing, true, HOST_LINKS, at_ms, at_ms);
        }
        reconcile_pace_notify(&churning, HOST_ROUTES, at_ms);
        assert_true(churning.due_ms <= at_ms + RECONCILE_GAP_MS_MAX);
        if (at_ms < churning.due_ms)
            continue;
        if (at_ms >= churning.read_due_ms) {
            reads++;
            reconcile_pace_read(&churning, false, at_ms - 250, at_ms);
        }
        reconcile_pace_passed(&churning, false, 0, at_ms, at_ms);
    }
    assert_in_range(passes, 60000 / RECONCILE_PERIOD_MS, 60000 / RECONCILE_PERIOD_MS + 6);
    assert_in_range(reads, 10, 13);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(the_guard_is_compared_by_content, stop),
        cmocka_unit_test_teardown(the_xfrm_backend_is_compared_by_content, stop),
        cmocka_unit_test_teardown(the_user_backend_is_compared_by_content, stop),
        cmocka_unit_test_teardown(lost_notifications_still_cause_a_repair, stop),
        cmocka_unit_test_teardown(sender_ids_end_with_their_backend, stop),
        cmocka_unit_test_teardown(forwarding_returns_when_every_instance_is_closed, stop),
        cmocka_unit_test_teardown(forwarding_is_disabled_and_restored_per_interface, stop),
        cmocka_unit_test_teardown(forwarding_is_enabled_for_protected_families_and_reverted, stop),
        cmocka_unit_test_teardown(reverting_keeps_only_the_operators_settings, stop),
        cmocka_unit_test_teardown(forwarding_does_not_wait_for_the_backend, stop),
        cmocka_unit_test_teardown(a_switch_that_another_program_turned_on_stays_on, stop),
        cmocka_unit_test_teardown(the_guard_stays_while_another_instance_needs_forwarding, stop),
        cmocka_unit_test_teardown(settings_that_stop_protected_traffic_are_repaired_or_reported, stop),
        cmocka_unit_test_teardown(close_trusts_no_saved_ruleset, stop),
        cmocka_unit_test_teardown(only_an_orderly_exit_without_fail_close_removes_the_guard, stop),
        cmocka_unit_test(failures_and_route_churn_are_throttled),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
