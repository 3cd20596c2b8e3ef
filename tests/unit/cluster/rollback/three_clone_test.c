/* A key server's machine is cloned with its disk and runs beside the original at another address: the original is unharmed, also when it restarts. */
#include "cluster/node/node.h"
#include "tests/unit/cluster/node/three_fixture.h"

static bool is_silent(const struct ks *ks)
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

/* Who says so and is connected with this very process is wrong. */
static void an_error_of_another_silences_nobody(struct ks *ks, const struct ks *other)
{
    struct peer *peer = cluster_peer(ks->cluster, cluster_node_id(other->cluster));
    assert_true(peer != NULL && peer->up);
    cluster_twin_hear(ks->cluster, peer, REASON_TWIN);
    assert_true(ks->ready && !is_silent(ks));
}

/* The third place is the clone's. */
static void clone_of(struct three *t, struct ks *original)
{
    struct ks *clone = &t->ks[2], *other = &t->ks[original == &t->ks[0]];
    test_snapshot_tree(original->dir, clone->dir);
    assert_ok(ks_open(clone, NULL, NULL));
    until(t, clone->cluster->memory.twin_left);
    assert_true(is_silent(clone) && !clone->ready);
    assert_true(original->ready && other->ready);
    assert_false(is_silent(original) || is_silent(other));
    set_one(original, "one", 5);
    /* The clone does not take its place. */
    ks_close(original);
    assert_ok(ks_open(original, NULL, NULL));
    until(t, original->ready && other->ready);
    set_one(original, "two", 6);
    assert_true(is_silent(clone));
    ks_close(clone);
}

static void a_clone_is_refused_and_the_original_goes_on(void **state)
{
    struct three *t = *state;
    assert_ok(ks_open(&t->ks[0], NULL, NULL));
    until(t, t->ks[0].ready && cluster_state(t->ks[0].cluster)->node_count == 1);
    ks_join(&t->ks[1], &t->ks[0]);
    until(t, voters(&t->ks[0]) == 2 && voters(&t->ks[1]) == 2);
    until(t, t->ks[0].ready && t->ks[1].ready);
    /* The promotion is on both disks only after a later commit. A copy from before it would be a sole voter. */
    set_one(&t->ks[0], "zero", 4);
    an_error_of_another_silences_nobody(&t->ks[0], &t->ks[1]);
    bool first_dials =
        memcmp(cluster_node_id(t->ks[0].cluster), cluster_node_id(t->ks[1].cluster), NODE_ID_LEN) < 0;
    clone_of(t, &t->ks[!first_dials]); /* of the one that calls the other */
    clone_of(t, &t->ks[first_dials]);  /* of the one that is called: it asks after a while */
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {THREE(a_clone_is_refused_and_the_original_goes_on)};
    if (!three_arguments(argc, argv))
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
