#include "cluster/log/wal.h"
#include "storage/crc32c.h"

static const char meta_name[] = "raft.meta";
static const uint8_t meta_magic[8] = {'Q', 'R', 'T', 'R', 'M', 'E', 'T', '1'};
enum { META_LEN = 8 + NODE_ID_LEN + 8 + 8 + 1 + 4 };

err_t wal_meta_read(const char *dir, const uint8_t node_id[NODE_ID_LEN], struct wal_meta *out)
{
    *out = (struct wal_meta){0};
    uint8_t buf[META_LEN];
    struct reader file = disk_read_small(dir, meta_name, buf, sizeof(buf));
    if (file.err != E_OK)
        return file.err == E_LIMIT ? E_CORRUPT : file.err;
    struct reader r = crc32c_reader(read_rest(&file), BYTES_OF(meta_magic));
    reader_require(&r, bytes_equal(read_bytes(&r, NODE_ID_LEN), (struct bytes){node_id, NODE_ID_LEN}));
    out->term = read_u64(&r);
    out->vote = read_u64(&r);
    out->bootstrapped = read_u8(&r) == 1;
    return reader_end(&r) == E_OK ? E_OK : E_CORRUPT;
}

err_t wal_meta_write(const char *dir, const struct disk *disk, const uint8_t node_id[NODE_ID_LEN],
                     const struct wal_meta *meta)
{
    uint8_t buf[META_LEN];
    struct writer w = writer_over(buf, sizeof(buf));
    write_bytes(&w, BYTES_OF(meta_magic));
    write_bytes(&w, (struct bytes){node_id, NODE_ID_LEN});
    write_u64(&w, meta->term);
    write_u64(&w, meta->vote);
    write_u8(&w, meta->bootstrapped ? 1 : 0);
    write_u32(&w, crc32c(0, writer_bytes(&w)));
    err_t err = writer_end(&w);
    return err == E_OK ? disk_replace(disk, dir, meta_name, BYTES_OF(buf)) : err;
}
