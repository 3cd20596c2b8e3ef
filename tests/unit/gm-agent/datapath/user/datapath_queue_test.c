/* The user back end on the real kernel: traffic that is encrypted after routing. The router test sends only UDP. */
#include <netinet/tcp.h>

#include "tests/unit/gm-agent/netns.h"

enum { TRANSFER = 300000 };

/* Sends from h1 to h2 over TCP, and returns the source that h2 saw. Only ESP may cross the WAN. */
static const char *transfer(struct net *net, const char *from)
{
    static uint8_t data[TRANSFER];
    static char seen[INET_ADDRSTRLEN];
    struct sockaddr_in local = {.sin_family = AF_INET}, peer = {0};
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(PORT)};
    socklen_t len = sizeof(peer);
    unsigned esp, clear;
    assert_int_equal(inet_pton(AF_INET, from, &local.sin_addr), 1);
    assert_int_equal(inet_pton(AF_INET, "192.168.14.10", &to.sin_addr), 1);
    enter(net, H2);
    const int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(listener, (struct sockaddr *)&to, sizeof(to)), 0);
    assert_int_equal(listen(listener, 1), 0);
    enter(net, H1);
    const int client = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(client, (struct sockaddr *)&local, sizeof(local)), 0);
    assert_true(connect(client, (struct sockaddr *)&to, sizeof(to)) == 0 || errno == EINPROGRESS);
    assert_true(serve_until(net, listener, DEADLINE_MS));
    const int server = accept4(listener, (struct sockaddr *)&peer, &len, SOCK_CLOEXEC);
    for (size_t sent = 0, got = 0; got < TRANSFER;) {
        const ssize_t written = send(client, data, TRANSFER - sent, 0);
        sent += written > 0 ? (size_t)written : 0;
        assert_true(serve_until(net, server, DEADLINE_MS));
        got += (size_t)recv(server, data, sizeof(data), 0);
    }
    look_at_wire(net, &esp, &clear);
    assert_true(esp > 0);
    assert_int_equal(clear, 0);
    close(server);
    close(client);
    close(listener);
    return inet_ntop(AF_INET, &peer.sin_addr, seen, sizeof(seen));
}

static void a_connection_that_nat_moves_into_the_acl_is_encrypted(void **state)
{
    (void)state;
    if (!can_do())
        skip();
    struct net *net = net_open();
    enter(net, H1);
    run("ip address add 172.20.0.10/24 dev eth0");
    enter(net, GM1);
    run("ip address add 172.20.0.1/24 dev lan0");
    run("nft 'add table ip site; add chain ip site nat { type nat hook postrouting priority srcnat; };"
        "add rule ip site nat oifname wan0 ip saddr 172.20.0.10 ip protocol tcp snat to "
        "192.168.13.99:2000-2009'");
    run("nft 'add chain ip site filter { type filter hook forward priority 0; };"
        "add rule ip site filter ct state invalid drop'");
    exchange(net, 100);
    apply(net, net->gm1, 1, &net->teks[0]);
    assert_string_equal(transfer(net, "172.20.0.10"), "192.168.13.99");
    net_close(net);
}

/* The gateway is only in the rule's table. */
static void route_by_input_interface(struct net *net)
{
    enter(net, GM1);
    run("ip route add default via 10.1.13.1 table 100 && ip route add throw 192.168.13.0/24 table 100");
    run("ip rule add iif lan0 lookup 100 priority 20000 && ip route delete default");
    apply(net, net->gm1, 1, &net->teks[0]);
}

static void packets_of_every_size_follow_a_rule_on_the_input_interface(void **state)
{
    (void)state;
    if (!can_do())
        skip();
    struct net *net = net_open();
    const int fragment = IP_PMTUDISC_DONT;
    route_by_input_interface(net);
    assert_int_equal(setsockopt(net->h1, IPPROTO_IP, IP_MTU_DISCOVER, &fragment, sizeof(fragment)), 0);
    assert_int_equal(setsockopt(net->h2, IPPROTO_IP, IP_MTU_DISCOVER, &fragment, sizeof(fragment)), 0);
    for (size_t len = 1380; len < 1480; len++)
        exchange(net, len);
    exchange(net, 30000);
    assert_string_equal(transfer(net, "192.168.13.10"), "192.168.13.10");
    net_close(net);
}

/* No guard is installed here, as during a reload of the firewall. */
static void the_queues_survive_a_flush_and_a_saved_ruleset(void **state)
{
    (void)state;
    if (!can_do())
        skip();
    struct net *net = net_open();
    route_by_input_interface(net);
    run("saved=$(nft list ruleset 2> /dev/null) && printf 'flush ruleset\\n%%s\\n' \"$saved\" | nft -f -");
    assert_string_equal(transfer(net, "192.168.13.10"), "192.168.13.10");
    net->gm1->ops->close(net->gm1);
    net->gm1 = NULL;
    enter(net, GM1);
    run("test -z \"$(nft list ruleset)\"");
    net_close(net);
}

static void a_decrypted_packet_without_a_lan_route_returns_to_the_wan_encrypted(void **state)
{
    (void)state;
    if (!can_do())
        skip();
    struct net *net = net_open();
    unsigned esp, clear;
    enter(net, WAN);
    run("ip route add 192.168.15.0/24 via 10.1.14.2");
    send_to(net->h1, "192.168.15.10", "x", 1, 0);
    assert_false(serve_until(net, net->h2, 200));
    look_at_wire(net, &esp, &clear);
    assert_in_range(esp, 2, 64); /* It circles until its TTL expires, as it would without agents. */
    assert_int_equal(clear, 0);
    net_close(net);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_connection_that_nat_moves_into_the_acl_is_encrypted),
        cmocka_unit_test(packets_of_every_size_follow_a_rule_on_the_input_interface),
        cmocka_unit_test(the_queues_survive_a_flush_and_a_saved_ruleset),
        cmocka_unit_test(a_decrypted_packet_without_a_lan_route_returns_to_the_wan_encrypted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
