/* A clone of a key server runs at another address. The original is unaffected, even when it restarts. */
#include "cluster/node/node.h"
#include "tests/unit/cluster/node/three_fixture.h"

static bool is_suspended(const struct ks *ks)
{
    struct cluster_status status;
    cluster_status(ks->cluster, &status);
    return status.silent;
}

static void set_one(struct ks *by, const char *name, uint32_t number)
{
    struct group_config config = group_named(name, number);
    set_group(by, &config);
}

/* A peer that is connected to this very process cannot be hearing another one. */
static void a_false_rejection_is_ignored(struct ks *ks, const struct ks *other)
{
    struct peer *peer = cluster_peer(ks->cluster, cluster_node_id(other->cluster));
    assert_true(peer != NULL && peer->up);
    clone_on_rejected(ks->cluster, peer, REASON_TWIN);
    assert_true(ks->ready && !is_suspended(ks));
}

/* The clone uses the fixture's third slot. */
static void clone_of(struct three *t, struct ks *original)
{
    struct ks *clone = &t->ks[2], *other = &t->ks[original == &t->ks[0]];
    test_snapshot_tree(original->dir, clone->dir);
    assert_ok(ks_open(clone, NULL, NULL));
    until(t, clone->cluster->clone.confirmed);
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

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {THREE(a_clone_is_rejected_and_the_original_continues)};
    if (!three_arguments(argc, argv))
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
