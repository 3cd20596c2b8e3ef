/* Tests when the policy in ksd.conf changes the cluster's policy. rig->config stands for the file. The event
 * COOP_CONFIG_MISMATCH reports that the two differ.
 * After bootstrap(), the policy is at revision 2, and its group G1 has a TEK lifetime of 7200 s. */
#include "cluster/state/ks_psk.h"
#include "cluster/state/ks_revision.h"
#include "server/policy/file_policy.h"

#include "cluster/policy/policy_file.h"
#include "tests/lib/policy_submit.h"
#include "tests/unit/server/policy/policy_rig.h"

/* ---- the decision ---- */

static void only_an_operators_edits_are_proposed(void **state)
{
    (void)state;
    static const struct {
        const char *situation;
        struct file_facts facts;
        enum file_action action;
    } rows[] = {
        {"the file matches the cluster",
         {.matches_cluster = true, .has_base = true, .base_is_current = true},
         FILE_CONFIRM},
        {"the file of a new server matches the cluster", {.matches_cluster = true}, FILE_CONFIRM},
        {"a rejected file now matches the cluster",
         {.matches_cluster = true, .has_base = true, .was_rejected = true},
         FILE_CONFIRM},
        {"the first file of a new cluster", {.is_new_cluster = true}, FILE_APPLY},
        {"a server joins with a different file", {0}, FILE_RECORD},
        {"a joined server reloads before it has a base", {.is_reload = true}, FILE_RECORD},
        {"an unedited file after a change elsewhere", {.has_base = true, .matches_base = true}, FILE_IGNORE},
        {"a reload of an unedited file",
         {.has_base = true, .matches_base = true, .is_reload = true},
         FILE_IGNORE},
        {"an edit, then a start",
         {.has_base = true, .base_is_current = true, .base_was_applied = true},
         FILE_APPLY},
        {"an edit, then a reload",
         {.has_base = true, .base_is_current = true, .base_was_applied = true, .is_reload = true},
         FILE_APPLY},
        {"an edit of a file that was never applied",
         {.has_base = true, .base_is_current = true, .is_reload = true},
         FILE_MERGE},
        {"an edit here and one elsewhere", {.has_base = true}, FILE_MERGE},
        {"an edit that names the current revision",
         {.has_base = true, .names_current_revision = true, .is_reload = true},
         FILE_APPLY},
        {"a joined server's file names the current revision", {.names_current_revision = true}, FILE_RECORD},
        {"a restart with a rejected file",
         {.has_base = true, .base_is_current = true, .was_rejected = true},
         FILE_IGNORE},
        {"a reload of a rejected file",
         {.has_base = true,
          .base_is_current = true,
          .base_was_applied = true,
          .was_rejected = true,
          .is_reload = true},
         FILE_APPLY},
        {"a reload of a rejected file after a change elsewhere",
         {.has_base = true, .was_rejected = true, .is_reload = true},
         FILE_MERGE},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        if (file_policy_decide(&rows[i].facts) != rows[i].action)
            fail_msg("%s: %d", rows[i].situation, (int)file_policy_decide(&rows[i].facts));
}

/* ---- with a running server ---- */

static void reload(struct rig *rig)
{
    events_mark();
    core_configure(rig->core, &rig->config);
    rig_pass(rig, 1000);
}

/* Restarts the server with the current rig->config as its file. */
static void restart(struct rig *rig)
{
    rig_kill_core(rig);
    events_mark();
    rig_open_core(rig);
    core_ready(rig->core, true);
    rig_pass(rig, 1000);
}

static void save_result(void *context, const struct policy_result *result)
{
    *(struct policy_result *)context = *result;
}

/* Sets the lifetimes of G1 without touching the file, as ksctl policy apply would. */
static void change_elsewhere(struct rig *rig, uint32_t tek_lifetime_s, uint32_t kek_lifetime_s)
{
    struct policy_maker maker = {&rig->state, &rig->wrap, &rig->rng};
    struct policy_port port = policy_port_of(rig->core);
    struct policy *policy = NULL;
    struct policy_result result = {.err = E_STATE};
    assert_ok(policy_make_current(&maker, &policy));
    policy->groups[0].tek_lifetime_s = tek_lifetime_s;
    policy->groups[0].kek_lifetime_s = kek_lifetime_s;
    struct policy_submission submission = {.origin = POLICY_BY_KSCTL, .author = "somebody", .policy = policy};
    assert_ok(policy_submit(&port, &submission, save_result, &result));
    policy_free(policy);
    rig_pass(rig, 100);
    assert_ok(result.err);
}

static void a_new_cluster_applies_its_first_file_once(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    assert_int_equal(events_since(POLICY_CHANGED), 1);
    assert_int_equal(revision(rig), 2);
    assert_non_null(rig_g1(rig));
    assert_int_equal(rig->state.psks.count, 3);
    restart(rig);
    assert_int_equal(revision(rig), 2);
    assert_int_equal(events_since(POLICY_CHANGED), 0);
    assert_int_equal(events_since(COOP_CONFIG_MISMATCH), 0);
    rig_free(rig);
}

static void omitted_timers_keep_the_stored_values_until_the_file_sets_them(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    rig->groups[0].tek_lifetime_s = 3600; /* The parser supplies this value. */
    reload(rig);
    rig->config.omits_timers[0] = true; /* The server is upgraded, and its base is that of 0.7.0. */
    restart(rig);
    assert_int_equal(events_since(COOP_CONFIG_MISMATCH), 0);
    assert_int_equal(revision(rig), 3);
    change_elsewhere(rig, 1800, 43200);
    reload(rig);
    assert_int_equal(events_since(POLICY_SAME), 1);
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 1800);
    rig->config.omits_timers[0] = false; /* The file now states the parser's values. */
    reload(rig);
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 3600);
    rig_free(rig);
}

