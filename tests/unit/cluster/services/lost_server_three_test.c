/* A server is lost with its disk, and a new server replaces it.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h).
 * retry_until_ok() declares the variable completion, and repeats a call through elections. */
#include "tests/unit/cluster/node/three_fixture.h"

static void make_leader(struct lab *lab, const struct ks *ks)
{
    while (leader_of(lab) != ks && !lab->timed_out) {
        struct ks *leader = leader_of(lab);
        if (leader != NULL)
            retry_until_ok(leader, cluster_transfer(leader->cluster, cluster_node_id(ks->cluster),
                                                    on_completion, &completion));
        uv_run(&lab->loop, UV_RUN_NOWAIT);
    }
}

/* This leader knows the last membership change only from the log that it loaded at startup. */
static void a_leader_that_was_restarted_replaces_a_lost_server(void **state)
{
    struct lab *lab = *state;
    struct ks *first = &lab->ks[0], *lost = &lab->ks[2];
    uint8_t id[NODE_ID_LEN];
    lab_form_cluster(lab);
    wait_for_priorities(lab);
    ks_close(first);
    wait_for_leader(lab);
    ks_start(first);
    wait_until(lab, first->ready && lab->ks[1].ready && lost->ready && states_agree(lab));
    make_leader(lab, first);
    wait_until(lab, first->ready && primary_count(lab) == 1);
    memcpy(id, cluster_node_id(lost->cluster), NODE_ID_LEN);
    assert_memory_not_equal(cluster_state(first->cluster)->cluster.primary_id, id, NODE_ID_LEN);
    ks_close(lost);
    retry_until_ok(first, cluster_node_remove(first->cluster, id, on_completion, &completion));
    wait_until(lab, voter_count(first) == 2);
    assert_int_equal(test_remove_tree(lost->dir), 0);
    ks_join(lost, first);
    wait_until(lab, voter_count(first) == 3 && voter_count(lost) == 3 && states_agree(lab));
}

/* After a power failure, a server restarts from its last snapshot, whose node table lacks the new leader. */
static void a_leader_that_joined_after_the_last_snapshot_is_accepted(void **state)
{
    struct lab *lab = *state;
    struct ks *first = &lab->ks[0], *lost = &lab->ks[2];
    uint8_t id[NODE_ID_LEN];
    char store_dir[sizeof(lost->dir) + 8];
    lab->snapshot_entries = 12;
    lab_form_cluster(lab);
    struct cluster_status status = {0};
    for (uint32_t lifetime_s = 3600; status.snapshot_index == 0 && !lab->timed_out; lifetime_s++) {
        struct group_config busy = group_named("busy", 5);
        busy.tek_lifetime_s = lifetime_s;
        set_group(first, &busy);
        cluster_status(first->cluster, &status);
    }
    ks_close(first);
    lab->snapshot_entries = 0; /* With the default interval, no further snapshot is taken. */
    ks_start(first);
    wait_until(lab, first->ready && lab->ks[1].ready && lost->ready);
    memcpy(id, cluster_node_id(lost->cluster), NODE_ID_LEN);
    ks_close(lost);
    struct ks *leader = wait_for_leader(lab);
    retry_until_ok(leader, cluster_node_remove(leader->cluster, id, on_completion, &completion));
    wait_until(lab, voter_count(first) == 2 && voter_count(&lab->ks[1]) == 2);
    assert_int_equal(test_remove_tree(lost->dir), 0);
    ks_join(lost, first);
    wait_until(lab, voter_count(first) == 3 && voter_count(lost) == 3 && states_agree(lab));
    make_leader(lab, lost);
    ks_close(first);
    snprintf(store_dir, sizeof(store_dir), "%s/store", first->dir);
    assert_int_equal(test_remove_tree(store_dir), 0);
    ks_start(first);
    wait_until(lab, first->ready && states_agree(lab));
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LAB_TEST(a_leader_that_was_restarted_replaces_a_lost_server),
        LAB_TEST(a_leader_that_joined_after_the_last_snapshot_is_accepted),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
