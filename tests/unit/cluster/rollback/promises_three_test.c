/* One of three key servers is rolled back. It is suspended at its first contact; an intact server never is. */
#include <stdarg.h>

#include "cluster/node/node.h"
#include "cluster/rollback/rollback.h"
#include "tests/unit/cluster/node/three_fixture.h"

static void __attribute__((format(printf, 1, 2))) run(const char *format, ...)
{
    char command[400];
    va_list args;
    va_start(args, format);
    vsnprintf(command, sizeof(command), format, args);
    va_end(args);
    assert_int_equal(system(command), 0);
}

static void copy(const struct ks *ks)
{
    char path[DISK_PATH_MAX];
    assert_ok(disk_path(path, ks->all->dir, "copy"));
    test_snapshot_tree(ks->dir, path);
}

static void restore_copy(const struct ks *ks)
{
    run("rm -rf %s; mv %s/copy %s", ks->dir, ks->all->dir, ks->dir);
}

static void set_one(struct ks *by, const char *name, uint32_t number)
{
    struct group_config config = group_named(name, number);
    set_group(by, &config);
}

static bool is_suspended(const struct ks *ks)
{
    struct cluster_status status;
    cluster_status(ks->cluster, &status);
    return status.raft_suspended;
}

static bool sees_rollback(const struct ks *by, const struct ks *of)
{
    struct cluster_peer_status peers[KS_NODE_MAX];
    for (size_t i = 0, count = cluster_peers(by->cluster, peers); i < count; i++)
        if (memcmp(peers[i].node.id, cluster_node_id(of->cluster), NODE_ID_LEN) == 0)
            return peers[i].rolled_back;
    return false;
}

static size_t nodes_of(const struct ks *ks)
{
    return cluster_state(ks->cluster)->node_count;
}

/* True if by has recorded a promise for every entry that of has applied. */
static bool has_promise(const struct ks *by, const struct ks *of)
{
    return promises_of(by->cluster, cluster_node_id(of->cluster)).promise.entry_index >= applied_of(of);
}

/* Restarts the server from a copy that predates a committed change. */
static void roll_back(struct three *t, struct ks *ks)
{
    ks_close(ks);
    copy(ks);
    assert_ok(ks_open(ks, NULL, NULL));
    until(t, ks->ready);
    set_one(&t->ks[0], "later", 5);
    until(t, same_state(t) && has_promise(&t->ks[0], ks));
    ks_close(ks);
    restore_copy(ks);
    assert_ok(ks_open(ks, NULL, NULL));
}

/* Issuing a token needs both other servers, so the server stays suspended while one of them is down. */
static void a_rolled_back_server_takes_no_part(void **state)
{
    struct three *t = *state;
    three_form(t);
    ks_close(&t->ks[1]);
    copy(&t->ks[2]);
    set_one(&t->ks[0], "later", 5);
    until(t, same_state(t) && has_promise(&t->ks[0], &t->ks[2]));
    ks_close(&t->ks[2]);
    restore_copy(&t->ks[2]);
    assert_ok(ks_open(&t->ks[2], NULL, NULL));
    until(t, is_suspended(&t->ks[2]));
    until(t, sees_rollback(&t->ks[0], &t->ks[2]) && !t->ks[0].ready);
    assert_false(t->ks[2].ready);
    assert_int_equal(readiness_of(cluster_conditions(t->ks[2].cluster)).service, SERVE_NONE);
    assert_int_equal(cluster_contact(t->ks[2].cluster), CONTACT_NONE);
    /* A restart changes nothing: the node ID stays retired. */
    ks_close(&t->ks[2]);
    assert_ok(ks_open(&t->ks[2], NULL, NULL));
    assert_true(is_suspended(&t->ks[2]));
    /* The two intact servers form a quorum, and the committed change survives. */
    assert_ok(ks_open(&t->ks[1], NULL, NULL));
    until(t, t->ks[1].ready && t->ks[0].ready);
    assert_non_null(ks_state_group_by_name(cluster_state(t->ks[1].cluster), "later"));
    assert_false(is_suspended(&t->ks[0]) || is_suspended(&t->ks[1]));
}

/* If no leader can issue a token, an operator supplies one with ksctl cluster join. */
static void it_rejoins_with_an_operators_token(void **state)
{
    struct three *t = *state;
    char token[JOIN_TOKEN_TEXT_MAX];
    struct endpoint join_port = {own_host(), (uint16_t)(t->ks[0].port + 1)};
    three_form(t);
    make_token(&t->ks[0], token);
    assert_err(cluster_rejoin(t->ks[2].cluster, &join_port, token), E_STATE); /* It is still intact. */
    ks_close(&t->ks[1]);
    copy(&t->ks[2]);
    set_one(&t->ks[0], "later", 5);
    until(t, same_state(t) && has_promise(&t->ks[0], &t->ks[2]));
    ks_close(&t->ks[2]);
    restore_copy(&t->ks[2]);
    assert_ok(ks_open(&t->ks[2], NULL, NULL));
    until(t, is_suspended(&t->ks[2]));
    assert_ok(cluster_rejoin(t->ks[2].cluster, &join_port, token));
    until(t, t->ks[2].fatal == E_STALE);
    ks_close(&t->ks[2]);
    assert_ok(ks_open(&t->ks[1], NULL, NULL));
    until(t, t->ks[0].ready && t->ks[1].ready);
    assert_ok(ks_open(&t->ks[2], NULL, NULL));
    until(t, t->ks[2].ready && nodes_of(&t->ks[0]) == 3 && voters(&t->ks[2]) == 3);
    until(t, same_state(t));
}

