#include "cluster/replication/log_writer.h"

#include "cluster/replication/replication.h"

enum { ENTRY_SYNCS = 1, TERM_SYNCS = 2 }; /* Saving the term syncs a file and its directory. */

err_t log_writer_reset(struct cluster *c, uint64_t snapshot_index)
{
    struct wal_batch *batch = &c->replication->log.job.batch;
    err_t err = wal_batch_reset(batch, snapshot_index + 1);
    return err == E_OK ? wal_append(c->replication->wal, batch) : err;
}

void log_writer_prune(struct cluster *c, uint64_t index)
{
    c->replication->log.prune_index = index;
}

/* Runs on the log worker, which may use only the job, the log and fields that never change. */
static void save_term(struct cluster *c)
{
    struct log_job *job = &c->replication->log.job;
    job->err = wal_meta_write(c->wal_dir, c->disk, c->node_id, &job->meta);
    job->finished_ms = node_mono_ms(c);
}

static void on_term_saved(struct cluster *c)
{
    struct log_job *job = &c->replication->log.job;
    disk_latency_end(c, job->finished_ms);
    if (job->err == E_OK)
        term_gate_on_saved(c, job->change);
    else
        fatal_stop(c, job->err, "cannot save the Raft term and vote");
}

/* Runs on the log worker. */
static void save_entries(struct cluster *c)
{
    struct log_job *job = &c->replication->log.job;
    job->err = wal_append(c->replication->wal, &job->batch);
    job->finished_ms = node_mono_ms(c);
    if (job->err == E_OK && job->prune_index > 0)
        job->err = wal_prune(c->replication->wal, job->prune_index);
    if (job->err == E_OK && job->prune_index > 0)
        job->err = snapshot_prune(c->wal_dir, job->snapshot_index);
    job->wal_bytes = wal_bytes(c->replication->wal);
}

static void on_entries_saved(struct cluster *c)
{
    struct log_job *job = &c->replication->log.job;
    disk_latency_end(c, job->writes > 0 ? job->finished_ms : 0);
    c->replication->log.wal_bytes = job->wal_bytes;
    if (job->err != E_OK)
        fatal_stop(c, job->err, "cannot write the Raft log");
    for (size_t i = 0; i < job->writes && !node_has_failed(c); i++)
        raft_update_on_written(c);
}

/* Adds one queued write to the job's batch, or nothing if it does not fit (E_FULL). Entries that a later
 * write replaces are left to that write, or the log could hold new entries after outdated ones. */
static err_t add_write(struct cluster *c, size_t position)
{
    const struct raft_updates *updates = &c->replication->updates;
    struct log_write write = updates->writes[(updates->oldest_write + position) % RAFT_PENDING_MAX];
    struct wal_batch *batch = &c->replication->log.job.batch;
    struct wal_batch before = *batch;
    uint64_t last = MIN(write.first_index + write.count - 1, raft_node_write_last(c->raft, position));
    for (uint64_t index = write.first_index; index <= last; index++) {
        const struct raft_node_entry *entry = raft_node_entry(c->raft, index);
        if (entry == NULL)
            break; /* Raft has discarded this part of the log. */
        struct wal_entry record = {index, entry->term, (uint8_t)entry->kind, entry->data};
        err_t err = wal_batch_add(batch, &record);
        if (err != E_OK) {
            batch->len = before.count > 0 ? before.len : 0;
            batch->count = before.count;
            batch->last_index = before.last_index;
            return err;
        }
    }
    return E_OK;
}

void log_writer_step(struct cluster *c)
{
    struct log_writer *log = &c->replication->log;
    struct log_job *job = &log->job;
    const struct raft_updates *updates = &c->replication->updates;
    if (cluster_loop_is_busy(c->loop, DISK_WORKER_LOG) || node_has_failed(c))
        return;
    if (!term_gate_is_open(c)) {
        job->meta = c->replication->meta;
        job->change = c->replication->term.changes;
        disk_latency_begin(c, TERM_SYNCS);
        cluster_loop_run(c->loop, DISK_WORKER_LOG, save_term, on_term_saved);
        return;
    }
    if (updates->installing || (updates->write_count == 0 && log->prune_index == 0))
        return;
    /* After a power failure, a log that names a new voter is useless without that voter's address. */
    if (files_is_pending(c, PEERS_FILE))
        return;
    job->prune_index = log->prune_index;
    job->snapshot_index = c->replication->snapshots.index;
    log->prune_index = 0;
    for (job->writes = 0; job->writes < updates->write_count; job->writes++) {
        err_t err = add_write(c, job->writes);
        if (err == E_FULL && job->writes > 0)
            break;
        if (err != E_OK) {
            fatal_stop(c, err, "cannot append to the Raft log");
            return;
        }
    }
    disk_latency_begin(c, ENTRY_SYNCS);
    cluster_loop_run(c->loop, DISK_WORKER_LOG, save_entries, on_entries_saved);
}
