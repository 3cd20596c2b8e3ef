/* ks_rows.h - reading rows from the store, for code that cannot use the state in memory: the loader, the
 * API's threads, and readers of the tables that hold history. Rows, and the records that are decoded from
 * them, borrow from the transaction and are valid until it ends or writes. */
#ifndef CLUSTER_STATE_KS_ROWS_H
#define CLUSTER_STATE_KS_ROWS_H

#include "cluster/state/ks_state.h"
#include "storage/record_branch.h"

enum { KS_ROWS_BATCH = 32 };

/* An iterator over rows in key order, which needs no closing. It shares the caller's error variable: it
 * stores its own failure there, and yields no row once the variable is set. A loop must not write rows. */
struct ks_rows {
    struct bytes key, value; /* the current row; the key is at most ROW_KEY_MAX bytes long */
    struct store_txn *txn;
    enum store_table table;
    err_t *err;
    struct row_key prefix, start;
    bool skips_start;
    struct bytes keys[KS_ROWS_BATCH], values[KS_ROWS_BATCH]; /* read ahead, to avoid a search for each row */
    size_t count, next;
};

struct ks_rows ks_rows_all(struct store_txn *txn, enum store_table table, err_t *err);
struct ks_rows ks_rows_from(struct store_txn *txn, enum store_table table, struct row_key first, err_t *err);
/* Iterates over the rows of one group that follow the key 'after', or over all of them if that is NULL. */
struct ks_rows ks_rows_of_group(struct store_txn *txn, enum store_table table, uint32_t group_id,
                                const struct row_key *after, err_t *err);
bool ks_rows_next(struct ks_rows *rows);
/* 'decoded' is the result of decoding the current row. A failure ends the iteration with E_CORRUPT. */
bool ks_rows_check(struct ks_rows *rows, err_t decoded);

/* Reads one row, or returns E_NOT_FOUND. out may be NULL. */
err_t ks_rows_get(struct store_txn *txn, enum store_table table, struct row_key key, struct bytes *out);

/* ks_rows_next_NAME() and ks_rows_get_NAME() also decode the row, in the format NAME of records.def. */
#define RECORD(name, tag, level)                                                                             \
    static inline bool ks_rows_next_##name(struct ks_rows *rows, struct tag *out)                            \
    {                                                                                                        \
        return ks_rows_next(rows) && ks_rows_check(rows, name##_decode(out, rows->value));                   \
    }                                                                                                        \
    static inline err_t ks_rows_get_##name(struct store_txn *txn, enum store_table table,                    \
                                           struct row_key key, struct tag *out)                              \
    {                                                                                                        \
        struct bytes value;                                                                                  \
        err_t err = ks_rows_get(txn, table, key, &value);                                                    \
        return err == E_OK && name##_decode(out, value) != E_OK ? E_CORRUPT : err;                           \
    }
#include "storage/records.def"
#undef RECORD

#endif
