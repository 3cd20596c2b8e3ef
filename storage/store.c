#include "storage/store.h"

#include <stdlib.h>

#include "storage/store_internal.h"

static const char *const table_names[STORE_TABLE_COUNT] = {
#define TABLE(id, name, ...) [TABLE_##id] = name,
#include "storage/tables.def"
};

struct bytes store_applied_key(void)
{
    return bytes_of_text("applied");
}

struct bytes store_schema_key(void)
{
    return bytes_of_text("schema");
}

static MDB_val val_of(struct bytes b)
{
    return (MDB_val){b.len, (void *)(uintptr_t)b.data}; /* LMDB only reads it */
}

static struct bytes bytes_of(MDB_val v)
{
    return (struct bytes){v.mv_data, v.mv_size};
}

err_t store_open_tables(struct store *store)
{
    MDB_txn *txn = NULL;
    int rc = mdb_txn_begin(store->env, NULL, 0, &txn);
    for (int i = 0; i < STORE_TABLE_COUNT && rc == 0; i++)
        rc = mdb_dbi_open(txn, table_names[i], MDB_CREATE, &store->tables[i]);
    uint8_t buf[4];
    struct writer w = writer_over(buf, sizeof(buf));
    write_u32(&w, SCHEMA_VERSION);
    MDB_val key = val_of(store_schema_key()), value, ours = val_of(writer_bytes(&w));
    if (rc == 0)
        rc = mdb_get(txn, store->tables[TABLE_META], &key, &value);
    if (rc == 0 && !bytes_equal(bytes_of(value), bytes_of(ours)))
        rc = MDB_INCOMPATIBLE;
    if (rc == MDB_NOTFOUND)
        rc = mdb_put(txn, store->tables[TABLE_META], &key, &ours, 0);
    if (rc == 0)
        return store_err(mdb_txn_commit(txn));
    if (txn != NULL)
        mdb_txn_abort(txn);
    return store_err(rc);
}

static err_t txn_open(struct store *store, bool write, struct store_txn **out)
{
    *out = NULL;
    struct store_txn *txn = calloc(1, sizeof(*txn));
    if (txn == NULL)
        return E_NO_MEMORY;
    *txn = (struct store_txn){.store = store, .write = write};
    int rc = mdb_txn_begin(store->env, NULL, write ? 0 : MDB_RDONLY, &txn->txn);
    if (rc != 0) {
        free(txn);
        return store_err(rc);
    }
    *out = txn;
    return E_OK;
}

err_t store_begin_write(struct store *store, struct store_txn **out)
{
    return txn_open(store, true, out);
}

err_t store_begin_read(struct store *store, struct store_txn **out)
{
    return txn_open(store, false, out);
}

static void txn_free(struct store_txn *txn, err_t err)
{
    if (err == E_IO || err == E_CORRUPT)
        store_spoil(txn->store);
    free(txn);
}

err_t store_commit(struct store_txn *txn)
{
    err_t err = txn->err;
    if (err == E_OK && txn->write)
        err = store_err(mdb_txn_commit(txn->txn));
    else
        mdb_txn_abort(txn->txn);
    txn_free(txn, err);
    return err;
}

void store_abort(struct store_txn *txn)
{
    if (txn == NULL)
        return;
    mdb_txn_abort(txn->txn);
    txn_free(txn, txn->err);
}

err_t store_error(const struct store_txn *txn)
{
    return txn->err;
}

/* A cursor remembers its page, so rows that arrive in order need no search from the root. */
static int do_put(struct store_txn *txn, enum store_table table, struct bytes key, struct bytes value)
{
    MDB_val k = val_of(key), v = val_of(value);
    MDB_cursor **cursor = &txn->put_cursors[table];
    int rc = *cursor == NULL ? mdb_cursor_open(txn->txn, txn->store->tables[table], cursor) : 0;
    return rc != 0 ? rc : mdb_cursor_put(*cursor, &k, &v, 0);
}

