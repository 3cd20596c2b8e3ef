/* snapshots.h - takes and installs snapshots. A snapshot is a dump of the store, and replaces the log up to
 * its index. Each server takes its own. A follower installs the leader's if it needs a deleted entry. */
#ifndef CLUSTER_REPLICATION_SNAPSHOTS_H
#define CLUSTER_REPLICATION_SNAPSHOTS_H

#include "cluster/cluster.h"
#include "cluster/log/snapshot_file.h"

struct snapshots {
    uint64_t index;            /* of the newest snapshot on disk */
    size_t len, saved_len;     /* its size in bytes, and that of the one being taken */
    uint64_t weighed_index;    /* the last entry that log_bytes includes */
    uint64_t log_bytes;        /* the size of the applied entries after the snapshot */
    struct snapshot_meta meta; /* of the snapshot that is being taken */
    struct store_txn *txn;     /* the read transaction that supplies its content */
    err_t err;                 /* the result of the last save; only one snapshot is saved at a time */
    bool install_saved;        /* The received snapshot is on disk, and the log has been emptied. */
};

void snapshots_set_newest(struct cluster *c, uint64_t index, size_t len);
void snapshots_step(struct cluster *c); /* starts taking a snapshot if one is due */
/* Saves a received snapshot on the log worker. Once that is complete, it returns true, and the caller must
 * call snapshots_install, which replaces the state and needs no sync. */
bool snapshots_prepare_install(struct cluster *c);
void snapshots_install(struct cluster *c);

#endif