static void recorded_promises_survive_a_restart(void **state)
{
    struct three *t = *state;
    three_form(t);
    ks_close(&t->ks[2]);
    copy(&t->ks[2]);
    assert_ok(ks_open(&t->ks[2], NULL, NULL));
    until(t, t->ks[2].ready);
    set_one(&t->ks[0], "later", 5);
    until(t, same_state(t) && has_promise(&t->ks[1], &t->ks[2]));
    for (size_t i = 0; i < SERVERS; i++)
        ks_close(&t->ks[i]);
    restore_copy(&t->ks[2]);
    assert_ok(ks_open(&t->ks[2], NULL, NULL));
    assert_ok(ks_open(&t->ks[1], NULL, NULL));
    until(t, is_suspended(&t->ks[2]));
    assert_ok(ks_open(&t->ks[0], NULL, NULL));
    until(t, t->ks[0].ready && t->ks[1].ready);
    assert_non_null(ks_state_group_by_name(cluster_state(t->ks[1].cluster), "later"));
}

/* The leader issues a token, the process exits, and the next process joins under a new node ID. */
static void it_rejoins_automatically_under_a_new_id(void **state)
{
    struct three *t = *state;
    uint8_t old[NODE_ID_LEN];
    char aside[100];
    three_form(t);
    memcpy(old, cluster_node_id(t->ks[2].cluster), NODE_ID_LEN);
    roll_back(t, &t->ks[2]);
    until(t, t->ks[2].fatal == E_STALE);
    ks_close(&t->ks[2]); /* as ksd does, and systemd starts it again */
    assert_ok(ks_open(&t->ks[2], NULL, NULL));
    assert_memory_not_equal(old, cluster_node_id(t->ks[2].cluster), NODE_ID_LEN);
    until(t, t->ks[2].ready);
    until(t, nodes_of(&t->ks[0]) == 3 && nodes_of(&t->ks[1]) == 3 && nodes_of(&t->ks[2]) == 3);
    until(t, voters(&t->ks[0]) == 3 && voters(&t->ks[1]) == 3 && voters(&t->ks[2]) == 3);
    assert_null(ks_state_node(cluster_state(t->ks[0].cluster), old));
    snprintf(aside, sizeof(aside), "%s/set-aside", t->ks[2].dir);
    until(t, access(aside, F_OK) != 0);
    /* The new node votes, so the cluster survives the loss of another server. */
    ks_close(&t->ks[1]);
    set_one(&t->ks[2], "after", 9);
    assert_false(is_suspended(&t->ks[2]));
}

static void restarts_are_never_mistaken_for_a_rollback(void **state)
{
    struct three *t = *state;
    t->snapshot_entries = 20;
    three_form(t);
    for (uint32_t round = 0; round < 12; round++) {
        struct ks *ks = &t->ks[round % SERVERS];
        set_one(&t->ks[(round + 1) % SERVERS], round % 2 ? "one" : "two", 10 + round % 2);
        ks_close(ks);
        for (uint32_t i = 0; i < 3; i++)
            set_one(&t->ks[(round + 2) % SERVERS], i % 2 ? "one" : "two", 10 + i % 2);
        assert_ok(ks_open(ks, NULL, NULL));
        until(t, ks->ready && same_state(t));
        for (size_t i = 0; i < SERVERS; i++)
            assert_false(is_suspended(&t->ks[i]));
    }
}

/* A peer reports a forgotten vote in its first heartbeat. The wait for an absent peer is bounded. */
static void a_started_server_votes_only_after_its_peers_heartbeats(void **state)
{
    struct three *t = *state;
    three_form(t);
    for (size_t i = 0; i < SERVERS; i++)
        ks_close(&t->ks[i]);
    assert_ok(ks_open(&t->ks[0], NULL, NULL));
    assert_ok(ks_open(&t->ks[1], NULL, NULL));
    until(t, leader_of(t) != NULL);
    const struct cluster *c = leader_of(t)->cluster;
    assert_true(c->rollback->promises.first_heartbeats.came &&
                node_mono_ms(c) >= c->rollback->promises.first_heartbeats.limit_ms);
    assert_ok(ks_open(&t->ks[2], NULL, NULL));
    assert_false(t->ks[2].cluster->rollback->promises.first_heartbeats.came);
    until(t, t->ks[2].cluster->rollback->promises.first_heartbeats.came);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        THREE(a_rolled_back_server_takes_no_part),
        THREE(it_rejoins_automatically_under_a_new_id),
        THREE(it_rejoins_with_an_operators_token),
        THREE(recorded_promises_survive_a_restart),
        THREE(restarts_are_never_mistaken_for_a_rollback),
        THREE(a_started_server_votes_only_after_its_peers_heartbeats),
    };
    if (!three_arguments(argc, argv))
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
