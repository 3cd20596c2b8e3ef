/* three_replace_test.c - a server is lost with its disk, and a new one takes its place: also under a leader
 * that found the last change of the configuration in its log when it started. */
#include "tests/unit/cluster/node/three_fixture.h"

static bool leads(struct three *t, struct ks *ks)
{
    return leader_of(t) == ks;
}

static void a_leader_that_was_restarted_replaces_a_lost_server(void **state)
{
    struct three *t = *state;
    struct ks *first = &t->ks[0], *lost = &t->ks[2];
    uint8_t id[NODE_ID_LEN];
    char dir[sizeof(lost->dir)];
    three_form(t);
    ks_close(first);
    until(t, leader_of(t) != NULL && leader_of(t)->ready);
    assert_ok(ks_open(first, NULL, NULL));
    until(t, first->ready && t->ks[1].ready && lost->ready && same_state(t));
    while (!leads(t, first) && !t->late) {
        struct ks *leader = leader_of(t);
        if (leader != NULL)
            repeat(leader,
                   cluster_transfer(leader->cluster, cluster_node_id(first->cluster), on_ending, &ending));
        uv_run(&t->loop, UV_RUN_NOWAIT);
    }
    until(t, first->ready && primaries(t) == 1);
    memcpy(id, cluster_node_id(lost->cluster), NODE_ID_LEN);
    assert_memory_not_equal(cluster_state(first->cluster)->cluster.primary_id, id, NODE_ID_LEN);
    ks_close(lost);
    repeat(first, cluster_node_remove(first->cluster, id, on_ending, &ending));
    until(t, voters(first) == 2);
    snprintf(dir, sizeof(dir), "%s", lost->dir);
    assert_int_equal(test_remove_tree(dir), 0);
    ks_join(lost, first);
    until(t, voters(first) == 3 && voters(lost) == 3 && same_state(t));
}

/* Its store is not trusted after a power failure, so it begins at its last snapshot: of a time when the leader was not there yet. */
static void a_leader_that_came_after_the_last_snapshot_is_let_in(void **state)
{
    struct three *t = *state;
    struct ks *first = &t->ks[0], *lost = &t->ks[2];
    uint8_t id[NODE_ID_LEN];
    char dir[sizeof(lost->dir) + 8];
    t->snapshot_entries = 12;
    three_form(t);
    struct cluster_status status = {0};
    for (uint32_t life = 3600; status.snapshot_index == 0 && !t->late; life++) {
        struct group_config busy = group_named("busy", 5);
        busy.tek_lifetime_s = life;
        set_group(first, &busy);
        cluster_status(first->cluster, &status);
    }
    ks_close(first);
    t->snapshot_entries = 0; /* and no other one */
    assert_ok(ks_open(first, NULL, NULL));
    until(t, first->ready && t->ks[1].ready && lost->ready);
    memcpy(id, cluster_node_id(lost->cluster), NODE_ID_LEN);
    ks_close(lost);
    until(t, leader_of(t) != NULL && leader_of(t)->ready);
    repeat(leader_of(t), cluster_node_remove(leader_of(t)->cluster, id, on_ending, &ending));
    until(t, voters(first) == 2 && voters(&t->ks[1]) == 2);
    snprintf(dir, sizeof(dir), "%s", lost->dir);
    assert_int_equal(test_remove_tree(dir), 0);
    ks_join(lost, first);
    until(t, voters(first) == 3 && voters(lost) == 3 && same_state(t));
    while (!leads(t, lost) && !t->late) {
        struct ks *leader = leader_of(t);
        if (leader != NULL)
            repeat(leader,
                   cluster_transfer(leader->cluster, cluster_node_id(lost->cluster), on_ending, &ending));
        uv_run(&t->loop, UV_RUN_NOWAIT);
    }
    ks_close(first);
    snprintf(dir, sizeof(dir), "%s/store", first->dir);
    assert_int_equal(test_remove_tree(dir), 0);
    assert_ok(ks_open(first, NULL, NULL));
    until(t, first->ready && same_state(t));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_leader_that_was_restarted_replaces_a_lost_server, three_setup,
                                        three_teardown),
        cmocka_unit_test_setup_teardown(a_leader_that_came_after_the_last_snapshot_is_let_in, three_setup,
                                        three_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
