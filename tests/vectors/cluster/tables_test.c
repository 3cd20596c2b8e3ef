/* Damages the rows of a backup, one at a time. An earlier release wrote the backup, with rows in all of its
 * tables. Loading must reject the damage or the state hash must reveal it, except where this file states why
 * neither happens. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/apply/ks_load.h"
#include "cluster/certs/node_key.h"
#include "cluster/log/backup_file.h"
#include "tests/lib/test.h"

enum { RELEASED_TABLES = TABLE_BRANCH + 1, ROWS_MAX = 256 };

static const char *const table_names[] = {
#define TABLE(id, name, ...) [TABLE_##id] = name,
#include "storage/tables.def"
};

static char dir[] = "/tmp/tables-test-XXXXXX";
static struct store *store;
static uint8_t intact_hash[32];

struct row {
    enum store_table table;
    struct bytes key, value;
};

enum damage { NO_DAMAGE, DELETED, COPIED_TO_ANOTHER_KEY, EMPTIED };
enum outcome { UNNOTICED, HASH_DIFFERS, REJECTED, OUTCOME_COUNT };

static err_t load_and_hash(const struct row *row, enum damage damage, uint8_t out[32])
{
    static const uint64_t seed[2] = {1, 2};
    static struct ks_state state;
    struct store_txn *txn;
    assert_ok(store_begin_write(store, &txn));
    if (damage == DELETED)
        store_delete(txn, row->table, row->key);
    if (damage == EMPTIED)
        store_put(txn, row->table, row->key, bytes_of_text(""));
    if (damage == COPIED_TO_ANOTHER_KEY) {
        struct row_key longer = {.len = (uint16_t)(row->key.len + 1)};
        memcpy(longer.data, row->key.data, row->key.len);
        store_put(txn, row->table, row_key_bytes(&longer), row->value);
    }
    ks_state_init(&state, seed);
    err_t err = ks_load_state(&state, txn);
    if (err == E_OK)
        assert_ok(ks_state_hash(&state, out));
    ks_state_close(&state);
    store_abort(txn);
    return err;
}

struct trial {
    enum store_table table;
    enum damage damage;
    unsigned rows, outcomes[OUTCOME_COUNT];
};

static bool damage_row(void *context, struct bytes key, struct bytes value)
{
    struct trial *trial = context;
    uint8_t hash[32];
    err_t err = load_and_hash(&(struct row){trial->table, key, value}, trial->damage, hash);
    if (err != E_OK) {
        assert_err(err, E_CORRUPT);
        trial->outcomes[REJECTED]++;
    } else {
        trial->outcomes[memcmp(hash, intact_hash, sizeof(hash)) != 0 ? HASH_DIFFERS : UNNOTICED]++;
    }
    return ++trial->rows < ROWS_MAX;
}

static struct trial damage_each_row(enum store_table table, enum damage damage)
{
    struct trial trial = {.table = table, .damage = damage};
    struct store_txn *txn;
    assert_ok(store_begin_read(store, &txn));
    assert_ok(store_each(txn, table, (struct bytes){0}, damage_row, &trial));
    store_abort(txn);
    assert_true(trial.rows > 0);
    return trial;
}

static void require(bool condition, const struct trial *t)
{
    if (!condition)
        fail_msg("table %s: %u rows rejected, %u changed the hash, %u unnoticed", table_names[t->table],
                 t->outcomes[REJECTED], t->outcomes[HASH_DIFFERS], t->outcomes[UNNOTICED]);
}

/* These tables have rows that are never loaded: the store's metadata, earlier rekeys and departures. */
static bool is_partly_loaded(enum store_table table)
{
    return table == TABLE_META || table == TABLE_REKEY || table == TABLE_DEPARTURE;
}

static void a_missing_row_is_noticed(void **state)
{
    (void)state;
    for (enum store_table table = 0; (int)table < RELEASED_TABLES; table++) {
        struct trial t = damage_each_row(table, DELETED);
        require(is_partly_loaded(table) ? t.outcomes[UNNOTICED] < t.rows : t.outcomes[UNNOTICED] == 0, &t);
    }
}

static void a_row_that_does_not_decode_is_rejected(void **state)
{
    (void)state;
    for (enum store_table table = 0; (int)table < RELEASED_TABLES; table++) {
        struct trial t = damage_each_row(table, EMPTIED);
        require(is_partly_loaded(table) ? t.outcomes[REJECTED] > 0 : t.outcomes[REJECTED] == t.rows, &t);
    }
}

/* A table that is read by key never sees the copy. The keys of branches are not checked. */
static void a_row_under_another_key_is_rejected(void **state)
{
    (void)state;
    for (enum store_table table = 0; (int)table < RELEASED_TABLES; table++) {
        bool is_read_by_key = table == TABLE_META || table == TABLE_SIGNING || table == TABLE_CA ||
                              table == TABLE_REKEY || table == TABLE_PUSH;
        enum outcome expected = is_read_by_key ? UNNOTICED : table == TABLE_BRANCH ? HASH_DIFFERS : REJECTED;
        struct trial t = damage_each_row(table, COPIED_TO_ANOTHER_KEY);
        require(t.outcomes[expected] == t.rows, &t);
    }
}

static int setup(void **state)
{
    char command[1024];
    struct secret key;
    struct backup_head head;
    struct wrap_key data_key;
    struct bytes snapshot;
    uint8_t *file, *plain;
    size_t file_len, plain_len;
    bool rebuilt;
    struct backup_content content;
    (void)state;
    assert_true(mkdtemp(dir) != NULL && chdir(dir) == 0);
    snprintf(command, sizeof(command), "tar --no-same-owner -xzf '%s' backup backup.key",
             QUORATE_SOURCE_DIR "/tests/vectors/f5960a88.tar.gz");
    assert_int_equal(system(command), 0); /* NOLINT(cert-env33-c) */
    assert_ok(backup_key_open("backup.key", &key));
    assert_ok(disk_read("backup", BACKUP_FILE_MAX, &file, &file_len));
    assert_ok(
        backup_open((struct bytes){file, file_len}, &key, &head, &data_key, &plain, &plain_len, &content));
    snapshot = content.stream;
    assert_ok(store_open(&store, ".", &rebuilt));
    assert_ok(store_restore(store, snapshot));
    assert_ok(load_and_hash(NULL, NO_DAMAGE, intact_hash));
    free(file);
    free(plain);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    store_close(store);
    return chdir("/") == 0 ? test_remove_tree(dir) : -1;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_missing_row_is_noticed),
        cmocka_unit_test(a_row_that_does_not_decode_is_rejected),
        cmocka_unit_test(a_row_under_another_key_is_rejected),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
