/* Interrupted dumps and small socket buffers, on the real kernel. Skipped without the privileges. */
#include <netinet/in.h>

#include <libmnl/libmnl.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/rtnetlink.h>
#include <pthread.h>
#include <stdatomic.h>

#include "gm-agent/datapath/kernel/nft_match.h"
#include "gm-agent/host/nft_table.h"
#include "tests/unit/gm-agent/netns.h"

enum { ADDRESSES = 2000, RULES = 3000, BATCH_MAX = 2 << 20, PROBES_MAX = 5000000 };

static struct netlink_socket *enter_namespace(int family)
{
    struct netlink_socket *s;
    if (!can_do())
        skip();
    assert_int_equal(unshare(CLONE_NEWNET), 0);
    run("ip link set lo up");
    assert_ok(netlink_socket_open(&s, family, 0));
    return s;
}

struct dump {
    unsigned disturbances, restarts, count;
};

static bool on_address(const struct nlmsghdr *message, void *context)
{
    struct dump *dump = context;
    (void)message;
    if (dump->count++ == 0 && dump->restarts < dump->disturbances)
        run("ip address add 192.0.2.1/32 dev lo && ip address del 192.0.2.1/32 dev lo");
    return true;
}

static void on_restart(void *context)
{
    struct dump *dump = context;
    dump->restarts++;
    dump->count = 0;
}

static void an_interrupted_dump_is_drained_and_repeated(void **state)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[64] = {0};
    struct netlink_socket *route = enter_namespace(NETLINK_ROUTE);
    struct nlmsghdr *request = mnl_nlmsg_put_header(buffer);
    (void)state;
    request->nlmsg_type = RTM_GETADDR;
    request->nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP;
    ((struct ifaddrmsg *)mnl_nlmsg_put_extra_header(request, sizeof(struct ifaddrmsg)))->ifa_family = AF_INET;
    run("for i in $(seq %d); do echo address add 10.0.$((i / 256)).$((i %% 256))/32 dev lo; done | ip -batch "
        "-",
        ADDRESSES - 1);
    struct dump always = {.disturbances = NETLINK_SOCKET_DUMP_TRIES}, twice = {.disturbances = 2};
    assert_err(netlink_socket_dump(route, request, on_address, on_restart, &always), E_STALE);
    assert_int_equal(always.count, ADDRESSES);
    assert_ok(netlink_socket_dump(route, request, on_address, on_restart, &twice));
    assert_int_equal(twice.restarts, 2);
    assert_int_equal(twice.count, ADDRESSES);
    netlink_socket_close(route);
}

/* Only the last rule drops, so an incomplete table lets packets pass. */
static err_t commit(struct nft_table *table, struct netlink_socket *nft, bool recreates)
{
    static uint8_t buffer[BATCH_MAX];
    struct nft_batch b;
    struct bytes batch;
    uint32_t last_seq;
    nft_batch_begin(&b, buffer, sizeof(buffer), netlink_socket_next_seq(nft));
    nft_table_remove(&b, NFPROTO_IPV4, table->name);
    nft_table_new(&b);
    nft_chain_new(&b, "out", &(struct nft_hook){"filter", NF_INET_LOCAL_OUT, 0, NULL});
    for (unsigned i = 0; i < RULES; i++) {
        nft_rule_begin(&b, "out");
        nft_match_protocol(&b, IPPROTO_TCP, true);
        nft_rule_finish(&b, NF_ACCEPT, NULL);
    }
    nft_rule_always(&b, "out", NF_DROP, NULL);
    assert_ok(nft_batch_finish(&b, &batch, &last_seq));
    return nft_table_commit(table, nft, batch, last_seq, recreates);
}

struct prober {
    atomic_bool stop;
    atomic_uint sent;
    unsigned passed;
};

static void *probe(void *context)
{
    struct prober *prober = context;
    const struct sockaddr_in to = {AF_INET, htons(PORT), {htonl(INADDR_LOOPBACK)}, {0}};
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    for (; !prober->stop && prober->sent < PROBES_MAX; prober->sent++)
        prober->passed += sendto(fd, "", 1, 0, (const struct sockaddr *)&to, sizeof(to)) == 1;
    close(fd);
    return NULL;
}

static void a_batch_beyond_the_send_buffer_leaves_no_gap(void **state)
{
    const int default_wmem_max = 212992;
    struct netlink_socket *nft = enter_namespace(NETLINK_NETFILTER);
    struct nft_table table = {.name = NFT_TABLE_PREFIX "test"};
    struct prober prober = {0};
    pthread_t thread;
    (void)state;
    assert_ok(commit(&table, nft, true));
    const struct nft_digest whole = table.digest;
    assert_int_equal(
        setsockopt(netlink_socket_fd(nft), SOL_SOCKET, SO_SNDBUF, &default_wmem_max, sizeof(int)), 0);
    assert_err(commit(&table, nft, false), E_LIMIT);
    assert_int_equal(pthread_create(&thread, NULL, probe, &prober), 0);
    while (prober.sent == 0)
        sched_yield();
    const err_t err = commit(&table, nft, true);
    prober.stop = true;
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_ok(err);
    assert_int_equal(prober.passed, 0);
    assert_memory_equal(&table.digest, &whole, sizeof(whole));
    assert_int_equal(nft_table_check(&table, nft), NFT_TABLE_INTACT);
    run("test \"$(nft list tables)\" = 'table ip %s'", table.name);
    netlink_socket_close(nft);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_interrupted_dump_is_drained_and_repeated),
        cmocka_unit_test(a_batch_beyond_the_send_buffer_leaves_no_gap),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
