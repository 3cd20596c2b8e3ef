/* policy_offer_test.c - a configuration file and the cluster's policy: the table of what comes of it, and the same with a core and
 * a replicated state of level 2. */
#include "cluster/state/ks_psk.h"
#include "cluster/state/ks_revision.h"
#include "server/policy/policy_offer.h"
#include "tests/unit/server/policy/policy_rig.h"

/* ---- the table ---- */

static void a_file_is_obeyed_only_where_an_operator_changed_it(void **state)
{
    (void)state;
    static const struct {
        const char *what;
        struct offer_case c;
        enum offer offer;
    } rows[] = {
        {"it says what the cluster has", {.same = true, .has_base = true, .current = true}, OFFER_SAME},
        {"the same, at a new server", {.same = true}, OFFER_SAME},
        {"the same as the cluster, though it was refused once",
         {.same = true, .has_base = true, .refused = true},
         OFFER_SAME},
        {"a new cluster takes its first file", {.fresh = true}, OFFER_ACT},
        {"a server joined, with a file of its own", {0}, OFFER_BASE},
        {"the same, reloaded", {.reload = true}, OFFER_BASE},
        {"nobody touched the file, the cluster changed", {.has_base = true, .unchanged = true}, OFFER_SHOW},
        {"the same, reloaded", {.has_base = true, .unchanged = true, .reload = true}, OFFER_SHOW},
        {"an edit, then a start", {.has_base = true, .current = true, .obeyed = true}, OFFER_ACT},
        {"an edit, then a reload",
         {.has_base = true, .current = true, .obeyed = true, .reload = true},
         OFFER_ACT},
        {"an edit of a file that was never obeyed",
         {.has_base = true, .current = true, .reload = true},
         OFFER_MERGE},
        {"an edit here and one elsewhere", {.has_base = true}, OFFER_MERGE},
        {"an edit of what the cluster says now, though the file was another before",
         {.has_base = true, .written = true, .reload = true},
         OFFER_ACT},
        {"the same at a server that joined", {.written = true}, OFFER_BASE},
        {"refused on Monday, started on Thursday",
         {.has_base = true, .current = true, .refused = true},
         OFFER_SHOW},
        {"refused on Monday, reloaded on Thursday",
         {.has_base = true, .current = true, .obeyed = true, .refused = true, .reload = true},
         OFFER_ACT},
        {"the same, and others changed the policy",
         {.has_base = true, .refused = true, .reload = true},
         OFFER_MERGE},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++)
        if (policy_offer_decide(&rows[i].c) != rows[i].offer)
            fail_msg("%s: %d", rows[i].what, (int)policy_offer_decide(&rows[i].c));
}

/* ---- the same with all of it ---- */

static void reload(struct rig *rig)
{
    events_mark();
    core_configure(rig->core, &rig->config);
    rig_pass(rig, 1000);
}

/* The process ends and starts again, with the file as it is now. */
static void restart(struct rig *rig)
{
    rig_kill_core(rig);
    events_mark();
    rig_open_core(rig);
    core_ready(rig->core, true);
    rig_pass(rig, 1000);
}

static void on_changed(void *context, const struct policy_result *answer)
{
    *(struct policy_result *)context = *answer;
}

/* By somebody else, as ksctl policy apply does. */
static void change_elsewhere(struct rig *rig, uint32_t tek_s, uint32_t kek_s)
{
    struct policy_maker maker = {&rig->state, &rig->wrap, &rig->rng};
    struct policy_port port = policy_port_of(rig->core);
    struct policy *policy = NULL;
    struct policy_result answer = {.err = E_STATE};
    assert_ok(policy_make_current(&maker, &policy));
    policy->groups[0].tek_lifetime_s = tek_s;
    policy->groups[0].kek_lifetime_s = kek_s;
    struct policy_submission ask = {.way = POLICY_BY_KSCTL, .author = "somebody", .policy = policy};
    assert_ok(policy_propose(&port, &ask, on_changed, &answer));
    policy_free(policy);
    rig_pass(rig, 100);
    assert_ok(answer.err);
}

