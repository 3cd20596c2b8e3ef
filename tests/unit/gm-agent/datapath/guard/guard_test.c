/* The egress guard on the real kernel, with no back end. A raw socket reports a drop as EPERM. */
#include "gm-agent/datapath/guard/guard.h"
#include "tests/lib/policy_model.h"
#include "tests/unit/gm-agent/netns.h"

enum { SEEDS = 40, PACKETS = 300, ENTRIES = 24, RAW_MAX = 128 };

static struct gm_datapath_config config;
static struct guard *guard;
static int raw[2] = {-1, -1};

static err_t apply_to(struct guard *which, const struct gm_datapath_config *of, struct datapath_state *state)
{
    state->topology = snapshot(of);
    return guard_apply(which, state);
}

static int tear_down(void **state)
{
    (void)state;
    guard_free(guard);
    guard = NULL;
    for (size_t i = 0; i < 2; i++) {
        if (raw[i] >= 0)
            close(raw[i]);
        raw[i] = -1;
    }
    return 0;
}

/* The only uplink is not in the configuration. Its other end is in the same namespace and ignores everything. */
static void set_up(void)
{
    if (!can_do())
        skip();
    assert_int_equal(unshare(CLONE_NEWNET), 0);
    run("ip link set lo up && ip link add lte0 up arp off type veth peer name sink && ip link set sink up");
    run("ip address add 198.51.100.2/32 dev lte0 && ip route add default dev lte0");
    run("ip address add fdff::2/128 dev lte0 nodad && ip -6 route add default dev lte0");
    config = (struct gm_datapath_config){
        .backend = GM_BACKEND_USER, .tun = "gdoi0", .wan = "wan0", .lan = {"lan0"}, .lan_count = 1};
    raw[0] = socket(AF_INET, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_RAW);
    raw[1] = socket(AF_INET6, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_RAW);
    assert_ok(guard_open(&config, &guard));
}

static void write_header(struct writer *w, const struct model_packet *p, size_t len, bool later_fragment)
{
    bool six = p->src.family == AF_INET6;
    if (six) {
        write_u32(w, 0x60000000);
        write_u16(w, (uint16_t)(len + (later_fragment ? 8 : 0)));
        write_u8(w, later_fragment ? IPPROTO_FRAGMENT : p->protocol);
        write_u8(w, 64);
    } else {
        write_u32(w, (uint32_t)(0x45000000 + IP_HEADER_LEN + len));
        write_u32(w, later_fragment ? 100 : 0);
        write_u32(w, 64u << 24 | (uint32_t)p->protocol << 16);
    }
    write_bytes(w, addr_bytes(&p->src));
    write_bytes(w, addr_bytes(&p->dst));
    if (six && later_fragment)
        write_u64(w, (uint64_t)p->protocol << 56 | (uint64_t)800 << 32);
}

enum form { PLAIN, TCP_SYN, LATER_FRAGMENT, QUOTED };

static bool is_dropped(const struct model_packet *p, enum form form)
{
    uint8_t packet[RAW_MAX];
    struct writer w = writer_over(packet, sizeof(packet));
    struct sockaddr_storage to;
    struct model_packet outer = *p;
    bool six = p->src.family == AF_INET6;
    if (form == QUOTED) {
        assert_ok(addr_parse(&outer.src, six ? "fdff::2" : "198.51.100.2"));
        outer.protocol = six ? IPPROTO_ICMPV6 : IPPROTO_ICMP;
        write_header(&w, &outer, 8 + ip_outer_len(p->src.family) + 20, false);
        write_u64(&w, (uint64_t)3 << 56);
    }
    write_header(&w, p, 20, form == LATER_FRAGMENT);
    write_u16(&w, p->src_port);
    write_u16(&w, p->dst_port);
    write_u64(&w, 0);
    write_u64(&w, (uint64_t)(form == TCP_SYN ? 0x5002 : 0x5010) << 48);
    assert_ok(writer_end(&w));
    socklen_t len = endpoint_to_sockaddr(&(struct endpoint){.addr = p->dst}, &to);
    if (sendto(raw[six], packet, writer_bytes(&w).len, 0, (struct sockaddr *)&to, len) > 0)
        return false;
    assert_int_equal(errno, EPERM);
    return true;
}

