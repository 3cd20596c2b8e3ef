#include "base/event.h"

#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <syslog.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/text/redact.h"
#include "base/text/utf8.h"

static const struct event_info infos[EVENT_COUNT] = {
#define EVENT(name, facility, severity, format, meaning, remedy)                                             \
    [EV_##name] = {#name, #facility, severity, format, meaning, remedy},
#include "base/event.def"
#undef EVENT
};

struct sink {
    event_sink_fn fn;
    void *context;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* guards all that follows */
static struct sink sinks[EVENT_SINK_MAX];
static size_t sink_count;
static uint64_t counts[EVENT_COUNT];
static uint64_t last_seq;

const struct event_info *event_info(enum event_id id)
{
    return (unsigned)id < EVENT_COUNT ? &infos[id] : NULL;
}

bool event_is_audit(enum event_id id)
{
    return id == EV_API_AUDIT || id == EV_API_REFUSED || id == EV_API_TOKEN_MADE || id == EV_API_TOKEN_REVOKED;
}

uint64_t event_count(enum event_id id)
{
    if ((unsigned)id >= EVENT_COUNT)
        return 0;
    pthread_mutex_lock(&lock);
    uint64_t count = counts[id];
    pthread_mutex_unlock(&lock);
    return count;
}

err_t event_add_sink(event_sink_fn sink, void *context)
{
    err_t err = E_FULL;
    pthread_mutex_lock(&lock);
    if (sink_count < EVENT_SINK_MAX) {
        sinks[sink_count++] = (struct sink){sink, context};
        err = E_OK;
    }
    pthread_mutex_unlock(&lock);
    return err;
}

void event_remove_sink(event_sink_fn sink, void *context)
{
    pthread_mutex_lock(&lock);
    for (size_t i = 0; i < sink_count; i++) {
        if (sinks[i].fn != sink || sinks[i].context != context)
            continue;
        sink_count--;
        for (size_t j = i; j < sink_count; j++)
            sinks[j] = sinks[j + 1];
        break;
    }
    pthread_mutex_unlock(&lock);
}

void event_make_printable(char *text)
{
    redact_credentials(text);
    for (size_t at = 0, end = strlen(text); at < end;) {
        const size_t len = utf8_printable_len((const uint8_t *)text + at, end - at);
        if (len == 0)
            text[at++] = '?';
        at += len;
    }
}

void event_go_on_from(uint64_t seq)
{
    pthread_mutex_lock(&lock);
    if (last_seq < seq)
        last_seq = seq;
    pthread_mutex_unlock(&lock);
}

uint64_t event_last_seq(void)
{
    pthread_mutex_lock(&lock);
    uint64_t seq = last_seq;
    pthread_mutex_unlock(&lock);
    return seq;
}

void event_write(enum event_id id, const char *format, ...)
{
    if ((unsigned)id >= EVENT_COUNT)
        return;
    struct event_record record = {.id = id, .wall_ms = clock_wall_ms(&clock_system)};
    va_list args;
    va_start(args, format);
    vsnprintf(record.text, sizeof(record.text), format, args);
    va_end(args);
    event_make_printable(record.text);
    pthread_mutex_lock(&lock);
    record.seq = ++last_seq;
    counts[id]++;
    for (size_t i = 0; i < sink_count; i++)
        sinks[i].fn(sinks[i].context, &record);
    pthread_mutex_unlock(&lock);
}

const char *event_line(const struct event_record *record, char *out, size_t size)
{
    const struct event_info *info = event_info(record->id);
    if (info == NULL)
        snprintf(out, size, "%%QUORATE-3-UNKNOWN: %s", record->text);
    else
        snprintf(out, size, "%%%s-%u-%s: %s", info->facility, (unsigned)info->severity, info->name,
                 record->text);
    return out;
}

/* The service manager tells a stream to the journal by its device and inode (systemd.exec(5), JOURNAL_STREAM). */
static bool leads_to_journal(int fd)
{
    const char *stream = getenv("JOURNAL_STREAM");
    unsigned long long device, inode;
    struct stat st;
    return stream != NULL && sscanf(stream, "%llu:%llu", &device, &inode) == 2 && fstat(fd, &st) == 0 &&
           st.st_dev == device && st.st_ino == inode;
}

const char *event_priority(uint8_t severity)
{
    static const char *const marks[] = {"<0>", "<1>", "<2>", "<3>", "<4>", "<5>", "<6>", "<7>"};
    return severity < ARRAY_LEN(marks) && leads_to_journal(STDERR_FILENO) ? marks[severity] : "";
}

void event_sink_stderr(void *context, const struct event_record *record)
{
    static const char *const months[12] = {"Jan", "Feb", "Mar", "Apr", "May", "Jun",
                                           "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
    (void)context;
    time_t seconds = (time_t)(record->wall_ms / 1000);
    struct tm tm = {0};
    gmtime_r(&seconds, &tm);
    const struct event_info *info = event_info(record->id);
    char line[EVENT_LINE_MAX];
    /* one call for the whole line: stdio writes it at once */
    fprintf(stderr, "%s%s %2d %02d:%02d:%02d.%03u: %s\n", event_priority(info != NULL ? info->severity : LOG_ERR),
            months[tm.tm_mon % 12], tm.tm_mday, tm.tm_hour, tm.tm_min, tm.tm_sec,
            (unsigned)(record->wall_ms % 1000), event_line(record, line, sizeof(line)));
}

void event_sink_syslog(void *context, const struct event_record *record)
{
    (void)context;
    const struct event_info *info = event_info(record->id);
    char line[EVENT_LINE_MAX];
    syslog(LOG_DAEMON | (info != NULL ? info->severity : LOG_ERR), "%s",
           event_line(record, line, sizeof(line)));
}
