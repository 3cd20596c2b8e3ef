/* three_membership_test.c - no removal costs the cluster its quorum, whatever else happens at the same time. */
#include "cluster/node/conditions.h"
#include "cluster/services/join_server.h"
#include "cluster/services/membership.h"
#include "tests/unit/cluster/node/three_fixture.h"

/* Server 0 is the leader and the primary. */
static void form(struct three *t)
{
    three_form(t);
    until(t, same_state(t) && leader_of(t) == &t->ks[0] && cluster_is_primary(t->ks[0].cluster) &&
                 t->ks[1].ready && t->ks[2].ready && !raft_node_is_changing(t->ks[0].cluster->raft));
    for (size_t i = 0; i < SERVERS; i++) /* Each has heard both others, so it could do without itself. */
        until(t, membership_keeps_quorum(t->ks[i].cluster, t->ks[i].cluster->raft_id, MEMBER_NONE));
}

static void request_removal(struct ks *by, const struct ks *target, struct ending *ending)
{
    assert_ok(cluster_node_remove(by->cluster, cluster_node_id(target->cluster), on_ending, ending));
}

static struct command removal_of(const struct ks *target)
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

static void await_ending(struct three *t, const struct ending *ending)
{
    until(t, ending->done || !voters_have_rows(&t->ks[0]));
    assert_true(voters_have_rows(&t->ks[0]));
}

static void assert_commits(struct ks *ks, unsigned server_count)
{
    struct group_config config = group_named("one", 1);
    until(ks->all, voters(ks) == server_count && cluster_state(ks->cluster)->node_count == server_count);
    set_group(ks, &config);
}

static void two_removals_at_once_leave_a_working_server(void **state)
{
    struct three *t = *state;
    struct ending first = {0};
    struct ending second = {0};
    form(t);
    request_removal(&t->ks[0], &t->ks[1], &first);
    request_removal(&t->ks[0], &t->ks[2], &second);
    await_ending(t, &second);
    assert_true(first.done);
    assert_ok(first.err);
    assert_ok(second.err);
    assert_commits(&t->ks[0], 1);
}

static void two_servers_that_remove_themselves_learn_the_outcome(void **state)
{
    struct three *t = *state;
    struct ending first = {0};
    struct ending second = {0};
    form(t);
    request_removal(&t->ks[1], &t->ks[1], &first);
    request_removal(&t->ks[2], &t->ks[2], &second);
    await_ending(t, &first);
    await_ending(t, &second);
    assert_ok(first.err);
    assert_ok(second.err);
    assert_commits(&t->ks[0], 1);
}

/* Its heartbeats are recent, so only the probe shows that the third server no longer takes part. */
static void a_removal_that_depends_on_a_server_that_has_just_failed_is_refused(void **state)
{
    struct three *t = *state;
    struct ending ending = {0};
    form(t);
    raft_node_silence(t->ks[2].cluster->raft, true);
    request_removal(&t->ks[1], &t->ks[1], &ending);
    await_ending(t, &ending);
    assert_err(ending.err, E_NO_QUORUM);
    assert_commits(&t->ks[0], 3);
}

static void the_next_leader_restores_a_server_whose_removal_was_interrupted(void **state)
{
    struct three *t = *state;
    struct ending ending = {0};
    form(t);
    request_removal(&t->ks[0], &t->ks[2], &ending);
    until(t, voters(&t->ks[0]) == 2);
    assert_non_null(row_of(&t->ks[0], &t->ks[2]));
    ks_close(&t->ks[0]);
    assert_err(ending.err, E_CANCELED);
    assert_ok(ks_open(&t->ks[0], NULL, NULL));
    until(t, t->ks[0].ready && t->ks[2].ready);
    assert_commits(&t->ks[0], 3);
}

/* Builds below level 4 forward the command instead of asking the leader. */
static void forwarded_removals_take_the_same_path(void **state)
{
    struct three *t = *state;
    struct ending first = {0};
    struct ending second = {0};
    form(t);
    struct command command = removal_of(&t->ks[2]);
    assert_ok(cluster_propose(t->ks[1].cluster, &command, on_ending, &first));
    await_ending(t, &first);
    assert_ok(first.err);
    command = removal_of(&t->ks[1]);
    assert_ok(cluster_propose(t->ks[1].cluster, &command, on_ending, &second));
    assert_commits(&t->ks[0], 1);
    ks_close(&t->ks[1]);
}

static void apply_refuses_to_remove_a_voter(void **state)
{
    struct three *t = *state;
    struct ending ending = {0};
    form(t);
    struct command command = removal_of(&t->ks[2]);
    assert_ok(cluster_propose(t->ks[0].cluster, &command, on_ending, &ending));
    await_ending(t, &ending);
    assert_err(ending.err, E_STATE);
    assert_commits(&t->ks[0], 3);
    until(t, same_state(t));
}

