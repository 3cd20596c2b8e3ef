#include "cluster/replication/log_writer.h"

#include "cluster/node/node.h"
#include "cluster/replication/raft_update.h"
#include "cluster/replication/replication.h"

enum { ENTRY_SYNCS = 1, TERM_SYNCS = 2 }; /* Saving the term syncs a file and its directory. */

void log_writer_run(struct cluster *c, void (*work)(void *), void (*done)(void *), unsigned syncs)
{
    struct log_job *job = &c->replication->log.job;
    job->job = (struct cluster_job){work, done, c};
    job->running = true;
    disk_latency_begin(c, syncs);
    cluster_loop_run(c->loop, DISK_WORKER_LOG, &job->job);
}

/* Runs on the log worker, which may use only the job, the log and fields that never change. */
static void save_term(void *context)
{
    struct cluster *c = context;
    struct log_job *job = &c->replication->log.job;
    job->err = wal_meta_write(c->wal_dir, c->disk, c->node_id, &job->meta);
    job->finished_ms = node_mono_ms(c);
}

static void on_term_saved(void *context)
{
    struct cluster *c = context;
    struct log_job *job = &c->replication->log.job;
    disk_latency_end(c, job->finished_ms);
    job->running = false;
    if (job->err == E_OK)
        term_gate_on_saved(c, job->change);
    else
        fatal_stop(c, job->err, "cannot save the Raft term and vote");
}

/* Runs on the log worker. */
static void save_entries(void *context)
{
    struct cluster *c = context;
    struct log_job *job = &c->replication->log.job;
    job->err = wal_append(c->replication->wal, &job->batch);
    job->finished_ms = node_mono_ms(c);
    if (job->err == E_OK && job->prune_index > 0)
        job->err = wal_prune(c->replication->wal, job->prune_index);
    if (job->err == E_OK && job->prune_index > 0)
        job->err = snapshot_prune(c->wal_dir, job->snapshot_index);
    job->wal_bytes = wal_bytes(c->replication->wal);
}

err_t log_writer_complete(struct cluster *c, struct raft_node_update *update)
{
    struct log_writer *log = &c->replication->log;
    log->head = (log->head + 1) % RAFT_PENDING_MAX;
    log->count--;
    return raft_node_persisted(c->raft, node_mono_ms(c), update);
}

static void on_entries_saved(void *context)
{
    struct cluster *c = context;
    struct log_job *job = &c->replication->log.job;
    struct raft_node_update update;
    if (job->writes > 0)
        disk_latency_end(c, job->finished_ms);
    else
        disk_latency_discard(c);
    job->running = false;
    c->replication->log.wal_bytes = job->wal_bytes;
    if (job->err != E_OK)
        fatal_stop(c, job->err, "cannot write the Raft log");
    for (size_t i = 0; i < job->writes && !node_has_failed(c); i++)
        raft_update_process_or_fail(c, log_writer_complete(c, &update), &update);
}

/* Adds one queued write to the job's batch, or nothing if it does not fit (E_FULL). Entries that a later
 * write replaces are left to that write, or the log could hold new entries after outdated ones. */
static err_t add_write(struct cluster *c, size_t position)
{
    struct log_writer *log = &c->replication->log;
    struct log_write write = log->ring[(log->head + position) % RAFT_PENDING_MAX];
    struct wal_batch *batch = &log->job.batch;
    struct wal_batch before = *batch;
    uint64_t last = raft_node_write_last(c->raft, position);
    for (uint64_t index = write.first_index; index < write.first_index + write.count && index <= last;
         index++) {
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
    if (job->running || node_has_failed(c))
        return;
    if (!term_gate_is_open(c)) {
        job->meta = c->replication->meta;
        job->change = c->replication->term.changes;
        log_writer_run(c, save_term, on_term_saved, TERM_SYNCS);
        return;
    }
    if (c->replication->snapshots.installing || (log->count == 0 && log->prune_index == 0))
        return;
    /* After a power failure, a log that names a new voter is useless without that voter's address. */
    if (files_is_pending(c, PEERS_FILE))
        return;
    job->prune_index = log->prune_index;
    job->snapshot_index = c->replication->snapshots.index;
    log->prune_index = 0;
    for (job->writes = 0; job->writes < log->count; job->writes++) {
        err_t err = add_write(c, job->writes);
        if (err == E_FULL && job->writes > 0)
            break;
        if (err != E_OK) {
            fatal_stop(c, err, "cannot append to the Raft log");
            return;
        }
    }
    log_writer_run(c, save_entries, on_entries_saved, ENTRY_SYNCS);
}