static void an_edit_is_applied_by_a_reload_or_a_restart(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    rig->groups[0].tek_lifetime_s = 3600;
    rig->primary = false; /* Any server may propose a change. */
    reload(rig);
    assert_int_equal(events_since(POLICY_CHANGED), 1);
    assert_int_equal(revision(rig), 3);
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 3600);
    reload(rig);
    assert_int_equal(events_since(POLICY_SAME), 1);
    assert_int_equal(revision(rig), 3);
    rig->groups[0].tek_lifetime_s = 1800;
    restart(rig);
    assert_int_equal(revision(rig), 4);
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 1800);
    rig_free(rig);
}

/* Each group gains a redundant ACL entry, which the server reports as POLICY_ENTRY_IDLE. */
static void every_changed_acl_is_reviewed_once(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    rig->groups[1] = rig_group("G2", 4444);
    rig->config.group_count = 2;
    for (size_t i = 0; i < rig->config.group_count; i++) {
        struct group_config *group = &rig->groups[i];
        group->selectors[group->selector_count++] = group->selectors[0];
        assert_ok(prefix_parse(&group->selectors[1].src, "192.168.1.0/24"));
    }
    reload(rig);
    assert_int_equal(events_since(POLICY_ENTRY_IDLE), 2);
    reload(rig);
    assert_int_equal(events_since(POLICY_ENTRY_IDLE), 0);
    rig_free(rig);
}

static void a_reload_during_a_commit_is_applied_afterwards(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    rig->commit = RIG_HOLD;
    rig->groups[0].tek_lifetime_s = 3600;
    reload(rig);
    rig->groups[0].tek_lifetime_s = 1800;
    reload(rig);
    rig->commit = RIG_COMMIT;
    rig_pass(rig, 2000);
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 1800);
    rig_free(rig);
}

