/* The roles of leader and primary move automatically and at an operator's request.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h).
 * Their priorities are 100, 90 and 80. retry_until_ok() declares the variable completion, and repeats a
 * call through elections. row_of(a, b) is b's row in a's node table. The epoch increases with each
 * election of a primary. */
#include "tests/unit/cluster/node/three_fixture.h"

/* Forms a cluster in which server 0 is the leader and the primary, and all priorities are committed. */
static void form_settled(struct lab *lab)
{
    lab_form_cluster(lab);
    wait_for_priorities(lab);
    wait_until(lab, leader_of(lab) == &lab->ks[0] && cluster_is_primary(lab->ks[0].cluster));
}

static void transfer(struct ks *via, const struct ks *to)
{
    retry_until_ok(via, cluster_transfer(via->cluster, to != NULL ? cluster_node_id(to->cluster) : NULL,
                                         on_completion, &completion));
}

/* After E_NO_QUORUM the outcome is unknown, so the epoch is checked before a retry moves the role again. */
static void step_down(struct ks *via)
{
    uint64_t before = epoch_of(via);
    struct completion completion = {.err = E_NO_QUORUM};
    while (completion.err == E_STATE || completion.err == E_NO_QUORUM || completion.err == E_FULL) {
        wait_until(via->lab, via->ready);
        if (epoch_of(via) != before)
            return;
        completion.done = false;
        completion.err = cluster_step_down(via->cluster, on_completion, &completion);
        if (completion.err == E_OK)
            wait_until(via->lab, completion.done);
        assert_false(via->lab->timed_out);
        uv_run(&via->lab->loop, UV_RUN_NOWAIT);
    }
    assert_ok(completion.err);
}

static void an_operator_can_transfer_leadership(void **state)
{
    struct lab *lab = *state;
    form_settled(lab);
    transfer(&lab->ks[0], &lab->ks[2]); /* through the leader */
    wait_until(lab, leader_of(lab) == &lab->ks[2]);
    wait_until(lab, cluster_is_primary(lab->ks[0].cluster)); /* The primary does not change. */
    transfer(&lab->ks[0], &lab->ks[1]);                      /* through a follower */
    wait_until(lab, leader_of(lab) == &lab->ks[1]);
    transfer(&lab->ks[2], NULL); /* to the primary */
    wait_until(lab, leader_of(lab) == &lab->ks[0]);
    assert_int_equal(epoch_of(&lab->ks[0]), 1);
    uint8_t unknown_id[NODE_ID_LEN] = {9};
    assert_err(cluster_transfer(lab->ks[0].cluster, unknown_id, on_completion, &(struct completion){0}),
               E_NOT_FOUND);
}

static void a_step_down_elects_the_successor_and_leadership_follows(void **state)
{
    struct lab *lab = *state;
    form_settled(lab);
    step_down(&lab->ks[2]); /* Any server accepts the request. */
    wait_until(lab, cluster_is_primary(lab->ks[1].cluster));
    assert_int_equal(epoch_of(&lab->ks[1]), 2);
    wait_until(lab, leader_of(lab) == &lab->ks[1]);
    /* There is no preemption. Server 0 stays secondary despite its priority, but is the next successor. */
    assert_sole_primary(&lab->ks[1]);
    step_down(&lab->ks[1]);
    wait_until(lab, cluster_is_primary(lab->ks[0].cluster));
    assert_int_equal(epoch_of(&lab->ks[0]), 3);
}

/* Server 1 was healthy within the dead time. A heartbeat that is still in transit would count as a report
 * after the request, so the test first waits for one that shows the failure. */
static void a_step_down_skips_a_server_that_has_just_failed(void **state)
{
    struct lab *lab = *state;
    form_settled(lab);
    const struct peer *failed = peers_find(lab->ks[0].cluster, cluster_node_id(lab->ks[1].cluster));
    lab->ks[1].unhealthy = true;
    wait_until(lab, failed->heard_ms > failed->healthy_ms);
    step_down(&lab->ks[0]);
    wait_until(lab, cluster_is_primary(lab->ks[2].cluster));
    assert_int_equal(epoch_of(&lab->ks[2]), 2);
}

static void a_single_server_cannot_step_down(void **state)
{
    struct lab *lab = *state;
    struct completion completion = {0};
    ks_create_cluster(&lab->ks[0]);
    assert_err(cluster_step_down(lab->ks[0].cluster, on_completion, &completion), E_STATE);
}

static void a_priority_override_decides_the_next_election_and_survives_a_restart(void **state)
{
    struct lab *lab = *state;
    form_settled(lab);
    retry_until_ok(&lab->ks[1], cluster_priority(lab->ks[1].cluster, cluster_node_id(lab->ks[2].cluster), 200,
                                                 on_completion, &completion));
    wait_until(lab, row_of(&lab->ks[0], &lab->ks[2])->priority == 200);
    assert_sole_primary(&lab->ks[0]);
    ks_close(&lab->ks[2]);
    ks_start(&lab->ks[2]);
    wait_until(lab, lab->ks[2].ready && states_agree(lab));
    assert_int_equal(row_of(&lab->ks[2], &lab->ks[2])->priority, 200);
    step_down(&lab->ks[0]);
    wait_until(lab, cluster_is_primary(lab->ks[2].cluster));
    retry_until_ok(&lab->ks[0], cluster_priority(lab->ks[0].cluster, cluster_node_id(lab->ks[2].cluster), 0,
                                                 on_completion, &completion));
    wait_until(lab, row_of(&lab->ks[0], &lab->ks[2])->priority == 80); /* as configured */
}

/* A silent server counts as dead only after ten minutes, so only the closed connections can cause this
 * election. */
static void a_primary_that_exits_is_replaced_before_the_dead_time(void **state)
{
    struct lab *lab = *state;
    lab->dead_ms = 600000;
    form_settled(lab);
    uint64_t start_ms = clock_mono_ms(&clock_system);
    ks_close(&lab->ks[0]);
    wait_until(lab, cluster_is_primary(lab->ks[1].cluster));
    print_message("new primary after %llu ms\n",
                  (unsigned long long)(clock_mono_ms(&clock_system) - start_ms));
    wait_until(lab, leader_of(lab) == &lab->ks[1]);
    assert_int_equal(epoch_of(&lab->ks[1]), 2);
}

static void an_unhealthy_primary_is_replaced_even_if_it_leads(void **state)
{
    struct lab *lab = *state;
    form_settled(lab);
    lab->ks[0].unhealthy = true;
    wait_until(lab, cluster_is_primary(lab->ks[1].cluster));
    assert_int_equal(epoch_of(&lab->ks[1]), 2);
    wait_until(lab, leader_of(lab) == &lab->ks[1]);
    lab->ks[0].unhealthy = false;
    wait_until(lab, lab->ks[0].ready); /* It still serves members. */
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LAB_TEST(an_operator_can_transfer_leadership),
        LAB_TEST(a_step_down_elects_the_successor_and_leadership_follows),
        LAB_TEST(a_step_down_skips_a_server_that_has_just_failed),
        LAB_TEST(a_single_server_cannot_step_down),
        LAB_TEST(a_priority_override_decides_the_next_election_and_survives_a_restart),
        LAB_TEST(a_primary_that_exits_is_replaced_before_the_dead_time),
        LAB_TEST(an_unhealthy_primary_is_replaced_even_if_it_leads),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
