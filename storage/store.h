/* store.h - the replicated tables (tables.def) in LMDB: one write transaction per batch of applied commands,
 * read transactions for the API, and snapshots. The store is a cache of the Raft log. It is opened with NOSYNC,
 * records the applied index in the same transaction as the rows, and is rebuilt whenever it cannot be trusted
 * (store_trust.c). Only store*.c include lmdb.h. */
#ifndef STORAGE_STORE_H
#define STORAGE_STORE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/wire.h"

/* The tables are numbered from 0 without gaps. */
enum store_table {
#define TABLE(id, name, number, ...) TABLE_##id = number,
#include "storage/tables.def"
    STORE_TABLE_COUNT = 0
#define TABLE(...) +1
#include "storage/tables.def"
};

struct store;
struct store_txn; /* sticky result: after the first error calls do nothing and the end reports it */

/* dir exists and belongs to us. *rebuilt: the files were not trustworthy (store_trust.c) and were made anew: applied is 0 then and the
 * caller replays. E_IO, E_CORRUPT, E_FULL. */
err_t store_open(struct store **out, const char *dir, bool *rebuilt);
/* Returns why store_open discarded the files, as text for the log, or NULL if it kept them. */
const char *store_discard_reason(const struct store *store);
/* The state was read from it, whole: it is trusted after the death of the process too. Before that it is not: the next one would die of it too. */
err_t store_was_read(struct store *store);
/* Whatever happens, the next store_open makes the files anew. Any thread. */
void store_spoil(struct store *store);
/* Syncs and marks the files clean. */
void store_close(struct store *store);

err_t store_begin_write(struct store *store, struct store_txn **out);
err_t store_begin_read(struct store *store, struct store_txn **out); /* any thread; never across I/O */
/* Commits a write (aborts it if an error stuck) or ends a read. E_FULL: the disk or the map is full. */
err_t store_commit(struct store_txn *txn);
void store_abort(struct store_txn *txn);

void store_fail(struct store_txn *txn, err_t err); /* as if a call had: its row could not be made. Not E_FULL. */
void store_put(struct store_txn *txn, enum store_table table, struct bytes key, struct bytes value);
void store_delete(struct store_txn *txn, enum store_table table, struct bytes key); /* absent is fine */
void store_clear(struct store_txn *txn, enum store_table table); /* deletes all its rows */
/* A view into the map, valid until the transaction ends (reads) or the next put. E_NOT_FOUND does not stick. */
err_t store_get(struct store_txn *txn, enum store_table table, struct bytes key, struct bytes *value);
err_t store_error(const struct store_txn *txn);

/* Rows in key order. start: first key wanted (>=), may be empty. The callback returns false to stop early. */
typedef bool (*store_row_fn)(void *context, struct bytes key, struct bytes value);
err_t store_each(struct store_txn *txn, enum store_table table, struct bytes start, store_row_fn row, void *context);
/* Rows with keys below end, in descending order. */
err_t store_each_before(struct store_txn *txn, enum store_table table, struct bytes end, store_row_fn row, void *context);

/* Applied Raft index and term, in the same transaction as the rows. */
void store_set_applied(struct store_txn *txn, uint64_t index, uint64_t term);
err_t store_applied(struct store_txn *txn, uint64_t *index, uint64_t *term);

/* Copies all rows to one checksummed dump in memory. The caller frees *out, even after an error. */
err_t store_dump(struct store_txn *txn, uint8_t **out, size_t *out_len);
/* Replaces all rows with those of a dump, in one transaction. E_CORRUPT leaves the old state. */
err_t store_restore(struct store *store, struct bytes snapshot);

#endif
