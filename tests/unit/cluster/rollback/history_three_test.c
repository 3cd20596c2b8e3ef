/* A cluster commits ROLLBACK_SUSPECTED before any server is ready if it may have lost commands, and does not
 * commit it during routine restarts.
 *
 * lab->ks holds three servers, which run while the test waits in wait_until() (node/three_fixture.h). A
 * reboot empties a server's mark directory. Sets of servers are strings of their indexes. */
#include <sys/stat.h>

#include "tests/unit/cluster/node/three_fixture.h"

static struct machine {
    char marks[96], snapshot[96];
    unsigned suspicions; /* applied, and newer than since_ms */
    uint64_t since_ms;
    struct cmd_rollback_suspected first;
    bool served_unprotected; /* It has been ready without having applied one. */
} machines[SERVERS];

static struct machine *machine_of(const struct ks *ks)
{
    return ks->hooks_context;
}

static void note_ready(void *context, bool ready)
{
    struct machine *m = context;
    m->served_unprotected |= ready && m->suspicions == 0;
}

static void note_applied(void *context, const struct command *command, const struct apply_result *result)
{
    struct machine *m = context;
    if (command->type == CMD_ROLLBACK_SUSPECTED && result->err == E_OK && command->time_ms > m->since_ms &&
        m->suspicions++ == 0)
        m->first = command->u.rollback_suspected;
}

static bool always_healthy(void *context)
{
    (void)context;
    return true;
}

static void form_cluster(struct lab *lab, enum join_role third)
{
    static const struct ks_hooks hooks = {note_ready, note_applied, always_healthy};
    memset(machines, 0, sizeof(machines));
    for (size_t i = 0; i < SERVERS; i++) {
        snprintf(machines[i].marks, sizeof(machines[i].marks), "%s.marks", lab->ks[i].dir);
        snprintf(machines[i].snapshot, sizeof(machines[i].snapshot), "%s.snapshot", lab->ks[i].dir);
        assert_int_equal(mkdir(machines[i].marks, 0700), 0);
        lab->ks[i].mark_dir = machines[i].marks;
        lab->ks[i].hooks = &hooks;
        lab->ks[i].hooks_context = &machines[i];
    }
    ks_create_cluster(&lab->ks[0]);
    ks_join(&lab->ks[1], &lab->ks[0]);
    make_token_for(&lab->ks[0], third, lab->ks[2].token);
    assert_ok(ks_open(&lab->ks[2], &lab->ks[0], lab->ks[2].token));
    for (size_t i = 0; i < SERVERS; i++)
        wait_until(lab, lab->ks[i].ready && voter_count(&lab->ks[i]) == 3);
    wait_for_priorities(lab);
    wait_until(lab, states_agree(lab));
}

static void take_snapshots(struct lab *lab)
{
    for (size_t i = 0; i < SERVERS; i++) {
        wait_until(lab, lab->ks[i].cluster->files.count == 0);
        test_snapshot_tree(lab->ks[i].dir, machines[i].snapshot);
    }
}

enum { RESTART = 0, REBOOT = 1, REVERT = 2 };

static void stop(struct lab *lab, const char *set, unsigned how)
{
    for (; *set != '\0'; set++) {
        struct ks *ks = &lab->ks[*set - '0'];
        struct machine *m = machine_of(ks);
        m->since_ms = cluster_now_ms(ks->cluster);
        ks_close(ks);
        m->suspicions = 0;
        m->served_unprotected = false;
        if ((how & REBOOT) != 0)
            assert_true(test_remove_tree(m->marks) == 0 && mkdir(m->marks, 0700) == 0);
        if ((how & REVERT) != 0)
            test_snapshot_tree(m->snapshot, ks->dir);
    }
}

static void start(struct lab *lab, const char *set)
{
    for (; *set != '\0'; set++)
        ks_start(&lab->ks[*set - '0']);
}

static void assert_protected(struct lab *lab, const char *set, bool is_certain)
{
    for (; *set != '\0'; set++) {
        wait_until(lab, lab->ks[*set - '0'].ready);
        assert_false(machines[*set - '0'].served_unprotected);
        assert_int_equal(machines[*set - '0'].first.rolled_back, is_certain);
    }
}

static void commit_changes(struct lab *lab, uint32_t count)
{
    for (uint32_t i = 1; i <= count; i++)
        set_named_group(&lab->ks[0], "later", i);
    wait_until(lab, states_agree(lab));
}

static void rolling_reboots_and_a_full_restart_raise_no_suspicion(void **state)
{
    static const char *const sets[] = {"0", "1", "2", "0", "012"};
    struct lab *lab = *state;
    lab->snapshot_entries = 5;
    form_cluster(lab, JOIN_WITNESS);
    for (size_t i = 0; i < ARRAY_LEN(sets); i++) {
        stop(lab, sets[i], strlen(sets[i]) == 1 ? REBOOT : RESTART);
        start(lab, sets[i]);
        wait_until(lab, lab->ks[0].ready && lab->ks[1].ready && lab->ks[2].ready);
        commit_changes(lab, 3);
        assert_int_equal(machines[0].suspicions + machines[1].suspicions + machines[2].suspicions, 0);
    }
}

