/* The egress guard on the real kernel, with no back end. A raw socket reports a drop as EPERM. */
#include <linux/if_tun.h>
#include <sys/ioctl.h>

#include "gm-agent/datapath/guard/guard.h"
#include "gm-agent/member/exemptions.h"
#include "tests/lib/policy_model.h"
#include "tests/unit/gm-agent/netns.h"

enum { SEEDS = 24, PACKETS = 300, ENTRIES = 24, RAW_MAX = 128 };

static struct gm_datapath_config config;
static struct guard *guard;
static int raw[2] = {-1, -1}, devices[2] = {-1, -1};

static err_t apply_to(struct guard *which, const struct gm_datapath_config *of, struct datapath_state *state)
{
    state->topology = snapshot(of);
    return guard_apply(which, with_rules_for(state, of));
}

static int tear_down(void **state)
{
    (void)state;
    guard_free(guard);
    guard = NULL;
    for (size_t i = 0; i < 2; i++) {
        if (raw[i] >= 0)
            close(raw[i]);
        if (devices[i] >= 0)
            close(devices[i]);
        raw[i] = devices[i] = -1;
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
    assert_ok(guard_open(&config, false, &guard));
}

/* The kernel has processed a packet when the write to this device returns. */
static int open_device(const char *name, short kind)
{
    struct ifreq request = {.ifr_flags = (short)(kind | IFF_NO_PI)};
    int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    snprintf(request.ifr_name, sizeof(request.ifr_name), "%s", name);
    assert_int_equal(ioctl(fd, TUNSETIFF, &request), 0);
    run("ip link set %s up", name);
    return fd;
}

/* Only an entry for every source matches these addresses. */
static void address_lan(void)
{
    devices[1] = open_device("lan0", IFF_TUN);
    run("ip address add 203.0.113.9/32 dev lan0 && ip address add fdfe::9/128 dev lan0 nodad");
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

enum form { PLAIN, LATER_FRAGMENT, QUOTED };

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
    write_u64(&w, (uint64_t)0x5010 << 48);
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
    address_lan();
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
            const struct model_packet error = {addr_v4(198, 51, 100, 2), p.dst, .protocol = IPPROTO_ICMP};
            const bool quote_decides = wanted || (!six && !model_protects(acl, ENTRIES, &error));
            if (is_dropped(&p, PLAIN) != wanted || (quote_decides && is_dropped(&p, QUOTED) != wanted))
                fail_msg("seed %u, packet %u: expected %s", seed, i, wanted ? "a drop" : "no drop");
            dropped += wanted;
        }
    }
    const struct guard_drops *drops = guard_drops(guard);
    assert_true(dropped > SEEDS * PACKETS / 50);
    /* An error that the ACL itself protects counts as a route drop. */
    assert_int_equal(drops->packets[GUARD_DROP_ROUTE] + drops->packets[GUARD_DROP_QUOTED], 2 * dropped);
    assert_in_range(drops->packets[GUARD_DROP_QUOTED], dropped / 2, dropped);
    assert_string_equal(drops->interface, "lte0");
}

/* Few shapes, so that entries share sets, and few addresses, so that they overlap. */
static struct selector draw_crowded(struct model_random *r, bool six)
{
    const struct model_packet base = flow(six, 0, 0, 0);
    struct selector entry = {.src.addr = base.src, .dst.addr = base.dst, .deny = model_draw(r, 3) == 0};
    struct prefix *ends[] = {&entry.src, &entry.dst};
    for (size_t i = 0; i < 2; i++) {
        const size_t len = addr_len(&base.src), host_bits = 3 + 2 * model_draw(r, 2);
        ends[i]->bits = (uint8_t)(8 * len - host_bits);
        ends[i]->addr.bytes[len - 1] = (uint8_t)(model_draw(r, 256) >> host_bits << host_bits);
    }
    if (model_draw(r, 3) == 0) {
        entry.protocol = IPPROTO_UDP;
        *(model_draw(r, 2) != 0 ? &entry.src_port : &entry.dst_port) = (uint16_t)(1 + model_draw(r, 4));
        if (entry.deny && model_draw(r, 8) == 0)
            entry.src = entry.dst = (six ? any6 : any4).src;
    }
    return entry;
}

