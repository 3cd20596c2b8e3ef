/* The stored data of every release opens whole, and replaying a released log gives the released state.
 *
 * The data and all expected hashes were written by the code of each release (tests/vectors/README.md). A
 * failure means that this build cannot replace that release. Fix the build; do not record the data again. */
#include <glob.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/text/hex.h"
#include "cluster/apply/ks_apply.h"
#include "cluster/apply/ks_load.h"
#include "cluster/certs/node_key.h"
#include "cluster/join/fence.h"
#include "cluster/log/wal.h"
#include "cluster/raft/raft_node.h"
#include "cluster/recovery/recovery.h"
#include "cluster/state/ks_node.h"
#include "cluster/state/ks_psk.h"
#include "cluster/state/ks_signing.h"
#include "tests/vectors/archive.h"
#include "tests/vectors/cluster/released_rows.h"
#include "tests/vectors/recorder/rows_hash.h"

enum {
    PRINTED_LEN = 8, /* bytes of each hash in a checkpoint */
    HASH_TEXT_MAX = 2 * PRINTED_LEN + 1,
    CHECKPOINT_MAX = 2048,
};

struct state_hashes {
    char full[HASH_TEXT_MAX], compared[HASH_TEXT_MAX];
};

/* The release's state after a log entry. The state that it loaded from its rows normally equals the applied
 * one. After ROLLBACK_SUSPECTED has skipped sequence numbers, however, it lacks each group's last rekey. */
struct checkpoint {
    uint64_t index;
    char result[32]; /* of the last command */
    char rows[HASH_TEXT_MAX];
    struct state_hashes applied, loaded;
};

struct release {
    const char *commit;
    uint32_t level;
};

static struct checkpoint checkpoints[CHECKPOINT_MAX];
static size_t checkpoint_count;
static const uint64_t map_seed[2] = {1, 2};

static int setup(void **state)
{
    const struct release *release = *state;
    return archive_enter(release->commit);
}

/* Returns the last one. */
static const struct checkpoint *read_checkpoints(const char *path)
{
    FILE *file = fopen(path, "r");
    char index[24];
    assert_non_null(file);
    for (checkpoint_count = 0; checkpoint_count < CHECKPOINT_MAX; checkpoint_count++) {
        struct checkpoint *c = &checkpoints[checkpoint_count];
        if (fscanf(file, "%23s %31s %16s %16s %16s %16s %16s", index, c->result, c->rows, c->applied.full,
                   c->applied.compared, c->loaded.full, c->loaded.compared) != 7)
            break;
        c->index = strtoull(index, NULL, 10);
    }
    assert_true(feof(file) && checkpoint_count > 0);
    fclose(file);
    return &checkpoints[checkpoint_count - 1];
}

static void assert_hash(const struct checkpoint *at, const char *what, const uint8_t *hash,
                        const char *expected)
{
    char text[HASH_TEXT_MAX];
    hex_text(text, hash, PRINTED_LEN);
    if (!is_text(text, expected))
        fail_msg("after log entry %llu, %s is %s; the release had %s", (unsigned long long)at->index, what,
                 text, expected);
}

static void assert_state(const struct ks_state *state, const struct checkpoint *at,
                         const struct state_hashes *expected)
{
    uint8_t hash[SHA256_DIGEST_LENGTH];
    assert_ok(ks_state_hash(state, hash));
    assert_hash(at, "the state hash", hash, expected->full);
    assert_ok(ks_state_digest(state, hash));
    assert_hash(at, "the hash that servers compare", hash, expected->compared);
}

/* The store has the release's rows, each of them round-trips, and together they load as the release's state. */
static void assert_store(struct store_txn *txn, const struct checkpoint *at)
{
    static struct ks_state loaded;
    uint8_t hash[ROWS_HASH_LEN];
    assert_ok(rows_hash(txn, hash));
    assert_hash(at, "the hash of all rows", hash, at->rows);
    recode_rows(txn);
    ks_state_init(&loaded, map_seed);
    assert_ok(ks_load_state(&loaded, txn));
    assert_state(&loaded, at, &at->loaded);
    ks_state_close(&loaded);
}

