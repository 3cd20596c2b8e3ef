#include "cluster/replication/snapshots.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/apply/ks_load.h"
#include "cluster/node/node.h"
#include "cluster/replication/raft_update.h"
#include "cluster/replication/replication.h"

enum {
    LOG_BYTES_MAX = 64 << 20, /* A larger log in memory makes a snapshot due, however few its entries. */
    CATCH_UP_FACTOR = 4,      /* The log may grow to this multiple of its limits for a lagging follower. */
    TRAILING_ENTRIES = 256,   /* These are kept before a snapshot, for followers that lag slightly. */
};

struct dump_buffer {
    uint8_t *data;
    size_t len, cap;
};

static err_t append_chunk(void *context, struct bytes chunk)
{
    struct dump_buffer *dump = context;
    if (dump->cap - dump->len < chunk.len) {
        size_t cap = dump->cap + dump->cap / 2 + chunk.len;
        uint8_t *data = realloc(dump->data, cap);
        if (data == NULL)
            return E_NO_MEMORY;
        dump->data = data;
        dump->cap = cap;
    }
    memcpy(dump->data + dump->len, chunk.data, chunk.len);
    dump->len += chunk.len;
    return E_OK;
}

err_t snapshots_dump(struct store_txn *txn, uint8_t **out, size_t *out_len)
{
    struct dump_buffer dump = {0};
    err_t err = store_dump(txn, append_chunk, &dump);
    *out = dump.data;
    *out_len = dump.len;
    return err;
}

static err_t write_file(const struct cluster *c, const struct snapshot_meta *meta, struct bytes dump)
{
    struct snapshot_writer w;
    err_t err = snapshot_writer_open(&w, c->wal_dir, c->disk, meta);
    for (size_t at = 0; at < dump.len && err == E_OK; at += STORE_CHUNK_MAX)
        err = snapshot_writer_chunk(&w, (struct bytes){dump.data + at, MIN(dump.len - at, STORE_CHUNK_MAX)});
    err_t close_err = snapshot_writer_close(&w);
    return err == E_OK ? close_err : err;
}

/* Runs on the snapshot worker. LMDB reuses no page while an older reader is open, so the state is copied to
 * memory and the reader is closed before the first access to the file. */
static void save_own(void *context)
{
    struct cluster *c = context;
    struct snapshots *s = &c->replication->snapshots;
    uint8_t *dump;
    size_t len;
    s->err = snapshots_dump(s->txn, &dump, &len);
    store_abort(s->txn);
    s->txn = NULL;
    if (s->err == E_OK)
        s->err = write_file(c, &s->meta, (struct bytes){dump, len});
    free(dump);
}

static void on_own_saved(void *context)
{
    struct cluster *c = context;
    struct snapshots *s = &c->replication->snapshots;
    struct raft_node_update update;
    s->worker_busy = false;
    if (node_has_failed(c))
        return;
    if (s->err == E_OK)
        s->err = raft_node_snapshot_done(c->raft, node_mono_ms(c), &s->meta, TRAILING_ENTRIES, &update);
    if (s->err != E_OK) {
        fatal_stop(c, s->err, "cannot write a snapshot");
        return;
    }
    s->index = s->meta.index;
    c->replication->log.prune_index = s->index > TRAILING_ENTRIES ? s->index - TRAILING_ENTRIES : 1;
    raft_update_process(c, &update);
}

/* True if compacting the log now would force a follower to start again with a new snapshot. */
static bool follower_needs_log(struct cluster *c)
{
    uint64_t first_kept = c->applied_index - TRAILING_ENTRIES + 1;
    for (size_t i = 0; i < c->peers.count && c->applied_index > TRAILING_ENTRIES; i++)
        if (c->peers.list[i].connected &&
            raft_node_is_catching_up(c->raft, c->peers.list[i].raft_id, first_kept))
            return true;
    return false;
}

