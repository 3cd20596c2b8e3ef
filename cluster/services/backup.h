/* backup.h - writes an encrypted copy of the state at one log index. The event loop only opens a read
 * transaction. The snapshot worker does the rest, so a backup and a snapshot never overlap. */
#ifndef CLUSTER_SERVICES_BACKUP_H
#define CLUSTER_SERVICES_BACKUP_H

#include "cluster/cluster_admin.h"
#include "cluster/log/backup_file.h"

struct backup_job {
    struct backup_head head;
    struct store_txn *txn;
    struct wrap_key data_key;
    char key_file[DISK_PATH_MAX];
    uint8_t *file; /* passed to done, which frees it */
    size_t file_len;
    err_t err;
    cluster_backup_fn done;
    void *context;
};

struct backup_head backup_describe(const struct cluster *c); /* for a backup of the current state */

#endif
