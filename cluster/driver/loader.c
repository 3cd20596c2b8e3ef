#include "cluster/driver/loader.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/event.h"
#include "base/secret_path.h"
#include "cluster/apply/ks_load.h"
#include "cluster/certs/node_key.h"
#include "cluster/node/peers_file.h"
#include "cluster/replication/replication.h"
#include "cluster/services/own_cert.h"
#include "cluster/services/rejoin.h"

/* Redirects *path to a copy, because a reload frees the configuration that it points into. */
static bool copy_path(const char **path, char copy[DISK_PATH_MAX])
{
    if (*path == NULL || *path == copy)
        return true;
    bool fits = snprintf(copy, DISK_PATH_MAX, "%s", *path) < DISK_PATH_MAX;
    *path = copy;
    return fits;
}

static err_t make_dirs(struct cluster *c)
{
    if (!copy_path(&c->options.data_dir, c->data_dir) ||
        !copy_path(&c->options.node_key_file, c->node_key_file) ||
        !copy_path(&c->options.mark_dir, c->mark_dir))
        return E_LIMIT;
    err_t err = disk_make_dir(c->data_dir);
    if (err == E_OK)
        err = disk_make_subdir(c->wal_dir, c->data_dir, "wal");
    return err == E_OK ? disk_make_subdir(c->store_dir, c->data_dir, "store") : err;
}

/* An interrupted first start is repeated, because the server cannot have voted or acknowledged anything yet.
 * The node ID, the meta file (term and vote) and the log are created in this order. If one exists without its
 * predecessor, data has been lost, and starting again would forget votes and acknowledged entries. */
static err_t detect_first_start(struct cluster *c, bool *is_first_start)
{
    static const uint8_t no_id[NODE_ID_LEN];
    uint8_t id[NODE_ID_LEN];
    bool has_log = false;
    err_t err = wal_found(c->wal_dir, &has_log);
    if (err != E_OK)
        return err;
    err_t id_err = node_id_open(c->data_dir, c->disk, c->options.rng, false, id);
    if (id_err != E_OK && id_err != E_NOT_FOUND)
        return id_err;
    err = wal_meta_read(c->wal_dir, id_err == E_OK ? id : no_id, &c->replication->meta);
    *is_first_start = err == E_NOT_FOUND || !c->replication->meta.bootstrapped;
    if (err == E_NOT_FOUND)
        return has_log ? E_CORRUPT : E_OK;
    return err == E_OK && id_err != E_OK ? E_CORRUPT : err;
}

/* A server that joined gets the data key from a peer once it is connected. */
static err_t open_data_key(struct cluster *c, bool is_first_start, const struct secret *node_key)
{
    err_t err = data_key_open(c->data_dir, c->disk, c->options.rng, c->node_id, node_key,
                              is_first_start && !c->joined, c->data_key);
    c->has_data_key = err == E_OK;
    c->open_error_logged = err == E_CORRUPT;
    if (err == E_CORRUPT)
        event(NODE_KEY_FAILED, c->options.node_key_file,
              "cannot decrypt data.key: it was created with a different node key, or it is damaged");
    return err == E_NOT_FOUND && c->joined ? E_OK : err;
}

static err_t load_peers(struct cluster *c, bool is_first_start)
{
    if (!node_has_peer_port(c))
        return E_OK;
    /* A join that was interrupted before it stored the certificate starts over. */
    bool unfinished = is_first_start && !own_cert_exists(c);
    err_t err = unfinished ? E_NOT_FOUND : peers_file_read(c);
    c->joined = err == E_OK;
    if (is_first_start && !c->joined && !c->options.create)
        return E_NO_CLUSTER;
    return err == E_NOT_FOUND ? E_OK : err;
}

static err_t open_node_key(struct cluster *c, bool is_first_start, struct secret *out)
{
    char why[KEY_FILE_WHY_MAX];
    const char *path = c->options.node_key_file;
    err_t err = node_key_open(path, c->disk, c->options.rng, is_first_start, out);
    c->open_error_logged = err != E_OK;
    if (err != E_OK)
        event(NODE_KEY_FAILED, secret_path_text(path), key_file_why(path, err, why));
    return err;
}

