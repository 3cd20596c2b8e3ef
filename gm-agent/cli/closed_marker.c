#include "gm-agent/cli/closed_marker.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/ignore.h"
#include "gm-agent/config/directories.h"

#define CONFIG_DIRECTORY "/etc/quorate"

static const char *const directories[MARKER_OWNER_COUNT] = {"/run/quorate", "/run/quorate-closed"};

static int held_marker = -1; /* The running agent's marker. */

/* Returns false if the configuration has no markers. */
static bool marker_path(const char *config_path, enum marker_owner owner, char out[PATH_MAX])
{
    struct stat network;
    if (!directories_is_standard_config(config_path))
        return false;
    snprintf(out, PATH_MAX, "%s/%s.%ju.closed", directories[owner], basename(config_path),
             stat("/proc/self/ns/net", &network) == 0 ? (uintmax_t)network.st_ino : 0);
    return true;
}

void closed_marker_set(const char *config_path, const struct gm_datapath_config *config,
                       enum marker_owner owner)
{
    char path[PATH_MAX];
    if (config->fail_open || config->backend == GM_BACKEND_NONE) {
        closed_marker_clear(config_path);
        return;
    }
    if (!marker_path(config_path, owner, path))
        return;
    IGNORE(mkdir(directories[owner], 0750));
    IGNORE(unlink(path)); /* It may belong to an agent that ran as another user. */
    const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) != 0)
        fprintf(stderr, "gm-agent: cannot create %s, which \"close --restore\" needs: %s\n", path,
                strerror(errno));
    if (owner == MARKER_OF_AGENT)
        held_marker = fd;
    else if (fd >= 0)
        close(fd);
}

void closed_marker_clear(const char *config_path)
{
    char path[PATH_MAX];
    /* A sandboxed agent may be unable to delete its marker, so one that is not empty counts as absent. */
    if (held_marker >= 0)
        IGNORE(ftruncate(held_marker, 1));
    for (enum marker_owner owner = 0; owner < MARKER_OWNER_COUNT; owner++)
        if (marker_path(config_path, owner, path))
            IGNORE(unlink(path));
}

/* A marker that cannot be read counts as present. */
static bool needs_restoring(const char *config_path)
{
    char path[PATH_MAX];
    if (!marker_path(config_path, MARKER_OF_AGENT, path))
        return false;
    const int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    struct stat file;
    const bool marked = fd < 0 ? errno != ENOENT : fstat(fd, &file) != 0 || file.st_size == 0;
    const bool agent_runs = fd >= 0 && flock(fd, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK;
    if (fd >= 0)
        close(fd);
    return !agent_runs &&
           (marked || (marker_path(config_path, MARKER_OF_CLOSE, path) && access(path, F_OK) == 0));
}

int closed_marker_restore(const char *config_path, int (*close_instance)(const char *config_path))
{
    if (config_path != NULL)
        return needs_restoring(config_path) ? close_instance(config_path) : 0;
    glob_t files = {0};
    int result = 0;
    const size_t count = glob(CONFIG_DIRECTORY "/*", 0, NULL, &files) == 0 ? files.gl_pathc : 0;
    for (size_t i = 0; i < count; i++) {
        const int code = needs_restoring(files.gl_pathv[i]) ? close_instance(files.gl_pathv[i]) : 0;
        result = code != 0 ? code : result;
    }
    globfree(&files);
    return result;
}
