#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err_errno.h"
#include "storage/store_internal.h"

enum {
    META_PAGES = 2,
    LOCK_LEN = 16384, /* more than LMDB takes for STORE_READER_MAX */
};

err_t store_err(int rc)
{
    switch (rc) {
    case 0:
        return E_OK;
    case MDB_NOTFOUND:
        return E_NOT_FOUND;
    case MDB_MAP_FULL:
        return E_FULL;
    case MDB_CORRUPTED:
    case MDB_PAGE_NOTFOUND:
    case MDB_INVALID:
    case MDB_VERSION_MISMATCH:
    case MDB_INCOMPATIBLE:
    case MDB_PANIC:
        return E_CORRUPT;
    case MDB_READERS_FULL:
        return E_LIMIT;
    default:
        return err_of_errno(rc);
    }
}

static err_t unlink_files(const struct store *store)
{
    static const char *const names[] = {"data.mdb", "lock.mdb"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        char path[STORE_PATH_MAX];
        err_t err = store_path(store, names[i], path);
        if (err == E_OK && unlink(path) != 0 && errno != ENOENT)
            err = store_err(errno);
        if (err != E_OK)
            return err;
    }
    return E_OK;
}

/* LMDB found that its pages make no sense, and ends the process. */
static void on_assert(MDB_env *env, const char *message)
{
    (void)message; /* LMDB prints it */
    store_spoil(mdb_env_get_userctx(env));
}

/* LMDB writes its table of readers through a map: without room on the disk that ends the process by SIGBUS. */
static err_t reserve_lock(const struct store *store)
{
    char path[STORE_PATH_MAX];
    err_t err = store_path(store, "lock.mdb", path);
    int fd = err == E_OK ? open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600) : -1;
    if (err == E_OK && fd < 0)
        return store_err(errno);
    int failed = err == E_OK ? posix_fallocate(fd, 0, LOCK_LEN) : 0;
    if (fd >= 0)
        close(fd);
    return err == E_OK ? store_err(failed) : err;
}

/* Every page that the data speaks of lies in the file: behind its end waits SIGBUS. */
static err_t check_len(const struct store *store, size_t pages)
{
    char path[STORE_PATH_MAX];
    struct stat st;
    err_t err = store_path(store, "data.mdb", path);
    if (err != E_OK)
        return err;
    if (stat(path, &st) != 0)
        return errno == ENOENT ? E_OK : store_err(errno); /* a new one */
    return st.st_size == 0 || (uint64_t)st.st_size >= (uint64_t)pages * (uint64_t)sysconf(_SC_PAGESIZE)
               ? E_OK
               : E_CORRUPT;
}

/* The map has its final size from the start, because LMDB can resize it only while no transaction is open, and
 * the event loop would have to wait for every reader. Without MDB_WRITEMAP the size costs only address space:
 * the file grows as pages are written. Most of a limited address space (ulimit -v) is left to the heap. */
static size_t map_len(void)
{
    const rlim_t len_max = (rlim_t)64 << 30, mebibyte = 1 << 20;
    struct rlimit limit;
    if (getrlimit(RLIMIT_AS, &limit) != 0 || limit.rlim_cur / 4 >= len_max)
        return len_max;
    return limit.rlim_cur / 4 / mebibyte * mebibyte;
}

static err_t env_open(struct store *store)
{
    err_t err = check_len(store, META_PAGES);
    if (err == E_OK)
        err = reserve_lock(store);
    int rc = err == E_OK ? mdb_env_create(&store->env) : 0;
    if (err != E_OK || rc != 0)
        return err != E_OK ? err : store_err(rc);
    mdb_env_set_userctx(store->env, store);
    mdb_env_set_assert(store->env, on_assert);
    rc = mdb_env_set_maxdbs(store->env, STORE_TABLE_COUNT);
    if (rc == 0)
        rc = mdb_env_set_maxreaders(store->env, STORE_READER_MAX);
    if (rc == 0)
        rc = mdb_env_set_mapsize(store->env, map_len());
    if (rc == 0)
        rc = mdb_env_open(store->env, store->dir, MDB_NOSYNC | MDB_NOTLS, 0600);
    err = store_err(rc);
    if (err == E_OK) {
        int dead;
        mdb_reader_check(store->env, &dead); /* slots of a process that was killed */
        MDB_envinfo info;
        mdb_env_info(store->env, &info);
        err = check_len(store, info.me_last_pgno + 1);
        if (err == E_OK)
            err = store_open_tables(store);
    }
    if (err != E_OK) {
        mdb_env_close(store->env);
        store->env = NULL;
    }
    return err;
}

static err_t open_or_rebuild(struct store *store)
{
    store->anew = store_distrusted(store);
    err_t err = store->anew != NULL ? unlink_files(store) : E_OK;
    if (err == E_OK)
        err = store_trust_begin(store);
    if (err == E_OK)
        err = env_open(store);
    if (err != E_CORRUPT)
        return err;
    store->anew = "its files are corrupt";
    err = unlink_files(store);
    return err == E_OK ? env_open(store) : err;
}

const char *store_discard_reason(const struct store *store)
{
    return store->anew;
}

err_t store_open(struct store **out, const char *dir, bool *rebuilt)
{
    *out = NULL;
    *rebuilt = false;
    struct store *store = calloc(1, sizeof(*store));
    if (store == NULL)
        return E_NO_MEMORY;
    int len = snprintf(store->dir, sizeof(store->dir), "%s", dir);
    err_t err = len > 0 && (size_t)len < sizeof(store->dir) ? open_or_rebuild(store) : E_LIMIT;
    if (err != E_OK) {
        free(store);
        return err;
    }
    *out = store;
    *rebuilt = store->anew != NULL;
    return E_OK;
}

void store_close(struct store *store)
{
    if (store == NULL)
        return;
    if (mdb_env_sync(store->env, 1) != 0)
        store_spoil(store);
    mdb_env_close(store->env);
    store_trust_end(store);
    free(store);
}