void snapshots_step(struct cluster *c)
{
    struct snapshots *s = &c->replication->snapshots;
    uint64_t interval = c->options.snapshot_entries != 0 ? c->options.snapshot_entries : SNAPSHOT_ENTRIES;
    uint64_t factor = follower_needs_log(c) ? CATCH_UP_FACTOR : 1;
    bool is_due = c->applied_index - s->index >= factor * interval ||
                  raft_node_log_bytes(c->raft) >= factor * LOG_BYTES_MAX;
    if (!is_due || s->worker_busy || s->installing || node_is_shutting_down(c))
        return;
    err_t err = raft_node_snapshot_meta(c->raft, c->applied_index, &s->meta);
    if (err == E_STATE)
        return; /* Nothing new has been applied, or it is not on this server's disk yet. */
    if (err == E_OK)
        err = store_begin_read(c->store, &s->txn);
    if (err != E_OK) {
        fatal_stop(c, err, "cannot start a snapshot");
        return;
    }
    s->job = (struct cluster_job){save_own, on_own_saved, c};
    s->worker_busy = true;
    cluster_loop_run(c->loop, DISK_WORKER_SNAPSHOT, &s->job);
}

/* Runs on the log worker, because it also empties the log. */
static void save_received(void *context)
{
    struct cluster *c = context;
    struct log_job *job = &c->replication->log.job;
    const struct raft_node_update *received = &c->replication->snapshots.received;
    job->err = write_file(c, &received->install_meta, received->install_stream);
    if (job->err == E_OK)
        job->err = wal_batch_reset(&job->batch, received->install_meta.index + 1);
    if (job->err == E_OK)
        job->err = wal_append(c->replication->wal, &job->batch);
}

static void on_received_saved(void *context)
{
    struct cluster *c = context;
    struct log_job *job = &c->replication->log.job;
    job->running = false;
    c->replication->snapshots.install_saved = job->err == E_OK;
    if (job->err != E_OK)
        fatal_stop(c, job->err, "cannot install a snapshot");
}

bool snapshots_prepare_install(struct cluster *c)
{
    const struct snapshots *s = &c->replication->snapshots;
    bool is_writing = c->replication->log.job.running || s->worker_busy;
    if (!s->installing || is_writing || node_has_failed(c) || !term_gate_is_open(c))
        return false;
    conditions_set(c, CONDITION_BIT(INSTALLING), true);
    if (!s->install_saved)
        log_writer_run(c, save_received, on_received_saved, 0);
    return s->install_saved;
}

void snapshots_install(struct cluster *c)
{
    struct snapshots *s = &c->replication->snapshots;
    struct raft_node_update update;
    err_t err = store_restore(c->store, s->received.install_stream);
    if (err == E_OK)
        err = snapshots_load_state(c);
    /* Queued writes belong to the replaced log. Raft expects a report for each, but ignores it. */
    while (err == E_OK && c->replication->log.count > 0)
        err = log_writer_complete(c, &update);
    if (err == E_OK) {
        c->applied_index = s->index = s->received.install_meta.index;
        peers_mark_stale(c);
        err = raft_node_installed(c->raft, node_mono_ms(c), &update);
    }
    s->installing = s->install_saved = false;
    conditions_set(c, CONDITION_BIT(INSTALLING), false);
    if (err == E_OK)
        raft_update_process(c, &update);
    else
        fatal_stop(c, err, "cannot install a snapshot");
}

err_t snapshots_load_state(struct cluster *c)
{
    uint64_t hash_seed[2];
    struct store_txn *txn;
    err_t err = rng_fill(c->options.rng, (uint8_t *)hash_seed, sizeof(hash_seed));
    if (err != E_OK)
        return err;
    ks_state_close(&c->state);
    ks_state_init(&c->state, hash_seed);
    c->state.build = c->build;
    err = store_begin_read(c->store, &txn);
    if (err != E_OK)
        return err;
    err = ks_load_state(&c->state, txn);
    store_abort(txn);
    return err;
}