static void an_omitted_section_is_left_unchanged(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    rig->config.has_groups = rig->config.has_psks = false;
    rig->config.group_count = rig->config.psk_count = 0;
    reload(rig);
    assert_int_equal(revision(rig), 2);
    assert_non_null(rig_g1(rig));
    rig->config.has_psks = true; /* An empty list removes all keys. */
    reload(rig);
    assert_int_equal(revision(rig), 3);
    assert_int_equal(rig->state.psks.count, 0);
    assert_non_null(rig_g1(rig));
    rig_free(rig);
}

static void edits_of_different_settings_are_merged(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    events_mark();
    change_elsewhere(rig, 7200, 43200);
    assert_int_equal(revision(rig), 3);
    assert_int_equal(events_since(COOP_CONFIG_MISMATCH), 1);
    assert_int_equal(core_policy_differs(rig->core), 1);
    restart(rig); /* The file is outdated, but unedited. */
    assert_int_equal(revision(rig), 3);
    assert_int_equal(rig_g1(rig)->record.config.kek_lifetime_s, 43200);
    rig->groups[0].tek_lifetime_s = 3600;
    reload(rig);
    assert_int_equal(revision(rig), 4);
    assert_int_equal(rig_g1(rig)->record.config.kek_lifetime_s, 43200);
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 3600);
    rig_free(rig);
}

/* A section returns to the file with its earlier values. That could be an old copy, so it reverts the
 * cluster's change only if the file names the current revision. */
static void a_section_that_returns_unedited_needs_the_current_revision(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    rig->config.has_groups = rig->config.has_psks = false;
    rig->config.group_count = rig->config.psk_count = 0;
    reload(rig);
    change_elsewhere(rig, 3600, 86400);
    rig->config.has_groups = true;
    rig->config.group_count = 1; /* Its TEK lifetime is still 7200. */
    reload(rig);
    assert_int_equal(events_since(POLICY_CHANGED), 0);
    assert_int_equal(events_since(COOP_CONFIG_MISMATCH), 1);
    assert_int_equal(revision(rig), 3);
    change_elsewhere(rig, 3600, 43200);
    rig->config.revision = revision(rig);
    rig->groups[0].kek_lifetime_s = 43200;
    reload(rig);
    assert_int_equal(events_since(POLICY_CHANGED), 1);
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 7200);
    rig_free(rig);
}

/* The log says that the file differs from revision 3. The operator writes that number into it, and nothing
 * else. */
static void a_file_that_names_the_current_revision_is_applied_whole(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    change_elsewhere(rig, 3600, 86400);
    reload(rig);
    assert_int_equal(events_since(COOP_CONFIG_MISMATCH), 1);
    rig->config.revision = 2; /* An older revision only repeats the warning. */
    reload(rig);
    assert_int_equal(events_since(COOP_CONFIG_MISMATCH), 1);
    assert_int_equal(revision(rig), 3);
    rig->config.revision = 3;
    reload(rig);
    assert_int_equal(events_since(POLICY_CHANGED), 1);
    assert_int_equal(revision(rig), 4);
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 7200);
    change_elsewhere(rig, 1800, 86400); /* The revision in the file is now outdated. */
    reload(rig);
    restart(rig);
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 1800);
    rig_free(rig);
}

static void an_edit_can_be_reverted_in_the_file(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    for (uint32_t i = 0; i < 3; i++) {
        rig->groups[0].tek_lifetime_s = 3600;
        reload(rig);
        assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 3600);
        change_elsewhere(rig, 3600, 43200 + i); /* This changes only the KEK lifetime. */
        rig->groups[0].tek_lifetime_s = 7200;
        reload(rig);
        assert_int_equal(events_since(POLICY_CHANGED), 1);
        assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 7200);
        assert_int_equal(rig_g1(rig)->record.config.kek_lifetime_s, 43200 + i);
    }
    rig_free(rig);
}