static const struct level_build *older_build(void)
{
    static struct level_build older;
    older = level_own;
    older.level = MEMBERSHIP_LEVEL - 1;
    return &older;
}

static void form_below_level_4(struct three *t)
{
    t->ks[0].build = older_build();
    form(t);
}

static void an_older_leader_hands_over_before_a_removal(void **state)
{
    struct three *t = *state;
    struct ending ending = {0};
    form_below_level_4(t);
    request_removal(&t->ks[1], &t->ks[2], &ending);
    await_ending(t, &ending);
    assert_ok(ending.err);
    assert_ptr_equal(leader_of(t), &t->ks[1]);
    assert_commits(&t->ks[0], 2);
}

static void an_older_leader_gets_the_command_if_no_newer_server_can_lead(void **state)
{
    struct three *t = *state;
    struct ending ending = {0};
    t->ks[1].build = older_build();
    form_below_level_4(t);
    request_removal(&t->ks[1], &t->ks[2], &ending);
    await_ending(t, &ending);
    assert_ok(ending.err);
    assert_commits(&t->ks[0], 2);
}

static void a_voter_whose_row_an_older_leader_removed_is_dropped(void **state)
{
    struct three *t = *state;
    form_below_level_4(t);
    struct command command = removal_of(&t->ks[2]);
    repeat(&t->ks[0], cluster_propose(t->ks[0].cluster, &command, on_ending, &ending));
    assert_false(voters_have_rows(&t->ks[0]));
    assert_commits(&t->ks[0], 2);
}

static void a_server_that_has_missed_a_join_follows_the_new_server(void **state)
{
    struct three *t = *state;
    struct ks *first = &t->ks[0];
    struct ks *absent = &t->ks[1];
    struct ks *newest = &t->ks[2];
    assert_ok(ks_open(first, NULL, NULL));
    until(t, first->ready && cluster_state(first->cluster)->node_count == 1);
    make_token_for(first, JOIN_STANDBY, absent->token);
    assert_ok(ks_open(absent, first, absent->token));
    until(t, absent->ready);
    ks_close(absent);
    ks_join(newest, first);
    until(t, voters(first) == 2 && voters(newest) == 2);
    repeat(first, cluster_transfer(first->cluster, cluster_node_id(newest->cluster), on_ending, &ending));
    assert_ok(ks_open(absent, NULL, NULL));
    until(t, absent->ready);
    assert_ptr_equal(leader_of(t), newest);
    assert_false(CLUSTER_IS(newest->cluster, REMOVED));
}

static void on_lost_answer(void *context, struct bytes answer)
{
    (void)answer;
    *(bool *)context = true;
}

/* The first attempt stops after the cluster has consumed the token. */
static void an_interrupted_join_resumes_with_the_same_token(void **state)
{
    struct three *t = *state;
    struct ks *first = &t->ks[0];
    struct ks *second = &t->ks[1];
    struct joiner joiner;
    bool answered = false;
    assert_ok(ks_open(first, NULL, NULL));
    until(t, first->ready && cluster_state(first->cluster)->node_count == 1);
    make_token(first, second->token);
    assert_err(ks_open(second, first, NULL), E_NO_CLUSTER);
    assert_ok(joiner_init(&joiner, &second->opening.options, second->token, false));
    join_server_on_request(first->cluster, (struct bytes){joiner.request, joiner.request_len}, "127.0.0.1",
                           on_lost_answer, &answered);
    until(t, answered);
    joiner_close(&joiner);
    assert_int_equal(cluster_state(first->cluster)->node_count, 2);
    assert_int_equal(voters(first), 1);
    assert_ok(ks_open(second, first, second->token));
    assert_commits(first, 2);
    assert_false(disk_exists(second->dir, "join.key"));
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        THREE(two_removals_at_once_leave_a_working_server),
        THREE(two_servers_that_remove_themselves_learn_the_outcome),
        THREE(a_removal_that_depends_on_a_server_that_has_just_failed_is_refused),
        THREE(the_next_leader_restores_a_server_whose_removal_was_interrupted),
        THREE(forwarded_removals_take_the_same_path),
        THREE(apply_refuses_to_remove_a_voter),
        THREE(an_older_leader_hands_over_before_a_removal),
        THREE(an_older_leader_gets_the_command_if_no_newer_server_can_lead),
        THREE(a_voter_whose_row_an_older_leader_removed_is_dropped),
        THREE(a_server_that_has_missed_a_join_follows_the_new_server),
        THREE(an_interrupted_join_resumes_with_the_same_token),
    };
    return three_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
