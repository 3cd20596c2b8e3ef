#include "gm-agent/state_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/file_read.h"
#include "base/file_save.h"

const char *state_file_load(struct learned *out, struct gm_config *config)
{
    uint8_t data[LEARNED_LEN_MAX];
    size_t len = 0;
    memset(out, 0, sizeof(*out));
    /* At boot, root reads this from a directory that the agent's user owns. */
    int fd = open(config->state_file, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0)
        return errno == ENOENT ? NULL : strerror(errno);
    const char *why = file_read(fd, data, sizeof(data), &len) == E_OK ? NULL : strerror(errno);
    close(fd);
    if (why == NULL && learned_decode(out, config, (struct bytes){data, len}) == E_CORRUPT)
        why = "damaged or in an unknown format";
    return why;
}

/* The mark is a separate file, because older agents reject a state file with additional fields. */
#define MARK_SUFFIX ".upgraded"

err_t state_file_save(const struct gm_config *config, struct bytes content)
{
    char mark[sizeof(config->state_file) + sizeof(MARK_SUFFIX)];
    snprintf(mark, sizeof(mark), "%s" MARK_SUFFIX, config->state_file);
    err_t err = file_save(config->state_file, content, NULL);
    return err == E_OK && access(mark, F_OK) != 0 ? file_save(mark, bytes_of_text(""), NULL) : err;
}

bool state_file_is_older(const struct gm_config *config)
{
    char mark[sizeof(config->state_file) + sizeof(MARK_SUFFIX)];
    snprintf(mark, sizeof(mark), "%s" MARK_SUFFIX, config->state_file);
    return access(config->state_file, F_OK) == 0 && access(mark, F_OK) != 0;
}
