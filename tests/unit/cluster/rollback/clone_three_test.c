/* A clone of a key server runs at another address. The original is unaffected, even when it restarts. Of two
 * servers, the one with the lower node ID dials. Its peer verifies it with a callback, a test connection to
 * its committed address (cluster/node/location.h). Until then it is unverified, or suspect.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h).
 * Their priorities are 100, 90 and 80. retry_until_ok() declares the variable completion, and repeats a
 * call through elections. set_named_group() commits a group with an arbitrary name and number. level_own
 * describes this build, which a server runs if its build field is NULL. */
#include "cluster/node/location.h"
#include "cluster/rollback/rollback.h"
#include "tests/unit/cluster/node/three_fixture.h"

/* A peer that is connected to this process has accepted it, so that peer's report of a clone is false. */
static void assert_false_rejection_ignored(struct ks *ks, const struct ks *other)
{
    struct peer *peer = peers_find(ks->cluster, cluster_node_id(other->cluster));
    assert_true(peer != NULL && peer->connected);
    clone_on_rejected(ks->cluster, peer, REASON_TWIN);
    assert_true(ks->ready && !is_suspended(ks));
}

/* The clone uses the fixture's third slot. */
static void assert_clone_rejected(struct lab *lab, struct ks *original)
{
    struct ks *clone = &lab->ks[2], *other = &lab->ks[original == &lab->ks[0]];
    test_snapshot_tree(original->dir, clone->dir);
    ks_start(clone);
    wait_until(lab, clone->cluster->rollback->clone.confirmed);
    assert_true(is_suspended(clone) && !clone->ready);
    assert_true(original->ready && other->ready);
    assert_false(is_suspended(original) || is_suspended(other));
    set_named_group(original, "one", 5);
    /* The clone must not replace the original during a restart. */
    ks_close(original);
    ks_start(original);
    wait_until(lab, original->ready && other->ready);
    set_named_group(original, "two", 6);
    assert_true(is_suspended(clone));
    ks_close(clone);
}

static void a_clone_is_rejected_and_the_original_continues(void **state)
{
    struct lab *lab = *state;
    ks_create_cluster(&lab->ks[0]);
    ks_join(&lab->ks[1], &lab->ks[0]);
    wait_until(lab, voter_count(&lab->ks[0]) == 2 && voter_count(&lab->ks[1]) == 2);
    wait_until(lab, lab->ks[0].ready && lab->ks[1].ready);
    /* A later commit puts the second server's promotion to voter on both disks. A clone made before that
     * would consider itself the only voter. */
    set_named_group(&lab->ks[0], "zero", 4);
    assert_false_rejection_ignored(&lab->ks[0], &lab->ks[1]);
    bool first_dials =
        memcmp(cluster_node_id(lab->ks[0].cluster), cluster_node_id(lab->ks[1].cluster), NODE_ID_LEN) < 0;
    assert_clone_rejected(lab, &lab->ks[!first_dials]); /* the server that dials */
    assert_clone_rejected(lab, &lab->ks[first_dials]);  /* the other, which probes after a delay */
}

static bool is_suspect(struct ks *observer, const struct ks *ks)
{
    const struct peer *peer = peers_find(observer->cluster, cluster_node_id(ks->cluster));
    return peer != NULL && peer->connected && location_is_suspect(observer->cluster, peer);
}

static struct ks *with_lowest_id(struct lab *lab)
{
    struct ks *lowest = lab->ks;
    for (struct ks *ks = lab->ks; ks < lab->ks + SERVERS; ks++)
        if (memcmp(cluster_node_id(ks->cluster), cluster_node_id(lowest->cluster), NODE_ID_LEN) < 0)
            lowest = ks;
    return lowest;
}

static void assert_no_quorum(struct ks *clone, struct ks *peer)
{
    uint64_t end_ms = clock_mono_ms(&clock_system) + 3 * (uint64_t)LAB_ELECTION_MS;
    wait_until(peer->lab, peer->ready || clock_mono_ms(&clock_system) > end_ms);
    assert_false(peer->ready || cluster_is_primary(clone->cluster));
    assert_true(is_suspect(peer, clone));
}

/* The clone advertises its original's address, so only its peers can tell that it runs elsewhere. */
static void a_clone_behind_nat_neither_elects_nor_sustains_a_leader(void **state)
{
    struct lab *lab = *state;
    lab_form_cluster(lab);
    set_named_group(&lab->ks[0], "zero", 4);
    struct ks *clone = with_lowest_id(lab); /* It dials both peers. */
    struct ks *second = &lab->ks[(clone - lab->ks + 1) % SERVERS],
              *third = &lab->ks[(clone - lab->ks + 2) % SERVERS];
    ks_close(clone);
    clone->nat_address = lab_address();
    clone->nat_address.bytes[1] += 128; /* This gives another loopback address. */
    ks_start(clone);
    wait_until(lab, second->ready && third->ready && is_suspect(second, clone) && is_suspect(third, clone));
    assert_false(own_address_is_suspect(clone->cluster));
    set_named_group(second, "one", 5);
    assert_false(location_may_set_row(second->cluster, cluster_node_id(clone->cluster)));
    assert_true(location_may_set_row(second->cluster, cluster_node_id(third->cluster)));

    wait_until(lab, leader_of(lab) != NULL);
    struct ks *leader = leader_of(lab), *follower = leader == second ? third : second;
    assert_ptr_not_equal(leader, clone);
    /* The leader has not counted the clone's acknowledgements of the latest entries. */
    assert_true(promises_of(leader->cluster, cluster_node_id(clone->cluster)).promise.entry_index <
                applied_index_of(leader));
    ks_close(follower);
    struct group_config config = group_named("two", 6);
    struct command command = {.type = CMD_GROUP_SET, .time_ms = cluster_now_ms(leader->cluster)};
    struct completion completion = {0};
    command.u.group_set.config = &config;
    completion.err = cluster_propose(leader->cluster, &command, on_completion, &completion);
    wait_until(lab, (completion.done || completion.err != E_OK) && !leader->ready);
    assert_int_not_equal(completion.err, E_OK);
    assert_no_quorum(clone, leader);

    /* The server returns to its own address as the original. Its connections come from 127.0.0.1, as the
     * clone's did, so only the callback can verify it. */
    ks_close(clone);
    clone->nat_address = (struct addr){0};
    ks_start(clone);
    wait_until(lab, clone->ready && leader->ready);
    assert_true(peers_find(leader->cluster, cluster_node_id(clone->cluster))->location.answered);
}

