#include <stdlib.h>
#include <string.h>

#include "base/event.h"
#include "cluster/apply/ks_load.h"
#include "cluster/log/snapshot_file.h"
#include "cluster/node/node.h"

enum {
    LATENCY_HIGH_MS = 200,
    LATENCY_HIGH_SYNCS = 3,
    CATCH_UP_LOG_FACTOR =
        4, /* The log may grow to this multiple of its limits for a follower that needs it. */
};

static void start_log_job(struct cluster *c, void (*work)(void *), void (*done)(void *), unsigned syncs)
{
    struct log_job *job = &c->writer.log;
    job->job = (struct cluster_job){work, done, c};
    job->running = true;
    job->syncs = syncs;
    job->started_ms = cluster_mono_ms(c);
    cluster_loop_run(c->loop, LANE_LOG, &job->job);
}

static uint64_t ms_per_sync(const struct log_job *job, uint64_t until_ms)
{
    return job->running && job->syncs > 0 ? (until_ms - job->started_ms) / job->syncs : 0;
}

static void measure_sync(struct cluster *c)
{
    struct disk_writer *w = &c->writer;
    unsigned ms = (unsigned)ms_per_sync(&w->log, w->log.finished_ms);
    w->sync_ms = ms > w->sync_ms ? ms : (w->sync_ms + ms) / 2;
    w->slow_syncs = ms >= LATENCY_HIGH_MS ? w->slow_syncs + w->log.syncs : 0;
    if (!w->latency_logged && w->slow_syncs >= LATENCY_HIGH_SYNCS) {
        w->latency_logged = true;
        event(DISK_LATENCY_HIGH, c->data_dir, ms);
    } else if (w->latency_logged && w->sync_ms < LATENCY_HIGH_MS / 4) {
        w->latency_logged = false;
        event(DISK_LATENCY_NORMAL, c->data_dir, ms);
    }
}

unsigned cluster_sync_ms(const struct cluster *c)
{
    uint64_t ms = ms_per_sync(&c->writer.log, cluster_mono_ms(c));
    if (ms < c->writer.sync_ms)
        ms = c->writer.sync_ms;
    return ms < SYNC_MS_MAX ? (unsigned)ms : SYNC_MS_MAX;
}

static void term_work(void *context)
{
    struct cluster *c = context;
    struct log_job *job = &c->writer.log;
    job->err = wal_meta_write(c->wal_dir, c->disk, c->node_id, &job->meta);
    job->finished_ms = cluster_mono_ms(c);
}

static void term_done(void *context)
{
    struct cluster *c = context;
    struct log_job *job = &c->writer.log;
    measure_sync(c);
    job->running = false;
    if (job->err == E_OK)
        cluster_term_saved(c, job->change);
    else
        cluster_fatal(c, job->err, "cannot save the Raft term and vote");
}

/* On the log's thread: nothing of the cluster but the job, the log and constants is touched here. */
static void log_work(void *context)
{
    struct cluster *c = context;
    struct log_job *job = &c->writer.log;
    job->err = wal_append(c->wal, &job->batch);
    job->finished_ms = cluster_mono_ms(c);
    if (job->err == E_OK && job->prune_index > 0)
        job->err = wal_prune(c->wal, job->prune_index);
    if (job->err == E_OK && job->prune_index > 0)
        job->err = snapshot_prune(c->wal_dir, job->snapshot_index);
    job->octets = wal_bytes(c->wal);
}

void cluster_disk_take(struct cluster *c, const struct raft_node_update *update)
{
    if (update->first_index != 0) {
        struct log_write *write = &c->writer.ring[(c->writer.head + c->writer.count) % RAFT_PENDING_MAX];
        *write = (struct log_write){update->first_index, update->entry_count};
        c->writer.count++; /* raft_node has the same bound and keeps it */
    }
    if (update->install) {
        c->writer.install = *update;
        c->writer.installing = true;
    }
}

static void log_done(void *context)
{
    struct cluster *c = context;
    struct log_job *job = &c->writer.log;
    if (job->writes > 0)
        measure_sync(c);
    job->running = false;
    c->writer.octets = job->octets;
    if (job->err != E_OK) {
        cluster_fatal(c, job->err, "cannot write the Raft log");
    } else {
        for (size_t i = 0; i < job->writes && !c->dead; i++) {
            struct raft_node_update update;
            c->writer.head = (c->writer.head + 1) % RAFT_PENDING_MAX;
            c->writer.count--;
            err_t err = raft_node_persisted(c->node, cluster_mono_ms(c), &update);
            if (err == E_OK)
                cluster_take(c, &update);
            else
                cluster_fatal(c, err, "internal Raft error");
        }
    }
}

