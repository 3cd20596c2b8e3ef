/* handlers_event.c - the event ring. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/handlers/handlers.h"
#include "api/handlers/paging.h"
#include "api/view/view.h"

enum { EVENTS_DEFAULT = 100, EVENTS_MAX = 512 };

static json_t *view_event(const struct event_record *record)
{
    const struct event_info *info = event_info(record->id);
    char line[EVENT_LINE_MAX];
    if (info == NULL)
        return NULL;
    return json_pack("{s:I, s:o, s:s, s:s, s:i, s:o, s:o}", "seq", (json_int_t)record->seq, "time",
                     view_date(record->wall_ms), "facility", info->facility, "name", info->name, "severity",
                     info->severity, "text", view_text(record->text), "line",
                     view_text(event_line(record, line, sizeof(line))));
}

/* Reads up to max events that the role may see, and advances the cursor past those it may not. */
static size_t read_events(const struct api_options *options, enum access_role role, uint64_t *cursor,
                          struct event_record *out, size_t max)
{
    size_t count = 0;
    uint64_t end = event_last_seq();
    while (count < max && event_ring_read(options->ring, *cursor, &out[count], 1) == 1) {
        *cursor = out[count].seq;
        if (!event_is_audit(out[count].id) || user_may(role, NEED_AUDITOR))
            count++;
        else if (*cursor > end)
            break;
    }
    return count;
}

static json_t *view_events(const struct event_record *records, size_t count, uint64_t last)
{
    json_t *array = json_array();
    for (size_t i = 0; i < count; i++)
        if (json_array_append_new(array, view_event(&records[i])) != 0) {
            json_decref(array);
            return NULL;
        }
    return json_pack("{s:o, s:I}", "events", array, "last", (json_int_t)last);
}

enum { STREAM_EVENTS = 32 }; /* in one go */

/* "id: 7", "data: {...}" and an empty line for each, as the HTML standard has them. */
static char *more_events(const struct api_options *options, enum access_role role, uint64_t *cursor)
{
    if (event_last_seq() <= *cursor)
        return NULL;
    struct event_record *records = calloc(STREAM_EVENTS, sizeof(*records));
    char *text = NULL;
    size_t len = 0;
    FILE *out = records != NULL ? open_memstream(&text, &len) : NULL;
    size_t count = out != NULL ? read_events(options, role, cursor, records, STREAM_EVENTS) : 0;
    for (size_t i = 0; i < count; i++) {
        json_t *event = view_event(&records[i]);
        char *line = json_dumps(event, JSON_COMPACT);
        if (line != NULL)
            fprintf(out, "id: %llu\ndata: %s\n\n", (unsigned long long)records[i].seq, line);
        free(line);
        json_decref(event);
    }
    if (out != NULL)
        fclose(out);
    free(records);
    if (count == 0) {
        free(text);
        return NULL;
    }
    return text;
}

/* From the last event that the client has; without one from now on. Numbers go on after a restart. */
static void stream_events(const struct call *call, struct reply *reply, uint64_t after)
{
    bool asked = request_parameter(call->request, "after") != NULL;
    reply->cursor = asked ? after : event_last_seq();
    if (call->last_event != NULL && content_length_parse(call->last_event, &reply->cursor) != E_OK) {
        reply_problem(reply, PROBLEM_BAD_REQUEST, "Last-Event-ID: expected an event sequence number");
        return;
    }
    if (reply->cursor > event_last_seq())
        reply->cursor = event_last_seq();
    reply->status = 200;
    reply->more = more_events;
}

void handle_events(struct call *call, struct reply *reply)
{
    static const char *const names[] = {"after", "limit", NULL};
    uint64_t after = 0, limit = EVENTS_DEFAULT;
    if (handler_refuses_query(call, reply, names))
        return;
    if (request_number(call->request, "after", 0, INT64_MAX, &after) != E_OK) {
        reply_problem(reply, PROBLEM_BAD_REQUEST, "after: expected an event sequence number");
        return;
    }
    if (!paging_read_limit(call, reply, EVENTS_MAX, &limit))
        return;
    if (call->accept != NULL && strstr(call->accept, "text/event-stream") != NULL) {
        stream_events(call, reply, after);
        return;
    }
    struct event_record *records = malloc(limit * sizeof(*records));
    if (records == NULL) {
        reply_error(reply, E_NO_MEMORY, "Reading the events");
        return;
    }
    size_t count = read_events(call->options, call->user->role, &after, records, (size_t)limit);
    reply_json(reply, 200, view_events(records, count, after));
    free(records);
}
