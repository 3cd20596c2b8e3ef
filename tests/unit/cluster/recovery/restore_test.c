/* A standalone server is backed up, loses its data and is restored. A failed restore leaves no files.
 *
 * node_start() runs the server until it is ready, and propose_group() proposes a group with an arbitrary
 * name and number (node/node_fixture.h). */
#include "cluster/cluster_admin.h"
#include "cluster/cluster_status.h"
#include "cluster/recovery/restore.h"

#include <dirent.h>
#include <errno.h>

#include "base/event.h"
#include "cluster/apply/ks_restore.h"
#include "cluster/certs/node_key.h"
#include "tests/unit/cluster/node/node_fixture.h"

struct backup_result {
    bool done;
    err_t err;
    uint64_t index;
    uint8_t *file;
    size_t len;
};

static void on_backup(void *context, err_t err, uint64_t index, uint8_t *file, size_t len)
{
    *(struct backup_result *)context = (struct backup_result){true, err, index, file, len};
}

static const char *backup_key_path(const struct node *node, char out[96])
{
    snprintf(out, 96, "%s.backup.key", node->dir);
    return out;
}

static void write_key(const struct node *node, const char *text, mode_t mode)
{
    char path[96];
    unlink(backup_key_path(node, path));
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL, mode);
    assert_true(fd >= 0);
    assert_int_equal(write(fd, text, strlen(text)), (ssize_t)strlen(text));
    close(fd);
}

static struct backup_result take_backup(struct node *node)
{
    struct backup_result backup = {0};
    char path[96];
    assert_ok(cluster_backup(node->cluster, backup_key_path(node, path), on_backup, &backup));
    run_until(node, &backup.done);
    return backup;
}

static struct secret key_of(const char *text)
{
    struct secret key = {0};
    assert_ok(secret_set(&key, bytes_of_text(text)));
    return key;
}

static const char backup_key[] = "a backup key of a test";

/* The node key and the backup key are outside the data directory, which must be empty for a restore. */
static int setup_key(void **state)
{
    if (node_setup(state) != 0)
        return -1;
    struct node *node = *state;
    snprintf(node->key, sizeof(node->key), "%s.node.key", node->dir);
    write_key(node, backup_key, 0600);
    return 0;
}

static int teardown_key(void **state)
{
    struct node *node = *state;
    char path[96];
    unlink(backup_key_path(node, path));
    unlink(node->key);
    return node_teardown(state);
}

static void destroy_data(const struct node *node)
{
    test_remove_tree(node->dir);
    unlink(node->key);
}

static bool (*find_running)(const struct node_record *nodes, size_t count, struct endpoint *out);

static err_t restore(const struct node *node, struct bytes file, const char *key_text,
                     struct restore_report *report)
{
    struct restore_options options = {node->dir,   node->key,    &disk_real,   &rng_system,
                                      node->build, find_running, &clock_system};
    struct secret key = key_of(key_text);
    return cluster_restore(&options, file, &key, report);
}

static size_t count_entries(const char *dir)
{
    size_t count = 0;
    DIR *stream = opendir(dir);
    while (stream != NULL && readdir(stream) != NULL)
        count++;
    if (stream != NULL)
        closedir(stream);
    return count > 2 ? count - 2 : 0; /* Do not count "." and "..". */
}

static void a_restore_creates_a_new_cluster_with_the_saved_state(void **state)
{
    struct node *node = *state;
    struct outcome outcome;
    struct restore_report report;
    uint8_t old_id[CLUSTER_ID_LEN], old_node[NODE_ID_LEN];
    node_start(node);
    propose_group(node, "blue", 3333, &outcome);
    run_until(node, &outcome.done);
    struct backup_result backup = take_backup(node);
    assert_ok(backup.err);
    memcpy(old_id, cluster_state(node->cluster)->cluster.cluster_id, sizeof(old_id));
    memcpy(old_node, cluster_node_id(node->cluster), sizeof(old_node));
    uint32_t old_epoch = cluster_state(node->cluster)->cluster.coop_epoch;
    propose_group(node, "unknown to it", 4444, &outcome);
    run_until(node, &outcome.done);
    node_stop(node);
    destroy_data(node);
    assert_ok(restore(node, (struct bytes){backup.file, backup.len}, backup_key, &report));
    assert_int_equal(report.head.index, backup.index);
    assert_int_equal(report.head.groups, 1);
    free(backup.file);
    for (int i = 0; i < 2; i++) { /* The second round checks a restart. */
        node_start(node);
        const struct ks_state *restored = cluster_state(node->cluster);
        assert_non_null(ks_state_group_by_name(restored, "blue"));
        assert_null(ks_state_group_by_name(restored, "unknown to it"));
        assert_true(ks_state_group_by_name(restored, "blue")->record.seq >= RESTORE_SEQ_JUMP);
        assert_memory_not_equal(restored->cluster.cluster_id, old_id, sizeof(old_id));
        assert_memory_equal(restored->cluster.cluster_id, report.cluster_id, sizeof(old_id));
        assert_memory_not_equal(cluster_node_id(node->cluster), old_node, sizeof(old_node));
        assert_true(cluster_is_primary(node->cluster));
        /* The restore skips epochs, and the first election of a primary adds one. */
        assert_int_equal(restored->cluster.coop_epoch, old_epoch + RESTORE_EPOCH_JUMP + 1);
        propose_group(node, i == 0 ? "green" : "red", 5555 + (uint32_t)i, &outcome);
        run_until(node, &outcome.done);
        assert_ok(outcome.result.err);
        node_stop(node);
    }
}

