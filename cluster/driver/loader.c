#include "cluster/driver/loader.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/event.h"
#include "base/secret_path.h"
#include "cluster/certs/node_key.h"
#include "cluster/node/node.h"
#include "cluster/node/peers_file.h"
#include "cluster/replication/replication.h"
#include "cluster/services/own_cert.h"
#include "cluster/services/rejoin.h"

/* Redirects *path to a copy, because a reload frees the configuration that it points into. */
static bool keep_path(const char **path, char copy[DISK_PATH_MAX])
{
    if (*path == NULL || *path == copy)
        return true;
    bool fits = snprintf(copy, DISK_PATH_MAX, "%s", *path) < DISK_PATH_MAX;
    *path = copy;
    return fits;
}

static err_t make_dirs(struct cluster *c)
{
    if (!keep_path(&c->options.data_dir, c->data_dir) ||
        !keep_path(&c->options.node_key_file, c->node_key_file) ||
        !keep_path(&c->options.mark_dir, c->mark_dir))
        return E_LIMIT;
    err_t err = disk_path(c->wal_dir, c->data_dir, "wal");
    if (err == E_OK)
        err = disk_path(c->store_dir, c->data_dir, "store");
    if (err == E_OK)
        err = disk_make_dir(c->data_dir);
    if (err == E_OK)
        err = disk_make_dir(c->wal_dir);
    return err == E_OK ? disk_make_dir(c->store_dir) : err;
}

/* Is this the first start, or one that did not get as far as its first entry? Then nothing was promised to
 * anybody yet. The order of making is id, meta file, log: whatever is there while something before it is
 * missing was made by an older life of the node, and starting anew beside it would break that one's promises.
 */
static err_t find_first(struct cluster *c, bool *first)
{
    static const uint8_t nobody[NODE_ID_LEN];
    uint8_t id[NODE_ID_LEN];
    bool log = false;
    *first = false;
    err_t err = wal_found(c->wal_dir, &log);
    if (err != E_OK)
        return err;
    err_t id_err = node_id_open(c->data_dir, c->disk, c->options.rng, false, id);
    if (id_err != E_OK && id_err != E_NOT_FOUND)
        return id_err;
    err = wal_meta_read(c->wal_dir, id_err == E_OK ? id : nobody, &c->replication->meta);
    if (err == E_NOT_FOUND)
        *first = !log;
    else if (err == E_OK && id_err == E_OK)
        *first = !c->replication->meta.bootstrapped;
    else
        return err == E_OK ? E_CORRUPT : err;
    return *first || err == E_OK ? E_OK : E_CORRUPT;
}

/* A server that joined gets the data key from the others, once it is connected. */
static err_t open_data_key(struct cluster *c, bool first, const struct secret *node_key)
{
    err_t err = data_key_open(c->data_dir, c->disk, c->options.rng, c->node_id, node_key, first && !c->joined,
                              c->data_key);
    c->has_data_key = err == E_OK;
    c->open_error_logged = err == E_CORRUPT;
    if (err == E_CORRUPT)
        event(NODE_KEY_FAILED, c->options.node_key_file,
              "cannot decrypt data.key: it was created with a different node key, or it is damaged");
    return err == E_NOT_FOUND && c->joined ? E_OK : err;
}

static err_t find_joined(struct cluster *c, bool first)
{
    if (!node_has_peer_port(c))
        return E_OK;
    /* A join that was interrupted before it stored the certificate starts over. */
    bool unfinished = first && !own_cert_exists(c);
    err_t err = unfinished ? E_NOT_FOUND : peers_file_read(c);
    c->joined = err == E_OK;
    if (first && !c->joined && !c->options.create)
        return E_NO_CLUSTER;
    return err == E_NOT_FOUND ? E_OK : err;
}

