/* A lone key server whose data directory is a copy that is put back: what it does before it serves anybody. */
#include <stdarg.h>
#include <sys/stat.h>

#include "cluster/rollback/log_mark.h"
#include "tests/unit/cluster/node/node_fixture.h"

struct place {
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

/* The node's directory holds three: what is its data, its marks and a copy of the first. */
static struct place place_in(void **state)
{
    static char data[80];
    struct place p = {.node = *state};
    snprintf(p.marks, sizeof(p.marks), "%s/marks", p.node->dir);
    snprintf(p.copy, sizeof(p.copy), "%s/copy", p.node->dir);
    snprintf(data, sizeof(data), "%s/data", p.node->dir);
    assert_int_equal(mkdir(p.marks, 0700), 0);
    p.node->data_dir = data;
    return p;
}

static void copy(const struct place *p)
{
    test_snapshot_tree(p->node->data_dir, p->copy);
}

static void put_back(const struct place *p)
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

/* How many of PAST_DOUBTED are applied before it is ready. */
static unsigned start(const struct place *p)
{
    p->node->mark_dir = p->marks;
    p->node->doubted = 0;
    node_start(p->node);
    return p->node->doubted;
}

static uint64_t went_back(const struct place *p)
{
    struct cluster_status status;
    cluster_status(p->node->cluster, &status);
    return status.went_back_from;
}

static void nothing_is_doubted_after_a_restart(void **state)
{
    struct place p = place_in(state);
    assert_int_equal(start(&p), 0);
    commit_group(p.node, "blue", 1);
    node_stop(p.node);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(start(&p), 0);
        assert_int_equal(went_back(&p), 0);
        node_stop(p.node);
    }
}

static void a_copy_that_is_put_back_is_noticed_once(void **state)
{
    struct place p = place_in(state);
    start(&p);
    node_stop(p.node);
    copy(&p);
    start(&p);
    commit_group(p.node, "blue", 1);
    node_stop(p.node);
    put_back(&p);
    assert_int_equal(start(&p), 1);
    assert_int_not_equal(went_back(&p), 0);
    assert_null(ks_state_group_by_name(cluster_state(p.node->cluster), "blue"));
    node_stop(p.node);
    assert_int_equal(start(&p), 0);
    assert_int_equal(went_back(&p), 0);
    node_stop(p.node);
}

/* As a snapshot of the machine has it: the store was open, so it is made anew, and what was given out stands in the log alone. */
static void a_copy_of_a_running_server_is_noticed_too(void **state)
{
    struct place p = place_in(state);
    start(&p);
    commit_group(p.node, "green", 2);
    copy(&p);
    run("echo another boot > %s/store/open-in-boot", p.copy);
    commit_group(p.node, "blue", 1);
    node_stop(p.node);
    put_back(&p);
    assert_int_equal(start(&p), 1);
    assert_int_not_equal(went_back(&p), 0);
    assert_non_null(ks_state_group_by_name(cluster_state(p.node->cluster), "green"));
    node_stop(p.node);
}

/* The second copy has more entries than the server that it is put back at, and is older all the same. */
static void a_copy_of_what_was_forgotten_is_noticed_too(void **state)
{
    struct place p = place_in(state);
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
    put_back(&p);
    assert_int_equal(start(&p), 1);
    node_stop(p.node);
    test_snapshot_tree(longer, p.node->data_dir);
    assert_int_equal(start(&p), 1);
    assert_int_not_equal(went_back(&p), 0);
    node_stop(p.node);
}

static void without_a_mark_the_time_since_the_last_write_is_in_doubt(void **state)
{
    struct place p = place_in(state);
    start(&p);
    node_stop(p.node);
    run("rm %s/quorate-*.mark", p.marks);
    assert_int_equal(start(&p), 1);
    assert_int_equal(went_back(&p), 0);
    assert_in_range(p.node->unknown_s, 1, 5);
    node_stop(p.node);
}

static void a_mark_of_another_boot_is_none(void **state)
{
    struct place p = place_in(state);
    static const uint8_t id[NODE_ID_LEN] = {1}, boot[CLOCK_BOOT_LEN] = {2}, other[CLOCK_BOOT_LEN] = {3};
    struct log_mark *mark;
    struct log_place noted;
    assert_ok(log_mark_open(&mark, p.marks, id, boot, &noted));
    assert_int_equal(noted.term, 0);
    log_mark_note(mark, (struct log_place){3, 70});
    log_mark_close(mark);
    assert_ok(log_mark_open(&mark, p.marks, id, boot, &noted));
    assert_int_equal(noted.term, 3);
    assert_int_equal(noted.index, 70);
    log_mark_close(mark);
    assert_ok(log_mark_open(&mark, p.marks, id, other, &noted));
    assert_int_equal(noted.term, 0);
    log_mark_close(mark);
}

static void a_file_that_somebody_else_put_there_is_refused(void **state)
{
    struct place p = place_in(state);
    static const uint8_t id[NODE_ID_LEN] = {1}, boot[CLOCK_BOOT_LEN] = {2};
    struct log_mark *mark;
    struct log_place noted;
    run("ln -s /dev/null %s/quorate-01000000000000000000000000000000.mark", p.marks);
    assert_int_not_equal(log_mark_open(&mark, p.marks, id, boot, &noted), E_OK);
    assert_null(mark);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(nothing_is_doubted_after_a_restart, setup, teardown),
        cmocka_unit_test_setup_teardown(a_copy_that_is_put_back_is_noticed_once, setup, teardown),
        cmocka_unit_test_setup_teardown(a_copy_of_a_running_server_is_noticed_too, setup, teardown),
        cmocka_unit_test_setup_teardown(a_copy_of_what_was_forgotten_is_noticed_too, setup, teardown),
        cmocka_unit_test_setup_teardown(without_a_mark_the_time_since_the_last_write_is_in_doubt, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_mark_of_another_boot_is_none, setup, teardown),
        cmocka_unit_test_setup_teardown(a_file_that_somebody_else_put_there_is_refused, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
