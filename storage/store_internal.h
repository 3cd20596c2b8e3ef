/* store_internal.h - what store*.c share; nobody else includes it, so that lmdb.h stays here. */
#ifndef STORAGE_STORE_INTERNAL_H
#define STORAGE_STORE_INTERNAL_H

#include <lmdb.h>
#include <stdatomic.h>

#include "storage/store.h"

enum {
    SCHEMA_VERSION = 1,
    STORE_PATH_MAX = 4096,
    STORE_READER_MAX = 126,
};

struct store {
    MDB_env *env;
    MDB_dbi tables[STORE_TABLE_COUNT];
    char dir[STORE_PATH_MAX];
    const char *anew;    /* why the files were made anew at the start; NULL: they were not */
    atomic_bool spoiled; /* they are to be made anew at the next one */
};

struct store_txn {
    struct store *store;
    MDB_txn *txn;
    MDB_cursor *put_cursors[STORE_TABLE_COUNT]; /* opened on first use; LMDB frees them when txn ends */
    bool write;
    err_t err;
};

err_t store_err(int rc); /* an LMDB or errno code as ours */
err_t store_path(const struct store *store, const char *name, char out[STORE_PATH_MAX]);

/* store_trust.c. Why the files there must not be read, or NULL. */
const char *store_distrusted(const struct store *store);
err_t store_trust_begin(
    const struct store *store);   /* from now on until store_was_read nobody trusts them */
void store_trust_end(struct store *store); /* they are closed */
/* Opens the tables and checks the schema; on E_CORRUPT the files are to be made anew. */
err_t store_open_tables(struct store *store);

/* Rows of ours in TABLE_META beside the cluster record. */
struct bytes store_applied_key(void);
struct bytes store_schema_key(void);

#endif
