/* A server starts while its peers are unreachable. It serves from its stored state only if that is sound.
 *
 * Serving without a quorum is called minority service. cluster_contact() returns CONTACT_MINORITY if that
 * is allowed, and CONTACT_NONE if it is not. With a quorum it returns CONTACT_WHOLE, or CONTACT_SPLIT if a
 * server is absent.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h).
 * ks_open(ks, via, token) starts ks, which joins through via if it has no data. */
#include "tests/unit/cluster/node/three_fixture.h"

static void form_and_stop(struct lab *lab)
{
    struct group_config config = group_named("one", 1);
    lab_form_cluster(lab);
    set_group(&lab->ks[0], &config);
    wait_until(lab, states_agree(lab));
    assert_int_equal(cluster_contact(lab->ks[0].cluster), CONTACT_WHOLE);
    for (size_t i = 0; i < SERVERS; i++)
        ks_close(&lab->ks[i]);
}

static void overwrite_file(const struct ks *ks, const char *name, const char *text)
{
    char path[160];
    snprintf(path, sizeof(path), "%s/%s", ks->dir, name);
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    fclose(file);
}

static void a_server_that_restarts_alone_can_serve_its_committed_state(void **state)
{
    struct lab *lab = *state;
    form_and_stop(lab);
    ks_start(&lab->ks[0]);
    assert_int_not_equal(readiness_of(cluster_conditions(lab->ks[0].cluster)).service, SERVE_NONE);
    assert_int_equal(cluster_contact(lab->ks[0].cluster), CONTACT_MINORITY);
    assert_non_null(ks_state_group_by_name(cluster_state(lab->ks[0].cluster), "one"));
    uint64_t age_ms = cluster_now_ms(lab->ks[0].cluster) - cluster_state(lab->ks[0].cluster)->cluster.time_ms;
    assert_in_range(age_ms, 0, DEADLINE_MS); /* Cluster time continued during the restart. */
    assert_false(lab->ks[0].ready);
    assert_int_equal(primary_count(lab), 0);
    struct command command = {.type = CMD_GROUP_SET,
                              .u.group_set.config = (struct group_config[]){group_named("two", 2)}};
    assert_err(cluster_propose(lab->ks[0].cluster, &command, on_completion, &(struct completion){0}),
               E_STATE);
    ks_start(&lab->ks[1]);
    wait_until(lab, lab->ks[0].ready && lab->ks[1].ready);
    assert_int_equal(cluster_contact(lab->ks[0].cluster), CONTACT_SPLIT);
}

/* Leadership can move to the primary at any time, so the heartbeat itself must say that its sender leads. */
static bool has_heard_a_leader(const struct ks *ks)
{
    const struct cluster *c = ks->cluster;
    for (size_t i = 0; i < c->peers.count; i++)
        if (c->peers.list[i].leads && peers_is_alive(c, &c->peers.list[i]))
            return true;
    return false;
}

static void minority_service_ends_when_a_leader_is_heard(void **state)
{
    struct lab *lab = *state;
    struct group_config config = group_named("two", 2);
    form_and_stop(lab);
    ks_start(&lab->ks[0]);
    ks_start(&lab->ks[1]);
    set_group(&lab->ks[0], &config);
    wait_for_leader(lab);
    ks_start(&lab->ks[2]);
    assert_int_equal(cluster_contact(lab->ks[2].cluster), CONTACT_MINORITY);
    wait_until(lab, has_heard_a_leader(&lab->ks[2]));
    assert_int_not_equal(cluster_contact(lab->ks[2].cluster), CONTACT_MINORITY);
    wait_until(lab, cluster_contact(lab->ks[2].cluster) == CONTACT_WHOLE);
    assert_non_null(ks_state_group_by_name(cluster_state(lab->ks[2].cluster), "two"));
}