static err_t open_keys(struct cluster *c, bool first)
{
    struct secret node_key = {0};
    const struct rng *rng = c->options.rng;
    err_t err = node_id_open(c->data_dir, c->disk, rng, first, c->node_id);
    if (err == E_OK) {
        err = node_key_open(c->options.node_key_file, c->disk, rng, first, &node_key);
        if (err != E_OK) {
            char why[KEY_FILE_WHY_MAX];
            event(NODE_KEY_FAILED, secret_path_text(c->options.node_key_file),
                  key_file_why(c->options.node_key_file, err, why));
            c->open_error_logged = true;
            return err == E_NOT_FOUND ? E_CORRUPT : err;
        }
    }
    if (err == E_OK)
        err = find_joined(c, first);
    if (err == E_OK)
        err = open_data_key(c, first, &node_key);
    secret_close(&node_key);
    struct reader r = reader_over(BYTES_OF(c->node_id));
    c->raft_id = read_u64(&r);
    return err == E_NOT_FOUND ? E_CORRUPT : err; /* gone, though the log is there */
}

static err_t on_entry(void *context, const struct wal_entry *entry)
{
    struct cluster *c = context;
    struct raft_node_entry copy = {entry->term, entry->type, entry->data};
    return raft_node_load(c->raft, entry->index, &copy);
}

static err_t on_reset(void *context, uint64_t next_index)
{
    struct cluster *c = context;
    return raft_node_load_reset(c->raft, next_index);
}

static err_t on_truncate(void *context, uint64_t index)
{
    struct cluster *c = context;
    return raft_node_load_truncate(c->raft, index);
}

static err_t open_log(struct cluster *c, bool first)
{
    struct wal_options options = {.dir = c->wal_dir,
                                  .disk = c->disk,
                                  .node_id = c->node_id,
                                  .segment_len = c->options.wal_segment_len,
                                  .first = first};
    struct wal_reader reader = {c, on_entry, on_reset, on_truncate};
    struct wal_report report;
    err_t err = wal_open(&c->replication->wal, &options, &reader, &report);
    c->open_error_logged = err == E_CORRUPT;
    if (err == E_CORRUPT)
        event(WAL_DAMAGED, report.file, (unsigned long long)report.offset,
              report.reason != NULL ? report.reason : err_text(err));
    else if (err == E_OK && report.cut_octets > 0)
        event(WAL_TORN_TAIL, (unsigned long long)report.cut_octets, report.file);
    return err;
}

