/* Multicast of hosts: does the router's multicast routing lead it to where it is protected? */
#include "gm-agent/site/router.h"

#include "tests/lib/test.h"

#define HEAD "Interface      BytesIn  PktsIn  BytesOut PktsOut Flags Local    Remote\n"
#define LAN " 0 lan0              84       1         0       0 00000 010DA8C0 00000000\n"
#define WAN " 1 wan0               0       0        84       1 00000 020D010A 00000000\n"
#define TUN " 2 gdoi0              0       0         0       0 00000 00000000 00000000\n"

static struct gm_datapath_config branch(enum gm_backend backend)
{
    return (struct gm_datapath_config){
        .backend = backend, .wan = "wan0", .tun = "gdoi0", .lan = {"lan0"}, .lan_count = 1};
}

static void with_the_user_back_end_it_must_go_to_an_uplink_or_the_tun(void **state)
{
    (void)state;
    const struct gm_datapath_config config = branch(GM_BACKEND_USER);
    assert_true(router_groups_stay(&config, config.backend, HEAD LAN));
    assert_false(router_groups_stay(&config, config.backend, HEAD LAN WAN));
    assert_false(router_groups_stay(&config, config.backend, HEAD LAN TUN));
}

static void with_the_kernel_s_ipsec_it_must_go_to_an_uplink(void **state)
{
    (void)state;
    const struct gm_datapath_config config = branch(GM_BACKEND_XFRM);
    assert_true(router_groups_stay(&config, config.backend, HEAD LAN TUN));
    assert_false(router_groups_stay(&config, config.backend, HEAD LAN WAN));
}

static void a_router_that_routes_none_of_its_lans_is_left_alone(void **state)
{
    (void)state;
    const struct gm_datapath_config config = branch(GM_BACKEND_USER);
    assert_false(router_groups_stay(&config, config.backend, ""));
    assert_false(router_groups_stay(&config, config.backend, HEAD));
    assert_false(router_groups_stay(&config, config.backend, HEAD WAN));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(with_the_user_back_end_it_must_go_to_an_uplink_or_the_tun),
        cmocka_unit_test(with_the_kernel_s_ipsec_it_must_go_to_an_uplink),
        cmocka_unit_test(a_router_that_routes_none_of_its_lans_is_left_alone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