static void a_new_cluster_takes_its_first_file_and_no_other(void **state)
{
    (void)state;
    struct rig *rig = founded();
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

static void an_edit_counts_after_a_reload_and_after_a_start(void **state)
{
    (void)state;
    struct rig *rig = founded();
    rig->groups[0].tek_lifetime_s = 3600;
    rig->primary = false; /* which does not matter */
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

static void every_changed_acl_is_reviewed_once(void **state)
{
    (void)state;
    struct rig *rig = founded();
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

static void a_file_that_is_loaded_while_the_one_before_is_committed_counts_too(void **state)
{
    (void)state;
    struct rig *rig = founded();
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

static void sections_that_are_absent_say_nothing(void **state)
{
    (void)state;
    struct rig *rig = founded();
    rig->config.has_groups = rig->config.has_psks = false;
    rig->config.group_count = rig->config.psk_count = 0;
    reload(rig);
    assert_int_equal(revision(rig), 2);
    assert_non_null(rig_g1(rig));
    rig->config.has_psks = true; /* a list that is there, and empty */
    reload(rig);
    assert_int_equal(revision(rig), 3);
    assert_int_equal(rig->state.psks.count, 0);
    assert_non_null(rig_g1(rig));
    rig_free(rig);
}

static void what_others_changed_stays_if_it_is_another_part(void **state)
{
    (void)state;
    struct rig *rig = founded();
    events_mark();
    change_elsewhere(rig, 7200, 43200);
    assert_int_equal(revision(rig), 3);
    assert_int_equal(events_since(COOP_CONFIG_MISMATCH), 1);
    assert_int_equal(core_policy_differs(rig->core), 1);
    restart(rig); /* an old file, which nobody touched */
    assert_int_equal(revision(rig), 3);
    assert_int_equal(rig_g1(rig)->record.config.kek_lifetime_s, 43200);
    rig->groups[0].tek_lifetime_s = 3600;
    reload(rig);
    assert_int_equal(revision(rig), 4);
    assert_int_equal(rig_g1(rig)->record.config.kek_lifetime_s, 43200);
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 3600);
    rig_free(rig);
}

/* The file says again what it said when the cluster had that too. Whether an operator means it nobody knows, unless the file names the
 * revision that it was written from. */
static void an_edit_back_to_what_the_file_said_is_told_or_done(void **state)
{
    (void)state;
    struct rig *rig = founded();
    rig->config.has_groups = rig->config.has_psks = false;
    rig->config.group_count = rig->config.psk_count = 0;
    reload(rig);
    change_elsewhere(rig, 3600, 86400);
    rig->config.has_groups = true;
    rig->config.group_count = 1; /* with 7200 */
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

/* The log says that the file differs from revision 3. The operator writes that number into it, and nothing else. */
static void a_file_counts_when_the_present_revision_is_written_into_it(void **state)
{
    (void)state;
    struct rig *rig = founded();
    change_elsewhere(rig, 3600, 86400);
    reload(rig);
    assert_int_equal(events_since(COOP_CONFIG_MISMATCH), 1);
    rig->config.revision = 2; /* too old: told again */
    reload(rig);
    assert_int_equal(events_since(COOP_CONFIG_MISMATCH), 1);
    assert_int_equal(revision(rig), 3);
    rig->config.revision = 3;
    reload(rig);
    assert_int_equal(events_since(POLICY_CHANGED), 1);
    assert_int_equal(revision(rig), 4);
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 7200);
    change_elsewhere(rig, 1800, 86400); /* the number in the file is an old one now, and stays so */
    reload(rig);
    restart(rig);
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 1800);
    rig_free(rig);
}

static uint64_t read_at(struct rig *rig)
{
    return policy_file_read_at(ks_revision_file_of(&rig->state, rig->node_id));
}

/* An edit on disk is checked against the revisions since then (cluster/policy/policy_stale.h). */
static void only_reading_the_file_dates_it(void **state)
{
    (void)state;
    struct rig *rig = founded();
    change_elsewhere(rig, 3600, 86400);
    change_elsewhere(rig, 7200, 86400);
    core_ready(rig->core, false);
    core_ready(rig->core, true);
    rig_pass(rig, 1000);
    assert_int_equal(ks_revision_file_of(&rig->state, rig->node_id)->revision, 4);
    assert_int_equal(read_at(rig), 2);
    reload(rig);
    assert_int_equal(read_at(rig), 4);
    change_elsewhere(rig, 3600, 86400);
    restart(rig);
    assert_int_equal(read_at(rig), 5);
    change_elsewhere(rig, 1800, 86400);
    rig->groups[0].tek_lifetime_s = 2400;
    reload(rig);
    restart(rig);
    assert_int_equal(read_at(rig), 5); /* A rejected file does not count. */
    rig_free(rig);
}

/* There and back at one server, as at each other one. */
static void a_file_that_is_edited_back_counts(void **state)
{
    (void)state;
    struct rig *rig = founded();
    for (uint32_t i = 0; i < 3; i++) {
        rig->groups[0].tek_lifetime_s = 3600;
        reload(rig);
        assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 3600);
        change_elsewhere(rig, 3600, 43200 + i); /* another part, in between */
        rig->groups[0].tek_lifetime_s = 7200;
        reload(rig);
        assert_int_equal(events_since(POLICY_CHANGED), 1);
        assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 7200);
        assert_int_equal(rig_g1(rig)->record.config.kek_lifetime_s, 43200 + i);
    }
    rig_free(rig);
}