static struct model_packet flow(bool six, uint8_t protocol, uint16_t src_port, uint16_t dst_port)
{
    struct model_packet p = {.protocol = protocol, .src_port = src_port, .dst_port = dst_port};
    assert_ok(addr_parse(&p.src, six ? "fd00:1::1" : "10.1.0.1"));
    assert_ok(addr_parse(&p.dst, six ? "fd00:2::1" : "10.2.0.1"));
    return p;
}

static const struct selector any4 = {.src.addr.family = AF_INET, .dst.addr.family = AF_INET},
                             any6 = {.src.addr.family = AF_INET6, .dst.addr.family = AF_INET6};

static void random_acls_drop_exactly_what_they_protect(void **state)
{
    (void)state;
    set_up();
    uint64_t dropped = 0;
    for (uint32_t seed = 1; seed <= SEEDS; seed++) {
        struct model_random r = model_seed(seed);
        struct selector acl[ENTRIES];
        bool six = seed % 2 == 0;
        for (size_t i = 0; i < ENTRIES; i++)
            acl[i] = model_entry(&r, six);
        acl[0].deny = true;
        assert_ok(apply_to(
            guard, &config,
            &(struct datapath_state){
                .denies = acl, .deny_count = 1, .selectors = acl + 1, .selector_count = ENTRIES - 1}));
        for (unsigned i = 0; i < PACKETS; i++) {
            struct model_packet p = model_packet(&r, six);
            if (p.protocol == IPPROTO_ESP || p.protocol == IPPROTO_ICMP || p.protocol == IPPROTO_ICMPV6)
                continue;
            bool wanted = model_protects(acl, ENTRIES, &p);
            if (is_dropped(&p, PLAIN) != wanted || ((wanted || !six) && is_dropped(&p, QUOTED) != wanted))
                fail_msg("seed %u, packet %u: expected %s", seed, i, wanted ? "a drop" : "no drop");
            dropped += wanted;
        }
    }
    const struct guard_drops *drops = guard_drops(guard);
    assert_true(dropped > SEEDS * PACKETS / 50);
    assert_int_equal(drops->packets[GUARD_DROP_ROUTE], dropped);
    assert_int_equal(drops->packets[GUARD_DROP_QUOTED], dropped);
    assert_string_equal(drops->interface, "lte0");
}

static void ports_exempt_neither_later_fragments_nor_new_connections(void **state)
{
    (void)state;
    set_up();
    for (int six = 0; six < 2; six++) {
        struct selector any = six != 0 ? any6 : any4, exempt = any;
        exempt.protocol = IPPROTO_TCP;
        exempt.src_port = 8481;
        assert_ok(apply_to(guard, &config,
                           &(struct datapath_state){.closed = true,
                                                    .last_acl = &any,
                                                    .last_acl_count = 1,
                                                    .exempt = &exempt,
                                                    .exempt_count = 1}));
        struct model_packet reply = flow(six != 0, IPPROTO_TCP, 8481, 22);
        assert_false(is_dropped(&reply, PLAIN));
        assert_true(is_dropped(&reply, TCP_SYN));
        assert_true(is_dropped(&reply, LATER_FRAGMENT));
    }
    assert_int_equal(guard_drops(guard)->packets[GUARD_DROP_CLOSED], 4);
}

static void the_table_is_restored_and_can_be_saved(void **state)
{
    (void)state;
    set_up();
    struct model_packet p = flow(false, IPPROTO_UDP, 1, 2);
    struct datapath_state open = {.selectors = &any4, .selector_count = 1};
    config.backend = GM_BACKEND_XFRM;
    assert_ok(apply_to(guard, &config, &open));
    run("saved=$(nft list ruleset) && nft flush ruleset && echo \"$saved\" | nft -f -");
    assert_true(is_dropped(&p, PLAIN));
    guard_ready(guard);
    assert_true(is_dropped(&p, PLAIN));
    run("nft flush ruleset");
    assert_false(is_dropped(&p, PLAIN));
    guard_ready(guard);
    assert_true(is_dropped(&p, PLAIN));
    open.direction = DATAPATH_RECEIVE_ONLY;
    assert_ok(apply_to(guard, &config, &open));
    assert_false(is_dropped(&p, PLAIN));
    assert_ok(guard_remove(&config));
    run("test -z \"$(nft list tables)\"");
}

