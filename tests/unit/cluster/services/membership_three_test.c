/* Membership changes keep the quorum, even if they overlap or are interrupted.
 *
 * A server's row is its entry in the replicated node table, which is separate from Raft's list of voters.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h).
 * ks_open(ks, via, token) starts ks, which joins through via if it has no data. retry_until_ok() declares
 * the variable completion, and repeats a call through elections. row_of(a, b) is b's row in a's node
 * table. level_own describes this build, which a server runs if its build field is NULL. */
#include "cluster/node/conditions.h"
#include "cluster/services/join_server.h"
#include "cluster/services/membership.h"
#include "tests/unit/cluster/node/three_fixture.h"

/* Forms a cluster in which server 0 is the leader and the primary. */
static void form_settled(struct lab *lab)
{
    lab_form_cluster(lab);
    wait_until(lab, states_agree(lab) && leader_of(lab) == &lab->ks[0] &&
                        cluster_is_primary(lab->ks[0].cluster) && lab->ks[1].ready && lab->ks[2].ready &&
                        !raft_node_is_changing(lab->ks[0].cluster->raft));
    for (size_t i = 0; i < SERVERS; i++) /* Each must have heard both peers before it can remove itself. */
        wait_until(lab,
                   membership_keeps_quorum(lab->ks[i].cluster, lab->ks[i].cluster->raft_id, MEMBER_NONE));
}

static void request_removal(struct ks *via, const struct ks *target, struct completion *completion)
{
    assert_ok(cluster_node_remove(via->cluster, cluster_node_id(target->cluster), on_completion, completion));
}

static struct command removal_command(const struct ks *target)
{
    struct command command = {.type = CMD_NODE_REMOVE, .time_ms = cluster_now_ms(target->cluster)};
    memcpy(command.u.node_remove.id, cluster_node_id(target->cluster), NODE_ID_LEN);
    return command;
}

static bool voters_have_rows(const struct ks *ks)
{
    uint64_t ids[RAFT_MEMBER_MAX];
    enum raft_member roles[RAFT_MEMBER_MAX];
    size_t count = raft_node_members(ks->cluster->raft, ids, roles);
    for (size_t i = 0; i < count; i++)
        if (roles[i] == MEMBER_VOTER && ks_state_node_by_raft(cluster_state(ks->cluster), ids[i]) == NULL)
            return false;
    return true;
}

/* Also checks in every loop iteration that each voter has a row. */
static void await_completion(struct lab *lab, const struct completion *completion)
{
    wait_until(lab, completion->done || !voters_have_rows(&lab->ks[0]));
    assert_true(voters_have_rows(&lab->ks[0]));
}

/* Waits until the cluster has that many servers, and asserts that it can still commit. */
static void assert_commits(struct ks *ks, unsigned server_count)
{
    struct group_config config = group_named("one", 1);
    wait_until(ks->lab,
               voter_count(ks) == server_count && cluster_state(ks->cluster)->node_count == server_count);
    set_group(ks, &config);
}

static void two_removals_at_once_leave_a_working_server(void **state)
{
    struct lab *lab = *state;
    struct completion first = {0};
    struct completion second = {0};
    form_settled(lab);
    request_removal(&lab->ks[0], &lab->ks[1], &first);
    request_removal(&lab->ks[0], &lab->ks[2], &second);
    await_completion(lab, &second);
    assert_true(first.done);
    assert_ok(first.err);
    assert_ok(second.err);
    assert_commits(&lab->ks[0], 1);
}

static void two_servers_that_remove_themselves_learn_the_outcome(void **state)
{
    struct lab *lab = *state;
    struct completion first = {0};
    struct completion second = {0};
    form_settled(lab);
    request_removal(&lab->ks[1], &lab->ks[1], &first);
    request_removal(&lab->ks[2], &lab->ks[2], &second);
    await_completion(lab, &first);
    await_completion(lab, &second);
    assert_ok(first.err);
    assert_ok(second.err);
    assert_commits(&lab->ks[0], 1);
}

/* Server 2 still sends heartbeats, so only the leader's probe entry (membership.h) shows that it no longer
 * takes part in Raft. */