static void long_acls_keep_their_order_in_sets(void **state)
{
    (void)state;
    set_up();
    address_lan();
    for (uint32_t seed = 1; seed <= SEEDS / 2; seed++) {
        struct model_random r = model_seed(seed);
        struct selector acl[POLICY_SELECTOR_MAX];
        const bool six = seed % 2 == 0;
        const size_t count = POLICY_SELECTOR_MAX >> seed % 3;
        for (size_t i = 0; i < count; i++)
            acl[i] = draw_crowded(&r, six);
        assert_ok(
            apply_to(guard, &config, &(struct datapath_state){.selectors = acl, .selector_count = count}));
        for (unsigned i = 0; i < 10 * PACKETS; i++) {
            const bool reloaded = i >= 5 * PACKETS;
            struct model_packet p = flow(six, IPPROTO_UDP, (uint16_t)(1 + i % 5), (uint16_t)(1 + i / 5 % 5));
            p.src.bytes[addr_len(&p.src) - 1] = (uint8_t)model_draw(&r, 256);
            p.dst.bytes[addr_len(&p.dst) - 1] = (uint8_t)model_draw(&r, 256);
            if (i == 5 * PACKETS)
                run("saved=$(nft list ruleset) && nft flush ruleset && echo \"$saved\" | nft -f -");
            const bool wanted = model_protects(acl, count, &p);
            if (is_dropped(&p, PLAIN) != wanted ||
                (!reloaded && (wanted || !six) && is_dropped(&p, QUOTED) != wanted))
                fail_msg("seed %u, packet %u: expected %s", seed, i, wanted ? "a drop" : "no drop");
        }
    }
}

static void at_boot_the_router_opens_no_flow_to_another_site(void **state)
{
    (void)state;
    set_up();
    struct selector acl = {0};
    struct model_packet p = flow(false, IPPROTO_UDP, 123, 123);
    assert_ok(prefix_parse(&acl.src, "10.0.0.0/8"));
    acl.dst = acl.src;
    assert_ok(apply_to(guard, &config,
                       &(struct datapath_state){.closed = true, .selectors = &acl, .selector_count = 1}));
    run("ip address add 192.0.2.2/32 dev lte0");
    p.src = addr_v4(192, 0, 2, 2);
    assert_true(is_dropped(&p, PLAIN));
    p.dst = addr_v4(203, 0, 113, 1);
    assert_false(is_dropped(&p, PLAIN));
}

static bool is_own(const struct topology *topology, const struct addr *address)
{
    return topology_lan_address(topology, &(struct prefix){*address, (uint8_t)(8 * addr_len(address))}) !=
           NULL;
}

/* Returns how many of the packets a LAN address would protect. Without that address, more may be dropped. */
static unsigned check_own_packets(struct model_random *r, const struct selector *acl, struct addr lan,
                                  bool exact)
{
    const bool six = lan.family == AF_INET6;
    unsigned protected = 0;
    struct datapath_state state = {.selectors = acl, .selector_count = ENTRIES};
    assert_ok(apply_to(guard, &config, &state));
    for (unsigned i = 0; i < PACKETS; i++) {
        struct model_packet p = model_packet(r, six);
        if (p.protocol != IPPROTO_UDP || is_own(state.topology, &p.dst))
            continue;
        p.src = lan;
        p.src_port = 40000;
        const bool from_lan = model_protects(acl, ENTRIES, &p);
        assert_ok(addr_parse(&p.src, six ? "fdff::2" : "198.51.100.2"));
        if (from_lan || (exact && !model_protects(acl, ENTRIES, &p)))
            assert_int_equal(is_dropped(&p, PLAIN), from_lan);
        protected += from_lan;
    }
    return protected;
}

