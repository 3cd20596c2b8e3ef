#include "server/data_owner.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err_errno.h"
#include "base/event.h"
#include "cluster/log/disk.h"

enum { DEPTH_MAX = 3, USER_NAME_MAX = 33 }; /* deepest: before-recovery-N/wal/FILE */

static err_t give_below(int dir, uid_t uid, gid_t gid, int depth)
{
    DIR *list = fdopendir(dir);
    err_t err = list != NULL ? E_OK : err_of_errno(errno);
    if (list == NULL)
        close(dir);
    for (struct dirent *entry; err == E_OK && (entry = readdir(list)) != NULL;) {
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
            continue;
        if (fchownat(dirfd(list), entry->d_name, uid, gid, AT_SYMLINK_NOFOLLOW) != 0)
            err = err_of_errno(errno);
        int below = openat(dirfd(list), entry->d_name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
        if (below >= 0 && err == E_OK && depth < DEPTH_MAX)
            err = give_below(below, uid, gid, depth + 1);
        else if (below >= 0)
            close(below);
    }
    if (list != NULL)
        closedir(list);
    return err;
}

err_t data_owner_give(const char *dir)
{
    struct stat st;
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return err_of_errno(errno);
    if (fstat(fd, &st) == 0 && st.st_uid != geteuid())
        return give_below(fd, st.st_uid, st.st_gid, 1);
    close(fd);
    return E_OK;
}

static const char *name_of(uid_t uid, char out[USER_NAME_MAX])
{
    const struct passwd *entry = getpwuid(uid);
    if (entry != NULL)
        snprintf(out, USER_NAME_MAX, "%s", entry->pw_name);
    else
        snprintf(out, USER_NAME_MAX, "user %u", (unsigned)uid);
    return out;
}

static bool tell_if_denied(const char *path)
{
    char own[USER_NAME_MAX], owner[USER_NAME_MAX];
    struct stat st;
    if (stat(path, &st) != 0 || access(path, R_OK | W_OK | (S_ISDIR(st.st_mode) ? X_OK : 0)) == 0)
        return false;
    if (errno != EACCES) /* A read-only file system or an immutable file is not a matter of ownership. */
        return false;
    event(FILE_DENIED, path, name_of(geteuid(), own), name_of(st.st_uid, owner),
          (unsigned)(st.st_mode & 07777));
    return true;
}

static bool tell_below(const char *dir, int depth)
{
    char path[DISK_PATH_MAX];
    bool told = tell_if_denied(dir);
    DIR *list = told ? NULL : opendir(dir);
    for (struct dirent *entry; list != NULL && !told && (entry = readdir(list)) != NULL;) {
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0 ||
            disk_path(path, dir, entry->d_name) != E_OK)
            continue;
        told = depth < DEPTH_MAX ? tell_below(path, depth + 1) : tell_if_denied(path);
    }
    if (list != NULL)
        closedir(list);
    return told;
}

/* A directory that cannot be made is refused by the one around it. */
bool data_owner_tell_denied(const char *dir)
{
    char around[DISK_PATH_MAX];
    snprintf(around, sizeof(around), "%s", dir);
    char *slash = strrchr(around, '/');
    if (access(dir, F_OK) == 0 || slash == NULL || slash == around)
        return tell_below(dir, 0);
    *slash = '\0';
    return tell_if_denied(around);
}
