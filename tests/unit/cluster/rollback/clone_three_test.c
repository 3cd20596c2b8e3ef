/* A clone of a key server runs at another address. The original is unaffected, even when it restarts. */
#include "cluster/node/location.h"
#include "cluster/node/node.h"
#include "cluster/rollback/rollback.h"
#include "tests/unit/cluster/node/three_fixture.h"

static bool is_suspended(const struct ks *ks)
{
    struct cluster_status status;
    cluster_status(ks->cluster, &status);
    return status.raft_suspended;
}

static void set_one(struct ks *by, const char *name, uint32_t number)
{
    struct group_config config = group_named(name, number);
    set_group(by, &config);
}

/* A peer that is connected to this very process cannot be hearing another one. */
static void a_false_rejection_is_ignored(struct ks *ks, const struct ks *other)
{
    struct peer *peer = peers_find(ks->cluster, cluster_node_id(other->cluster));
    assert_true(peer != NULL && peer->connected);
    clone_on_rejected(ks->cluster, peer, REASON_TWIN);
    assert_true(ks->ready && !is_suspended(ks));
}

/* The clone uses the fixture's third slot. */
static void clone_of(struct three *t, struct ks *original)
{
    struct ks *clone = &t->ks[2], *other = &t->ks[original == &t->ks[0]];
    test_snapshot_tree(original->dir, clone->dir);
    assert_ok(ks_open(clone, NULL, NULL));
    until(t, clone->cluster->rollback->clone.confirmed);
    assert_true(is_suspended(clone) && !clone->ready);
    assert_true(original->ready && other->ready);
    assert_false(is_suspended(original) || is_suspended(other));
    set_one(original, "one", 5);
    /* The clone must not replace the original during a restart. */
    ks_close(original);
    assert_ok(ks_open(original, NULL, NULL));
    until(t, original->ready && other->ready);
    set_one(original, "two", 6);
    assert_true(is_suspended(clone));
    ks_close(clone);
}

static void a_clone_is_rejected_and_the_original_continues(void **state)
{
    struct three *t = *state;
    assert_ok(ks_open(&t->ks[0], NULL, NULL));
    until(t, t->ks[0].ready && cluster_state(t->ks[0].cluster)->node_count == 1);
    ks_join(&t->ks[1], &t->ks[0]);
    until(t, voters(&t->ks[0]) == 2 && voters(&t->ks[1]) == 2);
    until(t, t->ks[0].ready && t->ks[1].ready);
    /* The promotion is on both disks only after a later commit. A copy from before it would be a sole voter. */
    set_one(&t->ks[0], "zero", 4);
    a_false_rejection_is_ignored(&t->ks[0], &t->ks[1]);
    bool first_dials =
        memcmp(cluster_node_id(t->ks[0].cluster), cluster_node_id(t->ks[1].cluster), NODE_ID_LEN) < 0;
    clone_of(t, &t->ks[!first_dials]); /* the server that dials */
    clone_of(t, &t->ks[first_dials]);  /* the server that is dialled, which probes after a delay */
}

static bool is_suspect(struct ks *by, const struct ks *ks)
{
    const struct peer *peer = peers_find(by->cluster, cluster_node_id(ks->cluster));
    return peer != NULL && peer->connected && location_is_suspect(by->cluster, peer);
}

static struct ks *with_lowest_id(struct three *t)
{
    struct ks *lowest = t->ks;
    for (struct ks *ks = t->ks; ks < t->ks + SERVERS; ks++)
        if (memcmp(cluster_node_id(ks->cluster), cluster_node_id(lowest->cluster), NODE_ID_LEN) < 0)
            lowest = ks;
    return lowest;
}

static void forms_no_quorum(struct ks *clone, struct ks *peer)
{
    uint64_t end_ms = clock_mono_ms(&clock_system) + 3 * (uint64_t)ELECTION_CALM_MS;
    until(peer->all, peer->ready || clock_mono_ms(&clock_system) > end_ms);
    assert_false(peer->ready || cluster_is_primary(clone->cluster));
    assert_true(is_suspect(peer, clone));
}

