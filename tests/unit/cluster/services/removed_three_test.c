/* A removed server serves no keys, even after a restart or if it was down during the removal.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h).
 * retry_until_ok() declares the variable completion, and repeats a call through elections. A server's join
 * port is its cluster port plus 1. The fatal error E_STALE asks for a restart in order to rejoin. */
#include "cluster/services/backup.h"
#include "cluster/services/removed.h"
#include "tests/unit/cluster/node/three_fixture.h"

static bool is_removed(const struct ks *ks)
{
    return status_of(ks).removed;
}

static void form_with_group(struct lab *lab)
{
    struct group_config config = group_named("one", 1);
    lab_form_cluster(lab);
    set_group(&lab->ks[0], &config);
    wait_until(lab, states_agree(lab) && primary_count(lab) == 1 && cluster_is_primary(lab->ks[0].cluster) &&
                        leader_of(lab) == &lab->ks[0]);
}

static void remove_server(struct ks *via, const uint8_t id[NODE_ID_LEN])
{
    retry_until_ok(via, cluster_node_remove(via->cluster, id, on_completion, &completion));
    wait_until(via->lab, voter_count(via) == 2);
}

/* Waits beyond the time after which a server that had only lost its quorum would start minority service. */
static void assert_no_service(struct ks *ks)
{
    uint64_t end_ms = clock_mono_ms(&clock_system) + LAB_DEAD_MS + 1000;
    assert_false(ks->ready);
    assert_err(cluster_backup(ks->cluster, "backup.key", NULL, NULL), E_STATE);
    assert_string_equal(cluster_backup_refusal(ks->cluster), condition_text(CONDITION_REMOVED));
    while (clock_mono_ms(&clock_system) < end_ms && !ks->lab->timed_out) {
        assert_int_equal(cluster_contact(ks->cluster), CONTACT_NONE);
        uv_run(&ks->lab->loop, UV_RUN_ONCE);
    }
}

static void a_removed_server_serves_no_keys(void **state)
{
    struct lab *lab = *state;
    struct ks *removed = &lab->ks[2];
    form_with_group(lab);
    uint64_t logged = event_count(EV_KS_REMOVED);
    uint8_t id[NODE_ID_LEN];
    memcpy(id, cluster_node_id(removed->cluster), NODE_ID_LEN);
    remove_server(&lab->ks[0], id);
    wait_until(lab, is_removed(removed));
    assert_int_equal(event_count(EV_KS_REMOVED), logged + 1);
    assert_no_service(removed);
    assert_true(lab->ks[0].ready && lab->ks[1].ready);
    ks_close(removed);
    ks_close(&lab->ks[0]); /* No peer can report the removal again. */
    ks_close(&lab->ks[1]);
    ks_start(removed);
    assert_true(is_removed(removed));
    assert_int_equal(readiness_of(cluster_conditions(removed->cluster)).cause, CONDITION_REMOVED);
    assert_no_service(removed);
}

static void a_server_that_was_down_learns_of_its_removal(void **state)
{
    struct lab *lab = *state;
    struct ks *removed = &lab->ks[2];
    form_with_group(lab);
    uint8_t id[NODE_ID_LEN];
    memcpy(id, cluster_node_id(removed->cluster), NODE_ID_LEN);
    ks_close(removed);
    remove_server(&lab->ks[0], id);
    ks_start(removed);
    wait_until(lab, is_removed(removed));
    assert_no_service(removed);
}

/* The removed server's peers are gone too, and a server unknown to it runs at the endpoint of one of them. */
static void a_server_whose_peers_were_replaced_learns_of_its_removal(void **state)
{
    struct lab *lab = *state;
    struct ks *removed = &lab->ks[2];
    uint8_t id[NODE_ID_LEN], second_id[NODE_ID_LEN];
    form_with_group(lab);
    memcpy(id, cluster_node_id(removed->cluster), NODE_ID_LEN);
    memcpy(second_id, cluster_node_id(lab->ks[1].cluster), NODE_ID_LEN);
    ks_close(removed);
    remove_server(&lab->ks[0], id);
    retry_until_ok(&lab->ks[0],
                   cluster_node_remove(lab->ks[0].cluster, second_id, on_completion, &completion));
    wait_until(lab, voter_count(&lab->ks[0]) == 1);
    ks_close(&lab->ks[1]);
    test_remove_tree(lab->ks[1].dir);
    ks_join(&lab->ks[1], &lab->ks[0]);
    ks_close(&lab->ks[0]);
    ks_start(removed);
    wait_until(lab, is_removed(removed));
}

/* An isolated server cannot know whether it was removed, so it dates its backups by the time at which a
 * quorum last confirmed its state. */
