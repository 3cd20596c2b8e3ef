/* The exchange of verdicts (health reports), and the display names of three key servers that share one
 * address.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h). */
#include "cluster/driver/heartbeat.h"
#include "tests/unit/cluster/node/three_fixture.h"

static const char *configured_names[SERVERS];

static void make_verdict(void *context, struct verdict *verdict, struct observations *observations)
{
    const struct ks *ks = context;
    cluster_verdict_begin(ks->cluster, verdict);
    snprintf(verdict->name, sizeof(verdict->name), "%s", configured_names[ks - ks->lab->ks]);
    if (observations != NULL)
        observations->list[observations->count++] = (struct observation){.text = "seen"};
}

/* True if the observer's name for that server starts with prefix. Also asserts that all names are unique. */
static bool has_name(const struct ks *observer, const uint8_t id[NODE_ID_LEN], const char *prefix)
{
    char names[KS_NODE_MAX][SERVER_LABEL_MAX];
    const struct ks_state *state = cluster_state(observer->cluster);
    cluster_server_names(observer->cluster, configured_names[observer - observer->lab->ks], names);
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
    struct lab *lab = *state;
    uint8_t third_id[NODE_ID_LEN];
    configured_names[0] = configured_names[1] = configured_names[2] = "";
    lab_form_cluster(lab);
    memcpy(third_id, cluster_node_id(lab->ks[2].cluster), NODE_ID_LEN);
    assert_true(has_name(&lab->ks[0], third_id, "127."));
    lab->ks[1].cluster->options.assess_health = lab->ks[2].cluster->options.assess_health = make_verdict;
    configured_names[1] = configured_names[2] = "twin";
    wait_until(lab, has_name(&lab->ks[0], third_id, "twin/"));
    configured_names[2] = "leeds";
    wait_until(lab, has_name(&lab->ks[0], third_id, "leeds"));
    wait_until(lab, cluster_peer_verdict(lab->ks[0].cluster, third_id)->observations.count == 1);

    ks_close(&lab->ks[2]);
    wait_until(lab, cluster_peer_verdict(lab->ks[0].cluster, third_id) == NULL);
    ks_close(&lab->ks[0]);
    ks_start(&lab->ks[0]);
    wait_until(lab, lab->ks[0].ready);
    assert_true(has_name(&lab->ks[0], third_id, "leeds"));
}

static void a_message_adds_the_node_id_only_to_a_shared_address(void **state)
{
    struct lab *lab = *state;
    char text[KS_NODE_TEXT_MAX], expected[KS_NODE_TEXT_MAX], address[ADDR_TEXT_MAX];
    lab_form_cluster(lab);
    const struct ks_state *replicated = cluster_state(lab->ks[0].cluster);
    const uint8_t *id = cluster_node_id(lab->ks[2].cluster);
    const struct addr *shared = &ks_state_node(replicated, id)->cluster.addr;
    struct addr unique = addr_v4(192, 0, 2, 1);
    snprintf(expected, sizeof(expected), "%.15s/%02x%02x%02x%02x", addr_format(shared, address), id[0], id[1],
             id[2], id[3]);
    assert_string_equal(ks_state_node_text(replicated, id, shared, text), expected);
    assert_string_equal(ks_state_node_text(replicated, id, &unique, text), "192.0.2.1");
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LAB_TEST(names_are_unique_and_known_for_a_server_that_is_down),
        LAB_TEST(a_message_adds_the_node_id_only_to_a_shared_address),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
