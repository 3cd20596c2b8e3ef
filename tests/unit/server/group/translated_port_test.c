/* A NAT in front of the key server can translate a member's source port, and forget the mapping later. */
#include "tests/unit/server/group/network.h"

enum { OTHER_PORT = 40000, REKEY_MS_MAX = 100000 };

/* Site 0 has registered from OTHER_PORT. */
static struct network *network_with_other_port(bool gikev2, uint32_t retransmit_count)
{
    struct network *n = network_new(CLUSTER_LEVEL);
    n->rig->groups[0].protocol = gikev2 ? GROUP_PROTOCOL_GIKEV2 : GROUP_PROTOCOL_GDOI;
    n->rig->groups[0].retransmit_count = retransmit_count;
    rig_reload(n->rig);
    rig_pass(n->rig, DEADLINE_MS);
    for (size_t i = 0; i < AGENTS; i++)
        n->sites[i].config.gikev2 = gikev2;
    n->sites[0].config.local.port = OTHER_PORT;
    return network_start(n);
}

static void expire_mapping(struct network *n)
{
    n->sites[0].config.local.port = n->sites[0].agent.addresses.local.port = GDOI_PORT;
}

/* run() fails if a member sends with a TEK that another one lacks. */
static void assert_rekey_acknowledged_by_all(struct network *n)
{
    const struct ks_group *group = rig_g1(n->rig);
    uint32_t seq = group->record.seq;
    assert_ok(rig_rekey(n->rig));
    for (uint64_t passed_ms = 0; group->record.seq == seq || group->pushing; passed_ms += TICK_MS) {
        assert_true(passed_ms < REKEY_MS_MAX);
        run(n, TICK_MS);
    }
    assert_int_equal(group->rekey.acked, AGENTS);
    assert_int_equal(n->sites[0].agent.stats.rekeys, 1);
}

static void check_rekey_after_expiry(bool gikev2, uint32_t retransmit_count)
{
    struct network *n = network_with_other_port(gikev2, retransmit_count);
    expire_mapping(n);
    assert_rekey_acknowledged_by_all(n);
    network_close(n);
}

static void a_retransmission_reaches_the_standard_port(void **state)
{
    (void)state;
    check_rekey_after_expiry(false, 2);
}

static void a_rekey_without_retransmissions_reaches_the_standard_port(void **state)
{
    (void)state;
    check_rekey_after_expiry(false, 0);
}

static void a_liveness_hint_restores_the_channel_of_a_gikev2_member(void **state)
{
    (void)state;
    check_rekey_after_expiry(true, 2);
}

static void a_member_that_answers_on_another_port_gets_nothing_on_the_standard_port(void **state)
{
    (void)state;
    for (int gikev2 = 0; gikev2 <= 1; gikev2++) {
        struct network *n = network_with_other_port(gikev2, 2);
        assert_rekey_acknowledged_by_all(n);
        assert_int_equal(rig_waiting(n->rig, &(struct endpoint){n->sites[0].config.local.addr, GDOI_PORT}),
                         0);
        network_close(n);
    }
}

static void a_kek_deletion_notice_reaches_the_standard_port(void **state)
{
    (void)state;
    for (int gikev2 = 0; gikev2 <= 1; gikev2++) {
        struct network *n = network_with_other_port(gikev2, 2);
        expire_mapping(n);
        remove_site(n, 1);
        assert_true(await_cut_off(n, 1) < 3 * (uint64_t)FAST_MS);
        network_close(n);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_retransmission_reaches_the_standard_port),
        cmocka_unit_test(a_rekey_without_retransmissions_reaches_the_standard_port),
        cmocka_unit_test(a_liveness_hint_restores_the_channel_of_a_gikev2_member),
        cmocka_unit_test(a_member_that_answers_on_another_port_gets_nothing_on_the_standard_port),
        cmocka_unit_test(a_kek_deletion_notice_reaches_the_standard_port),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
