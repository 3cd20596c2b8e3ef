/* A rolled-back server is suspended at its first contact with a peer, and rejoins. An intact one never is.
 *
 * A promise is a vote or an acknowledged log entry. Peers record each other's promises, and so notice when
 * a server has forgotten one. A suspended server takes no part in Raft.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h).
 * set_named_group() commits a group with an arbitrary name and number. A server's join port is its cluster
 * port plus 1. The fatal error E_STALE asks for a restart in order to rejoin. */
#include "cluster/rollback/rollback.h"
#include "tests/unit/cluster/node/three_fixture.h"

static void save_copy(const struct ks *ks)
{
    char path[DISK_PATH_MAX];
    assert_ok(disk_path(path, ks->lab->dir, "copy"));
    test_snapshot_tree(ks->dir, path);
}

static void restore_copy(const struct ks *ks)
{
    char path[DISK_PATH_MAX];
    assert_ok(disk_path(path, ks->lab->dir, "copy"));
    assert_int_equal(test_remove_tree(ks->dir), 0);
    assert_int_equal(rename(path, ks->dir), 0);
}

static bool sees_rollback(const struct ks *observer, const struct ks *subject)
{
    struct cluster_peer_status peers[KS_NODE_MAX];
    for (size_t i = 0, count = cluster_peers(observer->cluster, peers); i < count; i++)
        if (memcmp(peers[i].node.id, cluster_node_id(subject->cluster), NODE_ID_LEN) == 0)
            return peers[i].rolled_back;
    return false;
}

static size_t node_count(const struct ks *ks)
{
    return cluster_state(ks->cluster)->node_count;
}

/* True if the observer has recorded a promise for every entry that the subject has applied. */
static bool has_promise(const struct ks *observer, const struct ks *subject)
{
    return promises_of(observer->cluster, cluster_node_id(subject->cluster)).promise.entry_index >=
           applied_index_of(subject);
}

/* Restarts the server from a copy that predates a committed change. */
static void roll_back(struct lab *lab, struct ks *ks)
{
    ks_close(ks);
    save_copy(ks);
    ks_start(ks);
    wait_until(lab, ks->ready);
    set_named_group(&lab->ks[0], "later", 5);
    wait_until(lab, states_agree(lab) && has_promise(&lab->ks[0], ks));
    ks_close(ks);
    restore_copy(ks);
    ks_start(ks);
}

/* To rejoin, the server needs a join token, which takes both other servers to commit. One of them is down, so
 * the server stays suspended. */
static void a_rolled_back_server_is_suspended(void **state)
{
    struct lab *lab = *state;
    lab_form_cluster(lab);
    ks_close(&lab->ks[1]);
    save_copy(&lab->ks[2]);
    set_named_group(&lab->ks[0], "later", 5);
    wait_until(lab, states_agree(lab) && has_promise(&lab->ks[0], &lab->ks[2]));
    ks_close(&lab->ks[2]);
    restore_copy(&lab->ks[2]);
    ks_start(&lab->ks[2]);
    wait_until(lab, is_suspended(&lab->ks[2]));
    wait_until(lab, sees_rollback(&lab->ks[0], &lab->ks[2]) && !lab->ks[0].ready);
    assert_false(lab->ks[2].ready);
    assert_int_equal(readiness_of(cluster_conditions(lab->ks[2].cluster)).service, SERVE_NONE);
    assert_int_equal(cluster_contact(lab->ks[2].cluster), CONTACT_NONE);
    /* A restart changes nothing: the node ID stays retired. */
    ks_close(&lab->ks[2]);
    ks_start(&lab->ks[2]);
    assert_true(is_suspended(&lab->ks[2]));
    /* The two intact servers form a quorum, and the committed change survives. */
    ks_start(&lab->ks[1]);
    wait_until(lab, lab->ks[1].ready && lab->ks[0].ready);
    assert_non_null(ks_state_group_by_name(cluster_state(lab->ks[1].cluster), "later"));
    assert_false(is_suspended(&lab->ks[0]) || is_suspended(&lab->ks[1]));
}

/* If no leader can issue a token, an operator supplies one with ksctl cluster join. */
static void a_rolled_back_server_rejoins_with_an_operators_token(void **state)
{
    struct lab *lab = *state;
    char token[JOIN_TOKEN_TEXT_MAX];
    struct endpoint join_port = {lab_address(), (uint16_t)(lab->ks[0].port + 1)};
    lab_form_cluster(lab);
    make_token(&lab->ks[0], token);
    assert_err(cluster_rejoin(lab->ks[2].cluster, &join_port, token), E_STATE); /* It is still intact. */
    ks_close(&lab->ks[1]);
    save_copy(&lab->ks[2]);
    set_named_group(&lab->ks[0], "later", 5);
    wait_until(lab, states_agree(lab) && has_promise(&lab->ks[0], &lab->ks[2]));
    ks_close(&lab->ks[2]);
    restore_copy(&lab->ks[2]);
    ks_start(&lab->ks[2]);
    wait_until(lab, is_suspended(&lab->ks[2]));
    assert_ok(cluster_rejoin(lab->ks[2].cluster, &join_port, token));
    wait_until(lab, lab->ks[2].fatal == E_STALE);
    ks_close(&lab->ks[2]);
    ks_start(&lab->ks[1]);
    wait_until(lab, lab->ks[0].ready && lab->ks[1].ready);
    ks_start(&lab->ks[2]);
    wait_until(lab, lab->ks[2].ready && node_count(&lab->ks[0]) == 3 && voter_count(&lab->ks[2]) == 3);
    wait_until(lab, states_agree(lab));
}

