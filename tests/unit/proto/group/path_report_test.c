/* Sites, plans and observations on the wire, with generated contents. */
#include <string.h>

#include "proto/group/member_report.h"
#include "tests/lib/seeded.h"
#include "tests/lib/test.h"

enum { ROUNDS = 2000, NETWORK_MAX = 80 };

static struct site_address some_address(bool is_ipv6)
{
    struct site_address address = {{.family = is_ipv6 ? AF_INET6 : AF_INET}, 0};
    seeded_fill(address.addr.bytes, addr_len(&address.addr));
    address.addr.bytes[0] &= 0x7f;
    address.bits = (uint8_t)seeded_below((8 * addr_len(&address.addr)) + 1);
    return address;
}

static struct prefix some_network(void)
{
    const struct site_address address = some_address(seeded_below(2));
    const struct prefix lan = site_address_lan(&address);
    assert_true(prefix_has(&lan, &address.addr));
    return lan;
}

static void every_network_arrives_or_is_counted(void **state)
{
    (void)state;
    for (int round = 0; round < ROUNDS; round++) {
        uint8_t wire[SITE_LEN_MAX];
        struct site sent = {.addresses = {some_address(false), some_address(true)}}, received;
        struct site_network kept[NETWORK_MAX] = {0}, network;
        const size_t total = seeded_below(NETWORK_MAX);
        memset(sent.host_name, 'x', seeded_below(SITE_HOST_NAME_MAX));
        for (size_t i = 0; i < total; i++) {
            kept[i - sent.omitted] = (struct site_network){some_network(), seeded_below(SITE_ENCRYPTED + 1)};
            site_add_network(&sent, &kept[i - sent.omitted]);
        }
        struct writer w = writer_over(wire, sizeof(wire));
        site_write(&w, &sent);
        struct reader r = reader_over(writer_bytes(&w));
        site_read(&r, &received);
        assert_ok(reader_end(&r));
        assert_true(site_equal(&sent, &received));
        size_t count = 0;
        for (size_t cursor = 0; site_next_network(&received, &cursor, &network); count++) {
            assert_true(prefix_equal(&network.prefix, &kept[count].prefix));
            assert_int_equal(network.protection, kept[count].protection);
            assert_true(site_find_network(&received, &kept[count].prefix.addr, &network));
            assert_true(network.prefix.bits >= kept[count].prefix.bits);
        }
        assert_int_equal(count + received.omitted, total);
    }
}

static void write_longest_messages(struct writer *w)
{
    struct site site = {"branch\n", .addresses = {some_address(false), some_address(true)}};
    struct path_plan plan = {PATH_PEER_MAX, .check = {1, .peer = some_address(true)}};
    struct path_report report = {PATH_PEER_MAX, .check.id = 1};
    for (size_t i = 0; i < PATH_PEER_MAX; i++) {
        plan.peers[i].address = some_address(true);
        report.observations[i].lan = site_address_lan(&plan.peers[i].address);
        site_add_network(&site, &(struct site_network){.prefix = some_network()});
    }
    path_plan_write(w, &plan);
    assert_int_equal(w->len, PATH_PLAN_LEN_MAX);
    path_report_write(w, &report);
    assert_in_range(w->len - PATH_PLAN_LEN_MAX, 1, PATH_REPORT_LEN_MAX);
    site_write(w, &site);
}

static void a_damaged_message_is_rejected_or_read_exactly(void **state)
{
    (void)state;
    for (int round = 0; round < 10 * ROUNDS; round++) {
        uint8_t wire[PATH_PLAN_LEN_MAX + PATH_REPORT_LEN_MAX + SITE_LEN_MAX], again[sizeof(wire)];
        struct writer w = writer_over(wire, sizeof(wire)), copy = writer_over(again, sizeof(again));
        struct path_plan plan;
        struct path_report report;
        struct site site;
        struct site_network network;
        write_longest_messages(&w);
        for (int i = 0; i < round % 3; i++)
            wire[seeded_below(w.len)] = (uint8_t)seeded_next();
        struct reader r = reader_over(writer_bytes(&w));
        path_plan_read(&r, &plan);
        path_report_read(&r, &report);
        site_read(&r, &site);
        if (round % 3 != 0 && reader_end(&r) != E_OK)
            continue;
        path_plan_write(&copy, &plan);
        path_report_write(&copy, &report);
        site_write(&copy, &site);
        seeded_check(bytes_equal(writer_bytes(&w), writer_bytes(&copy)), "round %d", round);
        assert_null(strchr(site.host_name, '\n'));
        for (size_t cursor = 0; site_next_network(&site, &cursor, &network);)
            assert_true(network.prefix.bits <= 8 * addr_len(&network.prefix.addr));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(every_network_arrives_or_is_counted, seeded_setup),
        cmocka_unit_test_setup(a_damaged_message_is_rejected_or_read_exactly, seeded_setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
