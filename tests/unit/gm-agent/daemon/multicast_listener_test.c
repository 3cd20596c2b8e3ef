/* The socket of the rekeys' multicast group, in a network namespace of the test's own: joined towards the WAN
 * and nowhere else, heard there alone, moved, and left. Skipped without the privileges. */
#include "base/event.h"
#include "gm-agent/daemon/multicast_listener.h"
#include "tests/unit/gm-agent/datapath/xfrm/xfrm_kernel.h"

static uv_loop_t uv;
static struct udp_receiver receiver = {.uv = &uv};
static struct agent agent;
static struct multicast_listener multicast;
static struct gm_config member;

static void listen_to(uint8_t last, bool devices)
{
    agent.keys.listen.active = last != 0;
    agent.keys.rekey_group = (struct endpoint){addr_v4(239, 1, 1, last), 848};
    multicast_listener_follow(&multicast, devices);
}

static bool joined(const char *device, const char *group)
{
    char command[64];
    snprintf(command, sizeof(command), "ip maddress show dev %s", device);
    return has(command, group);
}

static int open_loop(void **state)
{
    if (setup(state) != 0)
        return -1;
    memset(&member, 0, sizeof(member));
    member.datapath = config;
    agent = (struct agent){.config = &member};
    multicast = (struct multicast_listener){&receiver, .agent = &agent};
    return uv_loop_init(&uv) == 0 ? 0 : -1;
}

static int close_loop(void **state)
{
    multicast_listener_close(&multicast);
    uv_run(&uv, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&uv), 0);
    return teardown(state);
}

static void it_joins_towards_the_wan_moves_and_leaves(void **state)
{
    (void)state;
    listen_to(1, false);
    assert_true(joined("wan", "239.1.1.1"));
    assert_false(joined("lan", "239.1.1.1"));
    listen_to(2, false);
    uv_run(&uv, UV_RUN_NOWAIT);
    assert_false(joined("wan", "239.1.1.1"));
    assert_true(joined("wan", "239.1.1.2"));
    listen_to(0, false);
    uv_run(&uv, UV_RUN_NOWAIT);
    assert_false(joined("wan", "239.1.1.2"));
}

static void a_device_that_comes_anew_is_joined_anew(void **state)
{
    (void)state;
    uint64_t errors = event_count(EV_SOCKET_ERROR);
    listen_to(1, false);
    run("ip link del wan");
    listen_to(1, true);
    listen_to(1, false); /* tried at each step, said once */
    assert_int_equal(event_count(EV_SOCKET_ERROR), errors + 1);
    run("ip link add wan type veth peer name w; ip link set wan up; ip link set w up");
    listen_to(1, false);
    assert_true(joined("wan", "239.1.1.1"));
}

/* Sent by the far end of a device. */
static void cast(const char *device)
{
    struct ip_mreqn by = {.imr_ifindex = (int)if_nametoindex(device)};
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(848)};
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    inet_pton(AF_INET, "239.1.1.1", &to.sin_addr);
    assert_int_equal(setsockopt(fd, IPPROTO_IP, IP_MULTICAST_IF, &by, sizeof(by)), 0);
    assert_int_equal(sendto(fd, "push", 4, 0, (struct sockaddr *)&to, sizeof(to)), 4);
    close(fd);
}

static void who_sends_on_a_lan_is_not_heard(void **state)
{
    int fd;
    char got[8];
    (void)state;
    run("ip addr add 100.64.1.2/24 dev w; ip addr add 10.1.0.1/24 dev lan_far; ip link set lan_far up;"
        "sysctl -w net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.wan.rp_filter=0 net.ipv4.conf.lan.rp_filter=0 "
        "net.ipv4.conf.wan.accept_local=1 net.ipv4.conf.lan.accept_local=1");
    struct ip_mreqn there = {.imr_ifindex = (int)if_nametoindex("lan")}; /* another program of this machine */
    int other = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    inet_pton(AF_INET, "239.1.1.1", &there.imr_multiaddr);
    assert_int_equal(setsockopt(other, IPPROTO_IP, IP_ADD_MEMBERSHIP, &there, sizeof(there)), 0);
    listen_to(1, false);
    assert_int_equal(uv_fileno((uv_handle_t *)&multicast.listener->udp, &fd), 0);
    struct pollfd p = {.fd = fd, .events = POLLIN};
    cast("lan_far");
    cast("w");
    assert_int_equal(poll(&p, 1, DEADLINE_MS), 1);
    assert_int_equal(recv(fd, got, sizeof(got), 0), 4);
    assert_int_equal(poll(&p, 1, 0), 0); /* the other one was there before */
    close(other);
}

#define LOOP(name) cmocka_unit_test_setup_teardown(name, open_loop, close_loop)

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOOP(it_joins_towards_the_wan_moves_and_leaves),
        LOOP(a_device_that_comes_anew_is_joined_anew),
        LOOP(who_sends_on_a_lan_is_not_heard),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