void cluster_disk_watch(struct cluster *c, uint64_t now_ms)
{
    const struct log_job *job = &c->writer.log;
    unsigned limit_ms = c->options.disk_slow_ms != 0 ? c->options.disk_slow_ms : DISK_SLOW_MS;
    bool slow = ms_per_sync(job, now_ms) >= limit_ms;
    if (slow == c->writer.slow)
        return;
    c->writer.slow = slow;
    if (slow)
        c->writer.slow_since_ms = job->started_ms;
    if (slow)
        event(DISK_SLOW, (unsigned long long)limit_ms);
    else
        event(DISK_RECOVERED, (unsigned long long)(now_ms - c->writer.slow_since_ms));
}

/* All entries of one write, or none when they do not fit any more. What a later write replaces comes with that one: a log between the two would
 * have old entries before new ones. */
static err_t add_write(struct cluster *c, const struct log_write *write, uint64_t last)
{
    struct wal_batch *batch = &c->writer.log.batch;
    struct wal_batch before = *batch;
    for (size_t i = 0; i < write->count && write->first + i <= last; i++) {
        const struct raft_node_entry *from = raft_node_entry(c->node, write->first + i);
        if (from == NULL)
            break; /* of a log that was given up */
        struct wal_entry entry = {write->first + i, from->term, (uint8_t)from->kind, from->data};
        err_t err = wal_batch_add(batch, &entry);
        if (err == E_OK)
            continue;
        batch->len = before.count > 0 ? before.len : 0;
        batch->count = before.count;
        batch->last_index = before.last_index;
        return err;
    }
    return E_OK;
}

/* What gathered while the last write was on its way goes in one: group commit without waiting for it. */
void cluster_log_start(struct cluster *c)
{
    struct log_job *job = &c->writer.log;
    if (job->running || c->dead)
        return;
    if (!cluster_term_is_saved(c)) {
        job->meta = c->meta;
        job->change = c->term.changes;
        start_log_job(c, term_work, term_done, 2); /* the file and its directory */
        return;
    }
    if (c->writer.installing || (c->writer.count == 0 && c->writer.prune_due == 0))
        return;
    /* A log that names a new voter is useless after a power failure unless that voter's address is on disk. */
    if (cluster_file_is_pending(c, PEERS_FILE))
        return;
    job->writes = 0;
    job->prune_index = c->writer.prune_due;
    job->snapshot_index = c->writer.snapshot_index;
    c->writer.prune_due = 0;
    while (job->writes < c->writer.count) {
        err_t err = add_write(c, &c->writer.ring[(c->writer.head + job->writes) % RAFT_PENDING_MAX],
                              raft_node_write_last(c->node, job->writes));
        if (err == E_FULL && job->writes > 0)
            break;
        if (err != E_OK) {
            cluster_fatal(c, err, "cannot append to the Raft log");
            return;
        }
        job->writes++;
    }
    start_log_job(c, log_work, log_done, 1);
}

static err_t write_snapshot(const struct cluster *c, const struct snapshot_meta *meta, struct bytes stream)
{
    struct snapshot_writer w;
    err_t err = snapshot_writer_open(&w, c->wal_dir, c->disk, meta);
    for (size_t at = 0; at < stream.len && err == E_OK; at += STORE_CHUNK_MAX) {
        size_t len = stream.len - at < STORE_CHUNK_MAX ? stream.len - at : STORE_CHUNK_MAX;
        err = snapshot_writer_chunk(&w, (struct bytes){stream.data + at, len});
    }
    err_t end = snapshot_writer_close(&w);
    return err == E_OK ? end : err;
}

/* Runs on the snapshot thread. LMDB reuses no page while an older reader is open, so the state is copied to
 * memory and the reader is closed before the first access to the file. */
static void snapshot_work(void *context)
{
    struct cluster *c = context;
    struct snapshot_job *job = &c->writer.snapshot;
    uint8_t *stream;
    size_t len;
    job->err = cluster_dump(job->txn, &stream, &len);
    store_abort(job->txn);
    job->txn = NULL;
    if (job->err == E_OK)
        job->err = write_snapshot(c, &job->meta, (struct bytes){stream, len});
    free(stream);
}

static void snapshot_done(void *context)
{
    struct cluster *c = context;
    struct snapshot_job *job = &c->writer.snapshot;
    struct raft_node_update update;
    job->running = false;
    err_t err = job->err;
    if (err == E_OK && !c->dead)
        err = raft_node_snapshot_done(c->node, cluster_mono_ms(c), &job->meta, SNAPSHOT_TRAILING, &update);
    if (err != E_OK) {
        cluster_fatal(c, err, "cannot write a snapshot");
    } else if (!c->dead) {
        c->writer.snapshot_index = job->meta.index;
        c->writer.prune_due = job->meta.index > SNAPSHOT_TRAILING ? job->meta.index - SNAPSHOT_TRAILING : 1;
        cluster_take(c, &update);
    }
}

