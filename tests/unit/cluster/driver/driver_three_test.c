/* Three key servers form a cluster, forward commands, fail over and recover.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h).
 * Their priorities are 100, 90 and 80. ks_open(ks, via, token) starts ks, which joins through via if it
 * has no data. retry_until_ok() declares the variable completion, and repeats a call through elections.
 * row_of(a, b) is b's row in a's node table. The epoch increases with each election of a primary. */
#include "tests/unit/cluster/node/three_fixture.h"

static void propose_group_at(struct ks *ks, const char *name, uint32_t number, struct outcome *outcome)
{
    struct command command = {.type = CMD_GROUP_SET, .time_ms = cluster_now_ms(ks->cluster)};
    command.u.group_set.config = (struct group_config[]){group_named(name, number)};
    *outcome = (struct outcome){0};
    assert_ok(cluster_propose(ks->cluster, &command, on_outcome, outcome));
}

static void three_servers_form_a_cluster_with_join_tokens(void **state)
{
    struct lab *lab = *state;
    lab_form_cluster(lab);
    wait_until(lab, states_agree(lab));
    const struct ks_state *replicated = cluster_state(lab->ks[2].cluster);
    assert_int_equal(replicated->node_count, 3);
    assert_sole_primary(&lab->ks[0]);
    /* Every server has the same data key, and has committed its own priority. */
    for (size_t i = 0; i < SERVERS; i++) {
        assert_true(secret_equal(secret_view(&cluster_wrap_key(lab->ks[i].cluster)->key),
                                 secret_view(&cluster_wrap_key(lab->ks[0].cluster)->key)));
        wait_until(lab,
                   ks_state_node(replicated, cluster_node_id(lab->ks[i].cluster))->priority == 100 - i * 10);
    }
}

/* If it were promoted sooner, the quorum could depend on a server that does not know that it is a voter. */
static void a_server_becomes_a_voter_only_after_it_has_answered_the_leader(void **state)
{
    struct lab *lab = *state;
    ks_create_cluster(&lab->ks[0]);
    make_token(&lab->ks[0], lab->ks[1].token);
    assert_ok(ks_open(&lab->ks[1], &lab->ks[0], lab->ks[1].token));
    const struct cluster *leader = lab->ks[0].cluster;
    while (voter_count(&lab->ks[0]) < 2 && !lab->timed_out)
        uv_run(&lab->loop, UV_RUN_ONCE); /* The checks follow the very iteration that promotes it. */
    assert_int_equal(leader->peers.count, 1);
    assert_int_not_equal(leader->peers.list[0].answered_ms, 0);
    assert_true(leader->peers.list[0].applied_index > 0); /* It has received the log as a standby. */
    wait_until(lab, lab->ks[1].ready && voter_count(&lab->ks[1]) == 2);
}

static void a_join_token_works_only_once(void **state)
{
    struct lab *lab = *state;
    ks_create_cluster(&lab->ks[0]);
    ks_join(&lab->ks[1], &lab->ks[0]);
    assert_err(ks_open(&lab->ks[2], &lab->ks[0], lab->ks[1].token), E_REPLAY);
    assert_int_equal(cluster_state(lab->ks[0].cluster)->node_count, 2);
    struct cluster_status status;
    cluster_status(lab->ks[0].cluster, &status);
    assert_int_equal(status.join_refused, 1);
}

static void a_wiped_server_does_not_create_a_second_cluster(void **state)
{
    struct lab *lab = *state;
    ks_start(&lab->ks[0]);
    wait_until(lab, lab->ks[0].ready);
    assert_err(ks_open(&lab->ks[1], &lab->ks[0], NULL), E_NO_CLUSTER);
    /* The failed start has left nothing that would prevent a join. */
    ks_join(&lab->ks[1], &lab->ks[0]);
    wait_until(lab, lab->ks[1].ready && voter_count(&lab->ks[1]) == 2);
}

