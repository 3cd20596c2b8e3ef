/* Policy changes are replicated from any server, are atomic, and are refused if stale or without quorum.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h). */
#include "tests/lib/policy_submit.h"
#include "tests/unit/cluster/node/three_fixture.h"

struct reply {
    bool done;
    struct policy_result result;
};

/* The port_* functions implement struct policy_port, through which the policy code uses a cluster. */
static err_t port_propose(void *context, const struct command *command, cluster_done_fn done,
                          void *done_context)
{
    return cluster_propose(context, command, done, done_context);
}

static const struct ks_state *port_state(void *context)
{
    return cluster_state(context);
}

static const struct wrap_key *port_wrap_key(void *context)
{
    return cluster_wrap_key(context);
}

static uint64_t port_now_ms(void *context)
{
    return cluster_now_ms(context);
}

static const uint8_t *port_node_id(void *context)
{
    return cluster_node_id(context);
}

static void on_reply(void *context, const struct policy_result *result)
{
    *(struct reply *)context = (struct reply){true, *result};
}

/* Submits a policy that is based on the given revision. */
static void propose(struct ks *via, const struct policy_spec *spec, uint64_t revision, struct reply *out)
{
    struct policy_port port = {via->cluster, port_propose, port_state, port_wrap_key,
                               port_now_ms,  port_node_id, &rng_system};
    struct policy_maker maker = policy_port_maker(&port);
    struct policy *policy;
    assert_ok(policy_make(&maker, spec, &policy));
    struct policy_submission submission = {
        .revision = revision, .origin = POLICY_BY_REST, .author = "ada", .policy = policy};
    *out = (struct reply){0};
    assert_ok(policy_submit(&port, &submission, on_reply, out));
    policy_free(policy);
}

static struct policy_result commit_policy(struct ks *via, const struct policy_spec *spec, uint64_t revision)
{
    struct reply reply;
    propose(via, spec, revision, &reply);
    wait_until(via->lab, reply.done);
    return reply.result;
}

static bool all_support_revisions(struct lab *lab)
{
    for (size_t i = 0; i < SERVERS; i++)
        /* Cluster level 2 introduced policy revisions. */
        if (lab->ks[i].open && cluster_state(lab->ks[i].cluster)->level < 2)
            return false;
    return true;
}

/* The commands that a server has reported to the layers above. */
struct applied_counts {
    unsigned groups_set, groups_deleted, revisions;
};

static void count_applied(void *context, const struct command *command, const struct apply_result *result)
{
    struct applied_counts *counts = context;
    if (result->err != E_OK)
        return;
    counts->revisions += command->type == CMD_POLICY_COMMIT;
    counts->groups_set += command->type == CMD_GROUP_SET && result->group != NULL;
    counts->groups_deleted += command->type == CMD_GROUP_DELETE && result->group_id != 0;
}

static void ignore_readiness(void *context, bool ready)
{
    (void)context;
    (void)ready;
}

static bool always_healthy(void *context)
{
    (void)context;
    return true;
}

static const struct ks_hooks counting_hooks = {ignore_readiness, count_applied, always_healthy};

static void any_server_accepts_a_change_and_all_apply_it(void **state)
{
    struct lab *lab = *state;
    struct applied_counts counts[SERVERS] = {0};
    for (size_t i = 0; i < SERVERS; i++) {
        lab->ks[i].hooks = &counting_hooks;
        lab->ks[i].hooks_context = &counts[i];
    }
    lab_form_cluster(lab);
    wait_until(lab, all_support_revisions(lab));
    struct group_config groups[] = {group_named("one", 1), group_named("two", 2)};
    struct policy_spec spec = {.has_groups = true, .groups = groups, .group_count = 2};
    struct ks *leader = leader_of(lab), *via = leader == &lab->ks[2] ? &lab->ks[1] : &lab->ks[2];
    struct policy_result result = commit_policy(via, &spec, 1);
    assert_ok(result.err);
    assert_int_equal(result.revision, 2);
    assert_non_null(ks_state_group_by_name(cluster_state(via->cluster), "two")); /* already applied */
    spec.group_count = 1;
    assert_err(commit_policy(leader, &spec, 1).err, E_STALE);
    assert_int_equal(commit_policy(leader, &spec, 2).revision, 3);
    wait_until(lab, states_agree(lab));
    for (size_t i = 0; i < SERVERS; i++) {
        assert_int_equal(counts[i].revisions, 2);
        assert_int_equal(counts[i].groups_set, 2);
        assert_int_equal(counts[i].groups_deleted, 1);
    }
}

