#include "gm-agent/daemon/handover_file.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/ignore.h"
#include "base/trail/trail.h"
#include "gm-agent/daemon/status_client.h"

#define KEYS_SUFFIX ".keys"

enum { PATH_LEN_MAX = GM_PATH_MAX + 16, SLOT_LEN = 24000 };
_Static_assert((int)HANDOVER_LEN_MAX <= (int)SLOT_LEN, "the next release must find the same layout");

struct handover_map {
    uint64_t run_id;
    _Atomic uint32_t current; /* Its lowest bit selects the slot. */
    struct handover_slot {
        uint32_t len;
        uint8_t data[SLOT_LEN];
    } slots[2];
};

static bool make_path(const struct gm_config *config, const char *suffix, char out[PATH_LEN_MAX])
{
    snprintf(out, PATH_LEN_MAX, "%s%s", config->status_socket, suffix);
    return config->status_socket[0] != '\0';
}

uint64_t handover_file_run_id(const struct gm_config *config)
{
    char path[PATH_LEN_MAX];
    struct trail_map *traces = NULL;
    if (!make_path(config, STATUS_TRACES, path) || trail_map_look(&traces, path) != E_OK)
        return 0;
    const uint64_t started_ms = trail_map_started_ms(traces);
    trail_map_free(traces);
    return started_ms;
}

static bool is_in_memory(const struct gm_config *config)
{
    char path[PATH_LEN_MAX];
    struct statfs system;
    return make_path(config, STATUS_TRACES, path) && statfs(path, &system) == 0 &&
           ((uint32_t)system.f_type == TMPFS_MAGIC || (uint32_t)system.f_type == RAMFS_MAGIC);
}

static bool is_intact(int fd)
{
    struct stat status;
    return fstat(fd, &status) == 0 && S_ISREG(status.st_mode) && status.st_uid == geteuid() &&
           (status.st_mode & (S_IRWXG | S_IRWXO)) == 0 && status.st_nlink == 1 &&
           status.st_size == sizeof(struct handover_map);
}

/* Replaces a file that another account could have read or written. Returns -1 and sets errno on failure. */
static int open_private(const char *path)
{
    const int flags = O_RDWR | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK;
    const int fd = open(path, flags);
    if (fd >= 0 && is_intact(fd))
        return fd;
    if (fd >= 0)
        close(fd);
    IGNORE(unlink(path));
    return open(path, flags | O_CREAT | O_EXCL, S_IRUSR | S_IWUSR);
}

/* Returns 0 or an errno value. The lock keeps two agents from using the same sender IDs. */
static int map_file(struct handover_file *file, const char *path)
{
    const size_t size = sizeof(*file->map);
    const int fd = open_private(path);
    if (fd < 0)
        return errno;
    int error = flock(fd, LOCK_EX | LOCK_NB) == 0 ? posix_fallocate(fd, 0, (off_t)size) : errno;
    void *map = error == 0 ? mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0) : MAP_FAILED;
    if (map == MAP_FAILED) {
        error = error != 0 ? error : errno;
        close(fd);
        return error;
    }
    IGNORE(mlock(map, size)); /* Status already reports a process that cannot lock its memory. */
    IGNORE(madvise(map, size, MADV_DONTDUMP));
    *file = (struct handover_file){.map = map, .fd = fd};
    return 0;
}

struct bytes handover_file_open(struct handover_file *file, const struct gm_config *config,
                                uint64_t previous_run_id)
{
    char path[PATH_LEN_MAX];
    const uint64_t run_id = is_in_memory(config) ? handover_file_run_id(config) : 0;
    const int error = run_id != 0 && make_path(config, KEYS_SUFFIX, path) ? map_file(file, path) : 0;
    if (file->map == NULL) {
        file->problem = error != 0 ? strerror(error) : "status_socket is not on a tmpfs with free space";
        handover_file_remove(config); /* This agent could not keep it current. */
        return (struct bytes){0};
    }
    if (previous_run_id == 0 || file->map->run_id != previous_run_id)
        secret_wipe(file->map->slots, sizeof(file->map->slots));
    file->map->run_id = run_id;
    const uint32_t current = file->map->current % 2;
    const struct handover_slot *slot = &file->map->slots[current];
    secret_wipe(&file->map->slots[1 - current], sizeof(*slot)); /* An update may have been interrupted. */
    return (struct bytes){slot->data, MIN(slot->len, SLOT_LEN)};
}

void handover_file_save(struct handover_file *file, const struct agent *agent, uint64_t now_ms)
{
    if (file->map == NULL || !is_intact(file->fd)) {
        handover_file_close(file);
        handover_file_open(file, agent->config, 0);
    }
    if (file->map == NULL)
        return;
    const uint32_t next = (file->map->current + 1) % 2;
    struct handover_slot *slot = &file->map->slots[next];
    struct writer w = writer_over(slot->data, sizeof(slot->data));
    handover_encode(&w, agent, now_ms);
    slot->len = writer_end(&w) == E_OK ? (uint32_t)w.len : 0;
    file->map->current = next;
    secret_wipe(&file->map->slots[1 - next], sizeof(*slot));
}

void handover_file_close(struct handover_file *file)
{
    if (file->map == NULL)
        return;
    munmap(file->map, sizeof(*file->map));
    close(file->fd);
    file->map = NULL;
}

void handover_file_remove(const struct gm_config *config)
{
    char path[PATH_LEN_MAX];
    if (make_path(config, KEYS_SUFFIX, path))
        IGNORE(unlink(path)); /* It may not exist. */
}