static void recorded_promises_survive_a_restart(void **state)
{
    struct lab *lab = *state;
    lab_form_cluster(lab);
    ks_close(&lab->ks[2]);
    save_copy(&lab->ks[2]);
    ks_start(&lab->ks[2]);
    wait_until(lab, lab->ks[2].ready);
    set_named_group(&lab->ks[0], "later", 5);
    wait_until(lab, states_agree(lab) && has_promise(&lab->ks[1], &lab->ks[2]));
    for (size_t i = 0; i < SERVERS; i++)
        ks_close(&lab->ks[i]);
    restore_copy(&lab->ks[2]);
    ks_start(&lab->ks[2]);
    ks_start(&lab->ks[1]);
    wait_until(lab, is_suspended(&lab->ks[2]));
    ks_start(&lab->ks[0]);
    wait_until(lab, lab->ks[0].ready && lab->ks[1].ready);
    assert_non_null(ks_state_group_by_name(cluster_state(lab->ks[1].cluster), "later"));
}

/* The leader issues a token, the process exits, and the next process joins under a new node ID. */
static void a_rolled_back_server_rejoins_automatically_under_a_new_id(void **state)
{
    struct lab *lab = *state;
    uint8_t old_id[NODE_ID_LEN];
    char old_data_dir[100];
    lab_form_cluster(lab);
    memcpy(old_id, cluster_node_id(lab->ks[2].cluster), NODE_ID_LEN);
    roll_back(lab, &lab->ks[2]);
    wait_until(lab, lab->ks[2].fatal == E_STALE);
    ks_close(&lab->ks[2]); /* ksd exits, and systemd restarts it. */
    ks_start(&lab->ks[2]);
    assert_memory_not_equal(old_id, cluster_node_id(lab->ks[2].cluster), NODE_ID_LEN);
    wait_until(lab, lab->ks[2].ready);
    wait_until(lab,
               node_count(&lab->ks[0]) == 3 && node_count(&lab->ks[1]) == 3 && node_count(&lab->ks[2]) == 3);
    wait_until(lab, voter_count(&lab->ks[0]) == 3 && voter_count(&lab->ks[1]) == 3 &&
                        voter_count(&lab->ks[2]) == 3);
    assert_null(ks_state_node(cluster_state(lab->ks[0].cluster), old_id));
    snprintf(old_data_dir, sizeof(old_data_dir), "%s/set-aside", lab->ks[2].dir);
    wait_until(lab, access(old_data_dir, F_OK) != 0);
    /* The new node votes, so the cluster survives the loss of another server. */
    ks_close(&lab->ks[1]);
    set_named_group(&lab->ks[2], "after", 9);
    assert_false(is_suspended(&lab->ks[2]));
}

static void restarts_are_never_mistaken_for_a_rollback(void **state)
{
    struct lab *lab = *state;
    lab->snapshot_entries = 20;
    lab_form_cluster(lab);
    for (uint32_t round = 0; round < 12; round++) {
        struct ks *ks = &lab->ks[round % SERVERS];
        set_named_group(&lab->ks[(round + 1) % SERVERS], round % 2 ? "one" : "two", 10 + round % 2);
        ks_close(ks);
        for (uint32_t i = 0; i < 3; i++)
            set_named_group(&lab->ks[(round + 2) % SERVERS], i % 2 ? "one" : "two", 10 + i % 2);
        ks_start(ks);
        wait_until(lab, ks->ready && states_agree(lab));
        for (size_t i = 0; i < SERVERS; i++)
            assert_false(is_suspended(&lab->ks[i]));
    }
}

/* A peer reports a forgotten vote in its first heartbeat. The wait for an absent peer is bounded. */
static void a_started_server_votes_only_after_its_peers_heartbeats(void **state)
{
    struct lab *lab = *state;
    lab_form_cluster(lab);
    for (size_t i = 0; i < SERVERS; i++)
        ks_close(&lab->ks[i]);
    ks_start(&lab->ks[0]);
    ks_start(&lab->ks[1]);
    wait_until(lab, leader_of(lab) != NULL);
    const struct cluster *c = leader_of(lab)->cluster;
    assert_true(c->rollback->promises.first_heartbeats.came &&
                node_mono_ms(c) >= c->rollback->promises.first_heartbeats.limit_ms);
    ks_start(&lab->ks[2]);
    assert_false(lab->ks[2].cluster->rollback->promises.first_heartbeats.came);
    wait_until(lab, lab->ks[2].cluster->rollback->promises.first_heartbeats.came);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LAB_TEST(a_rolled_back_server_is_suspended),
        LAB_TEST(a_rolled_back_server_rejoins_automatically_under_a_new_id),
        LAB_TEST(a_rolled_back_server_rejoins_with_an_operators_token),
        LAB_TEST(recorded_promises_survive_a_restart),
        LAB_TEST(restarts_are_never_mistaken_for_a_rollback),
        LAB_TEST(a_started_server_votes_only_after_its_peers_heartbeats),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