static void a_removal_that_depends_on_a_server_that_has_just_failed_is_refused(void **state)
{
    struct lab *lab = *state;
    struct completion completion = {0};
    form_settled(lab);
    raft_node_silence(lab->ks[2].cluster->raft, true);
    request_removal(&lab->ks[1], &lab->ks[1], &completion);
    await_completion(lab, &completion);
    assert_err(completion.err, E_NO_QUORUM);
    assert_commits(&lab->ks[0], 3);
}

static void the_next_leader_restores_a_server_whose_removal_was_interrupted(void **state)
{
    struct lab *lab = *state;
    struct completion completion = {0};
    form_settled(lab);
    request_removal(&lab->ks[0], &lab->ks[2], &completion);
    wait_until(lab, voter_count(&lab->ks[0]) == 2);
    assert_non_null(row_of(&lab->ks[0], &lab->ks[2]));
    ks_close(&lab->ks[0]);
    assert_err(completion.err, E_CANCELED);
    ks_start(&lab->ks[0]);
    wait_until(lab, lab->ks[0].ready && lab->ks[2].ready);
    assert_commits(&lab->ks[0], 3);
}

static void apply_refuses_to_remove_a_voter(void **state)
{
    struct lab *lab = *state;
    struct completion completion = {0};
    form_settled(lab);
    struct command command = removal_command(&lab->ks[2]);
    assert_ok(cluster_propose(lab->ks[0].cluster, &command, on_completion, &completion));
    await_completion(lab, &completion);
    assert_err(completion.err, E_STATE);
    assert_commits(&lab->ks[0], 3);
    wait_until(lab, states_agree(lab));
}

static void a_server_that_has_missed_a_join_follows_the_new_server(void **state)
{
    struct lab *lab = *state;
    struct ks *first = &lab->ks[0];
    struct ks *absent = &lab->ks[1];
    struct ks *newest = &lab->ks[2];
    ks_create_cluster(first);
    make_token_for(first, JOIN_STANDBY, absent->token);
    assert_ok(ks_open(absent, first, absent->token));
    wait_until(lab, absent->ready);
    ks_close(absent);
    ks_join(newest, first);
    wait_until(lab, voter_count(first) == 2 && voter_count(newest) == 2);
    retry_until_ok(first, cluster_transfer(first->cluster, cluster_node_id(newest->cluster), on_completion,
                                           &completion));
    ks_start(absent);
    wait_until(lab, absent->ready);
    assert_ptr_equal(leader_of(lab), newest);
    assert_false(CLUSTER_IS(newest->cluster, REMOVED));
}

static void drop_reply(void *context, struct bytes reply)
{
    (void)reply;
    *(bool *)context = true;
}

/* The first attempt stops after the cluster has consumed the token. */
static void an_interrupted_join_resumes_with_the_same_token(void **state)
{
    struct lab *lab = *state;
    struct ks *first = &lab->ks[0];
    struct ks *second = &lab->ks[1];
    struct joiner joiner;
    bool has_reply = false;
    ks_create_cluster(first);
    make_token(first, second->token);
    assert_err(ks_open(second, first, NULL), E_NO_CLUSTER);
    assert_ok(joiner_init(&joiner, &second->opening.options, second->token, false));
    join_server_on_request(first->cluster, (struct bytes){joiner.request, joiner.request_len}, "127.0.0.1",
                           drop_reply, &has_reply);
    wait_until(lab, has_reply);
    joiner_close(&joiner);
    assert_int_equal(cluster_state(first->cluster)->node_count, 2);
    assert_int_equal(voter_count(first), 1);
    assert_ok(ks_open(second, first, second->token));
    assert_commits(first, 2);
    assert_false(disk_exists(second->dir, "join.key"));
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LAB_TEST(two_removals_at_once_leave_a_working_server),
        LAB_TEST(two_servers_that_remove_themselves_learn_the_outcome),
        LAB_TEST(a_removal_that_depends_on_a_server_that_has_just_failed_is_refused),
        LAB_TEST(the_next_leader_restores_a_server_whose_removal_was_interrupted),
        LAB_TEST(apply_refuses_to_remove_a_voter),
        LAB_TEST(a_server_that_has_missed_a_join_follows_the_new_server),
        LAB_TEST(an_interrupted_join_resumes_with_the_same_token),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