/* Time-based anti-replay needs cluster time to keep its offset from the wall clock, and never step back. */
static void cluster_time_continues_after_a_restore(void **state)
{
    struct node *node = *state;
    struct restore_report report;
    node_start(node);
    uint64_t before_ms = cluster_now_ms(node->cluster);
    struct backup_result backup = take_backup(node);
    node_stop(node);
    destroy_data(node);
    assert_ok(restore(node, (struct bytes){backup.file, backup.len}, backup_key, &report));
    free(backup.file);
    node_start(node);
    assert_true(cluster_now_ms(node->cluster) >= before_ms);
    assert_true(cluster_now_ms(node->cluster) < before_ms + 60000);
    node_stop(node);
}

/* Such a build would not understand all commands and rows. */
static void a_build_below_the_backups_level_restores_nothing(void **state)
{
    struct node *node = *state;
    struct restore_report report;
    struct level_build new_build = level_own;
    new_build.level++;
    node->build = &new_build;
    node_start(node);
    run_until_true(node, cluster_state(node->cluster)->level == new_build.level);
    struct backup_result backup = take_backup(node);
    node_stop(node);
    destroy_data(node);
    node->build = NULL;
    assert_err(restore(node, (struct bytes){backup.file, backup.len}, backup_key, &report), E_OLD_BUILD);
    assert_int_equal(count_entries(node->dir), 0);
    node->build = &new_build;
    assert_ok(restore(node, (struct bytes){backup.file, backup.len}, backup_key, &report));
    free(backup.file);
    node->build = NULL;
    uint64_t logged = event_count(EV_BUILD_TOO_OLD);
    assert_err(node_open(node), E_OLD_BUILD);
    node_close_loop(node);
    assert_int_equal(event_count(EV_BUILD_TOO_OLD), logged + 1);
    node->build = &new_build;
    node_start(node);
    assert_int_equal(cluster_state(node->cluster)->level, new_build.level);
    node_stop(node);
}

static void a_wrong_key_or_damaged_backup_leaves_no_files(void **state)
{
    struct node *node = *state;
    struct restore_report report;
    node_start(node);
    struct backup_result backup = take_backup(node);
    node_stop(node);
    destroy_data(node);
    assert_int_equal(mkdir(node->dir, 0700), 0);
    assert_err(restore(node, (struct bytes){backup.file, backup.len}, "another backup key", &report), E_AUTH);
    assert_err(restore(node, (struct bytes){backup.file, backup.len - 1}, backup_key, &report), E_TRUNCATED);
    backup.file[backup.len / 2] ^= 1;
    assert_err(restore(node, (struct bytes){backup.file, backup.len}, backup_key, &report), E_CORRUPT);
    backup.file[backup.len / 2] ^= 1;
    assert_int_equal(count_entries(node->dir), 0);
    assert_int_not_equal(access(node->key, F_OK), 0);
    free(backup.file);
}

static bool report_running_server(const struct node_record *nodes, size_t count, struct endpoint *out)
{
    (void)nodes;
    (void)count;
    return endpoint_parse(out, "10.1.12.2:8481", 0) == E_OK;
}

/* Otherwise two clusters would send different keys to the same members. */
static void a_restore_is_refused_while_an_old_server_runs(void **state)
{
    struct node *node = *state;
    struct restore_report report;
    node_start(node);
    struct backup_result backup = take_backup(node);
    node_stop(node);
    destroy_data(node);
    assert_int_equal(mkdir(node->dir, 0700), 0);
    find_running = report_running_server;
    assert_err(restore(node, (struct bytes){backup.file, backup.len}, backup_key, &report), E_STATE);
    assert_int_equal(report.running.port, 8481);
    find_running = NULL;
    assert_int_equal(count_entries(node->dir), 0);
    assert_ok(restore(node, (struct bytes){backup.file, backup.len}, backup_key, &report));
    free(backup.file);
}