static err_t open_keys(struct cluster *c, bool is_first_start)
{
    struct secret node_key = {0};
    err_t err = node_id_open(c->data_dir, c->disk, c->options.rng, is_first_start, c->node_id);
    if (err == E_OK)
        err = open_node_key(c, is_first_start, &node_key);
    if (err == E_OK)
        err = load_peers(c, is_first_start);
    if (err == E_OK)
        err = open_data_key(c, is_first_start, &node_key);
    secret_close(&node_key);
    c->raft_id = node_raft_id(c->node_id);
    return err == E_NOT_FOUND ? E_CORRUPT : err; /* A key is missing although the log exists. */
}

/* These three callbacks replay the records of the log files into the Raft core. */
static err_t on_entry(void *raft, const struct wal_entry *entry)
{
    struct raft_node_entry copy = {entry->term, entry->type, entry->data};
    return raft_node_load(raft, entry->index, &copy);
}

static err_t on_reset(void *raft, uint64_t next_index)
{
    return raft_node_load_reset(raft, next_index);
}

static err_t on_truncate(void *raft, uint64_t index)
{
    return raft_node_load_truncate(raft, index);
}

static err_t open_log(struct cluster *c, bool is_first_start)
{
    struct wal_options options = {.dir = c->wal_dir,
                                  .disk = c->disk,
                                  .node_id = c->node_id,
                                  .segment_len = c->options.wal_segment_len,
                                  .first = is_first_start};
    struct wal_reader reader = {c->raft, on_entry, on_reset, on_truncate};
    struct wal_report report;
    err_t err = wal_open(&c->replication->wal, &options, &reader, &report);
    c->open_error_logged = err == E_CORRUPT;
    if (err == E_CORRUPT)
        event(WAL_DAMAGED, report.file, (unsigned long long)report.offset,
              report.reason != NULL ? report.reason : err_text(err));
    else if (err == E_OK && report.cut_bytes > 0)
        event(WAL_TORN_TAIL, (unsigned long long)report.cut_bytes, report.file);
    return err;
}

/* The log of a new cluster starts with a configuration in which this server is the only voter. */
static err_t write_first_entry(struct cluster *c)
{
    uint8_t *configuration;
    size_t len;
    err_t err = raft_node_bootstrap(&c->raft_id, 1, &configuration, &len);
    if (err != E_OK)
        return err;
    struct wal_entry entry = {.index = 1, .term = 1, .type = ENTRY_CHANGE, .data = {configuration, len}};
    err = wal_batch_add(&c->replication->log.job.batch, &entry);
    if (err == E_OK)
        err = wal_append(c->replication->wal, &c->replication->log.job.batch);
    if (err == E_OK)
        err = on_entry(c->raft, &entry);
    free(configuration);
    return err;
}

/* A server that has joined receives its whole log from the leader. */
static err_t initialize_log(struct cluster *c)
{
    err_t err = c->joined ? E_OK : write_first_entry(c);
    c->replication->meta.bootstrapped = true;
    return err == E_OK ? wal_meta_write(c->wal_dir, c->disk, c->node_id, &c->replication->meta) : err;
}

static err_t read_applied(struct cluster *c, uint64_t *term)
{
    struct store_txn *txn;
    err_t err = store_begin_read(c->store, &txn);
    if (err != E_OK)
        return err;
    err = store_applied(txn, &c->applied_index, term);
    store_abort(txn);
    return err;
}

/* The store is unusable if it is older than the snapshot, ahead of the log, or from a different history. */
static bool store_matches_log(const struct cluster *c, uint64_t applied_term)
{
    const struct snapshot_meta *snapshot = &c->replication->loaded_snapshot;
    if (c->applied_index < snapshot->index || c->applied_index > raft_node_last(c->raft))
        return false;
    const struct raft_node_entry *entry = raft_node_entry(c->raft, c->applied_index);
    if (entry != NULL)
        return entry->term == applied_term;
    return c->applied_index == snapshot->index && snapshot->term == applied_term;
}

static err_t open_store(struct cluster *c, uint64_t *term)
{
    bool rebuilt;
    err_t err = store_open(&c->store, c->store_dir, &rebuilt);
    c->store_rebuilt |= rebuilt;
    return err == E_OK ? read_applied(c, term) : err;
}