static struct store *open_empty_store(void)
{
    struct store *store;
    bool rebuilt;
    assert_ok(disk_make_dir("empty"));
    assert_ok(store_open(&store, "empty", &rebuilt));
    return store;
}

/* ---- the log, entry by entry ---- */

struct replay {
    struct ks_state state;
    struct store *store;
    size_t checked; /* checkpoints */
    err_t result;   /* of the last command */
};

/* The parts of a policy change are commands too. The history marks the parts that have other content. */
static void recode_staged_commands(const struct cmd_policy_part *part)
{
    static const uint8_t marker[] = {0xee, 0xee};
    static struct command command;
    struct reader r = reader_over(part->blob);
    while (memcmp(part->change_id, marker, sizeof(marker)) != 0 && reader_left(&r) > 0) {
        recode_command(&r, &command);
        coverage.commands[command.type] |= command.type == CMD_SIGNING_KIND; /* It is accepted only here. */
        COVER(5, command.type == CMD_AUDIT);
        command_close(&command);
    }
}

/* has origin u8 | node ID and request number, if forwarded | command */
static void apply_command(struct replay *replay, struct store_txn *txn, struct reader *r)
{
    static struct command command;
    struct apply_result result = {.err = E_REPLAY};
    bool is_new = true;
    if (read_u8(r) == 1) {
        struct bytes origin = read_bytes(r, NODE_ID_LEN);
        is_new = ks_node_accept_request(&replay->state, txn, origin.data, read_u64(r));
    }
    recode_command(r, &command);
    if (is_new)
        assert_ok(ks_apply_command(&replay->state, &command, txn, &result, NULL, NULL));
    if (command.type == CMD_POLICY_PART)
        recode_staged_commands(&command.u.policy_part);
    coverage.commands[command.type] |= result.err == E_OK;
    cover_result(&command, &result);
    replay->result = result.err;
    command_close(&command);
}

/* version u8 | 0 u8 | count u16 | length u32 | commands | padding */
static void apply_batch(struct replay *replay, struct store_txn *txn, struct bytes batch)
{
    struct reader r = reader_over(batch);
    assert_int_equal(read_u16(&r), 0x0200);
    uint16_t count = read_u16(&r);
    struct reader commands = reader_over(read_bytes(&r, read_u32(&r)));
    for (uint16_t i = 0; i < count; i++)
        apply_command(replay, txn, &commands);
    assert_ok(reader_end(&commands));
}

static err_t on_entry(void *context, const struct wal_entry *entry)
{
    struct replay *replay = context;
    struct store_txn *txn;
    assert_ok(store_begin_write(replay->store, &txn));
    if (entry->type == ENTRY_COMMAND)
        apply_batch(replay, txn, entry->data);
    store_set_applied(txn, entry->index, entry->term);
    if (replay->checked < checkpoint_count && checkpoints[replay->checked].index == entry->index) {
        const struct checkpoint *at = &checkpoints[replay->checked++];
        if (!is_text(err_name(replay->result), at->result))
            fail_msg("log entry %llu gives %s; the release had %s", (unsigned long long)at->index,
                     err_name(replay->result), at->result);
        assert_state(&replay->state, at, &at->applied);
        assert_store(txn, at);
    }
    return store_commit(txn);
}

static err_t on_gap(void *context, uint64_t index)
{
    (void)context;
    (void)index;
    return E_UNEXPECTED;
}

static void every_log_entry_has_the_released_effect(void **state)
{
    const struct release *release = *state;
    static struct replay replay;
    uint8_t node_id[NODE_ID_LEN];
    struct wal_options options = {.dir = "data/wal", .disk = &disk_real, .node_id = node_id};
    struct wal_report report;
    struct wal *wal;
    memset(&coverage, 0, sizeof(coverage));
    read_checkpoints("data.checkpoints");
    replay.checked = 0;
    ks_state_init(&replay.state, map_seed);
    replay.store = open_empty_store();
    assert_ok(node_id_open("data", &disk_real, &rng_system, false, node_id));

    assert_ok(wal_open(&wal, &options, &(struct wal_reader){&replay, on_entry, on_gap, on_gap}, &report));

    assert_int_equal(replay.checked, checkpoint_count);
    assert_int_equal(replay.state.level, release->level);
    assert_true(release->level < 6 || replay.state.policy.expired_withdrawal != 0);
    assert_covered(release->level);
    wal_close(wal);
    store_close(replay.store);
    ks_state_close(&replay.state);
}

