/* The WAN device of the user back end is deleted and made anew, with the same name and another index, on the real kernel. Skipped
 * without the privileges. */
#include "tests/unit/gm-agent/netns.h"

static err_t apply_anew(struct net *net, const char **why)
{
    static const uint32_t sids[] = {1, 2, 3};
    struct datapath_state state = {.selectors = net->selectors,
                                   .selector_count = net->selector_count,
                                   .in = {&net->teks[0], &net->teks[1]},
                                   .in_count = 2,
                                   .out = &net->teks[1],
                                   .sid_bits = 8,
                                   .sids = sids,
                                   .sid_count = ARRAY_LEN(sids)};
    return apply_state(net, net->gm1, state, why);
}

static void make_wan_anew(struct net *net)
{
    link_nodes(net, GM1, "wan0", "10.1.13.2/24", WAN, "gm1", "10.1.13.1/24");
    run("ip route replace 192.168.13.0/24 via 10.1.13.2");
    enter(net, GM1);
    run("ip route replace default via 10.1.13.1");
}

static void hosts_talk_by_a_device_that_came_anew(uint32_t threads)
{
    if (!can_do())
        skip();
    struct net *net = net_open_as(true, threads, 0);
    const char *why = NULL;
    unsigned esp, clear;
    assert_ok(apply_anew(net, &why));
    exchange(net, 100);
    look_at_wire(net, &esp, &clear);
    for (unsigned i = 0; i < 2; i++) {
        enter(net, GM1);
        run("ip link del wan0");
        assert_err(apply_anew(net, &why), E_NOT_FOUND);
        assert_string_equal(why, "the WAN interface does not exist");
        make_wan_anew(net);
        assert_ok(apply_anew(net, &why));
        exchange(net, 100);
        exchange(net, 4000); /* each fragment */
        look_at_wire(net, &esp, &clear);
        assert_true(esp > 0);
        assert_int_equal(clear, 0);
    }
    net_close(net);
}

static void with_one_thread(void **state)
{
    (void)state;
    hosts_talk_by_a_device_that_came_anew(1);
}

static void with_several_threads(void **state)
{
    (void)state;
    hosts_talk_by_a_device_that_came_anew(3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(with_one_thread),
        cmocka_unit_test(with_several_threads),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
