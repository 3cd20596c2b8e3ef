/* A standalone server: commits, restarts, snapshots, and missing, damaged or failing storage.
 *
 * The store is the database of applied state. The data key encrypts its secrets, and the node key encrypts
 * the data key.
 *
 * node_start() runs the server until it is ready, and propose_group() proposes a group with an arbitrary
 * name and number (node/node_fixture.h). node->applied counts the commands applied since the start, except
 * level changes. */
#include "cluster/cluster.h"

#include <dirent.h>
#include <errno.h>
#include <poll.h>
#include <stdatomic.h>

#include "base/event.h"
#include "cluster/cluster_status.h"
#include "tests/unit/cluster/node/node_fixture.h"

static void a_new_cluster_initialises_itself_and_elects_its_only_server(void **state)
{
    struct node *node = *state;
    node_start(node);
    const struct ks_state *replicated = cluster_state(node->cluster);
    assert_true(replicated->initialised);
    assert_int_equal(replicated->cluster.coop_epoch, 1);
    assert_memory_equal(replicated->cluster.primary_id, cluster_node_id(node->cluster), NODE_ID_LEN);
    assert_true(cluster_is_primary(node->cluster));
    assert_int_equal(node->applied, 2); /* CMD_CLUSTER_INIT and CMD_ELECT */
    node_stop(node);
}

static void committed_commands_survive_a_restart(void **state)
{
    struct node *node = *state;
    struct outcome outcome;
    uint8_t before[32], after[32];
    node_start(node);
    propose_group(node, "blue", 3333, &outcome);
    run_until(node, &outcome.done);
    assert_ok(outcome.result.err);
    assert_int_equal(outcome.result.group_id, 1);
    assert_ok(ks_state_hash(cluster_state(node->cluster), before));
    node_stop(node);
    node_start(node);
    assert_non_null(ks_state_group_by_name(cluster_state(node->cluster), "blue"));
    assert_ok(ks_state_hash(cluster_state(node->cluster), after));
    assert_memory_equal(before, after, sizeof(before));
    assert_int_equal(node->applied, 0);
    node_stop(node);
}

/* Proposes count commands, each of which adds a different pre-shared key. */
static void propose_many(struct node *node, unsigned first, unsigned count, struct outcome *outcomes)
{
    for (unsigned i = 0; i < count; i++) {
        struct command command = {.type = CMD_PSK_SET, .time_ms = cluster_now_ms(node->cluster)};
        command.u.psk_set.psk.peer =
            (struct prefix){addr_v4(10, (uint8_t)((first + i) >> 8), (uint8_t)(first + i), 0), 24};
        /* These 40 bytes stand in for an encrypted key. */
        command.u.psk_set.psk.psk = (struct wrapped){40, {1}};
        outcomes[i] = (struct outcome){0};
        assert_ok(cluster_propose(node->cluster, &command, on_outcome, &outcomes[i]));
    }
}

static void commit_many(struct node *node, unsigned first, unsigned count)
{
    struct outcome *outcomes = calloc(count, sizeof(*outcomes));
    propose_many(node, first, count, outcomes);
    for (unsigned i = 0; i < count; i++) {
        run_until(node, &outcomes[i].done);
        assert_ok(outcomes[i].result.err);
    }
    free(outcomes);
}

static void proposals_of_one_loop_iteration_share_a_log_entry(void **state)
{
    struct node *node = *state;
    struct cluster_status before, after;
    node_start(node);
    cluster_status(node->cluster, &before);
    commit_many(node, 0, BATCH_MAX);
    cluster_status(node->cluster, &after);
    assert_int_equal(after.last_index, before.last_index + 1);
    assert_int_equal(after.applied_index, after.last_index);
    assert_string_equal(after.role, "leader");
    assert_int_equal(after.voters, 1);
    node_stop(node);
}

static void a_full_proposal_queue_rejects_further_commands(void **state)
{
    struct node *node = *state;
    node_start(node);
    struct outcome *outcomes = calloc(PROPOSAL_MAX, sizeof(*outcomes));
    propose_many(node, 0, PROPOSAL_MAX, outcomes);
    struct command command = {.type = CMD_ELECT};
    assert_err(cluster_propose(node->cluster, &command, on_outcome, outcomes), E_FULL);
    run_until(node, &outcomes[PROPOSAL_MAX - 1].done);
    commit_many(node, 1000, 3);
    free(outcomes);
    node_stop(node);
}