static void an_uplink_address_does_not_escape_random_acls(void **state)
{
    (void)state;
    set_up();
    devices[1] = open_device("lan0", IFF_TUN);
    unsigned protected = 0;
    for (uint32_t seed = 1; seed <= SEEDS; seed++) {
        struct model_random r = model_seed(seed);
        struct selector acl[ENTRIES];
        char text[ADDR_TEXT_MAX];
        const bool six = seed % 2 == 0;
        const struct addr lan = model_packet(&r, six).src;
        for (size_t i = 0; i < ENTRIES; i++)
            acl[i] = model_entry(&r, six);
        print_message("seed %u\n", seed);
        config.backend = seed % 4 < 2 ? GM_BACKEND_USER : GM_BACKEND_XFRM;
        const struct addr guest = model_packet(&r, six).src;
        if (seed % 3 != 0 && !addr_equal(&guest, &lan)) { /* A denied network, whose address comes first. */
            acl[0] = (struct selector){{guest, six ? 128 : 32}, (six ? any6 : any4).dst, .deny = true};
            run("ip address add %s dev lan0 %s", addr_format(&guest, text), six ? "nodad" : "");
        }
        run("ip address add %s dev lan0 %s", addr_format(&lan, text), six ? "nodad" : "");
        protected += check_own_packets(&r, acl, lan, true);
        run("ip address flush dev lan0");
        protected += check_own_packets(&r, acl, lan, false);
    }
    assert_true(protected > SEEDS && guard_drops(guard)->packets[GUARD_DROP_SOURCE] > SEEDS);
}

static void ports_do_not_exempt_later_fragments(void **state)
{
    (void)state;
    set_up();
    for (int six = 0; six < 2; six++) {
        struct selector acl[] = {six != 0 ? any6 : any4, six != 0 ? any6 : any4};
        acl[0].protocol = IPPROTO_TCP;
        acl[0].src_port = 8481;
        acl[0].deny = true;
        assert_ok(apply_to(guard, &config,
                           &(struct datapath_state){.closed = true, .selectors = acl, .selector_count = 2}));
        struct model_packet reply = flow(six != 0, IPPROTO_TCP, 8481, 22);
        assert_false(is_dropped(&reply, PLAIN));
        assert_true(is_dropped(&reply, LATER_FRAGMENT));
    }
    assert_int_equal(guard_drops(guard)->packets[GUARD_DROP_CLOSED], 2);
}

static struct bytes encode(uint8_t out[RAW_MAX], const struct model_packet *p, bool syn)
{
    struct writer w = writer_over(out, RAW_MAX);
    write_header(&w, p, 20, false);
    write_u16(&w, p->src_port);
    write_u16(&w, p->dst_port);
    write_u64(&w, 0);
    write_u64(&w, (uint64_t)(syn ? 0x5002 : 0x5010) << 48);
    if (p->src.family == AF_INET) {
        struct writer sum = writer_over(out + 10, 2);
        write_u16(&sum, ip_checksum((struct bytes){out, IP_HEADER_LEN}));
    }
    return writer_bytes(&w);
}

/* The router's answers to an inbound packet may be dropped too, so only one direction is counted. */
static uint64_t drops_on(enum policy_path path)
{
    const uint64_t *packets = guard_drops(guard)->packets;
    return (path & POLICY_INBOUND) != 0 ? packets[GUARD_DROP_INBOUND]
                                        : packets[GUARD_DROP_ROUTE] + packets[GUARD_DROP_CLOSED];
}

static bool is_dropped_on(enum policy_path path, const struct ip_packet *packet)
{
    struct sockaddr_storage to;
    const socklen_t len = endpoint_to_sockaddr(&(struct endpoint){.addr = packet->dst}, &to);
    const struct bytes whole = packet->whole;
    if (path == POLICY_SENT)
        return sendto(raw[packet->src.family == AF_INET6], whole.data, whole.len, 0, (struct sockaddr *)&to,
                      len) < 0;
    const uint64_t before = drops_on(path);
    assert_int_equal(write(devices[path == POLICY_FORWARD_OUT], whole.data, whole.len), whole.len);
    return drops_on(path) != before;
}

