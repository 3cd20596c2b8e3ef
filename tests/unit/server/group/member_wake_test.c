#include "server/group/member_wake.h"

#include "server/gdoi/gdoi.h"
#include "server/gikev2/gikev2.h"
#include "tests/unit/server/group/network.h"

static struct network *open_network(bool gikev2)
{
    struct network *n = network_new(CLUSTER_LEVEL);
    n->rig->groups[0].protocol = gikev2 ? GROUP_PROTOCOL_GIKEV2 : GROUP_PROTOCOL_GDOI;
    rig_reload(n->rig);
    rig_pass(n->rig, DEADLINE_MS);
    for (size_t i = 0; i < AGENTS; i++)
        n->sites[i].config.gikev2 = gikev2;
    return network_start(n);
}

/* Wakes the first member repeatedly, and returns the time until it has the answer to a new report. */
static uint64_t wake(struct network *n)
{
    const struct identity identity = identity_from_addr(&n->sites[0].config.local.addr);
    const struct gm_reports *reports = &n->sites[0].agent.reports;
    const uint64_t start_ms = n->rig->mono_ms, sent_ms = reports->sent_ms;
    while (reports->sent_ms == sent_ms || reports->awaited != 0 ||
           reports->sent_ms < n->sites[0].agent.keys.registered_ms) {
        assert_true(n->rig->mono_ms - start_ms < DEADLINE_MS);
        member_wake(n->rig->core, rig_g1(n->rig), ks_group_member(rig_g1(n->rig), &identity));
        run(n, 2 * (uint64_t)TICK_MS);
    }
    return n->rig->mono_ms - start_ms;
}

static void requests_under_the_ike_sa_cause_one_report_a_second(void **state)
{
    (void)state;
    for (int gikev2 = 0; gikev2 <= 1; gikev2++) {
        struct network *n = open_network(gikev2);
        run(n, GM_REPORT_RUSH_MS);
        assert_in_range(wake(n), 0, 2 * TICK_MS);
        for (int i = 0; i < 3; i++)
            assert_in_range(wake(n), GM_REPORT_RUSH_MS - (2 * TICK_MS), GM_REPORT_RUSH_MS + (2 * TICK_MS));
        assert_int_equal(n->sites[0].agent.stats.registrations, 1);
        network_close(n);
    }
}

static void a_server_without_the_ike_sa_wakes_a_member(void **state)
{
    (void)state;
    for (int gikev2 = 0; gikev2 <= 1; gikev2++) {
        struct network *n = open_network(gikev2);
        gdoi_close(n->rig->core);
        gikev2_close(n->rig->core);
        assert_ok(gdoi_open(n->rig->core, n->rig->core->seed, NULL));
        assert_ok(gikev2_open(n->rig->core));
        rig_reload(n->rig);
        assert_in_range(wake(n), GM_REPORT_RUSH_MS, 15000);
        network_close(n);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(requests_under_the_ike_sa_cause_one_report_a_second),
        cmocka_unit_test(a_server_without_the_ike_sa_wakes_a_member),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