static void a_directory_that_is_not_empty_is_left_unchanged(void **state)
{
    struct node *node = *state;
    struct restore_report report;
    uint8_t id[NODE_ID_LEN];
    node_start(node);
    struct backup_result backup = take_backup(node);
    node_stop(node);
    size_t before = count_entries(node->dir);
    assert_err(restore(node, (struct bytes){backup.file, backup.len}, backup_key, &report), E_EXISTS);
    assert_int_equal(count_entries(node->dir), before);
    assert_ok(node_id_open(node->dir, &disk_real, &rng_system, false, id));
    free(backup.file);
}

/* A disk that becomes full after a given number of writes. */
struct failing_disk {
    unsigned writes_left;
};

static ssize_t failing_write(void *context, int fd, const void *data, size_t len, off_t at)
{
    struct failing_disk *failing_disk = context;
    if (failing_disk->writes_left-- == 0) {
        failing_disk->writes_left = 0;
        errno = ENOSPC;
        return -1;
    }
    return pwrite(fd, data, len, at);
}

static int working_sync(void *context, int fd)
{
    (void)context;
    return fdatasync(fd);
}

/* The disk fills at each write in turn, until the restore succeeds. */
static void a_full_disk_leaves_nothing_behind(void **state)
{
    struct node *node = *state;
    struct restore_report report;
    struct failing_disk failing_disk;
    struct disk disk = {failing_write, working_sync, &failing_disk, NULL};
    struct restore_options options = {node->dir, node->key, &disk, &rng_system, NULL, NULL, &clock_system};
    struct secret key = key_of(backup_key);
    err_t err = E_FULL;
    unsigned writes = 0;
    node_start(node);
    struct backup_result backup = take_backup(node);
    node_stop(node);
    destroy_data(node);
    while (writes < 50) {
        failing_disk.writes_left = writes;
        err = cluster_restore(&options, (struct bytes){backup.file, backup.len}, &key, &report);
        if (err == E_OK)
            break;
        assert_err(err, E_FULL);
        assert_int_equal(count_entries(node->dir), 0);
        writes++;
    }
    assert_ok(err);
    assert_true(writes > 3);
    free(backup.file);
    node_start(node);
    node_stop(node);
}

static void the_backup_key_must_exist_and_be_long_enough_and_private(void **state)
{
    struct node *node = *state;
    char path[96];
    struct backup_result backup;
    node_start(node);
    assert_err(cluster_backup(node->cluster, "", on_backup, &backup), E_MISSING);
    write_key(node, "too short\n", 0600);
    assert_err(take_backup(node).err, E_BAD_LENGTH);
    write_key(node, backup_key, 0644);
    assert_err(take_backup(node).err, E_PERMISSION);
    unlink(backup_key_path(node, path));
    assert_err(take_backup(node).err, E_NOT_FOUND);
    node_stop(node);
}

static void backups_do_not_overlap_and_a_stop_waits_for_them(void **state)
{
    struct node *node = *state;
    struct backup_result first = {0}, second = {0};
    char path[96];
    node_start(node);
    assert_ok(cluster_backup(node->cluster, backup_key_path(node, path), on_backup, &first));
    assert_err(cluster_backup(node->cluster, backup_key_path(node, path), on_backup, &second), E_AGAIN);
    node_stop(node);
    assert_true(first.done);
    assert_ok(first.err);
    assert_false(second.done);
    free(first.file);
}

#define RESTORE_TEST(test) cmocka_unit_test_setup_teardown(test, setup_key, teardown_key)

int main(void)
{
    const struct CMUnitTest tests[] = {
        RESTORE_TEST(a_restore_creates_a_new_cluster_with_the_saved_state),
        RESTORE_TEST(cluster_time_continues_after_a_restore),
        RESTORE_TEST(a_build_below_the_backups_level_restores_nothing),
        RESTORE_TEST(a_wrong_key_or_damaged_backup_leaves_no_files),
        RESTORE_TEST(a_restore_is_refused_while_an_old_server_runs),
        RESTORE_TEST(a_directory_that_is_not_empty_is_left_unchanged),
        RESTORE_TEST(a_full_disk_leaves_nothing_behind),
        RESTORE_TEST(the_backup_key_must_exist_and_be_long_enough_and_private),
        RESTORE_TEST(backups_do_not_overlap_and_a_stop_waits_for_them),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
