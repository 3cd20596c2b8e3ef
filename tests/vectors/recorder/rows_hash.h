/* rows_hash.h - a hash of every row in a store. The recorder and the test share it. */
#ifndef TESTS_VECTORS_RECORDER_ROWS_HASH_H
#define TESTS_VECTORS_RECORDER_ROWS_HASH_H

#include <openssl/sha.h>

#include "storage/store.h"

enum {
    ROWS_HASH_LEN = 8,
    DEPARTURES_TABLE = 22, /* TABLE_DEPARTURE, which the first release does not have */
};

struct rows_sum {
    uint8_t table;
    uint64_t sum;
};

/* Members that one command removes are numbered in hash map order, which differs between servers. The keys
 * and values of that table therefore count separately. */
static inline bool rows_hash_add(void *context, struct bytes key, struct bytes value)
{
    struct rows_sum *rows = context;
    uint8_t row[1 + 2 * SHA256_DIGEST_LENGTH] = {rows->table}, hash[SHA256_DIGEST_LENGTH];
    struct bytes key_hash = {SHA256(key.data, key.len, row + 1), SHA256_DIGEST_LENGTH};
    struct bytes value_hash = {SHA256(value.data, value.len, row + 1 + key_hash.len), SHA256_DIGEST_LENGTH};
    struct bytes row_hash = {SHA256(row, sizeof(row), hash), sizeof(hash)};
    struct reader keys = reader_over(key_hash), values = reader_over(value_hash),
                  both = reader_over(row_hash);
    rows->sum += rows->table == DEPARTURES_TABLE ? read_u64(&keys) + read_u64(&values) : read_u64(&both);
    return true;
}

static inline err_t rows_hash(struct store_txn *txn, uint8_t out[ROWS_HASH_LEN])
{
    struct rows_sum rows = {0};
    struct writer w = writer_over(out, ROWS_HASH_LEN);
    err_t err = E_OK;
    for (; rows.table < STORE_TABLE_COUNT && err == E_OK; rows.table++)
        err = store_each(txn, rows.table, (struct bytes){0}, rows_hash_add, &rows);
    write_u64(&w, rows.sum);
    return err;
}

#endif