/* ---- whole data directories ---- */

/* Opens a directory as a starting server does, and applies the rest of its log. */
static const struct ks_state *open_directory(const char *dir, struct recovery **out)
{
    static struct restore_options options = {
        .node_key_file = "node.key", .disk = &disk_real, .rng = &rng_system, .clock = &clock_system};
    struct recovery_summary summary;
    options.data_dir = dir;
    assert_ok(recovery_open(out, &options, &summary));
    return summary.state;
}

static void assert_directory(const char *dir, const struct checkpoint *at)
{
    struct recovery *recovery;
    assert_state(open_directory(dir, &recovery), at, &at->applied);
    recovery_free(recovery);
}

/* A server would silently rebuild a store that it cannot read, so this opens it directly. */
static void assert_store_files(const char *dir, const struct checkpoint *at, bool has_fence)
{
    static struct fence_record fence;
    struct store *store;
    struct store_txn *txn;
    bool rebuilt;
    if (sizeof(size_t) != 8 || __BYTE_ORDER__ != __ORDER_LITTLE_ENDIAN__)
        return; /* LMDB files are specific to the architecture that wrote them. */
    assert_ok(store_open(&store, dir, &rebuilt));
    assert_false(rebuilt);
    assert_ok(store_begin_read(store, &txn));
    assert_store(txn, at);
    assert_err(fence_record_get(txn, 0, &fence), has_fence ? E_OK : E_NOT_FOUND);
    store_abort(txn);
    assert_ok(store_was_read(store));
    store_close(store);
}

static void the_state_is_recovered_from_store_snapshot_or_log(void **state)
{
    const struct checkpoint *last = read_checkpoints("data.checkpoints");
    glob_t snapshots;
    (void)state;
    assert_store_files("data/store", last, false);
    assert_directory("data", last);

    assert_int_equal(test_remove_tree("data/store"), 0);
    assert_directory("data", last);

    assert_int_equal(test_remove_tree("data/store"), 0);
    assert_int_equal(glob("data/wal/snapshot-*", 0, NULL, &snapshots), 0);
    for (size_t i = 0; i < snapshots.gl_pathc; i++)
        assert_int_equal(unlink(snapshots.gl_pathv[i]), 0);
    globfree(&snapshots);
    assert_directory("data", last);
}

static void a_directory_that_the_release_restored_opens(void **state)
{
    const struct release *release = *state;
    const struct checkpoint *restored = read_checkpoints("restored.checkpoints");
    assert_store_files("restored/store", restored, release->level >= 3);
    assert_int_equal(test_remove_tree("restored/store"), 0);
    assert_directory("restored", restored);
}

/* ---- backups ---- */

static void open_data_key(const char *dir, struct wrap_key *out)
{
    uint8_t node_id[NODE_ID_LEN];
    struct secret node_key;
    assert_ok(node_id_open(dir, &disk_real, &rng_system, false, node_id));
    assert_ok(node_key_open("node.key", &disk_real, &rng_system, false, &node_key));
    assert_ok(data_key_open(dir, &disk_real, &rng_system, node_id, &node_key, false, out));
}

/* A cluster's state, and the key that decrypts its secrets. */
struct keyed_state {
    const struct ks_state *state;
    struct wrap_key key;
};

static void assert_same_secrets(const struct keyed_state *old, const struct keyed_state *new)
{
    static uint8_t old_key[SIGN_PRIVATE_MAX], new_key[SIGN_PRIVATE_MAX];
    size_t old_len, new_len;
    struct secret psk;
    struct addr peer = addr_v4(10, 2, 0, 1);
    assert_ok(ks_signing_open(old->state, &old->key, 2, old_key, &old_len));
    assert_ok(ks_signing_open(new->state, &new->key, 2, new_key, &new_len));
    assert_true(bytes_equal((struct bytes){old_key, old_len}, (struct bytes){new_key, new_len}));
    assert_ok(ks_psk_open(new->state, &new->key, ks_psk_for_peer(new->state, &peer), &psk));
    assert_true(
        bytes_equal((struct bytes){psk.data, psk.len}, bytes_of_text("pre-shared key of a test vector")));
}