/* The clock mark (the file "clock") lets a restarted server work out how old its stored state is. */
static void without_a_clock_mark_from_this_boot_there_is_no_minority_service(void **state)
{
    struct lab *lab = *state;
    form_and_stop(lab);
    overwrite_file(&lab->ks[0], "clock", "");
    ks_start(&lab->ks[0]);
    assert_int_equal(cluster_contact(lab->ks[0].cluster), CONTACT_NONE);
    assert_int_equal(readiness_of(cluster_conditions(lab->ks[0].cluster)).cause, CONDITION_REBOOTED);
    ks_start(&lab->ks[1]);
    wait_until(lab, lab->ks[0].ready);
    assert_int_not_equal(readiness_of(cluster_conditions(lab->ks[0].cluster)).service, SERVE_NONE);
    ks_close(&lab->ks[1]);
    wait_until(lab, cluster_contact(lab->ks[0].cluster) == CONTACT_MINORITY); /* The state's age is known. */
}

/* A store that was left open in an earlier boot is rebuilt, and may then lack committed changes. */
static void with_a_rebuilt_store_there_is_no_minority_service(void **state)
{
    struct lab *lab = *state;
    form_and_stop(lab);
    overwrite_file(&lab->ks[0], "store/open-in-boot", "another boot");
    ks_start(&lab->ks[0]);
    assert_int_equal(cluster_contact(lab->ks[0].cluster), CONTACT_NONE);
    assert_int_equal(readiness_of(cluster_conditions(lab->ks[0].cluster)).service, SERVE_NONE);
}

static void a_server_that_has_just_joined_has_no_state_to_serve(void **state)
{
    struct lab *lab = *state;
    char token[JOIN_TOKEN_TEXT_MAX];
    ks_create_cluster(&lab->ks[0]);
    make_token(&lab->ks[0], token);
    assert_ok(ks_open(&lab->ks[1], &lab->ks[0], token));
    assert_int_equal(cluster_contact(lab->ks[1].cluster), CONTACT_NONE);
    ks_close(&lab->ks[1]);
    ks_start(&lab->ks[1]);
    assert_int_equal(cluster_contact(lab->ks[1].cluster), CONTACT_NONE);
    assert_int_equal(readiness_of(cluster_conditions(lab->ks[1].cluster)).cause, CONDITION_NO_STATE);
}

/* A reload frees the configuration that the cluster was opened with. */
static void the_paths_in_the_options_need_not_outlive_the_call(void **state)
{
    struct lab *lab = *state;
    struct ks *ks = &lab->ks[0];
    static struct web_certificate web;
    ks_start(ks);
    wait_until(lab, ks->ready && cluster_state(ks->cluster)->ca.cert_len != 0);
    memset(ks->key, 0, sizeof(ks->key));
    assert_ok(cluster_web_certificate(ks->cluster, "DNS:localhost", &web));
}

/* A server that hears a leader ends its minority service, and is ready once it reaches that leader's commit index. */
static void a_claim_to_lead_needs_a_current_commit_index_and_ends_with_its_connection(void **state)
{
    struct lab *lab = *state;
    lab_form_cluster(lab);
    wait_for_priorities(lab);
    wait_until(lab, leader_of(lab) == &lab->ks[0] && has_heard_a_leader(&lab->ks[1]));
    struct cluster *leader = lab->ks[0].cluster;
    const struct peer *peer = peers_find(lab->ks[1].cluster, cluster_node_id(leader));
    const uint64_t term_start_index = leader->term_start_index;
    leader->term_start_index = raft_node_commit(leader->raft) + 1;
    assert_false(node_is_established_leader(leader));
    leader->term_start_index = term_start_index;
    ks_isolate(&lab->ks[0]);
    wait_until(lab, !peer->connected);
    assert_false(peer->leads);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LAB_TEST(a_server_that_restarts_alone_can_serve_its_committed_state),
        LAB_TEST(minority_service_ends_when_a_leader_is_heard),
        LAB_TEST(without_a_clock_mark_from_this_boot_there_is_no_minority_service),
        LAB_TEST(with_a_rebuilt_store_there_is_no_minority_service),
        LAB_TEST(a_server_that_has_just_joined_has_no_state_to_serve),
        LAB_TEST(the_paths_in_the_options_need_not_outlive_the_call),
        LAB_TEST(a_claim_to_lead_needs_a_current_commit_index_and_ends_with_its_connection),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
