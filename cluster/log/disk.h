/* disk.h - the few disk operations of this floor, behind a table so that a test can make them fail, and small
 * files written whole or not at all. Blocking: for start-up and pool threads. */
#ifndef CLUSTER_LOG_DISK_H
#define CLUSTER_LOG_DISK_H

#include <stdbool.h>
#include <sys/types.h>

#include "base/err.h"
#include "base/wire.h"

enum { DISK_PATH_MAX = 4096 };

struct disk {
    ssize_t (*pwrite)(void *context, int fd, const void *data, size_t len, off_t at);
    int (*sync)(void *context, int fd); /* data and what is needed to find it: fdatasync */
    void *context;
    /* If set, disk_replace calls this instead of writing (cluster/node/files.h). */
    err_t (*replace)(void *context, const char *dir, const char *name, struct bytes content);
};

extern const struct disk disk_real;

/* dir/name; E_LIMIT if it does not fit. */
err_t disk_path(char out[DISK_PATH_MAX], const char *dir, const char *name);
/* All of it at that offset, resuming short writes. */
err_t disk_write(const struct disk *disk, int fd, struct bytes data, off_t at);
err_t disk_sync(const struct disk *disk, int fd);
err_t disk_sync_dir(const char *dir);
/* A directory of mode 0700, made if absent; its parent must exist. */
err_t disk_make_dir(const char *dir);
err_t disk_make_subdir(char out[DISK_PATH_MAX], const char *dir, const char *name);
/* The whole file (heap, the caller frees), at most max octets (E_LIMIT). E_NOT_FOUND. */
err_t disk_read(const char *path, size_t max, uint8_t **out, size_t *out_len);
/* Reads a whole file into buf. The reader holds any error of disk_read, and buf is then unchanged. */
struct reader disk_read_small(const char *dir, const char *name, uint8_t *buf, size_t size);
void disk_remove_tree(const char *dir, const char *name); /* best effort; follows no symbolic link */
/* Also true if the path is too long to check, so that a marker file is never overlooked. */
bool disk_exists(const char *dir, const char *name);
/* dir/name holds the old content or the new one, after a crash at any moment: NAME.tmp, sync, rename, sync of
 * the directory. Mode 0600. */
err_t disk_replace(const struct disk *disk, const char *dir, const char *name, struct bytes content);
/* The same for content in several parts. It always writes, even if disk->replace is set. */
err_t disk_replace_parts(const struct disk *disk, const char *dir, const char *name,
                         const struct bytes *parts, size_t count);

#endif