/* Refused on Monday. The service restarts on Thursday. */
static void a_conflict_is_refused_and_does_not_come_true_later(void **state)
{
    (void)state;
    struct rig *rig = founded();
    change_elsewhere(rig, 1800, 86400);
    rig->groups[0].tek_lifetime_s = 3600;
    reload(rig);
    assert_int_equal(events_since(POLICY_REFUSED), 1);
    assert_int_equal(revision(rig), 3);
    restart(rig);
    assert_int_equal(events_since(POLICY_REFUSED), 0);
    assert_int_equal(events_since(COOP_CONFIG_MISMATCH), 1);
    assert_int_equal(revision(rig), 3);
    reload(rig); /* asked again, it answers again */
    assert_int_equal(events_since(POLICY_REFUSED), 1);
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 1800);
    rig_free(rig);
}

/* ksctl policy apply --over made the refused file count. */
static void a_file_that_the_cluster_agrees_with_by_now_can_be_edited_on(void **state)
{
    (void)state;
    struct rig *rig = founded();
    change_elsewhere(rig, 1800, 86400);
    rig->groups[0].tek_lifetime_s = 3600;
    reload(rig);
    assert_int_equal(events_since(POLICY_REFUSED), 1);
    change_elsewhere(rig, 3600, 86400);
    rig->groups[0].tek_lifetime_s = 7200; /* as at first */
    reload(rig);
    assert_int_equal(events_since(POLICY_CHANGED), 1);
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 7200);
    rig_free(rig);
}