static void a_rejected_conflict_is_not_applied_by_a_restart(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    change_elsewhere(rig, 1800, 86400);
    rig->groups[0].tek_lifetime_s = 3600;
    reload(rig);
    assert_int_equal(events_since(POLICY_REFUSED), 1);
    assert_int_equal(revision(rig), 3);
    restart(rig);
    assert_int_equal(events_since(POLICY_REFUSED), 0);
    assert_int_equal(events_since(COOP_CONFIG_MISMATCH), 1);
    assert_int_equal(revision(rig), 3);
    reload(rig); /* A reload evaluates the file again. */
    assert_int_equal(events_since(POLICY_REFUSED), 1);
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 1800);
    rig_free(rig);
}

/* The cluster comes to match a rejected file when an operator forces it with ksctl policy apply --over. */
static void a_rejected_file_becomes_the_base_once_the_cluster_matches_it(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    change_elsewhere(rig, 1800, 86400);
    rig->groups[0].tek_lifetime_s = 3600;
    reload(rig);
    assert_int_equal(events_since(POLICY_REFUSED), 1);
    change_elsewhere(rig, 3600, 86400);
    rig->groups[0].tek_lifetime_s = 7200; /* the original value */
    reload(rig);
    assert_int_equal(events_since(POLICY_CHANGED), 1);
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 7200);
    rig_free(rig);
}

static void an_edit_without_quorum_is_rejected_until_the_next_reload(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    core_ready(rig->core, false);
    rig->groups[0].tek_lifetime_s = 3600;
    reload(rig);
    assert_int_equal(events_since(POLICY_REFUSED), 0); /* The server waits for a possible election. */
    rig_pass(rig, FILE_POLICY_RELOAD_WAIT_MS);
    assert_int_equal(events_since(POLICY_REFUSED), 1);
    core_ready(rig->core, true);
    rig_pass(rig, 1000);
    assert_int_equal(revision(rig), 2);
    restart(rig);
    assert_int_equal(revision(rig), 2);
    reload(rig);
    assert_int_equal(revision(rig), 3);
    rig_free(rig);
}

static void a_loss_of_protection_is_recorded_even_if_the_result_is_lost(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    rig->commit = RIG_HOLD;
    assert_ok(prefix_parse(&rig->groups[0].selectors[0].dst, "192.169.0.0/16"));
    reload(rig);
    commit_but_lose_result(rig);
    assert_int_equal(events_since(POLICY_PROTECTION_LOST), 0);
    rig->commit = RIG_COMMIT;
    rig_pass(rig, 3000);
    assert_int_equal(revision(rig), 3);
    assert_int_equal(events_since(POLICY_PROTECTION_LOST), 1);
    rig_free(rig);
}

static void the_first_file_is_applied_even_if_other_servers_have_joined(void **state)
{
    struct rig *rig = bootstrap_with(rig_new(), 2);
    (void)state;
    assert_int_equal(revision(rig), 2);
    assert_non_null(ks_state_group_by_name(&rig->state, "G1"));
    rig_free(rig);
}

static void only_edits_of_a_joined_servers_file_are_applied(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    rig_kill_core(rig);
    add_node(rig, 0x44, addr_v4(10, 1, 12, 2));
    memset(rig->node_id, 0x44, sizeof(rig->node_id));
    rig->groups[0].tek_lifetime_s = 3600;
    events_mark();
    rig_open_core(rig);
    core_ready(rig->core, true);
    rig_pass(rig, 1000);
    assert_int_equal(revision(rig), 2);
    assert_int_equal(events_since(COOP_CONFIG_MISMATCH), 1);
    reload(rig);
    assert_int_equal(revision(rig), 2);
    rig->groups[0].kek_lifetime_s = 43200; /* This edit is applied, but the rest of the file is not. */
    reload(rig);
    assert_int_equal(revision(rig), 3);
    assert_int_equal(rig_g1(rig)->record.config.kek_lifetime_s, 43200);
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 7200);
    rig->groups[0].tek_lifetime_s = 2400; /* This conflicts with the cluster's value. */
    reload(rig);
    assert_int_equal(events_since(POLICY_REFUSED), 1);
    assert_int_equal(revision(rig), 3);
    rig_free(rig);
}

