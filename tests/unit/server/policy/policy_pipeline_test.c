/* Tests what the pipeline does for every source of a policy change.
 * After bootstrap(), the policy is at revision 2, and its group G1 has a TEK lifetime of 7200 s. */
#include "server/policy/policy_pipeline.h"

#include "tests/unit/server/member.h"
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
    draft->author.consent.confirm = origin != POLICY_BY_UPSTREAM;
    draft->done = save_outcome;
    draft->context = out;
    *out = DRAFT_PENDING;
    events_mark();
    policy_pipeline_run(draft);
}

/* The tasks that wait for the worker thread. The test decides when they run. */
static struct worker_task {
    core_task_fn work, done;
    void *argument;
} queue[4];
static size_t queued_count;

static err_t queue_task(void *context, core_task_fn work, core_task_fn done, void *argument)
{
    (void)context;
    assert_true(queued_count < ARRAY_LEN(queue));
    queue[queued_count++] = (struct worker_task){work, done, argument};
    return E_OK;
}

static void run_queued_tasks(void)
{
    while (queued_count > 0) {
        const struct worker_task task = queue[0];
        memmove(queue, queue + 1, --queued_count * sizeof(queue[0]));
        task.work(task.argument);
        task.done(task.argument);
    }
}

static void run_worker(struct rig *rig)
{
    while (queued_count > 0) {
        run_queued_tasks();
        rig_pass(rig, 2000);
    }
}

static void fill_member_list(struct group_config *group)
{
    group->rule_count = GROUP_RULE_MAX;
    for (size_t i = 0; i < group->rule_count; i++)
        group->rules[i] = (struct member_rule){.is_prefix = true,
                                               .prefix = {addr_v4(10, 7, (uint8_t)(i >> 8), (uint8_t)i), 32}};
}

/* Reloads a file that gives G1 a long member list, and leaves its draft queued for the worker thread. */
static void reload_large_file(struct rig *rig)
{
    rig->core->ports.offload = queue_task;
    fill_member_list(&rig->groups[0]);
    core_configure(rig->core, &rig->config);
    rig_pass(rig, 10000); /* This is longer than a reload waits for quorum. */
    assert_int_equal(revision(rig), 2);
}

static void a_second_reload_is_applied_after_the_queued_one(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    reload_large_file(rig);
    rig->groups[0].tek_lifetime_s = 3000;
    core_configure(rig->core, &rig->config);
    rig_pass(rig, 10000);
    run_worker(rig);
    assert_int_equal(events_since(POLICY_REFUSED), 0);
    assert_int_equal(revision(rig), 4);
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 3000);
    rig_free(rig);
}

static void a_reload_that_is_queued_at_shutdown_is_applied_after_the_restart(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    reload_large_file(rig);
    rig->propose_error = E_STATE; /* The cluster has stopped, and the core receives no more ticks. */
    run_queued_tasks();
    core_free(rig->core);
    assert_int_equal(revision(rig), 2);
    rig->propose_error = E_OK;
    rig_open_core(rig);
    core_ready(rig->core, true);
    rig_pass(rig, 2000);
    assert_int_equal(rig_g1(rig)->record.config.rule_count, rig->groups[0].rule_count);
    rig_free(rig);
}

static void a_queued_reload_does_not_restore_a_deleted_group(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    struct policy_draft *deletion = NULL;
    enum draft_outcome outcome = DRAFT_PENDING;
    reload_large_file(rig);
    assert_ok(policy_draft_open(&deletion, rig->core, NULL, 0));
    assert_ok(policy_make(&deletion->maker, &(struct policy_spec){.has_groups = true}, &deletion->document));
    deletion->author.origin = POLICY_BY_REST;
    deletion->done = save_outcome;
    deletion->context = &outcome;
    policy_pipeline_run(deletion);
    rig_settle(rig);
    assert_int_equal(outcome, DRAFT_ACCEPTED);
    run_worker(rig);
    assert_int_equal(events_since(POLICY_REFUSED), 1);
    assert_int_equal(rig->state.group_count, 0);
    rig_free(rig);
}