static bool reports_unverified(const struct ks *ks)
{
    return (cluster_conditions(ks->cluster) & CONDITION_BIT(UNVERIFIED)) != 0;
}

/* Acts like a firewall in front of the server's cluster port. The server's connections do not come from its
 * committed address, so it stays unverified. */
static void ignore_callbacks(struct ks *ks)
{
    ks->cluster->transport->hub->handler.on_called_back = NULL;
}

static void an_unverified_leader_reports_it_and_keeps_the_quorum(void **state)
{
    struct lab *lab = *state;
    lab_form_cluster(lab);
    struct ks *dialler = with_lowest_id(lab);
    struct ks *second = &lab->ks[(dialler - lab->ks + 1) % SERVERS],
              *third = &lab->ks[(dialler - lab->ks + 2) % SERVERS];
    uint8_t third_id[NODE_ID_LEN];
    memcpy(third_id, cluster_node_id(third->cluster), NODE_ID_LEN);
    retry_until_ok(dialler, cluster_priority(dialler->cluster, cluster_node_id(dialler->cluster), 200,
                                             on_completion, &completion));
    if (!cluster_is_primary(dialler->cluster))
        retry_until_ok(dialler, cluster_step_down(dialler->cluster, on_completion, &completion));
    wait_until(lab, cluster_is_primary(dialler->cluster) && leader_of(lab) == dialler);
    assert_false(reports_unverified(dialler));

    ignore_callbacks(dialler);
    ks_close(second);
    ks_start(second);
    wait_until(lab, second->ready && is_suspect(second, dialler) && reports_unverified(dialler));
    assert_int_equal(cluster_node_remove(dialler->cluster, third_id, NULL, NULL), E_NO_QUORUM);

    ks_close(third);
    wait_until(lab, peers_find(dialler->cluster, cluster_node_id(second->cluster))->location.cannot_lead);
    retry_until_ok(dialler, cluster_step_down(dialler->cluster, on_completion, &completion));
    struct completion transfer = {0};
    assert_ok(cluster_transfer(dialler->cluster, cluster_node_id(second->cluster), on_completion, &transfer));
    wait_until(lab, transfer.done);
    assert_int_equal(transfer.err, E_STATE);
    assert_true(cluster_is_primary(second->cluster) && leader_of(lab) == dialler);
    set_named_group(second, "one", 5);

    dialler->cluster->transport->hub->handler.on_called_back = location_on_called_back;
    wait_until(lab, !reports_unverified(dialler) && leader_of(lab) == second);
}

static bool is_voting(const struct ks *ks)
{
    return cluster_voting_obstacle(ks->cluster) == NULL;
}

/* Evaluated after every event, because a single false answer would let an orchestrator stop another server. */
static bool holds_while_not_voting(const struct ks *ks, bool condition)
{
    assert_false(is_voting(ks));
    return condition;
}

static void a_restarted_server_counts_only_when_it_and_its_peers_have_verified_each_other(void **state)
{
    struct lab *lab = *state;
    lab_form_cluster(lab);
    struct ks *dialler = with_lowest_id(lab);
    struct ks *second = &lab->ks[(dialler - lab->ks + 1) % SERVERS],
              *third = &lab->ks[(dialler - lab->ks + 2) % SERVERS];
    wait_until(lab, is_voting(dialler) && is_voting(second) && is_voting(third));

    /* Its peers cannot verify it. They still count, as they did while it was down. */
    ks_close(dialler);
    wait_until(lab, leader_of(lab) != NULL && is_voting(second) && is_voting(third));
    ks_start(dialler);
    wait_until(lab, dialler->cluster->transport != NULL);
    ignore_callbacks(dialler);
    wait_until(lab,
               holds_while_not_voting(dialler, is_suspect(second, dialler) && is_suspect(third, dialler)));
    wait_until(lab, holds_while_not_voting(dialler, is_voting(second) && is_voting(third)));
    dialler->cluster->transport->hub->handler.on_called_back = location_on_called_back;
    wait_until(lab, is_voting(dialler) && is_voting(second) && is_voting(third));

    /* It has a quorum, but cannot verify one peer, so the loss of the other would end that quorum. */
    ignore_callbacks(dialler);
    ks_close(second);
    ks_start(second);
    wait_until(lab, holds_while_not_voting(second, second->ready && reports_unverified(dialler)));
    dialler->cluster->transport->hub->handler.on_called_back = location_on_called_back;
    wait_until(lab, is_voting(dialler) && is_voting(second) && is_voting(third));

    ks_close(third);
    set_named_group(second, "one", 5);
    ks_close(second);
    wait_until(lab, !is_voting(dialler));
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LAB_TEST(a_clone_is_rejected_and_the_original_continues),
        LAB_TEST(a_clone_behind_nat_neither_elects_nor_sustains_a_leader),
        LAB_TEST(an_unverified_leader_reports_it_and_keeps_the_quorum),
        LAB_TEST(a_restarted_server_counts_only_when_it_and_its_peers_have_verified_each_other),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
