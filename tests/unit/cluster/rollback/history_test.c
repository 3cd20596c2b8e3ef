/* A single key server detects a rolled-back data directory before it becomes ready.
 *
 * The mark is a file outside the data directory that records how far the log has advanced.
 *
 * node_start() runs the server until it is ready, and propose_group() proposes a group with an arbitrary
 * name and number (node/node_fixture.h). */
#include <stdarg.h>
#include <sys/stat.h>

#include "cluster/rollback/rollback.h"
#include "tests/unit/cluster/node/node_fixture.h"

struct paths {
    struct node *node;
    char marks[80], copy[80];
};

static void __attribute__((format(printf, 1, 2))) run_shell(const char *format, ...)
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
    struct paths paths = {.node = *state};
    snprintf(paths.marks, sizeof(paths.marks), "%s/marks", paths.node->dir);
    snprintf(paths.copy, sizeof(paths.copy), "%s/copy", paths.node->dir);
    snprintf(data, sizeof(data), "%s/data", paths.node->dir);
    assert_int_equal(mkdir(paths.marks, 0700), 0);
    paths.node->data_dir = data;
    return paths;
}

static void save_copy(const struct paths *paths)
{
    test_snapshot_tree(paths->node->data_dir, paths->copy);
}

static void roll_back(const struct paths *paths)
{
    test_snapshot_tree(paths->copy, paths->node->data_dir);
}

static void commit_group(struct node *node, const char *name, uint32_t number)
{
    struct outcome outcome;
    propose_group(node, name, number, &outcome);
    run_until(node, &outcome.done);
    assert_ok(outcome.result.err);
}

/* Returns the number of ROLLBACK_SUSPECTED commands applied before the server became ready. */
static unsigned start_server(const struct paths *paths)
{
    paths->node->mark_dir = paths->marks;
    paths->node->rollbacks_suspected = 0;
    node_start(paths->node);
    return paths->node->rollbacks_suspected;
}

static uint64_t rolled_back_from(const struct paths *paths)
{
    struct cluster_status status;
    cluster_status(paths->node->cluster, &status);
    return status.rolled_back_from;
}

static void a_restart_is_not_a_rollback(void **state)
{
    struct paths paths = make_paths(state);
    assert_int_equal(start_server(&paths), 0);
    commit_group(paths.node, "blue", 1);
    node_stop(paths.node);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(start_server(&paths), 0);
        assert_int_equal(rolled_back_from(&paths), 0);
        node_stop(paths.node);
    }
}

static void a_rollback_is_detected_once(void **state)
{
    struct paths paths = make_paths(state);
    start_server(&paths);
    node_stop(paths.node);
    save_copy(&paths);
    start_server(&paths);
    commit_group(paths.node, "blue", 1);
    node_stop(paths.node);
    roll_back(&paths);
    assert_int_equal(start_server(&paths), 1);
    assert_int_not_equal(rolled_back_from(&paths), 0);
    assert_null(ks_state_group_by_name(cluster_state(paths.node->cluster), "blue"));
    node_stop(paths.node);
    assert_int_equal(start_server(&paths), 0);
    assert_int_equal(rolled_back_from(&paths), 0);
    node_stop(paths.node);
}

/* In a machine snapshot the store was open, so it is rebuilt and only the log shows the history. */
static void a_copy_of_a_running_server_is_detected(void **state)
{
    struct paths paths = make_paths(state);
    start_server(&paths);
    commit_group(paths.node, "green", 2);
    save_copy(&paths);
    run_shell("echo another boot > %s/store/open-in-boot", paths.copy);
    commit_group(paths.node, "blue", 1);
    node_stop(paths.node);
    roll_back(&paths);
    assert_int_equal(start_server(&paths), 1);
    assert_int_not_equal(rolled_back_from(&paths), 0);
    assert_non_null(ks_state_group_by_name(cluster_state(paths.node->cluster), "green"));
    node_stop(paths.node);
}

/* The second copy has a longer log than the directory that it replaces, but is older. */
static void a_copy_of_the_abandoned_history_is_detected(void **state)
{
    struct paths paths = make_paths(state);
    char longer_copy[100];
    snprintf(longer_copy, sizeof(longer_copy), "%s/longer", paths.node->dir);
    start_server(&paths);
    node_stop(paths.node);
    save_copy(&paths);
    start_server(&paths);
    for (uint32_t i = 1; i < 9; i++)
        commit_group(paths.node, "blue", i);
    node_stop(paths.node);
    test_snapshot_tree(paths.node->data_dir, longer_copy);
    roll_back(&paths);
    assert_int_equal(start_server(&paths), 1);
    node_stop(paths.node);
    test_snapshot_tree(longer_copy, paths.node->data_dir);
    assert_int_equal(start_server(&paths), 1);
    assert_int_not_equal(rolled_back_from(&paths), 0);
    node_stop(paths.node);
}

static void without_a_mark_a_rollback_since_the_last_write_is_suspected(void **state)
{
    struct paths paths = make_paths(state);
    start_server(&paths);
    node_stop(paths.node);
    run_shell("rm %s/quorate-*.mark", paths.marks);
    assert_int_equal(start_server(&paths), 1);
    assert_int_equal(rolled_back_from(&paths), 0);
    /* The period of possibly lost history is only as long as the restart. */
    assert_in_range(paths.node->unknown_s, 1, 5);
    node_stop(paths.node);
}

static void a_mark_from_another_boot_is_ignored(void **state)
{
    struct paths paths = make_paths(state);
    static const uint8_t id[NODE_ID_LEN] = {1}, boot[CLOCK_BOOT_LEN] = {2}, other[CLOCK_BOOT_LEN] = {3};
    struct log_mark *mark;
    struct log_position marked;
    assert_ok(log_mark_open(&mark, paths.marks, id, boot, &marked));
    assert_int_equal(marked.term, 0);
    log_mark_set(mark, (struct log_position){3, 70, 0});
    log_mark_close(mark);
    assert_ok(log_mark_open(&mark, paths.marks, id, boot, &marked));
    assert_int_equal(marked.term, 3);
    assert_int_equal(marked.index, 70);
    log_mark_close(mark);
    assert_ok(log_mark_open(&mark, paths.marks, id, other, &marked));
    assert_int_equal(marked.term, 0);
    log_mark_close(mark);
}

static void a_symbolic_link_is_rejected_as_the_mark(void **state)
{
    struct paths paths = make_paths(state);
    static const uint8_t id[NODE_ID_LEN] = {1}, boot[CLOCK_BOOT_LEN] = {2};
    struct log_mark *mark;
    struct log_position marked;
    run_shell("ln -s /dev/null %s/quorate-01000000000000000000000000000000.mark", paths.marks);
    assert_int_not_equal(log_mark_open(&mark, paths.marks, id, boot, &marked), E_OK);
    assert_null(mark);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        NODE_TEST(a_restart_is_not_a_rollback),
        NODE_TEST(a_rollback_is_detected_once),
        NODE_TEST(a_copy_of_a_running_server_is_detected),
        NODE_TEST(a_copy_of_the_abandoned_history_is_detected),
        NODE_TEST(without_a_mark_a_rollback_since_the_last_write_is_suspected),
        NODE_TEST(a_mark_from_another_boot_is_ignored),
        NODE_TEST(a_symbolic_link_is_rejected_as_the_mark),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
