/* status_log.c - "show logging" (recent log messages) and "show ip traffic" (the kernel's IP counters). */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/event.h"
#include "base/text/ip_traffic.h"
#include "base/text/time_text.h"
#include "gm-agent/show/renderers.h"

enum { LOG_SHOWN = 1024 }; /* limited by STATUS_ANSWER_MAX */

/* Returns the newest records, oldest first. The caller frees them. Discarded debug messages leave gaps in the
 * sequence numbers, so a binary search finds the first record to show. */
static struct event_record *read_newest(const struct status_view *view, size_t *count)
{
    struct event_record *records = view->log != NULL ? malloc((LOG_SHOWN + 1) * sizeof(*records)) : NULL;
    uint64_t last = event_last_seq(), low = 0, high = last > LOG_SHOWN ? last - LOG_SHOWN : 0;
    while (records != NULL && low < high) {
        uint64_t middle = low + (high - low) / 2;
        if (event_ring_read(view->log, middle, records, LOG_SHOWN + 1) > LOG_SHOWN)
            low = middle + 1;
        else
            high = middle;
    }
    *count = records != NULL ? event_ring_read(view->log, low, records, LOG_SHOWN) : 0;
    return records;
}

void status_logging(FILE *f, const struct status_view *view)
{
    size_t count;
    char line[EVENT_LINE_MAX], clock[32] = "";
    struct event_record *records = read_newest(view, &count);
    fprintf(f, "Syslog logging: enabled\n    Buffer logging:  level debugging, %zu messages logged\n\n",
            count);
    fprintf(f, "Log Buffer (%zu messages):\n\n", count);
    for (size_t i = 0; i < count; i++) {
        time_t seconds = (time_t)(records[i].wall_ms / 1000);
        struct tm tm;
        if (gmtime_r(&seconds, &tm) != NULL)
            strftime(clock, sizeof(clock), "%b %e %H:%M:%S", &tm);
        fprintf(f, "%s.%03u: %s\n", clock, (unsigned)(records[i].wall_ms % 1000),
                event_line(&records[i], line, sizeof(line)));
    }
    free(records);
}

json_t *status_logging_json(const struct status_view *view)
{
    size_t count;
    char line[EVENT_LINE_MAX], when[TIME_TEXT_MAX];
    struct event_record *records = read_newest(view, &count);
    json_t *events = json_array();
    for (size_t i = 0; i < count; i++)
        json_array_append_new(events, json_pack("{s:I, s:s, s:s}", "seq", (json_int_t)records[i].seq, "time",
                                                time_text(records[i].wall_ms, when), "line",
                                                event_line(&records[i], line, sizeof(line))));
    free(records);
    return json_pack("{s:o}", "events", events);
}

void status_traffic(FILE *f, const struct status_view *view)
{
    if (view->traffic != NULL)
        ip_traffic_print(f, view->traffic);
    else
        fprintf(f, "Cannot read the kernel's counters\n");
}

json_t *status_traffic_json(const struct status_view *view)
{
    json_t *all = json_object();
#define X(name, section, counter)                                                                            \
    if (view->traffic != NULL)                                                                               \
        json_object_set_new(all, #name, json_integer((json_int_t)view->traffic->name));
    IP_TRAFFIC(X)
#undef X
    return all;
}
