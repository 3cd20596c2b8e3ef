#include "cluster/recovery/restore.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/err_errno.h"
#include "cluster/apply/ks_load.h"
#include "cluster/apply/ks_restore.h"
#include "cluster/certs/node_key.h"
#include "cluster/join/fence.h"
#include "cluster/log/wal.h"
#include "cluster/node/clock_mark.h"
#include "cluster/raft/raft_node.h"

/* The snapshot's position. It is above index 1, which libraft assumes every server has and never sends. */
enum { FIRST_INDEX = 8, FIRST_TERM = 1 };

struct restore {
    const struct restore_options *options;
    char wal_dir[DISK_PATH_MAX], store_dir[DISK_PATH_MAX];
    uint8_t node_id[NODE_ID_LEN];
    const struct restore_source *source;
    struct fence_record fence;
    struct wrap_key new_key;
    struct ks_state state;
    struct store *store;
};

/* Like readdir, but skips the entries that an empty file system has. */
static const struct dirent *next_entry(DIR *dir)
{
    for (const struct dirent *entry; (entry = readdir(dir)) != NULL;)
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
            strcmp(entry->d_name, "lost+found") != 0)
            return entry;
    return NULL;
}

/* The directory may contain the socket that a killed server left behind. */
err_t restore_require_empty(const char *path)
{
    DIR *dir = opendir(path);
    if (dir == NULL)
        return errno == ENOENT ? disk_make_dir(path) : err_of_errno(errno);
    err_t err = E_OK;
    for (const struct dirent *entry; (entry = next_entry(dir)) != NULL;)
        if (entry->d_type != DT_SOCK)
            err = E_EXISTS;
    closedir(dir);
    return err;
}

static void remove_contents(const char *path)
{
    DIR *dir = opendir(path);
    if (dir == NULL)
        return;
    for (const struct dirent *entry; (entry = next_entry(dir)) != NULL;)
        disk_remove_tree(path, entry->d_name);
    closedir(dir);
}

static err_t make_keys(struct restore *restore)
{
    const struct restore_options *options = restore->options;
    struct secret node_key = {0};
    err_t err = node_id_open(options->data_dir, options->disk, options->rng, true, restore->node_id);
    if (err == E_OK)
        err = node_key_open(options->node_key_file, options->disk, options->rng, true, &node_key);
    if (err == E_OK)
        err = data_key_open(options->data_dir, options->disk, options->rng, restore->node_id, &node_key, true,
                            &restore->new_key);
    secret_close(&node_key);
    return err;
}

static err_t load_state(struct restore *restore)
{
    const struct level_build *build = restore->options->build != NULL ? restore->options->build : &level_own;
    bool rebuilt;
    err_t err = store_open(&restore->store, restore->store_dir, &rebuilt);
    if (err == E_OK)
        err = store_restore(restore->store, restore->source->dump);
    return err == E_OK ? ks_load_store(&restore->state, restore->store, build, restore->options->rng) : err;
}

/* The rows of TABLE_META are overwritten, except for earlier fence records. */
static err_t rewrite_store(struct restore *restore)
{
    struct store_txn *txn;
    err_t err = store_begin_write(restore->store, &txn);
    if (err != E_OK)
        return err;
    for (enum store_table table = 0; table < STORE_TABLE_COUNT; table++)
        if (table != TABLE_META && !(table == TABLE_AUDIT && restore->source->is_recovery))
            store_clear(txn, table);
    fence_record_push(txn, &restore->fence, restore->source->data_key, &restore->new_key,
                      restore->options->rng);
    ks_restore_rows(&restore->state, txn);
    store_set_applied(txn, FIRST_INDEX, FIRST_TERM);
    return store_commit(txn);
}

static err_t make_snapshot_meta(const struct restore *restore, struct snapshot_meta *meta)
{
    uint64_t raft_id = node_raft_id(restore->node_id);
    uint8_t *conf;
    size_t len;
    *meta = (struct snapshot_meta){.index = FIRST_INDEX, .term = FIRST_TERM, .conf_index = FIRST_INDEX};
    err_t err = raft_node_bootstrap(&raft_id, 1, &conf, &len);
    if (err != E_OK)
        return err;
    struct writer w = writer_over(meta->conf, sizeof(meta->conf));
    write_bytes(&w, (struct bytes){conf, len});
    meta->conf_len = (uint16_t)w.len;
    free(conf);
    return writer_end(&w) == E_OK ? E_OK : E_LIMIT;
}

static err_t write_snapshot(const struct restore *restore)
{
    struct snapshot_meta meta;
    uint8_t *dump;
    size_t len;
    struct store_txn *txn;
    err_t err = make_snapshot_meta(restore, &meta);
    if (err == E_OK)
        err = store_begin_read(restore->store, &txn);
    if (err != E_OK)
        return err;
    err = store_dump(txn, &dump, &len);
    store_abort(txn);
    if (err == E_OK)
        err = snapshot_save(restore->wal_dir, restore->options->disk, &meta, (struct bytes){dump, len});
    free(dump);
    return err;
}

/* The log starts after the snapshot, so a server that joins is sent the snapshot first. */
static err_t create_log(const struct restore *restore)
{
    struct wal_options options = {
        .dir = restore->wal_dir, .disk = restore->options->disk, .node_id = restore->node_id, .first = true};
    struct wal_report report;
    struct wal_batch batch;
    struct wal *wal = NULL;
    wal_batch_init(&batch);
    err_t err = wal_open(&wal, &options, NULL, &report);
    if (err == E_OK)
        err = wal_batch_reset(&batch, FIRST_INDEX + 1);
    if (err == E_OK)
        err = wal_append(wal, &batch);
    wal_batch_close(&batch);
    wal_close(wal);
    return err;
}

