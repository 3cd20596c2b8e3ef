#include "cluster/recovery/data_swap.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err_errno.h"
#include "cluster/node/files.h"

enum { ARCHIVE_MAX = 1000 };

/* The staging directory has these names in turn: while it is built, while the old entries move to 'outgoing',
 * and while its own entries move into the data directory. */
static const char building[] = ".recovery-build", committed[] = ".recovery-commit",
                  installing[] = ".recovery-install";
static const char outgoing[] = ".recovery-old";

static bool exists(const char *dir, const char *name)
{
    char path[DISK_PATH_MAX];
    struct stat st;
    return disk_path(path, dir, name) == E_OK && lstat(path, &st) == 0;
}

static err_t move(const char *from_dir, const char *from_name, const char *to_dir, const char *to_name)
{
    char from[DISK_PATH_MAX], to[DISK_PATH_MAX];
    if (disk_path(from, from_dir, from_name) != E_OK || disk_path(to, to_dir, to_name) != E_OK)
        return E_LIMIT;
    err_t err = rename(from, to) == 0 ? disk_sync_dir(to_dir) : err_of_errno(errno);
    return err == E_OK ? disk_sync_dir(from_dir) : err;
}

static bool stays_in_place(DIR *dir, const char *name, const char *const *keep)
{
    struct stat entry, kept;
    if (name[0] == '.' || strcmp(name, "lost+found") == 0 || strstr(name, DATA_SWAP_ARCHIVE_PREFIX) == name)
        return true;
    for (; *keep != NULL; keep++)
        /* NOLINTNEXTLINE(clang-analyzer-unix.StdCLibraryFunctions): the directory is open. */
        if (fstatat(dirfd(dir), name, &entry, 0) == 0 && stat(*keep, &kept) == 0 &&
            entry.st_dev == kept.st_dev && entry.st_ino == kept.st_ino)
            return true;
    return false;
}

static err_t move_entries(const char *from, const char *to, const char *const *keep)
{
    DIR *dir = opendir(from);
    if (dir == NULL)
        return err_of_errno(errno);
    err_t err = disk_make_dir(to);
    for (struct dirent *entry; err == E_OK && (entry = readdir(dir)) != NULL;)
        if (!stays_in_place(dir, entry->d_name, keep))
            err = move(from, entry->d_name, to, entry->d_name);
    closedir(dir);
    return err;
}

void data_swap_abort(const char *dir)
{
    disk_remove_tree(dir, building);
}

err_t data_swap_begin(const char *dir, char staging[DISK_PATH_MAX])
{
    data_swap_abort(dir);
    return disk_path(staging, dir, building);
}

err_t data_swap_commit(const char *dir)
{
    return move(dir, building, dir, committed);
}

bool data_swap_is_pending(const char *dir)
{
    return exists(dir, committed) || exists(dir, installing) || exists(dir, outgoing);
}

static err_t archive_outgoing(const char *dir, char out[DISK_PATH_MAX])
{
    char name[sizeof(DATA_SWAP_ARCHIVE_PREFIX) + 10];
    for (unsigned i = 1; i <= ARCHIVE_MAX; i++) {
        snprintf(name, sizeof(name), DATA_SWAP_ARCHIVE_PREFIX "%u", i);
        if (!exists(dir, name))
            return disk_path(out, dir, name) == E_OK ? move(dir, outgoing, dir, name) : E_LIMIT;
    }
    return E_LIMIT;
}

err_t data_swap_finish(const char *dir, const char *const *keep, char archive[DISK_PATH_MAX])
{
    char old_path[DISK_PATH_MAX], new_path[DISK_PATH_MAX];
    if (disk_path(old_path, dir, outgoing) != E_OK || disk_path(new_path, dir, installing) != E_OK)
        return E_LIMIT;
    err_t err = E_OK;
    if (exists(dir, committed)) {
        err = move_entries(dir, old_path, keep);
        if (err == E_OK)
            err = move(dir, committed, dir, installing);
    }
    if (err == E_OK && exists(dir, installing)) {
        err = move_entries(new_path, dir, keep);
        if (err == E_OK && rmdir(new_path) != 0)
            err = err_of_errno(errno);
    }
    return err == E_OK ? archive_outgoing(dir, archive) : err;
}