static void without_a_quorum_an_edit_is_refused_and_stays_refused(void **state)
{
    (void)state;
    struct rig *rig = founded();
    core_ready(rig->core, false);
    rig->groups[0].tek_lifetime_s = 3600;
    reload(rig);
    assert_int_equal(events_since(POLICY_REFUSED), 0); /* the others may be electing */
    rig_pass(rig, OFFER_RELOAD_MS);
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

static void drop_result(void *context, const struct apply_result *result)
{
    (void)context;
    (void)result;
}

static void a_loss_of_protection_is_recorded_even_if_the_result_is_lost(void **state)
{
    (void)state;
    struct rig *rig = founded();
    rig->commit = RIG_HOLD;
    assert_ok(prefix_parse(&rig->groups[0].selectors[0].dst, "192.169.0.0/16"));
    reload(rig);
    while (revision(rig) == 2) {
        assert_int_equal(rig->proposal_count, 1);
        const struct rig_proposal proposal = rig->proposals[0];
        rig->proposals[0].done = drop_result;
        rig_commit_all(rig, false);
        rig->propose_error = revision(rig) == 2 ? E_OK : E_NO_QUORUM;
        proposal.done(proposal.context, &(struct apply_result){.err = rig->propose_error});
    }
    assert_int_equal(events_since(POLICY_PROTECTION_LOST), 0);
    rig->propose_error = E_OK;
    rig->commit = RIG_COMMIT;
    rig_pass(rig, 3000);
    assert_int_equal(revision(rig), 3);
    assert_int_equal(events_since(POLICY_PROTECTION_LOST), 1);
    rig_free(rig);
}

/* Its file is two years old. */
static void others_may_join_before_the_first_file_counts(void **state)
{
    struct rig *rig = founded_with(2);
    (void)state;
    assert_int_equal(revision(rig), 2);
    assert_non_null(ks_state_group_by_name(&rig->state, "G1"));
    rig_free(rig);
}

static void a_server_that_joined_is_not_obeyed(void **state)
{
    (void)state;
    struct rig *rig = founded();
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
    rig->groups[0].kek_lifetime_s =
        43200; /* now somebody touches it: that counts, and the rest of the old file does not */
    reload(rig);
    assert_int_equal(revision(rig), 3);
    assert_int_equal(rig_g1(rig)->record.config.kek_lifetime_s, 43200);
    assert_int_equal(rig_g1(rig)->record.config.tek_lifetime_s, 7200);
    rig->groups[0].tek_lifetime_s = 2400; /* which the cluster has otherwise */
    reload(rig);
    assert_int_equal(events_since(POLICY_REFUSED), 1);
    assert_int_equal(revision(rig), 3);
    rig_free(rig);
}

/* The other server's file names another kind, or none, which reads as RSA. */
static void a_failover_makes_no_other_signing_key(void **state)
{
    (void)state;
    struct rig *rig = founded();
    assert_int_equal(rig->state.signing.alg, SIGN_ECDSA_256);
    rig->config.sign_alg = SIGN_ECDSA_384;
    restart(rig);
    rig_pass(rig, 5000);
    assert_int_equal(rig->state.signing.version, 1);
    rig->config.has_signing = true; /* an operator says it */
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
    static struct config_psk psks[2100]; /* more than one turn processes */
    struct rig *rig = founded();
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
        cmocka_unit_test(a_file_is_obeyed_only_where_an_operator_changed_it),
        cmocka_unit_test(a_new_cluster_takes_its_first_file_and_no_other),
        cmocka_unit_test(an_edit_counts_after_a_reload_and_after_a_start),
        cmocka_unit_test(a_file_that_is_loaded_while_the_one_before_is_committed_counts_too),
        cmocka_unit_test(every_changed_acl_is_reviewed_once),
        cmocka_unit_test(sections_that_are_absent_say_nothing),
        cmocka_unit_test(what_others_changed_stays_if_it_is_another_part),
        cmocka_unit_test(an_edit_back_to_what_the_file_said_is_told_or_done),
        cmocka_unit_test(a_file_counts_when_the_present_revision_is_written_into_it),
        cmocka_unit_test(only_reading_the_file_dates_it),
        cmocka_unit_test(a_file_that_is_edited_back_counts),
        cmocka_unit_test(a_conflict_is_refused_and_does_not_come_true_later),
        cmocka_unit_test(a_file_that_the_cluster_agrees_with_by_now_can_be_edited_on),
        cmocka_unit_test(without_a_quorum_an_edit_is_refused_and_stays_refused),
        cmocka_unit_test(a_loss_of_protection_is_recorded_even_if_the_result_is_lost),
        cmocka_unit_test(others_may_join_before_the_first_file_counts),
        cmocka_unit_test(a_server_that_joined_is_not_obeyed),
        cmocka_unit_test(a_failover_makes_no_other_signing_key),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