static void nothing_is_accepted_before_the_cluster_is_ready(void **state)
{
    struct node *node = *state;
    struct command command = {.type = CMD_ELECT};
    assert_ok(node_open(node));
    assert_err(cluster_propose(node->cluster, &command, NULL, NULL), E_STATE);
    assert_ok(cluster_start(node->cluster));
    assert_err(cluster_propose(node->cluster, &command, NULL, NULL), E_STATE);
    run_until(node, &node->ready);
    node_stop(node);
}

static void a_command_proposed_before_a_stop_is_still_committed(void **state)
{
    struct node *node = *state;
    struct outcome outcome;
    node_start(node);
    propose_group(node, "blue", 1, &outcome);
    cluster_stop(node->cluster, on_stopped, node);
    assert_false(cluster_ready(node->cluster));
    run_until(node, &node->stopped);
    assert_true(outcome.done);
    assert_ok(outcome.result.err);
    cluster_free(node->cluster);
    node_close_loop(node);
    node_start(node);
    assert_non_null(ks_state_group_by_name(cluster_state(node->cluster), "blue"));
    node_stop(node);
}

static unsigned count_log_files(const struct node *node, const char *prefix)
{
    char path[128];
    unsigned count = 0;
    snprintf(path, sizeof(path), "%s/wal", node->dir);
    DIR *dir = opendir(path);
    assert_non_null(dir);
    /* NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker): the assertion ends the test. */
    for (struct dirent *entry; (entry = readdir(dir)) != NULL;)
        count += strncmp(entry->d_name, prefix, strlen(prefix)) == 0;
    closedir(dir);
    return count;
}

/* A disk on which the first write or the sync of a snapshot lasts until the test releases it. */
struct stall {
    bool stalls_sync; /* If false, the write stalls instead. */
    atomic_bool reached, released;
};

static void stall_snapshot(struct stall *stall, int fd)
{
    char link[40], name[256] = "";
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    if (readlink(link, name, sizeof(name) - 1) < 0 || strstr(name, "/snapshot-") == NULL)
        return;
    stall->reached = true;
    while (!stall->released)
        poll(NULL, 0, 5);
}

static ssize_t stalling_write(void *context, int fd, const void *data, size_t len, off_t at)
{
    struct stall *stall = context;
    if (!stall->stalls_sync)
        stall_snapshot(stall, fd);
    return pwrite(fd, data, len, at);
}

static int stalling_sync(void *context, int fd)
{
    stall_snapshot(context, fd);
    return 0;
}

static off_t store_file_len(const struct node *node)
{
    char path[128];
    struct stat st;
    snprintf(path, sizeof(path), "%s/store/data.mdb", node->dir);
    assert_int_equal(stat(path, &st), 0);
    return st.st_size;
}

/* If the snapshot kept its LMDB read transaction open, every commit would add several pages to the store. */
static void a_stalled_snapshot_does_not_grow_the_store(void **state)
{
    enum { COMMITS = 200 };
    struct node *node = *state;
    node->snapshot_entries = 20;
    for (int stalls_sync = 0; stalls_sync < 2; stalls_sync++) {
        struct stall stall = {.stalls_sync = stalls_sync};
        const struct disk disk = {.pwrite = stalling_write, .sync = stalling_sync, .context = &stall};
        node->disk = &disk;
        node_start(node);
        while (!stall.reached)
            commit_many(node, 0, 1);
        off_t before = store_file_len(node);
        for (unsigned i = 0; i < COMMITS; i++)
            commit_many(node, 0, 1);
        off_t growth = store_file_len(node) - before;
        stall.released = true;
        node_stop(node);
        assert_in_range(growth, 0, COMMITS * sysconf(_SC_PAGESIZE));
    }
}

