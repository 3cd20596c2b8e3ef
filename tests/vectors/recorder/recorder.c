/* recorder.c - writes the files that tests/vectors/README.md describes into the current directory. */
#include "recorder.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include "rows_hash.h"
#if RELEASE_LEVEL == 1
#include "cluster/cluster_internal.h"
#include "cluster/node_key.h"
#else
#include "cluster/certs/node_key.h"
#include "cluster/node/node.h"
#endif

enum {
    RUN_LIMIT_S = 300,
    COMMAND_MS = 137,      /* The clock advances with each command, so that all timestamps differ. */
    SEGMENT_LEN = 1 << 20, /* The history fits into one segment, which a snapshot never prunes. */
    SNAPSHOT_EVERY = 60,
    PRINTED_LEN = 8, /* bytes of each hash in a checkpoint */
};

struct cluster *cluster;
const struct ks_state *state;
const struct wrap_key *data_key;
struct rng rng;

static uv_loop_t loop;
static FILE *checkpoints;
static err_t last_result;
static _Atomic uint64_t elapsed_ms, wall_step_ms;

void recorder_fail(const char *file, int line, const char *what)
{
    fprintf(stderr, "%s:%d: %s\n", file, line, what);
    exit(1);
}

void recorder_expect(const char *file, int line, err_t err, bool success)
{
    if ((err == E_OK) != success)
        recorder_fail(file, line, err_name(err));
}

static uint64_t mono_ms(void *context)
{
    return 1000000 + elapsed_ms;
}

static uint64_t wall_ms(void *context)
{
    return 1800000000000 + elapsed_ms + wall_step_ms;
}

static const struct clock manual_clock = {mono_ms, wall_ms, NULL};

uint64_t now_ms(void)
{
    return cluster_now_ms(cluster);
}

void advance_ms(uint64_t ms)
{
    elapsed_ms += ms;
}

#if RELEASE_LEVEL >= 7
void step_wall_clock(int64_t ms)
{
    wall_step_ms += (uint64_t)ms;
    ACCEPT(CALENDAR_SET, calendar_set, wall_ms(NULL) - now_ms());
}
#endif

static void print_hash(const uint8_t *hash)
{
    fputc(' ', checkpoints);
    for (size_t i = 0; i < PRINTED_LEN; i++)
        fprintf(checkpoints, "%02x", hash[i]);
}

static void print_state(const struct ks_state *of)
{
    uint8_t hash[32];
    REQUIRE_OK(ks_state_hash(of, hash));
    print_hash(hash);
#if RELEASE_LEVEL >= 3 /* Earlier releases compare the full hash. */
    REQUIRE_OK(ks_state_digest(of, hash));
#endif
    print_hash(hash);
}

static void checkpoint(void)
{
    static struct ks_state loaded;
    struct store_txn *txn;
    uint64_t index, term;
    uint8_t rows[ROWS_HASH_LEN];
    REQUIRE_OK(store_begin_read(cluster_store(cluster), &txn));
    REQUIRE_OK(store_applied(txn, &index, &term));
    REQUIRE_OK(rows_hash(txn, rows));
    ks_state_init(&loaded, (uint64_t[]){1, 2});
    REQUIRE_OK(ks_state_load(&loaded, txn));
    store_abort(txn);
    fprintf(checkpoints, "%llu %s", (unsigned long long)index, err_name(last_result));
    print_hash(rows);
    print_state(state);
    print_state(&loaded);
    fputc('\n', checkpoints);
    ks_state_close(&loaded);
}

static void run_until(const bool *done)
{
    while (!*done)
        uv_run(&loop, UV_RUN_ONCE);
}

void await(const bool *done)
{
    run_until(done);
    checkpoint();
    advance_ms(COMMAND_MS);
}

struct outcome {
    bool done;
    err_t err;
};

static void on_outcome(void *context, const struct apply_result *result)
{
    *(struct outcome *)context = (struct outcome){true, result->err};
    last_result = result->err;
}

err_t commit_unchecked(struct command *command)
{
    struct outcome outcome = {0};
    command->time_ms = now_ms();
    REQUIRE_OK(cluster_propose(cluster, command, on_outcome, &outcome));
    run_until(&outcome.done);
    return outcome.err;
}

err_t commit(struct command *command)
{
    err_t err = commit_unchecked(command);
    checkpoint();
    advance_ms(COMMAND_MS);
    return err;
}

