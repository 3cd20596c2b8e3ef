#include "cluster/state/ks_rows.h"

struct ks_rows ks_rows_from(struct store_txn *txn, enum store_table table, struct row_key first, err_t *err)
{
    return (struct ks_rows){.txn = txn, .table = table, .err = err, .start = first};
}

struct ks_rows ks_rows_all(struct store_txn *txn, enum store_table table, err_t *err)
{
    return ks_rows_from(txn, table, (struct row_key){0}, err);
}

struct ks_rows ks_rows_of_group(struct store_txn *txn, enum store_table table, uint32_t group_id,
                                const struct row_key *after, err_t *err)
{
    struct ks_rows rows = ks_rows_from(txn, table, after != NULL ? *after : group_row_key(group_id), err);
    rows.prefix = group_row_key(group_id);
    rows.skips_start = after != NULL;
    return rows;
}

static bool add_to_batch(void *context, struct bytes key, struct bytes value)
{
    struct ks_rows *rows = context;
    if (rows->count == 0 &&
        (bytes_equal(key, rows->key) || (rows->skips_start && row_key_equal(rows->start, key))))
        return true;
    if (!bytes_equal(bytes_slice(key, 0, rows->prefix.len), row_key_bytes(&rows->prefix)))
        return false;
    rows->keys[rows->count] = key;
    rows->values[rows->count++] = value;
    return rows->count < KS_ROWS_BATCH;
}

bool ks_rows_next(struct ks_rows *rows)
{
    if (*rows->err == E_OK && rows->next == rows->count) {
        /* A further batch starts at the current row, which add_to_batch skips. */
        struct bytes from = rows->key.len != 0 ? rows->key : row_key_bytes(&rows->start);
        rows->next = rows->count = 0;
        *rows->err = store_each(rows->txn, rows->table, from, add_to_batch, rows);
    }
    if (*rows->err != E_OK || rows->count == 0)
        return false;
    rows->key = rows->keys[rows->next];
    rows->value = rows->values[rows->next++];
    return ks_rows_check(rows, rows->key.len <= ROW_KEY_MAX ? E_OK : E_LIMIT);
}

bool ks_rows_check(struct ks_rows *rows, err_t decoded)
{
    if (decoded != E_OK)
        *rows->err = E_CORRUPT;
    return decoded == E_OK;
}

err_t ks_rows_get(struct store_txn *txn, enum store_table table, struct row_key key, struct bytes *out)
{
    struct bytes ignored;
    return store_get(txn, table, row_key_bytes(&key), out != NULL ? out : &ignored);
}
