#include "cluster/replication/snapshots.h"

#include <stdlib.h>

#include "cluster/apply/ks_load.h"
#include "cluster/replication/replication.h"

enum {
    LOG_BYTES_MIN = 1 << 20,  /* A smaller log is not worth a snapshot. */
    LOG_BYTES_MAX = 64 << 20, /* The log is also in memory, so it may not grow with the state forever. */
    ENTRY_OVERHEAD = 64,      /* approximate bytes per entry in addition to its data, in memory and on disk */
    CATCH_UP_FACTOR = 4,      /* The log may grow to this multiple of its limits for a lagging follower. */
    TRAILING_ENTRIES = 256,   /* These are kept before a snapshot, for followers that lag slightly. */
};

void snapshots_set_newest(struct cluster *c, uint64_t index, size_t len)
{
    struct snapshots *s = &c->replication->snapshots;
    s->index = s->weighed_index = index;
    s->len = len;
    s->log_bytes = 0;
}

/* Runs on the snapshot worker. LMDB reuses no page while an older reader is open, so the state is copied to
 * memory and the reader is closed before the first access to the file. */
static void save_local_snapshot(struct cluster *c)
{
    struct snapshots *s = &c->replication->snapshots;
    uint8_t *dump;
    s->err = store_dump(s->txn, &dump, &s->saved_len);
    store_abort(s->txn);
    if (s->err == E_OK)
        s->err = snapshot_save(c->wal_dir, c->disk, &s->meta, (struct bytes){dump, s->saved_len});
    free(dump);
}

static void on_local_snapshot_saved(struct cluster *c)
{
    struct snapshots *s = &c->replication->snapshots;
    struct raft_node_update update;
    if (node_has_failed(c))
        return;
    if (s->err == E_OK)
        s->err = raft_node_snapshot_done(c->raft, node_mono_ms(c), &s->meta, TRAILING_ENTRIES, &update);
    if (s->err != E_OK) {
        fatal_stop(c, s->err, "cannot write a snapshot");
        return;
    }
    snapshots_set_newest(c, s->meta.index, s->saved_len);
    log_writer_prune(c, s->index > TRAILING_ENTRIES ? s->index - TRAILING_ENTRIES : 1);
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

static void weigh_applied_entries(struct cluster *c)
{
    struct snapshots *s = &c->replication->snapshots;
    while (s->weighed_index < c->applied_index) {
        const struct raft_node_entry *entry = raft_node_entry(c->raft, ++s->weighed_index);
        s->log_bytes += entry != NULL ? entry->data.len + ENTRY_OVERHEAD : 0;
    }
}

/* Waiting until the log outweighs the previous snapshot keeps the total writes proportional to the log. */
static bool is_due(struct cluster *c)
{
    const struct snapshots *s = &c->replication->snapshots;
    uint64_t entries_max = c->options.snapshot_entries != 0 ? c->options.snapshot_entries : SNAPSHOT_ENTRIES;
    uint64_t bytes_max = MIN(MAX(s->len, LOG_BYTES_MIN), LOG_BYTES_MAX);
    if (follower_needs_log(c)) {
        entries_max *= CATCH_UP_FACTOR;
        bytes_max = (uint64_t)CATCH_UP_FACTOR * LOG_BYTES_MAX;
    }
    return c->applied_index - s->index >= entries_max || s->log_bytes >= bytes_max;
}

void snapshots_step(struct cluster *c)
{
    struct snapshots *s = &c->replication->snapshots;
    weigh_applied_entries(c);
    if (!is_due(c) || cluster_loop_is_busy(c->loop, DISK_WORKER_SNAPSHOT) ||
        c->replication->updates.installing || node_is_shutting_down(c))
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
    cluster_loop_run(c->loop, DISK_WORKER_SNAPSHOT, save_local_snapshot, on_local_snapshot_saved);
}

/* Runs on the log worker, because it also empties the log. */
static void save_received(struct cluster *c)
{
    const struct raft_node_update *received = &c->replication->updates.received;
    err_t err = snapshot_save(c->wal_dir, c->disk, &received->install_meta, received->install_stream);
    c->replication->snapshots.err = err == E_OK ? log_writer_reset(c, received->install_meta.index) : err;
}

static void on_received_saved(struct cluster *c)
{
    struct snapshots *s = &c->replication->snapshots;
    s->install_saved = s->err == E_OK;
    if (s->err != E_OK)
        fatal_stop(c, s->err, "cannot install a snapshot");
}

bool snapshots_prepare_install(struct cluster *c)
{
    const struct snapshots *s = &c->replication->snapshots;
    bool is_writing =
        cluster_loop_is_busy(c->loop, DISK_WORKER_LOG) || cluster_loop_is_busy(c->loop, DISK_WORKER_SNAPSHOT);
    if (!c->replication->updates.installing || is_writing || node_has_failed(c) || !term_gate_is_open(c))
        return false;
    conditions_set(c, CONDITION_BIT(INSTALLING), true);
    if (!s->install_saved)
        cluster_loop_run(c->loop, DISK_WORKER_LOG, save_received, on_received_saved);
    return s->install_saved;
}

void snapshots_install(struct cluster *c)
{
    const struct raft_node_update *received = &c->replication->updates.received;
    err_t err = store_restore(c->store, received->install_stream);
    if (err == E_OK)
        err = ks_load_store(&c->state, c->store, c->build, c->options.rng);
    if (err == E_OK) {
        c->applied_index = received->install_meta.index;
        snapshots_set_newest(c, c->applied_index, received->install_stream.len);
        peers_mark_stale(c);
    }
    c->replication->snapshots.install_saved = false;
    conditions_set(c, CONDITION_BIT(INSTALLING), false);
    raft_update_on_installed(c, err);
}