static void a_follower_forwards_and_sees_its_result(void **state)
{
    struct lab *lab = *state;
    struct outcome duplicate;
    struct group_config one = group_named("one", 1), two = group_named("two", 2);
    lab_form_cluster(lab);
    set_group(&lab->ks[1], &one);
    set_group(&lab->ks[2], &two);
    wait_until(lab, lab->ks[2].ready);
    propose_group_at(&lab->ks[2], "other name", 1, &duplicate); /* Group "one" already has the number 1. */
    wait_until(lab, duplicate.done);
    assert_err(duplicate.result.err, E_EXISTS);
    wait_until(lab, states_agree(lab));
    assert_int_equal(cluster_state(lab->ks[0].cluster)->group_count, 2);
}

static void the_server_with_the_next_priority_replaces_a_failed_primary(void **state)
{
    struct lab *lab = *state;
    struct group_config after = group_named("after", 7);
    lab_form_cluster(lab);
    wait_for_priorities(lab);
    ks_close(&lab->ks[0]);
    wait_until(lab, cluster_is_primary(lab->ks[1].cluster));
    assert_int_equal(cluster_state(lab->ks[1].cluster)->cluster.coop_epoch, 2);
    wait_until(lab, lab->ks[2].ready);
    set_group(&lab->ks[2], &after);
    /* The former primary returns as a secondary, although its priority is the highest. */
    ks_start(&lab->ks[0]);
    wait_until(lab, lab->ks[0].ready && states_agree(lab));
    assert_sole_primary(&lab->ks[1]);
    assert_int_equal(cluster_state(lab->ks[0].cluster)->cluster.coop_epoch, 2);
}

static void without_quorum_there_is_no_commit_and_no_primary(void **state)
{
    struct lab *lab = *state;
    struct outcome outcome;
    lab_form_cluster(lab);
    struct ks *survivor = leader_of(lab) == &lab->ks[2] ? &lab->ks[1] : &lab->ks[2];
    for (size_t i = 0; i < SERVERS; i++) {
        if (&lab->ks[i] != survivor)
            ks_close(&lab->ks[i]);
    }
    wait_until(lab, !survivor->ready);
    assert_int_equal(primary_count(lab), 0);
    struct command command = {.type = CMD_GROUP_SET, .time_ms = cluster_now_ms(survivor->cluster)};
    command.u.group_set.config = (struct group_config[]){group_named("lonely", 9)};
    assert_err(cluster_propose(survivor->cluster, &command, on_outcome, &outcome), E_STATE);
}

static void a_server_that_is_far_behind_receives_a_snapshot(void **state)
{
    struct lab *lab = *state;
    struct group_config busy = group_named("busy", 5);
    lab->snapshot_entries = 40;
    lab_form_cluster(lab);
    ks_close(&lab->ks[2]);
    /* The log keeps 256 entries before a snapshot, so server 2 must miss more than that. */
    for (unsigned i = 0; i < 400; i++) {
        busy.tek_lifetime_s = 3600 + i;
        set_group(&lab->ks[0], &busy);
    }
    struct cluster_status status;
    cluster_status(lab->ks[0].cluster, &status);
    assert_true(status.snapshot_index > 300);
    ks_start(&lab->ks[2]);
    wait_until(lab, lab->ks[2].ready && states_agree(lab));
    cluster_status(lab->ks[2].cluster, &status);
    assert_true(status.snapshot_index > 300);
    ks_close(&lab->ks[2]); /* The snapshot must also survive a restart. */
    ks_start(&lab->ks[2]);
    wait_until(lab, lab->ks[2].ready && states_agree(lab));
}

static void a_follower_can_be_removed_but_the_leader_cannot(void **state)
{
    struct lab *lab = *state;
    uint8_t id[NODE_ID_LEN];
    lab_form_cluster(lab);
    memcpy(id, cluster_node_id(lab->ks[2].cluster), NODE_ID_LEN);
    assert_err(cluster_node_remove(lab->ks[0].cluster, cluster_node_id(lab->ks[0].cluster), NULL, NULL),
               E_STATE);
    retry_until_ok(&lab->ks[0], cluster_node_remove(lab->ks[0].cluster, id, on_completion, &completion));
    wait_until(lab, voter_count(&lab->ks[0]) == 2);
    assert_null(ks_state_node(cluster_state(lab->ks[0].cluster), id));
    wait_until(lab, !lab->ks[2].ready);
    ks_close(&lab->ks[2]);
    ks_close(&lab->ks[1]);
    wait_until(lab, !lab->ks[0].ready);
}

