/* snapshot_file.h - a snapshot of the state on disk: what it stands for (index, term, voters) and the store's
 * stream. Written in the pool, synced and then renamed into place, so that a file under its final name is
 * whole. Blocking. */
#ifndef CLUSTER_LOG_SNAPSHOT_FILE_H
#define CLUSTER_LOG_SNAPSHOT_FILE_H

#include "cluster/log/disk.h"

enum { SNAPSHOT_CONF_MAX = 4096 }; /* octets of an encoded Raft configuration */

struct snapshot_meta {
    uint64_t index; /* last entry that is in it */
    uint64_t term;
    uint64_t conf_index;
    uint16_t conf_len;
    uint8_t conf[SNAPSHOT_CONF_MAX]; /* opaque: of raft_node */
};

/* Writes DIR/snapshot-INDEX with the output of store_dump. */
err_t snapshot_save(const char *dir, const struct disk *disk, const struct snapshot_meta *meta,
                    struct bytes dump);

/* The newest snapshot; *data is heap, the stream is data[*offset ..]. E_NOT_FOUND: none. E_CORRUPT: file
 * (DISK_PATH_MAX, set whenever there is one) is damaged. Leftovers of an unfinished write are removed. */
err_t snapshot_load(const char *dir, struct snapshot_meta *meta, uint8_t **data, struct bytes *stream,
                    char file[DISK_PATH_MAX]);
/* Removes those older than index. */
err_t snapshot_prune(const char *dir, uint64_t index);

#endif