/* Compacting now would force that follower to start again with a new snapshot. */
static bool follower_needs_log(struct cluster *c)
{
    for (size_t i = 0; i < c->peers.count && c->applied_index > SNAPSHOT_TRAILING; i++)
        if (c->peers.list[i].up && raft_node_is_catching_up(c->node, c->peers.list[i].raft_id,
                                                            c->applied_index - SNAPSHOT_TRAILING + 1))
            return true;
    return false;
}

void cluster_snapshot_start(struct cluster *c)
{
    struct snapshot_job *job = &c->writer.snapshot;
    uint64_t every = c->options.snapshot_entries != 0 ? c->options.snapshot_entries : SNAPSHOT_ENTRIES;
    uint64_t factor = follower_needs_log(c) ? CATCH_UP_LOG_FACTOR : 1;
    bool due = c->applied_index - c->writer.snapshot_index >= factor * every ||
               raft_node_log_bytes(c->node) >= factor * snapshot_log_octets;
    if (job->running || c->writer.backup.running || c->dead || c->stopping || c->writer.installing || !due)
        return;
    err_t err = raft_node_snapshot_meta(c->node, c->applied_index, &job->meta);
    if (err == E_STATE)
        return;
    if (err == E_OK)
        err = store_begin_read(c->store, &job->txn);
    if (err != E_OK) {
        cluster_fatal(c, err, "cannot start a snapshot");
        return;
    }
    job->job = (struct cluster_job){snapshot_work, snapshot_done, c};
    job->running = true;
    cluster_loop_run(c->loop, LANE_SNAPSHOT, &job->job);
}

static void install_work(void *context)
{
    struct cluster *c = context;
    struct log_job *job = &c->writer.log;
    job->err = write_snapshot(c, &c->writer.install.install_meta, c->writer.install.install_stream);
    if (job->err == E_OK)
        job->err = wal_batch_reset(&job->batch, c->writer.install.install_meta.index + 1);
    if (job->err == E_OK)
        job->err = wal_append(c->wal, &job->batch);
}

static void install_done(void *context)
{
    struct cluster *c = context;
    c->writer.log.running = false;
    c->writer.install_saved = c->writer.log.err == E_OK;
    if (!c->writer.install_saved)
        cluster_fatal(c, c->writer.log.err, "cannot install a snapshot");
}

/* Writes that wait are of the log that the snapshot replaces: raft_node counts them for nothing, in order. */
static err_t drop_writes(struct cluster *c)
{
    while (c->writer.count > 0) {
        struct raft_node_update update;
        c->writer.head = (c->writer.head + 1) % RAFT_PENDING_MAX;
        c->writer.count--;
        err_t err = raft_node_persisted(c->node, cluster_mono_ms(c), &update);
        if (err != E_OK)
            return err;
    }
    return E_OK;
}

static err_t install(struct cluster *c, struct raft_node_update *update)
{
    uint64_t index = c->writer.install.install_meta.index;
    err_t err = store_restore(c->store, c->writer.install.install_stream);
    if (err == E_OK)
        err = cluster_load_state(c);
    if (err == E_OK)
        err = drop_writes(c);
    if (err != E_OK)
        return err;
    c->applied_index = c->writer.snapshot_index = index;
    cluster_peers_changed(c);
    return raft_node_installed(c->node, cluster_mono_ms(c), update);
}

/* The log thread makes the snapshot durable. The loop then loads it, which needs no sync. */
void cluster_install_start(struct cluster *c)
{
    struct raft_node_update update;
    if (!c->writer.installing || c->writer.log.running || c->writer.snapshot.running ||
        c->writer.backup.running || c->dead || !cluster_term_is_saved(c))
        return;
    cluster_conditions_set(c, CONDITION_BIT(INSTALLING), true);
    if (!c->writer.install_saved) {
        start_log_job(c, install_work, install_done, 0);
        return;
    }
    err_t err = install(c, &update);
    c->writer.installing = c->writer.install_saved = false;
    cluster_conditions_set(c, CONDITION_BIT(INSTALLING), false);
    if (err == E_OK)
        cluster_take(c, &update);
    else
        cluster_fatal(c, err, "cannot install a snapshot");
}

err_t cluster_load_state(struct cluster *c)
{
    unrecorded_applied(c, c->state.cluster.time_ms);
    uint64_t seed[2];
    struct store_txn *txn;
    err_t err = rng_fill(c->options.rng, (uint8_t *)seed, sizeof(seed));
    if (err != E_OK)
        return err;
    ks_state_close(&c->state);
    ks_state_init(&c->state, seed);
    c->state.build = c->levels.build;
    err = store_begin_read(c->store, &txn);
    if (err != E_OK)
        return err;
    err = ks_load_state(&c->state, txn);
    store_abort(txn);
    return err;
}
