/* backup.h - a sealed copy of the whole state at one index: the loop begins a read transaction, the
 * pool reads it to its end and seals it, so nothing waits meanwhile. */
#ifndef CLUSTER_SERVICES_BACKUP_H
#define CLUSTER_SERVICES_BACKUP_H

#include "cluster/cluster_admin.h"
#include "cluster/log/backup_file.h"
#include "cluster/node/cluster_loop.h"

/* A backup that an operator waits for; on the snapshot's lane, so never beside one. */
struct backup_job {
    struct cluster_job job;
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

struct backup_head backup_describe(const struct cluster *c);

#endif