/* Stops all servers, and marks each store as left open in an earlier boot, so that it is discarded. */
static void simulate_power_failure(struct lab *lab)
{
    for (size_t i = 0; i < SERVERS; i++) {
        char path[128];
        ks_close(&lab->ks[i]);
        snprintf(path, sizeof(path), "%s/store/open-in-boot", lab->ks[i].dir);
        FILE *marker = fopen(path, "w");
        assert_non_null(marker);
        assert_true(fputs("another boot", marker) >= 0);
        assert_int_equal(fclose(marker), 0);
    }
}

/* The stores are discarded, and there is no snapshot yet. Each server has only its log, and needs its peers
 * to learn which entries are committed. */
static void the_cluster_recovers_from_a_power_failure_of_all_servers(void **state)
{
    struct lab *lab = *state;
    struct outcome outcome;
    lab_form_cluster(lab);
    propose_group_at(&lab->ks[0], "before", 7, &outcome);
    wait_until(lab, outcome.done && states_agree(lab));
    simulate_power_failure(lab);
    for (size_t i = 0; i < SERVERS; i++)
        ks_start(&lab->ks[i]);
    wait_until(lab, lab->ks[0].ready && lab->ks[1].ready && lab->ks[2].ready && states_agree(lab));
    assert_non_null(ks_state_group_by_name(cluster_state(lab->ks[0].cluster), "before"));
}

/* A power failure reverts the state to the last snapshot. Without the address file, two of three servers that
 * had moved since then would wait for a leader forever. */
static void a_server_knows_its_address_when_the_state_is_old(void **state)
{
    struct lab *lab = *state;
    lab_form_cluster(lab);
    ks_close(&lab->ks[2]);
    ks_start(&lab->ks[2]);
    struct cluster *c = lab->ks[2].cluster;
    struct endpoint *row = &((struct node_record *)(uintptr_t)row_of(&lab->ks[2], &lab->ks[2]))->cluster;
    assert_false(c->was_ready || own_address_is_suspect(c));
    assert_true(endpoint_equal(&c->address.endpoint, row)); /* The previous process saved it. */
    row->port++;
    assert_false(own_address_is_suspect(c));
    c->address.endpoint.port++; /* This simulates a clone at another address. */
    assert_true(own_address_is_suspect(c));
    c->address.endpoint.port = 0; /* An older release saved no address, so the row decides. */
    assert_true(own_address_is_suspect(c));
    row->port--;
    assert_false(own_address_is_suspect(c));
    wait_until(lab, lab->ks[2].ready);
    row = &((struct node_record *)(uintptr_t)row_of(&lab->ks[2], &lab->ks[2]))->cluster;
    row->port++; /* The state is now current, so the row decides. */
    assert_true(own_address_is_suspect(c));
    row->port--;
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LAB_TEST(three_servers_form_a_cluster_with_join_tokens),
        LAB_TEST(a_server_becomes_a_voter_only_after_it_has_answered_the_leader),
        LAB_TEST(a_join_token_works_only_once),
        LAB_TEST(a_wiped_server_does_not_create_a_second_cluster),
        LAB_TEST(a_follower_forwards_and_sees_its_result),
        LAB_TEST(the_server_with_the_next_priority_replaces_a_failed_primary),
        LAB_TEST(without_quorum_there_is_no_commit_and_no_primary),
        LAB_TEST(a_server_that_is_far_behind_receives_a_snapshot),
        LAB_TEST(the_cluster_recovers_from_a_power_failure_of_all_servers),
        LAB_TEST(a_server_knows_its_address_when_the_state_is_old),
        LAB_TEST(a_follower_can_be_removed_but_the_leader_cannot),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