/* After a failover, the new primary's configuration can have a different default algorithm. */
static void the_signing_key_changes_only_with_a_signing_section(void **state)
{
    (void)state;
    struct rig *rig = bootstrap();
    assert_int_equal(rig->state.signing.alg, SIGN_ECDSA_256);
    rig->config.sign_alg = SIGN_ECDSA_384;
    restart(rig);
    rig_pass(rig, 5000);
    assert_int_equal(rig->state.signing.version, 1);
    rig->config.has_signing = true; /* The operator adds a signing section. */
    rig->groups[0].sig_hash = HASH_SHA384;
    reload(rig);
    assert_int_equal(revision(rig), 3);
    rig_pass(rig, 5000);
    assert_int_equal(rig->state.signing.version, 2);
    assert_int_equal(rig->state.signing.alg, SIGN_ECDSA_384);
    rig_free(rig);
}

static void a_long_key_list_is_loaded_and_edited_in_steps(void **state)
{
    (void)state;
    static struct config_psk psks[2100]; /* more than KEYS_PER_TURN */
    struct rig *rig = bootstrap();
    struct secret found = {0};
    for (size_t i = 0; i < ARRAY_LEN(psks); i++) {
        psks[i].peer = (struct prefix){addr_v4(10, 7, (uint8_t)(i >> 8), (uint8_t)i), 32};
        assert_ok(secret_set(&psks[i].secret, bytes_of_text(RIG_PSK)));
    }
    rig->config.psks = psks;
    rig->config.psk_count = ARRAY_LEN(psks);
    reload(rig);
    assert_int_equal(rig->state.policy_psk_count, ARRAY_LEN(psks));
    uint64_t loaded = revision(rig);
    reload(rig);
    assert_int_equal(revision(rig), loaded);
    assert_ok(secret_set(&psks[7].secret, bytes_of_text("another key")));
    reload(rig);
    rig_pass(rig, 3000);
    assert_int_equal(revision(rig), loaded + 1);
    assert_int_equal(core_policy_differs(rig->core), 0);
    assert_ok(ks_psk_open(&rig->state, &rig->wrap, ks_psk_for_peer(&rig->state, &psks[7].peer.addr), &found));
    assert_true(bytes_equal(secret_view(&found), bytes_of_text("another key")));
    secret_close(&found);
    rig_free(rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_long_key_list_is_loaded_and_edited_in_steps),
        cmocka_unit_test(only_an_operators_edits_are_proposed),
        cmocka_unit_test(a_new_cluster_applies_its_first_file_once),
        cmocka_unit_test(omitted_timers_keep_the_stored_values_until_the_file_sets_them),
        cmocka_unit_test(an_edit_is_applied_by_a_reload_or_a_restart),
        cmocka_unit_test(a_reload_during_a_commit_is_applied_afterwards),
        cmocka_unit_test(every_changed_acl_is_reviewed_once),
        cmocka_unit_test(an_omitted_section_is_left_unchanged),
        cmocka_unit_test(edits_of_different_settings_are_merged),
        cmocka_unit_test(a_section_that_returns_unedited_needs_the_current_revision),
        cmocka_unit_test(a_file_that_names_the_current_revision_is_applied_whole),
        cmocka_unit_test(an_edit_can_be_reverted_in_the_file),
        cmocka_unit_test(a_rejected_conflict_is_not_applied_by_a_restart),
        cmocka_unit_test(a_rejected_file_becomes_the_base_once_the_cluster_matches_it),
        cmocka_unit_test(an_edit_without_quorum_is_rejected_until_the_next_reload),
        cmocka_unit_test(a_loss_of_protection_is_recorded_even_if_the_result_is_lost),
        cmocka_unit_test(the_first_file_is_applied_even_if_other_servers_have_joined),
        cmocka_unit_test(only_edits_of_a_joined_servers_file_are_applied),
        cmocka_unit_test(the_signing_key_changes_only_with_a_signing_section),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