static void assert_same_content(const struct ks_state *old, const struct ks_state *new)
{
    assert_int_equal(new->level, old->level);
    assert_int_equal(new->psks.count, old->psks.count);
    assert_int_equal(new->barred.count, old->barred.count);
    assert_int_equal(new->branches.count, old->branches.count);
    assert_int_equal(new->anchor_count, old->anchor_count);
    assert_int_equal(new->group_count, old->group_count);
    for (size_t i = 0; i < old->group_count; i++) {
        const struct ks_group *before = old->groups[i], *after = new->groups[i];
        assert_true(group_config_equal(&after->record.config, &before->record.config));
        assert_int_equal(after->members.count, before->members.count);
        assert_int_equal(after->absent.count, before->absent.count);
        assert_memory_equal(after->record.kek.spi, before->record.kek.spi, KEK_SPI_LEN);
        assert_true(after->record.seq > before->record.seq);
    }
}

static void assert_dump(struct bytes dump, const struct checkpoint *at)
{
    struct store *store = open_empty_store();
    struct store_txn *txn;
    assert_ok(store_restore(store, dump));
    assert_ok(store_begin_read(store, &txn));
    assert_store(txn, at);
    store_abort(txn);
    store_close(store);
}

static void the_backup_restores(void **state)
{
    struct restore_options options = {.data_dir = "new",
                                      .node_key_file = "node.key",
                                      .disk = &disk_real,
                                      .rng = &rng_system,
                                      .clock = &clock_system};
    const struct checkpoint *last = read_checkpoints("data.checkpoints");
    struct restore_report report;
    struct recovery *old_directory, *new_directory;
    struct keyed_state old, new;
    struct secret key;
    struct backup_content dump;
    uint8_t *file, *plain;
    size_t file_len, plain_len;
    const struct release *release = *state;
    assert_ok(backup_key_open("backup.key", &key));
    assert_ok(disk_read("backup", BACKUP_FILE_MAX, &file, &file_len));
    assert_ok(
        backup_open((struct bytes){file, file_len}, &key, &report.head, &old.key, &plain, &plain_len, &dump));
    assert_int_equal(report.head.index, last->index);
    assert_int_equal(report.head.version, release->level >= 4 ? 2 : 1);
    memset(&coverage, 0, sizeof(coverage));
    assert_dump(dump.stream, last);
    assert_true(release->level < 5 || (coverage.tables[TABLE_REPORT_TIME] && coverage.tables[TABLE_ABSENCE]));
    assert_true(release->level < 6 || coverage.tables[TABLE_PATH_CHECK]);

    assert_ok(cluster_restore(&options, (struct bytes){file, file_len}, &key, &report));
    old.state = open_directory("data", &old_directory);
    new.state = open_directory("new", &new_directory);
    open_data_key("new", &new.key);
    assert_same_content(old.state, new.state);
    assert_same_secrets(&old, &new);
    recovery_free(old_directory);
    recovery_free(new_directory);
    free(plain);
    free(file);
}

int main(void)
{
    static struct release releases[] = {{"0a90337", 1},  {"c34edbad", 2}, {"f5960a88", 3}, {"99b79a41", 4},
                                        {"80276ad2", 5}, {"e5e6998d", 6}, {"ca5a5827", 7}};
    int failed = 0;
    for (struct release *r = releases; r < releases + ARRAY_LEN(releases); r++) {
        const struct CMUnitTest tests[] = {
            cmocka_unit_test_prestate_setup_teardown(every_log_entry_has_the_released_effect, setup,
                                                     archive_leave, r),
            cmocka_unit_test_prestate_setup_teardown(the_state_is_recovered_from_store_snapshot_or_log, setup,
                                                     archive_leave, r),
            cmocka_unit_test_prestate_setup_teardown(a_directory_that_the_release_restored_opens, setup,
                                                     archive_leave, r),
            cmocka_unit_test_prestate_setup_teardown(the_backup_restores, setup, archive_leave, r),
        };
        print_message("release %s\n", r->commit);
        failed += cmocka_run_group_tests(tests, NULL, NULL);
    }
    return failed;
}