static void a_queued_reload_is_merged_with_a_concurrent_change(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    const struct group_config *file = &rig->groups[0];
    enum draft_outcome outcome;
    reload_large_file(rig);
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

/* The cluster records no fingerprint of a file with more than POLICY_FINGERPRINT_MAX items, and so cannot
 * tell which of its entries are edits. */
static void a_file_with_too_many_items_must_name_the_current_revision(void **state)
{
    (void)state;
    static struct group_config groups[POLICY_FINGERPRINT_MAX / GROUP_RULE_MAX + 1];
    struct rig *rig = bootstrap();
    struct policy_draft *withdrawal = NULL;
    enum draft_outcome outcome = DRAFT_PENDING;
    fill_member_list(&rig->groups[0]);
    groups[0] = rig->groups[0];
    for (unsigned i = 1; i < ARRAY_LEN(groups); i++) {
        groups[i] = groups[0];
        groups[i].identity = identity_from_number(i);
        snprintf(groups[i].name, sizeof(groups[i].name), "large%u", i);
    }
    rig->config.groups = groups;
    rig->config.group_count = ARRAY_LEN(groups);
    rig_reload(rig);
    rig_pass(rig, 2000);
    assert_int_equal(rig->state.group_count, ARRAY_LEN(groups));

    assert_ok(policy_draft_open(&withdrawal, rig->core, NULL, 0));
    assert_ok(policy_make_current(&withdrawal->maker, &withdrawal->document));
    for (size_t i = 0; i < ARRAY_LEN(groups); i++)
        withdrawal->document->groups[i].rule_count--;
    withdrawal->author.origin = POLICY_BY_REST;
    withdrawal->done = save_outcome;
    withdrawal->context = &outcome;
    policy_pipeline_run(withdrawal);
    rig_pass(rig, 2000);
    assert_int_equal(outcome, DRAFT_ACCEPTED);

    groups[0].rule_count -= 2;
    rig_reload(rig);
    rig_pass(rig, 2000);
    assert_int_equal(events_since(POLICY_REFUSED), 1);
    assert_int_equal(ks_state_group_by_name(&rig->state, "large1")->record.config.rule_count,
                     GROUP_RULE_MAX - 1);
    rig->config.revision = revision(rig);
    rig_reload(rig);
    rig_pass(rig, 2000);
    assert_int_equal(rig_g1(rig)->record.config.rule_count, GROUP_RULE_MAX - 2);
    rig_free(rig);
}

static void a_change_of_unknown_outcome_is_reported_only_if_it_commits(void **state)
{
    (void)state;
    static const enum revision_origin origins[] = {POLICY_BY_REST, POLICY_BY_RELOAD, POLICY_BY_UPSTREAM};
    for (size_t i = 0; i < ARRAY_LEN(origins); i++) {
        for (unsigned commits = 0; commits <= 1; commits++) {
            struct rig *rig = bootstrap();
            enum draft_outcome outcome;
            rig->commit = commits ? RIG_HOLD : RIG_LOSE;
            narrow_acl(rig, origins[i], &outcome);
            (commits ? commit_but_lose_result : rig_settle)(rig);
            assert_int_equal(outcome, DRAFT_UNKNOWN);
            assert_int_equal(events_since(POLICY_PROTECTION_LOST), 0);
            rig->commit = RIG_COMMIT;
            rig_pass(rig, 3000);
            assert_int_equal(events_since(POLICY_PROTECTION_LOST), commits);
            assert_int_equal(rig->state.audit.last, commits);
            rig_free(rig);
        }
    }
}

/* The server may crash after any command, so the record must appear in the same one as the revision. */
static void a_loss_of_protection_is_audited_by_its_own_commit(void **state)
{
    (void)state;
    static const enum revision_origin origins[] = {POLICY_BY_REST, POLICY_BY_RELOAD, POLICY_BY_UPSTREAM};
    for (size_t i = 0; i < ARRAY_LEN(origins); i++) {
        struct rig *rig = bootstrap();
        enum draft_outcome outcome;
        rig->commit = RIG_LOSE;
        narrow_acl(rig, origins[i], &outcome);
        rig_settle(rig);
        rig->commit = RIG_HOLD;
        narrow_acl(rig, origins[i], &outcome);
        assert_int_equal(rig->state.audit.last, 0);
        commit_but_lose_result(rig);
        assert_int_equal(rig->state.audit.last, 1);
        rig->commit = RIG_COMMIT;
        rig_pass(rig, 3000);
        assert_int_equal(events_since(POLICY_PROTECTION_LOST), 1);
        assert_int_equal(rig->state.audit.last, 1);
        rig_free(rig);
    }
}

static void a_reload_that_keeps_the_acl_is_audited_too(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    rig->groups[0].tek_lifetime_s = 9000;
    for (unsigned reloads = 0; reloads < 2; reloads++) {
        core_configure(rig->core, &rig->config);
        rig_pass(rig, 1000);
        assert_int_equal(rig->state.audit.last, 1);
        assert_int_equal(events_since(API_AUDIT), 1);
    }
    rig_free(rig);
}

/* Reloads the file, which must have been edited, and returns the number of warnings about shared TEKs. */
static size_t reload_and_count_warnings(struct rig *rig)
{
    events_mark();
    rig_reload(rig);
    rig_pass(rig, 1000);
    assert_int_equal(events_since(POLICY_CHANGED), 1);
    return events_since(POLICY_TEKS_SHARED);
}

static void a_reload_warns_if_it_changes_the_acl_of_shared_teks(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    enum draft_outcome outcome;
    rig->groups[0].selectors[0].dst.bits++;
    assert_int_equal(reload_and_count_warnings(rig), 0);
    follow_upstream(rig);
    rig->groups[0].selectors[0].dst.bits++;
    assert_int_equal(reload_and_count_warnings(rig), 1);
    rig->groups[0].tek_lifetime_s = 3000;
    assert_int_equal(reload_and_count_warnings(rig), 0);
    narrow_acl(rig, POLICY_BY_UPSTREAM, &outcome); /* An adopted ACL needs no warning. */
    rig_settle(rig);
    assert_int_equal(outcome, DRAFT_ACCEPTED);
    assert_int_equal(events_since(POLICY_TEKS_SHARED), 0);
    rig_free(rig);
}

static void only_the_reload_that_was_confirmed_may_lose_protection(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    struct rig_member member = {0};
    rig_pass(rig, 2000);
    member_register(rig, &member, 13, 2);
    member_close(&member);
    for (uint64_t before = 2; before <= 3; before++) {
        rig->groups[0].selectors[0].dst.bits++;
        core_configure(rig->core, &rig->config);
        rig_pass(rig, 1000);
        assert_int_equal(revision(rig), before);
        assert_non_null(strstr(file_policy_rejection(rig->core), "group G1: stops being encrypted"));
        rig_reload(rig);
        rig_pass(rig, 1000);
        assert_int_equal(revision(rig), before + 1);
        assert_null(file_policy_rejection(rig->core));
    }
    rig_free(rig);
}

static void a_weaker_mode_in_the_file_is_neither_applied_nor_a_difference(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    rig->groups[0].mode = GROUP_MODE_RECEIVE_ONLY;
    for (uint32_t lifetime_s = 7200; lifetime_s <= 7300; lifetime_s += 100) {
        rig->groups[0].tek_lifetime_s = lifetime_s;
        events_mark();
        rig_reload(rig);
        rig_pass(rig, 2000);
        assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, lifetime_s);
        assert_int_equal(rig_g1(rig)->record.config.mode, GROUP_MODE_ENCRYPT);
        assert_int_equal(events_since(CONFIG_ODD), 1);
        assert_int_equal(core_policy_differs(rig->core), 0);
    }
    rig_free(rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_second_reload_is_applied_after_the_queued_one),
        cmocka_unit_test(a_reload_that_is_queued_at_shutdown_is_applied_after_the_restart),
        cmocka_unit_test(a_queued_reload_does_not_restore_a_deleted_group),
        cmocka_unit_test(a_queued_reload_is_merged_with_a_concurrent_change),
        cmocka_unit_test(a_file_with_too_many_items_must_name_the_current_revision),
        cmocka_unit_test(a_change_of_unknown_outcome_is_reported_only_if_it_commits),
        cmocka_unit_test(a_loss_of_protection_is_audited_by_its_own_commit),
        cmocka_unit_test(a_reload_that_keeps_the_acl_is_audited_too),
        cmocka_unit_test(a_reload_warns_if_it_changes_the_acl_of_shared_teks),
        cmocka_unit_test(only_the_reload_that_was_confirmed_may_lose_protection),
        cmocka_unit_test(a_weaker_mode_in_the_file_is_neither_applied_nor_a_difference),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
