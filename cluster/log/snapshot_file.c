#include "cluster/log/snapshot_file.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/err_errno.h"
#include "storage/crc32c.h"

static const uint8_t snapshot_magic[8] = {'Q', 'R', 'T', 'S', 'N', 'A', 'P', '1'};
static const char prefix[] = "snapshot-";
enum {
    HEAD_MAX = 8 + 8 + 8 + 8 + 2 + SNAPSHOT_CONF_MAX,
    LENGTH_LEN = 8,
    CRC_LEN = 4,
    TAIL_LEN = LENGTH_LEN + CRC_LEN, /* length of the file u64, CRC-32C u32 of all before */
    DIGITS = 20,
    NAME_LEN = sizeof(prefix) + DIGITS,
};
static const uint64_t snapshot_len_max = (uint64_t)1 << 34;

static const char *file_name(uint64_t index, char out[NAME_LEN])
{
    snprintf(out, NAME_LEN, "%s%020" PRIu64, prefix, index);
    return out;
}

err_t snapshot_save(const char *dir, const struct disk *disk, const struct snapshot_meta *meta,
                    struct bytes dump)
{
    char name[NAME_LEN];
    uint8_t buf[HEAD_MAX], end[TAIL_LEN];
    struct writer head = writer_over(buf, sizeof(buf));
    write_bytes(&head, BYTES_OF(snapshot_magic));
    write_u64(&head, meta->index);
    write_u64(&head, meta->term);
    write_u64(&head, meta->conf_index);
    write_u16(&head, meta->conf_len);
    write_bytes(&head, (struct bytes){meta->conf, meta->conf_len});
    struct writer tail = writer_over(end, sizeof(end));
    write_u64(&tail, head.len + dump.len + TAIL_LEN); /* The file's length reveals a truncation. */
    write_u32(&tail, crc32c(crc32c(crc32c(0, writer_bytes(&head)), dump), writer_bytes(&tail)));
    struct bytes parts[] = {writer_bytes(&head), dump, {end, LENGTH_LEN}, {end + LENGTH_LEN, CRC_LEN}};
    return disk_replace_parts(disk, dir, file_name(meta->index, name), parts, ARRAY_LEN(parts));
}

static bool index_of(const char *name, uint64_t *index, bool *left_over)
{
    size_t len = strlen(name), fixed = sizeof(prefix) - 1;
    if (len < fixed + DIGITS || strncmp(name, prefix, fixed) != 0 ||
        strspn(name + fixed, "0123456789") != DIGITS)
        return false;
    *left_over = strcmp(name + fixed + DIGITS, ".tmp") == 0;
    *index = strtoull(name + fixed, NULL, 10);
    return *left_over || len == fixed + DIGITS;
}

/* The highest index in the directory, leftovers removed, and with them what lies below 'below'. */
static err_t scan(const char *path, uint64_t below, uint64_t *newest)
{
    *newest = 0;
    DIR *dir = opendir(path);
    if (dir == NULL)
        return err_of_errno(errno);
    err_t err = E_OK;
    for (struct dirent *entry; err == E_OK && (entry = readdir(dir)) != NULL;) {
        uint64_t index;
        bool left_over;
        if (!index_of(entry->d_name, &index, &left_over))
            continue;
        if ((left_over && below == 0) || (!left_over && index < below)) {
            if (unlinkat(dirfd(dir), entry->d_name, 0) != 0)
                err = err_of_errno(errno);
        } else if (!left_over && index > *newest) {
            *newest = index;
        }
    }
    closedir(dir);
    return err;
}

static err_t parse(struct bytes file, uint64_t index, struct snapshot_meta *meta, struct bytes *stream)
{
    struct reader r = crc32c_reader(file, BYTES_OF(snapshot_magic));
    meta->index = read_u64(&r);
    meta->term = read_u64(&r);
    meta->conf_index = read_u64(&r);
    meta->conf_len = read_u16(&r);
    reader_require(&r, meta->conf_len <= SNAPSHOT_CONF_MAX);
    reader_require(&r, meta->index == index);
    if (r.err == E_OK)
        read_into(&r, meta->conf, meta->conf_len);
    *stream = read_bytes(&r, reader_left(&r) > LENGTH_LEN ? reader_left(&r) - LENGTH_LEN : 0);
    reader_require(&r, read_u64(&r) == file.len);
    return r.err == E_OK ? E_OK : E_CORRUPT;
}

err_t snapshot_load(const char *dir, struct snapshot_meta *meta, uint8_t **data, struct bytes *stream,
                    char file[DISK_PATH_MAX])
{
    uint64_t newest;
    size_t len;
    char name[NAME_LEN];
    *data = NULL;
    *stream = (struct bytes){0};
    file[0] = '\0';
    err_t err = scan(dir, 0, &newest);
    if (err != E_OK)
        return err;
    if (newest == 0)
        return E_NOT_FOUND;
    err = disk_path(file, dir, file_name(newest, name));
    if (err == E_OK)
        err = disk_read(file, snapshot_len_max, data, &len);
    if (err == E_OK)
        err = parse((struct bytes){*data, len}, newest, meta, stream);
    if (err != E_OK) {
        free(*data);
        *data = NULL;
    }
    return err;
}

err_t snapshot_prune(const char *dir, uint64_t index)
{
    uint64_t newest;
    err_t err = scan(dir, index, &newest);
    return err == E_OK ? disk_sync_dir(dir) : err;
}
