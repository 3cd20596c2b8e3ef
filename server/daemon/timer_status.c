/* timer_status.c - reports a CRL or backup timer that fails or has stopped.
 *
 * quorate-timer writes the line "LAST DUE ERROR" to JOB/status in node.timer_dir. LAST is the Unix
 * time of its last success, or 0, and DUE is the time by which it must succeed again. Without that file, the
 * timer is not in use. The worker thread reads the files, because a file system can stall. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file_read.h"
#include "base/text/time_text.h"
#include "server/daemon/server_parts.h"

enum { READ_MS = 2000, LINE_LEN_MAX = 256 };

static void parse_status(char *line, struct timer_status *out)
{
    char time[TIME_TEXT_MAX], *error;
    line[strcspn(line, "\n")] = '\0';
    for (char *c = line; *c != '\0'; c++)
        if (*c < ' ' || *c > '~')
            *c = '?';
    out->last_s = strtoull(line, &error, 10);
    out->due_s = strtoull(error, &error, 10);
    error += strspn(error, " ");
    if (out->due_s > clock_wall_ms(&clock_system) / 1000)
        return;
    if (out->due_s == 0)
        snprintf(out->warning, sizeof(out->warning), "its status file is damaged");
    else if (error[0] != '\0')
        snprintf(out->warning, sizeof(out->warning), "%.120s", error);
    else
        snprintf(out->warning, sizeof(out->warning), "it has not run since %s",
                 time_text_seconds(out->last_s * 1000, time));
}

void timer_status_read(const char *dir, const char *job, struct timer_status *out)
{
    char path[CONFIG_PATH_MAX + sizeof("/backup/status")], line[LINE_LEN_MAX + 1] = "";
    size_t len = 0;
    *out = (struct timer_status){0};
    snprintf(path, sizeof(path), "%s/%s/status", dir, job);
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
    if (fd >= 0 && file_read(fd, (uint8_t *)line, LINE_LEN_MAX, &len) == E_OK)
        parse_status(line, out);
    else if (errno != ENOENT)
        snprintf(out->warning, sizeof(out->warning), "cannot read its status file: %s", strerror(errno));
    if (fd >= 0)
        close(fd);
}

static void read_both(void *argument)
{
    struct timers *timers = argument;
    timer_status_read(timers->dir, "crl", &timers->next_crl);
    timer_status_read(timers->dir, "backup", &timers->next_backup);
}

static void on_read(void *argument)
{
    struct timers *timers = argument;
    timers->running = false;
    timers->crl = timers->next_crl;
    timers->backup = timers->next_backup;
}

void server_timer_status_tick(struct server *server)
{
    struct timers *timers = &server->timers;
    uint64_t now_ms = clock_mono_ms(&clock_system);
    if (timers->running || now_ms < timers->due_ms || server->config->timer_dir[0] == '\0')
        return;
    memcpy(timers->dir, server->config->timer_dir, sizeof(timers->dir));
    timers->due_ms = now_ms + READ_MS;
    timers->running = server_offload(server, read_both, on_read, timers) == E_OK;
}
