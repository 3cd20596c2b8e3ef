/* Acts in a cluster of three, from servers that do not lead. */
#include "tests/lib/policy_submit.h"
#include "tests/unit/cluster/node/three_fixture.h"

struct answer {
    bool done;
    struct policy_result got;
};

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

static void on_answer(void *context, const struct policy_result *answer)
{
    *(struct answer *)context = (struct answer){true, *answer};
}

static void propose(struct ks *by, const struct policy_spec *wanted, uint64_t revision, struct answer *out)
{
    struct policy_port port = {by->cluster, port_propose, port_state, port_wrap_key,
                               port_now_ms, port_node_id, &rng_system};
    struct policy_maker maker = policy_port_maker(&port);
    struct policy *policy;
    assert_ok(policy_make(&maker, wanted, &policy));
    struct policy_submission ask = {
        .revision = revision, .origin = POLICY_BY_REST, .author = "ada", .policy = policy};
    out->done = false;
    assert_ok(policy_submit(&port, &ask, on_answer, out));
    policy_free(policy);
}

static struct policy_result act(struct ks *by, const struct policy_spec *wanted, uint64_t revision)
{
    struct answer answer;
    propose(by, wanted, revision, &answer);
    until(by->all, answer.done);
    return answer.got;
}

static bool all_know_level(struct three *t)
{
    for (size_t i = 0; i < SERVERS; i++)
        if (t->ks[i].open && cluster_state(t->ks[i].cluster)->level < 2)
            return false;
    return true;
}

struct heard {
    unsigned set, deleted, acts;
};

static void on_heard(void *context, const struct command *command, const struct apply_result *result)
{
    struct heard *heard = context;
    if (result->err != E_OK)
        return;
    heard->acts += command->type == CMD_POLICY_COMMIT;
    heard->set += command->type == CMD_GROUP_SET && result->group != NULL;
    heard->deleted += command->type == CMD_GROUP_DELETE && result->group_id != 0;
}

static void no_ready(void *context, bool ready)
{
    (void)context;
    (void)ready;
}

static bool is_well(void *context)
{
    (void)context;
    return true;
}

static const struct ks_above ears = {no_ready, on_heard, is_well};

static void any_server_takes_an_act_and_all_hear_of_it(void **state)
{
    struct three *t = *state;
    struct heard heard[SERVERS] = {0};
    for (size_t i = 0; i < SERVERS; i++) {
        t->ks[i].above = &ears;
        t->ks[i].above_context = &heard[i];
    }
    three_form(t);
    until(t, all_know_level(t));
    struct group_config groups[] = {group_named("one", 1), group_named("two", 2)};
    struct policy_spec wanted = {.has_groups = true, .groups = groups, .group_count = 2};
    struct ks *leader = leader_of(t), *by = leader == &t->ks[2] ? &t->ks[1] : &t->ks[2];
    struct policy_result answer = act(by, &wanted, 1);
    assert_ok(answer.err);
    assert_int_equal(answer.revision, 2);
    assert_non_null(ks_state_group_by_name(cluster_state(by->cluster), "two")); /* here, when the answer is */
    wanted.group_count = 1;
    assert_err(act(leader, &wanted, 1).err, E_STALE);
    assert_int_equal(act(leader, &wanted, 2).revision, 3);
    until(t, same_state(t));
    for (size_t i = 0; i < SERVERS; i++) {
        assert_int_equal(heard[i].acts, 2);
        assert_int_equal(heard[i].set, 2);
        assert_int_equal(heard[i].deleted, 1);
    }
}

/* One wins, the other is told the revision that it has to look at. */
static void of_two_acts_at_once_one_is_refused(void **state)
{
    struct three *t = *state;
    three_form(t);
    until(t, all_know_level(t));
    struct group_config one = group_named("one", 1), two = group_named("two", 2);
    struct policy_spec first = {.has_groups = true, .groups = &one, .group_count = 1}, second = first;
    struct answer a, b;
    second.groups = &two;
    propose(&t->ks[1], &first, 1, &a);
    propose(&t->ks[2], &second, 1, &b);
    until(t, a.done && b.done);
    struct policy_result *lost = a.got.err == E_OK ? &b.got : &a.got, *won = lost == &a.got ? &b.got : &a.got;
    assert_ok(won->err);
    assert_err(lost->err, E_STALE);
    assert_int_equal(lost->revision, won->revision);
    until(t, same_state(t));
    assert_int_equal(cluster_state(t->ks[0].cluster)->group_count, 1);
}

enum { MANY = 8000 };

static void a_policy_larger_than_an_entry_of_the_log_is_one_act(void **state)
{
    struct three *t = *state;
    struct policy_psk_spec *psks = calloc(MANY, sizeof(*psks));
    for (uint32_t i = 0; i < MANY; i++)
        psks[i] = (struct policy_psk_spec){
            {addr_v4(10, 9, (uint8_t)(i >> 8), (uint8_t)i), 32}, bytes_of_text("a key of some length"), NULL};
    struct policy_spec wanted = {.has_psks = true, .psks = psks, .psk_count = MANY};
    three_form(t);
    until(t, all_know_level(t));
    struct policy_result answer = act(&t->ks[2], &wanted, 0);
    assert_ok(answer.err);
    until(t, same_state(t));
    assert_int_equal(cluster_state(t->ks[1].cluster)->psks.count, MANY);
    assert_null(cluster_state(t->ks[1].cluster)->policy.parts);
    free(psks);
}

static void without_a_quorum_an_act_is_refused_with_that_reason(void **state)
{
    struct three *t = *state;
    struct group_config one = group_named("one", 1);
    struct policy_spec wanted = {.has_groups = true, .groups = &one, .group_count = 1};
    three_form(t);
    until(t, all_know_level(t));
    ks_close(&t->ks[0]);
    ks_close(&t->ks[1]);
    until(t, cluster_contact(t->ks[2].cluster) == CONTACT_MINORITY);
    struct policy_result answer = act(&t->ks[2], &wanted, 0);
    assert_err(answer.err, E_NO_QUORUM);
    assert_string_equal(answer.why, "no quorum of key servers");
}

int main(int argc, char **argv)
{
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    const struct CMUnitTest tests[] = {
        THREE(any_server_takes_an_act_and_all_hear_of_it),
        THREE(of_two_acts_at_once_one_is_refused),
        THREE(a_policy_larger_than_an_entry_of_the_log_is_one_act),
        THREE(without_a_quorum_an_act_is_refused_with_that_reason),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