static void each_boot_of_the_same_snapshots_covers_all_time_since_them(void **state)
{
    struct lab *lab = *state;
    form_cluster(lab, JOIN_WITNESS);
    take_snapshots(lab);
    uint64_t taken_ms = cluster_now_ms(lab->ks[0].cluster);
    for (int boot = 0; boot < 2; boot++) {
        commit_changes(lab, 1);
        stop(lab, "012", REBOOT | REVERT);
        start(lab, "12"); /* The witness completes the quorum. */
        assert_protected(lab, "12", false);
        assert_in_range(machines[1].first.unknown_s, (machines[1].since_ms - taken_ms) / 1000 + 1,
                        DEADLINE_MS / 1000);
        start(lab, "0");
        assert_protected(lab, "0", false);
    }
}

static void a_server_that_missed_the_commands_cannot_vouch_alone(void **state)
{
    struct lab *lab = *state;
    form_cluster(lab, JOIN_VOTER);
    take_snapshots(lab);
    stop(lab, "2", RESTART);
    commit_changes(lab, 1);
    stop(lab, "01", REBOOT | REVERT);
    start(lab, "21");
    assert_protected(lab, "21", false);
}

static void a_certain_rollback_outlasts_a_restart_before_its_commit(void **state)
{
    struct lab *lab = *state;
    form_cluster(lab, JOIN_VOTER);
    take_snapshots(lab);
    commit_changes(lab, 1);
    stop(lab, "012", REVERT);
    start(lab, "0");
    assert_int_equal(cluster_contact(lab->ks[0].cluster), CONTACT_NONE); /* no minority service */
    start(lab, "12");
    wait_until(lab, leader_of(lab) != NULL);
    stop(lab, (char[]){(char)('0' + (leader_of(lab) - lab->ks)), '\0'}, RESTART);
    for (size_t i = 0; i < SERVERS; i++)
        if (!lab->ks[i].open)
            ks_start(&lab->ks[i]);
    assert_protected(lab, "012", true);
}

/* The new log is either shorter or longer than the one that the absent server has applied. */
static void return_to_a_reverted_majority(struct lab *lab, uint32_t new_changes, unsigned lost_elections)
{
    form_cluster(lab, JOIN_VOTER);
    take_snapshots(lab);
    for (unsigned i = 0; i < lost_elections; i++) {
        uint64_t next_ms = cluster_now_ms(lab->ks[0].cluster) + 2000; /* Real elections are this slow. */
        stop(lab, "012", RESTART);
        start(lab, "012");
        wait_until(lab, lab->ks[0].ready && cluster_now_ms(lab->ks[0].cluster) >= next_ms);
    }
    commit_changes(lab, 10);
    stop(lab, "2", RESTART);
    stop(lab, "01", REBOOT | REVERT);
    start(lab, "01");
    assert_protected(lab, "01", false);
    commit_changes(lab, new_changes);
    start(lab, "2");
    wait_until(lab, lab->ks[2].fatal != E_OK);
    assert_err(lab->ks[2].fatal, E_STALE); /* It asks for a restart in order to rejoin. */
    assert_false(machines[2].served_unprotected);
    stop(lab, "2", RESTART);
    start(lab, "2");
    wait_until(lab, lab->ks[2].ready && states_agree(lab));
}

static void a_server_that_is_ahead_of_a_reverted_majority_rejoins(void **state)
{
    return_to_a_reverted_majority(*state, 0, 0);
}

static void a_server_that_a_reverted_majority_has_overtaken_rejoins(void **state)
{
    return_to_a_reverted_majority(*state, 20, 0);
}

static void a_reverted_majority_skips_the_terms_that_it_has_forgotten(void **state)
{
    return_to_a_reverted_majority(*state, 20, 2);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LAB_TEST(rolling_reboots_and_a_full_restart_raise_no_suspicion),
        LAB_TEST(each_boot_of_the_same_snapshots_covers_all_time_since_them),
        LAB_TEST(a_server_that_missed_the_commands_cannot_vouch_alone),
        LAB_TEST(a_certain_rollback_outlasts_a_restart_before_its_commit),
        LAB_TEST(a_server_that_is_ahead_of_a_reverted_majority_rejoins),
        LAB_TEST(a_server_that_a_reverted_majority_has_overtaken_rejoins),
        LAB_TEST(a_reverted_majority_skips_the_terms_that_it_has_forgotten),
    };
    return lab_parse_arguments(argc, argv) ? cmocka_run_group_tests(tests, NULL, NULL) : 1;
}
