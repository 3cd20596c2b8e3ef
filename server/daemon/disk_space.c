/* disk_space.c - measures the free space of the data directory on a worker thread, because a stalled file system
 * can block statvfs. */
#include <stdio.h>
#include <string.h>
#include <sys/statvfs.h>

#include "server/daemon/server_parts.h"

enum {
    MEASURE_MS = 5000,
    LOW_FRACTION = 10, /* Space is low below a tenth of the file system, */
    LOW_MIB = 2048,    /* provided that this is also less than 2 GiB. */
    LOW_INODES = 100,
};

static void measure(void *argument)
{
    struct disk_space *space = argument;
    struct statvfs fs;
    space->measured = (struct api_disk){0};
    space->few_inodes = false;
    if (statvfs(space->dir, &fs) != 0)
        return;
    space->measured = (struct api_disk){.free_bytes = (uint64_t)fs.f_bavail * fs.f_frsize,
                                        .size_bytes = (uint64_t)fs.f_blocks * fs.f_frsize};
    space->few_inodes = fs.f_files != 0 && fs.f_favail < LOW_INODES; /* Btrfs reports no inodes. */
}

static void on_measured(void *argument)
{
    struct disk_space *space = argument;
    const struct api_disk *disk = &space->measured;
    unsigned long long free_mib = disk->free_bytes >> 20, size_mib = disk->size_bytes >> 20;
    bool was_low = space->warning[0] != '\0';
    space->running = false;
    space->disk = *disk;
    space->warning[0] = '\0';
    if (disk->free_bytes < disk->size_bytes / LOW_FRACTION && free_mib < LOW_MIB)
        snprintf(space->warning, sizeof(space->warning), "%llu of %llu MiB free", free_mib, size_mib);
    else if (space->few_inodes)
        snprintf(space->warning, sizeof(space->warning), "fewer than %d inodes free", LOW_INODES);
    if (!was_low && space->warning[0] != '\0')
        event(DISK_SPACE_LOW, space->dir, space->warning);
}

void server_disk_space_tick(struct server *server)
{
    struct disk_space *space = &server->space;
    uint64_t now_ms = clock_mono_ms(&clock_system);
    if (space->running || now_ms < space->due_ms)
        return;
    memcpy(space->dir, server->config->data_dir, sizeof(space->dir));
    space->due_ms = now_ms + MEASURE_MS;
    space->running = server_offload(server, measure, on_measured, space) == E_OK;
}
