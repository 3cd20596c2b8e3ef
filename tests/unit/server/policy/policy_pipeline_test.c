/* Tests what the pipeline does for every source of a policy change. */
#include "server/policy/policy_pipeline.h"

#include "tests/unit/server/policy/policy_rig.h"

static void save_outcome(struct policy_draft *draft)
{
    *(enum draft_outcome *)draft->context = draft->outcome;
    policy_draft_free(draft);
}

/* Starts a change that narrows the ACL of G1, so that some traffic loses protection. */
static void narrow_acl(struct rig *rig, enum revision_origin origin, enum draft_outcome *out)
{
    struct policy_draft *draft = NULL;
    assert_ok(policy_draft_open(&draft, rig->core, NULL, 0));
    assert_ok(policy_make_current(&draft->maker, &draft->document));
    draft->document->groups[0].selectors[0].dst.bits++;
    draft->author.origin = origin;
    draft->done = save_outcome;
    draft->context = out;
    *out = DRAFT_PENDING;
    events_mark();
    policy_pipeline_run(draft);
}

/* The one task that waits for the worker thread. The test decides when it runs. */
static struct worker_task {
    core_task_fn work, done;
    void *argument;
} queued;

static err_t queue_task(void *context, core_task_fn work, core_task_fn done, void *argument)
{
    (void)context;
    assert_null(queued.done);
    queued = (struct worker_task){work, done, argument};
    return E_OK;
}

static void run_worker(struct rig *rig)
{
    while (queued.done != NULL) {
        const struct worker_task task = queued;
        queued.done = NULL;
        task.work(task.argument);
        task.done(task.argument);
        if (queued.done == NULL)
            rig_pass(rig, 2000);
    }
}

static void a_large_file_is_merged_again_if_the_policy_changes_while_the_worker_has_it(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    struct group_config *file = &rig->groups[0];
    enum draft_outcome outcome;
    rig->core->ports.offload = queue_task;
    file->rule_count = ARRAY_LEN(file->rules);
    for (size_t i = 0; i < file->rule_count; i++)
        file->rules[i] = (struct member_rule){.is_prefix = true,
                                              .prefix = {addr_v4(10, 7, (uint8_t)(i >> 8), (uint8_t)i), 32}};
    core_configure(rig->core, &rig->config);
    rig_pass(rig, 10000); /* This is longer than a reload waits for quorum. */
    assert_int_equal(revision(rig), 2);
    narrow_acl(rig, POLICY_BY_REST, &outcome);
    rig_settle(rig);
    assert_int_equal(outcome, DRAFT_ACCEPTED);
    run_worker(rig);
    assert_int_equal(events_since(POLICY_REFUSED), 0);
    assert_int_equal(revision(rig), 4);
    assert_int_equal(rig_g1(rig)->record.config.rule_count, file->rule_count);
    assert_int_equal(rig_g1(rig)->record.config.selectors[0].dst.bits, file->selectors[0].dst.bits + 1);
    rig_free(rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_large_file_is_merged_again_if_the_policy_changes_while_the_worker_has_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
