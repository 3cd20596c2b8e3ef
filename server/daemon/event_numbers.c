#include "server/daemon/event_numbers.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/event.h"
#include "base/ignore.h"
#include "cluster/log/disk.h"

enum { AHEAD = 1 << 16, TEXT_MAX = 22 }; /* 20 digits, a newline and NUL */

static const char file_name[] = "events";

void event_numbers_open(const char *data_dir)
{
    char text[TEXT_MAX] = "";
    disk_read_small(data_dir, file_name, (uint8_t *)text, sizeof(text) - 1);
    event_go_on_from(strtoull(text, NULL, 10));
}

/* Writes in place and without a sync, so that a slow disk cannot block the loop. */
static void put(const char *data_dir, uint64_t until)
{
    char path[DISK_PATH_MAX], text[TEXT_MAX];
    int len = snprintf(text, sizeof(text), "%020" PRIu64 "\n", until);
    int fd = disk_path(path, data_dir, file_name) == E_OK
                 ? open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600)
                 : -1;
    if (fd < 0)
        return;
    IGNORE(pwrite(fd, text, (size_t)len, 0)); /* If the write fails, numbers may repeat after a restart. */
    close(fd);
}

void event_numbers_keep(const char *data_dir, uint64_t *until)
{
    uint64_t last = event_last_seq();
    if (last + AHEAD / 2 < *until)
        return;
    *until = last + AHEAD;
    put(data_dir, *until);
}

void event_numbers_close(const char *data_dir, uint64_t until)
{
    if (until != 0)
        put(data_dir, event_last_seq());
}
