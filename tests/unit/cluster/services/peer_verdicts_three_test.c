/* Verdicts and names between three key servers that share one address. */
#include "cluster/driver/heartbeat.h"
#include "tests/unit/cluster/node/three_fixture.h"

static const char *configured[SERVERS];

static void judge(void *context, struct verdict *verdict, struct observations *observations)
{
    const struct ks *ks = context;
    cluster_verdict_begin(ks->cluster, verdict);
    snprintf(verdict->name, sizeof(verdict->name), "%s", configured[ks - ks->all->ks]);
    if (observations != NULL)
        observations->list[observations->count++] = (struct observation){.text = "seen"};
}

static bool has_name(const struct ks *at, const uint8_t id[NODE_ID_LEN], const char *prefix)
{
    char names[KS_NODE_MAX][SERVER_LABEL_MAX];
    const struct ks_state *state = cluster_state(at->cluster);
    cluster_server_names(at->cluster, configured[at - at->all->ks], names);
    for (size_t i = 0; i < state->node_count; i++)
        for (size_t j = 0; j < i; j++)
            assert_string_not_equal(names[i], names[j]);
    for (size_t i = 0; i < state->node_count; i++)
        if (memcmp(state->nodes[i].id, id, NODE_ID_LEN) == 0)
            return strncmp(names[i], prefix, strlen(prefix)) == 0;
    return false;
}

static void names_are_unique_and_known_for_a_server_that_is_down(void **state)
{
    struct three *t = *state;
    uint8_t third[NODE_ID_LEN];
    configured[0] = configured[1] = configured[2] = "";
    three_form(t);
    memcpy(third, cluster_node_id(t->ks[2].cluster), NODE_ID_LEN);
    assert_true(has_name(&t->ks[0], third, "127."));
    t->ks[1].cluster->options.judge = t->ks[2].cluster->options.judge = judge;
    configured[1] = configured[2] = "twin";
    until(t, has_name(&t->ks[0], third, "twin/"));
    configured[2] = "leeds";
    until(t, has_name(&t->ks[0], third, "leeds"));
    until(t, cluster_peer_verdict(t->ks[0].cluster, third)->observations.count == 1);

    ks_close(&t->ks[2]);
    until(t, cluster_peer_verdict(t->ks[0].cluster, third) == NULL);
    ks_close(&t->ks[0]);
    assert_ok(ks_open(&t->ks[0], NULL, NULL));
    until(t, t->ks[0].ready);
    assert_true(has_name(&t->ks[0], third, "leeds"));
}

static void a_message_adds_the_node_id_only_to_a_shared_address(void **state)
{
    struct three *t = *state;
    char text[KS_NODE_TEXT_MAX], expected[KS_NODE_TEXT_MAX], address[ADDR_TEXT_MAX];
    three_form(t);
    const struct ks_state *replicated = cluster_state(t->ks[0].cluster);
    const uint8_t *id = cluster_node_id(t->ks[2].cluster);
    const struct addr *shared = &ks_state_node(replicated, id)->cluster.addr;
    struct addr unique = addr_v4(192, 0, 2, 1);
    snprintf(expected, sizeof(expected), "%.15s/%02x%02x%02x%02x", addr_format(shared, address), id[0], id[1],
             id[2], id[3]);
    assert_string_equal(ks_state_node_text(replicated, id, shared, text), expected);
    assert_string_equal(ks_state_node_text(replicated, id, &unique, text), "192.0.2.1");
}

static void the_heartbeat_of_an_older_release_has_no_verdict(void **state)
{
    struct three *t = *state;
    uint8_t heartbeat[2 + 8 + 8 + 8 + 32] = {1};
    three_form(t);
    struct cluster *c = t->ks[0].cluster;
    const uint8_t *id = cluster_node_id(t->ks[2].cluster);
    until(t, cluster_peer_verdict(c, id) != NULL && cluster_peer_verdict(c, id)->verdict.ready);
    assert_int_equal(cluster_peer_verdict(c, id)->source, VERDICT_RECEIVED);
    heartbeat_on_message(c, peers_find(c, id), BYTES_OF(heartbeat));
    assert_int_equal(cluster_peer_verdict(c, id)->source, VERDICT_UNSUPPORTED);
}

int main(int argc, char **argv)
{
    if (!three_arguments(argc, argv))
        return 1;
    const struct CMUnitTest tests[] = {
        THREE(names_are_unique_and_known_for_a_server_that_is_down),
        THREE(a_message_adds_the_node_id_only_to_a_shared_address),
        THREE(the_heartbeat_of_an_older_release_has_no_verdict),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