/* Keeps the old cluster's offset from the wall clock, so that cluster time and anti-replay time continue. */
static err_t write_clock_mark(const struct restore_options *options, const struct backup_head *head)
{
    uint8_t buf[CLOCK_MARK_LEN];
    struct clock_mark mark = {.cluster_ms = head->cluster_ms, .wall_ms = head->wall_ms};
    struct writer w = writer_over(buf, sizeof(buf));
    memset(mark.boot, 0xff, sizeof(mark.boot)); /* This matches no real boot ID. */
    clock_mark_encode(&w, &mark);
    return disk_replace(options->disk, options->data_dir, "clock", writer_bytes(&w));
}

/* After a restore, the old cluster may still be in use. Records its size and where it served members. */
static void describe_old_cluster(struct fence_record *record, const struct ks_state *state)
{
    record->members = ks_state_largest_group_size(state);
    for (const struct node_record *node = state->nodes; node < state->nodes + state->node_count; node++)
        if (node->role != NODE_WITNESS)
            fence_record_add_service(record, &node->address, node->advertised.port);
    for (size_t i = 0; i < state->group_count; i++) /* A standalone server may have no row. */
        fence_record_add_service(record, &state->groups[i]->record.config.server_addr, 0);
}

/* Turns the loaded state into that of a new cluster, and prepares the record for fencing the old one. */
static err_t make_successor(struct restore *restore, const struct backup_head *head)
{
    const struct restore_source *source = restore->source;
    const struct rng *rng = restore->options->rng;
    struct fence_record *fence = &restore->fence;
    struct ks_state *state = &restore->state;
    uint64_t wall_ms = clock_wall_ms(restore->options->clock);
    fence->since_ms = head->cluster_ms + (wall_ms > head->wall_ms ? wall_ms - head->wall_ms : 0);
    fence_record_set_targets(fence, state->nodes, state->node_count);
    if (!source->is_recovery)
        describe_old_cluster(fence, state);
    err_t err = ks_restore(state, source->data_key, &restore->new_key, rng);
    if (err != E_OK)
        return err;
    ks_restore_stagger(state, wall_ms / 1000); /* A second restore gets other rekey sequence numbers. */
    err = fence_notice_make(fence, head->cluster_id, state->cluster.cluster_id, source->cert, source->key);
    if (err != E_OK || source->is_recovery)
        return err;
    fence->backup_ms = MAX(head->cluster_ms, state->cluster.time_ms);
    return source->permit.len != 0 ? fence_permit_seal(fence, &restore->new_key, rng, source->permit) : E_OK;
}

static void report_contents(const struct ks_state *state, struct restore_report *out)
{
    out->api_tokens = state->api_token_count;
    out->has_anchors = state->anchor_count > 0;
    for (size_t i = 0; i < state->anchor_count; i++)
        out->has_crls = out->has_crls || state->anchors[i]->record.crl.len > 0;
}

/* The meta file is written last. ksd rejects a log without it, so an interrupted restore never starts. */
static err_t write_all(struct restore *restore, struct restore_report *out)
{
    err_t err = disk_make_subdir(restore->wal_dir, restore->options->data_dir, "wal");
    if (err == E_OK)
        err = disk_make_subdir(restore->store_dir, restore->options->data_dir, "store");
    if (err == E_OK)
        err = make_keys(restore);
    if (err == E_OK)
        err = create_log(restore);
    if (err == E_OK)
        err = load_state(restore);
    if (err == E_OK)
        report_contents(&restore->state, out);
    if (err == E_OK && restore->options->find_running != NULL &&
        restore->options->find_running(restore->state.nodes, restore->state.node_count, &out->running))
        err = E_STATE;
    if (err == E_OK)
        err = make_successor(restore, &out->head);
    if (err == E_OK)
        err = rewrite_store(restore);
    if (err == E_OK)
        err = write_snapshot(restore);
    if (err == E_OK)
        err = write_clock_mark(restore->options, &out->head);
    store_close(restore->store);
    struct wal_meta meta = {.term = FIRST_TERM, .bootstrapped = true};
    return err == E_OK ? wal_meta_write(restore->wal_dir, restore->options->disk, restore->node_id, &meta)
                       : err;
}

err_t cluster_restore_from(const struct restore_options *options, const struct restore_source *source,
                           struct restore_report *report)
{
    err_t err = restore_require_empty(options->data_dir);
    if (err != E_OK)
        return err;
    struct restore *restore = calloc(1, sizeof(*restore));
    if (restore == NULL)
        return E_NO_MEMORY;
    restore->options = options;
    restore->source = source;
    err = write_all(restore, report);
    if (err != E_OK)
        remove_contents(options->data_dir);
    memcpy(report->cluster_id, restore->state.cluster.cluster_id, CLUSTER_ID_LEN);
    ks_state_close(&restore->state);
    secret_close(&restore->new_key.key);
    free(restore);
    return err;
}

err_t cluster_restore(const struct restore_options *options, struct bytes file, const struct secret *key,
                      struct restore_report *out)
{
    struct wrap_key data_key = {0};
    struct backup_content content;
    uint8_t *plain = NULL;
    size_t plain_len = 0;
    *out = (struct restore_report){0};
    err_t err = backup_open(file, key, &out->head, &data_key, &plain, &plain_len, &content);
    struct restore_source source = {.dump = content.stream, .data_key = &data_key, .permit = content.permit};
    out->can_fence = content.permit.len != 0;
    if (err == E_OK)
        err = cluster_restore_from(options, &source, out);
    if (plain != NULL)
        secret_wipe(plain, plain_len);
    free(plain);
    secret_close(&data_key.key);
    return err;
}