static void a_restart_with_kernel_encryption_keeps_the_acl(void **state)
{
    (void)state;
    set_up();
    struct model_packet p = flow(false, IPPROTO_UDP, 1, 2);
    config.backend = GM_BACKEND_XFRM;
    assert_false(guard_is_inherited(guard));
    assert_ok(apply_to(guard, &config, &(struct datapath_state){.selectors = &any4, .selector_count = 1}));
    guard_free(guard);
    assert_ok(guard_open(&config, &guard));
    assert_true(guard_is_inherited(guard));
    assert_ok(apply_to(guard, &config, &(struct datapath_state){.closed = true}));
    assert_true(is_dropped(&p, PLAIN));
    assert_int_equal(guard_drops(guard)->packets[GUARD_DROP_ROUTE], 1);
}

static void assert_role_changes_to(const char *name, enum link_role role)
{
    assert_true(guard_is_stale(guard));
    assert_ok(apply_to(guard, &config, &(struct datapath_state){.closed = true}));
    const struct topology_link *link = topology_find(snapshot(&config), name);
    assert_true(link != NULL && link->role == role);
}

static void roles_follow_routes_and_other_instances(void **state)
{
    (void)state;
    set_up();
    static const struct gm_datapath_config second = {
        .tun = "gdoi1", .wan = "wan0", .lan = {"sink"}, .lan_count = 1};
    struct guard *other;
    run("ip address add 10.9.0.1/24 dev sink");
    assert_role_changes_to("sink", LINK_STUB);
    run("ip route add 10.8.0.0/16 via 10.9.0.2 table 7");
    assert_role_changes_to("sink", LINK_TRANSIT);
    assert_ok(guard_open(&second, &other));
    assert_ok(apply_to(other, &second, &(struct datapath_state){.closed = true}));
    guard_free(other);
    assert_role_changes_to("sink", LINK_PEER);
    assert_ok(guard_remove(&second));
    assert_role_changes_to("sink", LINK_TRANSIT);
}

static void the_largest_policy_fits(void **state)
{
    (void)state;
    set_up();
    static struct selector entries[DATAPATH_EXEMPT_MAX];
    for (size_t i = 0; i < ARRAY_LEN(entries); i++) {
        entries[i] = (struct selector){.protocol = IPPROTO_UDP, .src_port = 1, .dst_port = (uint16_t)(i + 1)};
        assert_ok(prefix_parse(&entries[i].src, "fd00::/17"));
        entries[i].dst = entries[i].src;
    }
    for (config.lan_count = 0; config.lan_count < GM_LAN_MAX; config.lan_count++)
        snprintf(config.lan[config.lan_count], GM_DEVICE_MAX, "vlan%u", (unsigned)config.lan_count);
    run("seq -f 'address add fd07:%%g::1/64 dev sink nodad' 500 | ip -batch -");
    assert_ok(apply_to(guard, &config,
                       &(struct datapath_state){.selectors = entries,
                                                .selector_count = POLICY_SELECTOR_MAX,
                                                .denies = entries,
                                                .deny_count = GM_DENY_MAX,
                                                .exempt = entries,
                                                .exempt_count = DATAPATH_EXEMPT_MAX}));
    struct model_packet p = flow(true, IPPROTO_UDP, 1, 2);
    assert_true(is_dropped(&p, LATER_FRAGMENT));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(random_acls_drop_exactly_what_they_protect, tear_down),
        cmocka_unit_test_teardown(ports_exempt_neither_later_fragments_nor_new_connections, tear_down),
        cmocka_unit_test_teardown(the_table_is_restored_and_can_be_saved, tear_down),
        cmocka_unit_test_teardown(a_restart_with_kernel_encryption_keeps_the_acl, tear_down),
        cmocka_unit_test_teardown(roles_follow_routes_and_other_instances, tear_down),
        cmocka_unit_test_teardown(the_largest_policy_fits, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
