/* log_writer.h - writes the Raft log, term and vote on the log worker, one job at a time. All entries that
 * arrive during one job go into the next, so they share a sync without any added delay. */
#ifndef CLUSTER_REPLICATION_LOG_WRITER_H
#define CLUSTER_REPLICATION_LOG_WRITER_H

#include "cluster/cluster.h"
#include "cluster/log/wal.h"
#include "cluster/node/cluster_loop.h"
#include "cluster/raft/raft_node.h"

/* The entries of one Raft update. Raft keeps their content. */
struct log_write {
    uint64_t first_index;
    size_t count;
};

/* While a job is running, the worker owns its inputs and results. */
struct log_job {
    struct cluster_job job;
    bool running;
    struct wal_batch batch;
    size_t writes;           /* how many log_writes the batch holds */
    uint64_t prune_index;    /* If not 0, entries up to this one are deleted afterwards, */
    uint64_t snapshot_index; /* and so are the snapshots before this one. */
    struct wal_meta meta;    /* the term and vote to save */
    uint64_t change;         /* their number in struct term_gate */
    /* The results. */
    err_t err;
    uint64_t finished_ms, wal_bytes;
};

struct log_writer {
    struct log_write ring[RAFT_PENDING_MAX]; /* queued by raft_update.c, and not yet durable */
    size_t head, count;
    struct log_job job;
    uint64_t prune_index; /* for the next job; set by snapshots.c */
    uint64_t wal_bytes;   /* the size of the log on disk */
};

void log_writer_step(struct cluster *c); /* starts a job if there is work and the worker is idle */
/* Starts a job on the idle worker. Both functions receive the cluster, and done must clear job.running.
 * syncs is the number of syncs in the job, or 0 if its duration says nothing about disk latency. */
void log_writer_run(struct cluster *c, void (*work)(void *), void (*done)(void *), unsigned syncs);
/* Removes the oldest write from the queue, and reports it to Raft as durable. */
err_t log_writer_complete(struct cluster *c, struct raft_node_update *update) MUST_USE;

#endif