static struct model_packet draw_packet(struct model_random *r, enum policy_path path,
                                       const struct gm_config *member)
{
    static const uint16_t ports[] = {22, 53, 67, 68, 123, 500, 848, 4500, 5000, 8482, 40000};
    static const uint8_t protocols[] = {6, 6, 17, 17, 17, 17, 2, 50, 58}, types[] = {128, 130, 134, 135, 136};
    const struct addr own = member->local.addr, server = member->servers[0].addr;
    struct model_packet p;
    do {
        p = model_packet(r, own.family == AF_INET6);
    } while (addr_equal(&p.src, &own) || addr_equal(&p.dst, &own));
    p.protocol = protocols[model_draw(r, ARRAY_LEN(protocols))];
    p.src_port = p.protocol == IPPROTO_ICMPV6 ? (uint16_t)(types[model_draw(r, ARRAY_LEN(types))] << 8)
                                              : ports[model_draw(r, ARRAY_LEN(ports))];
    p.dst_port = ports[model_draw(r, ARRAY_LEN(ports))];
    if (model_draw(r, 3) == 0)
        *(model_draw(r, 2) != 0 ? &p.src : &p.dst) = server;
    if (path == POLICY_RECEIVED || path == POLICY_SENT)
        *(path == POLICY_SENT ? &p.src : &p.dst) = own;
    return p;
}

static void draw_state(struct model_random *r, struct gm_config *member, struct datapath_state *out)
{
    static struct learned learned;
    static struct exemptions exemptions;
    const bool six = model_draw(r, 2) != 0;
    member->server_count = learned.clusters[0].count = 1;
    member->local.port = member->servers[0].port = GDOI_PORT;
    assert_ok(addr_parse(&member->local.addr, six ? "2001:db8::1" : "10.0.0.1"));
    assert_ok(addr_parse(&member->servers[0].addr, six ? "2001:db8:1::1" : "10.1.1.1"));
    learned.clusters[0].servers[0].gdoi = member->servers[0];
    learned.clusters[0].servers[0].raft = (struct endpoint){member->servers[0].addr, 8481};
    for (learned.acl_count = 0; learned.acl_count < 4; learned.acl_count++)
        learned.acl[learned.acl_count] = model_entry(r, six);
    if (model_draw(r, 3) != 0)
        learned.acl[learned.acl_count++] = six ? any6 : any4;
    *out = (struct datapath_state){.closed = model_draw(r, 3) == 0,
                                   .direction = (enum datapath_direction)(model_draw(r, 4) % 3),
                                   .steers_own = true,
                                   .needs_dns = true};
    if (out->closed && model_draw(r, 3) == 0)
        learned.acl_count = 0;
    out->selectors = learned.acl;
    out->selector_count = learned.acl_count;
    struct gm_addresses addresses;
    gm_addresses_init(&addresses, member);
    exemptions_derive(&exemptions, &addresses, &learned);
    exemptions_fill_state(&exemptions, member, &learned, out);
}

static void the_kernel_agrees_with_the_rule_list_on_every_path(void **state)
{
    (void)state;
    static struct gm_config member;
    unsigned seen[POLICY_OF_CLOSED + 1] = {0};
    set_up();
    devices[0] = open_device("wan0", IFF_TUN);
    address_lan();
    run("ip link del lte0 && ip address add 10.0.0.1/32 dev wan0 && ip address add 2001:db8::1/128 dev wan0 "
        "nodad");
    run("cd /proc/sys/net && echo 1 | tee ipv4/ip_forward > ipv6/conf/all/forwarding && "
        "echo 0 | tee ipv4/conf/*/rp_filter > /dev/null");
    run("for f in -4 -6; do ip $f route add default dev wan0 && ip $f route add default dev lan0 table 5 && "
        "ip $f rule add iif wan0 table 5; done");
    for (uint32_t seed = 1; seed <= 2 * SEEDS; seed++) {
        struct model_random r = model_seed(seed);
        struct datapath_state wanted;
        const bool listed = seed <= SEEDS;
        snprintf(config.wan, sizeof(config.wan), "%s", listed ? "wan0" : "wan1");
        config.backend = seed % 2 == 0 ? GM_BACKEND_USER : GM_BACKEND_XFRM;
        draw_state(&r, &member, &wanted);
        assert_ok(apply_to(guard, &config, &wanted));
        for (unsigned i = 0; i < PACKETS; i++) {
            uint8_t bytes[RAW_MAX];
            struct ip_packet packet;
            const enum policy_path path = (enum policy_path)(1u << i % 4);
            const struct model_packet p = draw_packet(&r, path, &member);
            assert_ok(ip_packet_decode(&packet, encode(bytes, &p, model_draw(&r, 2) != 0)));
            const struct policy_verdict verdict = policy_interpret(wanted.rules, &packet, path);
            const bool drops = verdict.action != POLICY_NONE
                                   ? verdict.action != POLICY_CLEAR
                                   : wanted.closed && listed && (path & POLICY_FORWARDED) != 0;
            if (is_dropped_on(path, &packet) != drops)
                fail_msg("seed %u, packet %u, path %d: expected %s", seed, i, path,
                         drops ? "a drop" : "no drop");
            if (verdict.action != POLICY_NONE)
                seen[wanted.rules->entries[verdict.entry].origin]++;
        }
    }
    for (enum policy_origin origin = POLICY_OF_NEIGHBOUR; origin <= POLICY_OF_DNS; origin++)
        assert_true(seen[origin] != 0 || origin == POLICY_OF_RAFT || origin == POLICY_OF_REKEY);
    assert_true(seen[POLICY_OF_GROUP] != 0 && seen[POLICY_OF_LAST_ACL] != 0 && seen[POLICY_OF_CLOSED] != 0);
}