/* A deletion may free the cursor's page. */
static void close_put_cursor(struct store_txn *txn, enum store_table table)
{
    if (txn->put_cursors[table] != NULL)
        mdb_cursor_close(txn->put_cursors[table]);
    txn->put_cursors[table] = NULL;
}

static int do_delete(struct store_txn *txn, enum store_table table, struct bytes key)
{
    MDB_val k = val_of(key);
    close_put_cursor(txn, table);
    int rc = mdb_del(txn->txn, txn->store->tables[table], &k, NULL);
    return rc == MDB_NOTFOUND ? 0 : rc;
}

void store_clear(struct store_txn *txn, enum store_table table)
{
    close_put_cursor(txn, table);
    if (txn->err == E_OK)
        txn->err = store_err(mdb_drop(txn->txn, txn->store->tables[table], 0));
}

void store_fail(struct store_txn *txn, err_t err)
{
    if (txn->err == E_OK)
        txn->err = err;
}

void store_put(struct store_txn *txn, enum store_table table, struct bytes key, struct bytes value)
{
    if (txn->err == E_OK)
        txn->err = store_err(do_put(txn, table, key, value));
}

void store_delete(struct store_txn *txn, enum store_table table, struct bytes key)
{
    if (txn->err == E_OK)
        txn->err = store_err(do_delete(txn, table, key));
}

err_t store_get(struct store_txn *txn, enum store_table table, struct bytes key, struct bytes *value)
{
    *value = (struct bytes){0};
    if (txn->err != E_OK)
        return txn->err;
    MDB_val k = val_of(key), v;
    int rc = mdb_get(txn->txn, txn->store->tables[table], &k, &v);
    if (rc == 0)
        *value = bytes_of(v);
    else if (rc != MDB_NOTFOUND)
        txn->err = store_err(rc);
    return store_err(rc);
}

void store_set_applied(struct store_txn *txn, uint64_t index, uint64_t term)
{
    uint8_t buf[16];
    struct writer w = writer_over(buf, sizeof(buf));
    write_u64(&w, index);
    write_u64(&w, term);
    store_put(txn, TABLE_META, store_applied_key(), writer_bytes(&w));
}

err_t store_applied(struct store_txn *txn, uint64_t *index, uint64_t *term)
{
    *index = *term = 0;
    struct bytes value;
    err_t err = store_get(txn, TABLE_META, store_applied_key(), &value);
    if (err == E_NOT_FOUND)
        return E_OK;
    if (err != E_OK)
        return err;
    struct reader r = reader_over(value);
    *index = read_u64(&r);
    *term = read_u64(&r);
    return reader_end(&r) == E_OK ? E_OK : E_CORRUPT;
}

static err_t walk(struct store_txn *txn, enum store_table table, struct bytes start, MDB_cursor_op step,
                  store_row_fn row, void *context)
{
    if (txn->err != E_OK)
        return txn->err;
    MDB_cursor *cursor = NULL;
    int rc = mdb_cursor_open(txn->txn, txn->store->tables[table], &cursor);
    if (rc == 0) {
        MDB_val k = val_of(start), v;
        rc = mdb_cursor_get(cursor, &k, &v, start.len > 0 ? MDB_SET_RANGE : MDB_FIRST);
        if (step == MDB_PREV && (rc == 0 || rc == MDB_NOTFOUND))
            rc = mdb_cursor_get(cursor, &k, &v, rc == 0 ? MDB_PREV : MDB_LAST);
        while (rc == 0 && row(context, bytes_of(k), bytes_of(v)))
            rc = mdb_cursor_get(cursor, &k, &v, step);
        mdb_cursor_close(cursor);
    }
    if (rc == MDB_NOTFOUND)
        rc = 0;
    if (rc != 0)
        txn->err = store_err(rc);
    return store_err(rc);
}

err_t store_each(struct store_txn *txn, enum store_table table, struct bytes start, store_row_fn row,
                 void *context)
{
    return walk(txn, table, start, MDB_NEXT, row, context);
}

err_t store_each_before(struct store_txn *txn, enum store_table table, struct bytes end, store_row_fn row,
                        void *context)
{
    return walk(txn, table, end, MDB_PREV, row, context);
}
