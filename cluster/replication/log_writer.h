/* writer.h - what goes to the disk beside the loop: the log, snapshots, backups, a snapshot that came. */
#ifndef CLUSTER_NODE_WRITER_H
#define CLUSTER_NODE_WRITER_H

#include "cluster/cluster_loop.h"
#include "cluster/log/backup_file.h"
#include "cluster/log/wal.h"
#include "cluster/raft/raft_node.h"

struct cluster;

/* A group of entries that the log must have on disk, in order. */
struct log_write {
    uint64_t first;
    size_t count;
};

struct log_job {
    struct cluster_job job;
    bool running;
    struct wal_batch batch;
    size_t writes;           /* how many of the log_writes are in the batch */
    uint64_t prune_index;    /* 0: none */
    uint64_t snapshot_index; /* older snapshots go too */
    uint64_t octets;         /* of the log, after */
    struct wal_meta meta;    /* term and vote to save */
    uint64_t change;         /* their number in struct term_gate */
    unsigned syncs;          /* that the job needs; 0: its duration says nothing about sync latency */
    uint64_t started_ms, finished_ms;
    err_t err;
};

struct snapshot_job {
    struct cluster_job job;
    bool running;
    struct snapshot_meta meta;
    struct store_txn *txn;
    err_t err;
};

/* A backup that an operator waits for; on the snapshot's lane, so never beside one. */
struct backup_job {
    struct cluster_job job;
    bool running;
    struct backup_head head;
    struct store_txn *txn;
    struct wrap_key data_key;
    char key_file[DISK_PATH_MAX];
    uint8_t *file; /* heap */
    size_t file_len;
    err_t err;
    cluster_backup_fn done;
    void *context;
};

struct disk_writer {
    struct log_write ring[RAFT_PENDING_MAX];
    size_t head, count;
    struct log_job log;
    struct snapshot_job snapshot;
    struct backup_job backup;
    uint64_t snapshot_index;
    uint64_t prune_due; /* entries up to here may leave the disk; 0: nothing to do */
    uint64_t octets;    /* of the log */
    bool slow;
    uint64_t slow_since_ms;
    unsigned sync_ms;    /* follows increases at once and decreases gradually */
    unsigned slow_syncs; /* in a row */
    bool latency_logged;
    bool installing;
    bool install_saved;              /* The snapshot and the emptied log are on disk. */
    struct raft_node_update install; /* meta and stream that wait for the disk */
};

void cluster_disk_take(struct cluster *c, const struct raft_node_update *update); /* what is to be written */
void cluster_log_start(struct cluster *c); /* a log job if there is work and none runs */
void cluster_snapshot_start(struct cluster *c);
void cluster_install_start(struct cluster *c);               /* if one waits and the disk is free */
void cluster_disk_watch(struct cluster *c, uint64_t now_ms); /* is a write to the log overdue? */
unsigned cluster_sync_ms(const struct cluster *c);           /* includes the write in progress */

#endif