/* The clone advertises its original's address, so only its peers can tell that it runs elsewhere. */
static void a_clone_behind_nat_neither_elects_nor_sustains_a_leader(void **state)
{
    struct three *t = *state;
    three_form(t);
    set_one(&t->ks[0], "zero", 4);
    struct ks *clone = with_lowest_id(t); /* It dials both peers. */
    struct ks *second = &t->ks[(clone - t->ks + 1) % SERVERS], *third = &t->ks[(clone - t->ks + 2) % SERVERS];
    ks_close(clone);
    clone->elsewhere = own_host();
    clone->elsewhere.bytes[1] += 128;
    assert_ok(ks_open(clone, NULL, NULL));
    until(t, second->ready && third->ready && is_suspect(second, clone) && is_suspect(third, clone));
    assert_false(own_address_is_suspect(clone->cluster));
    set_one(second, "one", 5);
    assert_false(location_may_set_row(second->cluster, cluster_node_id(clone->cluster)));
    assert_true(location_may_set_row(second->cluster, cluster_node_id(third->cluster)));

    until(t, leader_of(t) != NULL);
    struct ks *leader = leader_of(t), *follower = leader == second ? third : second;
    assert_ptr_not_equal(leader, clone);
    assert_true(promises_of(leader->cluster, cluster_node_id(clone->cluster)).promise.entry_index <
                applied_of(leader));
    ks_close(follower);
    struct group_config config = group_named("two", 6);
    struct command command = {.type = CMD_GROUP_SET, .time_ms = cluster_now_ms(leader->cluster)};
    struct ending ending = {0};
    command.u.group_set.config = &config;
    ending.err = cluster_propose(leader->cluster, &command, on_ending, &ending);
    until(t, (ending.done || ending.err != E_OK) && !leader->ready);
    assert_int_not_equal(ending.err, E_OK);
    forms_no_quorum(clone, leader);

    /* Its connections come from 127.0.0.1 in either place, so only the callback verifies the original. */
    ks_close(clone);
    clone->elsewhere = (struct addr){0};
    assert_ok(ks_open(clone, NULL, NULL));
    until(t, clone->ready && leader->ready);
    assert_true(peers_find(leader->cluster, cluster_node_id(clone->cluster))->location.answered);
}

static bool reports_unverified(const struct ks *ks)
{
    return (cluster_conditions(ks->cluster) & CONDITION_BIT(UNVERIFIED)) != 0;
}

/* Its connections come from another address, so this has the effect of a firewall in front of its port. */
static void ignore_callbacks(struct ks *ks)
{
    ks->cluster->transport->hub->handler.on_called_back = NULL;
}

static void an_unverified_leader_knows_it_and_keeps_the_quorum(void **state)
{
    struct three *t = *state;
    three_form(t);
    struct ks *a = with_lowest_id(t);
    struct ks *b = &t->ks[(a - t->ks + 1) % SERVERS], *c = &t->ks[(a - t->ks + 2) % SERVERS];
    uint8_t c_id[NODE_ID_LEN];
    memcpy(c_id, cluster_node_id(c->cluster), NODE_ID_LEN);
    repeat(a, cluster_priority(a->cluster, cluster_node_id(a->cluster), 200, on_ending, &ending));
    if (!cluster_is_primary(a->cluster))
        repeat(a, cluster_step_down(a->cluster, on_ending, &ending));
    until(t, cluster_is_primary(a->cluster) && leader_of(t) == a);
    assert_false(reports_unverified(a));

    ignore_callbacks(a);
    ks_close(b);
    assert_ok(ks_open(b, NULL, NULL));
    until(t, b->ready && is_suspect(b, a) && reports_unverified(a));
    assert_int_equal(cluster_node_remove(a->cluster, c_id, NULL, NULL), E_NO_QUORUM);

    ks_close(c);
    until(t, peers_find(a->cluster, cluster_node_id(b->cluster))->location.cannot_lead);
    repeat(a, cluster_step_down(a->cluster, on_ending, &ending));
    struct ending transfer = {0};
    assert_ok(cluster_transfer(a->cluster, cluster_node_id(b->cluster), on_ending, &transfer));
    until(t, transfer.done);
    assert_int_equal(transfer.err, E_STATE);
    assert_true(cluster_is_primary(b->cluster) && leader_of(t) == a);
    set_one(b, "one", 5);

    a->cluster->transport->hub->handler.on_called_back = location_on_called_back;
    until(t, !reports_unverified(a) && leader_of(t) == b);
}

static void an_upgrade_waits_for_an_unverified_server(void **state)
{
    static struct level_build old;
    struct three *t = *state;
    old = level_own;
    old.level = CALLBACK_LEVEL - 1;
    for (struct ks *ks = t->ks; ks < t->ks + SERVERS; ks++)
        ks->build = &old;
    three_form(t);
    set_one(&t->ks[0], "zero", 4);
    struct ks *a = with_lowest_id(t);
    struct ks *b = &t->ks[(a - t->ks + 1) % SERVERS], *c = &t->ks[(a - t->ks + 2) % SERVERS];
    a->build = b->build = c->build = NULL;
    ks_close(a);
    ks_close(b);
    ks_close(c);
    assert_ok(ks_open(a, NULL, NULL));
    until(t, a->cluster->transport != NULL);
    ignore_callbacks(a);
    assert_ok(ks_open(b, NULL, NULL));
    set_one(b, "one", 5); /* This needs the unverified server. */
    assert_ok(ks_open(c, NULL, NULL));
    until(t, c->ready && reports_unverified(a));
    set_one(c, "two", 6);
    set_one(c, "three", 7);
    assert_int_equal(cluster_state(c->cluster)->level, CALLBACK_LEVEL - 1);

    a->cluster->transport->hub->handler.on_called_back = location_on_called_back;
    until(t, cluster_state(c->cluster)->level >= CALLBACK_LEVEL);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        THREE(a_clone_is_rejected_and_the_original_continues),
        THREE(a_clone_behind_nat_neither_elects_nor_sustains_a_leader),
        THREE(an_unverified_leader_knows_it_and_keeps_the_quorum),
        THREE(an_upgrade_waits_for_an_unverified_server),
    };
    if (!three_arguments(argc, argv))
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