static void an_isolated_server_knows_the_age_of_its_state(void **state)
{
    struct lab *lab = *state;
    struct ks *isolated = &lab->ks[2];
    form_with_group(lab);
    uint64_t idle_ms = cluster_now_ms(isolated->cluster) + 300; /* later than any command */
    wait_until(lab, cluster_confirmed_ms(isolated->cluster) > idle_ms &&
                        cluster_confirmed_ms(lab->ks[0].cluster) > idle_ms &&
                        backup_describe(isolated->cluster).age_ms == 0);
    uint64_t isolated_ms = clock_wall_ms(&clock_system);
    ks_isolate(isolated);
    wait_until(lab, clock_wall_ms(&clock_system) > isolated_ms + 1000);
    struct backup_head head = backup_describe(isolated->cluster);
    assert_null(cluster_backup_refusal(isolated->cluster));
    /* The isolation has lasted 1 s, and the tolerance is 100 ms. */
    assert_true(head.wall_ms <= isolated_ms + 100 && head.age_ms >= 900);
    assert_in_range(head.cluster_ms - head.wall_ms + 1000, 0, 2000); /* Both times moved back together. */
}

/* This is what ksctl cluster join does. The operator need not clear the data directory. */
static void a_removed_server_rejoins_with_a_token(void **state)
{
    struct lab *lab = *state;
    struct ks *removed = &lab->ks[2];
    uint8_t id[NODE_ID_LEN];
    char token[JOIN_TOKEN_TEXT_MAX];
    struct endpoint join_port = {lab_address(), (uint16_t)(lab->ks[0].port + 1)};
    form_with_group(lab);
    memcpy(id, cluster_node_id(removed->cluster), NODE_ID_LEN);
    remove_server(&lab->ks[0], id);
    wait_until(lab, is_removed(removed));
    make_token(&lab->ks[0], token);
    assert_ok(cluster_rejoin(removed->cluster, &join_port, token));
    wait_until(lab, removed->fatal == E_STALE);
    ks_close(removed); /* ksd exits, and systemd restarts it. */
    ks_start(removed);
    wait_until(lab, removed->ready && !is_removed(removed) && voter_count(removed) == 3);
    assert_memory_not_equal(id, cluster_node_id(removed->cluster), NODE_ID_LEN);
    wait_until(lab, states_agree(lab));
}

static void a_rejection_means_removal_only_if_it_is_conclusive(void **state)
{
    struct lab *lab = *state;
    struct ks *ks = &lab->ks[2];
    form_with_group(lab);
    wait_until(lab, ks->ready);
    const struct peer peer = ks->cluster->peers.list[0];
    removed_on_rejected(ks->cluster, &peer, REASON_UNKNOWN_NODE); /* The peer may be lagging. */
    assert_false(is_removed(ks));
    conditions_set(ks->cluster, CONDITION_BIT(NO_QUORUM), true); /* It is catching up with its leader. */
    removed_on_rejected(ks->cluster, &peer, REASON_UNKNOWN_NODE);
    assert_false(is_removed(ks));
    ks_isolate(ks);
    removed_on_rejected(ks->cluster, &peer, REASON_NONE);
    assert_false(is_removed(ks));
    removed_on_rejected(ks->cluster, &peer, REASON_UNKNOWN_NODE);
    assert_true(is_removed(ks));
}

static void only_a_later_quorum_disproves_a_reported_removal(void **state)
{
    static const enum transport_reason reasons[] = {REASON_REMOVED, REASON_REVOKED_NODE};
    struct lab *lab = *state;
    struct ks *ks = &lab->ks[2];
    form_with_group(lab);
    for (size_t i = 0; i < ARRAY_LEN(reasons); i++) {
        removed_on_rejected(ks->cluster, &ks->cluster->peers.list[0], reasons[i]);
        assert_true(removed_still_holds(ks->cluster));
        ks_close(ks);
        assert_true(disk_exists(ks->dir, REMOVED_FILE));
        ks_start(ks);
        wait_until(lab, ks->ready && !disk_exists(ks->dir, REMOVED_FILE));
    }
}

static void a_false_removal_ends_without_a_new_connection(void **state)
{
    struct lab *lab = *state;
    form_with_group(lab);
    for (size_t i = 0; i < 2; i++) { /* the leader, and then a follower */
        struct ks *ks = &lab->ks[i];
        removed_record(ks->cluster, "an outdated peer");
        assert_true(removed_still_holds(ks->cluster));
        wait_until(lab, ks->ready && !is_removed(ks) && !disk_exists(ks->dir, REMOVED_FILE));
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LAB_TEST(a_removed_server_serves_no_keys),
        LAB_TEST(a_server_that_was_down_learns_of_its_removal),
        LAB_TEST(a_server_whose_peers_were_replaced_learns_of_its_removal),
        LAB_TEST(an_isolated_server_knows_the_age_of_its_state),
        LAB_TEST(a_removed_server_rejoins_with_a_token),
        LAB_TEST(a_rejection_means_removal_only_if_it_is_conclusive),
        LAB_TEST(only_a_later_quorum_disproves_a_reported_removal),
        LAB_TEST(a_false_removal_ends_without_a_new_connection),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
