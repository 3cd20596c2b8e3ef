/* handlers_trail.c - event traces and debugging. Both are thread-safe, so the loop is not asked. */
#include <string.h>
#include <strings.h>

#include "api/handlers/handlers.h"
#include "api/handlers/paging.h"
#include "api/handlers/router_call.h"
#include "api/view/view.h"
#include "base/clock.h"
#include "base/trail/debug.h"
#include "base/trail/trail_show.h"

enum { TRAILS_DEFAULT = 512, TRAILS_MAX = 4096 };

static json_t *view_lines(char *text)
{
    char *rest = NULL;
    json_t *lines = json_array();
    for (char *line = strtok_r(text, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest))
        json_array_append_new(lines, view_text(line));
    return lines;
}

static json_t *view_trail(const struct trail_entry *entry, enum trail_kind kind)
{
    char line[TRAIL_LINE_MAX], detail[TRAIL_LINE_MAX];
    trail_line(entry, kind, true, detail);
    return json_pack(
        "{s:I, s:o, s:s, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "seq", (json_int_t)entry->seq, "time",
        view_date(entry->wall_ms), "kind", trail_kind_name(kind), "name", view_text(entry->name), "peer",
        entry->peer.family != 0 ? view_addr(&entry->peer) : json_null(), "group",
        entry->group[0] != '\0' ? view_text(entry->group) : json_null(), "text", view_text(entry->text),
        "way", entry->way[0] != '\0' ? view_text(entry->way) : json_null(), "line",
        view_text(trail_line(entry, kind, false, line)), "detail", view_lines(detail));
}

static bool is_audit(const struct trail_entry *entry)
{
    for (enum event_id id = 0; id < EVENT_COUNT; id++)
        if (event_is_audit(id) && strcmp(event_info(id)->name, entry->name) == 0)
            return true;
    return false;
}

static bool read_query(struct call *call, struct reply *reply, struct trail_cursor *cursor, uint64_t *limit)
{
    const char *name = request_parameter(call->request, "kind");
    enum trail_kind kind;
    *limit = TRAILS_DEFAULT;
    cursor->kinds = TRAIL_ALL;
    if (name != NULL && trail_kind_parse(&kind, name) != E_OK) {
        reply_problem(reply, PROBLEM_BAD_REQUEST, "kind: expected coop, infra, registration, rekey or exit");
        return false;
    }
    if (name != NULL)
        cursor->kinds = 1u << kind;
    if (!router_call_filter(&cursor->peer, call, reply, "peer"))
        return false;
    if (request_number(call->request, "after", 0, INT64_MAX, &cursor->after) != E_OK ||
        request_number(call->request, "from_ms", 0, INT64_MAX, &cursor->from_ms) != E_OK) {
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "Expected numbers for after (a trace number) and from_ms (Unix time in ms)");
        return false;
    }
    return paging_read_limit(call, reply, TRAILS_MAX, limit);
}

void handle_event_traces(struct call *call, struct reply *reply)
{
    static const char *const names[] = {"kind", "after", "from_ms", "limit", "latest", "peer", NULL};
    struct trail_map *map = trail_opened();
    struct trail_cursor cursor = {.map = map};
    struct trail_entry entry;
    enum trail_kind kind;
    uint64_t limit;
    if (handler_refuses_query(call, reply, names) || !read_query(call, reply, &cursor, &limit))
        return;
    bool latest = request_parameter(call->request, "latest") != NULL;
    if (latest && map != NULL && cursor.after < trail_map_shown(map))
        cursor.after = trail_map_shown(map);
    json_t *traces = json_array(), *entries = json_object();
    while (map != NULL && json_array_size(traces) < limit && trail_read(&cursor, &entry, &kind)) {
        if (is_audit(&entry) && !user_may(call->user->role, NEED_AUDITOR))
            continue;
        event_make_printable(entry.text); /* traces outlive an upgrade from a release without redaction */
        if (json_array_append_new(traces, view_trail(&entry, kind)) != 0)
            break;
    }
    if (latest && map != NULL)
        trail_map_show(map, cursor.after);
    for (int i = 0; map != NULL && i < TRAIL_KIND_COUNT; i++)
        json_object_set_new(entries, trail_kind_name((enum trail_kind)i),
                            json_integer(trail_map_entries(map, (enum trail_kind)i)));
    reply_json(reply, 200,
               json_pack("{s:o, s:I, s:o, s:o}", "traces", traces, "last", (json_int_t)cursor.after,
                         "started", map != NULL ? view_date(trail_map_started_ms(map)) : json_null(),
                         "entries", entries));
}

static void answer(struct reply *reply, const char *command)
{
    char said[DEBUG_SAID_MAX];
    if (debug_command(DEBUG_KS, command, clock_mono_ms(&clock_system), said) == E_OK)
        reply_json(reply, 200, json_pack("{s:o}", "lines", view_lines(said)));
    else
        reply_problem(reply, PROBLEM_BAD_REQUEST, "%s", said);
}

void handle_debug_show(struct call *call, struct reply *reply)
{
    static const char *const names[] = {"conditions", NULL};
    if (!handler_refuses_query(call, reply, names))
        answer(reply, request_parameter(call->request, "conditions") != NULL
                          ? "show crypto gdoi debug-condition"
                          : "show debug");
}

/* Skips a word that abbreviates the keyword, unless it is the last one. */
static bool skip_keyword(const char **text, const char *keyword)
{
    size_t len = strcspn(*text, " ");
    if (len == 0 || (*text)[len] == '\0' || strncasecmp(*text, keyword, len) != 0)
        return false;
    *text += len + strspn(*text + len, " ");
    return true;
}

/* Returns PEER in "... condition KEYWORD... PEER" (base/trail/debug_words.c), or NULL. It may contain spaces. */
static const char *find_peer(const char *text)
{
    static const char *const prefix[] = {"no", "undebug", "debug", "crypto", "gdoi", "gkm", "isakmp"};
    bool has_peer = false;
    for (size_t i = 0; i < ARRAY_LEN(prefix); i++)
        skip_keyword(&text, prefix[i]);
    if (!skip_keyword(&text, "condition"))
        return NULL;
    for (;;) {
        if (skip_keyword(&text, "peer") || skip_keyword(&text, "ipv4") || skip_keyword(&text, "ipv6"))
            has_peer = true;
        else if (!skip_keyword(&text, "add") && !skip_keyword(&text, "remove"))
            return has_peer && !skip_keyword(&text, "group") ? text : NULL;
    }
}

static void run_debug(struct call *call, struct reply *reply, const char *command)
{
    const struct router_query peer = {find_peer(command), .use = ROUTER_READ};
    char resolved[DEBUG_SAID_MAX], text[ADDR_TEXT_MAX];
    struct addr address;
    if (peer.text == NULL) {
        answer(reply, command);
    } else if (router_call_address(&address, call, reply, "peer", peer)) {
        snprintf(resolved, sizeof(resolved), "%.*s%s", (int)(peer.text - command), command,
                 addr_format(&address, text));
        answer(reply, resolved);
    }
}

void handle_debug(struct call *call, struct reply *reply)
{
    json_t *body = handler_body(call, reply, "command");
    const char *command = json_string_value(json_object_get(body, "command"));
    if (body != NULL && command == NULL)
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "command: expected a debug command, such as \"debug crypto gdoi ks rekey event\"");
    else if (body != NULL)
        run_debug(call, reply, command);
    json_decref(body);
}