/* Sends a protected packet to the MAC address 02:00:00:00:00:0N. Returns true if it leaves the other port. */
static bool crosses_bridge(uint8_t mac, uint8_t source)
{
    uint8_t frame[ETH_HLEN + RAW_MAX] = {2, 0, 0, 0, 0, mac, 2, 0, 0, 0, 0, 9, 0x08}, got[sizeof(frame)];
    struct model_packet p = flow(false, IPPROTO_UDP, 1, 2);
    p.src.bytes[1] = source;
    const size_t len = ETH_HLEN + encode(frame + ETH_HLEN, &p, false).len;
    assert_int_equal(write(devices[0], frame, len), len);
    while (read(devices[1], got, sizeof(got)) > 0)
        if (got[5] == 2 && got[0] == 2 && got[12] == 0x08 && got[13] == 0)
            return true;
    return false;
}

static void a_bridge_switches_freely_but_its_routing_is_guarded(void **state)
{
    (void)state;
    enum { ROUTER = 1, NEIGHBOUR = 2, REMOTE_SOURCE = 1, LOCAL_SOURCE = 7 };
    set_up();
    if (access("/proc/sys/net/bridge/bridge-nf-call-iptables", W_OK) != 0)
        skip();
    devices[0] = open_device("port0", IFF_TAP);
    devices[1] = open_device("port1", IFF_TAP);
    run("cd /proc/sys/net && echo 1 | tee ipv4/ip_forward > bridge/bridge-nf-call-iptables && "
        "echo 0 | tee ipv4/conf/*/rp_filter ipv4/conf/*/send_redirects > /dev/null");
    run("ip link add br0 address 02:00:00:00:00:01 up type bridge && ip link set port0 master br0 && "
        "ip link set port1 master br0 && ip address add 10.7.0.9/24 dev br0");
    run("ip route add 10.2.0.0/16 via 10.7.0.2 && ip neigh add 10.7.0.2 lladdr 02:00:00:00:00:02 dev br0");
    assert_true(crosses_bridge(ROUTER, REMOTE_SOURCE));
    for (unsigned i = 0; i < 8; i++) {
        struct datapath_state wanted = {.closed = (i & 1) != 0, .selectors = &any4, .selector_count = 1};
        config.backend = (i & 2) != 0 ? GM_BACKEND_USER : GM_BACKEND_XFRM;
        snprintf(config.wan, sizeof(config.wan), "%s", (i & 4) != 0 ? "br0" : "wan0");
        assert_ok(apply_to(guard, &config, &wanted));
        assert_true(crosses_bridge(NEIGHBOUR, REMOTE_SOURCE));
        const uint64_t before = drops_on(POLICY_FORWARD_IN);
        assert_false(crosses_bridge(ROUTER, REMOTE_SOURCE));
        assert_int_equal(drops_on(POLICY_FORWARD_IN), before + 1);
        assert_false(crosses_bridge(ROUTER, LOCAL_SOURCE));
    }
    run("saved=$(nft list ruleset) && nft flush ruleset && echo \"$saved\" | nft -f -");
}