/* The log of a new cluster begins with its only voter; only once that is on disk it counts as begun. */
static err_t bootstrap(struct cluster *c)
{
    uint8_t *conf;
    size_t len;
    c->replication->meta = (struct wal_meta){.term = 1};
    err_t err = raft_node_bootstrap(&c->raft_id, 1, &conf, &len);
    if (err != E_OK)
        return err;
    struct wal_entry entry = {.index = 1, .term = 1, .type = ENTRY_CHANGE, .data = {conf, len}};
    err = wal_batch_add(&c->replication->log.job.batch, &entry);
    if (err == E_OK)
        err = wal_append(c->replication->wal, &c->replication->log.job.batch);
    if (err == E_OK)
        err = on_entry(c, &entry);
    free(conf);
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

/* Does what the store holds lie on this log? A store that knows more than the log, or another history, is of
 * no use. */
static bool store_fits(const struct cluster *c, uint64_t term)
{
    if (c->applied_index < c->replication->loaded_snapshot.index ||
        c->applied_index > raft_node_last(c->raft))
        return c->applied_index == 0 && c->replication->loaded_snapshot.index == 0;
    const struct raft_node_entry *entry = raft_node_entry(c->raft, c->applied_index);
    if (entry != NULL)
        return entry->term == term;
    return c->applied_index == c->replication->loaded_snapshot.index &&
           c->replication->loaded_snapshot.term == term;
}

static err_t open_store(struct cluster *c, uint64_t *term)
{
    bool rebuilt;
    err_t err = store_open(&c->store, c->store_dir, &rebuilt);
    c->store_rebuilt |= rebuilt;
    return err == E_OK ? read_applied(c, term) : err;
}

/* The store as the snapshot has it, in new files. */
static err_t make_store_anew(struct cluster *c, struct bytes stream)
{
    uint64_t term = 0;
    c->store_rebuilt = true;
    if (c->store != NULL)
        store_spoil(c->store);
    store_close(c->store);
    c->store = NULL;
    err_t err = open_store(c, &term);
    if (err == E_OK && c->replication->loaded_snapshot.index > 0)
        err = store_restore(c->store, stream);
    if (err == E_OK)
        err = read_applied(c, &term);
    if (err == E_OK && c->applied_index != c->replication->loaded_snapshot.index)
        err = E_CORRUPT;
    return err == E_OK ? snapshots_load_state(c) : err;
}

static err_t fill_store(struct cluster *c, struct bytes stream)
{
    uint64_t term = 0;
    err_t err = open_store(c, &term);
    const char *reason = c->store != NULL ? store_anew(c->store) : NULL;
    if (err == E_OK) {
        bool fits = store_fits(c, term);
        err = fits ? snapshots_load_state(c) : E_CORRUPT;
        if (reason == NULL)
            reason = fits ? "it contains invalid records" : "it does not match the Raft log";
    }
    if (err == E_CORRUPT || err == E_IO)
        err = make_store_anew(c, stream);
    if (err == E_OK)
        err = store_was_read(c->store);
    if (err == E_OK && c->store_rebuilt && raft_node_last(c->raft) > 1)
        event(STORE_REBUILT, reason);
    return err;
}

/* A joining server has no log of its own making: the leader sends it. */
static err_t begin_joined(struct cluster *c)
{
    c->replication->meta.bootstrapped = true;
    return wal_meta_write(c->wal_dir, c->disk, c->node_id, &c->replication->meta);
}

static err_t recover_data(struct cluster *c, bool first)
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
        err = open_log(c, first);
    if (err == E_OK && first)
        err = c->joined ? begin_joined(c) : bootstrap(c);
    if (err != E_OK)
        return err;
    uint8_t *data = NULL;
    struct bytes stream = {0};
    char file[DISK_PATH_MAX];
    if (!first)
        err = snapshot_load(c->wal_dir, &c->replication->loaded_snapshot, &data, &stream, file);
    c->open_error_logged = err == E_CORRUPT;
    if (err == E_CORRUPT)
        event(WAL_DAMAGED, file, 0ull, "the snapshot failed verification");
    if (err == E_NOT_FOUND)
        err = E_OK;
    if (err == E_OK)
        err = fill_store(c, stream);
    free(data);
    c->replication->snapshots.index = c->replication->loaded_snapshot.index;
    return err;
}

err_t loader_load(struct cluster *c)
{
    bool first = false;
    err_t err = make_dirs(c);
    if (err == E_OK)
        err = rejoin_open(c);
    if (err == E_OK)
        err = make_dirs(c);
    if (err == E_OK)
        err = find_first(c, &first);
    if (err == E_OK)
        err = open_keys(c, first);
    if (err != E_OK)
        return err;
    if (first) /* from here on this id has a log */
        c->replication->meta = (struct wal_meta){.term = 1};
    /* Also if it was there: what was read may be in memory only, left by a sync that failed. */
    err = wal_meta_write(c->wal_dir, c->disk, c->node_id, &c->replication->meta);
    if (err == E_OK)
        err = recover_data(c, first);
    c->open_error_logged |= err == E_OLD_BUILD;
    if (err == E_OLD_BUILD)
        fatal_log_old_build(c);
    return err;
}

err_t loader_load_offline(struct cluster *c)
{
    bool first = false;
    uint8_t id[NODE_ID_LEN];
    if (node_id_open(c->options.data_dir, c->disk, c->options.rng, false, id) == E_NOT_FOUND)
        return E_NO_CLUSTER;
    err_t err = make_dirs(c);
    if (err == E_OK)
        err = find_first(c, &first);
    if (err == E_OK)
        err = first ? E_NO_CLUSTER : open_keys(c, false);
    return err == E_OK ? recover_data(c, false) : err;
}