err_t commit_forwarded(const uint8_t node_id[NODE_ID_LEN], uint64_t request, struct command *command)
{
    static uint8_t buf[BATCH_LEN_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    struct outcome outcome = {0};
    command->time_ms = now_ms();
#if RELEASE_LEVEL >= 4
    REQUIRE_OK(command_encode(&w, command, state->level));
#else
    REQUIRE_OK(command_encode(&w, command));
#endif
    REQUIRE_OK(cluster_queue_bytes(cluster, node_id, request, writer_bytes(&w), on_outcome, &outcome));
    cluster_flush(cluster);
    await(&outcome.done);
    return outcome.err;
}

static void on_applied(void *context, const struct command *command, const struct apply_result *result)
{
    last_result = result->err;
}

static void on_fatal(void *context, err_t err, const char *reason)
{
    recorder_fail(__FILE__, __LINE__, reason);
}

static void set_flag(void *context)
{
    *(bool *)context = true;
}

static void stop(void)
{
    bool stopped = false;
    cluster_stop(cluster, set_flag, &stopped);
    run_until(&stopped);
    cluster_free(cluster);
}

/* The server would wait for the other servers in its table, which do not run. */
static void raise_level(uint32_t level)
{
    struct cmd_cluster_level_set set = {level, {{0}}, state->node_count};
    for (size_t i = 0; i < state->node_count; i++)
#if RELEASE_LEVEL >= 5
        memcpy(set.servers[i], state->nodes[i].id, NODE_ID_LEN);
#else
        memcpy(set.asked[i], state->nodes[i].id, NODE_ID_LEN);
#endif
    REQUIRE_OK(commit(&(struct command){.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set = set}));
}

void run_at_level(uint32_t level)
{
    static struct level_build build;
    if (cluster != NULL)
        stop();
    build = level_own;
    build.level = level;
    struct cluster_options options = {.data_dir = "data",
                                      .node_key_file = "node.key",
                                      .clock = &manual_clock,
                                      .rng = &rng,
                                      .loop = &loop,
                                      .snapshot_entries = SNAPSHOT_EVERY,
                                      .wal_segment_len = SEGMENT_LEN,
                                      .build = &build,
                                      .on_applied = on_applied,
                                      .on_fatal = on_fatal};
    REQUIRE_OK(cluster_open(&cluster, &options));
    REQUIRE_OK(cluster_start(cluster));
    state = cluster_state(cluster);
    data_key = cluster_wrap_key(cluster);
    while (!cluster_ready(cluster))
        uv_run(&loop, UV_RUN_ONCE);
    if (state->level < level)
        raise_level(level);
}

static void on_backup(void *context, err_t err, uint64_t index, uint8_t *file, size_t len)
{
    REQUIRE_OK(err);
    REQUIRE_OK(disk_replace(&disk_real, ".", "backup", (struct bytes){file, len}));
    free(file);
    set_flag(context);
}

static void take_backup(void)
{
    bool done = false;
    err_t err;
    REQUIRE_OK(disk_replace(&disk_real, ".", "backup.key", bytes_of_text("backup key of a test vector\n")));
    while ((err = cluster_backup(cluster, "backup.key", on_backup, &done)) == E_AGAIN)
        uv_run(&loop, UV_RUN_ONCE);
    REQUIRE_OK(err);
    run_until(&done);
}

/* A restore writes what no running server does: a log that starts after a snapshot, and a fence record. */
static void restore_backup(void)
{
    struct restore_options options = {
        .data_dir = "restored", .node_key_file = "node.key", .disk = &disk_real, .rng = &rng};
    struct cluster_options reopen = {.data_dir = "restored",
                                     .node_key_file = "node.key",
                                     .clock = &manual_clock,
                                     .rng = &rng,
                                     .loop = &loop};
    struct restore_report report;
    struct secret key;
    uint8_t *file;
    size_t len;
#if RELEASE_LEVEL >= 3
    options.clock = &manual_clock;
#endif
    REQUIRE_OK(backup_key_open("backup.key", &key));
    REQUIRE_OK(disk_read("backup", BACKUP_FILE_MAX, &file, &len));
    REQUIRE_OK(cluster_restore(&options, (struct bytes){file, len}, &key, &report));
    free(file);
    REQUIRE_OK(cluster_open(&cluster, &reopen));
    state = cluster_state(cluster);
    REQUIRE(freopen("restored.checkpoints", "w", checkpoints) != NULL);
    checkpoint();
    cluster_free(cluster);
}

int main(void)
{
    static struct rng_seeded seeded;
    alarm(RUN_LIMIT_S);
    rng = rng_seeded_init(&seeded, RELEASE_LEVEL);
    checkpoints = fopen("data.checkpoints", "w");
    REQUIRE(CLUSTER_LEVEL == RELEASE_LEVEL && checkpoints != NULL && uv_loop_init(&loop) == 0);
    history_play();
    take_backup();
    stop();
    restore_backup();
#if RELEASE_LEVEL >= 5
    agent_files_write();
#endif
    return fclose(checkpoints) != 0;
}