/* Creates new store files from the snapshot. The log is applied again once Raft has started. */
static err_t rebuild_store(struct cluster *c, struct bytes dump)
{
    uint64_t term = 0;
    c->store_rebuilt = true;
    if (c->store != NULL)
        store_spoil(c->store); /* The next store_open discards the files. */
    store_close(c->store);
    c->store = NULL;
    err_t err = open_store(c, &term);
    if (err == E_OK && c->replication->loaded_snapshot.index > 0)
        err = store_restore(c->store, dump);
    if (err == E_OK)
        err = read_applied(c, &term);
    if (err == E_OK && c->applied_index != c->replication->loaded_snapshot.index)
        err = E_CORRUPT;
    return err == E_OK ? ks_load_store(&c->state, c->store, c->build, c->options.rng) : err;
}

static err_t load_store(struct cluster *c, struct bytes dump)
{
    uint64_t term = 0;
    err_t err = open_store(c, &term);
    const char *reason = c->store != NULL ? store_discard_reason(c->store) : NULL;
    if (err == E_OK) {
        bool fits = store_matches_log(c, term);
        err = fits ? ks_load_store(&c->state, c->store, c->build, c->options.rng) : E_CORRUPT;
        if (reason == NULL)
            reason = fits ? "it contains invalid records" : "it does not match the Raft log";
    }
    if (err == E_CORRUPT || err == E_IO)
        err = rebuild_store(c, dump);
    if (err == E_OK)
        err = store_was_read(c->store); /* marks the files as safe to reuse if the process crashes */
    if (err == E_OK && c->store_rebuilt && raft_node_last(c->raft) > 1)
        event(STORE_REBUILT, reason);
    return err;
}

static err_t load_log_and_store(struct cluster *c, bool is_first_start)
{
    struct raft_node_options options = {.id = c->raft_id};
    if (node_has_peer_port(c)) {
        options.election_ms = c->options.election_ms != 0 ? c->options.election_ms : CLUSTER_ELECTION_MS;
        options.heartbeat_ms = options.election_ms / 5;
    }
    err_t err = rng_fill(c->options.rng, (uint8_t *)&options.seed, sizeof(options.seed));
    if (err == E_OK)
        err = raft_node_open(&c->raft, &options);
    if (err == E_OK)
        err = open_log(c, is_first_start);
    if (err == E_OK && is_first_start)
        err = initialize_log(c);
    if (err != E_OK)
        return err;
    uint8_t *data = NULL;
    struct bytes dump = {0};
    char file[DISK_PATH_MAX];
    if (!is_first_start)
        err = snapshot_load(c->wal_dir, &c->replication->loaded_snapshot, &data, &dump, file);
    c->open_error_logged = err == E_CORRUPT;
    if (err == E_CORRUPT)
        event(WAL_DAMAGED, file, 0ull, "the snapshot failed verification");
    if (err == E_OK || err == E_NOT_FOUND) /* A short log has no snapshot yet. */
        err = load_store(c, dump);
    free(data);
    snapshots_set_newest(c, c->replication->loaded_snapshot.index, dump.len);
    return err;
}

/* Creates nothing in a directory that has no node ID. */
static err_t load_offline(struct cluster *c)
{
    bool is_first_start = false;
    uint8_t id[NODE_ID_LEN];
    if (node_id_open(c->options.data_dir, c->disk, c->options.rng, false, id) == E_NOT_FOUND)
        return E_NO_CLUSTER;
    err_t err = make_dirs(c);
    if (err == E_OK)
        err = detect_first_start(c, &is_first_start);
    if (err == E_OK)
        err = is_first_start ? E_NO_CLUSTER : open_keys(c, false);
    return err == E_OK ? load_log_and_store(c, false) : err;
}

err_t loader_load(struct cluster *c)
{
    if (c->options.offline)
        return load_offline(c);
    bool is_first_start = false;
    err_t err = make_dirs(c);
    if (err == E_OK)
        err = rejoin_open(c);
    if (err == E_OK) /* A rejoin moves the subdirectories aside. */
        err = make_dirs(c);
    if (err == E_OK)
        err = detect_first_start(c, &is_first_start);
    if (err == E_OK)
        err = open_keys(c, is_first_start);
    if (err != E_OK)
        return err;
    if (is_first_start) /* The meta file records that this node ID has a log. */
        c->replication->meta = (struct wal_meta){.term = 1};
    /* An existing file is rewritten too, because after a failed sync it may be only in the page cache. */
    err = wal_meta_write(c->wal_dir, c->disk, c->node_id, &c->replication->meta);
    if (err == E_OK)
        err = load_log_and_store(c, is_first_start);
    c->open_error_logged |= err == E_OLD_BUILD;
    if (err == E_OLD_BUILD)
        fatal_log_old_build(c);
    return err;
}