static void snapshots_compact_the_log_and_restore_the_state(void **state)
{
    struct node *node = *state;
    struct cluster_status status;
    uint8_t before[32], after[32];
    node->snapshot_entries = 100;
    node->segment_len = 32ULL * 1024;
    node_start(node);
    for (unsigned i = 0; i < 1500; i++)
        commit_many(node, i, 1);
    cluster_status(node->cluster, &status);
    assert_true(status.snapshot_index > 1000);
    assert_true(status.wal_bytes < 20 * node->segment_len);
    assert_ok(ks_state_hash(cluster_state(node->cluster), before));
    node_stop(node);
    assert_true(count_log_files(node, "snapshot-") <= 2); /* The older one may remain until the next write. */
    assert_true(count_log_files(node, "wal-") < 20);
    node->snapshot_entries = 10000; /* No further snapshot is taken. */
    node_start(node);
    assert_int_equal(node->applied, 0);
    assert_ok(ks_state_hash(cluster_state(node->cluster), after));
    assert_memory_equal(before, after, sizeof(before));
    commit_many(node, 1500, 1); /* The last snapshot may contain all earlier commands. */
    assert_ok(ks_state_hash(cluster_state(node->cluster), before));
    node_stop(node);
    /* Without the store, the state is rebuilt from the snapshot and the rest of the log. */
    char path[128];
    snprintf(path, sizeof(path), "%s/store/data.mdb", node->dir);
    assert_int_equal(unlink(path), 0);
    node_start(node);
    /* Only the commands after the snapshot are replayed, not all 1500. */
    assert_true(node->applied > 0 && node->applied < 600);
    assert_ok(ks_state_hash(cluster_state(node->cluster), after));
    assert_memory_equal(before, after, sizeof(before));
    node_stop(node);
}

/* The file open-in-boot names the boot in which the store was opened. If it names an earlier boot, the
 * machine went down before the store was synced. */
static void a_store_left_open_in_another_boot_is_rebuilt(void **state)
{
    struct node *node = *state;
    uint8_t before[32], after[32];
    char path[128];
    node_start(node);
    commit_many(node, 0, 50);
    assert_ok(ks_state_hash(cluster_state(node->cluster), before));
    node_stop(node);
    snprintf(path, sizeof(path), "%s/store/open-in-boot", node->dir);
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    fputs("another", file);
    fclose(file);
    node_start(node);
    assert_ok(ks_state_hash(cluster_state(node->cluster), after));
    assert_memory_equal(before, after, sizeof(before));
    assert_int_equal(node->applied, 52); /* the 50 keys, CMD_CLUSTER_INIT and CMD_ELECT */
    node_stop(node);
}

/* Each file is removed in turn. The server must not recreate it and so take on a new identity. */
static void a_node_that_lost_a_file_does_not_start_as_a_new_one(void **state)
{
    struct node *node = *state;
    static const char *const files[] = {"node.id", "data.key", "node.key", "wal/raft.meta",
                                        "wal/wal-0000000000000000"};
    node_start(node);
    commit_many(node, 0, 3);
    node_stop(node);
    for (size_t i = 0; i < ARRAY_LEN(files); i++) {
        char path[128], aside[160];
        snprintf(path, sizeof(path), "%s/%s", node->dir, files[i]);
        snprintf(aside, sizeof(aside), "%s.aside", path);
        assert_int_equal(rename(path, aside), 0);
        err_t err = node_open(node);
        if (err == E_OK)
            fail_msg("it started without %s", files[i]);
        assert_int_equal(err, E_CORRUPT);
        node_close_loop(node);
        assert_int_equal(rename(aside, path), 0);
    }
    node_start(node);
    node_stop(node);
}

static void a_node_key_that_others_may_read_is_refused(void **state)
{
    struct node *node = *state;
    struct stat st;
    node_start(node);
    node_stop(node);
    assert_int_equal(stat(node->key, &st), 0);
    assert_int_equal(st.st_mode & 0777, 0600);
    assert_int_equal(chmod(node->key, 0640), 0);
    assert_err(node_open(node), E_PERMISSION);
    node_close_loop(node);
    assert_int_equal(chmod(node->key, 0400), 0);
    node_start(node);
    node_stop(node);
}

static void a_wrong_node_key_is_refused_and_logged(void **state)
{
    struct node *node = *state;
    node_start(node);
    node_stop(node);
    FILE *file = fopen(node->key, "w");
    assert_non_null(file);
    for (int i = 0; i < 32; i++)
        fputs("5a", file);
    fclose(file);
    uint64_t logged = event_count(EV_NODE_KEY_FAILED);
    assert_err(node_open(node), E_CORRUPT);
    assert_int_equal(event_count(EV_NODE_KEY_FAILED), logged + 1);
    node_close_loop(node);
}

