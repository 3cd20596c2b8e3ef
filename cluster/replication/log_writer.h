/* log_writer.h - writes the Raft log, term and vote on the log worker, one job at a time. All entries that
 * arrive during one job go into the next, so they share a sync without any added delay. */
#ifndef CLUSTER_REPLICATION_LOG_WRITER_H
#define CLUSTER_REPLICATION_LOG_WRITER_H

#include "cluster/cluster.h"
#include "cluster/log/wal.h"

/* The inputs and results of a job, which belong to the worker while it is busy. */
struct log_job {
    struct wal_batch batch;
    size_t writes;           /* how many log_writes (raft_update.h) the batch holds */
    uint64_t prune_index;    /* If not 0, entries up to this one are deleted afterwards, */
    uint64_t snapshot_index; /* and so are the snapshots before this one. */
    struct wal_meta meta;    /* the term and vote to save */
    uint64_t change;         /* the value of term_gate.changes when meta was copied */
    /* The results. */
    err_t err;
    uint64_t finished_ms, wal_bytes;
};

struct log_writer {
    struct log_job job;
    uint64_t prune_index; /* for the next job */
    uint64_t wal_bytes;   /* the size of the log on disk */
};

void log_writer_step(struct cluster *c); /* starts a job if there is work and the worker is idle */
void log_writer_prune(struct cluster *c, uint64_t index); /* The next job deletes entries up to index. */
/* Empties the log, which then continues after that snapshot. Blocking: for startup and the log worker. */
err_t log_writer_reset(struct cluster *c, uint64_t snapshot_index);

#endif