/* The refused change reports the revision that the other one created. */
static void one_of_two_concurrent_changes_is_refused(void **state)
{
    struct lab *lab = *state;
    lab_form_cluster(lab);
    wait_until(lab, all_support_revisions(lab));
    struct group_config one = group_named("one", 1), two = group_named("two", 2);
    struct policy_spec first = {.has_groups = true, .groups = &one, .group_count = 1}, second = first;
    struct reply first_reply, second_reply;
    second.groups = &two;
    propose(&lab->ks[1], &first, 1, &first_reply);
    propose(&lab->ks[2], &second, 1, &second_reply);
    wait_until(lab, first_reply.done && second_reply.done);
    struct policy_result *lost = first_reply.result.err == E_OK ? &second_reply.result : &first_reply.result,
                         *won = lost == &first_reply.result ? &second_reply.result : &first_reply.result;
    assert_ok(won->err);
    assert_err(lost->err, E_STALE);
    assert_int_equal(lost->revision, won->revision);
    wait_until(lab, states_agree(lab));
    assert_int_equal(cluster_state(lab->ks[0].cluster)->group_count, 1);
}

enum { PSK_COUNT = 8000 };

static void a_policy_larger_than_a_log_entry_is_one_change(void **state)
{
    struct lab *lab = *state;
    struct policy_psk_spec *psks = calloc(PSK_COUNT, sizeof(*psks));
    for (uint32_t i = 0; i < PSK_COUNT; i++)
        psks[i] = (struct policy_psk_spec){
            {addr_v4(10, 9, (uint8_t)(i >> 8), (uint8_t)i), 32}, bytes_of_text("a key of some length"), NULL};
    struct policy_spec spec = {.has_psks = true, .psks = psks, .psk_count = PSK_COUNT};
    lab_form_cluster(lab);
    wait_until(lab, all_support_revisions(lab));
    struct policy_result result = commit_policy(&lab->ks[2], &spec, 0);
    assert_ok(result.err);
    wait_until(lab, states_agree(lab));
    assert_int_equal(cluster_state(lab->ks[1].cluster)->psks.count, PSK_COUNT);
    assert_null(cluster_state(lab->ks[1].cluster)->policy.parts);
    free(psks);
}

static void without_quorum_a_change_is_refused_with_that_reason(void **state)
{
    struct lab *lab = *state;
    struct group_config one = group_named("one", 1);
    struct policy_spec spec = {.has_groups = true, .groups = &one, .group_count = 1};
    lab_form_cluster(lab);
    wait_until(lab, all_support_revisions(lab));
    ks_close(&lab->ks[0]);
    ks_close(&lab->ks[1]);
    wait_until(lab, cluster_contact(lab->ks[2].cluster) == CONTACT_MINORITY);
    struct policy_result result = commit_policy(&lab->ks[2], &spec, 0);
    assert_err(result.err, E_NO_QUORUM);
    assert_string_equal(result.why, "no quorum of key servers");
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LAB_TEST(any_server_accepts_a_change_and_all_apply_it),
        LAB_TEST(one_of_two_concurrent_changes_is_refused),
        LAB_TEST(a_policy_larger_than_a_log_entry_is_one_change),
        LAB_TEST(without_quorum_a_change_is_refused_with_that_reason),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