static void the_data_key_is_not_stored_in_plaintext(void **state)
{
    struct node *node = *state;
    node_start(node);
    const struct wrap_key *wrap = cluster_wrap_key(node->cluster);
    assert_int_equal(wrap->key.len, KEYWRAP_KEY_LEN);
    static const char *const files[] = {"data.key", "node.key", "wal/wal-0000000000000000", "store/data.mdb"};
    for (size_t i = 0; i < ARRAY_LEN(files); i++) {
        char path[128];
        uint8_t *data;
        size_t len;
        snprintf(path, sizeof(path), "%s/%s", node->dir, files[i]);
        assert_ok(disk_read(path, 1 << 26, &data, &len));
        assert_null(memmem(data, len, wrap->key.data, wrap->key.len));
        free(data);
    }
    node_stop(node);
}

/* A disk on which all writes and syncs fail once a given number have succeeded. */
struct failing_disk {
    struct disk disk;
    long operations_left;
    int errnum;
};

static ssize_t failing_pwrite(void *context, int fd, const void *data, size_t len, off_t at)
{
    struct failing_disk *failing = context;
    if (__atomic_fetch_sub(&failing->operations_left, 1, __ATOMIC_SEQ_CST) > 0)
        return pwrite(fd, data, len, at);
    errno = failing->errnum;
    return -1;
}

static int failing_sync(void *context, int fd)
{
    struct failing_disk *failing = context;
    if (__atomic_fetch_sub(&failing->operations_left, 1, __ATOMIC_SEQ_CST) > 0)
        return fdatasync(fd);
    errno = failing->errnum;
    return -1;
}

/* Whichever write or sync fails, the server must stop. After a restart on a working disk, it must have every
 * command that it reported as committed. */
static void assert_survives_failure(struct node *node, long operations_left, int errnum, err_t expected)
{
    struct failing_disk failing = {
        .disk = {failing_pwrite, failing_sync, &failing, NULL}, .operations_left = 100000, .errnum = errnum};
    node->disk = &failing.disk;
    node->fatal = E_OK;
    node_start(node);
    __atomic_store_n(&failing.operations_left, operations_left, __ATOMIC_SEQ_CST);
    struct outcome outcomes[20];
    unsigned committed = 0;
    for (unsigned i = 0; i < ARRAY_LEN(outcomes) && node->fatal == E_OK; i++) {
        propose_many(node, i, 1, &outcomes[i]);
        run_until(node, &outcomes[i].done);
        assert_true(outcomes[i].result.err == E_OK || outcomes[i].result.err == E_CANCELED);
        committed += outcomes[i].result.err == E_OK;
    }
    assert_int_equal(node->fatal, expected);
    assert_false(cluster_ready(node->cluster));
    struct command command = {.type = CMD_ELECT};
    assert_err(cluster_propose(node->cluster, &command, NULL, NULL), E_STATE);
    node_stop(node);
    node->disk = NULL;
    node_start(node);
    assert_true(cluster_state(node->cluster)->psks.count >= committed);
    node_stop(node);
}

static void a_failing_disk_stops_the_server_and_loses_nothing(void **state)
{
    struct node *node = *state;
    for (long operations_left = 0; operations_left < 6; operations_left++)
        assert_survives_failure(node, operations_left, operations_left % 2 ? EIO : ENOSPC,
                                operations_left % 2 ? E_IO : E_FULL);
}

static void a_first_start_that_failed_midway_can_be_repeated(void **state)
{
    struct node *node = *state;
    for (long operations_left = 0; operations_left < 30; operations_left++) {
        struct failing_disk failing = {.disk = {failing_pwrite, failing_sync, &failing, NULL},
                                       .operations_left = operations_left,
                                       .errnum = ENOSPC};
        node->disk = &failing.disk;
        err_t err = node_open(node);
        if (err == E_OK) {
            cluster_free(node->cluster);
            node_close_loop(node);
            assert_true(operations_left > 3); /* Each attempt keeps the files of the earlier ones. */
            break;
        }
        assert_err(err, E_FULL);
        node_close_loop(node);
    }
    node->disk = NULL;
    node_start(node);
    node_stop(node);
}