static void no_route_or_address_makes_an_unlisted_network_local(void **state)
{
    (void)state;
    static const char *const changes[] = {
        "true",
        "ip route add 10.8.0.0/16 via 10.2.0.2",
        "ip route add 10.0.0.0/8 via 10.2.0.2",
        "ip route add default via 10.2.0.2 table 7",
        "ip address change 10.2.0.9/24 dev sink valid_lft 600 preferred_lft 600",
    };
    set_up();
    const struct model_packet p = flow(false, IPPROTO_UDP, 1, 2);
    for (size_t i = 0; i < ARRAY_LEN(changes); i++) {
        run("ip -4 address flush dev sink && ip address add 10.2.0.9/24 dev sink && %s", changes[i]);
        assert_ok(
            apply_to(guard, &config, &(struct datapath_state){.selectors = &any4, .selector_count = 1}));
        if (!is_dropped(&p, PLAIN))
            fail_msg("%s: expected a drop", changes[i]);
    }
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
    guard_repair(guard);
    assert_true(is_dropped(&p, PLAIN));
    run("nft flush ruleset");
    assert_false(is_dropped(&p, PLAIN));
    guard_repair(guard);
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
    assert_ok(guard_open(&config, true, &guard));
    assert_true(guard_is_inherited(guard));
    assert_ok(apply_to(guard, &config, &(struct datapath_state){.closed = true}));
    assert_true(is_dropped(&p, PLAIN));
    assert_int_equal(guard_drops(guard)->packets[GUARD_DROP_ROUTE], 1);
}

static void assert_role_changes_to(const char *name, enum link_role role)
{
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
    assert_ok(guard_open(&second, false, &other));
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
    static struct selector entries[POLICY_CONTROL_MAX];
    static struct policy_entry control[POLICY_CONTROL_MAX];
    for (size_t i = 0; i < ARRAY_LEN(entries); i++) {
        entries[i] = (struct selector){.protocol = IPPROTO_UDP, .src_port = 1, .dst_port = (uint16_t)(i + 1)};
        assert_ok(prefix_parse(&entries[i].src, "fd00::/17"));
        entries[i].dst = entries[i].src;
        control[i] =
            (struct policy_entry){entries[i], POLICY_CLEAR, POLICY_OF_RAFT, .paths = POLICY_ANY_PATH};
    }
    for (config.lan_count = 0; config.lan_count < GM_LAN_MAX; config.lan_count++)
        snprintf(config.lan[config.lan_count], GM_DEVICE_MAX, "vlan%u", (unsigned)config.lan_count);
    run("seq -f 'address add fd07:%%g::1/64 dev sink nodad' 500 | ip -batch -");
    assert_ok(apply_to(guard, &config,
                       &(struct datapath_state){.selectors = entries,
                                                .selector_count = POLICY_SELECTOR_MAX,
                                                .denies = entries,
                                                .deny_count = GM_DENY_MAX,
                                                .control = control,
                                                .control_count = POLICY_CONTROL_MAX}));
    struct model_packet p = flow(true, IPPROTO_UDP, 1, 2);
    assert_true(is_dropped(&p, LATER_FRAGMENT));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(random_acls_drop_exactly_what_they_protect, tear_down),
        cmocka_unit_test_teardown(long_acls_keep_their_order_in_sets, tear_down),
        cmocka_unit_test_teardown(at_boot_the_router_opens_no_flow_to_another_site, tear_down),
        cmocka_unit_test_teardown(an_uplink_address_does_not_escape_random_acls, tear_down),
        cmocka_unit_test_teardown(ports_do_not_exempt_later_fragments, tear_down),
        cmocka_unit_test_teardown(the_kernel_agrees_with_the_rule_list_on_every_path, tear_down),
        cmocka_unit_test_teardown(a_bridge_switches_freely_but_its_routing_is_guarded, tear_down),
        cmocka_unit_test_teardown(no_route_or_address_makes_an_unlisted_network_local, tear_down),
        cmocka_unit_test_teardown(the_table_is_restored_and_can_be_saved, tear_down),
        cmocka_unit_test_teardown(a_restart_with_kernel_encryption_keeps_the_acl, tear_down),
        cmocka_unit_test_teardown(roles_follow_routes_and_other_instances, tear_down),
        cmocka_unit_test_teardown(the_largest_policy_fits, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
