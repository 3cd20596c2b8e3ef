/* packet_tap_test.c - what a tap on all devices receives, and which packet sockets affect a bridge's packets. */
#include "gm-agent/datapath/kernel/packet_tap.h"

#include "gm-agent/datapath/kernel/conntrack.h"
#include "tests/lib/test.h"
#include "tests/unit/gm-agent/netns.h"

enum { BUFFER_BYTES = 65536, PACKET_LEN = 64, TAG_AT = PACKET_LEN - 1 };

static const uint8_t own_mac[ETH_ALEN] = {2, 0, 0, 0, 0, 1}, other_mac[ETH_ALEN] = {2, 0, 0, 0, 0, 2};

static void enter_new_router(void)
{
    if (!can_do())
        skip();
    assert_int_equal(unshare(CLONE_NEWNET), 0);
    run("ip link add wan0 up address 02:00:00:00:00:01 type veth peer name peer && ip link set peer up");
    run("ip link add lan0 up type bridge");
}

static int open_socket(const char *device, uint16_t protocol)
{
    const struct sockaddr_ll at = {
        .sll_family = AF_PACKET, .sll_protocol = htons(protocol), .sll_ifindex = (int)if_nametoindex(device)};
    const int fd = socket(AF_PACKET, SOCK_DGRAM, 0);
    assert_int_equal(bind(fd, (const struct sockaddr *)&at, sizeof(at)), 0);
    return fd;
}

static void send_frame(uint16_t protocol, const uint8_t mac[ETH_ALEN], uint8_t packet[PACKET_LEN],
                       uint8_t tag)
{
    struct sockaddr_ll to = {.sll_family = AF_PACKET,
                             .sll_protocol = htons(protocol),
                             .sll_ifindex = (int)if_nametoindex("peer"),
                             .sll_halen = ETH_ALEN};
    const int fd = socket(AF_PACKET, SOCK_DGRAM, 0);
    memcpy(to.sll_addr, mac, ETH_ALEN);
    packet[TAG_AT] = tag;
    assert_int_equal(sendto(fd, packet, PACKET_LEN, 0, (const struct sockaddr *)&to, sizeof(to)), PACKET_LEN);
    close(fd);
}

/* Every frame leaves through one device of the router and arrives at another. Only the last may be received. */
static void check_tap(enum packet_tap kind, uint16_t protocol, uint8_t packet[PACKET_LEN], size_t type_at)
{
    uint8_t received[PACKET_LEN];
    struct pollfd tap = {.events = POLLIN};
    assert_ok(packet_tap_open(kind, BUFFER_BYTES, &tap.fd));
    assert_ok(packet_tap_listen(kind, tap.fd, 0));
    send_frame(ETH_P_802_EX1, own_mac, packet, 1);
    send_frame(protocol, other_mac, packet, 2);
    packet[type_at]++;
    send_frame(protocol, own_mac, packet, 3);
    packet[type_at]--;
    send_frame(protocol, own_mac, packet, 4);
    assert_int_equal(poll(&tap, 1, DEADLINE_MS), 1);
    assert_int_equal(recv(tap.fd, received, sizeof(received), 0), PACKET_LEN);
    assert_memory_equal(received, packet, PACKET_LEN);
    assert_int_equal(recv(tap.fd, received, sizeof(received), 0), -1);
    close(tap.fd);
}

static void a_tap_on_all_devices_receives_only_mtu_errors(void **state)
{
    (void)state;
    uint8_t four[PACKET_LEN] = {0x45, [9] = IPPROTO_ICMP, [20] = 3, 4};
    uint8_t six[PACKET_LEN] = {0x60, [6] = IPPROTO_ICMPV6, [40] = 2};
    enter_new_router();
    check_tap(TAP_TOO_BIG, ETH_P_IP, four, 20);
    check_tap(TAP_TOO_BIG_6, ETH_P_IPV6, six, 40);
}

static bool is_refused_with(const struct topology *topology, const char *device, uint16_t protocol)
{
    const int fd = open_socket(device, protocol);
    const bool refuses = conntrack_refuses_bridged(topology);
    close(fd);
    return refuses;
}

static void only_ip_sockets_on_a_local_bridge_affect_its_packets(void **state)
{
    (void)state;
    static struct topology topology = {.links = {{.role = LINK_WAN}, {.role = LINK_LAN, .bridge = true}},
                                       .link_count = 2};
    int tap = -1;
    enter_new_router();
    topology.links[0].index = if_nametoindex("wan0");
    topology.links[1].index = if_nametoindex("lan0");
    if (access("/proc/sys/net/bridge/bridge-nf-call-iptables", W_OK) != 0)
        skip();
    run("echo 1 > /proc/sys/net/bridge/bridge-nf-call-iptables");
    assert_ok(packet_tap_open(TAP_TOO_BIG, BUFFER_BYTES, &tap));
    assert_ok(packet_tap_listen(TAP_TOO_BIG, tap, 0));
    run("! grep -w 0800 /proc/net/packet");
    assert_false(conntrack_refuses_bridged(&topology));
    assert_false(is_refused_with(&topology, "lan0", ETH_P_ALL));
    assert_false(is_refused_with(&topology, "wan0", ETH_P_IP));
    assert_true(is_refused_with(&topology, "lan0", ETH_P_IP));
    assert_true(is_refused_with(&topology, "lan0", ETH_P_IPV6));
    run("cd /proc/sys/net/bridge && echo 0 > bridge-nf-call-iptables && echo 0 > bridge-nf-call-ip6tables");
    assert_false(is_refused_with(&topology, "lan0", ETH_P_IP));
    close(tap);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_tap_on_all_devices_receives_only_mtu_errors),
        cmocka_unit_test(only_ip_sockets_on_a_local_bridge_affect_its_packets),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
