#include "gm-agent/state_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file_read.h"
#include "base/file_save.h"

/* Returns the reason for a failure, or NULL. */
static const char *read_state(const struct gm_config *config, uint8_t data[LEARNED_LEN_MAX], size_t *len,
                              bool *exists)
{
    /* At boot, root reads this from a directory that the agent's user owns. */
    int fd = open(config->state_file, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    *exists = fd >= 0;
    if (fd < 0)
        return errno == ENOENT ? NULL : strerror(errno);
    const char *why = file_read(fd, data, LEARNED_LEN_MAX, len) == E_OK ? NULL : strerror(errno);
    close(fd);
    return why;
}

const char *state_file_load(struct learned *out, struct gm_config *config)
{
    uint8_t data[LEARNED_LEN_MAX];
    size_t len = 0;
    bool exists;
    memset(out, 0, sizeof(*out));
    const char *why = read_state(config, data, &len, &exists);
    if (why == NULL && exists && learned_decode(out, config, (struct bytes){data, len}) == E_CORRUPT)
        why = "damaged or in an unknown format";
    return why;
}

void state_file_load_stale_acl(struct learned *out, struct gm_config *config)
{
    uint8_t data[LEARNED_LEN_MAX];
    size_t len = 0;
    bool exists;
    if (read_state(config, data, &len, &exists) == NULL && exists)
        learned_decode_stale_acl(out, config, (struct bytes){data, len});
}

/* The mark is a separate file, because older agents reject a state file with additional fields. It holds the
 * state file's modification time, so it becomes invalid when an older agent rewrites that file after a rollback. */
#define MARK_SUFFIX ".upgraded"

enum { STAMP_MAX = 48 };

static bool read_stamp(const char *path, char out[STAMP_MAX])
{
    struct stat status;
    if (stat(path, &status) != 0)
        return false;
    snprintf(out, STAMP_MAX, "%lld.%09ld\n", (long long)status.st_mtim.tv_sec, (long)status.st_mtim.tv_nsec);
    return true;
}

err_t state_file_save(const struct gm_config *config, struct bytes content)
{
    char mark[sizeof(config->state_file) + sizeof(MARK_SUFFIX)], stamp[STAMP_MAX];
    snprintf(mark, sizeof(mark), "%s" MARK_SUFFIX, config->state_file);
    err_t err = file_save(config->state_file, content, NULL);
    if (err != E_OK)
        return err;
    return read_stamp(config->state_file, stamp) ? file_save(mark, bytes_of_text(stamp), NULL) : E_IO;
}

bool state_file_is_older(const struct gm_config *config)
{
    char mark[sizeof(config->state_file) + sizeof(MARK_SUFFIX)], stamp[STAMP_MAX];
    uint8_t marked[STAMP_MAX];
    size_t len = 0;
    snprintf(mark, sizeof(mark), "%s" MARK_SUFFIX, config->state_file);
    if (!read_stamp(config->state_file, stamp))
        return false;
    int fd = open(mark, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0)
        return true;
    const err_t err = file_read(fd, marked, sizeof(marked), &len);
    close(fd);
    return err != E_OK || !bytes_equal((struct bytes){marked, len}, bytes_of_text(stamp));
}
