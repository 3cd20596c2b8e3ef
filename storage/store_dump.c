#include <string.h>

#include "base/array.h"
#include "storage/crc32c.h"
#include "storage/record.h"
#include "storage/store_internal.h"

/* magic 8 | version u32 | rows: table u8, key length u16, value length u32, key, value | END u8 | row count
 * u64 | CRC-32C u32 over everything before it. */
static const uint8_t dump_magic[8] = {'Q', 'R', 'T', 'S', 'T', 'O', 'R', 'E'};
enum {
    DUMP_VERSION = 1,
    DUMP_HEAD = 8 + 4,
    DUMP_ROW_HEAD = 1 + 2 + 4,
    DUMP_END = 255,
    DUMP_TAIL = 1 + 8 + 4,
    DUMP_KEY_MAX = 511, /* LMDB's own bound */
};

struct dump {
    uint8_t *data;
    size_t len, cap;
    uint64_t rows;
    enum store_table table;
    err_t err;
};

static void dump_bytes(struct dump *d, struct bytes b)
{
    if (d->err != E_OK || b.len == 0)
        return;
    d->err = ARRAY_RESERVE(&d->data, &d->cap, d->len + b.len);
    if (d->err != E_OK)
        return;
    memcpy(d->data + d->len, b.data, b.len);
    d->len += b.len;
}

static bool dump_row(void *context, struct bytes key, struct bytes value)
{
    struct dump *d = context;
    uint8_t head[DUMP_ROW_HEAD];
    struct writer w = writer_over(head, sizeof(head));
    write_u8(&w, (uint8_t)d->table);
    write_u16(&w, (uint16_t)key.len);
    write_u32(&w, (uint32_t)value.len);
    dump_bytes(d, BYTES_OF(head));
    dump_bytes(d, key);
    dump_bytes(d, value);
    d->rows++;
    return d->err == E_OK;
}

err_t store_dump(struct store_txn *txn, uint8_t **out, size_t *out_len)
{
    struct dump d = {0};
    uint8_t small[DUMP_HEAD + DUMP_TAIL];
    struct writer w = writer_over(small, sizeof(small));
    write_bytes(&w, BYTES_OF(dump_magic));
    write_u32(&w, DUMP_VERSION);
    dump_bytes(&d, writer_bytes(&w));
    for (int table = 0; table < STORE_TABLE_COUNT && d.err == E_OK; table++) {
        d.table = table;
        err_t err = store_each(txn, table, (struct bytes){0}, dump_row, &d);
        if (d.err == E_OK)
            d.err = err;
    }
    w = writer_over(small, sizeof(small));
    write_u8(&w, DUMP_END);
    write_u64(&w, d.rows);
    dump_bytes(&d, writer_bytes(&w));
    w = writer_over(small, sizeof(small));
    write_u32(&w, crc32c(0, (struct bytes){d.data, d.len}));
    dump_bytes(&d, writer_bytes(&w));
    *out = d.data;
    *out_len = d.len;
    return d.err;
}

/* Walks the rows of a stream; with a transaction they are put too. */
static err_t walk(struct reader r, struct store_txn *txn)
{
    reader_require(&r, read_u32(&r) == DUMP_VERSION);
    uint64_t rows = 0;
    for (;;) {
        uint8_t table = read_u8(&r);
        if (r.err != E_OK || table == DUMP_END)
            break;
        uint16_t key_len = read_u16(&r);
        uint32_t value_len = read_u32(&r);
        struct bytes key = read_bytes(&r, key_len);
        struct bytes value = read_bytes(&r, value_len);
        reader_require(&r, table < STORE_TABLE_COUNT && key.len > 0 && key.len <= DUMP_KEY_MAX);
        if (r.err != E_OK)
            break;
        if (txn != NULL)
            store_put(txn, table, key, value);
        rows++;
    }
    reader_require(&r, read_u64(&r) == rows);
    return reader_end(&r) == E_OK ? E_OK : E_CORRUPT;
}

static err_t replace_all(struct store *store, struct reader body)
{
    struct store_txn *txn;
    err_t err = store_begin_write(store, &txn);
    if (err != E_OK)
        return err;
    for (enum store_table table = 0; table < STORE_TABLE_COUNT; table++)
        store_clear(txn, table);
    err = walk(body, txn);
    if (err != E_OK) {
        store_abort(txn);
        return err;
    }
    return store_commit(txn);
}

err_t store_restore(struct store *store, struct bytes snapshot)
{
    struct reader body = crc32c_reader(snapshot, BYTES_OF(dump_magic));
    err_t err = walk(body, NULL);
    return err == E_OK ? replace_all(store, body) : err;
}
