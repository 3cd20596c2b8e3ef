/* A single key server detects a rolled-back data directory before it becomes ready. */
#include <stdarg.h>
#include <sys/stat.h>

#include "cluster/rollback/rollback.h"
#include "tests/unit/cluster/node/node_fixture.h"

struct paths {
    struct node *node;
    char marks[80], copy[80];
};

static void __attribute__((format(printf, 1, 2))) run(const char *format, ...)
{
    char command[400];
    va_list args;
    va_start(args, format);
    vsnprintf(command, sizeof(command), format, args);
    va_end(args);
    assert_int_equal(system(command), 0);
}

/* The test directory holds the data directory, the mark directory and a copy of the data. */
static struct paths make_paths(void **state)
{
    static char data[80];
    struct paths p = {.node = *state};
    snprintf(p.marks, sizeof(p.marks), "%s/marks", p.node->dir);
    snprintf(p.copy, sizeof(p.copy), "%s/copy", p.node->dir);
    snprintf(data, sizeof(data), "%s/data", p.node->dir);
    assert_int_equal(mkdir(p.marks, 0700), 0);
    p.node->data_dir = data;
    return p;
}

static void copy(const struct paths *p)
{
    test_snapshot_tree(p->node->data_dir, p->copy);
}

static void roll_back(const struct paths *p)
{
    test_snapshot_tree(p->copy, p->node->data_dir);
}

static void commit_group(struct node *n, const char *name, uint32_t number)
{
    struct outcome outcome;
    propose_group(n, name, number, &outcome);
    run_until(n, &outcome.done);
    assert_ok(outcome.result.err);
}

/* Returns the number of ROLLBACK_SUSPECTED commands applied before the server became ready. */
static unsigned start(const struct paths *p)
{
    p->node->mark_dir = p->marks;
    p->node->doubted = 0;
    node_start(p->node);
    return p->node->doubted;
}

static uint64_t rolled_back_from(const struct paths *p)
{
    struct cluster_status status;
    cluster_status(p->node->cluster, &status);
    return status.rolled_back_from;
}

static void a_restart_is_not_a_rollback(void **state)
{
    struct paths p = make_paths(state);
    assert_int_equal(start(&p), 0);
    commit_group(p.node, "blue", 1);
    node_stop(p.node);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(start(&p), 0);
        assert_int_equal(rolled_back_from(&p), 0);
        node_stop(p.node);
    }
}

static void a_rollback_is_detected_once(void **state)
{
    struct paths p = make_paths(state);
    start(&p);
    node_stop(p.node);
    copy(&p);
    start(&p);
    commit_group(p.node, "blue", 1);
    node_stop(p.node);
    roll_back(&p);
    assert_int_equal(start(&p), 1);
    assert_int_not_equal(rolled_back_from(&p), 0);
    assert_null(ks_state_group_by_name(cluster_state(p.node->cluster), "blue"));
    node_stop(p.node);
    assert_int_equal(start(&p), 0);
    assert_int_equal(rolled_back_from(&p), 0);
    node_stop(p.node);
}

/* In a machine snapshot the store was open, so it is rebuilt and only the log shows the history. */
static void a_copy_of_a_running_server_is_detected(void **state)
{
    struct paths p = make_paths(state);
    start(&p);
    commit_group(p.node, "green", 2);
    copy(&p);
    run("echo another boot > %s/store/open-in-boot", p.copy);
    commit_group(p.node, "blue", 1);
    node_stop(p.node);
    roll_back(&p);
    assert_int_equal(start(&p), 1);
    assert_int_not_equal(rolled_back_from(&p), 0);
    assert_non_null(ks_state_group_by_name(cluster_state(p.node->cluster), "green"));
    node_stop(p.node);
}

/* The second copy has a longer log than the directory that it replaces, but is older. */
static void a_copy_of_the_abandoned_history_is_detected(void **state)
{
    struct paths p = make_paths(state);
    char longer[100];
    snprintf(longer, sizeof(longer), "%s/longer", p.node->dir);
    start(&p);
    node_stop(p.node);
    copy(&p);
    start(&p);
    for (uint32_t i = 1; i < 9; i++)
        commit_group(p.node, "blue", i);
    node_stop(p.node);
    test_snapshot_tree(p.node->data_dir, longer);
    roll_back(&p);
    assert_int_equal(start(&p), 1);
    node_stop(p.node);
    test_snapshot_tree(longer, p.node->data_dir);
    assert_int_equal(start(&p), 1);
    assert_int_not_equal(rolled_back_from(&p), 0);
    node_stop(p.node);
}

static void without_a_mark_the_time_since_the_last_write_is_in_doubt(void **state)
{
    struct paths p = make_paths(state);
    start(&p);
    node_stop(p.node);
    run("rm %s/quorate-*.mark", p.marks);
    assert_int_equal(start(&p), 1);
    assert_int_equal(rolled_back_from(&p), 0);
    assert_in_range(p.node->unknown_s, 1, 5);
    node_stop(p.node);
}

static void a_mark_from_another_boot_is_ignored(void **state)
{
    struct paths p = make_paths(state);
    static const uint8_t id[NODE_ID_LEN] = {1}, boot[CLOCK_BOOT_LEN] = {2}, other[CLOCK_BOOT_LEN] = {3};
    struct log_mark *mark;
    struct log_position marked;
    assert_ok(log_mark_open(&mark, p.marks, id, boot, &marked));
    assert_int_equal(marked.term, 0);
    log_mark_set(mark, (struct log_position){3, 70});
    log_mark_close(mark);
    assert_ok(log_mark_open(&mark, p.marks, id, boot, &marked));
    assert_int_equal(marked.term, 3);
    assert_int_equal(marked.index, 70);
    log_mark_close(mark);
    assert_ok(log_mark_open(&mark, p.marks, id, other, &marked));
    assert_int_equal(marked.term, 0);
    log_mark_close(mark);
}

static void a_symbolic_link_is_rejected_as_the_mark(void **state)
{
    struct paths p = make_paths(state);
    static const uint8_t id[NODE_ID_LEN] = {1}, boot[CLOCK_BOOT_LEN] = {2};
    struct log_mark *mark;
    struct log_position marked;
    run("ln -s /dev/null %s/quorate-01000000000000000000000000000000.mark", p.marks);
    assert_int_not_equal(log_mark_open(&mark, p.marks, id, boot, &marked), E_OK);
    assert_null(mark);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_restart_is_not_a_rollback, setup, teardown),
        cmocka_unit_test_setup_teardown(a_rollback_is_detected_once, setup, teardown),
        cmocka_unit_test_setup_teardown(a_copy_of_a_running_server_is_detected, setup, teardown),
        cmocka_unit_test_setup_teardown(a_copy_of_the_abandoned_history_is_detected, setup, teardown),
        cmocka_unit_test_setup_teardown(without_a_mark_the_time_since_the_last_write_is_in_doubt, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_mark_from_another_boot_is_ignored, setup, teardown),
        cmocka_unit_test_setup_teardown(a_symbolic_link_is_rejected_as_the_mark, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
