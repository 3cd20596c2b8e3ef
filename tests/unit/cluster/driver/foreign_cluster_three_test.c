/* Two clusters never merge by accident, even if a server has an address or a join token of the other one.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h).
 * ks_open(ks, via, token) starts ks, which joins through via if it has no data. */
#include "tests/unit/cluster/node/three_fixture.h"

static bool has_connected_peer(const struct ks *ks)
{
    struct cluster_peer_status peers[KS_NODE_MAX];
    size_t count = cluster_peers(ks->cluster, peers);
    for (size_t i = 0; i < count; i++)
        if (!peers[i].self && peers[i].connected)
            return true;
    return false;
}

static uint64_t refusal_count(void)
{
    return event_count(EV_PEER_REFUSED) + event_count(EV_PEER_REFUSED_US);
}

/* Forms a cluster of two. The server with the lower node ID dials, so the test must replace the other one. */
static void form_pair(struct lab *lab, struct ks **dialler, struct ks **replaced)
{
    struct ks *first = &lab->ks[0], *second = &lab->ks[1];
    ks_create_cluster(first);
    ks_join(second, first);
    wait_until(lab, voter_count(first) == 2 && voter_count(second) == 2);
    bool first_dials =
        memcmp(cluster_node_id(first->cluster), cluster_node_id(second->cluster), NODE_ID_LEN) < 0;
    *dialler = first_dials ? first : second;
    *replaced = first_dials ? second : first;
}

static void a_server_of_another_cluster_at_a_known_address_is_refused(void **state)
{
    struct lab *lab = *state;
    struct ks *dialler, *replaced, *other = &lab->ks[2];
    form_pair(lab, &dialler, &replaced);
    ks_close(replaced);
    uint64_t before = refusal_count();
    other->port = replaced->port;
    ks_start(other);
    wait_until(lab, other->ready && refusal_count() >= before + 2); /* Both ends log the refusal. */
    assert_memory_not_equal(cluster_state(dialler->cluster)->cluster.cluster_id,
                            cluster_state(other->cluster)->cluster.cluster_id, CLUSTER_ID_LEN);
    assert_false(has_connected_peer(dialler));
    assert_false(has_connected_peer(other));
    assert_int_equal(voter_count(dialler), 2);
    assert_int_equal(voter_count(other), 1);
    assert_string_equal(status_of(other).role, "leader");
    assert_true(cluster_is_primary(other->cluster));
    ks_close(other);
    ks_start(replaced); /* The original pair reconnects. */
    wait_until(lab, dialler->ready && replaced->ready && has_connected_peer(dialler) && states_agree(lab));
}

static void a_server_with_data_ignores_a_join_token_of_another_cluster(void **state)
{
    struct lab *lab = *state;
    struct ks *one = &lab->ks[0], *other = &lab->ks[1];
    uint8_t id[NODE_ID_LEN], cluster_id[CLUSTER_ID_LEN];
    ks_start(one);
    ks_start(other);
    wait_until(lab, one->ready && other->ready);
    memcpy(id, cluster_node_id(other->cluster), NODE_ID_LEN);
    memcpy(cluster_id, cluster_state(other->cluster)->cluster.cluster_id, CLUSTER_ID_LEN);
    make_token(one, other->token);
    ks_close(other);
    assert_ok(ks_open(other, one, other->token));
    wait_until(lab, other->ready);
    assert_memory_equal(cluster_node_id(other->cluster), id, NODE_ID_LEN);
    assert_memory_equal(cluster_state(other->cluster)->cluster.cluster_id, cluster_id, CLUSTER_ID_LEN);
    assert_int_equal(voter_count(one), 1);
    assert_int_equal(voter_count(other), 1);
    assert_int_equal(cluster_state(one->cluster)->node_count, 1);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LAB_TEST(a_server_of_another_cluster_at_a_known_address_is_refused),
        LAB_TEST(a_server_with_data_ignores_a_join_token_of_another_cluster),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
