/* files.h - saves small files in the data directory without blocking the event loop.
 *
 * Writes are grouped into batches. One worker runs the batches in order, and a failed write skips the rest of
 * its batch. cluster_stop waits for all of them. For a single file, use cluster_save or cluster_unlink. */
#ifndef CLUSTER_NODE_FILES_H
#define CLUSTER_NODE_FILES_H

#include "cluster/cluster.h"
#include "cluster/log/disk.h"

/* The names in the data directory that several components use. */
#define CLUSTER_CA_FILE "ca.crt"
#define CLUSTER_CERT_FILE "cluster.crt"
#define REMOVED_FILE "removed"
#define PEERS_FILE "peers"
#define DATA_SWAP_ARCHIVE_PREFIX "before-recovery-"

enum { FILE_NAME_MAX = 32, FILE_BATCH_MAX = 8, FILE_QUEUE_MAX = 32 };

struct file_write {
    char name[FILE_NAME_MAX];
    uint8_t *data; /* NULL removes the file. */
    size_t len;
};

struct file_batch {
    struct file_write writes[FILE_BATCH_MAX];
    size_t count;
    cluster_saved_fn done;
};

struct file_queue {
    struct disk collector;                     /* returned by files_begin */
    struct file_batch draft;                   /* the batch between files_begin and files_commit */
    struct file_batch batches[FILE_QUEUE_MAX]; /* The worker is writing the first. */
    size_t count;
    err_t err; /* the result of the first batch */
};

/* Starts a batch. disk_replace on the returned disk only adds a copy of the content to that batch. */
const struct disk *files_begin(struct cluster *c);
err_t files_remove(struct cluster *c, const char *name); /* adds a removal to that batch */
/* Queues the batch, or discards it and returns err if that is an error. After E_OK, done (if not NULL) runs
 * when the batch is durable or has failed. It supersedes a waiting batch with the same files and callback, so
 * that a stalled disk does not fill the queue (E_FULL). An empty batch is dropped without a callback. */
err_t files_commit(struct cluster *c, err_t err, cluster_saved_fn done);
bool files_is_pending(const struct cluster *c, const char *name);
void files_close(struct cluster *c);

#endif