static void a_torn_last_log_entry_is_discarded_at_startup(void **state)
{
    struct node *node = *state;
    char path[128];
    uint8_t *data;
    size_t len;
    node_start(node);
    commit_many(node, 0, 3);
    commit_many(node, 3, 1);
    node_stop(node);
    snprintf(path, sizeof(path), "%s/wal/wal-0000000000000000", node->dir);
    assert_ok(disk_read(path, 1 << 26, &data, &len));
    size_t used = len;
    while (data[used - 1] == 0)
        used--;
    free(data);
    int fd = open(path, O_WRONLY);
    assert_true(fd >= 0);
    assert_int_equal(pwrite(fd, "\0\0\0", 3, (off_t)used - 3), 3);
    close(fd);
    node_start(node);
    /* The store already had that entry, but the log is authoritative, so the store was rebuilt. */
    assert_int_equal(cluster_state(node->cluster)->psks.count, 3);
    node_stop(node);
}

static ino_t inode_of(const struct node *node, const char *name)
{
    char path[160];
    struct stat st;
    snprintf(path, sizeof(path), "%s/wal/%s", node->dir, name);
    assert_int_equal(stat(path, &st), 0);
    return st.st_ino;
}

/* After a failed sync, data may exist only in the page cache. Rewriting it makes it durable. */
static void startup_rewrites_the_raft_metadata_and_the_log(void **state)
{
    struct node *node = *state;
    node_start(node);
    node_stop(node);
    ino_t meta = inode_of(node, "raft.meta"), log = inode_of(node, "wal-0000000000000000");
    node_start(node);
    assert_int_not_equal(inode_of(node, "raft.meta"), meta);
    assert_int_not_equal(inode_of(node, "wal-0000000000000000"), log);
    node_stop(node);
}

static void cluster_time_does_not_follow_the_wall_clock_backwards(void **state)
{
    struct node *node = *state;
    struct outcome outcome;
    node_start(node);
    struct command command = {.type = CMD_GROUP_SET, .time_ms = cluster_now_ms(node->cluster) + 3600000};
    command.u.group_set.config = (struct group_config[]){group_named("blue", 1)};
    outcome = (struct outcome){0};
    assert_ok(cluster_propose(node->cluster, &command, on_outcome, &outcome));
    run_until(node, &outcome.done);
    assert_true(cluster_now_ms(node->cluster) >= command.time_ms);
    node_stop(node);
    node_start(node); /* The wall clock is now an hour behind the committed time. */
    uint64_t first = cluster_now_ms(node->cluster);
    assert_true(first >= command.time_ms);
    uint64_t start_ms = clock_mono_ms(&clock_system);
    while (clock_mono_ms(&clock_system) < start_ms + 5)
        uv_run(&node->loop, UV_RUN_NOWAIT);
    assert_true(cluster_now_ms(node->cluster) > first); /* The clock keeps running. */
    node_stop(node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        NODE_TEST(a_new_cluster_initialises_itself_and_elects_its_only_server),
        NODE_TEST(committed_commands_survive_a_restart),
        NODE_TEST(proposals_of_one_loop_iteration_share_a_log_entry),
        NODE_TEST(a_full_proposal_queue_rejects_further_commands),
        NODE_TEST(nothing_is_accepted_before_the_cluster_is_ready),
        NODE_TEST(a_command_proposed_before_a_stop_is_still_committed),
        NODE_TEST(a_stalled_snapshot_does_not_grow_the_store),
        NODE_TEST(snapshots_compact_the_log_and_restore_the_state),
        NODE_TEST(a_store_left_open_in_another_boot_is_rebuilt),
        NODE_TEST(a_node_that_lost_a_file_does_not_start_as_a_new_one),
        NODE_TEST(a_node_key_that_others_may_read_is_refused),
        NODE_TEST(a_wrong_node_key_is_refused_and_logged),
        NODE_TEST(the_data_key_is_not_stored_in_plaintext),
        NODE_TEST(a_failing_disk_stops_the_server_and_loses_nothing),
        NODE_TEST(a_first_start_that_failed_midway_can_be_repeated),
        NODE_TEST(a_torn_last_log_entry_is_discarded_at_startup),
        NODE_TEST(startup_rewrites_the_raft_metadata_and_the_log),
        NODE_TEST(cluster_time_does_not_follow_the_wall_clock_backwards),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
